package app

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
)

// retryInterval is the time until a route that has failed is started again.
const retryInterval = 10 * time.Second

// supervisor starts and stops routes, so that the running routes match their definitions.
type supervisor struct {
	process     *Process
	directory   *directory
	wake        chan struct{} // makes supervise reconcile
	release     chan struct{} // closed when the workers of all routes have stopped
	running     sync.WaitGroup
	applyLocked func(*config.File) // applies a reloaded configuration to the process

	mu         sync.Mutex
	defs       definitions
	supervised map[route.ID]*supervisedRoute
	started    bool  // until then, routes are built but do not run
	stopping   bool  // no route starts any more
	fatal      error // ends the process
}

// supervisedRoute is a route that has been built, is running, or has failed. supervisor.mu guards its fields.
type supervisedRoute struct {
	entry   route.Entry
	route   *Route // nil if the route has failed
	err     error
	retryAt time.Time
	retired bool          // the route is stopping, so the same route needs a new instance if it is added again
	stop    func()        // nil until the route runs
	drained chan struct{} // closed when the route's worker has stopped
	done    chan struct{} // closed when the route has stopped
}

func newSupervisor(p *Process, catalogs []*catalog, listed *directory) *supervisor {
	sv := &supervisor{
		process:    p,
		directory:  listed,
		defs:       definitions{file: p.initial, catalogs: catalogs},
		supervised: map[route.ID]*supervisedRoute{},
		wake:       make(chan struct{}, 1),
		release:    make(chan struct{}),
	}
	sv.applyLocked = config.Hooks(config.InProcess, sv.reloadHooks()...)
	sv.defs.merge()
	sv.publishLocked()
	return sv
}

// inspect calls read with the lock held. The function may also read the guarded fields of the catalogs.
func (sv *supervisor) inspect(read func(*definitions)) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	read(&sv.defs)
}

// catalogRead replaces the content of a catalog, and starts and stops routes accordingly. err is not nil if the content
// is empty because the state topic is gone.
func (sv *supervisor) catalogRead(ctx context.Context, cat *catalog, stored coordination.StoredRoutes, err error) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	for _, s := range sv.supervised {
		if err == nil && errors.Is(s.err, errReplaced) && sv.defs.holds(cat, &s.entry.Spec) {
			s.retryAt = time.Time{}
		}
	}
	sv.logNewRoutes(cat.content.Routes, stored.Routes)
	cat.content = stored
	cat.err = err
	sv.defs.merge()
	sv.reconcileLocked(ctx)
}

// catalogFailed records that a catalog is unreadable. Its known routes continue.
func (sv *supervisor) catalogFailed(cat *catalog, err error) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	cat.err = err
	sv.defs.merge()
	sv.publishLocked()
}

// logNewRoutes logs the stored routes that are new or have changed. The audit log shows only the routes that were added
// through the API of this process.
func (sv *supervisor) logNewRoutes(before, now []route.Spec) {
	for i := range now {
		if !slices.ContainsFunc(before, func(old route.Spec) bool { return reflect.DeepEqual(old, now[i]) }) {
			definition, _ := json.Marshal(now[i]) // it has only strings and booleans
			sv.process.log.Info("found a stored route", append(now[i].ID().LogFields(), "definition", string(definition))...)
		}
	}
}

// open builds the routes of the configuration file, and returns all their errors.
func (sv *supervisor) open(ctx context.Context) error {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if err := sv.process.checkRouteCount(countRoutes(sv.defs.file, nil)); err != nil {
		return err
	}
	sv.reconcileLocked(ctx)
	errs := make([]error, 0, len(sv.supervised))
	for _, id := range slices.SortedFunc(maps.Keys(sv.supervised), route.ID.Compare) {
		errs = append(errs, withName(id, sv.supervised[id].err))
	}
	return errors.Join(errs...)
}

func withName(id route.ID, err error) error {
	if id == (route.ID{Name: route.DefaultName}) {
		return err
	}
	return config.PrefixEach(err, "route "+id.String()+": ")
}

// supervise keeps the routes of the file and of the catalogs running, until ctx ends or the process must exit. The routes
// continue after it has returned.
func (sv *supervisor) supervise(ctx context.Context) {
	for sv.reconcile(ctx) {
		backoff.SleepOrWake(ctx, retryInterval, sv.wake)
	}
}

// reconcile returns false if supervise must end.
func (sv *supervisor) reconcile(ctx context.Context) bool {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if ctx.Err() != nil || sv.fatal != nil {
		return false
	}
	sv.started = true
	sv.reconcileLocked(ctx)
	return true
}

// drainWorkers stops all routes, and waits until their workers have stopped.
func (sv *supervisor) drainWorkers() {
	sv.mu.Lock()
	sv.stopping = true
	var stopped []*supervisedRoute
	for _, s := range sv.supervised {
		if s.stop != nil {
			s.stop()
			stopped = append(stopped, s)
		}
	}
	sv.mu.Unlock()
	for _, s := range stopped {
		select {
		case <-s.drained:
		case <-s.done:
		}
	}
}

// stopControllers lets the drained routes finish, and closes the routes that have never run. It returns the errors that
// end the process.
func (sv *supervisor) stopControllers() error {
	close(sv.release)
	sv.running.Wait()
	sv.mu.Lock()
	defer sv.mu.Unlock()
	errs := []error{sv.fatal}
	for _, s := range sv.supervised {
		if s.route != nil {
			errs = append(errs, s.route.close())
		}
	}
	return errors.Join(errs...)
}

