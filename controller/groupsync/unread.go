package groupsync

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// A translation covers only the records that the route has copied from one source partition to its current target
// partition. This file deals with the other records that a group has not read.

const (
	reasonTwoWay = "the target partition has records that the opposite route copies, and it is unknown which of them " +
		"the group has read on the source"
	reasonMoved = "the target partition has unread records of a source partition that is now mirrored to another target partition"
)

// holdForFormerSources keeps the group's offset while it has not read the records that another source partition left
// in the target partition, before the target topic got more partitions. That source partition stays in the marker, so
// the next round knows it too.
func (p *plan) holdForFormerSources(t offsets.Translation, s *situation) offsets.Translation {
	if s.written == nil || !sameRoute(s.written, &s.want) {
		return t
	}
	for _, former := range s.written.sources {
		if slices.ContainsFunc(s.want.sources, func(now sourceOffset) bool { return now.partition == former.partition }) {
			continue
		}
		partition, offset := p.partition(former.partition), p.memory.commits[former.partition].offset
		log, _ := p.source.log(former.partition)
		// A move starts a new map, so the records in the former target partition are the map's first span.
		spans := partition.unmapped
		if len(spans) == 0 || spans[0].Source > 0 || max(offset, log.Start) >= spans[0].SourceEnd || former.topicID != partition.topicID {
			continue
		}
		t = offsets.Translation{Offset: min(t.Offset, s.current), Precision: offsets.Earlier, Reason: reasonMoved}
		if offset < former.offset { // the group was rewound, and the map of these records no longer exists
			t.Offset, former.offset = 0, offset
		}
		s.want.sources = append(s.want.sources, former)
	}
	slices.SortFunc(s.want.sources, func(a, b sourceOffset) int { return a.partition.Compare(b.partition) })
	return t
}

// stopAtOppositeRecords lowers a translation of a two-way route to the first record that may have been produced to the
// target and that the group may not have read. Such a record has another position among the source's records, so the
// source offset does not show whether the group has read it.
func stopAtOppositeRecords(t offsets.Translation, partition *sourcePartition, s *situation) offsets.Translation {
	if !partition.checkpoint.TwoWay() {
		return t
	}
	read := partition.targetLog.Start
	if !s.force && (s.written == nil || !rewound(s.written, &s.want)) {
		read = max(read, s.current)
	}
	if foreign := partition.checkpoint.NextForeign(read); foreign < t.Offset {
		return offsets.Translation{Offset: foreign, Precision: offsets.Earlier, Reason: reasonTwoWay}
	}
	return t
}

// missingRecords returns a failure if the source has records that the group has not read and that the target partition
// lacks. No target offset is correct then. The result is empty if there are none, or if the source is unreachable. t
// is the translation of all sources.
func (p *plan) missingRecords(sources []route.Partition, t offsets.Translation) Result {
	for _, source := range sources {
		log, known := p.source.log(source)
		c, committed := p.memory.commits[source]
		if !known || !committed {
			continue
		}
		partition, next := p.partition(source), max(c.offset, log.Start)
		start := partition.targetLog.Start
		for _, span := range partition.unmapped {
			if next < span.SourceEnd && span.TargetEnd <= max(span.Target, start) {
				return resultOf(RecordsNotMirrored, fmt.Sprintf("the group has not read offsets %d to %d of source partition %s, and "+
					"target partition %s does not have them, because of route.start, a reset or added target partitions; "+
					"let the group read them on the source before it fails over", max(next, span.Source), span.SourceEnd-1, source, partition.target))
			}
		}
		first := t
		if next > c.offset || len(sources) > 1 {
			first = partition.checkpoint.Translate(next)
		}
		if first.Precision == offsets.Exact && first.Offset < start {
			return resultOf(RecordsDeleted, fmt.Sprintf("the target has deleted records that the group has not read "+
				"(target offsets %d to %d), and the source still has them; compare the retention of the topics", first.Offset, start-1))
		}
	}
	return Result{}
}

// Cutovers describes how promotions and failbacks change the sync of source topics.
type Cutovers struct {
	// Promoted holds the topics whose offsets are ignored, because their consumers have moved to the target.
	Promoted map[string]bool
	// Retired is true if the move of all topics is final. The source may then be gone, so no round is run.
	Retired bool
	// FailedBack holds the topics that the route mirrors because of a failback, with the stranded tails by partition.
	FailedBack map[string]map[int32]Tail
}

// Tail is a range of target offsets, without To, whose records were never mirrored to the source.
type Tail struct {
	From route.Offset `json:"from"`
	To   route.Offset `json:"to"`
}

const reasonStranded = "the target has stranded records that the group has not read, so the group starts there and repeats the " +
	"records after them; `causeway groups sync GROUP --force` skips the stranded records"

// readCutovers sets r.cutovers. After an error, the round translates no offset.
func (r *round) readCutovers(ctx context.Context) {
	if r.deps.Cutovers != nil {
		r.cutovers, r.cutoversErr = r.deps.Cutovers(ctx)
	}
}

// retired returns Cutovers.Retired. After an error it returns false, and the round reports the error.
func (s *Syncer) retired(ctx context.Context) bool {
	if s.deps.Cutovers == nil {
		return false
	}
	c, err := s.deps.Cutovers(ctx)
	return err == nil && c.Retired
}

// dropPromoted removes the offsets of promoted topics.
func dropPromoted[V any](c Cutovers, all map[route.Partition]V) {
	if len(c.Promoted) > 0 {
		maps.DeleteFunc(all, func(p route.Partition, _ V) bool { return c.Promoted[p.Topic] })
	}
}

// stopAtStrandedRecords lowers a translation to the first stranded record that the group has not read. The group's
// offset on the target shows how far it has read, because the source does not have these records.
func stopAtStrandedRecords(t offsets.Translation, partition *sourcePartition, s *situation) offsets.Translation {
	next := max(partition.stranded.From, partition.targetLog.Start, s.current)
	if s.force || next >= partition.stranded.To || t.Offset <= next {
		return t
	}
	return offsets.Translation{Offset: next, Precision: offsets.Earlier, Reason: reasonStranded}
}
