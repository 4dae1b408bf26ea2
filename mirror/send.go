package mirror

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// sendQueue holds a partition's batches until the target acknowledges them. A batch is added once it has its producer
// ID, epoch and sequence number.
type sendQueue struct {
	queue    ring[entry]
	ready    int32        // the sequence of the next entry to be queued
	sent     uint64       // index of the next entry to send; never before the queue's head
	confirm  uint64       // index of the batch that is sent alone with acks=all in state takeover.Confirming
	inFlight ring[uint64] // indexes of the entries that await a response, oldest first

	incomplete bool // see takeover.View

	excess int // size of the batch that was rejected as too large, if it exceeds the known limit; otherwise 0
}

// headSequence returns the sequence of the first queued record, or of the next one if the queue is empty.
func (o *sendQueue) headSequence() int32 {
	if o.queue.len() > 0 {
		return o.queue.at(o.queue.head).seq
	}
	return o.ready
}

// batches returns the queue entries between the indexes first and last, inclusive. It omits entries without records.
func (o *sendQueue) batches(first, last uint64) (all []takeover.Batch) {
	for i := first; i <= last && i < o.queue.tail; i++ {
		if e := o.queue.at(i); e.records > 0 {
			all = append(all, e.sequenced())
		}
	}
	return all
}

// popLocked frees the oldest entry.
func (l *Lane) popLocked() {
	q := &l.out.queue
	l.releaseLocked(q.at(q.head))
	q.pop()
	l.out.sent = max(l.out.sent, q.head)
}

// Next returns the size in bytes of the batch that Take would return, or 0 if there is none. It returns a negative
// number if the target must first be queried for its last sequence (see NextQuery).
func (l *Lane) Next() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i, ok := l.nextLocked(); ok {
		return len(l.out.queue.at(i).batch)
	}
	if l.takeover.WantsQuery() && !l.heldLocked() && !l.closing {
		return -1
	}
	return 0
}

// Take returns the next batch, or nil if there is none. The producer calls HandleResponse once for each batch, in the
// same order, even if the connection is lost. The batch stays valid until then.
func (l *Lane) Take() batch.Batch {
	l.lock()
	defer l.mu.Unlock()
	i, ok := l.nextLocked()
	if !ok {
		return nil
	}
	o := &l.out
	o.inFlight.push(i)
	o.sent = i + 1
	e := o.queue.at(i)
	e.sent = l.stream.now()
	l.resumeMergeLocked()
	return e.batch
}

// nextLocked returns the index of the entry to send.
func (l *Lane) nextLocked() (uint64, bool) {
	o, state := &l.out, l.takeover.State()
	q := &o.queue
	switch {
	case l.closing, l.heldLocked():
	case state == takeover.Confirming:
		for o.confirm < q.tail && q.at(o.confirm).records == 0 {
			o.confirm++
		}
		return o.confirm, o.confirm != q.tail && o.inFlight.len() == 0 && l.maySendLocked(o.confirm)
	case state == takeover.Replicating:
		for o.sent < q.tail && q.at(o.sent).records == 0 {
			o.sent++
		}
		if i := o.sent; i < q.tail && o.inFlight.len() > 0 {
			return i, l.idempotent()
		} else if i < q.tail {
			return i, l.maySendLocked(i)
		}
	}
	return 0, false
}

// maySendLocked reports whether entry i may be sent without first querying the target for its last sequence. Call it
// only while no batch is in flight.
func (l *Lane) maySendLocked(i uint64) bool {
	e := l.out.queue.at(i)
	if l.takeover.CheckBeforeSend(l.stream.now(), e.batch.MaxTimestamp(), e.fetched, l.out.incomplete) {
		return l.holdsLeaseLocked()
	}
	l.rewindLocked(l.out.incomplete)
	// The caller (Next) does not add the lane to the stream's set of active lanes, so add it here.
	l.activateLocked()
	return false
}

// rewindLocked restarts sending at the oldest unacknowledged batch. If refetch is set, the queued batches are discarded
// and fetched again from the source.
func (l *Lane) rewindLocked(refetch bool) {
	l.out.sent = l.out.queue.head
	if refetch {
		l.resetLocked()
	}
}

