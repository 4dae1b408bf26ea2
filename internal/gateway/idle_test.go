package gateway

import (
	"net"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The test opens 10,000 idle connections, or as many as the file limit allows. Other clients must still be served.
func TestTenThousandIdleConnectionsCostLittle(t *testing.T) {
	testkit.NotShort(t)
	var files syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files))
	n := min(10000, (int(files.Cur)-1000)/2) // both ends of each connection are in this process
	s := startGateway(t, fake(t).ListenAddrs(), 3, func(c *Config) {
		c.Connections.PerAddress = n + 100
		c.Connections.Total = n + 100
		c.Memory = 2 << 30
	})
	produce(t, s.client(t), 0, 10)
	used := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapInuse + m.StackInuse
	}
	before := used()
	var conns []net.Conn
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}()
	for range n {
		conn, err := (&net.Dialer{Timeout: testkit.Timeout}).DialContext(t.Context(), "tcp", s.front)
		require.NoError(t, err)
		conns = append(conns, conn)
	}
	testkit.AwaitTrue(t, func() bool { return openNow(s) >= float64(n) })
	each := (used() - before) / uint64(n)
	t.Logf("%d idle connections, %d bytes each, including the client side", n, each)
	require.Less(t, each, uint64(32<<10))
	produce(t, s.client(t), 10, 20)
}

func openNow(s *fixture) float64 {
	families, err := s.reg.Gather()
	if err != nil {
		return 0
	}
	for _, f := range families {
		if f.GetName() == "causeway_network_connections" {
			return f.GetMetric()[0].GetGauge().GetValue()
		}
	}
	return 0
}
