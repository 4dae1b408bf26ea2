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
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// session is the workers' ZooKeeper session timeout. It is short to keep the expiry tests fast.
const session = 4 * time.Second

// lab is a test environment for workers, with Kafka brokers and ZooKeeper. It can also run an in-process Helix
// controller, which applies the assignments that the test makes.
type lab struct {
	kafka     *kafkatest.Cluster
	zookeeper *kafkatest.ZooKeeper // nil for an ensemble of several servers
	servers   string               // ZooKeeper connection string
	cluster   string               // Helix cluster name, also used as the offsets group
	session   *helix.Session
	admin     *helix.Admin
}

func newLab(t *testing.T) *lab {
	t.Helper()
	return newLabOn(t, kafkatest.SharedZooKeeper(t))
}

// newLabOn is like newLab but uses the given ZooKeeper.
func newLabOn(t *testing.T, zookeeper *kafkatest.ZooKeeper) *lab {
	t.Helper()
	l := &lab{
		kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: zookeeper,
		cluster: strings.ToLower(strings.ReplaceAll(t.Name(), "/", "-")),
	}
	l.servers = l.zookeeper.Addr()
	l.lead(t)
	return l
}

// connect opens the test's own ZooKeeper session.
func (l *lab) connect(t *testing.T) (cfg helix.Config, log hclog.Logger) {
	t.Helper()
	cfg = helix.Config{ZooKeeper: l.zookeeper.Addr(), Cluster: helix.Cluster(l.cluster), SessionTimeout: time.Minute}
	log = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: testLog{t}})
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
		Lead: func(ctx context.Context, _ *helix.Term) error { <-ctx.Done(); return nil },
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

type testLog struct{ t *testing.T }

func (l testLog) Write(text []byte) (int, error) {
	l.t.Logf("%s", text)
	return len(text), nil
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
	require.Eventually(t, func() bool { return !l.live(t, id) }, 20*time.Second, 5*time.Millisecond, "%s is still a live instance", id)
}

// awaitStates waits until a worker reports the given state for all partitions of a topic.
func (l *lab) awaitStates(t *testing.T, topic string, partitions int, id string, state helix.State) {
	t.Helper()
	require.Eventually(t, func() bool {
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
	}, 30*time.Second, 10*time.Millisecond, "topic %s: expected %d partitions in state %s on %s", topic, partitions, state, id)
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
	d := kafkatest.Compare(t, l.kafka.Bootstrap(), l.kafka.Bootstrap(), topic, topic+".copy")
	t.Log(topic, d.String())
	require.True(t, d.Equal(), d.String())
	require.GreaterOrEqual(t, d.Records, least)
}

// feed produces to a topic in the background until its end method is called.
type feed struct {
	stop    context.CancelFunc
	ended   chan struct{}
	written int64 // valid after the ended channel is closed
	err     error // valid after the ended channel is closed
}

func (l *lab) startFeed(t *testing.T, topic string, rate int) *feed {
	t.Helper()
	stopping, stop := context.WithCancel(t.Context())
	f := &feed{stop: stop, ended: make(chan struct{})}
	// Always finish the current group of records, so that the record count is exact.
	ctx := context.WithoutCancel(t.Context())
	go func() { // the end method and the test cleanup wait for this goroutine
		defer close(f.ended)
		for step := 0; stopping.Err() == nil && f.err == nil; step++ {
			var res kafkatest.LoadResult
			res, f.err = kafkatest.Generate(ctx, l.kafka.Bootstrap(), kafkatest.LoadOptions{
				Topic: topic, First: step * rate, Records: rate, Rate: rate, BatchBytes: []int{2 << 10, 64 << 10}[step%2],
				Linger: 20 * time.Millisecond, // one batch per record would overload the brokers
			})
			f.written += res.Committed
		}
	}()
	t.Cleanup(func() {
		stop()
		<-f.ended
	})
	return f
}

// end stops producing after the current group of records, and returns the number of records written.
func (f *feed) end(t *testing.T) int64 {
	t.Helper()
	f.stop()
	<-f.ended
	require.NoError(t, f.err)
	return f.written
}
