package deploy_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	// stateName is the default name of the state topic and of the mirror's group.
	stateName = "__causeway-state-causeway"
	// pageWithin is the time within which a lasting fault must page.
	pageWithin = 2 * time.Minute
	// guideInterval is the interval of the scrapes and the evaluations in the monitoring guide.
	guideInterval = 15 * time.Second
)

// twoWay is a deployment of two processes with a route in each direction between two clusters of three brokers. A fault of one
// cluster therefore affects the source of one route, and the target and the state of the other.
type twoWay struct {
	routes     []string
	apis       []harness.API
	prometheus liveDashboard
}

// TestOnlyLastingBrokerFaultsPage runs the unchanged alert rules in a real Prometheus. The brokers have Kafka's default
// session timeouts, and the mirror has default settings. Each subtest can run by itself.
func TestOnlyLastingBrokerFaultsPage(t *testing.T) {
	testkit.Alone(t)
	testkit.LongOnly(t)
	harness.Needs(t, "prometheus")
	zooKeeper := startThreeBrokers(t, kafkatest.Kafka3, map[string]string{"zookeeper.session.timeout.ms": "18000"})
	kraft := startThreeBrokers(t, kafkatest.Kafka4,
		map[string]string{"broker.session.timeout.ms": "9000", "broker.heartbeat.interval.ms": "2000"})
	mirror := startTwoWay(t, zooKeeper, kraft)

	clusters := []struct {
		*kafkatest.Cluster

		name string
	}{{zooKeeper, "ZooKeeper"}, {kraft, "KRaft"}}
	faults := []struct {
		name string
		run  func(*testing.T, *kafkatest.Cluster)
	}{
		{"rolling restart", mirror.restartAll},
		{"one killed", mirror.killCoordinator},
		{"one frozen", mirror.freezeStateLeader},
		{"two lost", mirror.loseTwo},
	}
	for _, fault := range faults {
		for _, c := range clusters {
			t.Run(c.name+"/"+fault.name, func(t *testing.T) {
				mirror.awaitQuiet(t)
				awaitAllInSync(t, c.Cluster)
				fault.run(t, c.Cluster)
			})
		}
	}
}

func startThreeBrokers(t *testing.T, version string, config map[string]string) *kafkatest.Cluster {
	t.Helper()
	config["replica.lag.time.max.ms"] = "30000" // Kafka's default
	config["min.insync.replicas"] = "2"
	return kafkatest.Start(t, kafkatest.Options{Version: version, Brokers: 3, Config: config})
}

func startTwoWay(t *testing.T, a, b *kafkatest.Cluster) *twoWay {
	t.Helper()
	startLoad(t, a, "orders")
	startLoad(t, b, "payments")
	config := fmt.Sprintf(`
clusters: {a: {bootstrap: [%s]}, b: {bootstrap: [%s]}}
routes:
  - {name: a-b, source: a, target: b, topics: {include: [orders]}}
  - {name: b-a, source: b, target: a, topics: {include: [payments]}}
`, strings.Join(a.Bootstrap(), ", "), strings.Join(b.Bootstrap(), ", "))

	mirror := &twoWay{routes: []string{"a-b", "b-a"}}
	for i := range 2 {
		id := "mirror-" + strconv.Itoa(i)
		p := harness.NewProcess(t, id, "causeway", "run", "--listen", "127.0.0.1:0", "--id", id)
		p.Configure(config)
		p.Start()
		p.StopAtEnd()
		mirror.apis = append(mirror.apis, p.API())
	}
	mirror.prometheus = startPrometheusEvery(t, guideInterval, guideInterval, mirror.apis...)
	return mirror
}

// startLoad creates a topic, and writes a few records per second to each partition until the test ends.
func startLoad(t *testing.T, c *kafkatest.Cluster, topic string) {
	t.Helper()
	const partitions = 6
	c.CreateTopic(t, topic, partitions, nil)
	client := c.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var load sync.WaitGroup
	t.Cleanup(load.Wait)
	load.Go(func() {
		for n := int32(0); t.Context().Err() == nil; n++ {
			client.TryProduce(t.Context(), &kgo.Record{Topic: topic, Partition: n % partitions}, nil)
			testkit.Sleep(t.Context(), 50*time.Millisecond)
		}
	})
}

// awaitAllInSync waits until every replica is in sync, as an operator does before the next broker is stopped.
func awaitAllInSync(t *testing.T, c *kafkatest.Cluster) {
	t.Helper()
	admin := kadm.NewClient(c.Client(t))
	testkit.Await(t, func() (err error) {
		metadata, err := admin.Metadata(t.Context())
		metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
			err = errors.Join(err, equal("the size of the ISR of "+p.Topic, len(p.ISR), len(p.Replicas)))
		})
		return err
	})
}

func (m *twoWay) restartAll(t *testing.T, c *kafkatest.Cluster) {
	t.Helper()
	m.requireNoPage(t, func() {
		for _, broker := range c.Brokers() {
			require.NoError(t, broker.Stop())
			require.NoError(t, broker.Start(t.Context()))
			awaitAllInSync(t, c)
		}
	})
}

