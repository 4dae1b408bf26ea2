package gateway

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/causeway-mirror/causeway/internal/network"
)

// Deps are the dependencies of a Gateway.
type Deps struct {
	Log   hclog.Logger
	Reg   prometheus.Registerer
	Route string // value of the route label in metrics
}

// Gateway exposes a Kafka cluster on one host.
type Gateway struct {
	cfg          Config
	log          hclog.Logger
	metrics      *metrics
	connections  *network.Metrics
	allowed      map[int16]versionRange
	bufferBudget *semaphore.Weighted // limits the total size of buffered responses, in bytes
	dir          *directory          // set by Run
}

// New returns a gateway for a valid configuration. Call Run to start it.
func New(cfg Config, deps Deps) *Gateway {
	return &Gateway{
		cfg: cfg, log: deps.Log, metrics: newMetrics(deps.Route, deps.Reg),
		connections: network.NewMetrics("gateway", deps.Route, deps.Reg), allowed: allowedVersions(), bufferBudget: semaphore.NewWeighted(cfg.MaxResponseBytes),
	}
}

// bootstrapIndex is the endpoint index of a connection that is not for a specific broker.
const bootstrapIndex = -1

// Run serves clients until ctx is canceled, then drains the in-flight requests. front is the bootstrap listener.
// brokers are the per-broker listeners, and are empty if Config.Names is set. Run closes the listeners. If one of them
// fails, Run stops and returns the error.
func (g *Gateway) Run(ctx context.Context, front net.Listener, brokers []net.Listener) error {
	frontPort, err := portOf(front)
	ports := make([]int32, len(brokers))
	for i := range brokers {
		port, errPort := portOf(brokers[i])
		ports[i], err = port, errors.Join(err, errPort)
	}
	if err != nil {
		return err
	}
	g.dir = newDirectory(g.cfg, frontPort, ports, g.log, g.metrics)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	first := network.NewListener(front, g.cfg.Connections, g.connections)
	errs := make([]error, 1+len(brokers))
	var wg sync.WaitGroup
	serve := func(i int, l *network.Listener) {
		wg.Go(func() {
			errs[i] = network.Serve(ctx, l, g.cfg.DrainTimeout, func(ctx, stop context.Context, conn net.Conn) {
				g.serve(ctx, stop, origin{l, int32(i - 1), conn})
			})
			cancel()
		})
	}
	serve(0, first)
	for i, l := range brokers {
		serve(i+1, first.ShareQuotas(l))
	}
	wg.Wait()
	return errors.Join(errs...)
}

func portOf(l net.Listener) (int32, error) {
	at, ok := l.Addr().(*net.TCPAddr)
	if !ok {
		return 0, fmt.Errorf("listen on %s: not a TCP address", l.Addr())
	}
	return int32(at.Port), nil
}

// origin is a client connection and the listener that accepted it.
type origin struct {
	listener *network.Listener
	index    int32 // the broker's endpoint index, or bootstrapIndex
	raw      net.Conn
}

// serve proxies one client connection until it closes.
func (g *Gateway) serve(ctx, stop context.Context, w origin) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	log := g.log.With("client", w.raw.RemoteAddr().String())
	conn, name, err := g.handshake(ctx, w.raw)
	if err != nil {
		log.Debug("TLS handshake with client failed", "error", err)
		return
	}
	if id, ok := g.dir.brokerForName(name); ok {
		w.index = id
	}
	p := &pipe{
		gateway: g, origin: w, log: log, cancel: cancel,
		client: network.NewFrames(conn, network.Limits{Frame: g.cfg.MaxRequest, ReadTimeout: g.cfg.FrameTimeout, WriteTimeout: g.cfg.IdleTimeout}),
		window: network.NewWindow[pendingRequest](g.cfg.MaxInFlight, func(idle bool) { w.listener.SetIdle(w.raw, idle) }),
	}
	defer context.AfterFunc(stop, p.client.Stop)()
	defer context.AfterFunc(ctx, p.abort)()
	p.logClose(p.run(ctx))
}

// brokerLimits returns the limits for a broker connection. The response size is not limited, because the client's
// request determines it.
func (g *Gateway) brokerLimits() network.Limits {
	return network.Limits{Frame: math.MaxInt32, ReadTimeout: g.cfg.IdleTimeout, WriteTimeout: g.cfg.IdleTimeout}
}
