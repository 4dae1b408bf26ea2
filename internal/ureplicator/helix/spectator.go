package helix

import (
	"context"
	"maps"
	"path"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"
)

// Spectator is a read-only view of which instances serve which partitions. It watches the external views, the live
// instances and their addresses. External views are not updated while the cluster has no leader, but Serving still
// excludes instances that are no longer live.
type Spectator struct {
	cluster Cluster
	session *Session
	watcher *watcher
	changed chan struct{}
	ready   chan struct{}

	mu      sync.RWMutex
	views   map[string]*Record  // guarded by mu
	live    map[string]string   // guarded by mu; instance → session
	configs map[string]Instance // guarded by mu
}

// NewSpectator returns a Spectator, which is empty until Run is called. The caller keeps ownership of the session.
func NewSpectator(s *Session, cluster Cluster, log hclog.Logger) *Spectator {
	return &Spectator{
		cluster: cluster, session: s, watcher: newWatcher(s, log), changed: make(chan struct{}, 1), ready: make(chan struct{}),
		views: map[string]*Record{}, live: map[string]string{}, configs: map[string]Instance{},
	}
}

// Run watches the cluster until ctx is canceled or the session ends. It returns nil on cancellation. It must be called
// only once.
func (s *Spectator) Run(ctx context.Context) error {
	for _, dir := range []string{s.cluster.externalViews(), s.cluster.liveInstances(), s.cluster.configParticipants()} {
		s.watcher.mark(znodeRef{dir, true})
	}
	for first := true; ; first = false {
		if err := s.watcher.refresh(ctx, s.apply); err != nil {
			if ctx.Err() != nil {
				return nil //nolint:nilerr // cancellation is a normal shutdown
			}
			return err
		}
		if first {
			close(s.ready)
		}
		select {
		case <-s.watcher.woken:
		case <-s.session.Done():
			return s.session.Err()
		case <-ctx.Done():
			return nil
		}
	}
}

// Ready returns a channel that is closed when the initial state has been loaded.
func (s *Spectator) Ready() <-chan struct{} { return s.ready }

// Changed returns a channel that is signaled when the state may have changed.
func (s *Spectator) Changed() <-chan struct{} { return s.changed }

// Serving returns the live instances on which the partition is ONLINE, sorted by name.
func (s *Spectator) Serving(resource, partition string) []Instance {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var all []Instance
	view := s.views[resource]
	if view == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(view.Map[partition])) {
		if State(view.Map[partition][name]) == Online && s.live[name] != "" {
			all = append(all, s.instanceLocked(name))
		}
	}
	return all
}

// View returns the external view of a resource, or false if it has none. The caller must not modify the record.
func (s *Spectator) View(resource string) (*Record, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	view := s.views[resource]
	return view, view != nil
}

// Resources returns the sorted names of the resources that have an external view.
func (s *Spectator) Resources() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Sorted(maps.Keys(s.views))
}

// Live returns the live instances, sorted by name.
func (s *Spectator) Live() []LiveInstance {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make([]LiveInstance, 0, len(s.live))
	for _, name := range slices.Sorted(maps.Keys(s.live)) {
		all = append(all, LiveInstance{Instance: s.instanceLocked(name), Session: s.live[name]})
	}
	return all
}

// instanceLocked returns the config of an instance. If the instance has no config, the result is derived from its name.
// The caller holds mu.
func (s *Spectator) instanceLocked(name string) Instance {
	if config, ok := s.configs[name]; ok {
		return config
	}
	return newInstance(name)
}

func (s *Spectator) apply(results []readResult) []znodeRef {
	s.mu.Lock()
	defer s.mu.Unlock()
	var more []znodeRef
	for _, r := range results {
		if r.dir {
			added, removed := s.watcher.diffChildren(r)
			for _, name := range added {
				more = append(more, r.child(name))
			}
			for _, name := range removed {
				s.applyRecordLocked(readResult{znodeRef: r.child(name)})
			}
			continue
		}
		s.applyRecordLocked(r)
	}
	select {
	case s.changed <- struct{}{}:
	default:
	}
	return more
}

// applyRecordLocked stores a record. If the record is unreadable, the previous value is kept. The caller holds mu.
func (s *Spectator) applyRecordLocked(r readResult) {
	name := path.Base(r.path)
	if r.exists && r.record == nil {
		return
	}
	switch r.parent().path {
	case s.cluster.externalViews():
		put(s.views, name, r.record, r.exists)
	case s.cluster.liveInstances():
		session := ""
		if r.exists {
			session = newLive(r.record, r.stat).session
		}
		put(s.live, name, session, session != "")
	case s.cluster.configParticipants():
		var config Instance
		if r.exists {
			config = parseInstance(name, r.record)
		}
		put(s.configs, name, config, r.exists)
	}
}

// put sets or removes a key.
func put[V any](m map[string]V, key string, value V, exists bool) {
	if !exists {
		delete(m, key)
		return
	}
	m[key] = value
}
