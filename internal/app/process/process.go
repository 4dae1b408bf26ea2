package process

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
)

// maxWorkerConnections limits the connections from the leader to one worker, for all routes together.
const maxWorkerConnections = 32

// Config describes a process.
type Config struct {
	Role string // worker or controller
	ID   string
	// Route is the metric label of the process's own metrics, such as those of its listener.
	Route    route.Route
	Server   config.Server
	Hostname string // the host name that is advertised to other processes; if empty, advertisedAddress chooses the name
}

// Process holds the resources that all routes of one process share. Set up a Process from one goroutine, then call Run
// or Close.
type Process struct {
	scope

	Log      hclog.Logger
	Registry *prometheus.Registry

	cfg      Config
	started  time.Time
	listener net.Listener // nil if the process serves no HTTP
	server   *api.Server
	// All routes share these transports. With idle connections for each route, the leader would exceed the other
	// processes' server.max_connections_per_address, and they would reject every further connection from its host.
	peers, workers http.RoundTripper
	routes         atomic.Int32 // the number of routes that have not been closed
}

// New returns a process without routes. It does no I/O.
func New(cfg Config, log hclog.Logger) *Process {
	p := &Process{Log: log, Registry: prometheus.NewRegistry(), cfg: cfg, started: time.Now()}
	p.Registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	peers := api.NewNamedPeerTransport(cfg.Server.TLS.CAFile, cfg.Server.TLS.PeerName)
	workers := peers.Clone()
	workers.MaxConnsPerHost, workers.MaxIdleConnsPerHost = maxWorkerConnections, maxWorkerConnections
	p.peers, p.workers = peers, api.WithToken(workers, APIConfig(cfg.Server))
	p.OnClose(func() error { peers.CloseIdleConnections(); workers.CloseIdleConnections(); return nil })
	return p
}

// ID returns the name of the process in its cluster.
func (p *Process) ID() string { return p.cfg.ID }

// Listen opens the port of the API. Without this call the process serves no HTTP.
func (p *Process) Listen(ctx context.Context) error { return p.ListenAt(ctx, p.cfg.Server.Listen) }

// ListenAt is like Listen, for an address with another port than server.listen.
func (p *Process) ListenAt(ctx context.Context, address string) (err error) {
	if p.listener, err = (&net.ListenConfig{}).Listen(ctx, "tcp", address); err != nil {
		return config.InvalidValue("server.listen (--listen)", address, err.Error())
	}
	return nil
}

// Address is the base URL under which other processes reach the API. It is empty if no HTTP is served.
func (p *Process) Address() string {
	if p.listener == nil {
		return ""
	}
	return advertisedAddress(p.listener.Addr(), p.cfg.Server, p.cfg.Hostname)
}

// ListenURL is the base URL of the address that the API is bound to. Call Listen first.
func (p *Process) ListenURL() string {
	if p.cfg.Server.TLS.Enabled() {
		return "https://" + p.listener.Addr().String()
	}
	return "http://" + p.listener.Addr().String()
}

// Serve builds the API server. It adds the logger, the identity, the address, the registry and the peer transport to
// deps. Call it after Listen, and before Route.Serve.
func (p *Process) Serve(deps api.Deps) (err error) {
	deps.Log, deps.Registry, deps.Identity, deps.Peers = p.Log.Named("api"), p.Registry, p.identity(p.cfg.Route), p.peers
	deps.Address = p.Address()
	p.server, err = api.New(APIConfig(p.cfg.Server), deps)
	return err
}

func (p *Process) identity(r route.Route) api.Identity {
	return api.Identity{Role: p.cfg.Role, Version: program.Version(), Revision: program.Revision(), Worker: p.cfg.ID, Route: r, Started: p.started}
}

// Run calls the given function and then closes the process. The function's context is canceled when ctx ends or the API
// server fails. The API server stops last, so that operators and health checks can watch partitions drain.
func (p *Process) Run(ctx context.Context, run func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var serveErr error
	if p.listener != nil {
		p.Go(func(ctx context.Context) {
			if err := p.server.Run(ctx, p.listener); err != nil {
				serveErr = fmt.Errorf("%w: %w", program.ErrInternal, err)
				cancel() // stop the process if the API server fails, because the mirror could no longer be monitored
			}
		})
	}
	err := p.runWithJobs(ctx, run)
	if err = errors.Join(err, serveErr, p.Close()); err == nil {
		p.Log.Info("stopped")
	}
	return err
}

// Close releases everything that was opened. Call it only if the setup failed; otherwise Run calls it.
func (p *Process) Close() error {
	if p.listener != nil {
		_ = p.listener.Close() // the listener is already closed if the API server has run
	}
	return p.release()
}
