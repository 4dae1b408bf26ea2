package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/app/routecheck"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/selection"
	engine "github.com/causeway-mirror/causeway/internal/worker"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/statemodel"
)

// stopGrace is how long the process waits for the data path after worker.shutdown_timeout has passed. The process then
// exits, even if the data path has not stopped.
const stopGrace = 5 * time.Second

// Store keeps the checkpoints and the error events of a route.
type Store interface {
	offsets.Store
	offsets.EventReader
}

// Deps are the parts of a worker that depend on the coordination backend. The caller closes them.
type Deps struct {
	Store  Store
	Member coordination.Member
	// WithController is true if a controller of the cluster runs in this process. That controller checks the route and
	// reads the stored events.
	WithController bool
	// Resources are shared with the workers of the process's other routes. If it is nil, the route has its own.
	Resources *engine.Resources
}

// Worker runs the partitions that its controller assigns to it. It implements api.Mirror and api.Translator.
type Worker struct {
	api.Translator

	deps      Deps
	log       hclog.Logger
	stopLimit time.Duration
	engine    *engine.Engine
	model     *statemodel.Model
	route     routecheck.Checker
	mappings  selection.Reporter
	draining  atomic.Bool
}

// New adds a worker to a process. The caller must have called p.LoadHandler. New does no network I/O.
func New(p *process.Route, f *config.File, deps Deps) (*Worker, error) {
	share, err := cmp.Or(deps.Resources, engine.NewResources(f)).Join()
	if err != nil {
		return nil, err
	}
	p.OnClose(share.Close)
	source, sourceErr := clients.New(cluster.RoleSource, f.Route.Source, p.Log)
	target, targetErr := clients.New(cluster.RoleTarget, f.Route.Target, p.Log)
	p.OnClose(func() error { source.Close(); target.Close(); return nil })
	if err = errors.Join(sourceErr, targetErr); err != nil {
		return nil, err
	}
	route := routecheck.New(deps.Member, f, p.Handler, p.Log)
	route.Overlaps = p.Overlaps
	e, err := engine.New(f, p.ID(), engine.Deps{
		Log: p.Log, Registerer: p.Registry, Store: deps.Store, Events: p.Events, Handler: p.Handler, Admit: route.Admit,
		Resources: share, Source: source, Target: target,
	})
	if err != nil {
		return nil, err
	}
	w := &Worker{
		Translator: e, deps: deps, log: p.Log, engine: e, route: route,
		stopLimit: f.Worker.ShutdownTimeout.Duration() + stopGrace,
		model:     statemodel.New(statemodel.DefaultConfig(), statemodel.Deps{Partitions: e, Events: p.Events, Log: p.Log.Named("states")}),
	}
	p.Registry.MustRegister(engine.NewCertificates(f.RouteName().String(), f.Route.Source, f.Route.Target))
	if f.OnDisk() {
		p.Registry.MustRegister(engine.NewDisk(f.RouteName().String(), f.Offsets.Dir))
	}
	for _, c := range []cluster.Config{f.Route.Source, f.Route.Target} {
		if len(c.Ignored) > 0 {
			p.Log.Warn("ignoring Kafka client properties that do not apply to Causeway", "cluster", c.Name, "keys", strings.Join(c.Ignored, ","))
		}
	}
	p.OnReload(e.Reconfigure)
	p.Events.SetStore(deps.Store, offsets.MaxEvents)
	p.Go(func(ctx context.Context) {
		if err := p.History.Persist(ctx); err != nil {
			p.Log.Error("error events are no longer stored", "error", err)
		}
	})
	p.Events.StoreWarnings(events.DuplicatesPossible, events.TopicRecreated, events.TransactionStalled, events.OffsetsDiverged) // stored so that the controller can read them
	if !deps.WithController {
		p.Go(func(ctx context.Context) { p.History.LoadWhenAvailable(ctx, deps.Store) })
	}
	w.watchMappingFile(p, f, source.Control)
	return w, nil
}

