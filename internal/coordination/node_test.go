package coordination_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/coordinationtest"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

// deployment gives each controller and worker its own node, as if it were a separate process.
type deployment struct {
	t     *testing.T
	state statelog.Config
	node  coordination.NodeConfig
	group coordination.KafkaGroup
}

func newDeployment(t *testing.T, k *kafkatest.Cluster) deployment {
	t.Helper()
	d := deployment{t: t, state: statelog.DefaultConfig(), node: coordination.DefaultNodeConfig(), group: coordination.DefaultKafkaGroup()}
	d.state.Topic, d.group.Name = kafkatest.Name(t, "state"), kafkatest.Name(t, "group")
	d.group.HeartbeatInterval = 50 * time.Millisecond
	return d.via(k.Bootstrap())
}

// via returns the same deployment, reached through other addresses.
func (d deployment) via(bootstrap []string) deployment {
	d.state.Cluster = cluster.Config{Name: "state", Bootstrap: bootstrap}
	d.group.Cluster = d.state.Cluster
	return d
}

func (d deployment) nodes() coordinationtest.Nodes {
	return coordinationtest.Nodes{TB: d.t, Config: d.node, Group: d.group, Store: func() kv.Store {
		state, err := statelog.Open(d.t.Context(), d.state, hclog.NewNullLogger())
		require.NoError(d.t, err)
		d.t.Cleanup(func() { require.NoError(d.t, state.Close()) })
		return state
	}}
}

func TestConformanceInADirectory(t *testing.T) {
	t.Parallel()
	coordinationtest.Run(t, func(t *testing.T) func() coordinationtest.Backend {
		t.Helper()
		dir := t.TempDir()
		var store kv.Store
		return func() coordinationtest.Backend {
			if store != nil {
				require.NoError(t, store.Close())
			}
			store = coordinationtest.OpenStore(t, dir)
			return coordinationtest.NewLocal(t, store)
		}
	})
}

// The store of the first process is closed without notice, so its records still say that it leads and runs the partitions.
func TestKilledProcessResumesItsPartitionsWithoutATimeout(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const partitions = 10_000
		dir, topic := t.TempDir(), orders("local")
		for topic.Partitions = 1; topic.Partitions < partitions; topic.Partitions++ {
			topic.Assigned[topic.Partitions] = topic.Assigned[0]
		}
		for _, first := range []bool{true, false} {
			started, store := time.Now(), coordinationtest.OpenStore(t, dir)
			nodes := coordinationtest.NewLocal(t, store)
			w, _ := work(t, nodes, "local")
			leader := campaign(t, nodes, "local")()
			if first {
				require.NoError(t, leader.Create(t.Context(), topic))
			}
			testkit.AwaitTrue(t, func() bool { return w.online.Load() == partitions })
			require.Less(t, time.Since(started), time.Second)
			require.NoError(t, store.Close())
		}
	})
}

func TestLastWorkerLeavesTheDrainToTheDataPath(t *testing.T) {
	t.Parallel()
	nodes, w := coordinationtest.NewLocal(t, coordinationtest.OpenStore(t, t.TempDir())), &counter{}
	require.NoError(t, campaign(t, nodes, "c1")().Create(t.Context(), orders("w1")))
	ctx, stop := context.WithCancel(t.Context())
	member := nodes.Member("w1", "")
	var running errgroup.Group
	running.Go(func() error { return member.Run(ctx, w) })
	testkit.AwaitTrue(t, func() bool { return w.online.Load() == 1 })
	require.ErrorIs(t, nodes.Member("w1", "").Run(ctx, &counter{}), coordination.ErrDuplicateID)
	stop()
	require.NoError(t, running.Wait())
	require.Zero(t, w.interruptions.Load())
}

func TestConformanceInKafka(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	coordinationtest.Run(t, func(t *testing.T) func() coordinationtest.Backend {
		t.Helper()
		d := newDeployment(t, k)
		return func() coordinationtest.Backend { return d.nodes() }
	})
}

// counter is a coordination.Handler that counts its running partitions.
type counter struct {
	online, interruptions atomic.Int32
	settings              atomic.Pointer[map[string]route.TopicSettings]
}

// Transition implements coordination.Handler.
func (c *counter) Transition(_ context.Context, _ route.Partition, from, to string) error {
	if to == coordination.Online {
		c.online.Add(1)
	} else if from == coordination.Online {
		c.online.Add(-1)
		c.interruptions.Add(1)
	}
	return nil
}