// HandleResponse processes the response to the oldest batch in flight. The argument base is the target offset of its
// first record. If the batch failed, err is set.
func (l *Lane) HandleResponse(base route.Offset, err *route.PartitionError) {
	now := l.stream.now()
	l.lock()
	defer l.mu.Unlock()
	o, m := &l.out, &l.takeover
	if o.inFlight.len() == 0 {
		panic("BUG: response to a batch that was not sent")
	}
	i := o.inFlight.pop()
	if err != nil && err.Class == route.Ambiguous {
		m.OutcomeUnknown(now)
	}
	switch {
	case m.State() == takeover.Failing: // ignore responses after the first failure; the next query shows what the target has stored
	case err != nil && l.unmergeLocked(i, err):
		l.failedLocked(err)
	case err != nil:
		err = l.explainRejectionLocked(i, l.splitLocked(i, err))
		l.noteRejectedLocked(i, err)
		l.failedLocked(err)
	case base >= 0 && base < l.pos.checkpoint.TargetOffset: // the topic was recreated
		l.failedLocked(l.targetChangedLocked(base))
	default:
		foreign := l.checkForeignWriterLocked(i, base)
		l.ackedLocked(i, base, now)
		if foreign != nil && l.plan.On.ForeignWriter == Halt {
			l.failedLocked(foreign)
		}
	}
	if m.State() == takeover.Failing && o.inFlight.len() == 0 {
		l.rewindLocked(false)
		l.applyLocked(m.Drained(now, l.viewLocked(), l.in.rejected.err == m.Err() || l.merging.rejection == m.Err()))
		l.wake.Sink()
	}
	l.checkDrainedLocked()
	if l.removed && o.inFlight.len() == 0 {
		l.resetLocked()
		return
	}
	l.freeIfPausedLocked()
	l.resumeMergeLocked()
	if m.State() == takeover.Confirming {
		l.wake.Sink()
	}
}

// Kafka's error codes for a batch that the target rejects because of its contents.
const (
	codeTooLarge         = "MESSAGE_TOO_LARGE"     // above the topic's max.message.bytes
	codeBeyondSegment    = "RECORD_LIST_TOO_LARGE" // above the topic's segment.bytes
	codeInvalidTimestamp = "INVALID_TIMESTAMP"
	codeInvalidRecord    = "INVALID_RECORD"
)

// explainRejectionLocked makes an error about the contents of entry i actionable. It adds the partitions, the source
// offset, the size, the limit, and the setting to change. It returns other errors unchanged.
func (l *Lane) explainRejectionLocked(i uint64, f *route.PartitionError) *route.PartitionError {
	q := &l.out.queue
	policy, kind := l.plan.On.forRejection(f.Code)
	if kind == "" || i < q.head || i >= q.tail {
		return l.explainTargetLimits(f)
	}
	e := q.at(i)
	var cause, fix string
	switch f.Code {
	case codeTooLarge, codeBeyondSegment:
		l.out.excess = 0
		if l.plan.MaxBatchBytes > 0 && len(e.batch) > l.plan.MaxBatchBytes {
			l.out.excess = len(e.batch)
		}
		cause, fix = l.explainSizeLocked(f.Code)
	case codeInvalidTimestamp:
		cause = "a timestamp is outside the range that the topic allows (the newest in the batch is " +
			time.UnixMilli(e.batch.MaxTimestamp()).UTC().Format(time.RFC3339) + ")"
		fix = "raise message.timestamp.before.max.ms or message.timestamp.after.max.ms " +
			"(message.timestamp.difference.max.ms before Kafka 3.6) on the target topic"
	default:
		cause = "a record failed the broker's validation, usually because it has no key and the topic is compacted"
		fix = "check cleanup.policy of the target topic"
	}
	records := "the record"
	if e.records > 1 {
		records = fmt.Sprintf("the batch of %d records", e.records)
	}
	text := fmt.Sprintf("target partition %s rejected %s at offset %d of source partition %s (%d bytes): %s",
		l.plan.Target, records, e.first, l.plan.Source, len(e.batch), cause)
	if policy != Skip && policy != DeadLetter {
		text += "; " + fix + ", or set route.on." + kind + " to skip or dead-letter"
	}
	explained := *f
	explained.Err = errors.New(text) //nolint:err113 // only displayed
	return &explained
}

// explainTargetLimits names the setting for a target that rejects idempotent producers or a codec. It returns other
// errors unchanged.
func (l *Lane) explainTargetLimits(f *route.PartitionError) *route.PartitionError {
	explained := *f
	switch {
	case f.Code == "UNSUPPORTED_COMPRESSION_TYPE", f.Code == "UNSUPPORTED_FOR_MESSAGE_FORMAT" && !l.idempotent():
		explained.Err = fmt.Errorf("%w; list the codecs that the target accepts in route.target_codecs", f.Err)
	case f.Code == "UNSUPPORTED_FOR_MESSAGE_FORMAT":
		explained.Err = fmt.Errorf("%w; an idempotent producer needs message.format.version 0.11.0 or later on the target topic; %s",
			f.Err, route.AtLeastOnceHint)
	case f.Code == "CLUSTER_AUTHORIZATION_FAILED" && l.idempotent():
		explained.Err = fmt.Errorf("%w; %s", f.Err, route.AtLeastOnceHint)
	default:
		return f
	}
	return &explained
}

