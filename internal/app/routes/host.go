package routes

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
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
)

// retryInterval is the time until a route that has failed is started again.
const retryInterval = 10 * time.Second

// Instance is one route in one process.
type Instance struct {
	// Run runs the route until ctx ends. An instance with a worker and a controller calls drained after its worker has
	// stopped, and keeps its controller running until that call returns.
	Run func(ctx context.Context, drained func()) error
	// Progress returns the status of the partitions that this process mirrors. It may be nil.
	Progress func() api.Snapshot
	// Component is the value that Host.Component returns, such as the route's controller.
	Component any
}

// Config describes the routes of a process.
type Config struct {
	File    *config.File         // validated
	Catalog coordination.Catalog // if nil, routes cannot be added at run time
	// Build composes a route, and calls Serve on p. The file f has only that route. Build must do no network I/O.
	Build func(ctx context.Context, p *process.Route, f *config.File) (Instance, error)
	// OfOthers returns the names of the routes in the files of the other processes. It may be nil.
	OfOthers func() []string
	// CheckCount returns an error if the process cannot run that many routes. It may be nil.
	CheckCount func(routes int) error
}

// Host starts and stops the routes of a process. It implements api.Routes.
type Host struct {
	process *process.Process
	cfg     Config
	// listed is the list of routes that the API serves. It is replaced after each change, so that a request never waits for a route to start.
	listed  atomic.Pointer[listing]
	reading chan struct{} // a lock that keeps an older catalog from replacing a newer one; full while the lock is held
	wake    chan struct{} // makes Run reconcile
	reread  chan struct{} // makes followCatalog read
	release chan struct{} // closed when the workers of all routes have stopped
	reloads []func(*config.File)

	mu         sync.Mutex
	file       *config.File
	stored     []control.RouteSpec
	catalogErr error // why the catalog may be out of date
	slots      map[string]*slot
	launch     func(*slot) // starts a built slot; nil unless Run is running
	stopping   bool
	fatal      error // ends Run
}

// slot is a route that has been built, is running, or has failed. Host.mu guards its fields.
type slot struct {
	Instance

	entry   control.RouteEntry
	label   string
	file    *config.File   // the configuration that the route started with
	scope   *process.Route // nil if the route has failed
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
	instances  map[string]Instance
	scopes     map[string]*process.Route
	file       *config.File
	catalogErr error
	replaced   chan struct{} // closed when there is a newer listing
}

// New returns a host without routes. Pass it to Process.Serve, and then call Open.
func New(p *process.Process, cfg Config) *Host {
	if cfg.CheckCount == nil {
		cfg.CheckCount = func(int) error { return nil }
	}
	h := &Host{
		process: p, cfg: cfg, file: cfg.File, slots: map[string]*slot{},
		reading: make(chan struct{}, 1), wake: make(chan struct{}, 1), reread: make(chan struct{}, 1),
		release: make(chan struct{}),
	}
	if cfg.Catalog != nil {
		h.catalogErr = errors.New("the routes that were added at run time have not been read yet")
	}
	h.publishLocked()
	p.OnClose(h.closeUnstarted)
	return h
}

// Label returns the value for process.Config.Route.
func Label(f *config.File) route.Route {
	if one, err := f.ForRoute(&control.RouteSpec{Name: route.DefaultName}); err == nil {
		return one.RouteName()
	}
	return route.Route{Name: f.ClusterName()}
}

// Open builds the routes of the configuration file, and returns all their errors.
func (h *Host) Open(ctx context.Context) error {
	if err := h.cfg.CheckCount(len(h.cfg.File.RouteSpecs())); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reconcileLocked(ctx)
	errs := make([]error, 0, len(h.slots))
	for _, name := range slices.Sorted(maps.Keys(h.slots)) {
		if s := h.slots[name]; s.entry.Origin == control.OriginFile {
			errs = append(errs, withName(name, s.err))
		}
	}
	return errors.Join(errs...)
}

func withName(name string, err error) error {
	if name == route.DefaultName {
		return err
	}
	return config.PrefixEach(err, "route "+name+": ")
}

func (h *Host) closeUnstarted() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var errs []error
	for _, s := range h.slots {
		if s.scope != nil && s.stop == nil {
			errs = append(errs, s.scope.Close())
		}
	}
	return errors.Join(errs...)
}

// Run runs the routes until ctx ends or the process must exit (see isFatalLocked), and then stops all of them.
func (h *Host) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running sync.WaitGroup
	h.mu.Lock()
	h.launch = func(s *slot) {
		own, stop := context.WithCancel(context.WithoutCancel(ctx))
		s.stop = stop
		running.Go(func() { h.run(own, s) })
	}
	h.mu.Unlock()
	if h.cfg.Catalog != nil {
		running.Go(func() { h.followCatalog(ctx) })
	}
	for h.reconcile(ctx) {
		select {
		case <-ctx.Done():
		case <-h.wake:
		case <-time.After(retryInterval):
		}
	}
	cancel()
	h.stopAll()
	running.Wait()
	return h.fatal
}