// reconcileLocked starts the missing routes, and stops the routes that were removed or changed. A changed route starts
// again in a later call, after it has stopped.
func (sv *supervisor) reconcileLocked(ctx context.Context) {
	if sv.stopping {
		return
	}
	wanted := sv.defs.entries()
	for id, s := range sv.supervised {
		entry, exists := wanted[id]
		switch current := exists && s.runs(&entry); {
		case s.route == nil && (!current || !time.Now().Before(s.retryAt)):
			delete(sv.supervised, id)
		case current:
		case s.stop != nil:
			s.retired = true
			s.stop()
		default:
			_ = s.route.close() // the route has never run, so it has nothing to store
			delete(sv.supervised, id)
		}
	}
	for id := range wanted {
		if sv.supervised[id] == nil {
			sv.supervised[id] = sv.buildLocked(ctx, wanted[id])
		}
	}
	sv.publishLocked()
	for _, s := range sv.supervised {
		if s.route != nil && s.stop == nil && sv.started {
			own, stop := context.WithCancel(context.WithoutCancel(ctx))
			s.stop = stop
			sv.running.Go(func() { sv.run(own, s) })
		}
	}
}

// runs reports whether the supervised route can continue as the given route. A reload applies the changes to a route of the file.
func (s *supervisedRoute) runs(entry *route.Entry) bool {
	bothInFile := s.entry.Origin == route.OriginFile && entry.Origin == route.OriginFile
	return !s.retired && (bothInFile || reflect.DeepEqual(&s.entry, entry))
}

func (sv *supervisor) buildLocked(ctx context.Context, entry route.Entry) *supervisedRoute {
	s := &supervisedRoute{entry: entry, drained: make(chan struct{}), done: make(chan struct{})}
	f, err := sv.defs.file.ForRoute(&entry.Spec)
	if err != nil {
		sv.failLocked(s, err)
		return s
	}
	s.route, err = sv.process.buildRoute(context.WithoutCancel(ctx), f)
	if err != nil {
		sv.failLocked(s, err)
	}
	return s
}

func (sv *supervisor) failLocked(s *supervisedRoute, err error) {
	s.route = nil
	s.err = err
	s.retryAt = time.Now().Add(retryInterval)
	if sv.started && sv.fatal == nil { // otherwise Run returns the error
		sv.process.log.With(s.entry.ID().LogFields()...).Error("route failed; the other routes continue",
			"error", err, "backoff", retryInterval)
	}
}

func (sv *supervisor) run(ctx context.Context, running *supervisedRoute) {
	defer close(running.done)
	drained := func() {
		sv.mu.Lock()
		stopping := sv.stopping
		sv.mu.Unlock()
		if stopping {
			close(running.drained)
			<-sv.release
		}
	}
	runErr := running.route.run(ctx, drained)
	closeErr := running.route.close() // also after a failure
	err := errors.Join(runErr, closeErr)

	sv.mu.Lock()
	defer sv.mu.Unlock()
	running.stop()
	running.route = nil
	running.err = err
	if err != nil {
		if sv.isFatalLocked(running) {
			sv.fatal = errors.Join(sv.fatal, withName(running.entry.ID(), err))
		}
		sv.failLocked(running, err)
	}
	if !sv.stopping { // the API shows a draining route until the process exits
		sv.publishLocked()
	}
	backoff.Wake(sv.wake)
}

// isFatalLocked reports whether the error of a route must end the process. That is the case if the backend rejects the
// process, if the process has an internal error, if the default route has failed, or if all routes of the file have
// failed.
func (sv *supervisor) isFatalLocked(failed *supervisedRoute) bool {
	if errors.Is(failed.err, coordination.ErrRefused) {
		return !errors.Is(sv.fatal, coordination.ErrRefused) // every route gets the same error
	}
	if sv.stopping || errors.Is(failed.err, program.ErrInternal) {
		return true
	}
	if failed.entry.Origin != route.OriginFile {
		return false
	}
	usable := func(s *supervisedRoute) bool { return s.entry.Origin == route.OriginFile && s.err == nil }
	// On ZooKeeper, the default route's election is that of the whole deployment.
	return failed.entry.Name == route.DefaultName || !slices.ContainsFunc(slices.Collect(maps.Values(sv.supervised)), usable)
}

func (sv *supervisor) publishLocked() {
	next := &listing{
		built:      map[route.ID]*Route{},
		file:       sv.defs.file,
		catalogErr: sv.defs.catalogErr,
		reverse:    map[string]route.ReverseState{},
		unread:     map[string]error{},
		replaced:   make(chan struct{}),
	}
	for _, c := range sv.defs.catalogs {
		next.unread[c.location] = c.err
	}
	wanted := sv.defs.entries()
	for _, id := range slices.SortedFunc(maps.Keys(wanted), route.ID.Compare) {
		uses := sv.defs.usesOf(new(wanted[route.ID{Name: id.Name}].Spec))
		hosted := describe(id, wanted, uses)
		onSource := next.unread[next.file.Coordination.StateLocation(hosted.Source)]
		hosted.ReverseUnknown = !hosted.HasOpposite && uses.Reverse != route.Stopped && mayHoldUnreadRoutes(onSource)
		if id.Direction == route.Forward {
			next.reverse[id.Name] = route.ReverseState{
				Uses:   uses,
				Stored: sv.defs.isStored(id.Opposite()),
				Unread: hosted.ReverseUnknown,
			}
		}
		if s := sv.supervised[id]; s != nil && s.runs(new(wanted[id])) {
			hosted.Err = s.err
			if s.route != nil {
				hosted.Server = s.route.server
				next.built[id] = s.route
			}
		}
		if hosted.Listed && errors.Is(hosted.Err, errReplaced) {
			hosted.CreateState = func(ctx context.Context) error { return sv.process.routes.CreateState(ctx, hosted.Target) }
		}
		next.routes = append(next.routes, hosted)
		next.entries = append(next.entries, wanted[id])
	}
	sv.directory.publish(next)
}
