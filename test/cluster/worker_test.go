package cluster_test

import (
	"encoding/json"
	"fmt"
	"io"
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
	logLines       = 200               // log lines per process that a failed test prints
	poll           = 10 * time.Millisecond
)

// worker is a worker process that can be restarted with the same ID.
type worker struct {
	id   string
	dir  string
	args []string
	run  *kafkatest.Program // the most recent process; nil before the first start
	seen int                // length of the log before the last start
}

// newWorker prepares a process whose configuration file has the given content. The process is killed when the test
// ends.
func newWorker(t *testing.T, id, file string) *worker {
	t.Helper()
	w := prepareWorker(t, id)
	path := filepath.Join(w.dir, "causeway.yaml")
	require.NoError(t, os.WriteFile(path, []byte(file), 0o600))
	w.args = []string{"--config", path}
	return w
}

func prepareWorker(t *testing.T, id string) *worker {
	t.Helper()
	w := &worker{id: id, dir: filepath.Join(t.ArtifactDir(), id)}
	require.NoError(t, os.MkdirAll(w.dir, 0o750))
	t.Cleanup(func() {
		if w.run == nil {
			return
		}
		require.NoError(t, w.run.Kill())
		if t.Failed() {
			lines := strings.Split(strings.TrimSpace(w.run.Log()), "\n")
			t.Logf("--- %s, last lines of its log ---\n%s", id, strings.Join(lines[max(0, len(lines)-logLines):], "\n"))
		}
	})
	return w
}

func (w *worker) start(t *testing.T) {
	t.Helper()
	next := kafkatest.NewProgram(w.id, w.dir, append([]string{filepath.Join(programs, "worker")}, w.args...)...)
	w.seen = len(next.Log())
	w.run = next
	require.NoError(t, next.Start())
}

// kill sends SIGKILL. It fails the test if the process has already exited.
func (w *worker) kill(t *testing.T) {
	t.Helper()
	require.True(t, w.run.Running(), "%s exited unexpectedly", w.id)
	require.NoError(t, w.run.Kill())
}

// stop sends SIGTERM and requires a timely exit with code 0.
func (w *worker) stop(t *testing.T) {
	t.Helper()
	require.True(t, w.run.Running(), "%s exited unexpectedly", w.id)
	started := time.Now()
	require.NoError(t, w.run.Stop())
	require.Equal(t, 0, w.run.ExitCode(), "exit code of %s after SIGTERM", w.id)
	require.Less(t, time.Since(started), stopTimeout, "shutdown of %s", w.id)
}

func (w *worker) pause(t *testing.T) {
	t.Helper()
	require.NoError(t, w.run.Pause())
}

func (w *worker) resume(t *testing.T) {
	t.Helper()
	require.NoError(t, w.run.Resume())
}

// log returns the log output since the last start.
func (w *worker) log() string { return w.run.Log()[w.seen:] }

// api waits until the process logs its API address, and returns the address.
func (w *worker) api(t *testing.T) string {
	t.Helper()
	address := regexp.MustCompile(`(?:api=|API and UI at )(http://\S+:[0-9]+)`)
	var found []string
	require.Eventually(t, func() bool {
		found = address.FindStringSubmatch(w.log())
		return found != nil || !w.run.Running()
	}, startTimeout, 10*time.Millisecond, "%s did not start its API", w.id)
	require.NotNil(t, found, "%s exited unexpectedly:\n%s", w.id, w.log())
	return found[1]
}

// ready waits until /readyz returns 200.
func (w *worker) ready(t *testing.T) {
	t.Helper()
	api := w.api(t)
	require.Eventually(t, func() bool { code, _ := get(t, api+"/readyz"); return code == http.StatusOK }, startTimeout, 20*time.Millisecond)
}

// caughtUp waits until the worker owns exactly the given number of partitions and has mirrored all their current
// records.
func (w *worker) caughtUp(t *testing.T, topic string, share int) {
	t.Helper()
	require.Eventually(t, func() bool {
		has := 0
		for _, n := range w.states(t) {
			has += n
		}
		return has == share
	}, catchUpTimeout, 20*time.Millisecond, "%s does not own the expected number of partitions of %s", w.id, topic)
	q := url.Values{"topic": {topic}, "lag": {"0"}, "timeout": {"10s"}}
	deadline := time.Now().Add(catchUpTimeout)
	for {
		code, body := get(t, w.api(t)+"/api/v1/wait?"+q.Encode())
		if code == http.StatusOK {
			return
		}
		if time.Now().After(deadline) {
			_, parts := get(t, w.api(t)+"/api/v1/partitions")
			require.FailNow(t, "not caught up", "%s: topic %s after %v: %s\n%s", w.id, topic, catchUpTimeout, body, parts)
		}
		sleep(t, 50*time.Millisecond)
	}
}

// states counts the worker's partitions by state.
func (w *worker) states(t *testing.T) map[string]int {
	t.Helper()
	var status struct {
		Route struct {
			Partitions map[string]int `json:"partitions"`
		} `json:"route"`
	}
	code, body := get(t, w.api(t)+"/api/v1/status")
	if code != http.StatusOK || json.Unmarshal([]byte(body), &status) != nil {
		return nil
	}
	return status.Route.Partitions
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

// workerConfig returns the content of a worker's configuration file. The commit interval is long on purpose. The tests
// then exercise the final checkpoint, which a worker stores when it releases a partition.
func workerConfig(l *lab, id, zookeeper string) string {
	return fmt.Sprintf(`route:
  source: {name: src, bootstrap: [%[1]s]}
  target: {name: dst, bootstrap: [%[1]s]}
  topics: {rename: "{topic}.copy"}
worker: {id: %[2]s, memory: 128MiB, commit_interval: 2s}
coordination: {zookeeper: "%[3]s", cluster: %[4]s, session_timeout: %[5]s}
offsets: {group: %[4]s}
server: {listen: "127.0.0.1:0"}
log: {level: debug}
`, l.brokers(), id, zookeeper, l.cluster, session)
}
