package network

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// serve runs Serve on a free port. The returned function stops Serve and returns its error.
func serve(t *testing.T, q Quotas, drain time.Duration, handle Handle) (l *ReservingListener, end func() error) {
	t.Helper()
	raw, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	l = NewReservingListener(raw, q, NewMetrics("test", "@a@b@1", prometheus.NewRegistry()))
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- Serve(ctx, l, drain, handle) }()
	t.Cleanup(cancel)
	return l, func() error {
		cancel()
		return <-done
	}
}

func dialed(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	c, err := (&net.Dialer{Timeout: testkit.Timeout}).DialContext(t.Context(), "tcp", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestShutdownDrainsHandlers(t *testing.T) {
	t.Parallel()
	started, stopped := make(chan struct{}), make(chan struct{})
	l, end := serve(t, Quotas{PerAddress: 10, Total: 10}, testkit.Timeout, func(ctx, stop context.Context, c net.Conn) {
		close(started)
		<-stop.Done()
		close(stopped)
		if ctx.Err() == nil {
			_, _ = c.Write([]byte{1})
		}
	})
	c := dialed(t, l)
	<-started
	require.NoError(t, end())
	<-stopped
	require.NoError(t, c.SetReadDeadline(time.Now().Add(testkit.Timeout)))
	n, err := c.Read(make([]byte, 1))
	require.NoError(t, err)
	require.Equal(t, 1, n)
	requireClosed(t, c)
}

func TestHandlersAreCanceledAfterDrainTimeout(t *testing.T) {
	t.Parallel()
	started := make(chan struct{})
	l, end := serve(t, Quotas{PerAddress: 10, Total: 10}, time.Millisecond, func(ctx, _ context.Context, _ net.Conn) {
		close(started)
		<-ctx.Done()
	})
	c := dialed(t, l)
	<-started
	require.NoError(t, end())
	requireClosed(t, c)
}

// failingListener returns EMFILE three times, and then a permanent error.
type failingListener struct {
	net.Listener

	calls atomic.Int32
	fails error
}

func (s *failingListener) Accept() (net.Conn, error) {
	if s.calls.Add(1) < 4 {
		return nil, syscall.EMFILE
	}
	return nil, s.fails
}

func TestTemporaryAcceptErrorsAreRetried(t *testing.T) {
	t.Parallel()
	raw, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &failingListener{Listener: raw, fails: net.ErrClosed}
	l := NewReservingListener(s, Quotas{PerAddress: 1, Total: 1}, NewMetrics("test", "@a@b@1", prometheus.NewRegistry()))
	err = Serve(t.Context(), l, time.Millisecond, func(context.Context, context.Context, net.Conn) {})
	require.ErrorIs(t, err, net.ErrClosed)
	require.Equal(t, int32(4), s.calls.Load())
	require.NoError(t, raw.Close())
}
