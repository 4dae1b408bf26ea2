package api

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/program"
)

// testedInDiagnostics reports whether the tests in this file check the responses of an operation.
func testedInDiagnostics(o documentedOperation) bool {
	return o.path == LogLevelPath || strings.HasPrefix(o.path, ProfilePath)
}

// diagnose returns a function that sends a request to a process with the token s3cret. The function checks the response
// against the OpenAPI document, and returns its status.
func diagnose(t *testing.T, log hclog.Logger, profiling bool) func(method, path, body, token string) int {
	t.Helper()
	cfg := DefaultConfig()
	cfg.TokenFile, cfg.Pprof = filepath.Join(t.TempDir(), "token"), profiling
	require.NoError(t, os.WriteFile(cfg.TokenFile, []byte("s3cret"), 0o600))
	deps := routeOf(newHarness(t).server).deps
	deps.Log, deps.Registry = log.Named("api"), prometheus.NewRegistry()
	s := newServer(t, cfg, deps)
	d, _ := readDescription(t)
	return func(method, path, body, token string) int {
		r, w := httptest.NewRequestWithContext(t.Context(), method, path, strings.NewReader(body)), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+token)
		s.ServeHTTP(w, r)
		if path != LogLevelPath {
			path = ProfilePath + "{profile}"
		}
		responses := table(table(table(table(d.root, "paths"), path), strings.ToLower(method)), "responses")
		require.Contains(t, responses, strconv.Itoa(w.Code))
		response, err := d.resolve(table(responses, strconv.Itoa(w.Code)))
		require.NoError(t, err)
		d.compare(t, table(response, "content"), w)
		return w.Code
	}
}

func TestTheLogLevelOfAllLoggersChangesWithTheToken(t *testing.T) {
	t.Parallel()
	log := program.NewLogger("causeway", "info", "text", io.Discard)
	other, send := log.Named("mirror").With("route", "a"), diagnose(t, log, false)
	require.Equal(t, http.StatusUnauthorized, send(http.MethodPut, LogLevelPath, `{"level":"debug"}`, "wrong"))
	for _, body := range []string{"", `{"level":"off"}`, `{"level":"loud"}`, `{"level":1}`} {
		require.Equal(t, http.StatusUnprocessableEntity, send(http.MethodPut, LogLevelPath, body, "s3cret"), body)
	}
	require.False(t, other.IsDebug())
	require.Equal(t, http.StatusOK, send(http.MethodPut, LogLevelPath, `{"level":"debug"}`, "s3cret"))
	require.True(t, other.IsDebug())
	require.Equal(t, http.StatusOK, send(http.MethodGet, LogLevelPath, "", ""))
}

func TestProfilesNeedTheSettingAndTheToken(t *testing.T) {
	t.Parallel()
	require.Equal(t, http.StatusNotFound, diagnose(t, hclog.NewNullLogger(), false)(http.MethodGet, ProfilePath+"heap", "", "s3cret"))
	send := diagnose(t, hclog.NewNullLogger(), true)
	require.Equal(t, http.StatusUnauthorized, send(http.MethodGet, ProfilePath+"heap", "", "wrong"))
	if pprof.StartCPUProfile(io.Discard) == nil { // fails if go test records a profile, which has the same effect
		defer pprof.StopCPUProfile()
	}
	for path, want := range map[string]int{
		"heap": http.StatusOK, "goroutine?debug=2": http.StatusOK, "cmdline": http.StatusNotFound, "profile": http.StatusConflict,
		"profile?seconds=121": http.StatusUnprocessableEntity, "profile?seconds=0": http.StatusUnprocessableEntity,
	} {
		require.Equal(t, want, send(http.MethodGet, ProfilePath+path, "", "s3cret"), path)
	}
}
