package groupsync

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A topic is stopped if it was promoted or removed. Group sync does not sync the offsets of such a topic. But if a
// mirrored topic has the same target topic, one committed offset on the target covers the records of both. Even the
// topics of one cutover stop at different times.

const reasonStopped = "the target partition also has the records of a promoted or removed topic that the group reads"

// stoppedTopic is a stopped topic that shares its target topic with a topic of the round.
type stoppedTopic struct {
	target      string
	checkpoints map[route.Partition]offsets.Checkpoint
}

// isStopped reports whether the round does not translate the offsets that a group has in a topic.
func (r *round) isStopped(group, topic string) bool {
	_, mirrored := r.topics[topic]
	return !mirrored || r.ignores(group, topic)
}

// sourceTopics returns the topics that the group is known to read on the source, including the promoted topics.
func (m *memory) sourceTopics() map[string]bool {
	topics := map[string]bool{}
	for source := range m.commits {
		topics[source.Topic] = true
	}
	for source := range m.ignored {
		topics[source.Topic] = true
	}
	for _, topic := range m.assigned {
		topics[topic] = true
	}
	return topics
}

// stoppedReader finds the stopped topics of one round, and reads their checkpoints.
type stoppedReader struct {
	mirror      Mirror
	loadTimeout time.Duration
	loadFailed  bool // the round has failed to read the checkpoints of the mirrored topics

	names     []string // the groups of the round, sorted
	groups    map[string]*memory
	topics    map[string]Topic // the mirrored topics of the round
	target    *side
	isStopped func(group, topic string) bool
}

// newStoppedReader returns the reader for a round. Call it after round.remember.
func newStoppedReader(r *round) *stoppedReader {
	return &stoppedReader{
		mirror:      r.deps.Mirror,
		loadTimeout: r.cfg.LoadTimeout,
		loadFailed:  r.loadErr != nil,
		names:       r.names,
		groups:      r.term.groups,
		topics:      r.topics,
		target:      &r.target,
		isStopped:   r.isStopped,
	}
}

// targets returns the target topics of the stopped topics that the groups read. The sync records have priority,
// because the mapping of a topic may have been removed with the topic.
func (r *stoppedReader) targets() map[string]string {
	targets := map[string]string{}
	stopped := map[string]bool{}
	for _, name := range r.names {
		group := r.groups[name]
		for topic := range group.sourceTopics() {
			if r.isStopped(name, topic) {
				stopped[topic] = true
			}
		}
		r.addRecordedTargets(targets, name, group.written)
		r.addRecordedTargets(targets, name, r.target.syncRecords[name])
	}
	for name, topic := range r.mirror.Topics(slices.Collect(maps.Keys(stopped)), stopped) {
		if targets[name] == "" && topic.Target != "" {
			targets[name] = topic.Target
		}
	}
	return targets
}

// addRecordedTargets adds the stopped topics that a sync record names together with another topic.
func (r *stoppedReader) addRecordedTargets(targets map[string]string, group string, records syncRecords) {
	for target, record := range records {
		for _, source := range record.sources {
			topic := source.partition.Topic
			isOther := func(other sourceOffset) bool { return other.partition.Topic != topic }
			if r.isStopped(group, topic) && slices.ContainsFunc(record.sources, isOther) {
				targets[topic] = target.Topic
			}
		}
	}
}

// read returns the stopped topics by name. It does no I/O unless a target topic is shared.
func (r *stoppedReader) read(ctx context.Context) map[string]*stoppedTopic {
	byTarget := map[string][]string{}
	for name, topic := range r.topics {
		byTarget[topic.Target] = append(byTarget[topic.Target], name)
	}
	stopped := map[string]*stoppedTopic{}
	for name, target := range r.targets() {
		if slices.ContainsFunc(byTarget[target], func(other string) bool { return other != name }) {
			stopped[name] = &stoppedTopic{target: target, checkpoints: map[route.Partition]offsets.Checkpoint{}}
		}
	}
	if len(stopped) == 0 || r.loadFailed {
		return stopped
	}

	ctx, cancel := context.WithTimeout(ctx, r.loadTimeout)
	defer cancel()
	var parts []route.Partition
	for _, source := range r.mirror.Started(ctx) {
		if stopped[source.Topic] != nil {
			parts = append(parts, source)
		}
	}
	stored, _ := r.mirror.Load(ctx, parts) // without a checkpoint, a partition of a sync record counts as unread
	for _, source := range parts {
		topic := stopped[source.Topic]
		checkpoint, found := stored[source]
		fit := checkpoint.Fit(offsets.LogState{}, offsets.LogState{TopicID: r.target.topics[topic.target].ID})
		if found && !checkpoint.Foreign && checkpoint.SourceOffset >= 0 && fit.Target != offsets.LogReplaced {
			topic.checkpoints[source] = checkpoint
		}
	}
	return stopped
}

