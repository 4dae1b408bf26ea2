package copyscan

import (
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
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

	// Except holds the offsets in the range that were never mirrored.
	Except []offsets.Gap
	// Filter is that of the direction that has copied from the standby, or nil.
	Filter func(*batch.Record) (batch.Verdict, error)
	// FilteredBy is the fingerprint of the filter that was in use when the records were copied from the standby, or "".
	FilteredBy string
}

// NewMirrored describes the mirrored records up to an end offset. The checkpoint maps the offsets of the active cluster to
// those of the standby, and activeStart is the log start offset of the active cluster.
func NewMirrored(checkpoint *offsets.Checkpoint, activeStart, end route.Offset) Mirrored {
	// An earlier mirror may have copied some records before the start, which proves nothing about the others.
	beforeStart := offsets.Gap{
		Partition: checkpoint.Partition.Partition,
		To:        max(checkpoint.StartPosition().Target, checkpoint.Continuity.Start.Target),
	}
	return Mirrored{
		Range:      mirroredRange(checkpoint, activeStart, end),
		Except:     []offsets.Gap{beforeStart},
		FilteredBy: checkpoint.Continuity.TargetFilter,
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

// mayHave does not check the start of the range. It may change the record.
func (m *Mirrored) mayHave(r *batch.Record) bool {
	if r.Offset >= m.To || gapAt(m.Except, r.Offset) >= 0 {
		return false
	}
	if m.Filter == nil {
		return true
	}
	verdict, err := m.Filter(r)
	return err == nil && verdict != batch.Drop
}

// gapAt returns the index of the gap that has an offset, or -1.
func gapAt(known []offsets.Gap, offset route.Offset) int {
	return slices.IndexFunc(known, func(g offsets.Gap) bool { return g.From <= offset && (offset < g.To || g.To < 0) })
}
