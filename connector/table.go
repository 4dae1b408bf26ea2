package connector

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// partitionTable holds the partitions that are assigned to this worker, and the settings that decide whether they may
// run. It is the state that the components of a Connector share. It does no I/O.
type partitionTable struct {
	activeLanes   func() []*mirror.Lane // lists the lanes that are not idle
	startRequests chan struct{}         // wakes the starter

	// mu guards the fields below and the partitions, except partition.reported. It is taken before the locks of lanes, the
	// fetcher and the producer.
	// In this package, every method whose name ends in Locked needs it.
	mu        sync.Mutex
	parts     map[route.Partition]*partition // changed only by putLocked and deleteLocked
	order     []*partition                   // the result of sorted; nil after a change of parts
	suspended bool
	settings  map[string]route.TopicSettings // pauses and rate limits that operators have set, by topic
	// disagreement returns the config keys that keep this worker from copying a topic. It is nil until SetAgreement is
	// called.
	disagreement func(handler.Topic) []string
}

func newPartitionTable(activeLanes func() []*mirror.Lane) *partitionTable {
	return &partitionTable{
		activeLanes:   activeLanes,
		startRequests: make(chan struct{}, 1),
		parts:         map[route.Partition]*partition{},
		settings:      map[string]route.TopicSettings{},
	}
}

// requestStart wakes the starter. It does not block.
func (t *partitionTable) requestStart() { backoff.Wake(t.startRequests) }

// putLocked adds a partition, or replaces the value that has the same source.
func (t *partitionTable) putLocked(p *partition) {
	t.parts[p.source] = p
	t.order = nil
}

func (t *partitionTable) deleteLocked(source route.Partition) {
	delete(t.parts, source)
	t.order = nil
}

// sorted returns all partitions in the order of their sources. The caller must not change the slice.
func (t *partitionTable) sorted() []*partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.order == nil {
		t.order = slices.SortedFunc(maps.Values(t.parts), compareSources)
	}
	return t.order
}

// sourceTopics returns the source topics that have a partition on this worker.
func (t *partitionTable) sourceTopics() map[string]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	names := map[string]bool{}
	for p := range t.parts {
		names[p.Topic] = true
	}
	return names
}

// topicAssignment groups the source topics of this worker by their target topics. It omits source topics whose target
// topic is not known yet.
func (t *partitionTable) topicAssignment() topics.Assignment {
	targetOf := map[string]string{}
	a := topics.Assignment{Groups: topics.Groups{}, Reports: map[string]bool{}}
	t.mu.Lock()
	for _, p := range t.parts {
		if target := p.target.Topic; target != "" {
			targetOf[p.source.Topic] = target
			a.Reports[target] = a.Reports[target] || p.source.Partition == 0
		}
	}
	t.mu.Unlock()
	for _, source := range slices.Sorted(maps.Keys(targetOf)) {
		a.Groups[targetOf[source]] = append(a.Groups[targetOf[source]], source)
	}
	return a
}

// has reports whether a partition is in the table. That includes a partition that is being drained after Offline.
func (t *partitionTable) has(source route.Partition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.parts[source] != nil
}

// activeLocked lists the running partitions whose lanes are not idle. Frequent checks use it, so that their cost does
// not grow with the number of idle partitions.
func (t *partitionTable) activeLocked() []*partition {
	lanes := t.activeLanes()
	parts := make([]*partition, 0, len(lanes))
	for _, lane := range lanes {
		if p := t.parts[lane.Source()]; p != nil && p.lane == lane && p.state == running {
			parts = append(parts, p)
		}
	}
	return parts
}

// ackedOffsetLocked returns the acknowledged source offset of a partition. It returns 0 if the partition is not running
// or is reading a topic with a different topic ID.
func (t *partitionTable) ackedOffsetLocked(source route.Partition, id route.TopicID) route.Offset {
	if p := t.parts[source]; p != nil && p.lane != nil {
		// With another topic ID, the topic was recreated, and nothing is copied yet.
		if s := p.lane.Status(); !s.SourceTopicID.Differs(id) {
			return s.Acked
		}
	}
	return 0
}

// setTargets records that the source topic of the partitions exists, and where they will be copied.
func (t *partitionTable) setTargets(topic *topicStart, targetOf func(route.Partition) route.Partition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range topic.parts {
		p.target = targetOf(p.source)
		p.sourceID = topic.Source.ID
		p.missingSince = time.Time{}
	}
}

// logIdentity returns the fetcher's state for detecting a recreated source topic on brokers without topic IDs. It
// returns nil if the checkpoint has a topic ID. For a partition that is already spilling to disk, it returns the
// existing state.
func (t *partitionTable) logIdentity(p *partition, at offsets.Checkpoint) *fetcher.LogIdentity {
	if !at.SourceTopicID.IsZero() {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if p.identity == nil {
		p.identity = fetcher.NewLogIdentity(at.SourceMarks)
	}
	return p.identity
}

func (t *partitionTable) spillOf(p *partition) *spill.Partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	return p.spill
}

// pausedLocked reports whether an operator has paused a partition.
func (t *partitionTable) pausedLocked(p route.Partition) bool {
	return t.settings[p.Topic].IsPaused(p.Partition) || t.settings[route.AllTopics].Paused
}

// mismatchLocked returns the config keys in which a topic's settings differ from those of the leader.
func (t *partitionTable) mismatchLocked(topic handler.Topic) []string {
	if t.disagreement == nil {
		return nil
	}
	return t.disagreement(topic)
}

// paddingHeld reports whether a partition must not be padded, because it is suspended or paused, or because its
// settings differ from those of the leader.
func (t *partitionTable) paddingHeld(source route.Partition) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.parts[source]
	mismatch := p != nil && len(p.mismatch) > 0
	return t.suspended || t.pausedLocked(source) || mismatch
}

// spillHeldLocked reports whether a partition must not be fetched to disk, because it is halted or paused.
func (t *partitionTable) spillHeldLocked(p *partition) bool {
	return p.state == halted || t.pausedLocked(p.source)
}

// updateSpillHoldLocked pauses or resumes a partition's fetching to disk, according to spillHeldLocked. Call it
// whenever the result of spillHeldLocked may have changed.
func (t *partitionTable) updateSpillHoldLocked(p *partition) {
	if p.spill != nil {
		p.spill.Hold(t.spillHeldLocked(p))
	}
}
