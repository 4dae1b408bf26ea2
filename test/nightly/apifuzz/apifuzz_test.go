package apifuzz_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// token is the API token of the servers under test.
const token = "s3cret"

// lab holds two in-memory clusters.
type lab struct {
	fuzzer         string
	source, target *kfake.Cluster
}

func newLab(t *testing.T) *lab {
	t.Helper()
	testkit.NotShort(t)
	l := &lab{fuzzer: os.Getenv("CAUSEWAY_SCHEMATHESIS")}
	if l.fuzzer == "" {
		t.Skip("CAUSEWAY_SCHEMATHESIS is not set; run `make api-fuzzer test-long`")
	}
	harness.Needs(t, l.fuzzer)
	for _, place := range []**kfake.Cluster{&l.source, &l.target} {
		c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "orders", "clicks"))
		require.NoError(t, err)
		t.Cleanup(c.Close)
		*place = c
	}
	return l
}

// start runs a program until the test ends, and returns its API. The text in the argument "more" is appended to the
// program's configuration file.
func (l *lab) start(t *testing.T, more string, line ...string) harness.API {
	t.Helper()
	address := harness.FreeAddress(t)
	p := harness.NewProcess(t, line[0], line...)
	p.WriteFile("token", token)
	p.WriteFile("causeway.yaml", fmt.Sprintf(`
route:
  source: {name: a, bootstrap: [%q]}
  target: {name: b, bootstrap: [%q]}
  topics: {include: [orders, clicks], rename: "copy.{topic}"}
server: {listen: %q, auth: {token_file: token}}
log: {level: warn}
`, l.source.ListenAddrs()[0], l.target.ListenAddrs()[0], address)+more)
	p.Start("--config", "causeway.yaml")
	p.StopAtEnd()
	return harness.NewAPI(t, address)
}

// fuzz runs schemathesis on the API operations that the filter selects, with and without the API token.
func (l *lab) fuzz(t *testing.T, api harness.API, filter ...string) {
	t.Helper()
	examples := "3" // in addition to the boundary values of the phase coverage
	if testkit.Long() {
		examples = "100"
	}
	args := []string{
		l.fuzzer, "--config-file", "schemathesis.toml", "run", "../../../internal/api/openapi.yaml", "--url", api.URL,
		"--checks", "all", "--phases", "examples,coverage,fuzzing",
		"--max-examples", examples, "--request-timeout", fmt.Sprint(testkit.Timeout.Seconds()), "--no-color", "--seed", "1",
		"--generation-database", "none",
	}
	args = append(args, filter...)
	for name, header := range map[string][]string{"with the token": {"--header", "Authorization: Bearer " + token}, "without the token": nil} {
		t.Run(name, func(t *testing.T) {
			env := []string{"SCHEMATHESIS_HOOKS=hooks.py", "PYTHONDONTWRITEBYTECODE=1"}
			harness.Command{Line: append(args, header...), Env: env, Timeout: 10 * testkit.Timeout}.Run(t).OK(t)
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
	api := l.start(t, "offsets: {dir: state}\n", "causeway", "run")
	api.AwaitReady()
	l.fuzz(t, api, "--exclude-operation-id-regex", routeChanges+"|^commitCheckpoints$", "--exclude-checks", otherMethods)
	l.fuzz(t, api, "--include-operation-id-regex", routeChanges, "--exclude-checks", otherMethods)
}

func TestClusterMatchesOpenAPI(t *testing.T) { //nolint:tparallel // the subtests share the servers
	testkit.LongOnly(t) // the processes share their handlers with `causeway run`
	t.Parallel()
	l := newLab(t)
	coordination := fmt.Sprintf("coordination: {zookeeper: %q, cluster: %s}\nworker: {id: mirror-1}\n",
		kafkatest.SharedZooKeeper(t).Addr(), kafkatest.Name(t, "cluster"))
	worker := l.start(t, coordination, "causeway-worker")
	controller := l.start(t, coordination, "causeway-controller")
	worker.AwaitReady()
	controller.AwaitReady()
	l.fuzz(t, worker, "--include-by", "/x-roles/0 == worker", "--exclude-path", "/", "--exclude-operation-id-regex", routeChanges, "--exclude-checks", otherMethods)
	// The root path belongs to uReplicator's REST API, and only workers translate offsets and serve /api/v1/worker/.
	const ofWorkers = "|^(translateOffsets|translateOffsetOnWorker|commitCheckpoints|confirmTarget|getWorkerReport)$"
	l.fuzz(t, controller, "--exclude-path", "/", "--exclude-operation-id-regex", routeChanges+ofWorkers)
	l.fuzz(t, controller, "--include-operation-id-regex", routeChanges)
}
