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

// skipGapLocked skips a range of records that the source has deleted. It does nothing until a query has shown which
// records the target already has.
//
// The target may already have some of the deleted source records. The lane must then read the target's log to verify
// that those records are replicated. The usual verification, resending a batch with acks=all, is impossible because the
// source no longer has the records.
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

// reportGapLocked emits the events for skipping a range of deleted source records. The argument stored is the number of
// records that were already copied to the target, counted from the start of the range.
//
// Call reportGapLocked only when the target has all records before the deleted range. Two workers can report different
// ranges with the same end offset, and the latest event is then the valid one. For example, worker A may have fetched
// some records just before the source deleted them, so it reports a smaller range. If worker B skips the whole range
// before A has produced those records, they are lost too.
func (l *Lane) reportGapLocked(stored int64) {
	l.emit(events.Of(l.plan.Source, events.RangeSkipped, events.Error, "skipped deleted records and resumed at the source's log start offset").
		Range(l.in.position, l.in.gap-1).Because(string(events.SourceTruncated)))
	if stored > 0 {
		l.emit(events.Of(l.plan.Source, events.DuplicatesPossible, events.Warning,
			"the source deleted records that were in flight; if the deleted range had offset gaps, the target may store some later records twice").
			Range(l.in.position, l.in.gap-1))
	}
}

// countOverGapLocked skips a range of deleted source records without bumping the producer epoch. It is used when the
// deleted records, and some later records, have already been copied to the target. A new producer epoch would copy
// those later records again. Instead, the producer sequence number is advanced by one for each deleted offset, so that
// it matches the target.
//
// Some of the deleted source offsets may never have been copied, for example transaction markers and compacted or
// filtered records. The lane then advances its sequence number too far, and sends some records that the target already
// has. That can cause duplicates, but no loss.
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
	l.stream.startTicking()
}

// checkEpochStartLocked warns about possible duplicates after an epoch bump. It emits an event if the first batch of
// the new producer epoch got a higher target offset than expected. The records in between come from another producer,
// or from a worker that still used the old epoch.
//
// The check for duplicates runs in two cases. In the first case, the producer epoch was bumped to skip deleted source
// records; the checkpoint then has no leader epoch. In the second case, the previous producer epoch still had
// unacknowledged records; the checkpoint's AckedAt is then zero.
func (l *Lane) checkEpochStartLocked(e *entry, base route.Offset) {
	c := &l.pos.checkpoint
	if l.plan.Shared || l.plan.LoopFilter != nil || c.Opened || c.ProducerEpoch == 0 || c.LeaderEpoch >= 0 && !c.AckedAt.IsZero() || c.TargetOffset < 0 {
		return
	}
	if base > l.expectedOffsetLocked(e) {
		l.emit(events.Of(l.plan.Source, events.DuplicatesPossible, events.Warning,
			"unexpected records were found on the target before the first batch of a new producer epoch; if another worker copied them, some records are stored twice").
			Range(c.SourceOffset, c.SourceOffset))
	}
}
