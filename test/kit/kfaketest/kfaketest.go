package kfaketest

import (
	"context"
	"net"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/rcrowley/go-metrics"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/program"
)

// T is a test on a simulated clock.
type T struct {
	*testing.T

	host program.Host
}

// Context returns the test's context. Causeway's clients use the in-memory network if their context derives from it.
func (t *T) Context() context.Context { return program.WithHost(t.T.Context(), t.host) }

// Simulate runs a test in a testing/synctest bubble, with an in-memory network.
//
// The clock does not advance while a goroutine waits for a mutex or reads from a socket. So the test must not use real
// servers, and it hangs if a client holds a contended mutex while it waits for a timer.
func Simulate(t *testing.T, test func(t *T)) {
	t.Helper()
	// sarama's meters share one goroutine, which starts with the first meter and never ends. It must not start in a bubble.
	metrics.NewMeter().Stop()

	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		var lastPort atomic.Int32
		listen := func(_ context.Context, protocol, _ string) (net.Listener, error) {
			return network.Listen(protocol, "localhost:"+strconv.Itoa(int(lastPort.Add(1))))
		}
		dial := func(ctx context.Context, protocol, address string) (net.Conn, error) {
			conn, err := network.DialContext(ctx, protocol, address)
			if err != nil && ctx.Err() == nil { // Causeway classifies the errors of the operating system
				return nil, &net.OpError{Op: "dial", Net: protocol, Err: syscall.ECONNREFUSED}
			}
			return conn, err
		}
		test(&T{T: t, host: program.Host{Dial: dial, Listen: listen}})
	})
}

// NewCluster starts a cluster, and closes it when the test ends. It has one broker, unless an option sets another number.
func NewCluster(t testing.TB, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	listen := func(protocol, address string) (net.Listener, error) {
		return program.HostOf(t.Context()).Listen(t.Context(), protocol, address)
	}
	cluster, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(1), kfake.ListenFn(listen)}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	return cluster
}

// NewClient returns a franz-go client of a cluster, and closes it when the test ends.
func NewClient(t testing.TB, cluster *kfake.Cluster, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	defaults := []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.Dialer(program.HostOf(t.Context()).Dial)}
	client, err := kgo.NewClient(append(defaults, opts...)...)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}
