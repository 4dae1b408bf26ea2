package mirror

import (
	"fmt"
	"math"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file connects a lane to its takeover.Machine: it passes query results in and applies the decisions.

func newTakeover(s *Stream, plan *Plan, at *offsets.Checkpoint) takeover.Machine {
	return takeover.New(takeover.Config{
		Target: plan.Target, CreateTime: plan.KeepAppendTime, IDExpiration: plan.IDExpiration,
		RecheckAfter: plan.RecheckAfter, HoldFor: s.cfg.HoldFor, RetryInterval: s.cfg.RetryInterval,
		DataLossGracePeriod: s.cfg.DataLossGracePeriod, LateWriteWindow: s.cfg.LateWriteWindow, Jitter: s.deps.Jitter,
	}, s.now(), at)
}

func (l *Lane) viewLocked() takeover.View {
	return takeover.View{
		Checkpoint: l.pos.checkpoint, Head: l.out.headSequence(), Next: l.out.ready, Incomplete: l.out.incomplete,
		Large: l.in.held > minFetch,
	}
}

// NextQuery returns the query for the target's last sequence that the producer must send now. If the lane is backing
// off, it returns no query and the time at which to call again.
func (l *Lane) NextQuery() (q offsets.Query, due time.Time) {
	now := l.stream.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.heldLocked() || l.closing {
		return q, due
	}
	return l.takeover.NextQuery(now, &l.pos.checkpoint)
}

// HandleQueryResult processes the result of a query. If the query failed, err is set and the lane retries with backoff.
func (l *Lane) HandleQueryResult(result offsets.QueryResult, err *route.PartitionError) {
	l.lock()
	defer l.mu.Unlock()
	now := l.stream.now()
	d, ok := l.takeover.HandleResult(now, l.viewLocked(), result, err)
	if !ok {
		return
	}
	l.applyLocked(d)
	if err == nil {
		l.trimLocked()
		l.skipGapLocked()
		l.skipRejectedLocked()
		l.clearErrorLocked()
	}
	l.wake.Sink()
	l.wakeFetcherLocked(now)
}

func (l *Lane) applyLocked(d takeover.Decision) {
	o, c := &l.out, &l.pos.checkpoint
	if d.Refetch || d.Action == takeover.Query && o.incomplete {
		l.resetLocked()
	}
	if d.Reason != "" {
		l.pos.lastError = d.Reason
	}
	l.pos.reload = l.pos.reload || d.ReloadCheckpoint
	if d.DuplicatesPossible && !l.pos.warned {
		l.pos.warned = true
		l.emit(events.Of(l.plan.Source, events.DuplicatesPossible, events.Warning,
			"the producer ID has expired on the target, and the target has deleted the records after the checkpoint; batches that were in flight may be stored twice").
			Range(c.SourceOffset, c.SourceOffset))
	}
	switch d.Action {
	case takeover.Wait:
	case takeover.Query:
		l.wake.Sink()
	case takeover.Reconcile:
		l.reconcileLocked()
	case takeover.Confirm:
		o.confirm, o.sent = o.queue.head, o.queue.head
		l.wake.Sink()
	case takeover.NewEpoch:
		l.requestEpochLocked()
	case takeover.TargetLost:
		l.targetLostLocked(d)
	case takeover.Halt:
		l.haltLocked(d.Err)
	}
}

// haltLocked stops sending until Retry is called. It frees the queued batches, which are fetched again later.
func (l *Lane) haltLocked(err *route.PartitionError) {
	l.takeover.Halt(l.stream.now())
	l.reportHaltLocked(err)
	l.setBacklogLocked(false)
	l.resetLocked()
}

const messageTargetLost = "the target has lost records that it had acknowledged"

// targetLostLocked reports data loss on the target once, not at each retry, and applies the route.on.target_lost
// policy. The policy does not apply if another worker has fenced this producer epoch, because a new epoch would then
// fence that worker.
func (l *Lane) targetLostLocked(d takeover.Decision) {
	message, err := messageTargetLost, d.Err
	if d.Err.Code == takeover.CodeFenced {
		message = "another worker started a newer producer epoch on the target, and that epoch is not in the checkpoint store"
	} else {
		err = l.applyTargetLostPolicyLocked(*d.Err, d.Reason)
	}
	if at := l.pos.checkpoint.SourceOffset; !l.pos.changed {
		l.pos.changed = true
		l.emit(events.Of(l.plan.Source, events.TargetChanged, events.Error, message).Range(at, at).Because(d.Reason))
	}
	l.haltLocked(err)
}

// applyTargetLostPolicyLocked applies the route.on.target_lost policy, and returns the error to report.
func (l *Lane) applyTargetLostPolicyLocked(err route.PartitionError, reason string) *route.PartitionError {
	if l.plan.On.TargetLost == Continue {
		l.bumpEpochLocked(EpochBump{Cause: Lost, Reason: reason})
	} else {
		err.Err = fmt.Errorf("%w; %s", err.Err, route.CopyAgainHint(l.plan.Source.Topic))
	}
	return &err
}

// requestEpochLocked requests a new producer epoch because the broker has forgotten the producer ID.
func (l *Lane) requestEpochLocked() {
	c := &l.pos.checkpoint
	a := EpochBump{Cause: ProducerIDForgotten, At: c.SourceOffset, Reason: "the target broker has forgotten the producer ID"}
	if l.takeover.StoredFrom(c.Sequence) != 0 {
		// The target's last record is in the middle of a source batch, so the checkpoint could not be advanced to that
		// record. The records after the checkpoint are sent again, and the connector emits a duplicates_possible event.
		a.Cause = Uncounted
	}
	l.bumpEpochLocked(a)
}

// restartTakeoverLocked makes the partition query the target's last sequence number again before it sends. No batch may
// be in flight.
func (l *Lane) restartTakeoverLocked() {
	l.takeover.Restart(l.stream.now())
	l.rewindLocked(l.out.incomplete)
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
	if l.takeover.Producing() && l.out.inFlight.len() == 0 && !l.closing {
		l.restartTakeoverLocked()
		l.wake.Sink()
	}
}

// codeTargetChanged is the error code for a batch that the target stored at an unexpectedly low offset: lower than the
// target offset in the checkpoint.
const codeTargetChanged = "TARGET_CHANGED"

// targetChangedLocked reports data loss on the target and applies the route.on.target_lost policy. It is called when
// the target has stored a new batch at a lower offset than the target offset in the checkpoint.
func (l *Lane) targetChangedLocked(base route.Offset) *route.PartitionError {
	c := &l.pos.checkpoint
	err := fmt.Errorf( //nolint:err113 // only displayed
		"the target may have lost records: it stored a new batch at offset %d, although it had already acknowledged all records before offset %d", base, c.TargetOffset)
	l.emit(events.Of(l.plan.Source, events.TargetChanged, events.Error, messageTargetLost).
		Range(c.SourceOffset, c.SourceOffset).Because(err.Error()))
	return l.applyTargetLostPolicyLocked(route.PartitionError{Class: route.Rejected, Code: codeTargetChanged, Err: err}, err.Error())
}

// targetSuspectLocked reports whether repeated queries have shown that the target partition is missing, was recreated,
// or has lost records.
func (l *Lane) targetSuspectLocked() bool {
	state, err := l.takeover.State(), l.takeover.Err()
	if state != takeover.Querying && state != takeover.Halted || err == nil {
		return false
	}
	switch err.Code {
	case takeover.CodeTargetLost, takeover.CodeTopicID, takeover.CodeUnknownTopic:
		return l.takeover.Failures() > 2
	}
	return err.Code == codeTargetChanged
}

// After a restart or a failure, the target may already have some of the queued source records. The code in this file
// skips those records (state takeover.Reconciling).

// noEntry is a queue index that means "none".
const noEntry = math.MaxUint64

// findTargetEndLocked finds the point in the send queue where the already copied records end. It returns two queue
// indexes. The first is the last batch that the target has completely. The second is the next batch, which the target
// lacks or has only in part.
func (l *Lane) findTargetEndLocked() (last, next uint64) {
	q := &l.out.queue
	last = noEntry
	for i := q.head; i < q.tail; i++ {
		if e := q.at(i); e.records > 0 {
			if l.takeover.StoredFrom(e.end()) < 0 {
				return last, i
			}
			last = i
		}
	}
	return last, noEntry
}

// reconcileLocked searches the queue for the batch to send first after a restart or a failure. The acks=all response to
// that batch verifies the target's last sequence. The search is repeated whenever the queue grows.
func (l *Lane) reconcileLocked() {
	m, q := &l.takeover, &l.out.queue
	last, next := l.findTargetEndLocked()
	if (next != noEntry || last != noEntry && m.StoredFrom(l.out.ready) == 0) && !l.verifyCountLocked(last, next) {
		return
	}
	var stored *takeover.Batch
	if last != noEntry {
		b := q.at(last).sequenced()
		stored = &b
	}
	switch m.Reconcile(stored, next != noEntry) {
	case takeover.KeepReading:
		if last != noEntry {
			l.dropStoredLocked(last)
			l.wakeFetcherLocked(l.stream.now())
		}
	case takeover.SendNext:
		e := q.at(next)
		if n := m.StoredFrom(e.seq); n <= 0 || l.rebuildLocked(next, next, offsets.Plus(e.seq, int32(n)), e.end()) {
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

// reconcileNeedsRecordsLocked reports whether the lane can neither send nor free a batch until it has fetched more
// records. It must then fetch even if its buffer is full. The queue holds only the records of the target's last batch,
// but the previous owner may have merged that batch from more records than fit into this lane's buffer.
func (l *Lane) reconcileNeedsRecordsLocked() bool {
	return l.takeover.State() == takeover.Reconciling && l.in.handled == l.in.position && l.takeover.StoredFrom(l.out.ready) >= 0
}

// confirmLocked selects entry i as the batch that is sent alone with acks=all to verify the target's last sequence.
func (l *Lane) confirmLocked(i uint64) {
	d := l.takeover.BeginConfirm(l.stream.now())
	if l.applyLocked(d); d.Action == takeover.Confirm {
		l.out.confirm, l.out.sent = i, i
	}
}

// dropStoredLocked frees queued batches that have already been copied to the target. It frees only batches before the
// given index. It keeps the records of the target's last batch, because that batch may have to be resent. The
// checkpoint does not move, so the freed batches can be fetched again if the target reported a wrong sequence number.
func (l *Lane) dropStoredLocked(last uint64) {
	q, start := &l.out.queue, l.takeover.LastBatchStart()
	for q.head < last && (start < 0 || offsets.Ahead(q.at(q.head).end(), start) >= 0) {
		if e := q.at(q.head); e.records > 0 {
			l.out.incomplete = true
			l.takeover.Dropped(e.sequenced())
		}
		l.pos.offsets.pass(q.at(q.head))
		l.popLocked()
	}
}

// acceptLogLocked advances the checkpoint past the given queue entry without an acknowledgement, because a read of the
// target's log has found the records. It is used when the broker has expired the producer ID. Resending a batch to get
// an acknowledgement would then create duplicates, and a new source record may never arrive. Advancing is safe because
// the records are below the high watermark, so they are fully replicated. The next batch is still sent alone with
// acks=all.
func (l *Lane) acceptLogLocked(last uint64) {
	q, c := &l.out.queue, &l.pos.checkpoint
	e, end := q.at(last), l.takeover.LastBatchEnd()
	l.checkMissingRecordsLocked(e, end-route.Offset(e.records))
	l.counts.stored(l.takeover.StoredFrom(c.Sequence))
	c.SourceOffset, c.Sequence, c.LeaderEpoch, c.TargetOffset = e.next, e.end(), e.epoch, end
	l.checkpointMovedLocked()
	for q.head <= last {
		l.pos.offsets.pass(q.at(q.head))
		l.popLocked()
	}
	l.pos.offsets.place(end)
	l.out.incomplete = false
	l.confirmLocked(q.head)
	l.trimLocked()
	l.updateLagLocked(l.stream.now())
	l.clearErrorLocked()
	l.wakeFetcherLocked(l.stream.now())
}

// rebuildLastLocked rebuilds the last batch that an earlier worker wrote to the target. The rebuilt batch has the same
// first and last sequence numbers, so the broker recognizes it as a duplicate when it is resent. The argument is the
// queue index of the entry that contains the batch's last record.
func (l *Lane) rebuildLastLocked(last uint64) {
	q, start := &l.out.queue, l.takeover.LastBatchStart()
	first := last
	for first > q.head && offsets.Ahead(start, q.at(first).seq) > 0 {
		first--
	}
	if offsets.Ahead(q.at(first).seq, start) < 0 || !l.rebuildLocked(first, last, start, q.at(last).end()) {
		// A batch that begins before the checkpoint cannot be resent. In that case, wait for a new source record.
		return
	}
	for i := first; i < last; i++ { // records that were moved into the rebuilt batch must not be counted twice
		e := q.at(i)
		e.records = max(0, min(e.records, int32(offsets.Ahead(e.seq, start))))
	}
	l.confirmLocked(last)
}

// rebuildLocked replaces the batch at queue index last with a new batch. The new batch contains the records with
// sequence numbers in [from, to), taken from the entries at the indexes first to last. If the records cannot be
// decoded, rebuildLocked halts the partition and returns false.
func (l *Lane) rebuildLocked(first, last uint64, from, to int32) bool {
	q := &l.out.queue
	var in []batch.Batch
	for _, b := range l.out.batches(first, last) {
		in = append(in, b.Data)
	}
	seq, n := q.at(first).seq, int32(offsets.Ahead(from, to))
	var w batch.Rewriter
	pieces, err := w.Rewrite(in, batch.Options{Map: func(*batch.Record) (batch.Verdict, error) {
		at := offsets.Ahead(from, seq)
		seq = offsets.Plus(seq, 1)
		if at < 0 || at >= int64(n) {
			return batch.Drop, nil
		}
		return batch.Keep, nil
	}})
	e := q.at(last)
	if err == nil && (len(pieces) != 1 || pieces[0].Batch.Records() != n) {
		err = fmt.Errorf("expected the rebuilt data to be exactly one batch of %d records", n)
	}
	if err != nil {
		l.haltLocked(decodeError(fmt.Errorf("cannot rebuild the batch at source offset %d: %w", e.first, err)))
		return false
	}
	l.releaseLocked(e)
	e.single = false // e.first is no longer the offset of the first record
	e.batch, e.raw, e.charged = pieces[0].Batch, false, int64(len(pieces[0].Batch))
	e.seq, e.records = from, n
	l.in.held += e.charged
	l.stream.budget().Force(e.charged)
	c := &l.pos.checkpoint
	e.batch.Patch(batch.Producer{ID: c.ProducerID, Epoch: c.ProducerEpoch, Sequence: from})
	l.out.incomplete = true
	return true
}

// verifyCountLocked checks that it is safe to skip source records as already copied. The target has some records after
// the checkpoint, and the skipped source records must be those same records. If verifyCountLocked returns false, it has
// already started the next action, such as a read of the target's log or an epoch bump. The arguments are the results
// of findTargetEndLocked.
//
// After a restart, the lane counts the target's records after the checkpoint and skips the same number of source
// records. That is correct only if the source still has the records that were copied. Compaction or an unclean leader
// election may have removed some of them. The lane would then skip newer records that were never copied.
func (l *Lane) verifyCountLocked(last, next uint64) bool {
	m, q, c := &l.takeover, &l.out.queue, &l.pos.checkpoint
	if last != noEntry && !q.at(last).sent.IsZero() {
		return true // this lane sent the batch
	}
	if next != noEntry && m.StoredFrom(q.at(next).seq) > 0 {
		last = next
	} else if last == noEntry {
		return true // nothing is stored after the checkpoint
	}
	e := q.at(last)
	dense := int64(e.next-c.SourceOffset) == offsets.Ahead(c.Sequence, e.end())
	if dense && e.epoch == c.LeaderEpoch && c.Opened {
		return true // no offset is missing and the leader epoch is unchanged, so no record was removed or replaced
	}
	// Counting records is not reliable here, so compare the source records with the target's records. There are three
	// possible reasons. The source has gaps in its offsets, as in a compacted, transactional or filtered topic. Or the
	// source's leader epoch has changed since the checkpoint. Or no batch of this producer epoch has been acknowledged,
	// so the epoch may not have started at this checkpoint.
	if !l.requireLogLocked() {
		return false
	}
	now := l.stream.now()
	result, err := m.Compare(c.Sequence, l.out.batches(q.head, last))
	switch {
	case err != nil:
		l.haltLocked(decodeError(fmt.Errorf("cannot search the batch at source offset %d for the target's last record: %w", e.first, err)))
	case result == takeover.Match:
		return true
	case result == takeover.CompareAgain:
		l.applyLocked(m.ReadLog(now))
	case result == takeover.Unverifiable:
		l.abandonCountLocked("the target has records after the checkpoint, and they cannot be matched with the source's records")
	case dense: // the source was truncated and has grown again
		l.sourceDivergedLocked(c.SourceOffset, fmt.Errorf( //nolint:err113 // only displayed
			"the source and target differ: the target has %d records that were copied from source offset %d onward, but the last copied record no longer matches the source record (leader epoch %d)",
			m.StoredFrom(c.Sequence), c.SourceOffset, e.epoch))
	default:
		l.recountLocked(last)
	}
	return false
}

// requireLogLocked searches the target's log for the producer's last batch. It returns true if the batch was found. It
// also returns true if further searching is pointless, for example because retention has deleted the batch. Otherwise
// it schedules another read of the log or halts the partition, and returns false.
func (l *Lane) requireLogLocked() bool {
	d := l.takeover.RequireLog(l.stream.now(), &l.pos.checkpoint)
	l.applyLocked(d)
	return d.Action == takeover.Wait
}

// sourceDivergedLocked applies the route.on.diverged policy, because the target has records that the source has lost.
func (l *Lane) sourceDivergedLocked(at route.Offset, err error) {
	f := &route.PartitionError{Class: route.SourceChanged, Code: codeDiverged, Err: err}
	l.reportDivergedLocked(at, f)
	l.haltDivergedLocked(f)
}

// recountLocked corrects the checkpoint's sequence number. It takes the target's last record and searches the queued
// source records for an equal record. The search ends at the given queue index. If there is no unique match,
// recountLocked requests a new producer epoch.
func (l *Lane) recountLocked(last uint64) {
	shift, ok := l.takeover.Recount(l.stream.now(), l.out.batches(l.out.queue.head, last))
	if !ok {
		l.abandonCountLocked("the target has records after the checkpoint, but the source no longer has those records")
		return
	}
	l.pos.checkpoint.Sequence, l.pos.shifted = offsets.Plus(l.pos.checkpoint.Sequence, shift), true
	l.resetLocked()
}

// abandonCountLocked stops the lane and requests a new producer epoch at the checkpoint. The records after the
// checkpoint are then copied again, and the connector reports possible duplicates.
func (l *Lane) abandonCountLocked(reason string) {
	l.bumpEpochLocked(EpochBump{Cause: Uncounted, Reason: reason})
	l.takeover.Halt(l.stream.now())
	l.pos.lastError = reason + "; starting a new producer epoch"
	l.resetLocked()
}

// shortfallLocked compares the number of records after the checkpoint on the target and on the source. It returns how
// many more the target has, or 0 if the source has not been read to its end yet. The target can have more after
// compaction or an unclean leader election on the source. The lane must not just wait for new source records, because
// it would skip them as already copied.
func (l *Lane) shortfallLocked() int64 {
	in, end := &l.in, l.endLocked()
	if l.takeover.State() != takeover.Reconciling || in.err != nil || in.gap > 0 || in.handled != in.position || end < 0 || in.position < end {
		return 0
	}
	return max(l.takeover.StoredFrom(l.out.ready), 0)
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
		l.takeover.SourceExhausted(now, l.in.position)
	}
	return short
}

// HandleSourceEnd processes the source's end offset, listed after SourceExhausted returned true.
func (l *Lane) HandleSourceEnd(end route.Offset) {
	now := l.stream.now()
	l.lock()
	defer l.mu.Unlock()
	c, missing := &l.pos.checkpoint, l.shortfallLocked()
	switch {
	case missing == 0 || !l.takeover.SourceEndListed(now, end == l.in.position) || !l.requireLogLocked():
	case int64(end-c.SourceOffset) == offsets.Ahead(c.Sequence, l.out.ready): // no offset is missing, so it was truncated
		l.sourceDivergedLocked(end, fmt.Errorf( //nolint:err113 // only displayed
			"the source log ends at offset %d, but the target has %d more records that were copied from later source offsets", end, missing))
	default:
		l.recountLocked(l.out.queue.tail)
	}
}
