package mirror

import (
	"fmt"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// A gap is a range of offsets that the source deleted before this worker fetched it. Its records are lost, and the
// sequence numbers after it become ambiguous: a worker that fetched the records in time counts them, but a later worker
// cannot. Within one producer epoch, the two workers would use the same sequence for different records. The lane
// therefore stops at a gap, and waits until all earlier records are acknowledged. The connector then restarts the
// partition after the gap, in a new producer epoch (ADR 13).

// CodeOutOfRange is Kafka's error code for a fetch offset outside the log.
const CodeOutOfRange = "OFFSET_OUT_OF_RANGE"

// codeDiverged is the fetcher's error code for a source log that has diverged from the records already read (KIP-320).
const codeDiverged = "DIVERGING_EPOCH"

// truncatedLocked handles records that the source deleted before they were fetched. It stops fetching, reports the
// deleted offsets, and applies the route.on.truncated policy.
func (l *Lane) truncatedLocked(x route.LogOffsets) {
	first, last := l.in.position, x.Start-1
	l.in.extent = x
	src := l.plan.Source
	if l.plan.On.Truncated == Halt {
		l.haltAtGapLocked(x)
		return
	}
	l.in.gap = x.Start
	// A repeated fetch can find the same deleted range. Report the range again only if it has grown.
	if in := &l.in; x.Start > in.reportedGap.to || first < in.reportedGap.from {
		in.reportedGap.from, in.reportedGap.to = first, x.Start
		l.emit(events.Of(src, events.SourceTruncated, events.Error, "the source deleted records before they were copied").Range(first, last))
	}
	l.skipGapLocked()
}

// haltAtGapLocked halts the partition at a range of deleted source records, until an operator resets the offset.
// Records that were fetched before that range are still sent.
func (l *Lane) haltAtGapLocked(x route.LogOffsets) {
	first, last := l.in.position, x.Start-1
	f := &route.PartitionError{Class: route.SourceChanged, Code: CodeOutOfRange, LogOffsets: x, Err: fmt.Errorf( //nolint:err113 // only displayed
		"the source deleted offsets %d to %d before they were copied, and route.on.truncated is %s; "+
			"to skip them, run `causeway partitions reset --to earliest` for this partition", first, last, Halt)}
	if !l.pos.halted {
		l.emit(events.Of(l.plan.Source, events.SourceTruncated, events.Error, "the source deleted records before they were copied").Range(first, last))
	}
	l.in.err = f
	l.reportHaltLocked(f)
}

// skipGapLocked skips a range of deleted source records, once it is known which of the earlier records the target has.
//
// If the target has records after the checkpoint, a read of the target's log must show that they are replicated. They
// cannot be verified by resending a batch with acks=all, because the source no longer has the records.
func (l *Lane) skipGapLocked() {
	o, c := &l.out, &l.pos.checkpoint
	if l.in.gap == 0 || l.pos.bump.Cause != 0 || l.in.handled != l.in.position || o.inFlight.len() > 0 {
		return
	}
	stored, lost := l.takeover.StoredFrom(o.ready), int64(l.in.gap-l.in.position)
	var gap EpochBump
	switch {
	case l.takeover.State() == takeover.Reconciling && stored >= 0 && !l.requireLogLocked():
		return
	case l.takeover.State() == takeover.Reconciling && stored > lost:
		l.countOverGapLocked(lost)
		return
	case l.takeover.State() == takeover.Reconciling && stored >= 0: // the target has every record that the lane has read
		l.reportGapLocked(stored)
		gap = EpochBump{To: l.in.gap, LostOffsets: lost - stored, End: l.takeover.LastBatchEnd()}
		l.counts.stored(l.takeover.StoredFrom(c.Sequence))
		c.SourceOffset, c.LeaderEpoch, c.Sequence, l.pos.shifted = l.in.position, l.in.epoch, o.ready, true
		l.checkpointMovedLocked()
		l.resetLocked()
		l.in.gap = gap.To // fetch nothing until the partition is restarted
	case l.takeover.Producing() && !o.incomplete && o.queue.len() == 0 && c.SourceOffset == l.in.position:
		l.reportGapLocked(0)
		gap = EpochBump{To: l.in.gap, LostOffsets: lost}
	default:
		return
	}
	gap.Cause, gap.At, gap.Reason = RecordsDeleted, c.SourceOffset, gapNote(c.SourceOffset, gap.To)
	l.bumpEpochLocked(gap)
}

// gapNote returns the status reason of a partition that has skipped deleted source records.
func gapNote(from, to route.Offset) string {
	return fmt.Sprintf("offsets %d to %d were skipped: %s", from, to-1, events.SourceTruncated)
}

// reportGapLocked emits the events for a range of deleted source records that is skipped. stored is the number of
// records that the target has from the start of that range on.
//
// Call it only when all records before the range are on the target. If several events report ranges that end at the
// same offset, the latest event is the valid one. If another worker skips the range first, the records that this worker
// has fetched but not yet produced are lost too.
func (l *Lane) reportGapLocked(stored int64) {
	l.emit(events.Of(l.plan.Source, events.RangeSkipped, events.Error, "skipped deleted records and resumed at the source's log start offset").
		Range(l.in.position, l.in.gap-1).Because(string(events.SourceTruncated)))
	if stored > 0 {
		l.emit(events.Of(l.plan.Source, events.DuplicatesPossible, events.Warning,
			"the source deleted records that were in flight; if that range had unused offsets, some later records are stored twice").
			Range(l.in.position, l.in.gap-1))
	}
}

// countOverGapLocked skips a range of deleted source records when the target has all of those records and some later
// ones. The source still has the later records, and a new producer epoch would copy them again. The lane therefore
// stays in the same epoch, and counts one sequence number for each deleted offset, as the worker that copied the
// records did.
//
// If some of the deleted offsets were never copied (transaction markers, compacted or filtered records), the lane
// underestimates how many of the later records the target has. That can cause duplicates, but no loss.
func (l *Lane) countOverGapLocked(lost int64) {
	o, c := &l.out, &l.pos.checkpoint
	l.reportGapLocked(lost)
	next := offsets.Plus(o.ready, int32(lost))
	l.counts.stored(offsets.Ahead(c.Sequence, next))
	c.Sequence, l.pos.shifted = next, true
	l.pos.note = gapNote(l.in.position, l.in.gap)
	c.SourceOffset, c.LeaderEpoch, l.in.awaitCommit = l.in.gap, -1, l.in.gap
	l.checkpointMovedLocked()
	l.resetLocked()
	l.stream.urgent.Store(true)
}

// checkEpochStartLocked emits an event if other records were stored on the target between an epoch bump and the first
// batch of the new producer epoch. Such records come from another producer, or from a worker that still used the old
// epoch and had fetched the source records before they were deleted.
//
// The check applies in two cases, which every worker can recognize from the checkpoint. If the epoch began after
// deleted source records, the checkpoint's leader epoch is unknown. If the previous epoch left unacknowledged records,
// AckedAt is zero.
func (l *Lane) checkEpochStartLocked(e *entry, base route.Offset) {
	c := &l.pos.checkpoint
	if l.plan.Shared || l.plan.LoopFilter != nil || c.Opened || c.ProducerEpoch == 0 || c.LeaderEpoch >= 0 && !c.AckedAt.IsZero() || c.TargetOffset < 0 {
		return
	}
	if base > l.expectedOffsetLocked(e) {
		l.emit(events.Of(l.plan.Source, events.DuplicatesPossible, events.Warning,
			"other records were stored on the target before the first batch of a new producer epoch; if another owner of the partition wrote them, some records are stored twice").
			Range(c.SourceOffset, c.SourceOffset))
	}
}
