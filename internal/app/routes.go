package app

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/controlplane"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// retryInterval is the time until a route that has failed is started again.
const retryInterval = 10 * time.Second

// Routes starts and stops the routes of a process. A route comes from the configuration file, or from a catalog in the
// backend. docs/adr/029-many-routes.md gives the reasons for the design. Routes implements api.Routes.
type Routes struct {
	process  *Process
	catalogs []*catalog // sorted by location; if there is none, routes cannot be added at run time
	// listed is the list of routes that the API serves. It is replaced after each change, so that a request never waits
	// for a route to start.
	listed      atomic.Pointer[listing]
	wake        chan struct{} // makes supervise reconcile
	release     chan struct{} // closed when the workers of all routes have stopped
	running     sync.WaitGroup
	applyLocked func(*config.File) // applies a reloaded configuration to the process

	mu         sync.Mutex
	file       *config.File
	stored     []route.Spec
	catalogErr error // why stored may be incomplete
	slots      map[route.ID]*slot
	started    bool  // until then, routes are built but do not run
	stopping   bool  // no route starts any more
	fatal      error // ends the process
}

// slot is a route that has been built, is running, or has failed. Routes.mu guards its fields.
type slot struct {
	entry   route.Entry
	route   *Route // nil if the route has failed
	err     error
	retryAt time.Time
	retired bool          // the route is stopping, so the same route needs a new instance if it is added again
	stop    func()        // nil until the route runs
	drained chan struct{} // closed when the route's worker has stopped
	done    chan struct{} // closed when the route has stopped
}

// listing is an immutable snapshot of the routes.
type listing struct {
	routes     []api.HostedRoute
	entries    []route.Entry       // the definitions of routes, as they are stored
	built      map[route.ID]*Route // without the routes that have failed or are being replaced
	file       *config.File
	catalogErr error
	unread     map[string]error // by location: why a catalog is unreadable
	replaced   chan struct{}    // closed when there is a newer listing
}

func newRoutes(p *Process, catalogs map[string]coordination.Catalog) *Routes {
	rs := &Routes{
		process: p,
		file:    p.initial,
		slots:   map[route.ID]*slot{},
		wake:    make(chan struct{}, 1),
		release: make(chan struct{}),
	}
	rs.applyLocked = config.Hooks(config.InProcess, rs.reloadHooks()...)
	for _, location := range slices.Sorted(maps.Keys(catalogs)) {
		rs.catalogs = append(rs.catalogs, newCatalog(location, catalogs[location]))
	}
	rs.mergeLocked()
	rs.publishLocked()
	return rs
}

// open builds the routes of the configuration file, and returns all their errors.
func (rs *Routes) open(ctx context.Context) error {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if err := rs.checkCount(countRoutes(rs.file, nil)); err != nil {
		return err
	}
	rs.reconcileLocked(ctx)
	errs := make([]error, 0, len(rs.slots))
	for _, id := range slices.SortedFunc(maps.Keys(rs.slots), route.ID.Compare) {
		errs = append(errs, withName(id, rs.slots[id].err))
	}
	return errors.Join(errs...)
}

// checkCount returns an error if the process cannot run that many routes. Only workers need memory for each route.
func (rs *Routes) checkCount(routes int) error {
	if !rs.process.program.Worker {
		return nil
	}
	return rs.process.initial.Worker.CheckMemory(routes)
}

func withName(id route.ID, err error) error {
	if id == (route.ID{Name: route.DefaultName}) {
		return err
	}
	return config.PrefixEach(err, "route "+id.String()+": ")
}

// supervise keeps the routes of the file and of the catalogs running, until ctx ends or the process must exit. The routes
// continue after it has returned. It always returns nil.
func (rs *Routes) supervise(ctx context.Context) error {
	defer background(ctx, rs.catalogFollowers()...)()
	for rs.reconcile(ctx) {
		backoff.SleepOrWake(ctx, retryInterval, rs.wake)
	}
	return nil
}

// reconcile returns false if supervise must end.
func (rs *Routes) reconcile(ctx context.Context) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if ctx.Err() != nil || rs.fatal != nil {
		return false
	}
	rs.started = true
	rs.reconcileLocked(ctx)
	return true
}

// drainWorkers stops all routes, and waits until their workers have stopped.
func (rs *Routes) drainWorkers() {
	rs.mu.Lock()
	rs.stopping = true
	var stopped []*slot
	for _, s := range rs.slots {
		if s.stop != nil {
			s.stop()
			stopped = append(stopped, s)
		}
	}
	rs.mu.Unlock()
	for _, s := range stopped {
		select {
		case <-s.drained:
		case <-s.done:
		}
	}
}

