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
	registerer     prometheus.Registerer        // registers in registry, and adds the labels of the direction
	events         *events.History
	handler        *handler.Handler // the topic mapping; nil if only the workers know it
	nextMapping    *handler.Handler // the mapping that checkReload has accepted; reload copies it into handler
	reload         func(*config.Route)
	source, target *clients.Set // nil if uReplicator's options do not name the cluster
	backend        *RouteBackend
	check          *coordination.RouteCheck
	mirror         api.Mirror // the status that the API serves
	server         *api.RouteServer
	checked        chan struct{} // closed when the route check has passed and the spill directory is open
	ready          chan struct{} // if not nil, the API holds its requests until it is closed

	// Only awaitStartup uses the remaining fields. They hold the results of selfCopy and of promoted, with their times.
	selfCopyErr            error
	onlyPromoted           bool
	selfCopyAt, promotedAt time.Time
}

// buildRoute builds the route that cfg describes, for any roles and any backend. It does no network I/O, because a
// request of the API may be waiting for it. Route.run starts the components.
func (p *Process) buildRoute(ctx context.Context, cfg *config.Route) (_ *Route, err error) {
	if p.program.AdaptRoute != nil {
		if err = p.program.AdaptRoute(cfg); err != nil {
			return nil, err
		}
	}
	hosted := p.newRoute(cfg)
	defer func() {
		if err != nil {
			err = errors.Join(err, hosted.close())
		}
	}()

	// What both roles use: the topic mapping, one client set for each cluster, and the route's part of the backend.
	// All four steps run, so that the operator sees all configuration errors at once.
	var handlerErr, sourceErr, targetErr, backendErr error
	hosted.handler, handlerErr = p.readMapping(cfg)
	hosted.source, sourceErr = p.connect(cluster.RoleSource, cfg.Source, hosted.Log)
	hosted.target, targetErr = p.connect(cluster.RoleTarget, cfg.Target, hosted.Log)
	hosted.backend, backendErr = p.backend.OpenRoute(ctx, cfg, hosted.registerer, hosted.Log)
	if err = errors.Join(handlerErr, sourceErr, targetErr, backendErr); err != nil {
		return nil, err
	}
	hosted.check = p.routeCheck(hosted)

	if p.program.Worker {
		hosted.Worker, err = worker.New(cfg, worker.Deps{ //nolint:contextcheck // a reload has no context
			Log:       hosted.Log,
			Registry:  hosted.registerer,
			Events:    hosted.events.Log,
			ID:        p.program.ID,
			Handler:   hosted.handler,
			Source:    hosted.source,
			Target:    hosted.target,
			Store:     hosted.backend.Store,
			Member:    hosted.backend.Member,
			Admit:     p.routes.admit(hosted),
			Owners:    hosted.check.Owners,
			Resources: p.resources,
		})
		if err != nil {
			return nil, err
		}
	}
	if p.program.Controller {
		if hosted.Controller, err = p.buildController(hosted); err != nil {
			return nil, err
		}
		if hosted.backend.HoldUntil != nil {
			hosted.backend.HoldUntil(hosted.Controller.Elected())
		}
	}
	p.buildRouteServer(hosted)
	return hosted, nil
}

// newRoute returns a route that has only its log, its metrics and its events.
func (p *Process) newRoute(f *config.Route) *Route {
	name := f.RouteName()
	r := &Route{
		Log:      p.log.With(name.ID().LogFields()...),
		initial:  f,
		registry: prometheus.NewRegistry(),
		checked:  make(chan struct{}),
	}
	r.registerer = prometheus.WrapRegistererWith(name.Direction.Labels(), r.registry)
	r.file.Store(f)
	r.reload = config.Hooks(config.InRoute, r.reloadHooks()...)
	r.events = events.NewHistory(events.NewLog(name, p.program.ID, maxEventsInMemory, p.log.Named("events"), r.registerer))
	r.events.KeepUpTo(func() int { return max(maxEventsInMemory/max(len(p.routes.Hosted()), 1), minEventsInMemory) })
	return r
}

