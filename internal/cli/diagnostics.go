package cli

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/printable"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/redact"
	"github.com/causeway-mirror/causeway/internal/route"
)

func newSupportBundle() (cmd *cobra.Command) {
	var (
		path    string
		cpuTime time.Duration
	)
	cmd = mutation{
		use:   "support-bundle",
		short: "Save the status, events, masked configuration and profiles to one file",
		flags: func(cmd *cobra.Command) {
			cmd.Flags().StringVar(&path, "file", "",
				"the tar.gz `FILE` to write, or - for standard output (default: causeway-support-TIME.tar.gz)")
			cmd.Flags().DurationVar(&cpuTime, "cpu-profile", 5*time.Second,
				"how long to record the CPU profile if server.pprof is set; 0 omits that profile")
			coversAllRoutes(cmd)
		},
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			if cpuTime < 0 || cpuTime > api.MaxProfileTime {
				return "", config.InvalidValue("--cpu-profile", cpuTime.String(),
					"must be between 0 and "+api.MaxProfileTime.String())
			}
			now := time.Now().UTC()
			name := "causeway-support-" + now.Format("20060102T150405Z")
			path = cmp.Or(path, name+".tar.gz")
			collected, err := collectBundle(ctx, c, cpuTime)
			if err != nil {
				return "", err
			}
			archive, err := collected.archive(name, now)
			if err != nil {
				return "", err
			}
			return collected.write(cmd.OutOrStdout(), path, archive)
		},
	}.command()
	return cmd
}

// write saves the archive, and returns the result of the command. An incomplete bundle is still useful, so it gets the
// requested name unless it would replace a file.
func (b *supportBundle) write(stdout io.Writer, path string, archive []byte) (done string, err error) {
	info, statErr := os.Stat(path)
	replaces := path != standardOutput && statErr == nil && info.Mode().IsRegular()
	if replaces && len(b.failures) > 0 {
		path += partialSuffix
	}
	if path == standardOutput {
		_, err = printable.Raw(stdout).Write(archive)
	} else {
		done = path + ": support bundle written"
		err = writeError("--file", path, program.ReplaceFile(path, archive))
	}
	if len(b.failures) > 0 {
		return "", incompleteError("support bundle", errors.Join(b.failures...), done, err)
	}
	return done, err
}

// wholeList selects the largest page that the API allows.
const wholeList = "?limit=100000"

// supportBundle holds the files of `causeway support-bundle`: the state of all routes and the profiles of one process.
//
// A bundle is needed most when something is broken, so a failed request is recorded in the archive and does not stop
// the collection. The API masks the secrets of the configuration. The bundle also masks all text that looks like a
// credential.
type supportBundle struct {
	// failures describes each file that is missing or partial.
	failures []error

	files []bundleFile
}

type bundleFile struct {
	name    string
	content []byte
}

// collectBundle reads the state of every route, or only of c.Route if that is set. cpuTime is the length of the CPU
// profile, and 0 omits that profile. collectBundle returns an error only if the API is unreachable or ctx ends.
func collectBundle(ctx context.Context, c *client.Client, cpuTime time.Duration) (*supportBundle, error) {
	process := c.ForRoute("")
	if err := process.Get(ctx, "/healthz", nil, nil); err != nil {
		return nil, err
	}
	b := &supportBundle{}
	b.addProfiles(ctx, process, cpuTime) // first, so that the profiles do not show the work for this bundle
	b.addJSON(ctx, process, "log-level.json", api.LogLevelPath)
	var metrics []byte
	if b.get(ctx, process, "metrics.txt", "/metrics", &metrics) == nil {
		b.add("metrics.txt", []byte(redact.Text(string(metrics))))
	}

	for _, direction := range b.addRoutes(ctx, c) {
		b.addRoute(ctx, direction)
	}
	if len(b.failures) > 0 {
		b.add("failures.txt", []byte(strings.Join(printable.ErrorLines(errors.Join(b.failures...)), "\n")+"\n"))
	}
	return b, ctx.Err()
}

// addRoutes adds the list of routes, and returns a client for each direction to collect.
func (b *supportBundle) addRoutes(ctx context.Context, apiClient *client.Client) (directions []*client.Client) {
	var list api.RouteList
	// A failure is already recorded.
	_ = json.Unmarshal(b.addJSON(ctx, apiClient.ForRoute(""), "routes.json", "/api/v1/routes"), &list)
	addUnlistedDirections(&list)
	for i := range list.Routes {
		if r := &list.Routes[i]; apiClient.Route == "" || apiClient.Route == r.Name {
			directions = append(directions, apiClient.ForDirection(r.ID()))
			if r.Status.Route.Partial {
				b.failures = append(b.failures, errors.New("route "+list.Title(i)+": "+partialView))
			}
		}
	}
	if len(directions) == 0 {
		return []*client.Client{apiClient}
	}
	return directions
}

func (b *supportBundle) addRoute(ctx context.Context, mirror *client.Client) {
	dir := strings.TrimSuffix("route-"+url.PathEscape(mirror.Route), "-") + "/"
	if direction := mirror.RouteID().Direction; direction == route.Reverse {
		dir += direction.String() + "/"
	}
	var effective api.ConfigResponse
	if b.get(ctx, mirror, dir+"config.yaml", "/api/v1/config", &effective) == nil {
		b.add(dir+"config.yaml", []byte(redact.Text(effective.YAML)))
	}
	b.addJSON(ctx, mirror, dir+"status.json", "/api/v1/status")
	b.addJSON(ctx, mirror, dir+"events.json", "/api/v1/events?sort=-id&limit=10000")
	// Dead letters and stranded records are omitted, because they describe or contain the users' records.
	for _, list := range []string{
		"topics", "partitions", "excluded-topics", "workers", "groups", "schemas", "cutovers", "promotions", "gaps",
	} {
		b.addJSON(ctx, mirror, dir+list+".json", "/api/v1/"+list+wholeList)
	}
}

