package topics

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// MaxPerRequest limits the topics of one admin request. An Admin runs one call at a time, so a long call would delay
	// the partitions that are starting.
	MaxPerRequest = 500

	maxMessageBytes = "max.message.bytes"
	timestampType   = "message.timestamp.type"
)

// watchedConfigs are the configs that decide which batches a target topic accepts and how it stores them.
func watchedConfigs() []string {
	return []string{timestampType, "cleanup.policy", "compression.type", maxMessageBytes, "segment.bytes"}
}

// Snapshot is a target topic at one time. It is immutable.
type Snapshot struct {
	ID         route.TopicID
	Partitions int32
	Configs    map[string]string // nil if they could not be read
}

// NewSnapshot returns the snapshot of a topic.
func NewSnapshot(t wire.TopicMetadata, configs map[string]string) Snapshot {
	return Snapshot{ID: t.ID, Partitions: int32(len(t.Partitions)), Configs: configs}
}

// KeepsTimestamps reports whether the topic keeps the producers' timestamps (CreateTime).
func (s Snapshot) KeepsTimestamps() bool { return s.Configs[timestampType] != "LogAppendTime" }

// BatchLimit returns the size of the largest batch that the topic accepts, in bytes, or 0 if it is unknown.
func (s Snapshot) BatchLimit() (limit int) {
	for _, key := range []string{maxMessageBytes, "segment.bytes"} {
		if n, err := strconv.Atoi(s.Configs[key]); err == nil && n > 0 && (limit == 0 || n < limit) {
			limit = n
		}
	}
	return limit
}

// cachedTopic is the last known state of a target topic. It is kept when partitions restart, so that a change is
// reported only once. It is removed with the topic's last partition, because a cutover then changes the topic.
type cachedTopic struct {
	last     Snapshot
	raisedTo string // the max.message.bytes value that RaiseLimit set; that change is not reported again
}

// Track returns the snapshot of a pair's target topic, and caches it for ReportChanges until Untrack has been called for
// all tracked source partitions. If the topic already has a cached snapshot, that snapshot is kept. Otherwise
// ReportChanges would miss the changes since its last call.
func (m *Manager) Track(p *Pair, source route.Partition) Snapshot {
	now := NewSnapshot(p.Target, p.Configs)
	target := p.Mapping.Target
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tracked[source] != target {
		m.untrackLocked(source)
		m.tracked[source] = target
		m.trackedCounts[target]++
	}
	if cached := m.cache[target]; cached == nil || cached.last.ID != now.ID {
		m.cache[target] = &cachedTopic{last: now}
	}
	return now
}

// Untrack ends Track for a source partition that the worker no longer owns. The partition need not be tracked.
func (m *Manager) Untrack(source route.Partition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.untrackLocked(source)
}

func (m *Manager) untrackLocked(source route.Partition) {
	target, tracked := m.tracked[source]
	if !tracked {
		return
	}
	delete(m.tracked, source)
	m.trackedCounts[target]--
	if m.trackedCounts[target] == 0 {
		delete(m.trackedCounts, target)
		delete(m.cache, target)
	}
}

// WatchedConfigs reads the target topic configs that a Snapshot contains. It omits the topics that cannot be read.
func (m *Manager) WatchedConfigs(ctx context.Context, targets []string) map[string]map[string]string {
	configs, _ := m.describeTargets(ctx, targets)
	return configs
}

// describeTargets reads the configs that a Snapshot contains, and those that the ConflictMonitor compares. The two periodic
// checks can therefore share their requests.
func (m *Manager) describeTargets(ctx context.Context, targets []string) (map[string]map[string]string, map[string]error) {
	names := slices.Concat(watchedConfigs(), m.cfg.Policy.Keys())
	slices.Sort(names)
	return m.deps.TargetAdmin.DescribeTopicConfigs(ctx, slices.Compact(names), targets...)
}