// explainSizeLocked returns which size limit a rejected batch exceeds, and how to raise it.
func (l *Lane) explainSizeLocked(code string) (cause, fix string) {
	limit := strconv.Itoa(l.plan.MaxBatchBytes)
	fix = "raise max.message.bytes on the target topic"
	switch {
	case code == codeBeyondSegment:
		return "its size exceeds the topic's segment.bytes", "raise segment.bytes on the target topic"
	case l.plan.MaxBatchBytes == 0:
		return "its size exceeds the topic's max.message.bytes, whose value is unknown", fix
	case l.out.excess == 0: // the limit was lowered, or the broker recompressed the batch
		return "the broker reports that the batch exceeds the topic's max.message.bytes, which was " + limit + " when last read", fix
	}
	return "the topic's max.message.bytes is " + limit, fix
}

// ackedLocked moves the checkpoint past entry i. A response with acks=all proves that the entry and everything before it
// is replicated.
func (l *Lane) ackedLocked(i uint64, base route.Offset, now time.Time) {
	o, c := &l.out, &l.pos.checkpoint
	q := &o.queue
	e := q.at(i)
	if l.idempotent() {
		l.checkEpochStartLocked(e, base)
	} else {
		l.ackedWithoutIDLocked(e, base, now)
	}
	l.checkMissingRecordsLocked(e, base)
	confirmed := l.takeover.State() == takeover.Confirming
	if confirmed {
		l.counts.stored(l.takeover.StoredFrom(c.Sequence))
	}
	l.takeover.Acknowledged(now, e.batch.MaxTimestamp())
	c.SourceOffset, c.Sequence, c.LeaderEpoch, c.Opened, c.AckedAt = e.next, e.end(), e.epoch, true, now
	c.TargetOffset = route.NoOffset
	if base >= 0 {
		c.TargetOffset = base + route.Offset(e.records)
	}
	for k := q.head; k < i; k++ {
		l.pos.offsets.pass(q.at(k))
	}
	l.pos.offsets.acknowledged(e, base)
	l.thinMapLocked(mapSlack)
	for q.head <= i {
		if e := q.at(q.head); e.records > 0 {
			l.meter.acked(now, e)
			l.stream.records.Add(int64(e.records))
			l.counts.acked(now, e)
		}
		l.popLocked()
	}
	if confirmed {
		o.sent, o.incomplete = q.head, false
		l.wake.Sink()
	}
	l.pos.shifted, l.pos.changed, l.pos.warned = false, false, false
	l.reportRecoveryLocked()
	l.trimLocked()
	l.skipGapLocked()
	l.skipRejectedLocked()
	if q.len() == 0 {
		l.setBacklogLocked(false)
	}
	l.updateLagLocked(now)
	l.checkpointMovedLocked()
	l.wakeFetcherLocked(now)
}

// trimLocked advances the checkpoint past source offsets that have no records to send. It handles only offsets at the
// head of the queue. It does nothing while the target may have records past the checkpoint, because compaction may have
// removed those records from the source after they were copied. If the checkpoint moved past their offsets, newer
// source records would be wrongly skipped as already copied.
func (l *Lane) trimLocked() {
	q := &l.out.queue
	if l.out.incomplete || !l.inSyncLocked() {
		return
	}
	for q.len() > 0 && q.at(q.head).records == 0 {
		l.pos.checkpoint.SourceOffset, l.pos.checkpoint.LeaderEpoch = q.at(q.head).next, q.at(q.head).epoch
		l.pos.offsets.skipped(q.at(q.head))
		l.checkpointMovedLocked()
		q.pop()
	}
	l.out.sent = max(l.out.sent, q.head)
	l.out.confirm = max(l.out.confirm, q.head)
}

// failedLocked stops sending after a failed batch, until the target has been queried for its last sequence again.
func (l *Lane) failedLocked(err *route.PartitionError) {
	o := &l.out
	resent := o.confirm < o.sent && l.takeover.StoredFrom(o.queue.at(o.confirm).seq) > 0
	l.takeover.BatchFailed(l.stream.now(), err, resent)
	l.pos.shifted = l.pos.shifted || !l.idempotent() // the target may have stored the batch, and will store it again
	l.pos.lastError = err.Error()
}

// lateAfter is the time after which a Produce response counts as late. While a response is late, new batches are copied
// out of the fetch buffers that they share with other partitions.
const lateAfter = time.Second

// waitsLocked reports whether a batch that is queued now will probably stay in the queue for a while.
func (l *Lane) waitsLocked() bool {
	o := &l.out
	switch {
	case l.takeover.State() != takeover.Replicating:
		return true
	case o.inFlight.len() == 0:
		return false
	}
	i := *o.inFlight.at(o.inFlight.head)
	return i >= o.queue.head && l.stream.now().Sub(o.queue.at(i).sent) > lateAfter
}