// reconcile returns false if Run must end.
func (h *Host) reconcile(ctx context.Context) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if ctx.Err() != nil || h.fatal != nil {
		return false
	}
	h.reconcileLocked(ctx)
	return true
}

// stopAll stops the workers of all routes, and only then the controllers. This process stays the leader of every route
// until its slowest route has drained, so it must keep assigning the partitions of the other routes.
func (h *Host) stopAll() {
	defer close(h.release)
	h.mu.Lock()
	h.stopping = true
	var stopped []*slot
	for _, s := range h.slots {
		if s.stop != nil {
			s.stop()
			stopped = append(stopped, s)
		}
	}
	h.mu.Unlock()
	for _, s := range stopped {
		select {
		case <-s.drained:
		case <-s.done:
		}
	}
}

// entriesLocked returns the routes that should run. The file takes precedence, so an operator can move a run-time route
// into the file.
func (h *Host) entriesLocked() map[string]control.RouteEntry {
	all := map[string]control.RouteEntry{}
	for i := range h.stored {
		all[h.stored[i].Name] = control.RouteEntry{RouteSpec: h.stored[i], Origin: control.OriginAPI}
	}
	for _, spec := range h.file.RouteSpecs() {
		all[spec.Name] = control.RouteEntry{RouteSpec: spec, Origin: control.OriginFile}
	}
	return all
}

// countRoutes returns the number of routes that run with a file and a catalog.
func countRoutes(f *config.File, stored []control.RouteSpec) int {
	n := len(f.RouteSpecs())
	for i := range stored {
		if !f.HasRoute(stored[i].Name) {
			n++
		}
	}
	return n
}

// reconcileLocked starts the missing routes, and stops the routes that were removed or changed. A changed route starts
// again in a later call, after it has stopped.
func (h *Host) reconcileLocked(ctx context.Context) {
	if h.stopping {
		return
	}
	wanted := h.entriesLocked()
	for name, s := range h.slots {
		entry, exists := wanted[name]
		switch current := exists && s.runs(&entry); {
		case s.scope == nil && (!current || !time.Now().Before(s.retryAt)):
			delete(h.slots, name)
		case current:
		case s.stop != nil:
			s.retired = true
			s.stop()
		default:
			_ = s.scope.Close() // the route has never run, so it has nothing to store
			delete(h.slots, name)
		}
	}
	for name := range wanted {
		if h.slots[name] == nil {
			h.slots[name] = h.buildLocked(ctx, wanted[name])
		}
	}
	h.publishLocked() // before any route starts, because a route compares its topics with those of the other routes
	for _, s := range h.slots {
		if s.scope != nil && s.stop == nil && h.launch != nil {
			h.launch(s)
		}
	}
}

// runs reports whether the slot can continue as the given route. A reload applies the changes to a route of the file.
func (s *slot) runs(entry *control.RouteEntry) bool {
	bothInFile := s.entry.Origin == control.OriginFile && entry.Origin == control.OriginFile
	return !s.retired && (bothInFile || reflect.DeepEqual(&s.entry, entry))
}

func (h *Host) buildLocked(ctx context.Context, entry control.RouteEntry) *slot {
	s := &slot{entry: entry, label: entry.Name, drained: make(chan struct{}), done: make(chan struct{})}
	var err error
	if s.file, err = h.file.ForRoute(&entry.RouteSpec); err == nil {
		s.scope, s.label = h.process.NewRoute(s.file), s.file.RouteName().String()
		s.scope.HideConfig = h.cfg.Catalog == nil
		s.scope.Overlaps = func(targets map[string]string) map[string]string { return h.overlaps(entry.Name, targets) }
		if s.Instance, err = h.cfg.Build(context.WithoutCancel(ctx), s.scope, s.file); err != nil {
			err = errors.Join(err, s.scope.Close())
		}
	}
	if err != nil {
		h.failLocked(s, err)
	}
	return s
}

func (h *Host) failLocked(s *slot, err error) {
	s.scope, s.err, s.retryAt = nil, err, time.Now().Add(retryInterval)
	if h.launch != nil && h.fatal == nil { // Open returns the error
		h.process.Log.Error("route failed; the other routes continue", "route", s.entry.Name, "error", err, "backoff", retryInterval)
	}
}

