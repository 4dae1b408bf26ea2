package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Reversal states how the opposite direction copies each topic.
type Reversal struct {
	// Measurement has the topics that continue at their cutover offsets. Its logs also cover the other topics.
	*gaps.Measurement

	// InFull holds the topics that are copied from their start, or that the target has deleted.
	InFull map[string]observe.Topic
}

// Without returns the reversal of the other topics.
func (r *Reversal) Without(topics map[string]bool) *Reversal {
	inFull := maps.Clone(r.InFull)
	maps.DeleteFunc(inFull, func(name string, _ observe.Topic) bool { return topics[name] })
	return &Reversal{Measurement: r.Measurement.Without(topics), InFull: inFull}
}

// SeedOf returns the first checkpoint of the opposite direction for a partition that has a boundary, and whether the
// partition exists on the target.
func (r *Reversal) SeedOf(p route.Partition) (seed offsets.Checkpoint, exists bool) {
	at := r.Boundaries[p]
	to := r.TargetOf(p)
	seed = at.ReverseSeed(to, r.Target.Of(to).Start, r.Source.Of(p).End)

	// The opposite direction compares the keys, unless they were equal at the cutover and it omits no record.
	cut := &at.Checkpoint
	proven := !r.UnprovenKeys[p] && cut.Continuity == r.CheckpointOf(p).Continuity
	seamless := seed.SourceOffset == cut.TargetOffset && seed.TargetOffset == cut.SourceOffset && !at.Inexact
	from := route.OffsetPair{Source: seed.SourceOffset, Target: seed.TargetOffset}
	seed.Continuity = cut.Continuity.Reversed(from, proven && seamless)
	seed.Continuity.Partitions = r.firstCompletePartition(p.Topic)
	return seed, r.Target.Of(to).Err == nil
}

// firstCompletePartition returns the number from which all partitions on the target have no cutover offsets and still
// start at offset 0. The opposite direction treats them as added partitions, so a deletion before their start becomes a
// known gap.
func (r *Reversal) firstCompletePartition(name string) int32 {
	record := r.Promoted[name]
	last := route.Partition{Topic: record.Target, Partition: int32(len(r.Target.Topics[record.Target].Partitions)) - 1}
	for int(last.Partition) >= len(record.Partitions) && r.Target.Of(last).Err == nil && r.Target.Of(last).Start == 0 {
		last.Partition--
	}
	return last.Partition + 1
}

// LateStarts returns the log start offsets of the target partitions that begin after their cutover offsets.
func (r *Reversal) LateStarts() map[route.Partition]route.Offset {
	starts := map[route.Partition]route.Offset{}
	for name, topic := range r.Topics {
		for _, gap := range r.deletedSinceCutover(name) {
			starts[route.Partition{Topic: topic.Target, Partition: gap.Partition}] = gap.To
		}
	}
	return starts
}

// deletedSinceCutover returns the ranges of a topic that the target has deleted before they could be copied. Applications
// also write to the partitions that only the target has, although those have no cutover offsets. Their range
// starts at offset 0, so it includes any records that were deleted before the cutover.
func (r *Reversal) deletedSinceCutover(name string) (deleted []offsets.Gap) {
	record := r.Promoted[name]
	for _, to := range r.Target.Partitions(record.Target) {
		gap := offsets.Gap{
			Kind:      offsets.GapTruncated,
			OnTarget:  true,
			TopicID:   r.Target.Topics[to.Topic].ID,
			Partition: to.Partition,
			To:        r.Target.Of(to).Start,
		}
		if int(to.Partition) < len(record.Partitions) {
			cut := r.Boundaries[route.Partition{Topic: name, Partition: to.Partition}].Checkpoint
			gap.From = cut.TargetOffset
			gap.TopicID = cut.TargetTopicID
		}
		if r.Target.Of(to).Err == nil && gap.From < gap.To {
			deleted = append(deleted, gap)
		}
	}
	return deleted
}

// Reversible checks that the topics can be mirrored back without a rebuild. It skips the topics in rebuilt.
func Reversible(measured *gaps.Measurement, rebuilt map[string]bool) (*Reversal, finding.Set) {
	var found finding.Set
	inFull := map[string]observe.Topic{}
	omitted := map[string]bool{}
	for _, name := range measured.Names() {
		topic := measured.Topics[name]
		record := measured.Promoted[name]
		continues := false
		switch {
		case measured.Target.Missing(route.Partition{Topic: topic.Target}):
			inFull[name] = topic
			found.AddTopic(finding.Of(status.TopicMissing), name, "")
		case rebuilt[name] || record == nil && measured.Source.Empty(name):
			inFull[name] = topic
		case record == nil || measured.SourceRecreated(name):
			found.AddTopic(finding.Of(status.TopicRecreated), name, "on {source}")
		case measured.Target.Recreated(topic.Target, record.TargetID):
			continues = true
			found.AddTopic(finding.Of(status.TopicRecreated).In(status.CaseOnTarget), name,
				"on {target}, so its records would follow those of the old topic on {source}")
		default:
			continues = true
		}
		omitted[name] = !continues
	}
	return &Reversal{Measurement: measured.Without(omitted), InFull: inFull}, found
}

