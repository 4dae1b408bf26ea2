package network

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// Quotas limit the number of open connections.
type Quotas struct {
	PerAddress int            // per client IP address
	Overrides  map[string]int // replaces PerAddress for specific addresses
	Total      int            // across all addresses
}

// ForAddress returns the quota of an IP address.
func (q Quotas) ForAddress(address string) int {
	if n, ok := q.Overrides[address]; ok {
		return n
	}
	return q.PerAddress
}

// Listener enforces connection quotas. It immediately closes a connection that exceeds them, so that one client cannot
// lock out the others.
type Listener struct {
	net.Listener
	*connTracker
}

// connTracker tracks the open connections of a listener.
type connTracker struct {
	quotas  Quotas
	metrics *Metrics

	mu        sync.Mutex // guards the fields below, and conn.idle and conn.released
	open      int
	byAddress map[string]int // open connections by address
	idle      list.List      // of *conn; the longest idle connection is first
}

// NewListener wraps l and enforces the quotas.
func NewListener(l net.Listener, quotas Quotas, metrics *Metrics) *Listener {
	return &Listener{
		Listener:    l,
		connTracker: &connTracker{quotas: quotas, metrics: metrics, byAddress: map[string]int{}},
	}
}

// Accept returns the next connection that the quotas allow. The connection counts as idle until SetIdle marks it busy.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &conn{Conn: raw, tracker: l.connTracker, address: hostOf(raw.RemoteAddr())}
		evicted, admitted := l.admit(c)
		if evicted != nil {
			l.metrics.evicted.Inc()
			_ = evicted.Conn.Close()
		}
		if admitted {
			return c, nil
		}
		l.metrics.rejected.Inc()
		_ = raw.Close()
	}
}

// SetIdle marks a connection as idle or busy. nc must come from Accept, directly or wrapped in a *tls.Conn. When the
// total quota is reached, the connection that has been idle the longest is closed.
func (p *connTracker) SetIdle(nc net.Conn, idle bool) {
	if wrapper, ok := nc.(interface{ NetConn() net.Conn }); ok { // a *tls.Conn
		nc = wrapper.NetConn()
	}
	c, ok := nc.(*conn)
	if !ok {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case c.released:
	case idle && c.idle == nil:
		c.idle = p.idle.PushBack(c)
	case !idle && c.idle != nil:
		p.idle.Remove(c.idle)
		c.idle = nil
	}
}

// admit counts a new connection if the quotas allow it. It may evict an idle connection to make room. The caller must
// then close the evicted connection.
func (p *connTracker) admit(incoming *conn) (evicted *conn, admitted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byAddress[incoming.address] >= p.quotas.ForAddress(incoming.address) {
		return nil, false
	}
	if p.open >= p.quotas.Total {
		if p.idle.Len() == 0 {
			return nil, false
		}
		evicted = p.idle.Front().Value.(*conn) //nolint:errcheck,forcetypeassert // nothing else is in the list
		p.releaseLocked(evicted)
	}
	p.open++
	p.byAddress[incoming.address]++
	incoming.idle = p.idle.PushBack(incoming)
	p.metrics.connections.Set(float64(p.open))
	return evicted, true
}

// release stops counting a connection toward the quotas, unless it was already released or evicted.
func (p *connTracker) release(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !c.released {
		p.releaseLocked(c)
		p.metrics.connections.Set(float64(p.open))
	}
}

func (p *connTracker) releaseLocked(c *conn) {
	c.released = true
	if c.idle != nil {
		p.idle.Remove(c.idle)
		c.idle = nil
	}
	p.open--
	p.byAddress[c.address]--
	if p.byAddress[c.address] == 0 {
		delete(p.byAddress, c.address)
	}
}

// conn is an accepted connection. It counts toward the quotas until it is closed or evicted.
type conn struct {
	net.Conn

	tracker  *connTracker
	address  string
	idle     *list.Element // the connection's element in the idle list; nil while the connection is busy
	released bool          // the connection no longer counts toward the quotas
}

// Close closes the connection and releases its quota.
func (c *conn) Close() error {
	defer c.tracker.release(c)
	return c.Conn.Close()
}

// hostOf returns an address without its port.
func hostOf(address net.Addr) string {
	if host, _, err := net.SplitHostPort(address.String()); err == nil {
		return host
	}
	return address.String()
}

// Handle serves one connection. When the context "stop" is canceled, the handler must stop reading requests, finish the
// in-flight requests and return. When ctx is canceled, it must return immediately. Serve closes the connection
// afterwards.
type Handle func(ctx, stop context.Context, conn net.Conn)

// Serve accepts connections and handles each in its own goroutine, until ctx is canceled. It then closes the listener,
// gives in-flight requests the drain time to complete, and returns when all connections are closed. It returns an error
// if the listener is closed unexpectedly. Other accept errors, such as too many open files, are retried.
func Serve(ctx context.Context, l net.Listener, drain time.Duration, handle Handle) error {
	work, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	stop, stopAll := context.WithCancel(ctx)
	defer stopAll()
	closing := context.AfterFunc(ctx, func() { _ = l.Close() })
	defer closing()

	var conns sync.WaitGroup
	err := accept(ctx, l, func(c net.Conn) {
		conns.Go(func() {
			defer c.Close() // the handler has already reported any error
			handle(work, stop, c)
		})
	})

	stopAll()
	force := time.AfterFunc(drain, abort)
	defer force.Stop()
	conns.Wait()
	return err
}

// accept passes new connections to handle until ctx is canceled or the listener is closed.
func accept(ctx context.Context, l net.Listener, handle func(net.Conn)) error {
	const pause = 50 * time.Millisecond
	for {
		c, err := l.Accept()
		switch {
		case err == nil:
			handle(c)
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the listener was closed for shutdown
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept on %s: %w", l.Addr(), err)
		default: // probably temporary, such as too many open files
			backoff.Sleep(ctx, pause)
		}
	}
}

// Metrics are the connection metrics of one listener.
type Metrics struct {
	connections       prometheus.Gauge
	rejected, evicted prometheus.Counter
}

// NewMetrics registers the metrics of a listener. name is the value of the listener label.
func NewMetrics(name, route string, reg prometheus.Registerer) *Metrics {
	labels := prometheus.Labels{"route": route, "listener": name}
	auto := promauto.With(reg)
	return &Metrics{
		connections: auto.NewGauge(prometheus.GaugeOpts{
			Name:        "causeway_network_connections",
			Help:        "Open connections.",
			ConstLabels: labels,
		}),
		rejected: auto.NewCounter(prometheus.CounterOpts{
			Name:        "causeway_network_connections_refused_total",
			Help:        "Connections rejected because the per-address or total quota was reached.",
			ConstLabels: labels,
		}),
		evicted: auto.NewCounter(prometheus.CounterOpts{
			Name:        "causeway_network_connections_evicted_total",
			Help:        "Connections closed to admit new connections.",
			ConstLabels: labels,
		}),
	}
}

// ResetOnClose sets whether closing an accepted connection sends a TCP reset, which discards the bytes that are not
// sent yet.
func ResetOnClose(accepted net.Conn, reset bool) {
	if c, ok := accepted.(*LimitedConn); ok {
		accepted = c.Conn
	}
	linger := -1
	if reset {
		linger = 0
	}
	if tcp, ok := accepted.(interface{ SetLinger(seconds int) error }); ok {
		_ = tcp.SetLinger(linger) // it fails only if the connection is closed
	}
}