func (h *Host) run(ctx context.Context, s *slot) {
	defer close(s.done)
	drained := func() {
		h.mu.Lock()
		stopping := h.stopping
		h.mu.Unlock()
		if stopping {
			close(s.drained)
			<-h.release
		}
	}
	err := s.scope.Run(ctx, func(ctx context.Context) error { return s.Run(ctx, drained) })
	h.mu.Lock()
	defer h.mu.Unlock()
	s.stop()
	s.scope, s.err = nil, err
	if err != nil {
		if h.isFatalLocked(s) {
			h.fatal = errors.Join(h.fatal, withName(s.entry.Name, err))
		}
		h.failLocked(s, err)
	}
	if !h.stopping { // the API shows a draining route until the process exits
		h.publishLocked()
	}
	signal(h.wake)
}

// isFatalLocked reports whether the error of a route must end the process. That is the case if the backend rejects the
// process, if the process has an internal error, if the default route has failed, or if all routes of the file have failed.
func (h *Host) isFatalLocked(failed *slot) bool {
	if errors.Is(failed.err, coordination.ErrRefused) {
		return !errors.Is(h.fatal, coordination.ErrRefused) // every route gets the same error
	}
	if h.stopping || errors.Is(failed.err, program.ErrInternal) {
		return true
	}
	if failed.entry.Origin != control.OriginFile {
		return false
	}
	usable := func(s *slot) bool { return s.entry.Origin == control.OriginFile && s.err == nil }
	// On ZooKeeper, the default route's election is that of the whole deployment.
	return failed.entry.Name == route.DefaultName || !slices.ContainsFunc(slices.Collect(maps.Values(h.slots)), usable)
}

func (h *Host) publishLocked() {
	next := &listing{
		instances: map[string]Instance{}, scopes: map[string]*process.Route{}, file: h.file, catalogErr: h.catalogErr,
		replaced: make(chan struct{}),
	}
	wanted := h.entriesLocked()
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		hosted := api.HostedRoute{RouteEntry: wanted[name], Label: name}
		if s := h.slots[name]; s != nil && s.runs(&hosted.RouteEntry) {
			hosted.Label, hosted.Err = s.label, s.err
			if s.scope != nil {
				hosted.Server, next.instances[name], next.scopes[name] = s.scope.Server(), s.Instance, s.scope
			}
		}
		next.routes = append(next.routes, hosted)
	}
	if old := h.listed.Swap(next); old != nil {
		close(old.replaced)
	}
}

// Hosted implements api.Routes. The caller must not change the result.
func (h *Host) Hosted() []api.HostedRoute { return h.listed.Load().routes }

// Entries returns the routes, sorted by name. It does no I/O.
func (h *Host) Entries() []control.RouteEntry {
	all := h.Hosted()
	entries := make([]control.RouteEntry, len(all))
	for i := range all {
		entries[i] = all[i].RouteEntry
	}
	return entries
}

// Clusters implements api.Routes.
func (h *Host) Clusters() []string { return slices.Sorted(maps.Keys(h.File().NamedClusters())) }

// File returns the current configuration of the process.
func (h *Host) File() *config.File { return h.listed.Load().file }

// Problem implements api.Routes.
func (h *Host) Problem() error {
	if err := h.listed.Load().catalogErr; err != nil || h.cfg.OfOthers == nil {
		return err
	}
	isOwn := func(name string) bool {
		return slices.ContainsFunc(h.Hosted(), func(r api.HostedRoute) bool { return r.Name == name })
	}
	if names := slices.DeleteFunc(h.cfg.OfOthers(), isOwn); len(names) > 0 {
		return fmt.Errorf("the routes %q are in the configuration of other processes, but not in that of process %s; "+
			"a route is mirrored only if the leader has it", names, h.process.ID())
	}
	return nil
}

// Component returns Instance.Component of a running route, or nil.
func (h *Host) Component(name string) any { return h.listed.Load().instances[name].Component }

// Progress combines Instance.Progress of all routes. The state is that of the first route that is not mirroring.
func (h *Host) Progress() api.Snapshot {
	l := h.listed.Load()
	all := api.Snapshot{State: api.StateMirroring}
	for i := range l.routes {
		r := &l.routes[i]
		one := api.Snapshot{State: api.StateStarting}
		if progress := l.instances[r.Name].Progress; progress != nil {
			one = progress()
		} else if r.Err != nil {
			one.State, one.Reason = api.StateFailed, r.Err.Error()
		}
		if len(l.routes) == 1 {
			return one
		}
		all.Partitions = append(all.Partitions, one.Partitions...)
		if all.State == api.StateMirroring && one.State != api.StateMirroring && one.State != api.StatePromoted {
			all.State, all.Reason = one.State, "route "+r.Name+": "+one.Reason
		}
	}
	return all
}