// connect returns the client set of a cluster, or nil if the configuration does not name the cluster.
func (p *Process) connect(role string, cfg cluster.Config, log hclog.Logger) (*clients.Set, error) {
	if !cfg.Known() {
		return nil, nil
	}
	cfg.Monitor = p.monitor
	set, err := clients.New(role, cfg, log)
	if err != nil {
		return nil, err
	}
	p.configReads.share(set, &cfg)
	return set, nil
}

// routeCheck returns the check that compares the configuration of a route with the route record in the backend.
func (p *Process) routeCheck(hosted *Route) *coordination.RouteCheck {
	f := hosted.initial
	check := agreement.RouteCheck(f, hosted.handler)
	check.Log = hosted.Log
	check.Store = hosted.backend.Coordinator
	check.Owners = p.owners(hosted, check.Scope)
	if !p.program.Controller { // a worker cannot become the leader, and Admit keeps it from copying for the wrong route
		check.Store = hosted.backend.Member
		check.WorkerOnly = true
	}
	check.Binding = &coordination.Binding{
		Store:  check.Store,
		Owners: check.Owners,
		Source: hosted.source,
		Target: hosted.target,
	}
	if hosted.source != nil {
		check.Source = hosted.source.ClusterID
	}
	if hosted.target != nil {
		check.Target = hosted.target.ClusterID
	}
	return check
}

// verify waits for the backend, and returns an error if its state belongs to another deployment or to another route, or has
// a format that the process cannot use.
func (r *Route) verify(ctx context.Context) error {
	if r.backend.Admit != nil {
		if err := r.backend.Admit(ctx); err != nil || ctx.Err() != nil {
			return err
		}
	}
	err := r.backend.OpenFormat(ctx)
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the route is stopping
	}
	if err != nil { // no other route may continue with a part of the state
		return fmt.Errorf("%w: %w", coordination.ErrRefused, err)
	}
	return r.check.Verify(ctx)
}

func (p *Process) buildController(hosted *Route) (*controlplane.Controller, error) {
	cfg := hosted.initial
	deps := controlplane.Deps{
		Log:         hosted.Log,
		Registry:    hosted.registerer,
		Events:      hosted.events.Log,
		ID:          p.program.ID,
		Handler:     hosted.handler,
		Source:      hosted.source,
		Target:      hosted.target,
		Coordinator: p.followingRenames(hosted),
		Store:       hosted.backend.Store,
		Backend:     hosted.backend.Health,
		Differences: hosted.backend.Differences,
		State:       hosted.backend.State,
		Binding:     hosted.check.Binding,
		Transport:   p.toWorkers,
		Routes:      p.routes,
		Pool:        &p.pool,
		KeyBudget:   p.keyBudget,
		ResetError:  p.program.ResetError,
		Owners:      hosted.check.Owners,

		StartedAfterReload: p.hasReloaded.Load(),
	}
	if hosted.Worker != nil { // a nil pointer in an interface would not compare equal to nil
		deps.Worker = hosted.Worker
	}
	if hosted.backend.Store != nil { // the next leader lists the stored events of this one
		hosted.events.SetStore(hosted.backend.Store, offsets.MaxEvents)
	}
	return controlplane.New(cfg, deps)
}

// buildRouteServer builds the API server of a route. With both roles, it responds as the controller, except at the paths
// of the worker.
func (p *Process) buildRouteServer(hosted *Route) {
	var deps api.RouteDeps
	if hosted.Controller == nil {
		deps = api.RouteDeps{Mirror: hosted.Worker, Translator: hosted.Worker, Worker: hosted.Worker}
	} else {
		deps = hosted.Controller.API()
	}
	if hosted.Controller != nil && hosted.Worker != nil {
		hosted.ready = make(chan struct{})
		deps.Worker = hosted.Worker
		deps.Ready = hosted.ready
	}
	deps.Log = hosted.Log.Named("api")
	deps.Events = hosted.events
	deps.Registry = hosted.registry
	deps.Identity = p.identity(hosted.initial.RouteName())
	if !hosted.initial.Compat.NoCatalog { // otherwise the configuration holds only a part of uReplicator's options
		deps.Config = func() any { return hosted.file.Load() }
		deps.DefaultConfig = new(config.Default())
	}
	if p.program.RouteAPI != nil {
		deps.Fallback = p.program.RouteAPI(hosted.initial, hosted)
	}
	hosted.mirror = deps.Mirror
	hosted.server = p.server.ForRoute(deps)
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
