package network

import (
	"errors"
	"maps"
	"net"
	"sync/atomic"
	"time"
)

// activity records when a connection has received data.
type activity struct {
	opened   time.Time
	lastRead atomic.Int64 // a time.Duration since opened; 0 before the first data
}

// Idle returns the time since the connection last received data.
func (a *activity) Idle() time.Duration {
	return time.Since(a.opened) - time.Duration(a.lastRead.Load())
}

// Responded reports whether the connection has ever received data.
func (a *activity) Responded() bool { return a.lastRead.Load() > 0 }

func (a *activity) record(bytes int) {
	if bytes > 0 {
		a.lastRead.Store(int64(max(time.Since(a.opened), 1)))
	}
}

// Activity is what a Monitor knows about the traffic of a connection.
type Activity interface {
	Idle() time.Duration
	Responded() bool
}

// CloseIf closes the selected connections to an address, whichever client owns them, and returns their number. It is for a
// caller that knows that the server is gone. The requests fail with an ordinary network error, not with ErrSilent, so that
// the clients look for another server. A nil Monitor closes nothing.
func (m *Monitor) CloseIf(address string, selected func(Activity) bool) (closed int) {
	if m == nil {
		return 0
	}
	var found []net.Conn
	m.mu.Lock()
	if s := m.servers[address]; s != nil {
		for socket := range s.sockets {
			if selected(socket) {
				found = append(found, socket)
			}
		}
	}
	for conn := range m.unpinged {
		if conn.address == address && selected(conn) {
			found = append(found, conn)
		}
	}
	m.mu.Unlock()

	for _, conn := range found {
		_ = conn.Close() // the client gets an error from its pending read
	}
	return len(found)
}

// errRefused is the cause in the error of Monitor.CheckDial.
var errRefused = errors.New("the server has stopped responding, and has left its cluster")

// Refuse makes CheckDial fail for an address, for some time or until Allow is called. A nil Monitor refuses nothing.
func (m *Monitor) Refuse(address string, duration time.Duration) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.refused, func(_ string, until time.Time) bool { return time.Now().After(until) })
	m.refused[address] = time.Now().Add(duration)
}

// Allow ends the effect of Refuse.
func (m *Monitor) Allow(address string) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.refused, address)
}

// CheckDial returns the error of a failed dial while an address is refused, and otherwise nil.
func (m *Monitor) CheckDial(address string) error {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Now().Before(m.refused[address]) {
		return &net.OpError{Op: "dial", Net: "tcp", Err: errRefused}
	}
	return nil
}

// unpingedConn is a connection that is not TCP, such as one in memory. No NAT gateway can forget it, so only CloseIf applies.
type unpingedConn struct {
	net.Conn
	activity

	monitor *Monitor
	address string
}

// Read implements net.Conn.
func (c *unpingedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.record(n)
	return n, err
}

// Close implements net.Conn.
func (c *unpingedConn) Close() error {
	c.monitor.mu.Lock()
	delete(c.monitor.unpinged, c)
	c.monitor.mu.Unlock()
	return c.Conn.Close()
}
