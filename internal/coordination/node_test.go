package coordination_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kv/statelog"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/coordinationtest"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

const timeout, poll = time.Minute, 10 * time.Millisecond

func TestMain(m *testing.M) { kafkatest.Main(m) }

// deployment gives each controller and worker its own node, as if it were a separate process.
type deployment struct {
	t     *testing.T
	state statelog.Config
	node  coordination.NodeConfig
}

func newDeployment(t *testing.T, k *kafkatest.Cluster) deployment {
	t.Helper()
	d := deployment{t: t, state: statelog.DefaultConfig(), node: coordination.DefaultNodeConfig()}
	d.state.Topic, d.node.Group = kafkatest.Name(t, "state"), kafkatest.Name(t, "group")
	d.state.TopicConfigs = map[string]string{"segment.ms": "200", "min.cleanable.dirty.ratio": "0", "min.compaction.lag.ms": "2000"}
	d.node.HeartbeatInterval = 50 * time.Millisecond
	return d.via(k.Bootstrap())
}

// via returns the same deployment, reached through other addresses.
func (d deployment) via(bootstrap []string) deployment {
	d.state.Cluster = cluster.Config{Name: "state", Bootstrap: bootstrap}
	d.node.Cluster = d.state.Cluster
	return d
}

func (d deployment) start(id, address string, worker bool) (r *coordination.RouteClient, stop func()) {
	cfg := d.node
	cfg.ID, cfg.Address, cfg.Worker, cfg.Candidate = id, address, worker, !worker
	state, err := statelog.Open(d.t.Context(), d.state, hclog.NewNullLogger())
	require.NoError(d.t, err)
	node, err := coordination.NewNode(d.t.Context(), cfg, state, hclog.NewNullLogger())
	require.NoError(d.t, err)
	node.Join()
	r = node.Route("a-b")
	stop = func() {
		r.Close()
		node.Close()
		state.Close()
	}
	d.t.Cleanup(stop)
	return r, stop
}

// Coordinator implements coordinationtest.Backend.
func (d deployment) Coordinator(id, address string) coordination.Coordinator {
	r, stop := d.start(id, address, false)
	return controllerProcess{r, stop}
}

// Member implements coordinationtest.Backend.
func (d deployment) Member(id, address string) coordination.Member {
	r, stop := d.start(id, address, true)
	return workerProcess{r.Member(), stop}
}

type controllerProcess struct {
	coordination.Coordinator

	exit func()
}

// Campaign closes the node afterwards, as a process does.
func (p controllerProcess) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	defer p.exit()
	return p.Coordinator.Campaign(ctx, lead)
}

type workerProcess struct {
	coordination.Member

	exit func()
}

// Run closes the node afterwards, as a process does.
func (p workerProcess) Run(ctx context.Context, h coordination.Handler) error {
	defer p.exit()
	return p.Member.Run(ctx, h)
}

func TestConformance(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	coordinationtest.Run(t, func(t *testing.T) func() coordinationtest.Backend {
		t.Helper()
		d := newDeployment(t, k)
		return func() coordinationtest.Backend { return d }
	})
}

// counter is a coordination.Handler that counts its running partitions.
type counter struct{ online, interruptions atomic.Int32 }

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
func (*counter) Configure(map[string]control.Topic) {}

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

func (d deployment) work(id string) (*counter, coordination.Member) {
	c, m := &counter{}, d.Member(id, "")
	background(d.t, func(ctx context.Context) { _ = m.Run(ctx, c) })
	require.Eventually(d.t, func() bool { return m.Status().Session != "" }, timeout, poll)
	return c, m
}

// campaign returns a function that waits until the controller leads.
func (d deployment) campaign(id string) (await func() coordination.Cluster) {
	var term atomic.Pointer[coordination.Cluster]
	c := d.Coordinator(id, "")
	background(d.t, func(ctx context.Context) {
		_ = c.Campaign(ctx, func(ctx context.Context, cluster coordination.Cluster) error {
			term.Store(&cluster)
			<-ctx.Done()
			return nil
		})
	})
	return func() coordination.Cluster {
		require.Eventually(d.t, func() bool { return term.Load() != nil }, timeout, poll)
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
	remote.node.SessionTimeout = 6 * time.Second
	oldLeader := remote.campaign("c1")()
	w1, member := remote.work("w1")
	require.NoError(t, oldLeader.Create(ctx, orders("w1")))
	require.Eventually(t, func() bool { return w1.online.Load() == 1 }, timeout, poll)
	awaitLeader := d.campaign("c2")
	w2, _ := d.work("w2")

	k.Broker(0).Proxy().Refuse()
	leader := awaitLeader()
	require.Eventually(t, func() bool { return !leader.State().Workers["w1"].Live && member.Status().Reason != "" }, timeout, poll)
	require.NoError(t, leader.Write(ctx, []coordination.Topic{orders("w2")}))
	require.Eventually(t, func() bool { return w2.online.Load() == 1 }, timeout, poll)
	require.Zero(t, w1.interruptions.Load(), "a rebalance or an outage stopped a partition")
	require.Eventually(t, func() bool { return len(leader.State().Workers) == 1 }, timeout, poll, "the lost worker is never forgotten")

	require.NoError(t, k.Broker(0).Proxy().Heal())
	require.Eventually(t, func() bool { return w1.online.Load() == 0 && leader.State().Workers["w1"].Live }, timeout, poll)
	require.ErrorIs(t, oldLeader.Exclude(ctx, true, "orders"), control.ErrNotLeader)
	require.NoError(t, leader.Exclude(ctx, true, "orders"), "the returning controller took the leadership back")
}

func TestSecondProcessWithTheSameIDIsRefused(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	d := newDeployment(t, kafkatest.Shared(t, kafkatest.Kafka3))
	leader := d.campaign("same")() // a controller and a worker may share an ID
	first, member := d.work("same")
	require.NoError(t, leader.Create(t.Context(), orders("same")))
	second := &counter{}
	require.ErrorIs(t, d.Member("same", "").Run(t.Context(), second), coordination.ErrDuplicateID)
	require.Eventually(t, func() bool { return first.online.Load() == 1 }, timeout, poll)
	require.Zero(t, second.online.Load())
	require.Zero(t, first.interruptions.Load())
	require.NotEmpty(t, member.Status().Session)
}
