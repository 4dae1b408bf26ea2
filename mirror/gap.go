package mirror

import (
	"fmt"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// A gap is a range of offsets that the source deleted before this worker fetched it. Its records are lost, and the
// sequence numbers after it become ambiguous: a worker that fetched the records in time counts them, but a later worker
// cannot. Within one producer epoch, the two workers would use the same sequence for different records. The lane
// therefore stops at a gap, and waits until all earlier records are acknowledged. The connector then restarts the
// partition after the gap, in a new producer epoch (ADR 13).

// truncatedLocked handles records that the source deleted before they were fetched. It stops fetching, reports the
// deleted offsets, and applies the route.on.truncated policy. With every policy, the records that were fetched before
// the gap are still sent.
//
// Purged records are not lost, so the lane skips them with every policy, and does not report them. A range that the lane
// has reported stays a loss, because the application's later commits do not show that it has read the range.
func (l *Lane) truncatedLocked(x route.LogOffsets, purged bool) {
	gap := span{l.in.position, x.Start}
	r := &l.report
	l.in.extent = x
	r.purged = purged && r.gap.to <= gap.from
	if l.plan.On.Truncated == Halt && !r.purged {
		f := &route.PartitionError{Class: route.SourceChanged, Code: CodeOutOfRange, LogOffsets: x, Err: fmt.Errorf( //nolint:err113 // only displayed
			"the source deleted offsets %d to %d before they were copied, and route.on.truncated is %s; to skip them, run %s",
			gap.from, gap.to-1, Halt, route.ResetCommand(l.stream.deps.Route, l.plan.Source, "earliest"))}
		if !r.has(condHalted) {
			r.truncated(gap)
		}
		l.haltFetchingLocked(status.SourceTruncated, f)
		return
	}
	l.in.gap = gap.to
	// A repeated fetch can find the same deleted range. Report the range again only if it has grown.
	if !r.purged && (gap.to > r.gap.to || gap.from < r.gap.from) {
		r.truncated(gap)
	}
	l.skipGapLocked()
}

// skipGapLocked skips a range of records that the source has deleted. It does nothing until a query has shown which
// records the target already has.
//
// The target may already have some of the deleted source records. The lane must then read the target's log to verify
// that those records are replicated. The usual verification, resending a batch with acks=all, is impossible because the
// source no longer has the records.
func (l *Lane) skipGapLocked() {
	o := &l.out
	c := &l.pos.checkpoint
	if l.in.gap == 0 || l.pos.bumpRequested() || !l.in.allPrepared() || o.busy() {
		return
	}
	stored := o.surplus()
	lost := int64(l.in.gap - l.in.position)
	var gap EpochBump
	switch {
	case o.allStored() && !l.requireLogLocked():
		return
	case o.allStored() && stored > lost: // the previous owner copied the whole gap, and later records too
		l.countOverGapLocked(lost)
		return
	case o.allStored(): // the target has every record that the lane has read
		l.report.gapSkipped(c.SourceTopicID, span{l.in.position, l.in.gap}, stored)
		gap = EpochBump{To: l.in.gap, LostOffsets: lost - stored, End: l.out.takeover.LastBatchEnd()}
		l.counts.stored(l.out.takeover.StoredFrom(c.Sequence))
		c.SourceOffset = l.in.position
		c.LeaderEpoch = l.in.epoch
		c.Sequence = o.ready
		l.check.shifted = true
		l.pos.moved()
		l.resetLocked()
		l.in.gap = gap.To // fetch nothing until the partition is restarted
	case l.out.takeover.Producing() && !o.incomplete && o.queue.len() == 0 && c.SourceOffset == l.in.position:
		// The target has acknowledged every record before the gap, and has no record of the gap.
		l.report.gapSkipped(c.SourceTopicID, span{l.in.position, l.in.gap}, 0)
		gap = EpochBump{To: l.in.gap, LostOffsets: lost}
	default: // earlier records are not acknowledged yet, or the target's last sequence is unknown
		return
	}
	gap.Cause, gap.At, gap.Reason = RecordsDeleted, c.SourceOffset, l.report.gapNote(c.SourceOffset, gap.To)
	if l.report.purged {
		gap.LostOffsets = 0
	}
	l.pos.requestBump(gap)
}

// gapNote returns the status reason of a partition that has skipped deleted source records, or "" after a purge.
func (r *reporter) gapNote(from, to route.Offset) string {
	if r.purged {
		return ""
	}
	return fmt.Sprintf("offsets %d to %d were skipped: %s", from, to-1, events.SourceTruncated)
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
	o := &l.out
	c := &l.pos.checkpoint
	l.report.gapSkipped(c.SourceTopicID, span{l.in.position, l.in.gap}, lost)
	next := offsets.Plus(o.ready, int32(lost))
	l.counts.stored(offsets.Ahead(c.Sequence, next))
	c.Sequence = next
	l.check.shifted = true
	l.report.note = l.report.gapNote(l.in.position, l.in.gap)
	c.SourceOffset = l.in.gap
	c.LeaderEpoch = -1
	l.in.awaitCommit = l.in.gap
	l.pos.moved()
	l.resetLocked()
	l.stream.urgent.Store(true)
	l.stream.startTicking()
}