// Seeds checks the partitions that continue at their cutover offsets. It also returns the ranges that the target has
// deleted before they could be copied, as accepted gaps by source topic. purged holds the target partitions whose
// application has deleted such a range itself.
func Seeds(
	reversal *Reversal, purged map[route.Partition]bool, now time.Time,
) (deleted map[string][]offsets.Gap, found finding.Set) {
	for _, partition := range reversal.Partitions {
		seed, exists := reversal.SeedOf(partition)
		if seed.Partition.Partition != partition.Partition {
			found.AddPartition(finding.Of(status.FailbackImpossible), partition,
				"it was mirrored to a partition with another number")
		}
		if !exists || !reversal.Filled {
			continue
		}
		if shifts := seedShifts(&seed, reversal.Target.Of(seed.Partition).Start); shifts != "" {
			found.AddPartition(finding.Of(status.OffsetsDiffer), partition, shifts)
		}
	}

	deleted = map[string][]offsets.Gap{}
	for _, name := range reversal.Names() {
		for _, gap := range reversal.deletedSinceCutover(name) {
			if purged[route.Partition{Topic: reversal.Topics[name].Target, Partition: gap.Partition}] {
				continue
			}
			gap.At = now
			gap.Accepted = now
			deleted[name] = append(deleted[name], gap)
			found.AddPartition(finding.Of(status.LogTruncated),
				route.Partition{Topic: name, Partition: gap.Partition}, fmt.Sprintf("offsets %d to %d", gap.From, gap.To-1))
		}
	}
	return deleted, found
}

// PartitionsToAdd announces what the opposite direction does with topics that have fewer partitions on the source.
func PartitionsToAdd(observed *observe.Observation, addsPartitions bool) (found finding.Set) {
	code := status.PartitionsMissing
	if addsPartitions {
		code = status.PartitionsAdded
	}
	for _, name := range observed.Names() {
		have := len(observed.Source.Partitions(name))
		if saved := observed.Promotions.Rebuilt(name); saved != nil && observed.Source.Recreated(name, saved.ID) {
			have = int(saved.Partitions)
		}
		if want := len(observed.Target.Partitions(observed.Topics[name].Target)); 0 < have && have < want {
			found.AddTopic(finding.Of(code), name, fmt.Sprintf("from %d to %d on {source}", have, want))
		}
	}
	return found
}

// Abandoned is like Quiet, for a source that the applications have left. No producer may be left to end a transaction, so
// the finding has the command that aborts it.
func Abandoned(observed *observe.Observation, growing map[route.Partition]bool) finding.Set {
	found := stillWritten(observed, growing)
	for _, p := range slices.SortedFunc(maps.Keys(observed.OpenTransactions()), route.Partition.Compare) {
		found.AddPartition(finding.Of(status.OpenTransaction), p, observed.Source.DescribeOpenTransaction(p))
	}
	return found
}

// OldSourceFacts is what OldSource needs to know apart from the logs.
type OldSourceFacts struct {
	AllPromoted   bool // the direction mirrors no topic
	OppositeKnown bool // this process leads the opposite direction
	// PromotedBack holds the topics that the opposite direction has promoted since, so that applications use the source.
	PromotedBack map[string]bool
	// Unreadable holds the errors of the search for records of applications, by source partition.
	Unreadable map[route.Partition]error
}

// OldSource checks that the source is only the standby of the topics that a failback rebuilds.
func OldSource(measured *gaps.Measurement, rebuild *Rebuild, facts OldSourceFacts) (found finding.Set) {
	if measured.Replacement != nil && !facts.AllPromoted {
		reason := finding.Of(status.NotPromoted).In(status.CaseStillMirrored)
		found.Add(reason, "{source} was replaced, but the route still mirrors topics from it")
	}
	impossible := finding.Of(status.FailbackImpossible)
	for _, name := range rebuild.Names() {
		record := measured.Promotions.Promoted[name]
		unread := record != nil && len(record.AbandonedTails()) > 0 && !record.Rebuilt.Deleted()
		if unread && measured.Source.Recreated(name, record.SourceID) {
			found.AddTopic(finding.Of(status.StrandedUnrecoverable), name, "")
		}
		switch {
		case facts.PromotedBack[name]:
			found.AddTopic(impossible, name, "it was promoted to {source} in the meantime")
		case !rebuild.Deletes(name):
			continue
		case record == nil || record.Phase == topicstate.Mirrored && !facts.OppositeKnown:
			found.AddTopic(impossible, name,
				"{source} may have newer records than {target}; delete the topic on {source} if that is wrong")
		}

		for _, p := range measured.Source.Partitions(name) {
			// A rebuild needs no cutover offsets, and Abandoned reports the transaction that hides them.
			if cause := cmp.Or(facts.Unreadable[p], measured.Failed[p]); cause != nil && !measured.Hanging(p) {
				found.AddPartition(finding.Of(status.LogsNotCompared), p, cause.Error())
			}
		}
	}
	return found
}
