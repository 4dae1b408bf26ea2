package mirror

import (
	"errors"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/align"
	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// This file has the methods with which a producer sends batches, and the rules for advancing the checkpoint.

// Next returns the size in bytes of the batch that Take would return, or 0 if there is none. It returns a negative
// number if the target must first be queried for its last sequence (see NextQuery), and 1 if markers are due (see
// TakeMarkers).
func (l *Lane) Next() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch i, step := l.nextLocked(); {
	case step == align.Send:
		return len(l.out.queue.at(i).batch)
	case step == align.Fill:
		return 1
	case l.out.takeover.WantsQuery() && l.mayQueryLocked():
		return -1
	}
	return 0
}

// Take returns the next batch, or nil if there is none. The producer calls HandleResponse once for each batch, in the
// same order, even if the connection is lost. The batch stays valid until then.
func (l *Lane) Take() batch.Batch {
	l.lock()
	defer l.mu.Unlock()
	i, step := l.nextLocked()
	if step != align.Send {
		return nil
	}
	e := l.out.queue.at(i)
	if l.align != nil {
		l.align.Sent(e.first, e.records)
	}
	b := l.out.send(i)
	l.resumeMergeLocked()
	return b
}

// nextLocked returns the index of the next entry with records, and whether to send it, to send markers first, or to wait.
// It starts a takeover instead if the target may have forgotten the producer ID. That check is made only while nothing is
// in flight, because a takeover cannot begin before the responses have arrived.
func (l *Lane) nextLocked() (uint64, align.Step) {
	o := &l.out
	if l.stoppedLocked() && !l.resendsInDrainLocked() || !o.takeover.Producing() {
		return 0, align.Hold
	}
	if l.needsExclusiveEpochLocked() {
		return 0, l.requestExclusiveEpochLocked()
	}
	index, ok := o.next()
	if l.align != nil && l.align.Missing(l.wantedLocked(index)) > align.MarkersPerRequest && !o.busy() {
		ok = false // the check can wait for the last markers of a long hole; each takeover would read all of them
	}
	if ok && !o.busy() {
		if e := o.queue.at(index); !o.takeover.CheckBeforeSend(l.stream.now(), e.batch.MaxTimestamp(), e.fetched, o.incomplete) {
			l.rewindLocked()
			l.checkDrainedLocked()
			l.activateLocked() // Next does not add the lane to the active set
			return 0, align.Query
		}
		ok = l.holdsLeaseLocked()
	}
	step := align.Send
	if l.align != nil {
		step = l.alignLocked(index)
	}
	if step == align.Send && !ok {
		return 0, align.Hold
	}
	return index, step
}

// rewindLocked restarts sending at the checkpoint. If the queue is incomplete, the records are fetched again.
func (l *Lane) rewindLocked() {
	l.report.interrupt(l.stream.now())
	l.out.sent = l.out.queue.head
	if l.out.incomplete {
		l.resetLocked()
	}
}

// HandleTimestamp is called before HandleResponse if the response has a timestamp, in Unix milliseconds.
func (l *Lane) HandleTimestamp(timestamp int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.out.idempotent() && l.out.takeover.KeepsTimestamps() { // with LogAppendTime, every response has a timestamp
		l.out.duplicateTimestamp = timestamp
	}
}

// HandleResponse processes the response to the oldest batch in flight. The argument base is the target offset of its
// first record, or negative if the response has none. If the batch failed, err is set.
func (l *Lane) HandleResponse(base route.Offset, err *route.PartitionError) {
	now := l.stream.now()
	l.lock()
	defer l.mu.Unlock()
	out := &l.out
	m := &l.out.takeover
	if out.inFlight.len() == 0 {
		panic("BUG: response to a batch that was not sent")
	}
	index := out.inFlight.pop()
	if err != nil && err.Class == route.Ambiguous {
		m.OutcomeUnknown(now)
		out.ambiguous = out.idempotent() // without a producer ID, a resend in a drain could only add a duplicate
		out.ambiguousEnd = out.sentEnd
	}
	lost := l.check.lostOffsets(out.queue.at(index), base)
	switch {
	case m.State() == takeover.Failing:
		// Ignore every response after the first failure. An error is usually only a consequence: the broker rejects the
		// batches after a missing batch as out of order. A success does not prove that the failed batch was stored,
		// because the broker may have forgotten the producer ID (KIP-360). The next query shows what the target has.
	case err != nil:
		l.failedLocked(l.classifyFailureLocked(index, err))
	case lost > 0:
		// The offsets of a log only grow, so the topic was recreated or has lost acknowledged records. The broker has
		// returned no error, because it has lost the state of the producer ID too.
		l.failedLocked(l.targetChangedLocked(lost))
	case m.IsOtherBatch(out.queue.at(index).sequenced(), out.duplicateTimestamp):
		l.failedLocked(errOtherBatch)
	case l.align != nil && !l.acceptOffsetLocked(out.queue.at(index), base):
		l.failedLocked(errUnexpectedOffset)
	default:
		l.check.foreignWriter(out.queue.at(index), base)
		l.ackedLocked(index, base, now) // even with another producer, the batch is stored and must not be sent again
	}
	l.respondedLocked(now)
}

// errOtherBatch starts a takeover, which compares the source's records with those in the target's log.
var errOtherBatch = &route.PartitionError{
	Class: route.Order,
	Code:  takeover.CodeOtherBatch,
	Err: errors.New("the target has stored the batch's sequence numbers with another timestamp: another worker has " +
		"written them, or the target topic uses LogAppendTime; reading the log"),
}

