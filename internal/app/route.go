package app

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/controlplane"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/worker"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// maxEventsInMemory is the number of events that stay in memory. The routes of a process divide it equally.
	maxEventsInMemory = 10_000
	// minEventsInMemory is the number of events that each route keeps, however many routes there are.
	minEventsInMemory = 500
	// eventPollInterval is how often a controller reads the events that the workers have stored.
	eventPollInterval = 5 * time.Second
)

// Route is one route in one process: a controller, a worker or both, and what they share.
type Route struct {
	Log        hclog.Logger
	Worker     *worker.Worker           // nil unless the process has this role
	Controller *controlplane.Controller // nil unless the process has this role

	initial        *config.Route                // the configuration that the route started with
	file           atomic.Pointer[config.Route] // the latest accepted configuration
	registry       *prometheus.Registry         // every metric in it needs the label route
	events         *events.History
	handler        *handler.Handler // the topic mapping; nil if only the workers know it
	nextMapping    *handler.Handler // the mapping that checkReload has accepted; reload copies it into handler
	reload         func(*config.Route)
	source, target *clients.Set // nil if uReplicator's options do not name the cluster
	backend        *RouteBackend
	check          *coordination.RouteCheck
	mirror         api.Mirror // the status that the API serves
	server         *api.Server
	checked        chan struct{} // closed when the route check has passed and the spill directory is open
	ready          chan struct{} // if not nil, the API holds its requests until it is closed

	// Only awaitStartup uses the remaining fields. They hold the results of selfCopy and of promoted, with their times.
	selfCopyErr            error
	onlyPromoted           bool
	selfCopyAt, promotedAt time.Time
}

// buildRoute builds the route that f describes, for any roles and any backend. It does no network I/O, because a
// request of the API may be waiting for it. Route.run starts the components.
func (p *Process) buildRoute(ctx context.Context, f *config.Route) (_ *Route, err error) {
	if p.program.AdaptRoute != nil {
		if err = p.program.AdaptRoute(f); err != nil {
			return nil, err
		}
	}
	r := p.newRoute(f)
	defer func() {
		if err != nil {
			err = errors.Join(err, r.close())
		}
	}()

	// What both roles use: the topic mapping, one client set for each cluster, and the route's part of the backend.
	var handlerErr, sourceErr, targetErr, backendErr error
	r.handler, handlerErr = p.readMapping(f)
	r.source, sourceErr = p.connect(cluster.RoleSource, f.Source, r.Log)
	r.target, targetErr = p.connect(cluster.RoleTarget, f.Target, r.Log)
	r.backend, backendErr = p.backend.OpenRoute(ctx, f, r.registry, r.Log)
	if err = errors.Join(handlerErr, sourceErr, targetErr, backendErr); err != nil {
		return nil, err
	}
	r.check = p.routeCheck(r)

	if p.program.Worker {
		r.Worker, err = worker.New(f, worker.Deps{ //nolint:contextcheck // a reload has no context
			Log:       r.Log,
			Registry:  r.registry,
			Events:    r.events.Log,
			ID:        p.program.ID,
			Handler:   r.handler,
			Source:    r.source,
			Target:    r.target,
			Store:     r.backend.Store,
			Member:    r.backend.Member,
			Admit:     p.routes.admit(r),
			Owners:    r.check.Owners,
			Resources: p.resources,
		})
		if err != nil {
			return nil, err
		}
	}
	if p.program.Controller {
		if r.Controller, err = p.buildController(r); err != nil {
			return nil, err
		}
		if r.backend.HoldUntil != nil {
			r.backend.HoldUntil(r.Controller.Elected())
		}
	}
	p.buildRouteServer(r) //nolint:contextcheck // each request has its own context
	return r, nil
}

// newRoute returns a route that has only its log, its metrics and its events.
func (p *Process) newRoute(f *config.Route) *Route {
	name := f.RouteName()
	r := &Route{
		Log:      p.log.With("route", name.Key()),
		initial:  f,
		registry: prometheus.NewRegistry(),
		checked:  make(chan struct{}),
	}
	r.file.Store(f)
	r.reload = config.Hooks(config.InRoute, r.reloadHooks()...)
	r.events = events.NewHistory(events.NewLog(name, p.program.ID, maxEventsInMemory, p.log.Named("events"), r.registry))
	r.events.KeepUpTo(func() int { return max(maxEventsInMemory/max(len(p.routes.Hosted()), 1), minEventsInMemory) })
	return r
}

// connect returns the client set of a cluster, or nil if the configuration does not name the cluster.
func (p *Process) connect(role string, cfg cluster.Config, log hclog.Logger) (*clients.Set, error) {
	if !cfg.Known() {
		return nil, nil
	}
	cfg.Monitor = p.monitor
	return clients.New(role, cfg, log)
}