// ReportChanges emits an event if a target topic differs from its cached snapshot. sources must not be empty.
func (m *Manager) ReportChanges(ctx context.Context, target string, sources []string, now Snapshot) {
	changed, before := m.updateCache(target, now)
	changedKeys := slices.DeleteFunc(watchedConfigs(), func(key string) bool { return changed[key] == "" })
	var changes []string
	for _, key := range m.withoutSynced(ctx, target, sources, now, changedKeys) {
		changes = append(changes, fmt.Sprintf("%s is %s instead of %s", key, now.Configs[key], changed[key]))
	}
	if now.Partitions > before && !m.grewWithSource(ctx, sources, now.Partitions) {
		changes = append(changes, fmt.Sprintf("%d partitions instead of %d", now.Partitions, before))
	}
	if len(changes) > 0 {
		m.deps.Events.Emit(events.Event{
			Type:     events.TargetChanged,
			Severity: events.Warning,
			Topic:    sources[0],
			Message:  "the target topic was changed",
			Reason:   "topic " + target + ": " + strings.Join(changes, "; "),
		})
	}
}

// updateCache returns the previous values of the configs that have changed, and the previous number of partitions.
func (m *Manager) updateCache(target string, now Snapshot) (changes map[string]string, partitions int32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	cached := m.cache[target]
	if cached == nil || cached.last.ID.Differs(now.ID) {
		// A recreated topic is reported separately, as an error of its partitions.
		return nil, now.Partitions
	}

	was := cached.last
	now.Partitions = max(now.Partitions, was.Partitions) // topics do not shrink, but a broker may have stale metadata
	if now.Configs == nil {
		now.Configs = was.Configs
	}
	cached.last = now
	changes = map[string]string{}
	for _, key := range watchedConfigs() {
		from := was.Configs[key]
		to := now.Configs[key]
		switch {
		case from == "" || from == to:
		case key == maxMessageBytes && to == cached.raisedTo:
			cached.raisedTo = ""
		default:
			changes[key] = from
		}
	}
	return changes, was.Partitions
}

// grewWithSource reports whether a target topic has more partitions only because this route added them to match the
// source topic.
func (m *Manager) grewWithSource(ctx context.Context, sources []string, partitions int32) bool {
	if !m.cfg.AddPartitions {
		return false
	}
	meta, err := m.deps.Source.Metadata(ctx, sources...)
	return err == nil && slices.ContainsFunc(sources, func(s string) bool {
		return len(meta.Topics[s].Partitions) >= int(partitions)
	})
}

// limitFor returns the max.message.bytes that a batch needs. It rounds up to whole MiB, so that the limit is not raised
// again for each slightly larger record.
func limitFor(batchBytes int) string {
	const step = 1 << 20
	return strconv.Itoa((batchBytes + step - 1) / step * step)
}

// RaiseLimit raises the max.message.bytes of a target topic that has rejected a batch from the given source partition.
// It does nothing if the current limit is unknown or is not the reason for the rejection.
func (m *Manager) RaiseLimit(ctx context.Context, target string, now Snapshot, source route.Partition, batchBytes int) {
	limit, err := strconv.Atoi(now.Configs[maxMessageBytes])
	if err != nil || batchBytes <= limit {
		return
	}
	raised := limitFor(batchBytes)
	m.mu.Lock()
	if cached := m.cache[target]; cached != nil {
		cached.raisedTo = raised
	}
	m.mu.Unlock()
	if err := m.deps.TargetAdmin.SetTopicConfig(ctx, target, maxMessageBytes, raised); err != nil {
		m.deps.Log.Warn("failed to raise the target topic's size limit",
			"topic", target, "max_message_bytes", raised, "error", err)
		return
	}
	m.deps.Events.Emit(events.Of(source, events.TargetChanged, events.Warning,
		"the target topic's max.message.bytes was raised").
		Because(fmt.Sprintf("topic %s: the limit is now %s (previously %d), so that a batch of %d bytes fits",
			target, raised, limit, batchBytes)))
}
