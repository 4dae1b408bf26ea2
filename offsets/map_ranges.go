package offsets

import "github.com/causeway-mirror/causeway/internal/route"

// OriginalOf returns the source offset that corresponds to a target offset, or an earlier one.
func (c Checkpoint) OriginalOf(target route.Offset) route.Offset {
	return max(0, c.Reversed().Translate(target).Offset)
}

// Reversed returns a checkpoint whose Translate maps target offsets to source offsets. It has only the offsets and the map.
func (c Checkpoint) Reversed() Checkpoint {
	built := c.ReversedMap(c.SourceOffset, max(0, c.TargetOffset))
	return Checkpoint{SourceOffset: c.TargetOffset, TargetOffset: c.SourceOffset}.WithMap(&built)
}

// StartPosition returns the offsets at which the route began to copy, or earlier ones.
func (c Checkpoint) StartPosition() (start route.OffsetPair) {
	_, encoded := c.CurrentMap().split()
	for run := range decodeSeries(encoded) {
		if run.exact || run.records > 0 {
			break
		}
		start.Source += route.Offset(run.source * run.count)
		start.Target += route.Offset(run.target * run.count)
	}
	return start
}

// CopiesFrom returns a target offset before which the partition may have records from before this copy began, such as those of
// an earlier mirror or of an earlier source topic. ForeignRanges covers the later offsets.
func (c Checkpoint) CopiesFrom() (from route.Offset) {
	if c.beganOnEmptyTarget() {
		return 0
	}
	_, encoded := c.CurrentMap().split()
	for run := range decodeSeries(encoded) {
		if run.records > 0 {
			return from + route.Offset(run.target-run.records)
		}
		from += route.Offset(run.target * run.count)
	}
	return from
}

// CopiedBefore returns the source offsets whose copies certainly lie before a target offset. The range can include offsets
// that were not copied, such as those of transaction markers. Where the map has no exact entries, it ends too early.
func (c Checkpoint) CopiedBefore(target route.Offset) (copied route.Range) {
	_, encoded := c.CurrentMap().split()
	var at position
	include := func(s segment, to int64) {
		if copied.To == 0 {
			copied.From = route.Offset(at.source + s.knownHole())
		}
		copied.To = route.Offset(to)
	}

	for run := range decodeSeries(encoded) {
		whole := run.count // the segments that end at or before the target offset
		if run.target > 0 {
			whole = min(whole, (int64(target)-at.target)/run.target)
		}
		if whole > 0 && run.records > 0 {
			include(run.segment, at.source+whole*run.source)
		}
		at = at.after(series{run.segment, whole}.total())
		if whole == run.count {
			continue
		}

		// Each remaining target offset of the segment holds at most one of its records.
		if before := run.records - (at.target + run.target - int64(target)); before > 0 {
			include(run.segment, at.source+run.knownHole()+before)
		}
		break
	}
	return copied
}

// ForeignRange is a range of target offsets that holds something else than one copy of each source record. Only the log
// shows whether that is a transaction marker, a duplicate, or a record of another producer.
type ForeignRange struct {
	From, To route.Offset
	// Inexact is true if the source may have some of the records.
	Inexact bool
	// Copies is the number of source offsets whose only copy the range may have. For example, a worker crashes after the
	// target has stored a batch, and the source compacts that batch before the next worker reads it.
	Copies int64
	// Unproven is true if the range may hold only copies. All of its copies have the checkpoint's producer ID.
	Unproven bool
}

// ForeignRanges returns the foreign ranges, at or after from, that lie between mirrored records.
//
// The offsets that the target had at the start are omitted if the copy does not start at source offset 0, because they
// may hold the copies of an earlier mirror. Otherwise they are one inexact range, because that mirror's records are
// copied again. After a reset, more offsets can precede the first mirrored record of the map. ProducerStart separates
// them from those that the target had at the start.
//
// A takeover or a reset can leave a segment that is not exact. Its source offsets that were filtered, compacted or skipped
// can outnumber the records of other producers, so a segment with unexplained target offsets is an unproven range.
func (c Checkpoint) ForeignRanges(from route.Offset) (ranges []ForeignRange) {
	_, encoded := c.CurrentMap().split()
	var at position
	start := int64(from)
	skipped := int64(0) // the source offsets without records that directly precede the segment
	initial := int64(0) // the target had at most this many offsets at the start
	begun := false
	ownFrom := c.ownCopiesFrom()
	add := func(from, to int64, found ForeignRange) {
		found.From = route.Offset(max(from, start))
		found.To = route.Offset(to)
		if found.From < found.To {
			ranges = append(ranges, found)
		}
	}

	for run := range decodeSeries(encoded) {
		hole := run.target - run.records
		end := at.after(run.total())
		switch {
		case begun:
		case at.source+run.source == run.records:
			add(0, at.target+hole, ForeignRange{Inexact: true})
			start = max(start, at.target+hole)
		case run.records == 0, c.beganOnEmptyTarget():
		case !run.exact || at == position{}: // the hole includes what the target had at the start
			initial = at.target + hole
		}
		begun = begun || run.records > 0

		if run.exact && (!begun || at.target < initial) { // the part of the hole after the start
			add(max(at.target, ownFrom), at.target+hole, ForeignRange{Inexact: true, Unproven: true})
		}
		switch {
		case hole == 0, !begun && run.exact:
		case run.exact && run.count <= maxGaps:
			for first := at.target; first < end.target; first += run.target {
				add(max(first, initial), first+hole, ForeignRange{Copies: skipped + run.knownHole()})
			}
		case run.exact, begun && (run.target-run.source)*run.count > max(0, start-at.target, initial-at.target):
			add(max(at.target, initial), end.target, ForeignRange{Inexact: true, Copies: skipped + end.source - at.source})
		case at.target+hole*run.count > ownFrom:
			add(max(at.target, ownFrom), end.target, ForeignRange{Inexact: true, Unproven: true})
		}

		skipped += end.source - at.source
		if run.target > 0 {
			skipped = 0
		}
		at = end
	}
	return ranges
}

// ownCopiesFrom returns the target offset from which the producer ID identifies the copies.
func (c Checkpoint) ownCopiesFrom() int64 {
	if !c.HasProducerID() {
		return maxOffset
	}
	return int64(c.ProducerStart.Offset)
}

// beganOnEmptyTarget reports whether the target is known to have no copies of an earlier mirror or producer ID.
func (c Checkpoint) beganOnEmptyTarget() bool {
	return c.Continuity.Equal && c.Continuity.From.Target == 0 && c.ProducerStart.Offset == 0
}
