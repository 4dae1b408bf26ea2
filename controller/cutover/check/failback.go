package check

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/controller/gaps"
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
	return at.ReverseSeed(to, r.Target.Of(to).Start, r.Source.Of(p).End), r.Target.Of(to).Err == nil
}

// LateStarts returns the log start offsets of the target partitions that begin after their cutover offsets.
func (r *Reversal) LateStarts() map[route.Partition]route.Offset {
	starts := map[route.Partition]route.Offset{}
	for _, p := range r.Partitions {
		if to := r.TargetOf(p); r.Boundaries[p].Checkpoint.TargetOffset < r.Target.Of(to).Start {
			starts[to] = r.Target.Of(to).Start
		}
	}
	return starts
}

// Deletes reports whether a rebuild deletes a topic on the source. The source keeps a topic that the target lacks.
func (r *Reversal) Deletes(name string) bool {
	return !r.Source.Empty(name) && !r.Target.Missing(route.Partition{Topic: r.InFull[name].Target})
}

// TopicsToDelete returns the topics that a rebuild has yet to delete, sorted.
func (r *Reversal) TopicsToDelete() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.InFull)), func(name string) bool { return !r.Deletes(name) })
}

// Reversible checks that each topic has a target topic of its own, and decides whether it is copied in full. mirrored
// holds the topics that the direction still mirrors. With allInFull, no topic continues at its cutover offsets.
func Reversible(measured *gaps.Measurement, mirrored map[string]observe.Topic, allInFull bool) (*Reversal, finding.Set) {
	sources := map[string]int{} // by target topic
	for name, topic := range mirrored {
		if measured.Promotions.Promoted[name] == nil {
			sources[topic.Target]++
		}
	}
	for _, record := range measured.Promotions.Promoted {
		sources[record.Target]++
	}

	var found finding.Set
	inFull := map[string]observe.Topic{}
	omitted := map[string]bool{}
	for _, name := range measured.Names() {
		topic := measured.Topics[name]
		record := measured.Promoted[name]
		if measured.Promotions.Promoted[name] == nil {
			found.AddTopic(finding.Warns.On(status.TopicCreatedOnTarget), name, "")
		}
		continues := false
		switch {
		case sources[topic.Target] > 1:
			found.AddTopic(finding.Fails.On(status.FailbackImpossible), name, "it shares its target topic with another topic")
		case measured.Target.Missing(route.Partition{Topic: topic.Target}):
			inFull[name] = topic
			found.AddTopic(finding.Warns.On(status.TopicMissing), name, "")
		case allInFull || record == nil && measured.Source.Empty(name):
			inFull[name] = topic
		case record == nil || measured.SourceRecreated(name):
			found.AddTopic(finding.Fails.On(status.TopicRecreated), name, "on {source}")
		case measured.Target.Recreated(topic.Target, record.TargetID):
			continues = true
			found.AddTopic(finding.Fails.On(status.TopicRecreated).UnlessAccepted(), name,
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
// application has deleted such a range itself. id is that of the direction.
func Seeds(
	reversal *Reversal, purged map[route.Partition]bool, id route.ID, now time.Time,
) (deleted map[string][]offsets.Gap, found finding.Set) {
	shifted := finding.Warns.On(status.OffsetsDiffer)
	if id.Direction == route.Forward { // a reverse direction is removed after its failback, so the remedy must not name it
		shifted = shifted.AboutRoute(id)
	}

	deleted = map[string][]offsets.Gap{}
	for _, partition := range reversal.Partitions {
		seed, exists := reversal.SeedOf(partition)
		if seed.Partition.Partition != partition.Partition {
			found.AddPartition(finding.Fails.On(status.FailbackImpossible), partition,
				"it was mirrored to a partition with another number")
		}
		if !exists {
			continue
		}
		from := reversal.Boundaries[partition].Checkpoint.TargetOffset
		if from < seed.SourceOffset && !purged[seed.Partition] {
			deleted[partition.Topic] = append(deleted[partition.Topic], offsets.Gap{
				Kind:      offsets.GapTruncated,
				OnTarget:  true,
				TopicID:   seed.SourceTopicID,
				Partition: partition.Partition,
				From:      from,
				To:        seed.SourceOffset,
				At:        now,
				Accepted:  now,
			})
			found.AddPartition(finding.Fails.On(status.LogTruncated).UnlessAccepted(), partition,
				fmt.Sprintf("offsets %d to %d", from, seed.SourceOffset-1))
		}
		if !reversal.Filled {
			continue
		}
		if shifts := seedShifts(&seed, reversal.Target.Of(seed.Partition).Start); shifts != "" {
			found.AddPartition(shifted, partition, shifts)
		}
	}
	return deleted, found
}

// PartitionCounts announces what the opposite direction does with topics that have fewer partitions on the source.
func PartitionCounts(observed *observe.Observation, addsPartitions bool) (found finding.Set) {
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
			found.AddTopic(finding.Warns.On(code), name, fmt.Sprintf("from %d to %d on {source}", have, want))
		}
	}
	return found
}
