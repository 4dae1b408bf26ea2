package network

import (
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// testListener listens on a free port and passes the accepted connections to the test.
type testListener struct {
	*ReservingListener

	t        *testing.T
	accepted chan net.Conn
}

func open(t *testing.T, q Quotas) *testListener {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	d := &testListener{ReservingListener: NewReservingListener(l, q, NewMetrics("test", "@a@b@1", prometheus.NewRegistry())), t: t, accepted: make(chan net.Conn)}
	var wg sync.WaitGroup
	done := make(chan struct{})
	wg.Go(func() {
		for {
			c, err := d.Accept()
			if err != nil {
				return
			}
			select {
			case d.accepted <- c:
			case <-done:
				_ = c.Close()
				return
			}
		}
	})
	t.Cleanup(func() {
		_ = d.Close()
		close(done)
		wg.Wait()
	})
	return d
}

// dial connects from the given local address.
func (d *testListener) dial(from string) net.Conn {
	d.t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: testkit.Timeout}
	c, err := dialer.DialContext(d.t.Context(), "tcp", d.Addr().String())
	require.NoError(d.t, err)
	d.t.Cleanup(func() { _ = c.Close() })
	return c
}

// connect dials and waits until the connection is accepted.
func (d *testListener) connect(from string) (client, server net.Conn) {
	d.t.Helper()
	client = d.dial(from)
	server = testkit.Receive(d.t, d.accepted, "the connection was not accepted")
	d.t.Cleanup(func() { _ = server.Close() })
	return client, server
}

// requireClosed waits until the other side has closed a connection.
func requireClosed(t *testing.T, c net.Conn) {
	t.Helper()
	require.NoError(t, c.SetReadDeadline(time.Now().Add(testkit.Timeout)))
	_, err := c.Read(make([]byte, 1))
	require.Error(t, err)
	var late net.Error
	require.False(t, errors.As(err, &late) && late.Timeout(), "the connection is still open")
}

// requireOpen checks that a byte can be sent from the client to the server.
func requireOpen(t *testing.T, client, server net.Conn) {
	t.Helper()
	_, err := client.Write([]byte{1})
	require.NoError(t, err)
	require.NoError(t, server.SetReadDeadline(time.Now().Add(testkit.Timeout)))
	_, err = io.ReadFull(server, make([]byte, 1))
	require.NoError(t, err)
}

func TestTheOldestUnreservedConnectionOfTheBusiestAddressIsEvicted(t *testing.T) {
	t.Parallel()
	d := open(t, Quotas{PerAddress: 1, Total: 3})
	reservation := &Reservation{Size: 1}
	quiet, quietServer := d.connect("127.0.0.2")
	reserved, reservedServer := d.connect("127.0.0.1")
	displaced, displacedServer := d.connect("127.0.0.1")
	displacedServer.(*ReservableConn).Admit(reservation)
	reservedServer.(*ReservableConn).Admit(reservation)
	newer, newerServer := d.connect("127.0.0.1")

	d.connect("127.0.0.1")
	requireClosed(t, displaced)
	requireOpen(t, quiet, quietServer)
	requireOpen(t, reserved, reservedServer)
	requireOpen(t, newer, newerServer)
}

// endlessConn fills the buffer of each read.
type endlessConn struct{ net.Conn }

func (endlessConn) Read(p []byte) (int, error) { return len(p), nil }
func (endlessConn) Close() error               { return nil }

func TestIncompleteHeadersDoNotEvictAReservedConnection(t *testing.T) {
	t.Parallel()
	const flood = 1000
	l := NewReservingListener(nil, Quotas{}, NewMetrics("test", "@a@b@1", prometheus.NewRegistry()))
	reserved := l.add(endlessConn{}, "gateway")
	reserved.Admit(&Reservation{Size: 1})
	reserved.EndRequest()
	for range flood {
		_, err := l.add(endlessConn{}, "attacker").Read(make([]byte, maxUnadmittedBytes/flood))
		require.NoError(t, err)
	}

	_, err := reserved.Read(make([]byte, 16<<10))
	require.NoError(t, err)
	require.False(t, reserved.closed)
	require.LessOrEqual(t, l.unadmitted, maxUnadmittedBytes)
}

func TestPool(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewPedanticRegistry()
	p := NewPool(2, "test", "@a@b@1", reg)
	NewPool(2, "other", "@a@b@1", reg)
	NewMetrics("test", "@a@b@1", reg)
	require.True(t, p.TryAcquire())
	require.InDelta(t, 0.5, p.idle(), 0)
	require.True(t, p.TryAcquire())
	require.False(t, p.TryAcquire())
	require.InDelta(t, 1, testutil.ToFloat64(p.rejected), 0)
	require.InDelta(t, 0, p.idle(), 0)
	p.Release()
	require.True(t, p.TryAcquire())
	found, err := testutil.GatherAndLint(reg)
	require.NoError(t, err)
	require.Empty(t, found)
}
