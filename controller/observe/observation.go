package observe

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/keys"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Topic describes a mirrored source topic.
type Topic struct {
	Target     string `json:"target"` // the name on the target; empty if it is not known yet
	Partitions int32  `json:"partitions"`
}

// TopicOf describes a promoted topic.
func TopicOf(record *topicstate.Promotion) Topic {
	return Topic{Target: record.Target, Partitions: int32(len(record.Partitions))}
}

// TargetsOf returns the known target topics, sorted.
func TargetsOf(topics map[string]Topic) (targets []string) {
	for _, topic := range topics {
		if topic.Target != "" {
			targets = append(targets, topic.Target)
		}
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}

// Search has the error or the progress of each search for foreign records that has failed or has not ended, by source
// partition. It can include topics that are not observed.
type Search map[route.Partition]string

// Observation is a snapshot of some topics: their status on the workers, their checkpoints, and their log offsets.
type Observation struct {
	Topics      map[string]Topic
	Partitions  []route.Partition // of the source, sorted
	Status      *status.Status
	StatusAt    time.Time                               // before the status was read
	Checkpoints map[route.Partition]*offsets.Checkpoint // must not be changed; see offsets.View
	Route       offsets.Route
	Promotions  *topicstate.Table // from before the logs were read
	Gaps        map[string][]offsets.Gap
	// Keys has the compacted partitions that are suspect, or whose keys differ.
	Keys map[route.Partition]keys.Verdict
	// UnprovenKeys also has the partitions that would be suspect if their topic were compacted.
	UnprovenKeys map[route.Partition]bool
	// Compacted has the source topics that are known to be compacted.
	Compacted map[string]bool

	Source, Target *logscan.Snapshot
	// Replacement is set if another cluster is at the source's address. The source then counts as unreachable.
	Replacement *logscan.Snapshot
	Filled      bool // see boundary.Cluster
	// StartsNotCompared has an error for each partition of which it is unknown whether DeletedOnTarget is a loss.
	StartsNotCompared map[route.Partition]error
	Search            Search
	// AddsPartitions is true if the workers add the partitions that a target topic lacks.
	AddsPartitions bool
	// IntendedReplicas has the replication factor that the operator has chosen for the copy of a source topic, if there is one.
	// It may omit the topics whose copies have as many replicas as they have.
	IntendedReplicas map[string]int
	// Fillers has an error for each unfinished copy that may have filler records. Only Observer.WithFillers sets it.
	Fillers map[route.Partition]error
	// Groups is the result of a round of group sync. It is nil if group sync is off. Only WithGroups sets it.
	Groups *groupsync.Status
}

// Without returns the observation of the other topics. Topics and Partitions are always copies, because callers change them.
func (o *Observation) Without(topics map[string]bool) *Observation {
	next := *o
	next.Topics = maps.Clone(o.Topics)
	maps.DeleteFunc(next.Topics, func(name string, _ Topic) bool { return topics[name] })
	next.Partitions = slices.DeleteFunc(slices.Clone(o.Partitions), func(p route.Partition) bool { return topics[p.Topic] })
	return &next
}

// WithStatus returns a copy that has a status of the workers.
func (o *Observation) WithStatus(verdict *status.Status, at time.Time) *Observation {
	next := *o
	next.Status = verdict
	next.StatusAt = at
	return &next
}

// WithGroups returns a copy that has a result of group sync.
func (o *Observation) WithGroups(synced *groupsync.Status) *Observation {
	next := *o
	next.Groups = synced
	return &next
}

// WithGaps returns a copy that has newer known gaps.
func (o *Observation) WithGaps(known map[string][]offsets.Gap) *Observation {
	next := *o
	next.Gaps = known
	return &next
}

// WithSealed returns a copy that has the checkpoints of fenced partitions.
func (o *Observation) WithSealed(parts []boundary.CutPartition) *Observation {
	next := *o
	next.Checkpoints = maps.Collect(maps.All(o.Checkpoints))
	for i := range parts {
		next.Checkpoints[parts[i].Checkpoint.Partition] = new(parts[i].Checkpoint)
	}
	return &next
}

// WithoutSource returns what the observation would be if the source were lost.
func (o *Observation) WithoutSource() *Observation {
	next := *o
	next.Source = &logscan.Snapshot{Err: ErrNotRead}
	return &next
}

// SourceResponds reports whether the source is known to be alive, even if it could not be read.
func (o *Observation) SourceResponds() bool {
	return o.Source.Err == nil || errclass.Rejected(o.Source.Err) || o.Status.SourceIsAlive()
}

// Unread returns the topics that have a partition whose offsets one of the clusters has failed to return.
func (o *Observation) Unread() map[string]bool {
	unread := map[string]bool{}
	for _, p := range o.Partitions {
		if cmp.Or(o.Source.Err, o.Target.Err, o.Source.Offline(p), o.Target.Offline(o.TargetOf(p))) != nil {
			unread[p.Topic] = true
		}
	}
	return unread
}

// WithReplacement returns a copy in which the cluster at the source's address is the source, whatever its ID.
func (o *Observation) WithReplacement() *Observation {
	next := *o
	next.Source = cmp.Or(o.Replacement, o.Source)
	return &next
}

// Names returns the source topics, sorted.
func (o *Observation) Names() []string { return slices.Sorted(maps.Keys(o.Topics)) }

// Selects reports whether a source topic is observed.
func (o *Observation) Selects(topic string) bool {
	_, selected := o.Topics[topic]
	return selected
}

// Reported returns the status of a partition.
func (o *Observation) Reported(p route.Partition) *status.Partition { return StatusOf(o.Status, p) }

// CompleteUntil returns, for each partition for which it is known, a time before which all records are mirrored.
func (o *Observation) CompleteUntil() map[route.Partition]time.Time {
	times := map[route.Partition]time.Time{}
	for _, p := range o.Partitions {
		if until, known := o.Status.CompleteUntil(p); known {
			times[p] = until
		}
	}
	return times
}

// RecoveryPoint returns a time before which the target has every record of a topic, or the zero time. proven is the result of
// an earlier observation, or zero.
//
// The checkpoints were read after StatusAt and before the logs. If they are at the log end offsets of the source, the target
// therefore has every record from before StatusAt.
func (o *Observation) RecoveryPoint(topic string, proven time.Time) time.Time {
	count := o.Topics[topic].Partitions
	drained := o.Source.Err == nil && len(o.Source.Topics[topic].Partitions) == int(count)
	for n := range count {
		p := route.Partition{Topic: topic, Partition: n}
		checkpoint, started := o.Started(p)
		if o.LogChanged(p) {
			return time.Time{}
		}
		log := o.Source.Of(p)
		drained = drained && started && log.Err == nil && checkpoint.SourceOffset == log.End
	}

	if o.Status.VoidsProofs(topic) {
		return time.Time{}
	}
	if drained {
		proven = status.Latest(proven, status.RoundDown(o.StatusAt))
	}
	return status.Latest(proven, o.Status.RecoveryPointOf(topic))
}

// Started returns the checkpoint of a partition, and whether it has a source offset.
func (o *Observation) Started(p route.Partition) (offsets.Checkpoint, bool) {
	if c := o.Checkpoints[p]; c != nil {
		return *c, c.SourceOffset >= 0
	}
	return offsets.Checkpoint{}, false
}

// CheckpointOf returns the checkpoint of a partition, which has no offsets if none is stored or readable.
func (o *Observation) CheckpointOf(p route.Partition) offsets.Checkpoint {
	if c, stored := o.Checkpoints[p]; stored {
		return *c
	}
	return offsets.NotStarted(p)
}

// TargetOf returns the target partition of a source partition.
func (o *Observation) TargetOf(p route.Partition) route.Partition {
	return route.Partition{Topic: o.Topics[p.Topic].Target, Partition: p.Partition}
}

// TargetLost reports whether the target may lack records before the checkpoint of a partition. It also reads the
// target's offsets, because the worker may have stopped, or may not have noticed the loss yet.
func (o *Observation) TargetLost(p route.Partition) bool {
	c, started := o.Started(p)
	fit := c.Fit(offsets.LogState{}, o.Target.StateOf(o.TargetOf(p))) // a change of the source loses no copied record
	reported := o.Status.Partitions.Find(p)
	return reported != nil && reported.TargetLost() || c.LostOffsets > 0 || started && fit.Target != offsets.LogUnchanged
}

// LogChanged reports whether the checkpoint of a partition no longer fits the log of either cluster.
func (o *Observation) LogChanged(p route.Partition) bool {
	c, started := o.Started(p)
	return o.TargetLost(p) || started && c.Fit(o.Source.StateOf(p), offsets.LogState{}).Source != offsets.LogUnchanged
}

// DeletedOnTarget returns the offsets that the source still has, and whose copies lie before the log start offset of the
// target. The range is empty if there are none. known is false if a log was not read, or was replaced.
//
// A truncation leaves the earlier entries of the offset map valid, and the partition can stay halted until a failover. A
// truncated log can therefore show a deletion. It cannot show that there is none, because it may have lost all records.
func (o *Observation) DeletedOnTarget(p route.Partition) (deleted offsets.Gap, known bool) {
	checkpoint, started := o.Started(p)
	to := o.TargetOf(p)
	source := o.Source.Of(p)
	target := o.Target.Of(to)
	fit := checkpoint.Fit(o.Source.StateOf(p), o.Target.StateOf(to))
	replaced := fit.Source == offsets.LogReplaced || fit.Target == offsets.LogReplaced
	if !started || source.Err != nil || target.Err != nil || replaced {
		return deleted, false
	}
	intact := fit == offsets.Fit{}
	if target.Start <= 0 {
		return deleted, intact
	}

	copied := checkpoint.CopiedBefore(target.Start)
	deleted = offsets.Gap{
		Kind:      offsets.GapDeleted,
		TopicID:   checkpoint.SourceTopicID,
		Partition: p.Partition,
		From:      max(copied.From, source.Start),
		To:        min(copied.To, source.End),
	}
	return deleted, intact || deleted.From < deleted.To
}

// Cut describes a partition for package boundary.
func (o *Observation) Cut(p route.Partition) boundary.CutPartition {
	return boundary.CutPartition{
		Checkpoint: o.CheckpointOf(p),
		Target:     o.TargetOf(p),
		Returned:   o.Promotions.Returned[p.Topic],
	}
}

// OpenTransactions returns the last stable offsets of the source partitions that have an open transaction.
func (o *Observation) OpenTransactions() map[route.Partition]route.Offset {
	open := map[route.Partition]route.Offset{}
	for _, p := range o.Partitions {
		if log := o.Source.Of(p); log.Err == nil && log.LastStable < log.End {
			open[p] = log.LastStable
		}
	}
	return open
}

// IfPromoted returns the records that would be stored if the topics were promoted now, without their plan.
func (o *Observation) IfPromoted() map[string]*topicstate.Promotion {
	all := make(map[string]*topicstate.Promotion, len(o.Topics))
	for name, topic := range o.Topics {
		all[name] = &topicstate.Promotion{Target: topic.Target, RecoveryPoint: o.RecoveryPoint(name, time.Time{})}
	}
	for _, p := range o.Partitions {
		record := all[p.Topic]
		record.Partitions = append(record.Partitions, o.cutoverOffsets(p))
		record.SourceID = cmp.Or(record.SourceID, o.CheckpointOf(p).SourceTopicID)
		record.TargetID = cmp.Or(record.TargetID, o.CheckpointOf(p).TargetTopicID)
	}
	return all
}

// cutoverOffsets returns the cutover offsets that follow from the checkpoint of a partition.
func (o *Observation) cutoverOffsets(p route.Partition) topicstate.Offsets {
	cut := topicstate.Offsets{End: o.Reported(p).SourceEnd}
	if checkpoint, started := o.Started(p); started {
		cut.Source = checkpoint.SourceOffset
		cut.Target = checkpoint.TargetOffset
	}
	if log := o.Source.Of(p); log.Err == nil {
		cut.End = log.End
		sameSource := o.CheckpointOf(p).Fit(o.Source.StateOf(p), offsets.LogState{}).Source == offsets.LogUnchanged
		cut.Measured = sameSource && !o.TargetLost(p) && o.StartsNotCompared[p] == nil
	}
	return cut
}

// StatusOf returns the status of a partition. Everything is unknown for a partition that is not part of the assignment.
func StatusOf(s *status.Status, p route.Partition) *status.Partition {
	if found := s.Partitions.Find(p); found != nil {
		return found
	}
	return new(status.UnknownPartition(p))
}

// Sending reports whether a worker has started a partition, and sends the records that it holds. A partition that is
// degraded, for example by an outage of the source, still does that.
func Sending(p *status.Partition) bool {
	return p.State == status.StateMirroring || p.State == status.StateDegraded && p.Acked >= 0
}

// GroupsIn returns the parts of the groups that concern some topics. synced is nil if group sync is off.
func GroupsIn(synced *groupsync.Status, selected func(topic string) bool) (all []groupsync.Group) {
	for i := 0; synced != nil && i < len(synced.Groups); i++ {
		if part, relevant := synced.Groups[i].In(selected); relevant {
			all = append(all, part)
		}
	}
	return all
}
