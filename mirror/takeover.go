package mirror

import (
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file connects a lane to its takeover.Machine: it passes query results in, applies the decisions, and skips the
// source records that the target already has.

func (l *Lane) viewLocked() takeover.View {
	return takeover.View{
		Checkpoint: l.pos.checkpoint,
		Head:       l.out.headSequence(),
		Incomplete: l.out.incomplete,
		Large:      l.mem.held > minFetch,
		HasSent:    l.out.hasSent,
		Sent:       l.out.sentBatches(),
	}
}

// NextQuery returns the query for the target's last sequence that the producer must send now. If the lane is backing
// off, it returns no query and the time at which to call again.
func (l *Lane) NextQuery() (q offsets.Query, due time.Time) {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mayQueryLocked() {
		return q, due
	}
	return l.out.takeover.NextQuery(now, &l.pos.checkpoint)
}

// HandleQueryResult processes the result of a query. If the query failed, err is set and the lane retries with backoff.
func (l *Lane) HandleQueryResult(result offsets.QueryResult, err *route.PartitionError) {
	l.lock()
	defer l.mu.Unlock()
	now := l.stream.now()
	d, ok := l.out.takeover.HandleResult(now, l.viewLocked(), result, err)
	if !ok {
		return
	}
	if l.align != nil && (d.Action == takeover.Confirm || d.Action == takeover.Reconcile) {
		l.align.Queried(now, &result)
		l.align.unverified = d.Action == takeover.Reconcile && l.out.takeover.StoredFrom(l.pos.checkpoint.Sequence) > 0
		l.pos.offsets.markers = result.Markers
		if (result.Replaced || result.OtherRecords) && !l.pos.checkpoint.Opened {
			l.align.surplusTo = result.End
		}
	}
	l.applyLocked(d)
	if err == nil {
		l.skipUnsentLocked()
		l.clearErrorLocked()
	}
	l.queriedInDrain = l.closingLocked()
	l.checkDrainedLocked()
	l.wake.Sink()
	l.wakeFetcherLocked(now)
}

// applyLocked carries out a decision of the takeover. It can call itself through reconcileLocked, because the state
// Reconciling can end immediately.
func (l *Lane) applyLocked(decision takeover.Decision) {
	out := &l.out
	c := &l.pos.checkpoint
	if decision.Refetch || decision.Action == takeover.Query && out.incomplete {
		l.resetLocked()
	}
	if decision.Reason != "" {
		l.report.lastError = decision.Reason
	}
	l.pos.reload = l.pos.reload || decision.ReloadCheckpoint
	if decision.DuplicatesPossible && l.report.begin(condDuplicates) {
		l.report.duplicatesPossible(c.SourceOffset, c.SourceOffset,
			"the producer ID has expired on the target, and the target has deleted the records after the checkpoint; "+
				"batches that were in flight may be stored twice", "")
	}
	switch decision.Action {
	case takeover.Wait:
	case takeover.Query:
		l.wake.Sink()
	case takeover.Reconcile:
		l.reconcileLocked()
	case takeover.Confirm:
		out.confirm = out.queue.head
		out.sent = out.queue.head
		l.wake.Sink()
	case takeover.NewEpoch:
		l.requestEpochLocked()
	case takeover.TargetLost:
		l.targetLostLocked(decision)
	case takeover.Halt:
		l.haltLocked(decision.Err)
	}
}

const messageTargetLost = "the target has lost records that it had acknowledged"

// targetLostLocked reports data loss on the target once, not at each retry, and applies the route.on.target_lost
// policy. The policy does not apply if another worker has fenced this producer epoch, because a new epoch would then
// fence that worker.
func (l *Lane) targetLostLocked(d takeover.Decision) {
	end := route.NoOffset
	if c := &l.pos.checkpoint; d.LostOffsets > c.LostOffsets {
		end = max(0, c.TargetOffset-d.LostOffsets)
		c.LostOffsets = d.LostOffsets
		l.pos.moved()
	}

	message := messageTargetLost
	err := d.Err
	if d.Err.Code == takeover.CodeFenced {
		message = "another worker started a newer producer epoch on the target, and that epoch is not in the checkpoint store"
	} else {
		err = l.applyTargetLostPolicyLocked(*d.Err, d.Reason, end)
	}
	at := l.pos.checkpoint.SourceOffset
	if l.report.begin(condTargetLost) {
		l.report.targetChanged(at, at, message, d.Reason)
	}
	l.haltLocked(err)
}

// applyTargetLostPolicyLocked applies the route.on.target_lost policy, and returns the error to report. end is
// the value of EpochBump.End.
func (l *Lane) applyTargetLostPolicyLocked(err route.PartitionError, reason string, end route.Offset) *route.PartitionError {
	if l.plan.On.TargetLost == Continue {
		l.pos.requestBump(EpochBump{Cause: Lost, Reason: reason, End: end})
	} else {
		err.Err = fmt.Errorf("%w; %s", err.Err, route.CopyAgainHint(l.stream.deps.Route, l.plan.Source.Topic))
	}
	return &err
}

// requestEpochLocked requests a new producer epoch because the broker has forgotten the producer ID.
func (l *Lane) requestEpochLocked() {
	c := &l.pos.checkpoint
	a := EpochBump{Cause: ProducerIDForgotten, At: c.SourceOffset, Reason: "the target broker has forgotten the producer ID"}
	if l.out.takeover.StoredFrom(c.Sequence) != 0 {
		// The target's last record is in the middle of a source batch, so the checkpoint could not be advanced to that
		// record. The records after the checkpoint are sent again, and the connector emits a duplicates_possible event.
		a.Cause = Uncounted
	}
	l.pos.requestBump(a)
}

// restartTakeoverLocked makes the partition query the target's last sequence number again before it sends. No batch may
// be in flight.
func (l *Lane) restartTakeoverLocked() {
	l.out.takeover.Restart(l.stream.now())
	l.rewindLocked()
}

// RecheckTarget queries the target to check whether it has lost records. If it has, the route.on.target_lost policy
// applies. The call is ignored if the partition is already verifying its position on the target, or if a batch is in
// flight.
//
// A Produce request identifies its topic by name, and a broker that does not know a producer ID accepts any sequence
// from it. A recreated target topic therefore causes no error, and an idle lane cannot detect it by itself.
func (l *Lane) RecheckTarget() {
	l.lock()
	defer l.mu.Unlock()
	if l.out.takeover.Producing() && !l.out.busy() && !l.closingLocked() {
		l.restartTakeoverLocked()
		l.wake.Sink()
	}
}

// codeTargetChanged is the error code for a batch that the target stored at an unexpectedly low offset: lower than the
// target offset in the checkpoint.
const codeTargetChanged = "TARGET_CHANGED"

// targetChangedLocked reports data loss on the target and applies the route.on.target_lost policy. It is called when
// the target has stored a batch at a lower offset than the checkpoint predicts. lost is the difference.
func (l *Lane) targetChangedLocked(lost route.Offset) *route.PartitionError {
	c := &l.pos.checkpoint
	base := max(0, c.TargetOffset-lost)
	err := takeover.LossError(c, lost)
	c.LostOffsets = lost
	l.pos.moved()
	l.report.targetChanged(c.SourceOffset, c.SourceOffset, messageTargetLost, err.Error())
	return l.applyTargetLostPolicyLocked(route.PartitionError{
		Class: route.Rejected,
		Code:  codeTargetChanged,
		Err:   err,
	}, err.Error(), base)
}

// After a restart or a failure, the target may already have some of the queued source records. The following
// functions skip those records (state takeover.Reconciling).

// reconcileLocked searches the queue for the batch to send first after a restart or a failure. The acks=all response to
// that batch verifies the target's last sequence. The search is repeated whenever the queue grows.
func (l *Lane) reconcileLocked() {
	machine := &l.out.takeover
	queue := &l.out.queue
	last, next := l.out.findTargetEnd()
	// The skipped records can be verified only when the queue has reached the target's last record.
	if (next != noEntry || last != noEntry && l.out.surplus() == 0) && !l.verifyCountLocked(last, next) {
		return
	}

	if l.needsExclusiveEpochLocked() { // verifyCountLocked has found the records in the replicated log
		if end, found := l.out.lastStored(last, next); found {
			l.acceptLogLocked(end)
			return
		}
	}

	var stored *takeover.Batch
	if last != noEntry {
		b := queue.at(last).sequenced()
		stored = &b
	}
	switch machine.Reconcile(l.out.headSequence(), stored, next != noEntry) {
	case takeover.KeepReading:
		if last != noEntry {
			l.out.dropStored(last, &l.pos.offsets)
			l.wakeFetcherLocked(l.stream.now())
		}
	case takeover.SendNext:
		e := queue.at(next)
		if n := machine.StoredFrom(e.seq); n > 0 { // the target has the first n records of the batch
			l.confirmRebuiltLocked(next, next, offsets.Plus(e.seq, int32(n)))
		} else {
			l.confirmLocked(next)
		}
	case takeover.ResendLast:
		l.confirmLocked(last)
	case takeover.RebuildLast:
		l.rebuildLastLocked(last)
	case takeover.AcceptLog:
		l.acceptLogLocked(last)
	}
}

// confirmLocked selects entry i as the batch that is sent alone with acks=all to verify the target's last sequence.
func (l *Lane) confirmLocked(i uint64) {
	d := l.out.takeover.BeginConfirm(l.stream.now())
	l.applyLocked(d)
	if d.Action == takeover.Confirm {
		l.out.confirm = i
		l.out.sent = i
	}
}

// acceptLogLocked advances the checkpoint to the target's last record, which the given queue entry has. It needs no
// acknowledgement, because a read of the target's log has found the records. It is used when the last batch cannot be
// rebuilt, or would be stored twice because the broker has expired the producer ID, and before an exclusive epoch. A new
// source record may never arrive. Advancing is safe because the records are below the high watermark, so they are fully
// replicated. The next batch is still sent alone with acks=all.
func (l *Lane) acceptLogLocked(last uint64) {
	q := &l.out.queue
	c := &l.pos.checkpoint
	e := q.at(last)
	stored := l.out.takeover.StoredFrom(e.seq)
	partly := stored < int64(e.records)
	if partly {
		e.shorten(int32(stored))
	}

	end := l.out.takeover.LastBatchEnd()
	l.counts.stored(l.out.takeover.StoredFrom(c.Sequence))
	l.pos.advance(e, end)
	l.pos.moved()
	for q.head <= last {
		l.pos.offsets.pass(q.at(q.head))
		l.out.pop()
	}
	l.pos.offsets.place(end)
	if partly { // the queue lacks the rest of the entry
		l.resetLocked()
	}

	if l.align != nil {
		l.align.unverified = false
	}
	l.out.incomplete = false
	l.confirmLocked(q.head)
	l.trimLocked()
	l.pos.updateLag(l.stream.now(), l.in.reportedEnd())
	l.clearErrorLocked()
	l.wakeFetcherLocked(l.stream.now())
}

// rebuildLastLocked rebuilds the last batch that an earlier worker wrote to the target. The rebuilt batch has the same
// first and last sequence numbers, so the broker recognizes it as a duplicate when it is resent. The argument is the
// queue index of the entry that contains the batch's last record.
func (l *Lane) rebuildLastLocked(last uint64) {
	q := &l.out.queue
	start := l.out.takeover.LastBatchStart()
	first := last
	for first > q.head && offsets.Ahead(start, q.at(first).seq) > 0 {
		first--
	}
	l.confirmRebuiltLocked(first, last, start)
}

// confirmRebuiltLocked confirms the takeover with a new batch, which has the records from the given sequence to the end
// of entry last (see sendSide.rebuild). It halts the partition if the records cannot be decoded.
func (l *Lane) confirmRebuiltLocked(first, last uint64, from int32) {
	if err := l.out.rebuild(first, last, l.pos.producer(from)); err != nil {
		l.haltLocked(err)
		return
	}
	l.confirmLocked(last)
}

// verifyCountLocked checks that it is safe to skip source records as already copied. The target has some records after
// the checkpoint, and the skipped source records must be those same records. If verifyCountLocked returns false, it has
// already started the next action, such as a read of the target's log or an epoch bump. The arguments are the results
// of findTargetEnd.
//
// After a restart, the lane counts the target's records after the checkpoint and skips the same number of source
// records. That is correct only if the source still has the records that were copied. Compaction or an unclean leader
// election may have removed some of them. The lane would then skip newer records that were never copied.
func (l *Lane) verifyCountLocked(last, next uint64) bool {
	machine := &l.out.takeover
	queue := &l.out.queue
	checkpoint := &l.pos.checkpoint
	if last != noEntry && !queue.at(last).sent.IsZero() && !l.needsExclusiveEpochLocked() {
		return true // this lane sent the batch; the queue is discarded if another owner has written since
	}
	last, found := l.out.lastStored(last, next)
	if !found {
		return true // nothing is stored after the checkpoint
	}

	item := queue.at(last)
	dense := int64(item.next-checkpoint.SourceOffset) == offsets.Ahead(checkpoint.Sequence, item.end())
	// Compaction never reuses an offset, so it would have left a hole. A record that replaces a truncated record is
	// written by a new leader, so it would have a higher leader epoch (KIP-101).
	intact := dense && item.epoch == checkpoint.LeaderEpoch && checkpoint.Opened
	if intact && !l.ownersMayDisagreeLocked() {
		return true
	}

	// Counting records is not reliable here, so compare the source records with the target's records. There are four
	// possible reasons. The source has holes in its offsets, as in a compacted, transactional or filtered topic. Or the
	// source's leader epoch has changed since the checkpoint. Or no batch of this producer epoch has been acknowledged,
	// so the epoch may not have started at this checkpoint. Or another owner may have numbered the records differently.
	if !l.requireLogLocked() {
		return false
	}

	now := l.stream.now()
	result, err := machine.Compare(checkpoint.Sequence, l.out.batches(queue.head, last))
	switch {
	case err != nil:
		l.haltLocked(decodeError(fmt.Errorf("cannot search the batch at source offset %d for the target's last record: %w",
			item.first, err)))
	case result == takeover.Match:
		return true
	case result == takeover.CompareAgain:
		l.applyLocked(machine.ScheduleLogRead(now))
	case result == takeover.Unverifiable:
		l.abandonCountLocked(reasonUnmatched)
	case intact: // the source is unchanged, so another owner has written the records that differ
		l.abandonCountLocked(reasonUnmatched)
	case dense: // the source was truncated and has grown again
		l.sourceDivergedLocked(checkpoint.SourceOffset, fmt.Errorf( //nolint:err113 // only displayed
			"the source and target differ: the target has %d records that were copied from source offset %d onward, "+
				"but the last copied record no longer matches the source record (leader epoch %d)",
			machine.StoredFrom(checkpoint.Sequence), checkpoint.SourceOffset, item.epoch,
		))
	default: // compaction has probably removed some of the copied records, so the count has skipped too far
		l.recountLocked(last)
	}
	return false
}

const reasonUnmatched = "the target has records after the checkpoint, and they cannot be matched with the source's records"

// ownersMayDisagreeLocked reports whether another owner may have given other sequences to the records after the
// checkpoint. That owner would have counted records that compaction had removed when the checkpoint passed their offsets.
// The target appends its late batches as soon as the sequence fits, until a new epoch has fenced them.
func (l *Lane) ownersMayDisagreeLocked() bool { return l.pos.checkpoint.Continuity.CompactedMs > 0 }

// requireLogLocked searches the target's log for the producer's last batch. It returns true if the batch was found. It
// also returns true if further searching is pointless, for example because retention has deleted the batch. Otherwise
// it schedules another read of the log or halts the partition, and returns false.
func (l *Lane) requireLogLocked() bool {
	d := l.out.takeover.RequireLog(l.stream.now(), &l.pos.checkpoint)
	l.applyLocked(d)
	return d.Action == takeover.Wait
}

// sourceDivergedLocked applies the route.on.diverged policy. It is called when records were copied to the target past the
// checkpoint, and the source has since lost those records. The partition halts until the connector restarts it or an
// operator intervenes.
func (l *Lane) sourceDivergedLocked(at route.Offset, err error) {
	f := &route.PartitionError{Class: route.SourceChanged, Code: codeDiverged, Err: err}
	l.report.diverged(at, f)
	switch l.plan.On.Diverged {
	case Recopy:
		l.pos.requestBump(EpochBump{Cause: CopyAgain, Reason: f.Error()})
	case Continue: // it is unknown which of the copied records the source still has, so copy again from the checkpoint
		l.pos.requestBump(EpochBump{Cause: Uncounted, Reason: f.Error()})
	case Halt, Skip, DeadLetter, Raise, Stop: // only Halt is valid for this kind of error
		f = l.withResetCommand(f, min(at, l.pos.checkpoint.SourceOffset))
	}
	l.haltLocked(f)
}

// recountLocked corrects the checkpoint's sequence number. It takes the target's last record and searches the queued
// source records for an equal record. The search ends at the given queue index. If there is no unique match,
// recountLocked requests a new producer epoch.
func (l *Lane) recountLocked(last uint64) {
	shift, ok := l.out.takeover.Recount(l.stream.now(), l.out.batches(l.out.queue.head, last))
	if !ok {
		l.abandonCountLocked("the target has records after the checkpoint, but the source no longer has those records")
		return
	}
	l.pos.checkpoint.Sequence = offsets.Plus(l.pos.checkpoint.Sequence, shift)
	l.check.shifted = true
	l.resetLocked()
}

// abandonCountLocked stops the lane and requests a new producer epoch at the checkpoint. The records after the
// checkpoint are then copied again, and the connector reports possible duplicates.
func (l *Lane) abandonCountLocked(reason string) {
	l.pos.requestBump(EpochBump{Cause: Uncounted, Reason: reason})
	l.out.takeover.Halt(l.stream.now())
	l.report.lastError = reason + "; starting a new producer epoch"
	l.resetLocked()
}

// shortfallLocked compares the number of records after the checkpoint on the target and on the source. It returns how
// many more the target has, or 0 if the source has not been read to its end yet. The target can have more after
// compaction or an unclean leader election on the source. The lane must not just wait for new source records, because
// it would skip them as already copied.
func (l *Lane) shortfallLocked() int64 {
	if !l.out.allStored() || !l.in.exhausted() {
		return 0
	}
	return l.out.surplus()
}

// SourceExhausted reports whether the worker has reached the end of the source log without finding all the records that
// the target already has. The known source end offset may be out of date, so the caller must get it again with
// ListOffsets and pass it to HandleSourceEnd.
func (l *Lane) SourceExhausted() bool {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	short := l.shortfallLocked() > 0
	if short {
		l.out.takeover.SourceExhausted(now, l.in.position)
	}
	return short
}

// HandleSourceEnd processes the source's end offset, listed after SourceExhausted returned true. leaderEpoch is the
// source partition's current leader epoch, or -1 if it is unknown.
func (l *Lane) HandleSourceEnd(end route.Offset, leaderEpoch int32) {
	now := l.stream.now()
	l.lock()
	defer l.mu.Unlock()
	c := &l.pos.checkpoint
	missing := l.shortfallLocked()
	dense := int64(end-c.SourceOffset) == offsets.Ahead(c.Sequence, l.out.ready)
	sameLeader := leaderEpoch >= 0 && leaderEpoch == c.LeaderEpoch
	switch {
	case missing == 0 || !l.out.takeover.SourceEndListed(now, end == l.in.position) || !l.requireLogLocked():
	case dense && sameLeader && l.ownersMayDisagreeLocked(): // only an election truncates a log
		l.abandonCountLocked(reasonUnmatched)
	case dense: // no offset is missing, so it was truncated
		l.sourceDivergedLocked(end, fmt.Errorf( //nolint:err113 // only displayed
			"the source log ends at offset %d, "+
				"but the target has %d more records that were copied from later source offsets", end, missing,
		))
	default:
		l.recountLocked(l.out.queue.tail)
	}
}
