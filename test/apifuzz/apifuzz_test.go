package apifuzz_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// token is the API token of the servers under test.
const token = "s3cret"

// readyTimeout is how long a process may take to become ready on a busy machine.
const readyTimeout = 60 * time.Second

// lab holds two in-memory clusters and a temporary directory.
type lab struct {
	fuzzer, dir    string
	source, target *kfake.Cluster
}

func newLab(t *testing.T) *lab {
	t.Helper()
	l := &lab{fuzzer: os.Getenv("CAUSEWAY_SCHEMATHESIS"), dir: t.TempDir()}
	if l.fuzzer == "" {
		t.Skip("CAUSEWAY_SCHEMATHESIS is not set; run make api-fuzz")
	}
	for _, place := range []**kfake.Cluster{&l.source, &l.target} {
		c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "orders", "clicks"))
		require.NoError(t, err)
		t.Cleanup(c.Close)
		*place = c
	}
	l.write(t, "token", token)
	return l
}

func (l *lab) write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(l.dir, name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// start builds a program, runs it until the test ends, and returns the base URL of its API. The text in the argument
// "more" is appended to the program's configuration file.
func (l *lab) start(t *testing.T, program, more string, args ...string) string {
	t.Helper()
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	binary := filepath.Join(l.dir, program)
	require.NoError(t, testkit.Build(t.Context(), program, binary))
	file := l.write(t, program+".yaml", fmt.Sprintf("route:\n  source: {name: a, bootstrap: [%q]}\n  target: {name: b, bootstrap: [%q]}\n"+
		"  topics: {include: [orders, clicks], rename: \"copy.{topic}\"}\nserver: {listen: %q, auth: {token_file: %q}}\nlog: {level: warn}\n%s",
		l.source.ListenAddrs()[0], l.target.ListenAddrs()[0], kafkad.Loopback(ports[0]), filepath.Join(l.dir, "token"), more))
	run := kafkatest.NewProgram(program, l.dir, append(append([]string{binary}, args...), "--config", file)...)
	require.NoError(t, run.Start())
	t.Cleanup(func() {
		require.NoError(t, run.Stop())
		if t.Failed() {
			t.Log(run.Log())
		}
		require.Zero(t, run.ExitCode())
	})
	return "http://" + kafkad.Loopback(ports[0])
}

// awaitReady waits until /readyz returns 200.
func awaitReady(t *testing.T, address string) {
	t.Helper()
	client := &http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	require.Eventually(t, func() bool {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address+"/readyz", http.NoBody)
		require.NoError(t, err)
		resp, err := client.Do(req)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	}, readyTimeout, 50*time.Millisecond, "%s is not ready", address)
}

// fuzz runs schemathesis on the API operations that the filter selects, with and without the API token.
func (l *lab) fuzz(t *testing.T, address string, filter ...string) {
	t.Helper()
	examples := "10"
	if testkit.Long() {
		examples = "100"
	}
	args := []string{
		"--config-file", "schemathesis.toml", "run", "../../internal/api/openapi.yaml", "--url", address, "--checks", "all", "--phases", "examples,coverage,fuzzing",
		"--max-examples", examples, "--request-timeout", "20", "--no-color", "--seed", "1",
		"--generation-database", "none",
	}
	args = append(args, filter...)
	for name, header := range map[string][]string{"with the token": {"--header", "Authorization: Bearer " + token}, "without the token": nil} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), l.fuzzer, append(args, header...)...)
			cmd.Env = append(os.Environ(), "SCHEMATHESIS_HOOKS=hooks.py", "PYTHONDONTWRITEBYTECODE=1")
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, string(out))
		})
	}
}

// otherMethods is the name of the schemathesis check for the HTTP Allow header. Only a controller can pass this check,
// because the other processes do not serve every HTTP method of a path.
const otherMethods = "allow_header_conformance"

// routeChanges matches the operations that add or pause a route. They are fuzzed last and on their own, because a
// second route makes the server reject every request that does not name a route.
const routeChanges = "^(addRoute|pauseRoute)$"

func TestRunMatchesOpenAPI(t *testing.T) { //nolint:tparallel // the subtests share the servers
	t.Parallel()
	l := newLab(t)
	address := l.start(t, "causeway", fmt.Sprintf("offsets: {dir: %q}\n", filepath.Join(l.dir, "state")), "run")
	awaitReady(t, address)
	l.fuzz(t, address, "--exclude-operation-id-regex", routeChanges+"|^commitCheckpoints$", "--exclude-checks", otherMethods)
	l.fuzz(t, address, "--include-operation-id-regex", routeChanges, "--exclude-checks", otherMethods)
}

func TestClusterMatchesOpenAPI(t *testing.T) { //nolint:tparallel // the subtests share the servers
	t.Parallel()
	l := newLab(t)
	coordination := fmt.Sprintf("coordination: {zookeeper: %q, cluster: fuzzed}\nworker: {id: mirror-1}\n", kafkatest.SharedZooKeeper(t).Addr())
	worker := l.start(t, "worker", coordination)
	controller := l.start(t, "controller", coordination)
	awaitReady(t, worker)
	awaitReady(t, controller)
	l.fuzz(t, worker, "--include-by", "/x-roles/0 == worker", "--exclude-path", "/", "--exclude-operation-id-regex", routeChanges, "--exclude-checks", otherMethods)
	// The root path belongs to uReplicator's REST API, and only workers translate offsets and serve /api/v1/worker/.
	const ofWorkers = "|^(translateOffsets|translateOffsetOnWorker|commitCheckpoints|confirmTarget|getWorkerReport)$"
	l.fuzz(t, controller, "--exclude-path", "/", "--exclude-operation-id-regex", routeChanges+ofWorkers)
	l.fuzz(t, controller, "--include-operation-id-regex", routeChanges)
}
