package api

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

// diagnosticOperations are never forwarded, because each process has its own log level, profiles and configuration.
func diagnosticOperations() []operation {
	return []operation{
		{
			pattern: "GET /api/v1/whoami",
			scope:   scopeProcess,
			access:  accessRead,
			handler: respondsJSON(http.StatusOK, noInput, newDiagnostics, diagnostics.whoami),
		},
		{
			pattern: "GET " + LogLevelPath,
			scope:   scopeProcess,
			access:  accessRead,
			handler: respondsJSON(http.StatusOK, noInput, newDiagnostics, diagnostics.logLevel),
		},
		{
			pattern: "PUT " + LogLevelPath,
			scope:   scopeProcess,
			access:  accessOperator,
			maxBody: maxLogLevelBody,
			handler: respondsJSON(http.StatusOK, parseLogLevel, newDiagnostics, diagnostics.setLogLevel),
		},
		{
			pattern:  "GET " + ProfilePath + "{profile}",
			scope:    scopeProcess,
			access:   accessProfile,
			requires: requireProfiling,
			longPoll: parseProfileTime,
			handler:  respondsItself(parseProfile, newDiagnostics, diagnostics.profile),
		},
		{
			// The configuration has addresses, user names and file paths, so it always needs a token.
			pattern:    "GET /api/v1/config",
			scope:      scopeRoute,
			access:     accessViewer,
			directions: toEitherDirection,
			handler:    respondsJSON(http.StatusOK, noInput, newConfigReader, configReader.get),
		},
	}
}

// LogLevelPath is the path of the log level of the responding process.
const LogLevelPath = "/api/v1/log-level"

// ProfilePath is followed by the name of a profile. The path is the one of net/http/pprof, which profiling agents expect.
const ProfilePath = "/debug/pprof/"

// CodeProfilingDisabled is the error code of a request for a profile without server.pprof.
const CodeProfilingDisabled = "pprof_disabled"

const (
	// MaxProfileTime is the longest CPU profile that a client may request.
	MaxProfileTime     = 2 * time.Minute
	defaultProfileTime = 30 * time.Second
	maxLogLevelBody    = 1 << 10
)

// LogLevel is the response of the requests for LogLevelPath.
type LogLevel struct {
	ID    string `json:"id"` // the process that responded
	Level string `json:"level"`
}

// LogLevels returns the levels that can be set at run time. The level off is missing, because it would also stop the
// audit log, including the entry for the request itself.
func LogLevels() []string { return []string{"trace", "debug", "info", "warn", "error"} }

// diagnostics describes the responding process.
type diagnostics struct {
	process string
	log     hclog.Logger
	caller  Caller
}

func newDiagnostics(ex *exchange) diagnostics {
	return diagnostics{process: ex.server.deps.Identity.Worker, log: ex.server.deps.Log, caller: ex.caller}
}

func (h diagnostics) whoami(context.Context, none) (Caller, error) { return h.caller, nil }

func (h diagnostics) logLevel(context.Context, none) (LogLevel, error) {
	return LogLevel{ID: h.process, Level: h.log.GetLevel().String()}, nil
}

func parseLogLevel(p *parser) hclog.Level {
	body := jsonBody[struct {
		Level string `json:"level"`
	}](p)
	if !p.failed() && !slices.Contains(LogLevels(), body.Level) {
		p.failf("level %q: must be one of %s", body.Level, strings.Join(LogLevels(), ", "))
	}
	return hclog.LevelFromString(body.Level)
}

func (h diagnostics) setLogLevel(ctx context.Context, level hclog.Level) (LogLevel, error) {
	h.log.SetLevel(level) // applies to all loggers of the process
	return h.logLevel(ctx, none{})
}

func requireProfiling(ex *exchange) error {
	if ex.server.cfg.Pprof && ex.server.cfg.TokenFile != "" {
		return nil
	}
	return &responseError{
		status:  http.StatusNotFound,
		code:    CodeProfilingDisabled,
		message: "profiling is disabled; set server.pprof and server.auth.token_file",
	}
}

type profileInput struct {
	name     string
	duration time.Duration // of a CPU profile
	debug    int           // see pprof.Profile.WriteTo
}

func parseProfile(p *parser) profileInput {
	return profileInput{
		name:     p.request.PathValue("profile"),
		duration: parseProfileTime(p),
		debug:    int(min(p.number("debug", 0), 2)),
	}
}

func parseProfileTime(p *parser) time.Duration {
	const limit = int64(MaxProfileTime / time.Second)
	seconds := p.number("seconds", int64(defaultProfileTime/time.Second))
	if seconds < 1 || seconds > limit {
		p.failf(`query parameter seconds "%d": must be between 1 and %d`, seconds, limit)
		return 0
	}
	return time.Duration(seconds) * time.Second
}

// profile does not use net/http/pprof, because that package also serves the command line, which can hold credentials.
func (diagnostics) profile(w http.ResponseWriter, r *http.Request, input profileInput) error {
	var out bytes.Buffer
	switch input.name {
	case "profile":
		if err := pprof.StartCPUProfile(&out); err != nil {
			return fmt.Errorf("%w: another CPU profile is being recorded; retry later", route.ErrAlready)
		}
		backoff.Sleep(r.Context(), input.duration)
		pprof.StopCPUProfile()
	case "heap", "allocs", "goroutine":
		_ = pprof.Lookup(input.name).WriteTo(&out, input.debug) // writing to memory cannot fail
	default:
		return notFoundf("no such profile: %q; use profile (CPU), heap, allocs or goroutine", input.name)
	}

	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = out.WriteTo(w)
	return nil
}

// ConfigResponse is the response of GET /api/v1/config.
type ConfigResponse struct {
	// YAML is the effective configuration of the responding process for one route, with secrets masked. It is empty if
	// the process was configured only with uReplicator's options.
	YAML string `json:"yaml"`
	// Defaults is the default configuration in the same format.
	Defaults string `json:"defaults,omitempty"`
}

// configReader serves RouteDeps.Config and RouteDeps.DefaultConfig.
type configReader struct {
	effective func() any
	defaults  any
}

func newConfigReader(ex *exchange) configReader {
	return configReader{effective: ex.route.deps.Config, defaults: ex.route.deps.DefaultConfig}
}

func (h configReader) get(context.Context, none) (ConfigResponse, error) {
	if h.effective == nil {
		return ConfigResponse{}, nil
	}
	effective, err := encodeConfig(h.effective())
	if err != nil {
		return ConfigResponse{}, err
	}
	if h.defaults == nil {
		return ConfigResponse{YAML: effective}, nil
	}
	defaults, err := encodeConfig(h.defaults)
	return ConfigResponse{YAML: effective, Defaults: defaults}, err
}

func encodeConfig(config any) (string, error) {
	text, err := yaml.Marshal(config)
	if err != nil {
		message := "failed to encode the configuration: " + err.Error()
		return "", &responseError{status: http.StatusInternalServerError, code: "internal", message: message}
	}
	return string(text), nil
}
