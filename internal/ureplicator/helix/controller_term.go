package helix

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// Leadership is one period of leadership of a controller. Its methods return the cluster state from memory, as of the last
// watch event that was processed. They are safe for concurrent use. Callers must not modify the returned records.
type Leadership struct {
	c        *Controller
	log      hclog.Logger
	admin    *Admin
	guard    Guard
	session  *Session
	changed  chan struct{}
	watcher  *watcher
	dispatch dispatcher
	views    viewWriter

	mu   sync.RWMutex
	snap *snapshot // guarded by mu; modified only by the goroutine that executes Leadership.run
}

func newTerm(controller *Controller, s *Session, guard Guard) *Leadership {
	term := &Leadership{
		c:       controller,
		log:     controller.deps.Log,
		admin:   NewAdmin(s, controller.cfg.Cluster).Guarded(guard),
		guard:   guard,
		session: s,
		changed: make(chan struct{}, 1),
		watcher: newWatcher(s, controller.deps.Log),
		snap:    newSnapshot(),
	}

	term.watcher.unwatched = term.readOnce
	term.watcher.awaited = func(p znodeRef) bool {
		return p.path == term.cluster().pause() || p.path == term.cluster().maintenance()
	}
	term.watcher.malformed = controller.metrics.malformed.Inc
	term.watcher.reads = func(n int) { controller.metrics.reads.Add(float64(n)) }
	term.dispatch = dispatcher{t: term, deferred: map[string]map[string]bool{}, stale: map[string]time.Time{}}
	term.views = viewWriter{t: term, written: map[string]*Record{}, due: map[string]struct{}{}}
	return term
}

// Epoch returns the version of the znode that fences the leader's writes. It increases with every election.
func (t *Leadership) Epoch() int32 { return t.guard.Version }

// Admin returns an Admin whose writes fail with ErrDeposed once another leader has been elected.
func (t *Leadership) Admin() *Admin { return t.admin }

// Session returns the leader's session. The caller must not close it.
func (t *Leadership) Session() *Session { return t.session }

// Changed returns a channel that is signaled when the cluster state may have changed. Only one goroutine may receive
// from it.
func (t *Leadership) Changed() <-chan struct{} { return t.changed }

// LiveInstance describes a Helix instance that has a ZooKeeper session, a stored config, or both.
type LiveInstance struct {
	Instance
	Session string // empty if the instance is not live
}

// Live reports whether the instance has a session.
func (i LiveInstance) Live() bool { return i.Session != "" }

// Instances returns all instances that are live or have a config, sorted by name.
func (t *Leadership) Instances() []LiveInstance {
	t.mu.RLock()
	defer t.mu.RUnlock()
	names := sortedUnion(t.snap.configs, t.snap.live)
	all := make([]LiveInstance, 0, len(names))
	for _, name := range names {
		i := LiveInstance{Instance: newInstance(name)}
		if config := t.snap.configs[name]; config != nil {
			i.Instance = config.Instance
		}
		if live := t.snap.live[name]; live != nil {
			i.Session = live.session
		}
		all = append(all, i)
	}
	return all
}

// Resource holds the ideal state of a resource and the current states that live instances report for it.
type Resource struct {
	Name string
	// Ideal is nil if the resource was deleted but an instance still has some of its partitions.
	Ideal *IdealState
	// States maps partition → instance → state. It contains only live instances.
	States map[string]map[string]State
}

// Resources returns the sorted names of the resources that have an ideal state or have partitions on a live instance.
func (t *Leadership) Resources() []string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.snap.resources()
}

// Resource returns the named resource, or false if it does not exist.
func (t *Leadership) Resource(name string) (Resource, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	ideal := t.snap.ideals[name]
	reported := t.snap.reported[name]
	if ideal == nil && reported == nil {
		return Resource{}, false
	}

	r := Resource{Name: name, States: map[string]map[string]State{}}
	if ideal != nil {
		r.Ideal = &IdealState{Record: ideal.record, Version: ideal.version}
	}
	for instance, h := range reported {
		for partition, state := range h.states {
			if r.States[partition] == nil {
				r.States[partition] = map[string]State{}
			}
			r.States[partition][instance] = state
		}
	}
	return r, true
}

