package network

import (
	"cmp"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// evictionGrace is the time that a new connection has at least for its TLS handshake and its first request. Without
	// it, a client that reconnects in a loop would evict every other connection before that request arrives.
	evictionGrace = 250 * time.Millisecond
	// evictionInterval shortens that time for a small quota, with which the queue of new connections would hardly move.
	evictionInterval = 250 * time.Microsecond
	// maxUnadmittedBytes limits the bytes that all connections have read for requests that are not admitted yet. Parsed
	// HTTP headers can need 15 times their size.
	maxUnadmittedBytes = 4 << 20
)

// ReservingListener limits the connections of a server that learns only from a request who the client is.
// It rejects no connection because of other connections, since an attacker can have the address of an operator.
// It instead closes the oldest connection that no Reservation protects.
type ReservingListener struct {
	net.Listener

	quotas  Quotas
	metrics *Metrics

	mu         sync.Mutex        // guards the fields below, and those of the connections and reservations
	open       []*ReservableConn // oldest first
	unreserved int
	byAddress  map[string]int // the unreserved connections
	unadmitted int            // in bytes
}

// NewReservingListener wraps l. Quotas.Total limits the unreserved connections. The quota of an address applies only if
// it is 0; the server applies other values to the requests.
func NewReservingListener(l net.Listener, quotas Quotas, metrics *Metrics) *ReservingListener {
	return &ReservingListener{Listener: l, quotas: quotas, metrics: metrics, byAddress: map[string]int{}}
}

// Accept returns the next connection, which is a *ReservableConn.
func (l *ReservingListener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		address := hostOf(raw.RemoteAddr())
		if l.quotas.ForAddress(address) == 0 {
			l.metrics.rejected.Inc()
			_ = raw.Close()
			continue
		}

		grace := min(evictionGrace, time.Duration(l.quotas.Total)*evictionInterval)
		for victim := l.selectVictim(); victim != nil; victim = l.selectVictim() {
			if remaining := grace - time.Since(victim.accepted); remaining > 0 {
				<-time.After(remaining) // further connections wait in the kernel's queue, in order
			} else {
				victim.evict()
			}
		}
		return l.add(raw, address), nil
	}
}

// selectVictim returns the connection to evict for a new one, or nil. It prefers an address that has most of the
// connections, so that a flood from one host does not affect other hosts.
func (l *ReservingListener) selectVictim() (oldest *ReservableConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unreserved < l.quotas.Total {
		return nil
	}
	for _, c := range l.open {
		if c.reservation != nil {
			continue
		}
		if l.byAddress[c.address] > l.unreserved/2 {
			return c
		}
		oldest = cmp.Or(oldest, c)
	}
	return oldest
}

func (l *ReservingListener) add(raw net.Conn, address string) *ReservableConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &ReservableConn{Conn: raw, listener: l, address: address, accepted: time.Now()}
	l.open = append(l.open, c)
	c.joinLocked(nil)
	l.metrics.connections.Set(float64(len(l.open)))
	return c
}

// Reservation protects the connections that one client, or one kind of client, has used most recently. Use it with only
// one listener.
type Reservation struct {
	Size int // the number of connections

	conns []*ReservableConn // the least recently used is first
}

// ReservableConn is a connection of a ReservingListener.
type ReservableConn struct {
	net.Conn

	listener *ReservingListener
	address  string
	accepted time.Time

	reservation *Reservation // may be nil
	admitted    bool         // the server limits what the current request reads
	unadmitted  int          // the bytes read for the current request before its admission
	closed      bool
}

// Admit records that the server has admitted the current request. Unless reservation is nil, the connection moves to it,
// and stays there after the request.
func (c *ReservableConn) Admit(reservation *Reservation) {
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	c.setAdmittedLocked(true)
	if c.closed || reservation == nil {
		return
	}

	c.leaveLocked()
	c.joinLocked(reservation)
	if len(reservation.conns) > reservation.Size {
		displaced := reservation.conns[0]
		displaced.leaveLocked()
		displaced.joinLocked(nil)
	}
}

// EndRequest records that the following bytes belong to the next request.
func (c *ReservableConn) EndRequest() {
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	c.setAdmittedLocked(false)
}

func (c *ReservableConn) setAdmittedLocked(admitted bool) {
	c.listener.unadmitted -= c.unadmitted
	c.unadmitted = 0
	c.admitted = admitted
}

func (c *ReservableConn) joinLocked(reservation *Reservation) {
	c.reservation = reservation
	if reservation != nil {
		reservation.conns = append(reservation.conns, c)
		return
	}
	c.listener.unreserved++
	c.listener.byAddress[c.address]++
}

func (c *ReservableConn) leaveLocked() {
	if c.reservation != nil {
		c.reservation.conns = c.removeFrom(c.reservation.conns)
		return
	}
	l := c.listener
	l.unreserved--
	l.byAddress[c.address]--
	if l.byAddress[c.address] == 0 {
		delete(l.byAddress, c.address)
	}
}

func (c *ReservableConn) removeFrom(conns []*ReservableConn) []*ReservableConn {
	return slices.DeleteFunc(conns, func(other *ReservableConn) bool { return other == c })
}

// Read implements net.Conn.
func (c *ReservableConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	for victim := c.count(n); victim != nil; victim = c.count(0) {
		victim.evict()
	}
	return n, err
}

// count records a read. If that exceeds maxUnadmittedBytes, it returns the connection to evict.
//
// That is the largest connection of the reservation that has the most of those bytes. The unreserved connections count as
// one reservation. A thousand of them can fill the limit with 4 KiB each, which is less than one read of a large request.
func (c *ReservableConn) count(bytes int) *ReservableConn {
	l := c.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.admitted || c.closed {
		return nil
	}
	c.unadmitted += bytes
	l.unadmitted += bytes
	if l.unadmitted <= maxUnadmittedBytes {
		return nil
	}

	totals := map[*Reservation]int{}
	for _, conn := range l.open {
		totals[conn.reservation] += conn.unadmitted
	}
	return slices.MaxFunc(l.open, func(a, b *ReservableConn) int {
		return cmp.Or(cmp.Compare(totals[a.reservation], totals[b.reservation]), cmp.Compare(a.unadmitted, b.unadmitted))
	})
}

func (c *ReservableConn) evict() {
	c.listener.metrics.evicted.Inc()
	_ = c.Close()
}

// Close implements net.Conn.
func (c *ReservableConn) Close() error {
	l := c.listener
	l.mu.Lock()
	if !c.closed {
		c.closed = true
		c.setAdmittedLocked(false)
		c.leaveLocked()
		l.open = c.removeFrom(l.open)
		l.metrics.connections.Set(float64(len(l.open)))
	}
	l.mu.Unlock()
	return c.Conn.Close()
}