// stopControllers lets the drained routes finish, and closes the routes that have never run. It returns the errors that
// end the process.
func (rs *Routes) stopControllers() error {
	close(rs.release)
	rs.running.Wait()
	rs.mu.Lock()
	defer rs.mu.Unlock()
	errs := []error{rs.fatal}
	for _, s := range rs.slots {
		if s.route != nil {
			errs = append(errs, s.route.close())
		}
	}
	return errors.Join(errs...)
}

// entriesLocked returns the routes that should run. The file takes precedence, so an operator can move a run-time route
// into the file.
func (rs *Routes) entriesLocked() map[route.ID]route.Entry {
	all := map[route.ID]route.Entry{}
	for i := range rs.stored {
		all[rs.stored[i].ID()] = route.Entry{Spec: rs.stored[i], Origin: route.OriginAPI}
	}
	for _, spec := range rs.file.RouteSpecs() {
		all[spec.ID()] = route.Entry{Spec: spec, Origin: route.OriginFile}
	}
	return all
}

// countRoutes returns the number of routes that run with a file and a catalog.
func countRoutes(f *config.File, stored []route.Spec) int {
	n := len(f.RouteSpecs())
	for i := range stored {
		if !f.Defines(stored[i].ID()) {
			n++
		}
	}
	return n
}

// reconcileLocked starts the missing routes, and stops the routes that were removed or changed. A changed route starts
// again in a later call, after it has stopped.
func (rs *Routes) reconcileLocked(ctx context.Context) {
	if rs.stopping {
		return
	}
	wanted := rs.entriesLocked()
	for id, s := range rs.slots {
		entry, exists := wanted[id]
		switch current := exists && s.runs(&entry); {
		case s.route == nil && (!current || !time.Now().Before(s.retryAt)):
			delete(rs.slots, id)
		case current:
		case s.stop != nil:
			s.retired = true
			s.stop()
		default:
			_ = s.route.close() // the route has never run, so it has nothing to store
			delete(rs.slots, id)
		}
	}
	for id := range wanted {
		if rs.slots[id] == nil {
			rs.slots[id] = rs.buildLocked(ctx, wanted[id])
		}
	}
	rs.publishLocked()
	for _, s := range rs.slots {
		if s.route != nil && s.stop == nil && rs.started {
			own, stop := context.WithCancel(context.WithoutCancel(ctx))
			s.stop = stop
			rs.running.Go(func() { rs.run(own, s) })
		}
	}
}

// runs reports whether the slot can continue as the given route. A reload applies the changes to a route of the file.
func (s *slot) runs(entry *route.Entry) bool {
	bothInFile := s.entry.Origin == route.OriginFile && entry.Origin == route.OriginFile
	own := s.entry
	own.Share = entry.Share // it affects only the listing
	return !s.retired && (bothInFile || reflect.DeepEqual(&own, entry))
}

func (rs *Routes) buildLocked(ctx context.Context, entry route.Entry) *slot {
	s := &slot{entry: entry, drained: make(chan struct{}), done: make(chan struct{})}
	f, err := rs.file.ForRoute(&entry.Spec)
	if err != nil {
		rs.failLocked(s, err)
		return s
	}
	s.route, err = rs.process.buildRoute(context.WithoutCancel(ctx), f)
	if err != nil {
		rs.failLocked(s, err)
	}
	return s
}

func (rs *Routes) failLocked(s *slot, err error) {
	s.route = nil
	s.err = err
	s.retryAt = time.Now().Add(retryInterval)
	if rs.started && rs.fatal == nil { // otherwise Run returns the error
		rs.process.log.With(s.entry.ID().LogFields()...).Error("route failed; the other routes continue",
			"error", err, "backoff", retryInterval)
	}
}

func (rs *Routes) run(ctx context.Context, routeSlot *slot) {
	defer close(routeSlot.done)
	drained := func() {
		rs.mu.Lock()
		stopping := rs.stopping
		rs.mu.Unlock()
		if stopping {
			close(routeSlot.drained)
			<-rs.release
		}
	}
	runErr := routeSlot.route.run(ctx, drained)
	closeErr := routeSlot.route.close() // also after a failure
	err := errors.Join(runErr, closeErr)

	rs.mu.Lock()
	defer rs.mu.Unlock()
	routeSlot.stop()
	routeSlot.route = nil
	routeSlot.err = err
	if err != nil {
		if rs.isFatalLocked(routeSlot) {
			rs.fatal = errors.Join(rs.fatal, withName(routeSlot.entry.ID(), err))
		}
		rs.failLocked(routeSlot, err)
	}
	if !rs.stopping { // the API shows a draining route until the process exits
		rs.publishLocked()
	}
	backoff.Wake(rs.wake)
}

