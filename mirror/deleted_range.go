package mirror

import (
	"fmt"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// A deleted range is a range of offsets that the source deleted before this worker fetched it. Its records are lost,
// and the sequence numbers after it become ambiguous: a worker that fetched the records in time counts them, but a
// later worker cannot. Within one producer epoch, the two workers would use the same sequence for different records.
// The lane therefore stops at a deleted range, and waits until all earlier records are acknowledged. The connector then
// restarts the partition after the deleted range, in a new producer epoch (ADR 13).

// truncatedLocked handles records that the source deleted before they were fetched. It stops fetching, reports the
// deleted offsets, and applies the route.on.truncated policy. With every policy, the records that were fetched before
// the deleted range are still sent.
//
// Purged records are not lost, so the lane skips them with every policy, and does not report them. A range that the lane
// has reported stays a loss, because the application's later commits do not show that it has read the range.
func (l *Lane) truncatedLocked(x route.LogOffsets, purged bool) {
	deleted := span{l.in.position, x.Start}
	report := &l.report
	l.in.extent = x
	report.purged = purged && report.deleted.to <= deleted.from
	if l.plan.On.Truncated == Halt && !report.purged {
		f := &route.PartitionError{Class: route.SourceChanged, Code: CodeOutOfRange, LogOffsets: x, Err: fmt.Errorf( //nolint:err113 // only displayed
			"the source deleted offsets %d to %d before they were copied, and route.on.truncated is %s; to skip them, run %s",
			deleted.from, deleted.to-1, Halt, route.ResetCommand(l.stream.deps.Route, l.plan.Source, "earliest"),
		)}
		if !report.has(condHalted) {
			report.truncated(deleted)
		}
		l.haltFetchingLocked(status.SourceTruncated, f)
		return
	}
	l.in.deletedTo = deleted.to
	// A repeated fetch can find the same deleted range. Report the range again only if it has grown.
	if !report.purged && (deleted.to > report.deleted.to || deleted.from < report.deleted.from) {
		report.truncated(deleted)
	}
	l.skipDeletedRangeLocked()
}

// skipDeletedRangeLocked skips a range of records that the source has deleted. It does nothing until a query has shown
// which records the target already has.
//
// The target may already have some of the deleted source records. The lane must then read the target's log to verify
// that those records are replicated. The usual verification, resending a batch with acks=all, is impossible because the
// source no longer has the records.
func (l *Lane) skipDeletedRangeLocked() {
	out := &l.out
	checkpoint := &l.pos.checkpoint
	if l.in.deletedTo == 0 || l.pos.bumpRequested() || !l.in.allPrepared() || out.busy() {
		return
	}

	stored := out.surplus()
	lost := int64(l.in.deletedTo - l.in.position)
	var bump EpochBump
	switch {
	case out.allStored() && !l.requireLogLocked():
		return
	case out.allStored() && stored > lost: // the previous owner copied the whole deleted range, and later records too
		l.countOverDeletedRangeLocked(lost)
		return
	case out.allStored(): // the target has every record that the lane has read
		l.report.deletedRangeSkipped(checkpoint.SourceTopicID, span{l.in.position, l.in.deletedTo}, stored)
		bump = EpochBump{To: l.in.deletedTo, LostOffsets: lost - stored, End: l.out.takeover.LastBatchEnd()}
		l.counts.stored(l.out.takeover.StoredFrom(checkpoint.Sequence))
		checkpoint.SourceOffset = l.in.position
		checkpoint.LeaderEpoch = l.in.epoch
		checkpoint.Sequence = out.ready
		l.check.shifted = true
		l.pos.moved()
		l.resetLocked()
		l.in.deletedTo = bump.To // fetch nothing until the partition is restarted
	case l.out.takeover.Producing() && !out.incomplete && out.queue.len() == 0 && checkpoint.SourceOffset == l.in.position:
		// The target has acknowledged every record before the deleted range, and has no record of that range.
		l.report.deletedRangeSkipped(checkpoint.SourceTopicID, span{l.in.position, l.in.deletedTo}, 0)
		bump = EpochBump{To: l.in.deletedTo, LostOffsets: lost}
	default: // earlier records are not acknowledged yet, or the target's last sequence is unknown
		return
	}

	bump.Cause = RecordsDeleted
	bump.At = checkpoint.SourceOffset
	bump.Reason = l.report.skipNote(checkpoint.SourceOffset, bump.To)
	if l.report.purged {
		bump.LostOffsets = 0
	}
	l.pos.requestBump(bump)
}

// skipNote returns the status reason of a partition that has skipped deleted source records, or "" after a purge.
func (r *reporter) skipNote(from, to route.Offset) string {
	if r.purged {
		return ""
	}
	return fmt.Sprintf("offsets %d to %d were skipped: %s", from, to-1, events.SourceTruncated)
}

// countOverDeletedRangeLocked skips a range of deleted source records without bumping the producer epoch. It is used
// when the deleted records, and some later records, have already been copied to the target. A new producer epoch would
// copy those later records again. Instead, the producer sequence number is advanced by one for each deleted offset, so
// that it matches the target.
//
// Some of the deleted source offsets may never have been copied, for example transaction markers and compacted or
// filtered records. The lane then advances its sequence number too far. verifyCountLocked corrects that, or requests
// a new producer epoch, whose duplicates become a known gap.
func (l *Lane) countOverDeletedRangeLocked(lost int64) {
	o := &l.out
	c := &l.pos.checkpoint
	l.report.deletedRangeSkipped(c.SourceTopicID, span{l.in.position, l.in.deletedTo}, lost)
	next := offsets.Plus(o.ready, int32(lost))
	l.counts.stored(offsets.Ahead(c.Sequence, next))
	c.Sequence = next
	l.check.shifted = true
	l.report.note = l.report.skipNote(l.in.position, l.in.deletedTo)
	c.SourceOffset = l.in.deletedTo
	c.LeaderEpoch = -1
	l.in.awaitCommit = l.in.deletedTo
	l.pos.moved()
	l.resetLocked()
	l.stream.urgent.Store(true)
	l.stream.startTicking()
}
