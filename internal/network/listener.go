package network

import (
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
			Help:        "Connections rejected because the quota of their address is 0.",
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
