package connector_test

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
)

// Regression test: an outage of the source or the target must mark the route as degraded within a few seconds.
func TestOutageOfEitherClusterIsReportedQuickly(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"source", "target"} {
		t.Run(side, func(t *testing.T) {
			t.Parallel()
			clusters := map[string]*kfake.Cluster{}
			for _, name := range []string{"source", "target"} {
				kc, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID(name), kfake.SeedTopics(1, "orders"))
				require.NoError(t, err)
				t.Cleanup(kc.Close)
				clusters[name] = kc
			}
			cl, err := kgo.NewClient(kgo.SeedBrokers(clusters["source"].ListenAddrs()...), kgo.DefaultProduceTopic("orders"))
			require.NoError(t, err)
			t.Cleanup(cl.Close)
			produce(t, cl, kgo.StringRecord("x"))
			c, _ := start(t, clusters["source"].ListenAddrs(), clusters["target"].ListenAddrs(), t.TempDir(), shortTimers)
			c.Add(parts("orders", 1)...)
			awaitCopied(t, c, parts("orders", 1)...)
			require.Equal(t, "mirroring", c.Status().State)
			clusters[side].Close()
			if side == "target" { // the producer detects the outage when it has something to send
				produce(t, cl, kgo.StringRecord("y"))
			}
			require.Eventually(t, func() bool { return c.Status().State == "degraded" }, 8*time.Second, 20*time.Millisecond)
			require.True(t, strings.HasPrefix(c.Status().Reason, side+" cluster "), c.Status().Reason)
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
	c, _ := o.start(func(cfg *connector.Config) {
		shortTimers(cfg)
		cfg.Timers.NoProgressAfter = time.Hour // the rejected connections alone must degrade the route
	})
	caughtUp(t, c, "orders")
	d.rejecting.Store(true)
	o.target.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) { return nil, net.ErrClosed, true })
	o.produce(1)
	require.Eventually(t, func() bool { return c.Status().State == "degraded" }, 30*time.Second, 20*time.Millisecond)
	require.Contains(t, c.Status().Reason, "target cluster")
	d.rejecting.Store(false)
	o.requireExactCopy()
	require.Eventually(t, func() bool { return c.Status().State == "mirroring" }, 30*time.Second, 20*time.Millisecond)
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
	require.Eventually(t, func() bool { return c.Status().State == "degraded" }, 30*time.Second, 20*time.Millisecond)
	o.failProduce.Store(false)
	o.requireExactCopy()
	require.Eventually(t, func() bool { return c.Status().State == "mirroring" }, 30*time.Second, 20*time.Millisecond)
}

// The tests above use short timers. This test checks that the default timers report a stalled route within 30 seconds.
func TestDefaultTimersReportAStalledRouteWithin30Seconds(t *testing.T) {
	t.Parallel()
	timers := connector.DefaultTimers()
	detection := max(timers.NoProgressAfter, timers.UnresponsiveAfter)
	require.Less(t, detection+timers.DegradedAfter+2*timers.HealthInterval, 25*time.Second)
}
