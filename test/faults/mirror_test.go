package faults_test

import (
	"encoding/json"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
)

const (
	// Timeout for a process to start serving its API. It allows for several processes starting at once on few cores.
	startTimeout   = 60 * time.Second
	stopTimeout    = 32 * time.Second  // time allowed from SIGTERM to exit: the default shutdown timeout plus a margin
	catchUpTimeout = 120 * time.Second // time allowed from the last fault until the target has all records
	logLines       = 150               // log lines per process that a failed test prints
)

// mirrorProcess is a `causeway run` process that can be restarted with the same state directory.
type mirrorProcess struct {
	name    string
	program string
	dir     string // state and logs
	args    []string
	run     *kafkatest.Program // the most recent process; nil before the first start
	seen    int                // length of the log before the last start
}

// newMirrorProcess prepares a process with the given flags. The start method adds --state and --listen. The process is
// killed when the test ends.
func newMirrorProcess(t *testing.T, name string, flags ...string) *mirrorProcess {
	t.Helper()
	m := &mirrorProcess{name: name, program: program, dir: filepath.Join(t.ArtifactDir(), name), args: flags}
	require.NoError(t, os.MkdirAll(m.dir, 0o750))
	t.Cleanup(func() {
		if m.run == nil {
			return
		}
		require.NoError(t, m.run.Kill())
		if t.Failed() {
			lines := strings.Split(strings.TrimSpace(m.run.Log()), "\n")
			t.Logf("--- %s, last lines of its log (all of it with -artifacts) ---\n%s", name, strings.Join(lines[max(0, len(lines)-logLines):], "\n"))
		}
	})
	return m
}

func (m *mirrorProcess) state() string { return filepath.Join(m.dir, "state") }

// start starts the process with optional extra flags. It does not wait until the process is ready.
func (m *mirrorProcess) start(t *testing.T, more ...string) {
	t.Helper()
	args := append([]string{m.program, "run", "--state", m.state(), "--listen", "127.0.0.1:0", "--memory", "128MiB"}, m.args...)
	next := kafkatest.NewProgram(m.name, m.dir, append(args, more...)...)
	m.seen = len(next.Log())
	m.run = next
	require.NoError(t, next.Start())
}

// kill sends SIGKILL. It fails the test if the process has already exited.
func (m *mirrorProcess) kill(t *testing.T) {
	t.Helper()
	require.True(t, m.run.Running(), "%s exited unexpectedly", m.name)
	require.NoError(t, m.run.Kill())
}

// stop sends SIGTERM, requires a timely exit with code 0, and returns the duration of the shutdown.
func (m *mirrorProcess) stop(t *testing.T) time.Duration {
	t.Helper()
	require.True(t, m.run.Running(), "%s exited unexpectedly", m.name)
	started := time.Now()
	require.NoError(t, m.run.Stop())
	took := time.Since(started)
	require.Equal(t, 0, m.run.ExitCode(), "exit code of %s after SIGTERM", m.name)
	require.Less(t, took, stopTimeout, "shutdown of %s", m.name)
	return took
}

func (m *mirrorProcess) pause(t *testing.T) {
	t.Helper()
	require.True(t, m.run.Running(), "%s exited unexpectedly", m.name)
	require.NoError(t, m.run.Pause())
}

func (m *mirrorProcess) resume(t *testing.T) {
	t.Helper()
	require.NoError(t, m.run.Resume())
}

// copyTo copies the state directory of m to another process. m must be stopped or paused.
func (m *mirrorProcess) copyTo(t *testing.T, other *mirrorProcess) {
	t.Helper()
	require.NoError(t, os.RemoveAll(other.state()))
	require.NoError(t, os.CopyFS(other.state(), os.DirFS(m.state())))
}

// api waits until the process logs its API address, and returns the address.
func (m *mirrorProcess) api(t *testing.T) string {
	t.Helper()
	address := regexp.MustCompile(`http://127\.0\.0\.1:[0-9]+`)
	found := ""
	require.Eventually(t, func() bool {
		found = address.FindString(m.run.Log()[m.seen:])
		return found != "" || !m.run.Running()
	}, startTimeout, 10*time.Millisecond, "%s did not start its API", m.name)
	require.NotEmpty(t, found, "%s exited unexpectedly", m.name)
	return found
}

// caughtUp waits until the target has every record that is in the source topic now.
func (m *mirrorProcess) caughtUp(t *testing.T, topic string) {
	t.Helper()
	q := url.Values{"topic": {topic}, "lag": {"0"}, "timeout": {"10s"}}
	deadline := time.Now().Add(catchUpTimeout)
	for {
		code, body := get(t, m.api(t)+"/api/v1/wait?"+q.Encode())
		if code == http.StatusOK {
			return
		}
		if time.Now().After(deadline) {
			_, parts := get(t, m.api(t)+"/api/v1/partitions")
			require.FailNow(t, "not caught up", "%s: topic %s after %v: %s\n%s", m.name, topic, catchUpTimeout, body, indent(parts))
		}
		sleep(t, 100*time.Millisecond)
	}
}

// awaitMirroring produces a few records and waits until they are mirrored. Call it after start, so that faults are
// injected only when the mirror has finished starting.
func (m *mirrorProcess) awaitMirroring(t *testing.T, k *kafkatest.Cluster, topic string) {
	t.Helper()
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 200, First: 900_000_000})
	m.caughtUp(t, topic)
}

func indent(text string) string {
	var v any
	if json.Unmarshal([]byte(text), &v) != nil {
		return text
	}
	out, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return text
	}
	return string(out)
}

// get sends a GET request. If there is no response, it returns code 0 and the error text.
func get(t *testing.T, address string) (code int, body string) {
	t.Helper()
	client := &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, http.NoBody)
	require.NoError(t, err)
	resp, err := client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}

// randomDelay waits for a random time of at most limit, so that the next fault hits at a different instant in each run.
func randomDelay(t *testing.T, limit time.Duration) {
	t.Helper()
	sleep(t, rand.N(limit))
}

// sleep waits for d. Use it only for the duration of a fault or a measurement, and between polls. Otherwise wait for a
// condition.
func sleep(t *testing.T, d time.Duration) {
	t.Helper()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.Context().Done():
	}
}

// routeFlags returns the command-line flags for the source, the target and the topics, followed by any extra flags.
func routeFlags(src, dst []string, topics string, more ...string) []string {
	return append([]string{"--source", strings.Join(src, ","), "--target", strings.Join(dst, ","), "--topics", topics}, more...)
}

// requireCopy compares two topics record by record and requires that the target has each record once, in order. It also
// requires a minimum number of records, so that an empty topic cannot pass.
func requireCopy(t *testing.T, src, dst []string, topic, to string, least int64) { //nolint:revive // two clusters, two names
	t.Helper()
	d := kafkatest.Compare(t, src, dst, topic, to)
	t.Log(topic, d.String())
	require.True(t, d.Equal(), d.String())
	require.GreaterOrEqual(t, d.Records, least, "topic %s has fewer records than expected", topic)
}