// Maintenance reports whether the cluster is in maintenance mode, in which assignments should not change. The caller
// must enforce that. The controller keeps sending the transitions that the ideal states require.
func (t *Leadership) Maintenance() bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.snap.maintenance
}

func (t *Leadership) cluster() Cluster { return t.c.cfg.Cluster }

// readOnce reports whether a znode can be read without a watch. That is true for external views, which only the leader
// writes, and for messages, which never change.
func (t *Leadership) readOnce(p znodeRef) bool {
	return strings.HasPrefix(p.path, t.cluster().externalViews()) || !p.dir && strings.Contains(p.path, "/MESSAGES/")
}

// prepare performs the initial ZooKeeper writes of a newly elected leader, and loads the whole cluster state.
func (t *Leadership) prepare(ctx context.Context) error {
	if err := t.install(ctx); err != nil {
		return err
	}
	c := t.cluster()
	for _, dir := range []string{
		c.liveInstances(), c.configParticipants(), c.idealStates(), c.externalViews(), c.controllerMessages(),
	} {
		t.watcher.mark(znodeRef{dir, true})
	}
	t.watcher.mark(znodeRef{c.pause(), false}, znodeRef{c.maintenance(), false})
	return t.watcher.refresh(ctx, t.apply)
}

// run keeps the in-memory copy of the cluster state up to date and acts on changes, until ctx is canceled or a
// non-retriable error occurs.
func (t *Leadership) run(ctx context.Context) error {
	tick := time.NewTicker(t.c.cfg.StaleAfter / staleChecks)
	defer tick.Stop()
	for {
		if err := t.act(ctx); err != nil {
			return err
		}
		select {
		case <-t.watcher.woken:
			backoff.Sleep(ctx, t.c.cfg.Debounce) // process related changes together
		case <-time.After(t.idleTimeout()):
		case <-tick.C:
			if err := t.dispatch.sweep(ctx); err != nil {
				return err
			}
		case <-ctx.Done():
		}

		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := t.watcher.refresh(ctx, t.apply); err != nil {
			return err
		}
	}
}

// idleTimeout returns how long run may sleep if no watch fires.
func (t *Leadership) idleTimeout() time.Duration {
	if t.snap.paused {
		return neverDue
	}
	return t.views.wait()
}

// act sends transition messages and writes external views for the resources that have changed.
func (t *Leadership) act(ctx context.Context) error {
	if t.snap.paused {
		return nil // changed resources are processed after the cluster is resumed
	}
	t.dispatch.markDeferredDirty()
	dirty := slices.Sorted(maps.Keys(t.snap.dirty))
	t.mu.Lock()
	clear(t.snap.dirty)
	t.mu.Unlock()
	if err := t.dispatch.send(ctx, dirty); err != nil {
		return err
	}
	t.views.add(dirty)
	return t.views.write(ctx)
}

// apply updates the cached cluster state with the znodes that were read, and returns the znodes to read next.
func (t *Leadership) apply(results []readResult) []znodeRef {
	t.mu.Lock()
	defer t.mu.Unlock()
	var more []znodeRef
	for _, r := range results {
		more = append(more, t.applyResult(r)...)
	}
	backoff.Wake(t.changed)
	return more
}

// applyResult passes a znode that was read to the handler for its path, which has the form /<cluster>/<directory>/….
func (t *Leadership) applyResult(result readResult) []znodeRef {
	parts := strings.Split(strings.TrimPrefix(result.path, t.cluster().Root()+"/"), "/")
	at := func(i int) string {
		if i < len(parts) {
			return parts[i]
		}
		return ""
	}

	switch at(0) {
	case "LIVEINSTANCES":
		return t.applyLiveInstance(result, at(1))
	case "CONFIGS":
		return t.applyConfig(result, at(2))
	case "IDEALSTATES":
		return t.applyIdealState(result, at(1))
	case "EXTERNALVIEW":
		return t.applyView(result, at(1))
	case "CONTROLLER":
		return t.applyController(result, at(1), at(2))
	case "INSTANCES":
		if at(2) == "MESSAGES" {
			return t.applyMessage(result, at(1), at(3))
		}
		return t.applyCurrentState(result, at(1), at(3), at(4))
	}
	panic("BUG: no handler for znode " + result.path)
}

