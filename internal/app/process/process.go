package process

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/program"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

// maxEventsInMemory is the number of events that stay in memory.
const maxEventsInMemory = 10_000

// Config describes a process.
type Config struct {
	Role     string // standalone, worker or controller
	ID       string
	Route    route.Route
	Server   config.Server
	Hostname string // the host name that is advertised to other processes; if empty, advertisedAddress chooses the name
}

// Process holds the resources that the components of one process share. Set up a Process from one goroutine, then call
// Run or Close.
type Process struct {
	Log      hclog.Logger
	Registry *prometheus.Registry
	Events   *events.Log
	History  *History
	// Handler is the route's topic mapping, which a reload updates. It is nil if this process does not know the mapping.
	Handler *handler.Handler

	cfg      Config
	listener net.Listener // nil if the process serves no HTTP
	server   *api.Server
	ready    <-chan struct{} // if nil, the API serves requests immediately
	mirror   api.Mirror
	jobs     []func(context.Context)
	closers  []func() error
	reloads  []func(*config.File)
}

// New returns a process without components. It does no I/O.
func New(cfg Config, log hclog.Logger) *Process {
	p := &Process{Log: log, Registry: prometheus.NewRegistry(), cfg: cfg}
	p.Registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	p.Events = events.NewLog(cfg.Route, cfg.ID, maxEventsInMemory, log.Named("events"), p.Registry)
	p.History = NewHistory(p.Events, log.Named("events"))
	p.History.id = cfg.ID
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

// LoadHandler reads the topic mapping file and sets p.Handler.
func (p *Process) LoadHandler(f *config.File) (err error) {
	p.Handler, err = f.Handler()
	return err
}

// ServeAfter delays serving HTTP until the given channel is closed. Until then, requests wait in the listener's
// backlog.
func (p *Process) ServeAfter(ready <-chan struct{}) { p.ready = ready }

// Serve builds the API server. It adds the logger, the identity, the events and the registry to deps.
func (p *Process) Serve(deps api.Deps) (err error) {
	deps.Log, deps.Events, deps.Registry = p.Log.Named("api"), p.History, p.Registry
	deps.Identity = api.Identity{
		Role: p.cfg.Role, Version: program.Version(), Revision: program.Revision(), Worker: p.cfg.ID, Route: p.cfg.Route,
		Started: time.Now(),
	}
	p.mirror = deps.Mirror
	p.server, err = api.New(APIConfig(p.cfg.Server), deps)
	return err
}

// Go adds a background job. Run starts it, and cancels its context after the components have stopped.
func (p *Process) Go(job func(context.Context)) { p.jobs = append(p.jobs, job) }

// OnClose adds a function that Close calls. Close calls these functions in reverse order of addition.
func (p *Process) OnClose(release func() error) { p.closers = append(p.closers, release) }

// Run calls the given function and then closes the process. The function's context is canceled when ctx ends or the API
// server fails. The API server stops last, so that operators and health checks can watch partitions drain.
func (p *Process) Run(ctx context.Context, run func(context.Context) error) error {
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var background sync.WaitGroup
	var serveErr error
	if p.listener != nil {
		background.Go(func() {
			if p.ready != nil {
				select {
				case <-p.ready:
				case <-serving.Done():
				}
			}
			if err := p.server.Run(serving, p.listener); err != nil {
				serveErr = fmt.Errorf("%w: %w", program.ErrInternal, err)
				cancel() // stop the process if the API server fails, because the mirror could no longer be monitored
			}
		})
	}
	for _, job := range p.jobs {
		background.Go(func() { job(serving) })
	}
	err := run(ctx)
	stopServing()
	background.Wait()
	if err = errors.Join(err, serveErr, p.Close()); err == nil {
		p.Log.Info("stopped")
	}
	return err
}

// Close releases everything that was opened. Call it only if the setup failed; otherwise Run calls it.
func (p *Process) Close() error {
	p.Events.Close()
	var errs []error
	for _, release := range slices.Backward(p.closers) {
		errs = append(errs, release())
	}
	if p.listener != nil {
		_ = p.listener.Close() // the listener is already closed if the API server has run
	}
	return errors.Join(errs...)
}
