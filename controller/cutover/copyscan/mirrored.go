package copyscan

import (
	"context"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Mirrored describes the records of a compacted partition on the standby that the active cluster has had too, at
// offsets that its log still covers.
//
// If the active cluster lacks such a record, its log cleaner has removed it. The key then has a newer value there, or
// was deleted, so the record is no loss. The logs alone cannot show that, because a deleted key leaves no trace after
// delete.retention.ms.
type Mirrored struct {
	// Range may start too late if the offset map is thinned. It then also starts at the first record that has a copy.
	route.Range

	// Except holds the offsets that were never mirrored, or that the active cluster has deleted or lost.
	Except []offsets.Gap
	// ExceptBatch, if set, selects such batches whose offsets Except may lack.
	ExceptBatch func(batch.Batch) bool
	// Filter is that of the direction that has copied from the standby, or nil.
	Filter func(*batch.Record) (batch.Verdict, error)
	// FilteredBy is the fingerprint of the filter that was in use when the records were copied from the standby, or "".
	FilteredBy string

	activeStart route.Offset // the log start offset of the active cluster for which Range is valid
	activeEnd   route.Offset // the active cluster has no mirrored record at or after this offset
}

// NewMirrored describes the mirrored records up to an end offset. The checkpoint maps the offsets of the active cluster to
// those of the standby, and activeStart is the log start offset of the active cluster.
//
// activeEnd must be after all mirrored records on the active cluster. It does not follow from the checkpoint, because
// transaction markers and the records of other producers can lie between the later copies.
func NewMirrored(checkpoint *offsets.Checkpoint, activeStart, activeEnd, end route.Offset) Mirrored {
	// An earlier mirror may have copied some records before the start, which proves nothing about the others.
	start := max(checkpoint.StartPosition().Target, checkpoint.Continuity.Start.Target)
	notCovered := offsets.Gap{
		Partition: checkpoint.Partition.Partition,
		To:        max(start, checkpoint.Translate(activeStart).Offset),
	}
	return Mirrored{
		Range:       mirroredRange(checkpoint, activeStart, end),
		Except:      []offsets.Gap{notCovered},
		FilteredBy:  checkpoint.Continuity.TargetFilter,
		activeStart: activeStart,
		activeEnd:   activeEnd,
	}
}

func mirroredRange(checkpoint *offsets.Checkpoint, activeStart, end route.Offset) route.Range {
	first := checkpoint.Translate(activeStart)
	if first.Precision == offsets.Unknown || activeStart > checkpoint.SourceOffset {
		return route.Range{}
	}

	// A thinned part of the map can also hold records that retention has deleted, or that precede route.start.
	for span := range checkpoint.Unmapped() {
		onlyCopies := activeStart == span.Source && span.TargetEnd-span.Target <= span.SourceEnd-span.Source
		if span.Source <= activeStart && activeStart < span.SourceEnd && !onlyCopies {
			return route.Range{From: max(first.Offset, span.TargetEnd), To: end}
		}
	}
	if first.Precision != offsets.Exact {
		return route.Range{From: end, To: end}
	}
	return route.Range{From: first.Offset, To: end}
}

// mayHaveOffset does not check the start of the range.
func (m *Mirrored) mayHaveOffset(offset route.Offset) bool {
	return offset < m.To && gapAt(m.Except, offset) < 0
}

// mayHave is like mayHaveOffset, but also applies the filter. It may change the record.
func (m *Mirrored) mayHave(r *batch.Record) bool {
	if !m.mayHaveOffset(r.Offset) {
		return false
	}
	if m.Filter == nil {
		return true
	}
	verdict, err := m.Filter(r)
	return err == nil && verdict != batch.Drop
}

// compactedTail describes the records after the last copy that a scan has taken for compacted.
//
// A copy proves that neither log was truncated before it. The later records have no such proof. If one of the logs has lost
// its newest records and has grown again, it still fits the checkpoint, and a worker may not have noticed the loss.
type compactedTail struct {
	records    int64
	from       route.Offset // of the first such record
	activeFrom route.Offset // the offset after the last copy on the active cluster, or 0
}

// fits reports whether the log of the active cluster has an unused offset for each record. The log cleaner leaves such
// offsets, and a truncation does not.
func (t compactedTail) fits(ctx context.Context, active logscan.Log) (bool, error) {
	if t.records == 0 {
		return true, nil
	}

	var unused int64
	next := max(t.activeFrom, active.Start)
	pass := func(from, to route.Offset) {
		unused += int64(max(0, from-next))
		next = max(next, to)
	}
	active.Skipped = func(b batch.Batch) { pass(b.BaseOffset(), b.NextOffset()) }
	err := active.Each(ctx, next, active.End, func(b batch.Batch) (bool, error) {
		err := batch.Each(b, func(r *batch.Record) error {
			pass(r.Offset, r.Offset+1)
			return nil
		})
		return unused < t.records, err
	})
	if err != nil {
		return false, err
	}
	pass(active.End, active.End)
	return unused >= t.records, nil
}

// gapAt returns the index of the gap that has an offset, or -1.
func gapAt(known []offsets.Gap, offset route.Offset) int {
	return slices.IndexFunc(known, func(g offsets.Gap) bool { return g.From <= offset && (offset < g.To || g.To < 0) })
}
