package helix

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// snapshot is the controller's in-memory copy of the cluster state. It is updated one znode at a time and does no I/O.
// Stored records are never modified, so they can be shared with callers.
//
// Every update adds the affected resources to the dirty set. The controller evaluates only those resources again.
type snapshot struct {
	live    map[string]*liveNode
	configs map[string]*instanceNode
	ideals  map[string]*idealNode
	// reported holds the current states of live sessions: resource → instance → states.
	reported    map[string]map[string]*reportedStates
	queues      map[string]map[string]*Message        // instance → message ID → message (nil unless it is a transition)
	pending     map[string]map[string]map[string]bool // resource → instance → IDs of queued transitions
	paused      bool
	maintenance bool
	dirty       map[string]struct{}
}

func newSnapshot() *snapshot {
	return &snapshot{
		live:     map[string]*liveNode{},
		configs:  map[string]*instanceNode{},
		ideals:   map[string]*idealNode{},
		reported: map[string]map[string]*reportedStates{},
		queues:   map[string]map[string]*Message{},
		pending:  map[string]map[string]map[string]bool{},
		dirty:    map[string]struct{}{},
	}
}

// liveNode is a live instance.
type liveNode struct {
	session string
	batches bool // the instance's Helix version supports batch messages
}

// newLive parses a live instance znode. It takes the session ID from the znode's ephemeral owner, which is more
// reliable than the record. A persistent znode (copied from another ZooKeeper or created by hand) has no owner, so its
// session is empty and callers treat the instance as not live.
func newLive(r *Record, stat Stat) *liveNode {
	return &liveNode{session: stat.Owner, batches: atLeast(r.Simple[keyHelixVersion], 0, 6, 1)}
}

// atLeast reports whether a version such as 0.6.8 or helix-0.6.8 is at least the wanted version. If it has to compare a
// non-numeric part of the version, it returns true.
func atLeast(version string, wanted ...int) bool {
	version = version[strings.LastIndexByte(version, '-')+1:]
	if version == "" {
		return false
	}
	parts := strings.Split(version, ".")
	for i, w := range wanted {
		if i == len(parts) {
			return false
		}
		n, err := strconv.Atoi(parts[i])
		if err != nil {
			return true
		}
		if n != w {
			return n > w
		}
	}
	return true
}

// instanceNode is a parsed instance config.
type instanceNode struct {
	Instance
	disabled           map[string]map[string]bool // resource → partitions
	disabledEverywhere map[string]bool            // old format: partitions that are disabled for every resource
}

func newInstanceNode(name string, r *Record) *instanceNode {
	p := &instanceNode{
		Instance:           ParseInstance(name, r),
		disabled:           map[string]map[string]bool{},
		disabledEverywhere: setOf(r.List[keyDisabledPartition]),
	}
	for resource, partitions := range p.Disabled {
		p.disabled[resource] = setOf(partitions)
	}
	return p
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}

// blocks reports whether the instance or the partition is disabled, so that the partition must stay OFFLINE. It returns
// false for an instance without a config.
func (p *instanceNode) blocks(resource, partition string) bool {
	return p != nil && (!p.Enabled || p.disabledEverywhere[partition] || p.disabled[resource][partition])
}

// idealNode is a parsed ideal state.
type idealNode struct {
	record       *Record
	version      int32
	usable       bool // uses CUSTOMIZED mode and the OnlineOffline state model
	disabled     bool
	replicas     int // maximum number of ONLINE replicas; negative means no limit
	anyLive      bool
	batch        bool
	viewDisabled bool // the resource must have no external view
	factory      string
}

func newIdeal(record *Record, version int32) *idealNode {
	node := &idealNode{
		record:       record,
		version:      version,
		usable:       (&IdealState{Record: record}).Usable(),
		disabled:     !enabled(record),
		batch:        record.flag(keyBatchMode),
		viewDisabled: record.flag(keyExternalViewOff),
		factory:      factoryOf(record),
	}

	replicas := record.Simple[keyReplicas]
	node.anyLive = replicas == "ANY_LIVEINSTANCE"
	if node.anyLive {
		return node
	}
	var err error
	if node.replicas, err = strconv.Atoi(replicas); err != nil {
		node.replicas = 0
		if len(record.Map) > 0 { // like Java Helix, use the replica count of the partition whose name sorts first
			node.replicas = len(record.Map[slices.Min(slices.Collect(maps.Keys(record.Map)))])
		}
	}
	return node
}

// reportedStates is a parsed current state record.
type reportedStates struct {
	states  map[string]State
	factory string
	batch   bool
}