// killCoordinator kills the broker that coordinates the mirror's own group.
func (m *twoWay) killCoordinator(t *testing.T, c *kafkatest.Cluster) {
	t.Helper()
	coordinator := kadm.NewClient(c.Client(t)).FindGroupCoordinators(t.Context(), stateName)[stateName]
	require.NoError(t, coordinator.Err)
	broker := c.Broker(int(coordinator.NodeID))
	defer func() { require.NoError(t, broker.Start(t.Context())) }()
	m.requireNoPage(t, func() {
		require.NoError(t, broker.Kill())
		awaitRemoved(t, c, broker)
	})
}

// freezeStateLeader freezes the broker that leads the state topic.
func (m *twoWay) freezeStateLeader(t *testing.T, c *kafkatest.Cluster) {
	t.Helper()
	metadata, err := kadm.NewClient(c.Client(t)).Metadata(t.Context(), stateName)
	require.NoError(t, err)
	require.NoError(t, metadata.Topics.Error())
	broker := c.Broker(int(metadata.Topics[stateName].Partitions[0].Leader))
	defer func() { require.NoError(t, broker.Resume()) }()
	m.requireNoPage(t, func() {
		require.NoError(t, broker.Pause())
		awaitRemoved(t, c, broker)
	})
}

// awaitRemoved waits until another broker no longer lists a lost broker.
func awaitRemoved(t *testing.T, c *kafkatest.Cluster, lost *kafkatest.Broker) {
	t.Helper()
	other := c.Broker((lost.ID() + 1) % len(c.Brokers()))
	testkit.Await(t, func() error {
		client := c.Client(t, kgo.SeedBrokers(other.Addr())) // a client that knows the lost broker would also ask that one
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		metadata, err := kadm.NewClient(client).BrokerMetadata(ctx)
		return errors.Join(err, equal("the number of brokers", len(metadata.Brokers), len(c.Brokers())-1))
	})
}

// loseTwo kills one broker and freezes another. Both routes must page.
func (m *twoWay) loseTwo(t *testing.T, c *kafkatest.Cluster) {
	t.Helper()
	defer func() {
		require.NoError(t, c.Broker(1).Resume())
		require.NoError(t, c.Broker(0).Start(t.Context()))
	}()
	began := time.Now()
	require.NoError(t, c.Broker(0).Kill())
	require.NoError(t, c.Broker(1).Pause())

	paged := map[string]bool{}
	testkit.AwaitTrue(t, func() bool {
		for name := range m.prometheus.query(t, `ALERTS{severity="critical", alertstate="firing", route!=""}`, "", "route") {
			if !paged[name] {
				paged[name] = true
				t.Logf("route %s has paged after %v", name, time.Since(began).Round(time.Second))
			}
		}
		require.Less(t, time.Since(began), pageWithin, "only these routes have paged: %v", paged)
		return len(paged) == len(m.routes)
	})
}

// requireNoPage runs a fault, and waits until the routes have recovered. It fails if a critical alert has fired meanwhile.
func (m *twoWay) requireNoPage(t *testing.T, fault func()) {
	t.Helper()
	began := time.Now()
	ctx, stop := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	for _, name := range m.routes {
		watching.Go(func() { m.logLongestWarning(ctx, t, name) })
	}

	fault()
	m.awaitQuiet(t)
	fired := fmt.Sprintf(`max_over_time(ALERTS{severity="critical", alertstate="firing"}[%dms])`, time.Since(began).Milliseconds())
	require.Empty(t, m.prometheus.query(t, fired, "", "condition"))
}

// logLongestWarning logs the longest time for which a route was unhealthy until ctx ends, and the reasons.
func (m *twoWay) logLongestWarning(ctx context.Context, t *testing.T, name string) {
	t.Helper()
	var longest time.Duration
	reasons := map[status.Code]status.Severity{}
	for healthy := time.Now(); ctx.Err() == nil; testkit.Sleep(ctx, time.Second) {
		var current routeStatus
		if m.apis[0].Get("/api/v1/status?route="+name).Decode(&current) == nil && current.Route.Healthy {
			healthy = time.Now()
		}
		longest = max(longest, time.Since(healthy))
		for _, c := range current.Route.Conditions {
			if c.Severity != status.Info && reasons[c.Code] != status.Error {
				reasons[c.Code] = c.Severity
			}
		}
	}
	t.Logf("route %s was unhealthy for at most %v: %v", name, longest.Round(time.Second), reasons)
}

// awaitQuiet waits until the next scrape of each process shows both routes as healthy and ready, and until no critical alert is
// pending or firing.
func (m *twoWay) awaitQuiet(t *testing.T) {
	t.Helper()
	good := fmt.Sprintf(`count(causeway_route_healthy == 1 and causeway_route_failover_ready == 1
		and timestamp(causeway_route_healthy) > %d)`, time.Now().Unix())
	testkit.Await(t, func() error {
		series := int(m.prometheus.query(t, good, "", "")[""])
		active := m.prometheus.query(t, `ALERTS{severity="critical"}`, "", "alertname")
		if series < len(m.routes)*len(m.apis) || len(active) > 0 {
			conditions := m.prometheus.query(t, "causeway_conditions", "", "code")
			return fmt.Errorf("the conditions are %v, and the critical alerts are %v", conditions, active)
		}
		return nil
	})
}