// Reset implements coordination.Handler.
func (c *counter) Reset(context.Context, []route.Partition) { c.interruptions.Add(1) }

// Suspend implements coordination.Handler.
func (c *counter) Suspend() { c.interruptions.Add(1) }

// Resume implements coordination.Handler.
func (*counter) Resume() {}

// Configure implements coordination.Handler.
func (c *counter) Configure(settings map[string]route.TopicSettings) { c.settings.Store(&settings) }

// ServeCommands implements coordination.Handler.
func (*counter) ServeCommands(ctx context.Context, _ coordination.Commands) error {
	<-ctx.Done()
	return nil
}

func background(t *testing.T, run func(context.Context)) {
	t.Helper()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { run(t.Context()) })
}

func work(t *testing.T, b coordinationtest.Backend, id string) (*counter, coordination.Member) {
	t.Helper()
	c, m := &counter{}, b.Member(id, "")
	background(t, func(ctx context.Context) { _ = m.Run(ctx, c) })
	testkit.AwaitTrue(t, func() bool { return m.Status().Session != "" })
	return c, m
}

// campaign returns a function that waits until the controller leads.
func campaign(t *testing.T, b coordinationtest.Backend, id string) (await func() coordination.Cluster) {
	t.Helper()
	var term atomic.Pointer[coordination.Cluster]
	c := b.Coordinator(id, "")
	background(t, func(ctx context.Context) {
		_ = c.Campaign(ctx, func(ctx context.Context, cluster coordination.Cluster) error {
			term.Store(&cluster)
			<-ctx.Done()
			return nil
		})
	})
	return func() coordination.Cluster {
		testkit.AwaitTrue(t, func() bool { return term.Load() != nil })
		return *term.Load()
	}
}

func orders(worker string) coordination.Topic {
	return coordination.Topic{Name: "orders", Partitions: 1, Assigned: coordination.Assignment{0: {worker: coordination.Online}}}
}

func TestNodesThatAreCutOffKeepMirroringAndAreReplaced(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	d, ctx := newDeployment(t, k), t.Context()
	d.node.ForgetAfter = 100 * time.Millisecond
	remote := d.via(k.ProxyBootstrap())
	remote.group.SessionTimeout = 6 * time.Second
	oldLeader := campaign(t, remote.nodes(), "c1")()
	w1, member := work(t, remote.nodes(), "w1")
	require.NoError(t, oldLeader.Create(ctx, orders("w1")))
	testkit.AwaitTrue(t, func() bool { return w1.online.Load() == 1 })
	awaitLeader := campaign(t, d.nodes(), "c2")
	w2, _ := work(t, d.nodes(), "w2")

	k.Broker(0).Proxy().Refuse()
	leader := awaitLeader()
	testkit.AwaitTrue(t, func() bool { return !leader.State().Workers["w1"].Live && member.Status().Reason != "" })
	require.NoError(t, leader.Write(ctx, []coordination.Topic{orders("w2")}))
	testkit.AwaitTrue(t, func() bool { return w2.online.Load() == 1 })
	require.Zero(t, w1.interruptions.Load(), "a rebalance or an outage stopped a partition")
	testkit.AwaitTrue(t, func() bool { return len(leader.State().Workers) == 1 }, "the lost worker is never forgotten")

	require.NoError(t, k.Broker(0).Proxy().Heal())
	testkit.AwaitTrue(t, func() bool { return w1.online.Load() == 0 && leader.State().Workers["w1"].Live })
	require.ErrorIs(t, oldLeader.Exclude(ctx, true, "orders"), route.ErrNotLeader)
	testkit.AwaitTrue(t, func() bool { return errors.Is(leader.Exclude(ctx, true, "orders"), route.ErrNotLeader) },
		"the oldest controller did not take the leadership back")
}

func TestSecondProcessWithTheSameIDIsRefused(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	d := newDeployment(t, kafkatest.Shared(t, kafkatest.Kafka3))
	leader := campaign(t, d.nodes(), "same")() // a controller and a worker may share an ID
	first, member := work(t, d.nodes(), "same")
	require.NoError(t, leader.Create(t.Context(), orders("same")))
	second := &counter{}
	require.ErrorIs(t, d.nodes().Member("same", "").Run(t.Context(), second), coordination.ErrDuplicateID)
	testkit.AwaitTrue(t, func() bool { return first.online.Load() == 1 })
	require.Zero(t, second.online.Load())
	require.Zero(t, first.interruptions.Load())
	require.NotEmpty(t, member.Status().Session)
}