// stoppedProgress describes how far a group has read the copies of one stopped topic in a target partition.
type stoppedProgress struct {
	unread   bool         // the group may not have read all copies
	next     route.Offset // the group has read all copies below this offset
	furthest route.Offset // the group repeats copies if it starts below this offset
}

// progress translates the offsets of a group in the source partitions of one target partition.
func (t *stoppedTopic) progress(sources []sourceOffset, target route.Partition) stoppedProgress {
	var furthest route.Offset
	var unread []route.Offset
	for _, source := range sources {
		checkpoint, found := t.checkpoints[source.partition]
		if !found || checkpoint.TargetPartition() != target.Partition {
			unread = append(unread, 0)
			continue
		}
		offset := checkpoint.Translate(max(0, source.offset)).Offset
		furthest = max(furthest, offset)
		if offset < checkpoint.TargetOffset && source.offset < checkpoint.SourceOffset {
			unread = append(unread, offset)
		}
	}
	if len(unread) == 0 {
		return stoppedProgress{next: furthest, furthest: furthest}
	}
	return stoppedProgress{unread: true, next: slices.Min(unread), furthest: furthest}
}

// stoppedSources returns the partitions of a stopped topic that were copied to a target partition, with the group's last
// known offsets. The result is empty if the group does not read the topic.
func (p *plan) stoppedSources(topic string, target route.Partition, facts *situation) []sourceOffset {
	reads := p.memory.sourceTopics()[topic]
	found := map[route.Partition]sourceOffset{}
	for partition, checkpoint := range p.stopped[topic].checkpoints {
		if !reads || checkpoint.TargetPartition() != target.Partition {
			continue
		}
		source := sourceOffset{partition: partition, offset: route.NoOffset, topicID: topicDigest(checkpoint.SourceTopicID)}
		if committed, exists := p.memory.ignored[partition]; exists {
			source.offset = committed.Offset
		}
		found[partition] = source
	}

	// The source offsets of a promoted topic expire, while the group still needs the records on the target.
	written := facts.lastWritten
	if written != nil && sameRoute(written, &facts.want) && (reads || p.stoppedByCutover(topic)) {
		for _, source := range written.sources {
			if source.partition.Topic == topic {
				found[source.partition] = source
			}
		}
	}

	sources := slices.Collect(maps.Values(found))
	for i := range sources {
		if committed, exists := p.memory.commits[sources[i].partition]; exists {
			sources[i].offset = committed.offset
		}
	}
	return sources
}

// stoppedByCutover reports whether applications may write the next records of a stopped topic to the target. A cutover
// stops a topic before it stores the promotion.
func (p *plan) stoppedByCutover(topic string) bool {
	return p.ignores(p.name, topic) || p.cutovers.Running[topic]
}

// holdForStoppedTopics lowers a translation to the first record that may be an unread record of a stopped topic. The
// partitions of that topic stay in the sync record, so a leader without the source knows them too.
func (p *plan) holdForStoppedTopics(
	translation offsets.Translation, sources []route.Partition, facts *situation,
) offsets.Translation {
	partition := p.partition(sources[0])
	var held []sourceOffset
	var furthest route.Offset
	limit := translation.Offset
	for name, topic := range p.stopped {
		if topic.target != partition.target.Topic || !p.isStopped(p.name, name) {
			continue
		}
		stopped := p.stoppedSources(name, partition.target, facts)
		progress := topic.progress(stopped, partition.target)
		if len(stopped) > 0 && (progress.unread || p.stoppedByCutover(name)) {
			held = append(held, stopped...)
			limit = min(limit, progress.next)
			furthest = max(furthest, progress.furthest)
		}
	}
	if len(held) == 0 {
		return translation
	}
	facts.want.sources = append(facts.want.sources, held...)
	slices.SortFunc(facts.want.sources, func(a, b sourceOffset) int { return a.partition.Compare(b.partition) })

	if !facts.force && (facts.written == nil || !rewound(facts.written, &facts.want)) {
		limit = max(limit, facts.current)
		furthest = max(furthest, facts.current)
	}
	limit = p.skipCopies(sources, max(limit, partition.targetLog.Start), translation.Offset)
	// A lower offset is not exact either, because the group would repeat records of the stopped topic.
	if furthest <= translation.Offset && translation.Offset <= limit {
		return translation
	}
	return offsets.Translation{Offset: min(translation.Offset, limit), Precision: offsets.Earlier, Reason: reasonStopped}
}

// skipCopies advances a target offset over the copies of some source partitions, until it has reached or passed end.
func (p *plan) skipCopies(sources []route.Partition, offset, end route.Offset) route.Offset {
	for offset < end {
		before := offset
		for _, source := range sources {
			offset = p.partition(source).checkpoint.NextForeign(offset)
		}
		if offset == before {
			break
		}
	}
	return offset
}
