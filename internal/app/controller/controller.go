package controller

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/program"
)

// pollInterval is the interval at which the workers and their stored events are polled.
const pollInterval = 5 * time.Second

// Deps are the parts of a controller that depend on the coordination backend. The caller closes them.
type Deps struct {
	Coordinator coordination.Coordinator
	Checkpoints controller.Checkpoints // if nil, lag is not measured
	// Worker is the route's only worker, which runs in this process. If it is nil, workers are queried over HTTP.
	Worker LocalWorker
	// ResetError, if set, disables offset resets: every request to reset a partition fails with this error.
	ResetError error
	// Backend is nil if the coordination backend reports no problems of its own.
	Backend Backend
	// IgnoredPatterns returns the include patterns that only other processes have. It may be nil.
	IgnoredPatterns func() []string
	// Routes are all routes of the deployment, including this one.
	Routes Routes
	// Pool is shared by the controllers of all routes in the process. If it is nil, the route is balanced alone.
	Pool *Pool
}

// Pool balances the routes of a process over the same workers.
type Pool = controller.Pool

// Backend reports the health of a coordination backend. Its String method names the backend in messages.
type Backend interface {
	fmt.Stringer
	// Problem returns the reason why the backend is unusable at the moment, or nil. It does no I/O.
	Problem() error
}

// Controller takes part in the leader election of a route, and tracks the status of the route's workers.
type Controller struct {
	*controller.Controller

	scope       *process.Route
	coordinator coordination.Coordinator
	workers     *workerPool
	view        *view
	deadLetters *deadLetterStore
	groups      api.GroupSyncer   // nil if group sync is off
	cutovers    *failover.Manager // nil without the addresses of both clusters and of the checkpoint store
	offsets     translator
	syncPlanner api.SyncPlanner // nil without a configuration file
}

// New adds a controller to a process. The caller must have called p.LoadHandler and validated f. New does no network
// I/O.
func New(p *process.Route, f *config.File, deps Deps) (*Controller, error) {
	s := routeSettings(f, p.Handler)
	return newController(p, &s, deps)
}

func newController(p *process.Route, s *settings, deps Deps) (*Controller, error) {
	c := &Controller{scope: p, coordinator: deps.Coordinator}
	cfg := s.controller
	cfg.ResetError = deps.ResetError
	if deps.Worker != nil {
		c.workers = newLocalWorkerPool(p.ID(), deps.Worker, p.Log.Named("workers"))
		// Discovery must not wait for the target cluster, or no records would be spilled to disk while the target is
		// down. If a topic does not exist on the target, the worker halts its partitions.
		cfg.SingleProcess, cfg.Discovery.NeedTarget = true, false
	} else {
		client := &http.Client{Transport: forRoute{s.route.Key(), p.Workers()}}
		c.workers = newWorkerPool(newHTTPWorkers(deps.Coordinator, client), p.Log.Named("workers"))
	}
	inputs := controller.Deps{
		Log: p.Log.Named("controller"), Registerer: p.Registry, Route: s.route, ID: p.ID(), Events: p.Events,
		Coordinator: deps.Coordinator, Checkpoints: c.workers.withAcked(deps.Checkpoints), Workload: c.workers, Liveness: c.workers,
		IgnoredPatterns: deps.IgnoredPatterns, Pool: deps.Pool, TakenTopics: manualTopicsOfOthers(p, deps.Routes),
	}
	connect := func(at endpoint, role string) controller.Kafka {
		if !at.known() {
			return nil
		}
		k := newKafka(at, role, s.committed, p.Log)
		p.OnClose(func() error { k.close(); return nil })
		return k
	}
	inputs.Source, inputs.Target = connect(s.source, "source"), connect(s.target, "target")
	err := errors.Join(c.addGroupSync(p, s, deps.Checkpoints, &inputs), c.addMetaSync(p, s, deps.Checkpoints, &inputs))
	if err != nil {
		return nil, err
	}
	c.addCutovers(p, s, &deps, &inputs)
	if c.Controller, err = controller.New(cfg, inputs); err != nil {
		return nil, err
	}
	p.OnReload(func(next *config.File) { c.SetDiscovery(next.Discovery(s.handler)) })
	c.view = &view{controller: c.Controller, workers: c.workers, mapped: s.mapped, backend: deps.Backend, cutovers: c.cutovers}
	p.Go(func(ctx context.Context) { c.view.pollWorkers(ctx, pollInterval) })
	c.measureProgress(p, s, deps.Checkpoints)
	c.deadLetters = newDeadLetterStore(s, c.Controller, p.Log.Named("letters"))
	c.offsets = translator{view: c.view, source: s.source, log: p.Log.Named("translate")}
	return c, nil
}

// API returns the controller's part of the API server's dependencies.
func (c *Controller) API() api.Deps {
	deps := api.Deps{
		Mirror: c.view, Leadership: api.Lead(c.Controller), DeadLetters: c.deadLetters, Groups: c.groups, Translator: c.offsets,
		SyncPlanner: c.syncPlanner,
	}
	if c.cutovers != nil {
		deps.Cutovers = c.cutovers
	}
	return deps
}

// RunWith takes part in leader election while the given worker runs. The controller gives up leadership only after the
// worker has stopped, so that the API shows the partitions while they drain. Unreachable services are retried, so any
// error of the controller other than coordination.ErrRefused is an internal error.
func (c *Controller) RunWith(ctx context.Context, worker func(context.Context) error) error {
	leading, resign := context.WithCancel(context.WithoutCancel(ctx))
	defer resign()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { c.view.draining.Store(true) })
	var leadErr error
	var leader sync.WaitGroup
	leader.Go(func() {
		if leadErr = c.Controller.Run(leading); leadErr != nil && !errors.Is(leadErr, coordination.ErrRefused) {
			leadErr = fmt.Errorf("%w: %w", program.ErrInternal, leadErr)
		}
		cancel()
	})
	err := worker(ctx)
	resign()
	leader.Wait()
	if errors.Is(err, coordination.ErrRefused) {
		return err // the controller was refused for the same reason
	}
	return errors.Join(err, leadErr)
}