// children processes a directory listing. It calls gone for each deleted child and returns the new children, which must
// be read.
func (t *Leadership) children(r readResult, gone func(name string)) []znodeRef {
	added, removed := t.watcher.diffChildren(r)
	for _, name := range removed {
		gone(name)
	}
	refs := make([]znodeRef, len(added))
	for i, name := range added {
		refs[i] = r.child(name)
	}
	return refs
}

func (t *Leadership) applyLiveInstance(r readResult, name string) []znodeRef {
	if r.dir {
		return t.children(r, func(name string) { t.setLive(name, nil) })
	}
	var n *liveNode
	if r.record != nil {
		n = newLive(r.record, r.stat)
		if checkName("session", n.session) != nil {
			t.log.Warn("skipping live instance that has no ZooKeeper session", "instance", name)
			n = nil
		}
	}
	return t.setLive(name, n)
}

// setLive records the session of an instance. A nil node means that the instance is not live. setLive stops tracking the
// directories of the previous session and returns the directories of the new session, which must be read.
func (t *Leadership) setLive(name string, node *liveNode) []znodeRef {
	cluster := t.cluster()
	before := t.snap.live[name]
	if before != nil && node != nil && before.session == node.session {
		t.snap.setLive(name, node)
		return nil
	}
	if before != nil {
		t.watcher.forget(znodeRef{cluster.sessionStates(name, before.session), true})
		t.watcher.forget(znodeRef{cluster.messages(name), true})
		t.log.Info("instance left the cluster", "instance", name, "session", before.session)
	}
	t.snap.setLive(name, node)
	if node == nil {
		return nil
	}
	t.log.Info("instance is live", "instance", name, "session", node.session)
	return []znodeRef{{cluster.sessionStates(name, node.session), true}, {cluster.messages(name), true}}
}

func (t *Leadership) applyConfig(r readResult, name string) []znodeRef {
	if r.dir {
		return t.children(r, func(name string) { t.snap.setConfig(name, nil) })
	}
	if r.record == nil {
		t.snap.setConfig(name, nil)
		return nil
	}
	t.snap.setConfig(name, newInstanceNode(name, r.record))
	return nil
}

func (t *Leadership) applyIdealState(result readResult, name string) []znodeRef {
	switch {
	case result.dir:
		return t.children(result, func(name string) { t.snap.setIdeal(name, nil) })
	case result.exists && result.record == nil:
		// The ideal state is unreadable. Keep the last valid version, or an empty placeholder if there is none.
		// Treating the resource as deleted would drop its partitions.
		if t.snap.ideals[name] == nil {
			t.snap.setIdeal(name, &idealNode{record: NewRecord(name), version: result.stat.Version})
		}
		return nil
	case !result.exists:
		t.snap.setIdeal(name, nil)
		return nil
	}

	ideal := newIdeal(result.record, result.stat.Version)
	if !ideal.usable {
		t.log.Warn("skipping ideal state that does not use CUSTOMIZED mode and the OnlineOffline state model",
			"resource", name)
	}
	t.snap.setIdeal(name, ideal)
	return nil
}

// applyView loads an existing external view when this controller becomes the leader. After that, only this controller
// writes external views.
func (t *Leadership) applyView(r readResult, name string) []znodeRef {
	if r.dir {
		return t.children(r, func(string) {})
	}
	if r.exists {
		if r.record == nil {
			// This empty record differs from every valid external view, so the controller overwrites the znode.
			r.record = NewRecord("")
		}
		t.views.written[name] = r.record
		t.snap.markDirty(name)
	}
	return nil
}

