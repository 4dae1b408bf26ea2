package offsets

import (
	"iter"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
)

// DropMark is part of the Fingerprint if the route has `loops: drop`.
const DropMark = "+drop"

// TwoWay reports whether an opposite route may copy the target's other records to the source.
func (c Checkpoint) TwoWay() bool { return strings.Contains(c.Fingerprint, DropMark) }

// Span is a range of source offsets and the range of target offsets that holds their mirrored records. The ends are
// exclusive.
type Span struct {
	Source, SourceEnd route.Offset
	Target, TargetEnd route.Offset
}

// Unmapped returns the longest spans for which the map has no exact entries, in ascending order. If the target range of
// a span is empty, the route has skipped its source records, for example because of a start position or a reset.
func (c Checkpoint) Unmapped() iter.Seq[Span] {
	return func(yield func(Span) bool) {
		_, encoded := c.CurrentMap().split()
		var from, at position
		span := func() Span {
			return Span{route.Offset(from.source), route.Offset(at.source), route.Offset(from.target), route.Offset(at.target)}
		}
		for r := range decodeSeries(encoded) {
			if r.exact && at.source > from.source && !yield(span()) {
				return
			}
			if at = at.after(r.total()); r.exact {
				from = at
			}
		}
		// After a takeover, the checkpoint can pass stored records before it learns their target offsets.
		if stale := at.target == from.target && c.Sequence > 0; at.source > from.source && !stale {
			yield(span())
		}
	}
}

// NextForeign returns the lowest target offset, at or after from, that may hold a record that was not copied from this
// source partition. The result is at most the end of the map, unless from is higher.
func (c Checkpoint) NextForeign(from route.Offset) route.Offset {
	_, encoded := c.CurrentMap().split()
	at := route.Offset(0)
	for r := range decodeSeries(encoded) {
		length, gap := route.Offset(r.target), route.Offset(r.target-r.records)
		end := at + length*route.Offset(r.count)
		if from = max(from, at); gap > 0 && from < end {
			into := (from - at) % length
			if into < gap || !r.exact {
				return from
			}
			if next := from - into + length; next < end {
				return next
			}
		}
		at = end
	}
	return max(from, at)
}

// ForeignOffsets returns a lower bound for the number of target offsets, at or after from, that lie between mirrored
// records and hold something else. Offsets before the first mirrored record are not counted.
func (c Checkpoint) ForeignOffsets(from route.Offset) (n int64) {
	_, encoded := c.CurrentMap().split()
	at, start, begun := int64(0), int64(from), false
	for r := range decodeSeries(encoded) {
		gap, end := r.target-r.records, at+r.target*r.count
		if !begun {
			start, begun = max(start, at+gap), r.records > 0
		}
		switch before := max(0, start-at); {
		case end <= start || r.target == 0:
		case r.exact:
			n += gap*(r.count-before/r.target) - min(gap, before%r.target)
		default: // each source offset may have a mirrored record
			n += max(0, (r.target-r.source)*r.count-before)
		}
		at = end
	}
	return n
}
