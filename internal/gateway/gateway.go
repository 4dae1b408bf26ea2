package gateway

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"strconv"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/network"
)

// Deps are the dependencies of a Gateway.
type Deps struct {
	Log   hclog.Logger
	Reg   prometheus.Registerer
	Route string // value of the route label in metrics

	// Report sends a report to the leader of a route. The name may be empty, and the calls are not concurrent. If Report is
	// nil, the gateway follows no route.
	Report func(ctx context.Context, route string, r *clientswitch.Report) (*clientswitch.Directive, error)
	// State lets a gateway that follows a route start without the API. It may be nil.
	State kv.Store
}

// Gateway exposes a Kafka cluster on one host.
type Gateway struct {
	cfg          Config
	log          hclog.Logger
	metrics      *metrics
	connections  *network.Metrics
	allowed      map[int16]versionRange
	memory       *memory
	certificates certificateCache
	follower     *follower // nil if the gateway follows no route

	// Run sets the fields below.
	frontPort int32
	ports     []int32
	fixed     upstream // of a gateway that follows no route
}

// upstream is a cluster, and the gateway's addresses for its brokers.
type upstream struct {
	cluster cluster.Config
	dir     *directory
}

func (g *Gateway) newUpstream(c cluster.Config) upstream {
	return upstream{c, newDirectory(g.cfg, g.frontPort, g.ports, g.log, g.metrics)}
}

// New returns a gateway for a valid configuration. Call Run to start it.
func New(cfg Config, deps Deps) *Gateway {
	g := &Gateway{
		cfg:         cfg,
		log:         deps.Log,
		metrics:     newMetrics(deps.Route, deps.Reg),
		connections: network.NewMetrics("gateway", deps.Route, deps.Reg),
		allowed:     allowedVersions(),
		memory:      newMemory(cfg, deps),
	}
	if deps.Report != nil {
		g.follower = newFollower(g, deps)
		// With version 5, a client states the cluster ID that it expects, and the broker rejects another one (KIP-1242).
		limit(g.allowed, keyAPIVersions, 0, 4)
	}
	return g
}

// Ready returns nil if the gateway knows to which cluster it must forward. Otherwise it returns the reason.
func (g *Gateway) Ready() error {
	if g.follower == nil {
		return nil
	}
	return g.follower.ready()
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
		ports[i] = port
		err = errors.Join(err, errPort)
	}
	if err == nil && g.follower != nil {
		err = g.follower.load(ctx, net.JoinHostPort(g.cfg.AdvertisedHost(), strconv.Itoa(int(frontPort))))
	}
	if err != nil {
		for _, l := range append([]net.Listener{front}, brokers...) {
			_ = l.Close() // the listener was never used
		}
		return err
	}
	g.frontPort = frontPort
	g.ports = ports
	g.fixed = g.newUpstream(g.cfg.Upstream)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if g.follower != nil {
		// The gateway must confirm holds, and stay registered, for as long as it drains its connections.
		drained, stop := context.WithCancel(context.WithoutCancel(ctx))
		var following sync.WaitGroup
		defer following.Wait()
		defer stop()
		following.Go(func() { g.follower.run(drained) })
		following.Go(func() {
			<-ctx.Done()
			g.follower.held.Close()
		})
	}
	quotas := g.cfg.Connections
	quotas.Total = g.cfg.MaxConnections()
	limiter := network.NewLimiter(quotas, g.connections)
	errs := make([]error, 1+len(brokers))
	var wg sync.WaitGroup
	serve := func(i int, l net.Listener) {
		wg.Go(func() {
			errs[i] = network.Serve(ctx, limiter.Limit(l), g.cfg.DrainTimeout, func(ctx, stop context.Context, conn net.Conn) {
				g.serve(ctx, stop, origin{int32(i - 1), conn.(*network.LimitedConn)}) //nolint:errcheck,forcetypeassert // see Limit
			})
			cancel()
		})
	}
	serve(0, front)
	for i, l := range brokers {
		serve(i+1, l)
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

// origin is a client connection and the broker that it is for.
type origin struct {
	index int32 // the broker's endpoint index, or bootstrapIndex
	raw   *network.LimitedConn
}

// serve proxies one client connection until it closes.
func (g *Gateway) serve(ctx, stop context.Context, from origin) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	connection := &pipe{
		gateway: g,
		origin:  from,
		log:     g.log.With("client", from.raw.RemoteAddr().String()),
		cancel:  cancel,
		window:  network.NewWindow[pendingRequest](g.cfg.MaxInFlight),
	}
	connection.memory = g.memory.open(connection.window, connection.fail)
	from.raw.OnEvict(func() {
		network.ResetOnClose(from.raw, true) // see pipe.run
		cancel()
	})
	defer connection.release()

	conn, name, err := g.handshake(ctx, from.raw, connection.memory)
	if err != nil {
		connection.logClose(connection.firstError(err))
		return
	}
	if id, ok := g.fixed.dir.brokerForName(name); ok {
		connection.origin.index = id
	}
	connection.client = network.NewFrames(conn, network.Limits{
		Frame:        g.cfg.MaxRequest,
		ReadTimeout:  g.cfg.FrameTimeout,
		WriteTimeout: g.cfg.IdleTimeout,
		Buffers:      g.memory.streams,
	})
	defer context.AfterFunc(stop, connection.client.Stop)()
	defer context.AfterFunc(ctx, connection.abort)()
	if g.follower != nil {
		connection.logClose(g.follower.serve(ctx, connection))
	} else {
		connection.logClose(connection.run(ctx, g.fixed, connection.forwardUnchanged))
	}
}

// brokerLimits returns the limits for a broker connection. The response size is not limited, because the client's
// request determines it.
func (g *Gateway) brokerLimits() network.Limits {
	return network.Limits{
		Frame:        math.MaxInt32,
		ReadTimeout:  g.cfg.IdleTimeout,
		WriteTimeout: g.cfg.IdleTimeout,
		Buffers:      g.memory.streams,
	}
}
