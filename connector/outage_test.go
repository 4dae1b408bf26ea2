package connector_test

import (
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Regression test: an outage of the source or the target must mark the route as degraded within a few seconds.
func TestOutageOfEitherClusterIsReportedQuickly(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"source", "target"} {
		t.Run(side, func(t *testing.T) {
			t.Parallel()
			clusters := map[string]*kfake.Cluster{}
			for _, name := range []string{"source", "target"} {
				clusters[name] = fakeCluster(t, name, "orders")
			}
			cl := kfaketest.NewClient(t, clusters["source"], kgo.DefaultProduceTopic("orders"))
			produce(t, cl, kgo.StringRecord("x"))
			c, _ := start(t, clusters["source"].ListenAddrs(), clusters["target"].ListenAddrs(), t.TempDir(), shortTimers)
			c.Assignment.Add(parts("orders", 1)...)
			awaitCopied(t, c, parts("orders", 1)...)
			require.Empty(t, c.Status.BrokerConditions())
			clusters[side].Close()
			if side == "target" { // the producer detects the outage when it has something to send
				produce(t, cl, kgo.StringRecord("y"))
			}
			require.Contains(t, awaitBroker(t, c, status.Code(side+"_broker_unreachable")), side+" cluster ")
		})
	}
}

// gatedListener closes new connections while rejecting is set. Existing connections stay open.
type gatedListener struct {
	net.Listener

	rejecting atomic.Bool
}

func (d *gatedListener) Accept() (net.Conn, error) {
	for {
		conn, err := d.Listener.Accept()
		if err != nil || !d.rejecting.Load() {
			return conn, err
		}
		_ = conn.Close()
	}
}

// Regression test: after a certificate change, the target may reject new connections but still answer Metadata requests
// on an old connection. The route must quickly be reported as degraded.
func TestTargetRejectingConnectionsIsReportedQuickly(t *testing.T) {
	t.Parallel()
	o, d := newOutage(t), &gatedListener{}
	var err error
	o.target, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.ListenFn(func(network, address string) (_ net.Listener, err error) {
		d.Listener, err = (&net.ListenConfig{}).Listen(t.Context(), network, address)
		return d, err
	}))
	require.NoError(t, err)
	t.Cleanup(o.target.Close)
	o.produce(1)
	c, _ := o.start(shortTimers)
	caughtUp(t, c, "orders")
	d.rejecting.Store(true)
	o.target.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, net.ErrClosed, true })
	o.produce(1)
	require.Contains(t, awaitBroker(t, c, status.TargetBrokerUnreachable), "target cluster")
	d.rejecting.Store(false)
	o.requireExactCopy()
	testkit.AwaitTrue(t, func() bool { return len(c.Status.BrokerConditions()) == 0 })
}

// Regression test: the route must quickly be reported as degraded if one partition leader fails, even though the rest
// of the target cluster responds.
func TestFailingLeaderIsReportedQuickly(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	o.produce(1)
	c, _ := o.start(shortTimers)
	caughtUp(t, c, "orders")
	o.target.ControlKey(kmsg.DescribeProducers.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		o.target.KeepControl()
		if o.failProduce.Load() {
			return nil, net.ErrClosed, true
		}
		return nil, nil, false
	})
	o.failProduce.Store(true)
	o.produce(1)
	o.awaitState(c, status.StateDegraded)
	require.True(t, status.Has(c.Shown()[0].Conditions, status.TargetFailing))
	o.failProduce.Store(false)
	o.requireExactCopy()
	o.awaitState(c, status.StateMirroring)
}

// One dead source broker leaves the log end offsets of its partitions out of date, so they must not look caught up.
func TestOnlyThePartitionsOfADeadSourceBrokerAreFailing(t *testing.T) {
	t.Parallel()
	source := kfaketest.NewCluster(t, kfake.NumBrokers(2), kfake.ClusterID("a"), kfake.SeedTopics(2, "orders"))
	require.NoError(t, errors.Join(source.MoveTopicPartition("orders", 0, 0), source.MoveTopicPartition("orders", 1, 1)))
	var dead atomic.Bool
	source.ControlKey(kmsg.Fetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		source.KeepControl()
		return nil, net.ErrClosed, dead.Load() && source.CurrentNode() == 0
	})
	c, _, _ := startSameName(t, source, fakeCluster(t, "b"), t.TempDir(), shortTimers)
	both := parts("orders", 2)
	c.Assignment.Add(both...)
	awaitCopied(t, c, both...)
	dead.Store(true)
	awaitBroker(t, c, status.SourceBrokerUnreachable)
	awaitState(t, c, both[0], status.StateDegraded)
	require.True(t, status.Has(stateOf(c, both[0]).Conditions, status.SourceFailing))
	require.EqualValues(t, -1, stateOf(c, both[0]).LagRecords)
	require.Equal(t, status.StateMirroring, stateOf(c, both[1]).State)
	dead.Store(false)
	awaitState(t, c, both[0], status.StateMirroring)
}

// awaitBroker waits for a condition of a broker, and returns its message.
func awaitBroker(t testing.TB, c *connector.Connector, code status.Code) (message string) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		condition, found := status.Find(c.Status.BrokerConditions(), code)
		message = condition.Message
		return found
	}, code)
	return message
}
