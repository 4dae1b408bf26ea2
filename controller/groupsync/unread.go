package groupsync

import (
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A translation covers only the records that the route has copied from one source partition to its current target
// partition. This file deals with the other records that a group has not read.

// missingRecords returns the number of source offsets that the group has not read and that the target partition lacks,
// and a failure if there are any. No target offset is correct then. t is the translation of the group's offset.
//
// While the source is unreachable, it may still have every record after its last known log start offset. If no such offset
// is known, wasExact says that an earlier leader has found the group's offset exact.
func (p *plan) missingRecords(source route.Partition, t offsets.Translation, wasExact bool) (int64, Result) {
	partition := p.partition(source)
	offset := max(0, p.memory.commits[source].offset)
	start, known := p.term.sourceStarts[source]
	next := max(offset, start, partition.gaps.sourceStart)
	end := unknownEnd
	if log, current := p.source.log(source); current {
		end = log.End
	}
	var skips int64
	result := Result{}
	if trusted := wasExact && !known; !trusted {
		skips, result = partition.deletedRecords(offset, next, t)
	} else if spans := partition.unmapped; len(spans) > 0 && spans[0].Source == 0 {
		next = max(next, spans[0].SourceEnd) // the source had deleted these records before the route started
	}
	if first, n := partition.notMirrored.within(next, end); n != 0 {
		skips = sum(skips, n)
		result = resultOf(RecordsNotMirrored, fmt.Sprintf("the group has not read source partition %s from offset %d on, "+
			"and target partition %s may lack some of these records, because of route.start, a reset or added target partitions; "+
			"let the group read them on the source before it fails over", source, first, partition.target))
	}
	if first, n := partition.gaps.onSource.within(max(offset, start), end); n != 0 {
		skips = sum(skips, n)
		result = p.describeSourceGap(source, first)
	}
	return skips, result
}

// deletedRecords is the part of missingRecords for the records that the target has deleted. next is the first source
// offset that the group can still read, and translation belongs to offset.
func (s *sourcePartition) deletedRecords(offset, next route.Offset, translation offsets.Translation) (int64, Result) {
	start := s.targetLog.Start
	if translation.Offset >= start || next >= s.checkpoint.SourceOffset {
		return 0, Result{}
	}
	for _, span := range s.unmapped {
		if span.Source <= next && next < span.SourceEnd && span.TargetEnd <= start { // findNotMirrored has counted the span
			next = span.SourceEnd
		}
	}

	if next > offset {
		translation = s.checkpoint.Translate(next)
	}
	if translation.Offset >= start {
		return 0, Result{}
	}

	verb := "may have"
	n := int64(Unknown)
	_, others := s.gaps.notCopies.within(translation.Offset, start)
	if translation.Precision == offsets.Exact {
		verb = "has"
		n = int64(start-translation.Offset) - others
	}
	return n, resultOf(RecordsDeleted,
		fmt.Sprintf("the target %s deleted records that the group has not read (target offsets %d to %d), "+
			"and the source still has them; compare the retention of the topics", verb, translation.Offset, start-1))
}

// findNotMirrored returns the source offsets that the offset map shows to be missing on the target, without the known
// gaps.
func (s *sourcePartition) findNotMirrored() (missing ranges) {
	for _, span := range s.unmapped {
		if span.TargetEnd <= max(span.Target, s.targetLog.Start) {
			missing = append(missing, offsetRange{span.Source, span.SourceEnd})
		}
	}
	// The target's records from before route.start do not prove that the partition has the source's. An earlier mirror may
	// have written them to other partitions, in which the group's offset is past them. After a failback, the same holds for
	// the records of that mirror.
	if start := s.checkpoint.Continuity.Start; start != (route.OffsetPair{}) {
		missing = missing.with(offsetRange{0, max(start.Source, s.checkpoint.StartPosition().Source)})
	}
	for _, known := range slices.Concat(s.gaps.onSource, s.gaps.accepted) {
		missing = missing.without(known)
	}
	return missing
}

// addUncommitted adds the partitions without a commit to the offsets of a group, for each topic that the group reads.
// Without an offset on the target, auto.offset.reset would apply there, and its default skips all records.
func (r *round) addUncommitted(remembered *memory) {
	templates := map[string]commit{}
	for p, c := range remembered.commits {
		// If another route has synced all offsets of the topic, the missing ones have the same origin.
		if known, seen := templates[p.Topic]; c.deletion == nil && (!seen || known.synced) {
			templates[p.Topic] = c
		}
	}

	for _, topic := range remembered.assigned {
		// Kafka deletes the committed offsets with a topic. The group keeps its offsets in the copy, to which it can fail over.
		deleted := r.source.topicsErr == nil && len(r.source.topics[topic].Logs) == 0
		uncommitted := remembered.commits != nil && r.source.err == nil && !deleted
		if _, seen := templates[topic]; !seen && uncommitted && r.partitionCount(topic) > 0 {
			templates[topic] = r.partition(route.Partition{Topic: topic}).template
		}
	}
	for topic, c := range templates {
		c.offset = route.NoOffset
		c.metadata = ""
		c.beyond = false
		for n := range r.partitionCount(topic) {
			p := route.Partition{Topic: topic, Partition: n}
			if _, committed := remembered.commits[p]; !committed {
				remembered.commits[p] = c
			}
		}
	}
}

// partitionCount returns the number of partitions in which a group needs an offset if it reads a topic. A copy that
// cannot be translated back counts as one partition, so that the group gets a row that says so.
func (r *round) partitionCount(topic string) int32 {
	if _, known := r.topics[topic]; !known && r.isCopy(topic) {
		return 1
	}
	return r.topics[topic].Partitions
}

// lacksCopiesAround reports whether a source offset is in a span without exact entries of which the target has no record.
// A group at that offset cannot repeat anything. An abandoned group is usually there, below the log start offset.
func (s *sourcePartition) lacksCopiesAround(offset route.Offset) bool {
	return slices.ContainsFunc(s.unmapped, func(span offsets.Span) bool {
		return span.Source <= offset && offset < span.SourceEnd && span.TargetEnd <= max(span.Target, s.targetLog.Start)
	})
}
