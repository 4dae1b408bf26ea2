package network

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

// never is a delay that outlasts every test.
const never = 1000 * time.Hour

// monitored is a simulated server with a Monitor. Its sockets carry no data, so that the tests can use a fake clock.
type monitored struct {
	t       *testing.T
	monitor *Monitor

	mu       sync.Mutex
	latency  func(opened time.Time) time.Duration // of a ping that is sent now on a probe connection
	throttle time.Duration                        // each response mutes its connection for this long
	probes   int
}

func withMonitor(t *testing.T, test func(*monitored)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := &monitored{t: t, monitor: NewMonitor(DefaultMonitorConfig(), hclog.NewNullLogger())}
		m.setLatency(func(time.Time) time.Duration { return time.Millisecond })
		m.socket() // keeps the probe connection open
		time.Sleep(time.Minute)
		test(m)
	})
}

func (m *monitored) setLatency(latency func(opened time.Time) time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latency = latency
}

// delayOld delays the pings on the probe connections that exist now.
func (m *monitored) delayOld(delay time.Duration) {
	now := time.Now()
	m.setLatency(func(opened time.Time) time.Duration {
		if opened.Before(now) {
			return delay
		}
		return time.Millisecond
	})
}

func (m *monitored) connect(ctx context.Context) (Ping, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.probes++
	opened, muted := time.Now(), time.Now()
	return func() (time.Duration, error) {
		m.mu.Lock()
		wait, throttle := max(time.Until(muted), 0)+m.latency(opened), m.throttle
		m.mu.Unlock()
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
		muted = time.Now().Add(throttle)
		return throttle, ctx.Err()
	}, nil
}

func (m *monitored) socket() *Socket {
	s := SocketOf(m.monitor.Watch(m.t.Context(), &net.TCPConn{}, "broker:9092", m.connect))
	m.t.Cleanup(func() { s.server.remove(s) })
	return s
}

// receive simulates data on a socket for some time.
func receive(s *Socket, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		s.lastRead.Store(int64(time.Since(s.opened)))
	}
}

func TestLostConnectionsAreClosedUnlessTheyReceiveData(t *testing.T) {
	withMonitor(t, func(m *monitored) {
		t := m.t
		idle := m.socket()
		longPoll := m.socket()
		busy := m.socket()
		time.Sleep(time.Second + 10*time.Millisecond)
		m.delayOld(never)
		time.AfterFunc(900*time.Millisecond, func() { receive(longPoll, time.Millisecond) })
		receive(busy, 1100*time.Millisecond)
		require.True(t, idle.Silent())
		replacement := m.socket()
		receive(busy, time.Second)
		require.True(t, longPoll.Silent())
		time.Sleep(time.Minute)
		require.False(t, busy.Silent() || replacement.Silent())
	})
}

func TestLostConnectionsAreClosedAfterAnOutage(t *testing.T) {
	withMonitor(t, func(m *monitored) {
		t := m.t
		s := m.socket()
		m.setLatency(func(time.Time) time.Duration { return never })
		time.Sleep(2 * time.Second)
		require.True(t, s.PingOverdue())
		require.False(t, s.Silent())
		m.delayOld(never)
		time.Sleep(3 * time.Second)
		require.True(t, s.Silent())
	})
}

func TestSlowServerOrNetworkClosesNoConnection(t *testing.T) {
	withMonitor(t, func(m *monitored) {
		t := m.t
		s := m.socket()
		for _, pause := range []time.Duration{300 * time.Millisecond, time.Second, 5 * time.Second, time.Minute} {
			end := time.Now().Add(pause)
			m.setLatency(func(time.Time) time.Duration { return max(time.Until(end), time.Millisecond) })
			time.Sleep(pause + time.Minute)
			m.setLatency(func(time.Time) time.Duration { return pause })
			time.Sleep(3 * time.Minute)
		}
		m.mu.Lock()
		m.throttle, m.latency = time.Second, func(time.Time) time.Duration { return time.Millisecond }
		m.mu.Unlock()
		time.Sleep(3 * time.Minute)
		require.False(t, s.Silent())
	})
}

// A blocked network thread of a broker looks like lost connections, until its response arrives.
func TestFalseAlarmIsNotRepeated(t *testing.T) {
	withMonitor(t, func(m *monitored) {
		t := m.t
		closed := 0
		for range 10 {
			s := m.socket()
			m.delayOld(2 * time.Second)
			time.Sleep(800 * time.Millisecond)
			m.socket() // the client reconnects
			m.delayOld(time.Millisecond)
			time.Sleep(10 * time.Second)
			if s.Silent() {
				closed++
			}
		}
		require.Equal(t, 1, closed)
	})
}

// waiting is an Owner whose response has been due since a fixed time.
type waiting struct{ due time.Time }

func (w waiting) ResponseDue() time.Time { return w.due }
func (waiting) KeepAlive()               {}

func TestSlowRequestIsInterruptedOnlyOnce(t *testing.T) {
	withMonitor(t, func(m *monitored) {
		t := m.t
		unsafeToRepeat := m.socket()
		unsafeToRepeat.SetOwner(waiting{})
		for range 2 {
			first := m.socket()
			first.SetOwner(waiting{time.Now()})
			receive(first, 5*time.Second)
			require.False(t, first.Silent(), "a large response is arriving")
			time.Sleep(1600 * time.Millisecond)
			require.True(t, first.Silent())
			second := m.socket()
			second.SetOwner(waiting{time.Now()})
			time.Sleep(3 * time.Minute)
			require.False(t, second.Silent())
			second.SetOwner(waiting{})
			time.Sleep(2 * slowPeriodEndsAfter)
		}
		require.False(t, unsafeToRepeat.Silent())
		m.mu.Lock()
		defer m.mu.Unlock()
		require.Equal(t, 1, m.probes, "all connections share one probe connection")
	})
}