// respondedLocked runs after every response from the target.
func (l *Lane) respondedLocked(now time.Time) {
	o := &l.out
	m := &l.out.takeover
	o.duplicateTimestamp = 0
	if m.State() == takeover.Failing && !o.busy() {
		o.sent = o.queue.head
		l.applyLocked(m.Drained(now, l.viewLocked(), l.in.rejected.err == m.Err() || l.merging.rejection == m.Err()))
		l.wake.Sink()
	}
	l.checkDrainedLocked()
	l.freeIfPausedLocked()
	l.resumeMergeLocked()
	// A lane that does not pipeline sends its next batch now. So does a lane whose markers wait for the responses.
	heldBack := !o.busy() && (l.align != nil || o.sent < o.queue.tail || l.needsExclusiveEpochLocked())
	if m.State() == takeover.Confirming || heldBack {
		l.wake.Sink()
	}
}

// ackedLocked moves the checkpoint past the entry at index. The broker accepts sequences only in order, and responds to acks=all
// when the batch is on all in-sync replicas. The response therefore also covers the entries before index, even if another
// owner sent their records. That is how the first acknowledgement completes a takeover.
func (l *Lane) ackedLocked(index uint64, base route.Offset, now time.Time) {
	out := &l.out
	checkpoint := &l.pos.checkpoint
	queue := &out.queue
	item := queue.at(index)
	if out.idempotent() {
		l.check.epochStart(item, base)
	} else {
		l.ackedWithoutIDLocked(item, base, now)
	}
	confirmed := out.state() == takeover.Confirming
	if confirmed {
		l.counts.stored(out.takeover.StoredFrom(checkpoint.Sequence))
	}
	out.takeover.Acknowledged(now, item.batch.MaxTimestamp())
	end := route.NoOffset
	if base >= 0 {
		end = base + route.Offset(item.records)
	}
	l.pos.advance(item, end)
	out.ambiguous = out.outcomeUnknown(checkpoint.Sequence)
	checkpoint.Opened = true
	checkpoint.AckedAt = now
	for k := queue.head; k < index; k++ {
		l.pos.offsets.pass(queue.at(k))
	}

	l.pos.offsets.acknowledged(item, base)
	l.pos.thinMap(mapSlack, l.closingLocked())
	for queue.head <= index {
		if e := queue.at(queue.head); e.records > 0 {
			l.meter.acked(now, e)
			l.counts.acked(now, e)
		}
		out.pop()
	}

	if confirmed {
		out.sent = queue.head
		out.incomplete = false
		l.wake.Sink()
	}
	l.check.shifted = false
	l.report.end(condTargetLost | condDuplicates)
	l.noteProgressLocked()
	l.reportRecoveryLocked()
	l.skipUnsentLocked()
	if queue.len() == 0 && l.in.exhausted() {
		l.merging.setBacklog(false)
	}
	l.pos.updateLag(now, l.in.reportedEnd())
	l.pos.moved()
	l.wakeFetcherLocked(now)
}

// skipUnsentLocked passes the source offsets after the checkpoint that will never be acknowledged: offsets without
// records to send, deleted records, and a rejected record. Each of them must wait for all earlier records, so call
// skipUnsentLocked whenever the checkpoint, the queue or the target's last sequence has changed.
func (l *Lane) skipUnsentLocked() {
	l.trimLocked()
	l.skipDeletedRangeLocked()
	l.skipRejectedLocked()
}

// trimLocked advances the checkpoint past source offsets that have no records to send. It handles only offsets at the
// head of the queue. It does nothing while the target may have records past the checkpoint, because compaction may have
// removed those records from the source after they were copied. If the checkpoint moved past their offsets, newer
// source records would be wrongly skipped as already copied.
func (l *Lane) trimLocked() {
	queue := &l.out.queue
	if l.out.incomplete || !l.out.inSync(l.pos.checkpoint.Sequence) {
		return
	}
	for queue.len() > 0 && queue.at(queue.head).records == 0 {
		if l.align != nil && l.align.Missing(queue.at(queue.head).next) > 0 {
			break // the partition is caught up only when the hole is filled
		}
		l.pos.checkpoint.SourceOffset, l.pos.checkpoint.LeaderEpoch = queue.at(queue.head).next, queue.at(queue.head).epoch
		l.pos.offsets.pass(queue.at(queue.head))
		l.pos.passHole()
		l.pos.moved()
		queue.pop()
	}
	if len(l.pos.offsets.markers) > 0 { // they may fill offsets that the checkpoint has passed, such as a skipped record
		l.pos.passHole()
	}
	l.out.sent = max(l.out.sent, queue.head)
	l.out.confirm = max(l.out.confirm, queue.head)
}

// failedLocked stops sending after a failed batch, until the target has been queried for its last sequence again.
func (l *Lane) failedLocked(err *route.PartitionError) {
	l.out.fail(err)
	if l.align != nil && err.Class == route.Order {
		l.align.OtherOwnerDetected()
	}
	l.report.interrupt(l.stream.now())
	l.check.shifted = l.check.shifted || !l.out.idempotent() // the target may have stored the batch, and will store it again
	l.report.lastError = err.Error()
}

// InSyncWithTarget reports whether the lane knows the target's last sequence number. In that case, every record that
// the target has after the checkpoint was sent by this lane.
func (l *Lane) InSyncWithTarget() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.out.inSync(l.pos.checkpoint.Sequence)
}
