package cluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/test/kit/harness"
)

// config returns the configuration file of a worker or a controller. changes has pairs of an old and a new text. The
// commit interval is long on purpose. The tests then exercise the final checkpoint, which a worker stores when it
// releases a partition.
func (l *lab) config(t *testing.T, id string, changes ...string) string {
	t.Helper()
	text := fmt.Sprintf(`route:
  source: {name: src, bootstrap: [%[1]s]}
  target: {name: dst, bootstrap: [%[1]s]}
  topics: {rename: "{topic}.copy"}
worker: {id: %[2]s, memory: 128MiB, commit_interval: 2s}
controller: {id: %[2]s, lag_interval: 500ms, validate_interval: 1s, rebalance: {settle_time: 5s}}
coordination: {zookeeper: "%[3]s", cluster: %[4]s, session_timeout: %[5]s}
offsets: {group: %[4]s}
server: {listen: "127.0.0.1:0"}
log: {level: debug}
`, l.brokers(), id, l.zookeeper.Addr(), l.cluster, l.sessionTimeout)
	for i := 0; i < len(changes); i += 2 {
		require.Contains(t, text, changes[i])
	}
	return strings.NewReplacer(changes...).Replace(text)
}

// routeKey returns the change for config that adds a key to the route section.
func routeKey(line string) []string { return []string{"route:\n", "route:\n  " + line + "\n"} }

// newWorker prepares a worker with the given changes to the configuration.
func (l *lab) newWorker(t *testing.T, id string, changes ...string) *harness.Process {
	t.Helper()
	p := harness.NewProcess(t, id, "causeway-worker")
	p.Configure(l.config(t, id, changes...))
	return p
}

// newController prepares a controller with the given changes to the configuration.
func (l *lab) newController(t *testing.T, id string, changes ...string) *harness.Process {
	t.Helper()
	p := l.newWorker(t, id, changes...)
	p.Args[0] = "causeway-controller"
	return p
}

// addTopic adds a topic to the route. It retries until the controller is the leader.
func addTopic(controller *harness.Process, topic string) {
	controller.API().Await(http.MethodPost, "/api/v1/topics", `{"topic":"`+topic+`"}`)
}

// awaitShare waits until a worker owns exactly the given number of partitions of a topic, and has mirrored all their
// current records.
func awaitShare(worker *harness.Process, topic string, share int) {
	worker.API().AwaitPartitions(topic, share, func(harness.Partition) bool { return true })
	worker.API().AwaitCaughtUp(topic)
}

func statusOf(p *harness.Process) (s api.Status) {
	p.API().Read("/api/v1/status", &s)
	return s
}
