package cluster_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// isolation is one `causeway run` process with the smallest memory and spill limits. All routes copy the same topic.
// The target of each route, and the coordinating cluster, is the same broker behind a proxy of its own. One broker has
// only one state topic, so coordination.kafka.cluster names a single cluster for the state of all routes.
type isolation struct {
	kafka   *kafkatest.Cluster
	links   map[string]*kafkatest.Proxy // by route name, and "state"
	topic   string
	api     harness.API
	written int
}

const isolationSpillBytes = 64 << 20

// startIsolation starts the routes, plus the route "denied", whose target rejects its password.
func startIsolation(t *testing.T, routes ...string) *isolation {
	t.Helper()
	s := &isolation{kafka: kafkatest.Shared(t, kafkatest.Kafka4), links: map[string]*kafkatest.Proxy{}, topic: kafkatest.Name(t, "orders")}
	s.kafka.CreateTopic(t, s.topic, 8, nil)
	secured, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "mirror", "right"))
	require.NoError(t, err)
	t.Cleanup(secured.Close)
	var file strings.Builder
	fmt.Fprintf(&file, `worker: {memory: 64MiB, spill: {dir: %q, max_bytes: %d, overflow_timeout: 200ms}}
coordination: {backend: kafka, kafka: {cluster: state}, name: %s, session_timeout: 6s}
server: {listen: "127.0.0.1:0"}
clusters:
  source: {bootstrap: [%s]}
  denied: {bootstrap: [%s], sasl: {mechanism: PLAIN, username: mirror, password: wrong}}
`, t.TempDir(), isolationSpillBytes, kafkatest.Name(t, "mirror"), s.kafka.Bootstrap()[0], secured.ListenAddrs()[0])
	for _, name := range append([]string{"state"}, routes...) {
		s.links[name] = kafkatest.Shared(t, kafkatest.Kafka4).Broker(0).Proxy()
		fmt.Fprintf(&file, "  %s: {bootstrap: [%s]}\n", name, s.links[name].Addr())
	}
	file.WriteString("routes:\n")
	for _, name := range append([]string{"denied"}, routes...) {
		fmt.Fprintf(&file, "  - {name: %s, source: source, target: %[1]s, topics: {include: [%s], rename: \"{topic}.%[1]s\"}}\n", name, s.topic)
	}
	p := harness.NewProcess(t, "causeway", "causeway", "run")
	p.Configure(file.String())
	p.Start()
	s.api = p.API()
	s.write(t, 0)
	for _, name := range routes {
		s.awaitCopy(t, name)
		s.api.Body("/api/v1/wait?lag=0&timeout=10s&route=" + name) // an idle partition may not have started yet
	}
	return s
}

// write adds a few records plus the given number of megabytes to the source topic.
func (s *isolation) write(t *testing.T, megabytes int) {
	t.Helper()
	records := 100 + 100*megabytes
	kafkatest.Load(t, s.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: s.topic, First: s.written, Records: records, ValueBytes: 10_000, Codec: "none"})
	s.written += records
}

// awaitCopy waits until the route's target topic has as many records as the source.
func (s *isolation) awaitCopy(t *testing.T, route string) {
	t.Helper()
	kafkatest.AwaitRecords(t, s.kafka.Bootstrap(), s.topic+"."+route, int64(s.written))
}

func (s *isolation) requireCopy(t *testing.T, route string) {
	t.Helper()
	s.awaitCopy(t, route)
	s.kafka.RequireCopy(t, s.kafka, s.topic, s.topic+"."+route, int64(s.written))
}

func (s *isolation) spilled(route string) float64 {
	return s.api.Metric(`causeway_spill_bytes{route="` + route + `"}`)
}

// awaitSpill waits until the route's spill files have a fraction of the limit. A healthy route may briefly spill too.
func (s *isolation) awaitSpill(t *testing.T, route string, fraction float64) {
	t.Helper()
	testkit.Await(t, func() error {
		if bytes := s.spilled(route); bytes < fraction*isolationSpillBytes {
			return fmt.Errorf("route %s has spilled only %.0f bytes", route, bytes)
		}
		return nil
	})
}

func TestDeadTargetFullSpillAndWrongPasswordLeaveOtherRoutesRunning(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	s := startIsolation(t, "healthy", "dead", "later")
	s.links["dead"].Blackhole()
	s.write(t, 70) // more than the memory limit and the spill limit
	s.awaitCopy(t, "healthy")
	s.awaitCopy(t, "later")
	s.api.AwaitBody("/api/v1/events?route=dead", http.StatusOK, string(events.DiskFull))
	s.api.AwaitBody("/api/v1/routes/denied", http.StatusOK, "SASL")
	s.awaitSpill(t, "dead", 0.6) // one route can use most of the limit

	s.links["later"].Refuse()
	s.write(t, 25)
	s.requireCopy(t, "healthy")
	s.api.AwaitBody("/api/v1/events?route=later", http.StatusOK, string(events.DiskFull))
	s.awaitSpill(t, "later", 0.05) // the second outage still finds space
	require.LessOrEqual(t, s.spilled("dead")+s.spilled("later"), float64(isolationSpillBytes))

	for _, route := range []string{"dead", "later"} {
		s.links[route].Cut()
		require.NoError(t, s.links[route].Heal())
	}
	s.requireCopy(t, "dead")
	s.requireCopy(t, "later")
}

func TestOtherRoutesContinueWhileTheCoordinatingClusterIsDown(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	s := startIsolation(t, "healthy", "dead")
	s.links["state"].Refuse()
	// The coordinating cluster is usually also a target.
	s.links["dead"].Refuse()
	s.api.AwaitBody("/api/v1/status?route=healthy", http.StatusOK, `"partial":true`) // the session has expired
	s.api.AwaitBody("/api/v1/status?route=healthy", http.StatusOK, string(status.StateUnavailable))
	s.write(t, 5)
	s.requireCopy(t, "healthy")

	require.NoError(t, s.links["state"].Heal())
	require.NoError(t, s.links["dead"].Heal())
	s.write(t, 1)
	s.requireCopy(t, "healthy")
	s.requireCopy(t, "dead")
}