func (b *supportBundle) addProfiles(ctx context.Context, c *client.Client, cpuTime time.Duration) {
	profiles := [][2]string{{"heap.pprof", "heap"}, {"goroutines.txt", "goroutine?debug=2"}}
	if cpuTime > 0 {
		profiles = append(profiles, [2]string{
			"cpu.pprof", "profile?seconds=" + strconv.Itoa(int(max(cpuTime/time.Second, 1))),
		})
	}
	for _, p := range profiles {
		var content []byte
		err := b.get(ctx, c.Waiting(cpuTime), "profiles/"+p[0], api.ProfilePath+p[1], &content)
		if profilingDisabled(err) {
			return
		}
		if err == nil {
			b.add("profiles/"+p[0], content)
		}
	}
}

func profilingDisabled(err error) bool {
	failed, ok := errors.AsType[*client.Error](err)
	return ok && failed.Code == api.CodeProfilingDisabled
}

// get sends a request and records its failure. A 404 for a list or a profile is not a failure, because what a process
// serves depends on its role and its configuration.
func (b *supportBundle) get(ctx context.Context, c *client.Client, name, path string, into any) error {
	err := c.Get(ctx, path, nil, into)
	notServed := client.IsNotFound(err) && strings.HasSuffix(path, wholeList) || profilingDisabled(err)
	if err != nil && !notServed {
		b.failures = append(b.failures, errors.New("missing "+name+": "+redact.Text(err.Error())))
	}
	return err
}

// addJSON adds the masked and indented response to a request, and returns it. It returns nil after a failure.
func (b *supportBundle) addJSON(ctx context.Context, c *client.Client, name, path string) []byte {
	var raw json.RawMessage
	if b.get(ctx, c, name, path, &raw) != nil {
		return nil
	}
	var value any
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()                                      // a float64 cannot hold every offset
	_ = decoder.Decode(&value)                               // the client has checked the syntax
	text, _ := json.MarshalIndent(maskJSON(value), "", "  ") // a decoded value can be encoded
	b.add(name, append(text, '\n'))
	return text
}

// maskJSON masks the credentials in all strings of a JSON value. Masking the encoded text could break its quoting.
func maskJSON(value any) any {
	switch v := value.(type) {
	case string:
		return redact.Text(v)
	case []any:
		for i := range v {
			v[i] = maskJSON(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = maskJSON(v[key])
		}
	}
	return value
}

func (b *supportBundle) add(name string, content []byte) {
	b.files = append(b.files, bundleFile{name, content})
}

// archive returns the files as a tar.gz archive with one top-level directory.
func (b *supportBundle) archive(dir string, now time.Time) ([]byte, error) {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	archive := tar.NewWriter(compressed)
	for _, f := range b.files {
		header := &tar.Header{
			Name:    dir + "/" + f.name,
			Mode:    0o600,
			Size:    int64(len(f.content)),
			ModTime: now,
		}
		if err := archive.WriteHeader(header); err != nil {
			return nil, fmt.Errorf("failed to create the archive: %w", err)
		}
		if _, err := archive.Write(f.content); err != nil {
			return nil, fmt.Errorf("failed to create the archive: %w", err)
		}
	}

	if err := archive.Close(); err != nil {
		return nil, fmt.Errorf("failed to create the archive: %w", err)
	}
	if err := compressed.Close(); err != nil {
		return nil, fmt.Errorf("failed to create the archive: %w", err)
	}
	return out.Bytes(), nil
}

func newLogLevel() *cobra.Command {
	get := query[api.LogLevel]{
		use:   "get",
		short: "Show the log level of the process at --api",
		get: func(ctx context.Context, c *client.Client, _ []string) (level api.LogLevel, err error) {
			err = c.Get(ctx, api.LogLevelPath, nil, &level)
			return level, err
		},
		table: func(t *table, level api.LogLevel) {
			t.row("PROCESS", "LEVEL")
			t.row(level.ID, level.Level)
		},
	}.command()

	set := mutation{
		use:   "set LEVEL",
		short: "Set the log level of the process at --api until its next restart or reload",
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			var level api.LogLevel
			err := c.Send(ctx, http.MethodPut, api.LogLevelPath, map[string]string{"level": args[0]}, &level)
			return level.ID + ": log level " + level.Level, err
		},
	}.command()
	set.ValidArgs = api.LogLevels()
	return group("log-level", "Show or change the log level of a running process", get, set)
}

// newPing returns the health check of the container image, which has no other HTTP client.
func newPing() *cobra.Command {
	type liveness struct {
		Status string `json:"status"`
	}
	return query[liveness]{
		use:   "ping",
		short: "Check that the process at --api responds; this needs no token",
		get: func(ctx context.Context, c *client.Client, _ []string) (alive liveness, err error) {
			err = c.Get(ctx, "/healthz", nil, &alive)
			return alive, err
		},
		table: func(t *table, alive liveness) { t.row(alive.Status) },
	}.command()
}

type versionView struct {
	Version   string `json:"version"`
	Revision  string `json:"revision"`
	GoVersion string `json:"goversion"`
}

func newVersion(stdout io.Writer) *cobra.Command {
	var out output
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  argsFromUsage,
		RunE: action(func(context.Context) error {
			v := versionView{Version: program.Version(), Revision: program.Revision(), GoVersion: runtime.Version()}
			return out.print(stdout, v, func(t *table) { t.row("causeway "+v.Version, v.Revision, v.GoVersion) })
		}),
	}
	out.flag(cmd)
	return cmd
}