// newReportedStates parses a current state record. It returns nil if the record belongs to another session or state
// model.
func newReportedStates(r *Record, session string) *reportedStates {
	if r.Simple[keySessionID] != session || r.Simple[keyStateModel] != OnlineOffline {
		return nil
	}
	return &reportedStates{states: partitionStates(r), factory: factoryOf(r), batch: r.flag(keyBatchMode)}
}

func (s *snapshot) markDirty(resource string) { s.dirty[resource] = struct{}{} }

func (s *snapshot) markAllDirty() {
	for _, resource := range s.resources() {
		s.markDirty(resource)
	}
}

// markInstanceDirty makes the controller recompute the transitions of an instance's resources. These are the resources
// with partitions that are assigned to the instance or reported by it.
func (s *snapshot) markInstanceDirty(instance string) {
	for resource, ideal := range s.ideals {
		for _, replicas := range ideal.record.Map {
			if _, ok := replicas[instance]; ok {
				s.markDirty(resource)
				break
			}
		}
	}
	for resource, holders := range s.reported {
		if holders[instance] != nil {
			s.markDirty(resource)
		}
	}
}

// resources returns the sorted names of the resources that have an ideal state or a current state on a live instance.
func (s *snapshot) resources() []string { return sortedUnion(s.ideals, s.reported) }

// sortedUnion returns the keys that are in either map, in sorted order.
func sortedUnion[A, B any](a map[string]A, b map[string]B) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

// setLive stores a live instance, or removes it if n is nil. It discards the states and messages of the instance's
// previous session.
func (s *snapshot) setLive(instance string, n *liveNode) {
	before := s.live[instance]
	if before != nil && n != nil && *before == *n {
		return
	}
	s.markInstanceDirty(instance)
	if n == nil {
		delete(s.live, instance)
	} else {
		s.live[instance] = n
	}
	if before != nil && (n == nil || n.session != before.session) {
		s.forget(instance)
	}
	s.markInstanceDirty(instance)
}

// forget removes the current states and queued messages of an instance.
func (s *snapshot) forget(instance string) {
	for resource, holders := range s.reported {
		if holders[instance] != nil {
			s.setReported(resource, instance, nil)
		}
	}
	for id := range s.queues[instance] {
		s.setQueued(instance, id, nil, true)
	}
	delete(s.queues, instance)
}

// setReported stores an instance's current states for a resource, or removes them if h is nil.
func (s *snapshot) setReported(resource, instance string, h *reportedStates) {
	s.markDirty(resource)
	if h == nil {
		delete(s.reported[resource], instance)
		if len(s.reported[resource]) == 0 {
			delete(s.reported, resource)
		}
		return
	}
	if s.reported[resource] == nil {
		s.reported[resource] = map[string]*reportedStates{}
	}
	s.reported[resource][instance] = h
}

// setIdeal stores an ideal state, or removes it if n is nil.
func (s *snapshot) setIdeal(resource string, n *idealNode) {
	s.markDirty(resource)
	if n == nil {
		delete(s.ideals, resource)
		return
	}
	s.ideals[resource] = n
}

// setConfig stores an instance config, or removes it if p is nil.
func (s *snapshot) setConfig(instance string, p *instanceNode) {
	if p == nil {
		delete(s.configs, instance)
	} else {
		s.configs[instance] = p
	}
	s.markInstanceDirty(instance)
}

// setQueued stores a message in the queue of a live instance, or removes it if gone is true. message is nil for a message
// that is not a transition. Such a message only counts toward the queue length.
func (s *snapshot) setQueued(instance, id string, message *Message, gone bool) {
	if old := s.queues[instance][id]; old != nil {
		ids := s.pending[old.Resource][instance]
		delete(ids, id)
		if len(ids) == 0 {
			delete(s.pending[old.Resource], instance)
		}
		if len(s.pending[old.Resource]) == 0 {
			delete(s.pending, old.Resource)
		}
		s.markDirty(old.Resource)
	}
	if gone {
		delete(s.queues[instance], id)
		return
	}
	if s.queues[instance] == nil {
		s.queues[instance] = map[string]*Message{}
	}

	s.queues[instance][id] = message
	if message == nil {
		return
	}
	if s.pending[message.Resource] == nil {
		s.pending[message.Resource] = map[string]map[string]bool{}
	}
	if s.pending[message.Resource][instance] == nil {
		s.pending[message.Resource][instance] = map[string]bool{}
	}
	s.pending[message.Resource][instance][id] = true
}

// state returns the state that an instance reports for a partition, or OFFLINE and false if it reports none.
func (s *snapshot) state(resource, partition, instance string) (state State, reported bool) {
	if h := s.reported[resource][instance]; h != nil {
		state, reported = h.states[partition]
		if reported {
			return state, true
		}
	}
	return Offline, false
}
