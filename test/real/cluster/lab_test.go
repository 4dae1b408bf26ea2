package cluster_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// shortSession is the session timeout of the tests that wait for a session to expire. Their outcome must not change if
// a session also expires because the machine stalls.
const shortSession = 3 * time.Second

// lab is a test environment for workers, with Kafka brokers and ZooKeeper. It can also run an in-process Helix
// controller, which applies the assignments that the test makes.
type lab struct {
	kafka          *kafkatest.Cluster
	zookeeper      *kafkatest.ZooKeeper
	cluster        string        // Helix cluster name, also used as the offsets group
	sessionTimeout time.Duration // of the workers and controllers that are prepared from now on

	session *helix.Session
	admin   *helix.Admin
}

func newLab(t *testing.T) *lab {
	t.Helper()
	return &lab{
		kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t),
		cluster: kafkatest.Name(t, "cluster"), sessionTimeout: time.Minute,
	}
}

// connect opens the test's own ZooKeeper session.
func (l *lab) connect(t *testing.T) (cfg helix.Config, log hclog.Logger) {
	t.Helper()
	cfg = helix.Config{ZooKeeper: l.zookeeper.Addr(), Cluster: helix.Cluster(l.cluster), SessionTimeout: time.Minute}
	log = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: t.Output()})
	var err error
	l.session, err = helix.Open(t.Context(), cfg, log)
	require.NoError(t, err)
	t.Cleanup(l.session.Close)
	return cfg, log
}

// setUp creates the Helix cluster.
func (l *lab) setUp(t *testing.T) (cfg helix.Config, log hclog.Logger) {
	t.Helper()
	cfg, log = l.connect(t)
	l.admin = helix.NewAdmin(l.session, cfg.Cluster)
	require.NoError(t, l.admin.CreateCluster(t.Context(), map[string]string{"allowParticipantAutoJoin": "true"}))
	return cfg, log
}

// lead creates the Helix cluster and runs an in-process controller until the test ends.
func (l *lab) lead(t *testing.T) {
	t.Helper()
	cfg, log := l.setUp(t)
	leading := helix.DefaultControllerConfig()
	leading.Config, leading.Name = cfg, "controller"
	c := helix.NewController(leading, helix.ControllerDeps{
		Log: log, Registerer: prometheus.NewRegistry(),
		Lead: func(ctx context.Context, _ *helix.Leadership) error { <-ctx.Done(); return nil },
	})
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }() // the test cleanup waits for this goroutine
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-ended)
	})
}

// brokers returns the bootstrap addresses for the programs under test, separated by commas for a YAML list. It returns
// the proxy addresses if the cluster has proxies.
func (l *lab) brokers() string {
	if all := l.kafka.ProxyBootstrap(); len(all) > 0 {
		return strings.Join(all, ", ")
	}
	return strings.Join(l.kafka.Bootstrap(), ", ")
}

// assign assigns all partitions of a topic to a worker. An empty id unassigns them.
func (l *lab) assign(t *testing.T, topic string, partitions int, id string) {
	t.Helper()
	write := l.admin.SetIdealState
	is, err := l.admin.IdealState(t.Context(), topic)
	if err != nil {
		require.ErrorIs(t, err, helix.ErrNotFound)
		is, write = helix.NewIdealState(topic, partitions, 1), l.admin.AddResource
	}
	for p := range partitions {
		name := strconv.Itoa(p)
		delete(is.Record.Map, name)
		if id != "" {
			is.Assign(name, id, helix.Online)
		}
	}
	require.NoError(t, write(t.Context(), is))
}

// live reports whether a worker is a live instance of the cluster.
func (l *lab) live(t *testing.T, id string) bool {
	t.Helper()
	found, _, err := l.session.Exists(t.Context(), "/"+l.cluster+"/LIVEINSTANCES/"+id, nil)
	require.NoError(t, err)
	return found
}

func (l *lab) awaitGone(t *testing.T, id string) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool { return !l.live(t, id) }, "%s is still a live instance", id)
}

// crash kills a worker and deletes its live instance, so that the test need not wait for the session to expire.
func (l *lab) crash(t *testing.T, worker *harness.Process) {
	t.Helper()
	worker.Kill()
	require.NoError(t, l.session.Delete(t.Context(), "/"+l.cluster+"/LIVEINSTANCES/"+worker.Name, helix.AnyVersion))
}

// awaitStates waits until a worker reports the given state for all partitions of a topic.
func (l *lab) awaitStates(t *testing.T, topic string, partitions int, id string, state helix.State) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		states, err := l.admin.CurrentStates(t.Context(), id, topic)
		if err != nil {
			return false
		}
		n := 0
		for _, s := range states {
			if s == state {
				n++
			}
		}
		return n == partitions
	}, "topic %s: expected %d partitions in state %s on %s", topic, partitions, state, id)
}

// stored returns a partition's offset from its uReplicator-style ZooKeeper node, or "" if the node does not exist.
func (l *lab) stored(t *testing.T, topic string, partition int) string {
	t.Helper()
	data, _, err := l.session.Get(t.Context(), l.offsetPath(topic, partition), nil)
	if err != nil {
		require.ErrorIs(t, err, helix.ErrNotFound)
	}
	return string(data)
}

func (l *lab) offsetPath(topic string, partition int) string {
	return "/consumers/" + l.cluster + "/offsets/" + topic + "/" + strconv.Itoa(partition)
}

// requireCopy requires that the target has each source record once and in order, and has at least the given number of
// records.
func (l *lab) requireCopy(t *testing.T, topic string, least int64) {
	t.Helper()
	l.kafka.RequireCopy(t, l.kafka, topic, topic+".copy", least)
}

// startFeed produces the given number of records per second.
func (l *lab) startFeed(t *testing.T, topic string, rate int) *harness.Feed {
	t.Helper()
	records := rate / 2
	return harness.StartFeed(t, l.kafka, func(step int) kafkatest.LoadOptions {
		return kafkatest.LoadOptions{
			Topic: topic, First: step * records, Records: records, Rate: rate, BatchBytes: []int{2 << 10, 64 << 10}[step%2],
			Linger: 20 * time.Millisecond, // one batch per record would overload the brokers
		}
	})
}
