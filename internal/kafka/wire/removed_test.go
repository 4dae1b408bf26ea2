package wire

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/network"
)

func TestRequestsToARemovedBrokerAreAborted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		monitor := network.NewMonitor(network.DefaultMonitorConfig(), hclog.NewNullLogger())
		client := newClient(t, cluster.Config{Bootstrap: []string{"balancer:9092"}, Monitor: monitor}, DefaultConfig())
		// connect opens the connection of another client, which waits for a response. The context ends with the connection.
		connect := func(address string, firstResponse bool) context.Context {
			near, far := net.Pipe()
			conn := monitor.Watch(t.Context(), near, address, nil)
			t.Cleanup(func() { _ = conn.Close() })
			open, closed := context.WithCancel(t.Context())
			go func() {
				defer closed()
				for err := error(nil); err == nil; {
					_, err = conn.Read(make([]byte, 1))
				}
			}()
			if firstResponse {
				_, _ = far.Write([]byte{0})
			}
			return open
		}
		list := func(addresses ...string) {
			brokers := map[int32]Broker{}
			for id, address := range addresses {
				brokers[int32(id)] = Broker{ID: int32(id), Addr: address}
			}
			client.setBrokers(nil, brokers)
			synctest.Wait()
		}

		list("a:9092", "b:9092")
		slow := connect("a:9092", true)
		frozen := connect("b:9092", true)
		slowBootstrap := connect("balancer:9092", true)
		frozenBootstrap := connect("balancer:9092", false)
		time.Sleep(18 * time.Second)
		active := connect("b:9092", true)

		list("a:9092")
		require.Error(t, frozen.Err())
		require.Error(t, frozenBootstrap.Err())
		require.NoError(t, slow.Err())
		require.NoError(t, slowBootstrap.Err())
		require.NoError(t, active.Err())
		require.Error(t, monitor.CheckDial("b:9092"))
		require.NoError(t, monitor.CheckDial("balancer:9092"))

		time.Sleep(2 * removedIdle)
		list("a:9092")
		require.Error(t, active.Err())

		returned := connect("b:9092", true)
		list("a:9092", "b:9092")
		require.NoError(t, monitor.CheckDial("b:9092"))
		time.Sleep(2 * removedIdle)
		list("a:9092", "b:9092")
		require.NoError(t, returned.Err())
	})
}
