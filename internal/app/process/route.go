package process

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// maxEventsInMemory is the number of events that stay in memory. The routes of a process divide it equally.
	maxEventsInMemory = 10_000
	// minEventsInMemory is the number of events that each route keeps, however many routes there are.
	minEventsInMemory = 500
)

// Route holds the resources that the components of one route in one process share. Set up a Route from one goroutine,
// then call Run or Close.
type Route struct {
	scope

	Log      hclog.Logger
	Registry *prometheus.Registry // every metric in it needs the label route
	Events   *events.Log
	History  *events.History
	// Handler is the route's topic mapping, which a reload updates. It is nil if this process does not know the mapping.
	Handler *handler.Handler
	// Overlaps returns, by source topic, another route of the deployment that selects the topic and gives it the same
	// target topic. The argument maps source topics to target topics. Overlaps is nil if there are no other routes.
	Overlaps func(targets map[string]string) map[string]string
	// HideConfig keeps the API from showing the configuration, because it holds only a part of uReplicator's options.
	HideConfig bool

	process *Process
	name    route.Route
	file    atomic.Pointer[config.File] // the latest accepted configuration
	server  *api.Server
	mirror  api.Mirror
	reloads []func(*config.File)
}

// NewRoute returns the route that f.Route describes, without components. It does no I/O.
func (p *Process) NewRoute(f *config.File) *Route {
	name := f.RouteName()
	r := &Route{Log: p.Log, Registry: prometheus.NewRegistry(), process: p, name: name}
	r.file.Store(f)
	r.Events = events.NewLog(name, p.ID(), maxEventsInMemory, p.Log.Named("events"), r.Registry)
	p.routes.Add(1)
	r.OnClose(func() error { p.routes.Add(-1); return nil })
	r.Events.KeepUpTo(func() int { return max(maxEventsInMemory/max(int(p.routes.Load()), 1), minEventsInMemory) })
	if name.Name != "" {
		r.Log = p.Log.With("route", name.Name)
	}
	r.History = events.NewHistory(r.Events)
	return r
}

// Name returns the identity of the route.
func (r *Route) Name() route.Route { return r.name }

// File returns the latest accepted configuration of the route.
func (r *Route) File() *config.File { return r.file.Load() }

// ID returns the name of the process in its cluster.
func (r *Route) ID() string { return r.process.ID() }

// Address is Process.Address.
func (r *Route) Address() string { return r.process.Address() }

// Workers returns the transport with which the process queries workers. It adds the API token (see api.WithToken).
func (r *Route) Workers() http.RoundTripper { return r.process.workers }

// LoadHandler reads the topic mapping file and sets r.Handler.
func (r *Route) LoadHandler(f *config.File) (err error) {
	r.Handler, err = f.Handler()
	return err
}

// Serve builds the route's API server. It adds the logger, the identity, the events, the registry and the peer transport to deps.
func (r *Route) Serve(deps api.Deps) {
	deps.Log, deps.Events, deps.Registry, deps.Identity = r.Log.Named("api"), r.History, r.Registry, r.process.identity(r.name)
	deps.Peers = r.process.peers
	if !r.HideConfig {
		deps.Config = func() any { return r.file.Load() }
	}
	r.mirror, r.server = deps.Mirror, r.process.server.ForRoute(deps)
	r.Go(r.server.Sample)
}

// Server returns the server that Serve has built.
func (r *Route) Server() *api.Server { return r.server }

// Run calls the given function while the background jobs run, and then closes the route.
func (r *Route) Run(ctx context.Context, run func(context.Context) error) error {
	return errors.Join(r.runWithJobs(ctx, run), r.Close())
}

// Close releases everything that was opened. Call it only if the route does not run; otherwise Run calls it.
func (r *Route) Close() error {
	r.Events.Close()
	return r.release()
}
