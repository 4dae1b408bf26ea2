package status

import (
	"reflect"
	"slices"
	"sort"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Partitions is a list that is sorted by topic and partition. Its elements must not be changed, because successive
// reports and verdicts share the elements that have stayed the same. An idle partition therefore causes no allocation.
type Partitions []*Partition

// Find returns the status of a partition, or nil if the list does not have it.
func (all Partitions) Find(source route.Partition) *Partition {
	if i, found := all.index(source); found {
		return all[i]
	}
	return nil
}

func (all Partitions) index(source route.Partition) (int, bool) {
	return slices.BinarySearchFunc(all, source, func(p *Partition, source route.Partition) int {
		return p.Source().Compare(source)
	})
}

// Of returns the partitions of a topic, or all partitions if topic is "".
func (all Partitions) Of(topic string) Partitions {
	if topic == "" {
		return all
	}
	from := sort.Search(len(all), func(i int) bool { return all[i].Topic >= topic })
	to := sort.Search(len(all), func(i int) bool { return all[i].Topic > topic })
	return all[from:to]
}

// With returns a copy of the list in which the changed partitions replace their earlier status. It returns false if the
// list lacks one of them.
func (all Partitions) With(changed Partitions) (Partitions, bool) {
	next := slices.Clone(all)
	for _, p := range changed {
		i, found := next.index(p.Source())
		if !found {
			return nil, false
		}
		next[i] = p
	}
	return next, true
}

// Cursor finds partitions in the reports of all workers, in less time than Partitions.Find. The calls must have the order
// of route.Partition.Compare.
type Cursor map[string]*Partitions

// Add adds the report of a worker.
func (c Cursor) Add(worker string, reported Partitions) { c[worker] = &reported }

// Find returns the status of a partition according to a worker, or nil.
func (c Cursor) Find(worker string, source route.Partition) *Partition {
	rest := c[worker]
	if rest == nil {
		return nil
	}
	for ; len(*rest) > 0; *rest = (*rest)[1:] {
		switch order := (*rest)[0].Source().Compare(source); {
		case order == 0:
			return (*rest)[0]
		case order > 0:
			return nil
		}
	}
	return nil
}

// sharedWith returns earlier if it is equal to p, and otherwise a copy of p. earlier may be nil.
func (p *Partition) sharedWith(earlier *Partition) *Partition {
	if earlier != nil && p.Equal(earlier) {
		return earlier
	}
	return new(*p)
}

// Equal is like reflect.DeepEqual, which would take most of the time of a verdict. A test checks that it covers all fields.
func (p *Partition) Equal(q *Partition) bool {
	samePartition := p.Topic == q.Topic && p.Partition == q.Partition && p.SourceTopicID == q.SourceTopicID &&
		p.TargetTopic == q.TargetTopic && p.TargetPartition == q.TargetPartition && p.Worker == q.Worker &&
		p.Delivery == q.Delivery && p.Path == q.Path
	sameState := p.Copying == q.Copying && p.State == q.State && p.Reason == q.Reason && p.Risk == q.Risk &&
		p.Throttled == q.Throttled && p.LastError == q.LastError && p.Offsets == q.Offsets &&
		p.OffsetsReason == q.OffsetsReason && p.promoted == q.promoted
	sameOffsets := p.SourceStart == q.SourceStart && p.SourceEnd == q.SourceEnd &&
		p.SourceLastStable == q.SourceLastStable && p.Position == q.Position && p.Acked == q.Acked &&
		p.Committed == q.Committed && p.TargetEnd == q.TargetEnd && p.UnexpectedEnd == q.UnexpectedEnd
	sameLag := p.LagRecords == q.LagRecords && p.LagBytes == q.LagBytes && p.LagSeconds == q.LagSeconds &&
		p.HeldBackRecords == q.HeldBackRecords && p.RecoveryPointSeconds == q.RecoveryPointSeconds &&
		p.RecordsPerSecond == q.RecordsPerSecond && p.BytesPerSecond == q.BytesPerSecond &&
		p.SpilledBytes == q.SpilledBytes
	if !samePartition || !sameState || !sameOffsets || !sameLag {
		return false
	}

	sameConditions := len(p.Conditions)+len(q.Conditions) == 0 || reflect.DeepEqual(p.Conditions, q.Conditions)
	sameContinuity := p.Continuity == q.Continuity || reflect.DeepEqual(p.Continuity, q.Continuity)
	samePadding := p.Padding == q.Padding || reflect.DeepEqual(p.Padding, q.Padding)
	sameObstacle := p.obstacle == q.obstacle || reflect.DeepEqual(p.obstacle, q.obstacle)
	return sameConditions && sameContinuity && samePadding && sameObstacle && slices.Equal(p.ShiftedOffsets, q.ShiftedOffsets)
}

// topicCount returns the number of topics.
func (all Partitions) topicCount() (count int) {
	for i := range all {
		if i == 0 || all[i].Topic != all[i-1].Topic {
			count++
		}
	}
	return count
}