// routeCheck returns the check that compares the configuration of r with the route record in the backend.
func (p *Process) routeCheck(r *Route) *coordination.RouteCheck {
	f := r.initial
	c := agreement.RouteCheck(f, r.handler)
	c.Log = r.Log
	c.Store = r.backend.Coordinator
	c.Owners = p.owners(r, c.Scope)
	if !p.program.Controller { // a worker cannot become the leader, and Admit keeps it from copying for the wrong route
		c.Store = r.backend.Member
		c.WorkerOnly = true
	}
	c.Binding = &coordination.Binding{Store: c.Store, Owners: c.Owners, Source: r.source, Target: r.target}
	if r.source != nil {
		c.Source = r.source.ClusterID
	}
	if r.target != nil {
		c.Target = r.target.ClusterID
	}
	return c
}

// verify waits for the backend, and returns an error if its state belongs to another deployment or to another route.
func (r *Route) verify(ctx context.Context) error {
	if r.backend.Admit != nil {
		if err := r.backend.Admit(ctx); err != nil || ctx.Err() != nil {
			return err
		}
	}
	return r.check.Verify(ctx)
}

func (p *Process) buildController(r *Route) (*controlplane.Controller, error) {
	f := r.initial
	deps := controlplane.Deps{
		Log:         r.Log,
		Registry:    r.registry,
		Events:      r.events.Log,
		ID:          p.program.ID,
		Handler:     r.handler,
		Source:      r.source,
		Target:      r.target,
		Coordinator: r.backend.Coordinator,
		Store:       r.backend.Store,
		Backend:     r.backend.Health,
		Differences: r.backend.Differences,
		State:       r.backend.State,
		Binding:     r.check.Binding,
		Transport:   p.toWorkers,
		Routes:      p.routes,
		Pool:        &p.pool,
		ResetError:  p.program.ResetError,
		Owners:      r.check.Owners,
	}
	if r.Worker != nil { // a nil pointer in an interface would not compare equal to nil
		deps.Worker = r.Worker
	}
	if r.backend.Store != nil { // the next leader lists the stored events of this one
		r.events.SetStore(r.backend.Store, offsets.MaxEvents)
	}
	return controlplane.New(f, deps)
}

// buildRouteServer builds the API server of a route. With both roles, it responds as the controller, except at the paths
// of the worker.
func (p *Process) buildRouteServer(r *Route) {
	var deps api.Deps
	if r.Controller == nil {
		deps = api.Deps{Mirror: r.Worker, Translator: r.Worker, Worker: r.Worker}
	} else if deps = r.Controller.API(); r.Worker != nil {
		r.ready = make(chan struct{})
		deps.Worker = r.Worker
		deps.Ready = r.ready
	}
	deps.Log = r.Log.Named("api")
	deps.Events = r.events
	deps.Registry = r.registry
	deps.Identity = p.identity(r.initial.RouteName())
	if !r.initial.Compat.NoCatalog { // otherwise the configuration holds only a part of uReplicator's options
		deps.Config = func() any { return r.file.Load() }
		deps.DefaultConfig = new(config.Default())
	}
	if p.program.RouteAPI != nil {
		deps.Fallback = p.program.RouteAPI(r.initial, r)
	}
	r.mirror = deps.Mirror
	r.server = p.server.ForRoute(deps)
}

// jobs returns the background jobs of the route.
func (r *Route) jobs() []func(context.Context) {
	jobs := []func(context.Context){r.source.Watch, r.target.Watch, r.server.Sample, r.check.Binding.Follow}
	store := r.backend.Store
	if r.backend.Monitor != nil {
		jobs = append(jobs, r.backend.Monitor)
	}
	if r.Worker != nil {
		jobs = append(jobs, r.Worker.Monitor)
	}
	if store != nil {
		jobs = append(jobs, func(ctx context.Context) {
			if err := r.events.Persist(ctx); err != nil {
				r.Log.Error("error events are no longer stored", "error", err)
			}
		})
	}
	if r.Controller == nil { // a worker shows only the events that were stored before it started
		return append(jobs, func(ctx context.Context) { r.events.LoadWhenAvailable(ctx, store) })
	}
	if r.ready != nil { // a command that directly follows the start must not fail for lack of a leader
		jobs = append(jobs, func(ctx context.Context) {
			r.Controller.LeaderWatch.Await(ctx)
			close(r.ready)
		})
	}
	if store != nil {
		jobs = append(jobs, func(ctx context.Context) { r.events.Follow(ctx, store, eventPollInterval) })
	}
	return append(jobs, r.Controller.Monitor.Run)
}

// lead takes part in the leader election until ctx ends. The controller retries unreachable services, so each of its
// errors other than a refusal is an internal error.
func (r *Route) lead(ctx context.Context) error {
	err := r.Controller.Run(ctx)
	if err != nil && !errors.Is(err, coordination.ErrRefused) {
		return fmt.Errorf("%w: %w", program.ErrInternal, err)
	}
	return err
}

// setDraining makes the status show that the route is stopping, and starts worker.shutdown_timeout.
func (r *Route) setDraining() {
	if r.Controller != nil {
		r.Controller.Monitor.SetDraining()
	}
	if r.Worker != nil {
		r.Worker.SetDraining()
	}
}

// Mirror returns the status that the route's API serves.
func (r *Route) Mirror() api.Mirror { return r.mirror }