func (t *Leadership) applyController(result readResult, name, message string) []znodeRef {
	switch {
	case name == "PAUSE":
		paused := result.record != nil // an empty PAUSE znode does not pause the cluster
		if t.snap.paused && !paused {
			t.snap.markAllDirty()
		}
		if t.snap.paused != paused {
			t.log.Info("cluster pause state changed", "paused", paused)
		}
		t.snap.paused = paused
	case name == "MAINTENANCE":
		t.snap.maintenance = result.exists
	case result.dir:
		return t.children(result, func(string) {})
	case result.record != nil:
		return t.applySync(result, message)
	}
	return nil
}

// applySync handles a message to the controller. If a participant receives a message for one of its old sessions, it
// sends a "session change" message to the controller. The controller then reads all live instances again.
func (t *Leadership) applySync(r readResult, id string) []znodeRef {
	m := parseMessage(id, r.record)
	if m.Type != msgSessionChange && m.Type != msgNoOp {
		return nil
	}
	t.dispatch.done = append(t.dispatch.done, t.cluster().controllerMessage(id))
	var refs []znodeRef
	if m.Type == msgSessionChange {
		for name := range t.snap.live {
			refs = append(refs, znodeRef{t.cluster().liveInstance(name), false})
		}
	}
	return refs
}

func (t *Leadership) applyCurrentState(r readResult, instance, session, resource string) []znodeRef {
	if live := t.snap.live[instance]; live == nil || live.session != session {
		return nil
	}
	switch {
	case r.dir:
		return t.children(r, func(name string) { t.snap.setReported(name, instance, nil) })
	case r.record != nil:
		reported := newReportedStates(r.record, session)
		if reported == nil {
			t.log.Warn("skipping a Helix current-state record that belongs to another session or state model",
				"instance", instance, "resource", resource)
		}
		t.snap.setReported(resource, instance, reported)
	case !r.exists:
		t.snap.setReported(resource, instance, nil)
	}
	return nil
}

func (t *Leadership) applyMessage(result readResult, instance, id string) []znodeRef {
	if t.snap.live[instance] == nil {
		return nil
	}
	switch {
	case result.dir:
		var left []znodeRef
		refs := t.children(result, func(id string) { left = append(left, t.messageDeleted(instance, id)...) })
		return append(refs, distinct(left)...)
	case !result.exists:
		return t.messageDeleted(instance, id)
	}

	var m *Message
	if result.record != nil {
		m = parseMessage(id, result.record)
		namesPartitions := checkName("resource", m.Resource) == nil && len(m.Partitions) > 0
		if m.Type != msgTransition || m.Target != instance || !namesPartitions {
			m = nil
		}
	}
	t.snap.setQueued(instance, id, m, false)
	return nil
}

// messageDeleted removes a deleted Helix message from the cached cluster state. It returns the instance's current state
// znode, which the caller must read again. The cached copy of that znode may be outdated, for example after a
// connection loss. With an outdated copy, the controller could treat an ONLINE partition as OFFLINE and give the
// partition a second owner.
func (t *Leadership) messageDeleted(instance, id string) []znodeRef {
	m := t.snap.queues[instance][id]
	live := t.snap.live[instance]
	t.snap.setQueued(instance, id, nil, true)
	if m == nil || m.TargetSession != live.session {
		return nil
	}
	return []znodeRef{{t.cluster().currentState(instance, live.session, m.Resource), false}}
}

func distinct(refs []znodeRef) []znodeRef {
	slices.SortFunc(refs, func(a, b znodeRef) int { return strings.Compare(a.path, b.path) })
	return slices.Compact(refs)
}

// isOpError reports whether a ZooKeeper transaction failed because of an ordinary operation. The other operations can
// then be retried individually. It returns false if the leader's fencing check failed.
func isOpError(err error) bool {
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrExists) || errors.Is(err, ErrNotEmpty) ||
		errors.Is(err, ErrDenied)
}