// isFatalLocked reports whether the error of a route must end the process. That is the case if the backend rejects the
// process, if the process has an internal error, if the default route has failed, or if all routes of the file have
// failed.
func (rs *Routes) isFatalLocked(failed *slot) bool {
	if errors.Is(failed.err, coordination.ErrRefused) {
		return !errors.Is(rs.fatal, coordination.ErrRefused) // every route gets the same error
	}
	if rs.stopping || errors.Is(failed.err, program.ErrInternal) {
		return true
	}
	if failed.entry.Origin != route.OriginFile {
		return false
	}
	usable := func(s *slot) bool { return s.entry.Origin == route.OriginFile && s.err == nil }
	// On ZooKeeper, the default route's election is that of the whole deployment.
	return failed.entry.Name == route.DefaultName || !slices.ContainsFunc(slices.Collect(maps.Values(rs.slots)), usable)
}

func (rs *Routes) publishLocked() {
	next := &listing{built: map[route.ID]*Route{}, file: rs.file, catalogErr: rs.catalogErr, replaced: make(chan struct{})}
	next.unread = map[string]error{}
	for _, c := range rs.catalogs {
		next.unread[c.location] = c.err
	}
	wanted := rs.entriesLocked()
	for _, id := range slices.SortedFunc(maps.Keys(wanted), route.ID.Compare) {
		hosted := describe(id, wanted)
		if s := rs.slots[id]; s != nil && s.runs(new(wanted[id])) {
			hosted.Err = s.err
			if s.route != nil {
				hosted.Server = s.route.server
				next.built[id] = s.route
			}
		}
		next.routes = append(next.routes, hosted)
		next.entries = append(next.entries, wanted[id])
	}
	if old := rs.listed.Swap(next); old != nil {
		close(old.replaced)
	}
}

// describe returns one direction of a route as operators see it. Both directions have the name and the origin of the
// route. A direction without topics is not listed, so a route looks the same before and after a failback, apart from the
// order of its clusters.
func describe(id route.ID, all map[route.ID]route.Entry) api.HostedRoute {
	opposite, hasOpposite := all[id.Opposite()]
	hosted := api.HostedRoute{Entry: all[id], HasOpposite: hasOpposite}
	switch {
	case !hasOpposite:
		hosted.Listed = true
	case id.Direction == route.Forward:
		hosted.Listed = opposite.Share != route.ShareAll
	default:
		hosted.Listed = hosted.Share != route.ShareNone
		hosted.Entry = opposite
		hosted.Direction = route.Reverse
		hosted.Source = opposite.Target
		hosted.Target = opposite.Source
	}
	hosted.Share = route.ShareNone
	return hosted
}

// Hosted implements api.Routes. The caller must not change the result.
func (rs *Routes) Hosted() []api.HostedRoute { return rs.listed.Load().routes }

// Entries returns the definitions of the routes and of their reverse directions, sorted by ID. It does no I/O. The
// caller must not change the result.
func (rs *Routes) Entries() []route.Entry { return rs.listed.Load().entries }

// Clusters implements api.Routes.
func (rs *Routes) Clusters() []string {
	return slices.Sorted(maps.Keys(rs.listed.Load().file.NamedClusters()))
}

// Problem implements api.Routes.
func (rs *Routes) Problem() error {
	if err := rs.listed.Load().catalogErr; err != nil {
		return err
	}
	isOwn := func(key string) bool {
		return slices.ContainsFunc(rs.Hosted(), func(r api.HostedRoute) bool { return r.ID().StorageKey() == key })
	}
	if names := slices.DeleteFunc(rs.process.backend.RoutesOfOthers(), isOwn); len(names) > 0 {
		return fmt.Errorf("the routes %q are in the configuration of other processes, but not in that of process %s; "+
			"a route is mirrored only if the leader has it", names, rs.process.program.ID)
	}
	return nil
}

// CatalogProblem implements controlplane.Routes.
func (rs *Routes) CatalogProblem(target string) error {
	l := rs.listed.Load()
	return l.unread[l.file.Coordination.StateLocation(target)]
}

// Route returns a route that has been built and has not failed.
func (rs *Routes) Route(id route.ID) (*Route, bool) {
	r, found := rs.listed.Load().built[id]
	return r, found
}

// Controller implements controlplane.Routes.
func (rs *Routes) Controller(id route.ID) (*controlplane.Controller, bool) {
	if r, found := rs.Route(id); found {
		return r.Controller, true
	}
	return nil, false
}

// Progress returns the status of each route in a process that has both roles. It does no I/O, so it covers only the
// partitions of this process while another process is the leader.
func (rs *Routes) Progress() []status.Route {
	l := rs.listed.Load()
	listed := api.Listed(l.routes)
	all := make([]status.Route, len(listed))
	for i := range all {
		switch r := l.built[listed[i].ID()]; {
		case r == nil:
			all[i] = listed[i].StoppedStatus()
		case r.Controller.LeaderWatch.Follows():
			all[i] = r.Worker.Status().Route
		default:
			all[i] = r.mirror.Status().Route
		}
		all[i].Name = listed[i].Name
		if api.ListsBothDirections(listed, listed[i].Name) {
			all[i].Name = listed[i].NameWithClusters()
		}
	}
	return all
}
