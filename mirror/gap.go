package mirror

import (
	"fmt"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// A gap is a range of offsets that the source deleted before the lane read it. Its records are lost, and the sequence
// numbers after it become ambiguous: an owner that read the records counts them, but a later owner cannot. Within one
// producer epoch, the two owners would use the same sequence for different records. A gap is therefore a barrier. The
// lane first waits until all earlier records are acknowledged. The connector then restarts the partition after the gap,
// in a new epoch (ADR 13).

// CodeOutOfRange is Kafka's error code for a fetch offset outside the log.
const CodeOutOfRange = "OFFSET_OUT_OF_RANGE"

// codeDiverged is the fetcher's error code for a source log that has diverged from the records already read (KIP-320).
const codeDiverged = "DIVERGING_EPOCH"

// truncatedLocked stops fetching at a gap, reports the deleted offsets, and applies the truncated policy.
func (l *Lane) truncatedLocked(x route.LogOffsets) {
	first, last := l.in.position, x.Start-1
	l.in.extent = x
	src := l.plan.Source
	if l.plan.On.Truncated == Halt {
		l.haltAtGapLocked(x)
		return
	}
	l.in.gap = x.Start
	// A refetch can find the same gap again. Report it again only if it now covers more offsets.
	if in := &l.in; x.Start > in.reportedGap.to || first < in.reportedGap.from {
		in.reportedGap.from, in.reportedGap.to = first, x.Start
		l.emit(events.Of(src, events.SourceTruncated, events.Error, "the source deleted records before they were copied").Range(first, last))
	}
	l.skipGapLocked()
}

// haltAtGapLocked halts the partition at a gap until an operator resets the offset. Records that were fetched before
// the gap are still sent.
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

// skipGapLocked continues after a gap, once it is known which of the earlier records the target has.
//
// If the target has records after the checkpoint, its log must show that they are replicated. No confirming batch can
// prove that, because the source no longer has the records to send.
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

// gapNote returns the status reason of a partition that has skipped a gap.
func gapNote(from, to route.Offset) string {
	return fmt.Sprintf("offsets %d to %d were skipped: %s", from, to-1, events.SourceTruncated)
}

// reportGapLocked emits the events for a skipped gap. stored is the number of records that the target has from the
// start of the gap on.
//
// Call it only when all records before the gap are on the target. Of several events that end at the same offset, the
// last one counts. Records that this owner has fetched but not stored are lost too if another owner skips the gap
// first.
func (l *Lane) reportGapLocked(stored int64) {
	l.emit(events.Of(l.plan.Source, events.RangeSkipped, events.Error, "skipped deleted records and resumed at the source's log start offset").
		Range(l.in.position, l.in.gap-1).Because(string(events.SourceTruncated)))
	if stored > 0 {
		l.emit(events.Of(l.plan.Source, events.DuplicatesPossible, events.Warning,
			"the source deleted records that were in flight; if that range had unused offsets, some later records are stored twice").
			Range(l.in.position, l.in.gap-1))
	}
}

// countOverGapLocked continues after a gap when the target has all records of the gap and some later ones. The source
// still has the later ones, and a new epoch would copy them again. So the takeover continues in the same epoch, and
// counts one sequence for each offset of the gap, as the owner that read the records did.
//
// If some offsets had no forwarded record (transaction markers, compaction, a filter), the lane underestimates how many
// records the target has. That can cause duplicates, but no loss.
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
// batch of the new epoch. They come from another producer, or from an owner in the old epoch that had already fetched
// the deleted records and the records after them.
//
// The check applies to two kinds of epoch, which every owner can recognize from the checkpoint. After a gap, the leader
// epoch is unknown. After an earlier epoch that left unacknowledged records, AckedAt is zero.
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
