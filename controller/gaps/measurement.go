package gaps

import (
	"cmp"
	"slices"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Purpose states what Finder.Measure is called for.
type Purpose int8

// The purposes.
const (
	ForGrowth  Purpose = iota // a boundary that is proven is compared again only if the log end offset has become lower
	ForSeeding                // all boundaries are compared, because a log may have lost records since
	ForReport                 // like ForSeeding, and the log end offsets become those of the cutover's report
)

// Measurement is an observation of promoted topics whose logs were compared. It also has the source partitions that
// were never mirrored. It is not changed after Finder.Measure has returned it.
type Measurement struct {
	*observe.Observation

	Promoted   map[string]*topicstate.Promotion // the updated records of the topics that are not failed back
	Boundaries map[route.Partition]boundary.Boundary
	Failed     map[route.Partition]error
}

// Without returns a copy whose observation lacks some topics.
func (m *Measurement) Without(topics map[string]bool) *Measurement {
	next := *m
	next.Observation = m.Observation.Without(topics)
	return &next
}

// SourceRecreated reports whether the source no longer has the topic to which a promotion refers.
func (m *Measurement) SourceRecreated(name string) bool {
	return m.Source == m.Replacement || m.Source.Recreated(name, m.Promoted[name].SourceID)
}

// Hanging reports whether a transaction that is open on the source hides mirrored records, so that the boundary is
// unknown. The workers have seen the end of that transaction, so the source has lost its marker (KIP-664).
func (m *Measurement) Hanging(p route.Partition) bool {
	log := m.Source.Of(p)
	return m.Failed[p] != nil && log.Err == nil && log.LastStable < min(log.End, m.CheckpointOf(p).SourceOffset)
}

// prepare resets the measurement of a topic, and returns the partitions whose boundaries must be compared.
func (m *Measurement) prepare(name string, why Purpose) (unproven []boundary.CutPartition) {
	record := m.Promoted[name]
	record.SourceID = cmp.Or(m.formerSourceID(name), record.SourceID)
	readable := m.Source.Err == nil && !m.SourceRecreated(name)
	if readable {
		record.SourceID = cmp.Or(record.SourceID, m.Source.Topics[name].ID)
		for n := len(record.Partitions); n < len(m.Source.Partitions(name)); n++ {
			record.Partitions = append(record.Partitions, topicstate.Offsets{End: -1, Reported: -1})
		}
	}

	for n := range int32(len(record.Partitions)) {
		p := route.Partition{Topic: name, Partition: n}
		if n >= m.Topics[name].Partitions {
			m.Partitions = append(m.Partitions, p)
		}
		cut := &record.Partitions[n]
		log := m.Source.Of(p)
		cut.Measured = readable && log.Err == nil
		stillProven := why == ForGrowth && cut.Proven && log.End >= cut.End
		if cut.Measured && !stillProven {
			unproven = append(unproven, m.toCompare(p))
		}
	}
	return unproven
}

// formerSourceID returns the ID of a deleted source topic to which only some checkpoints of a promoted topic refer, or
// zero. A partition keeps that ID after a recreation if it is paused or halted, or if the new topic has fewer partitions.
// It has no boundary in the new topic, so the whole topic must count as recreated. Only the source shows which ID is older.
func (m *Measurement) formerSourceID(name string) route.TopicID {
	if m.SourceRecreated(name) {
		return route.TopicID{}
	}
	for n := range m.Topics[name].Partitions {
		p := route.Partition{Topic: name, Partition: n}
		if id := m.CheckpointOf(p).SourceTopicID; m.Source.Recreated(name, id) {
			return id
		}
	}
	return route.TopicID{}
}

func (m *Measurement) toCompare(p route.Partition) boundary.CutPartition {
	record := m.Promoted[p.Topic]
	cut := &record.Partitions[p.Partition]
	part := boundary.CutPartition{
		Checkpoint: m.CheckpointOf(p),
		Target:     route.Partition{Topic: record.Target, Partition: p.Partition},
		Ending:     cut.Ending,
		Returned:   m.Promotions.Returned[p.Topic],
		Gaps: slices.DeleteFunc(slices.Clone(m.Gaps[p.Topic]), func(g offsets.Gap) bool {
			return g.OnTarget || g.Partition != p.Partition || !g.At.Before(record.At)
		}),
	}
	if record.Planned() {
		part.Drained = record.At
	}
	interruptedUndo := !part.Checkpoint.Sealed && part.Checkpoint.IsSeed()
	if end := part.Checkpoint.TargetOffset; interruptedUndo && end >= 0 {
		part.Ending = boundary.Ending{Checkpoint: end, End: end, Next: end}
	}
	return part
}

// applyBoundary updates the cutover offsets of a partition. It returns the range of the stranded tail if that is new
// or has grown, and otherwise an empty range.
func (m *Measurement) applyBoundary(partition route.Partition, why Purpose) (tail offsets.Gap) {
	cut := &m.Promoted[partition.Topic].Partitions[partition.Partition]
	log := m.Source.Of(partition)
	cut.Measured = cut.Measured && m.Failed[partition] == nil
	if !cut.Measured {
		m.Failed[partition] = cmp.Or(m.Failed[partition], log.Err)
		return tail
	}

	found, compared := m.Boundaries[partition]
	if compared {
		cut.Source = found.Checkpoint.SourceOffset
		cut.Target = found.Checkpoint.TargetOffset
		cut.Proven = true
		cut.Assumed = found.Assumed
	}
	if compared || cut.End != log.End {
		tail = offsets.Gap{From: cut.Source, To: log.End, Inexact: found.Inexact}
	}
	cut.End = log.End
	if why == ForReport {
		cut.Reported = log.End
	}
	return tail
}