// Run takes part in the cluster until ctx ends or the data path fails. The worker leaves the cluster first, while the
// data path and the store can still drain and commit its partitions.
func (w *Worker) Run(ctx context.Context) error {
	mirroring, stopMirroring := context.WithCancel(context.WithoutCancel(ctx))
	defer stopMirroring()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	mirrored := make(chan error, 1)
	go func() { // Run waits for this goroutine; if shutdown takes too long, the process exits without waiting
		mirrored <- w.engine.Run(mirroring)
		cancel()
	}()
	return w.participate(ctx, w.join, stopMirroring, mirrored)
}

// join checks that the cluster belongs to this worker's route, and then takes part in the cluster until ctx ends.
func (w *Worker) join(ctx context.Context) error {
	member := func(ctx context.Context) error { return w.deps.Member.Run(ctx, newHandler(w.model, w.engine, w.log)) }
	if w.deps.WithController { // the process has checked the route before it started its controller
		return member(ctx)
	}
	return routecheck.Run(ctx, &w.route, member)
}

// participate keeps the worker in the cluster until ctx ends, and then stops mirroring. The shutdown timeout covers
// both leaving the cluster and stopping.
func (w *Worker) participate(ctx context.Context, member func(context.Context) error, stopMirroring func(), mirrored <-chan error) error {
	var err error
	left := make(chan struct{})
	go func() { // participate waits for this goroutine; if shutdown takes too long, the process exits without waiting
		defer close(left)
		err = member(ctx)
	}()
	select {
	case <-left:
	case <-ctx.Done():
	}
	w.draining.Store(true)
	w.log.Info("draining")
	timeout := time.After(w.stopLimit)
	select {
	case <-left:
	case <-timeout:
		return fmt.Errorf("%w: the worker did not release its partitions within %s", program.ErrInternal, w.stopLimit)
	}
	stopMirroring()
	select {
	case end := <-mirrored:
		return errors.Join(err, w.mirrorError(end))
	case <-timeout:
		return errors.Join(err, fmt.Errorf("%w: mirror did not stop within %s", program.ErrInternal, w.stopLimit))
	}
}

// mirrorError converts the error that the data path returned into the error that the process exits with.
func (w *Worker) mirrorError(err error) error {
	switch {
	case err == nil, errors.Is(err, context.Canceled):
		return nil
	case errors.Is(err, offsets.ErrUnavailable):
		w.log.Warn("failed to store the final checkpoints; the next owner will recover the progress from the target", "error", err)
		return nil
	}
	return fmt.Errorf("%w: mirror stopped: %w", program.ErrInternal, err)
}

// Snapshot returns the status of the data path, combined with the status of the cluster membership and of the
// checkpoint store.
func (w *Worker) Snapshot() api.Snapshot {
	s := w.engine.Snapshot()
	s.Selection = w.mappings.Problems()
	membership := w.deps.Member.Status()
	_, suspended := w.model.Suspended()
	remote, isRemote := w.deps.Store.(interface{ LastError() error })
	switch {
	case w.draining.Load():
		s.State, s.Reason = api.StateDraining, "shutting down"
	case suspended:
		s.State, s.Reason = api.StateSuspended, "ZooKeeper is not responding, so the partitions may be reassigned to another worker"
		if membership.Reason != "" {
			s.Reason += ": " + membership.Reason
		}
	case membership.Session == "":
		s.State, s.Reason = api.StateStarting, membership.Reason
	case s.State == api.StateMirroring && isRemote:
		if err := remote.LastError(); err != nil { // show the store's error here, because the blocked partitions do not report it
			s.State, s.Reason = api.StateDegraded, "checkpoint store: "+err.Error()
		}
	}
	return s
}

// Excluded lists the assigned topics that this worker does not mirror.
func (w *Worker) Excluded() []api.Excluded { return w.engine.Excluded() }

// CommitCheckpoints commits the changed checkpoints now, and waits until that has been attempted or ctx ends.
func (w *Worker) CommitCheckpoints(ctx context.Context) { w.engine.CommitCheckpoints(ctx) }

// WaitCaughtUp implements api.Mirror.
func (w *Worker) WaitCaughtUp(ctx context.Context, topic string, lag int64) (present int64, ok bool, err error) {
	return w.engine.WaitCaughtUp(ctx, topic, lag)
}
