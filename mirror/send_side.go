package mirror

import (
	"fmt"
	"math"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// sendSide is the part of a lane that faces the target. It holds the batches that have their producer ID, epoch and
// sequence, until the target acknowledges them. It knows nothing about fetching.
//
// Its state is the state of its takeover.Machine; takeover.State has the diagram. The state decides what may be sent:
//
//	Confirming    only the entry at the index confirm, and only while nothing is in flight
//	Replicating   the entries from the index sent on; see mayFollow for when they wait for responses
//	other states  nothing
//
// The queue in the state Replicating:
//
//	head                  sent                   tail
//	 │ batches in flight   │ batches to send      │
//	 ▲ the checkpoint                             ▲ the sequence ready
//
// Invariants:
//   - The entries are in source order, and their sequences increase with their source offsets.
//   - queue.head ≤ sent ≤ queue.tail.
//   - An entry is never freed or changed while it is in flight, because a connection may still be reading its batch.
//   - Batches are in flight only in the states Confirming, Replicating and Failing.
//   - Unless incomplete is set, the queue has every record from the checkpoint's sequence up to ready.
type sendSide struct {
	mem      *laneMemory
	now      func() time.Time
	takeover takeover.Machine
	lease    *takeover.Lease // nil unless delivery is at least once; the pointer never changes

	queue    ring[entry]
	ready    int32        // the sequence of the next entry to be queued
	sentEnd  int32        // the sequence after the highest one that this lane has ever sent
	sent     uint64       // index of the next entry to send
	confirm  uint64       // index of the batch that is sent alone in the state Confirming
	inFlight ring[uint64] // indexes of the entries that await a response, oldest first
	marking  bool         // markers await a response; they precede all batches in flight
	hasSent  bool         // a batch was sent since the last reset
	// duplicateTimestamp is set while a response is processed that acknowledges a batch as a duplicate. It is the maximum
	// timestamp of the stored batch.
	duplicateTimestamp int64
	// incomplete is set when a takeover has removed records from the queue because the target reported that it has them.
	// That report is not verified yet. If it turns out to be wrong, the records must be fetched again.
	incomplete bool
	// ambiguous is set after a failure that leaves open whether the target stores the batches, until the checkpoint
	// reaches the sequence ambiguousEnd.
	ambiguous    bool
	ambiguousEnd int32
	// exclusive is true while no batch of another fetch can arrive in the producer epoch; see exclusive.go.
	exclusive    bool
	firstRemoved time.Time // timestamp of the first removed record; valid only while incomplete is set

	splitBytes int // larger batches are split because they do not fit into a request; 0 = unlimited
	excess     int // size of the batch that was rejected as too large, if it exceeds the known limit; otherwise 0
}

func newSendSide(mem *laneMemory, stream *Stream, plan *Plan, at *offsets.Checkpoint) sendSide {
	out := sendSide{mem: mem, now: stream.now, ready: at.Sequence, sentEnd: at.Sequence, exclusive: startsExclusive(at)}
	cfg := takeover.Config{
		Route:               stream.deps.Route,
		Target:              plan.Target,
		CreateTime:          plan.KeepAppendTime,
		IDExpiration:        plan.IDExpiration,
		RecheckAfter:        plan.RecheckAfter,
		FetchResumed:        plan.FetchResumed,
		KeepFor:             stream.cfg.KeepFor,
		RetryInterval:       stream.cfg.RetryInterval,
		DataLossGracePeriod: stream.cfg.DataLossGracePeriod,
		LateWriteWindow:     stream.cfg.LateWriteWindow,
		Jitter:              stream.deps.Jitter,
		Markers:             plan.Align,
	}
	if !at.HasProducerID() {
		out.lease = &takeover.Lease{}
		cfg.IDExpiration = 0 // there is no producer ID that could expire
	}
	out.takeover = takeover.New(cfg, stream.now(), at)
	return out
}

func (o *sendSide) state() takeover.State { return o.takeover.State() }

// busy reports whether a batch or markers are in flight.
func (o *sendSide) busy() bool { return o.inFlight.len() > 0 || o.marking }

// idempotent reports whether the batches have a producer ID.
func (o *sendSide) idempotent() bool { return o.lease == nil }

// idle reports whether the send side needs no periodic work.
func (o *sendSide) idle() bool {
	return o.queue.len() == 0 && !o.rejectedForSize() && o.takeover.Producing()
}

// acceptsBatches reports whether the lane should fetch. It is false while requests to the target are failing.
func (o *sendSide) acceptsBatches() bool {
	state := o.state()
	return state != takeover.Halted && state != takeover.Failing && (state != takeover.Querying || o.takeover.Failures() == 0)
}

// inSync reports whether the target's last sequence is known, and every record that the target has after the checkpoint
// was sent by this lane. The argument is the checkpoint's sequence.
func (o *sendSide) inSync(checkpoint int32) bool {
	return o.state() == takeover.Replicating || o.state() == takeover.Confirming && o.takeover.StoredFrom(checkpoint) == 0
}

// clean reports whether the target has none of this route's records after the checkpoint with the given sequence.
func (o *sendSide) clean(checkpoint int32) bool {
	return o.inSync(checkpoint) && !o.busy() && o.sent == o.queue.head && !o.outcomeUnknown(checkpoint)
}

// outcomeUnknown reports whether a failed request may have appended records after the checkpoint with the given sequence.
// A query cannot exclude that, because a broker can still process the requests of a closed connection later.
func (o *sendSide) outcomeUnknown(checkpoint int32) bool {
	return o.ambiguous && offsets.Ahead(checkpoint, o.ambiguousEnd) > 0
}

// settled reports whether no request of this lane can append a record after the checkpoint with the given sequence. A
// request that has lost its connection may still reach the broker, but its records are then duplicates.
func (o *sendSide) settled(checkpoint int32) bool {
	return !o.busy() && offsets.Ahead(o.sentEnd, checkpoint) >= 0
}

// surplus returns how many records the target has after the last queued record. It is negative if the target lacks
// queued records. It is meaningful only in the states Reconciling and Confirming.
func (o *sendSide) surplus() int64 { return o.takeover.StoredFrom(o.ready) }

// allStored reports whether a takeover is skipping records, and the target already has every queued record.
func (o *sendSide) allStored() bool { return o.state() == takeover.Reconciling && o.surplus() >= 0 }

// headSequence returns the sequence of the first queued record, or of the next one if the queue is empty.
func (o *sendSide) headSequence() int32 {
	if o.queue.len() > 0 {
		return o.queue.at(o.queue.head).seq
	}
	return o.ready
}

// next returns the index of the entry that the state allows to be sent now.
func (o *sendSide) next() (uint64, bool) {
	switch o.state() {
	case takeover.Confirming:
		// A broker that does not know the producer ID accepts any sequence (KIP-360). With two batches in flight, it
		// could reject the first with a retriable error and store the second. The first could then never be stored.
		o.confirm = o.nextWithRecords(o.confirm)
		return o.confirm, o.confirm != o.queue.tail && !o.busy()
	case takeover.Replicating:
		// The number of batches in flight is not limited to five, as it is in the Java producer. That limit lets the
		// broker recognize every retried batch. A lane does not retry blindly: it asks for the target's last sequence.
		o.sent = o.nextWithRecords(o.sent)
		return o.sent, o.sent < o.queue.tail && o.mayFollow()
	case takeover.Querying, takeover.Reconciling, takeover.Failing, takeover.Halted:
	}
	return 0, false
}

// mayFollow reports whether another batch may be sent before the batches in flight are acknowledged.
//
// Only the sequence keeps a batch from passing a rejected one, and a broker that has expired the producer ID accepts any
// sequence (ADR 10). The timestamp of the last stored batch decides about the expiry. That batch is the last acknowledged
// one, or one in flight. Only the newest batch in flight can be old, because no batch follows it.
func (o *sendSide) mayFollow() bool {
	if o.inFlight.len() == 0 {
		return true
	}
	newest := o.queue.at(*o.inFlight.at(o.inFlight.tail - 1))
	return o.pipelines(newest.batch) && !o.takeover.CopiesOldRecords(o.now())
}

// pipelines reports whether another batch may be in flight after b.
func (o *sendSide) pipelines(b batch.Batch) bool {
	return o.idempotent() && !o.takeover.MayExpire(o.now(), b.MaxTimestamp())
}

// nextWithRecords returns the first index from i on whose entry has records, or the queue's tail.
func (o *sendSide) nextWithRecords(i uint64) uint64 {
	for i < o.queue.tail && o.queue.at(i).records == 0 {
		i++
	}
	return i
}

// send records that entry i is in flight, and returns its batch.
func (o *sendSide) send(i uint64) batch.Batch {
	if end := o.queue.at(i).end(); offsets.Ahead(o.sentEnd, end) > 0 {
		o.sentEnd = end
	}
	o.hasSent = true
	o.inFlight.push(i)
	o.sent = i + 1
	e := o.queue.at(i)
	e.sent = o.now()
	return e.batch
}

// backlogged reports whether a batch is in flight and the producer has not taken the next batch yet.
func (o *sendSide) backlogged() bool {
	return o.busy() && o.sent < o.queue.tail && o.queue.at(o.sent).records > 0
}

// lateAfter is the time after which a Produce response counts as late. While a response is late, new batches are copied
// out of the fetch buffers that they share with other partitions.
const lateAfter = time.Second

// slow reports whether a batch that is queued now will probably stay in the queue for a while.
func (o *sendSide) slow() bool {
	if o.state() != takeover.Replicating {
		return true
	}
	return o.inFlight.len() > 0 && o.now().Sub(o.queue.at(*o.inFlight.at(o.inFlight.head)).sent) > lateAfter
}

// fail enters the state Failing.
func (o *sendSide) fail(err *route.PartitionError) {
	resent := o.confirm < o.sent && o.takeover.StoredFrom(o.queue.at(o.confirm).seq) > 0
	o.takeover.BatchFailed(o.now(), err, resent)
}

// failing reports whether the latest request to the target failed or timed out. An error of the class Order does not
// count, because the target has responded and only disagrees about the sequence. The exception is a missing partition,
// which the takeover reports in that class.
func (o *sendSide) failing() bool {
	f := o.takeover.Err()
	if f == nil || f.Code == takeover.CodeLogLong || o.state() == takeover.Reconciling {
		return false
	}
	return f.Class != route.Order || f.Code == takeover.CodeUnknownTopic
}

// rejectedForSize reports whether the latest failure was a batch that the target rejected as too large.
func (o *sendSide) rejectedForSize() bool {
	f := o.takeover.Err()
	return f != nil && (f.Code == codeTooLarge || f.Code == codeBeyondSegment)
}

// needsOperator reports whether the lane is halted for a reason that an automatic retry cannot resolve.
func (o *sendSide) needsOperator() bool {
	f := o.takeover.Err()
	return o.rejectedForSize() && o.excess > 0 || f != nil && (f.Code == codeForeign || f.Code == codeTargetChanged)
}

// targetSuspect reports whether repeated queries have shown that the target partition is missing, was recreated,
// or has lost records.
func (o *sendSide) targetSuspect() bool {
	state := o.takeover.State()
	err := o.takeover.Err()
	if state != takeover.Querying && state != takeover.Halted || err == nil {
		return false
	}
	switch err.Code {
	case takeover.CodeTargetLost, takeover.CodeTopicID, takeover.CodeUnknownTopic:
		return o.takeover.Failures() > 2
	}
	return err.Code == codeTargetChanged
}

// pop frees the oldest entry.
func (o *sendSide) pop() {
	q := &o.queue
	if o.inFlight.len() > 0 && *o.inFlight.at(o.inFlight.head) == q.head {
		panic("BUG: freeing a batch that is in flight")
	}
	o.mem.release(q.at(q.head))
	q.pop()
	o.sent = max(o.sent, q.head)
}

// reset frees all entries. The next entry starts at the given sequence. No batch may be in flight.
func (o *sendSide) reset(sequence int32) {
	for o.queue.len() > 0 {
		o.pop()
	}
	if o.outcomeUnknown(sequence) { // the discarded batches may still arrive
		o.exclusive = false
	}
	o.ready = sequence
	o.sent = o.queue.head
	o.confirm = o.queue.head
	o.incomplete = false
	o.hasSent = false
}

// batches returns the queue entries between the indexes first and last, inclusive. It omits entries without records.
func (o *sendSide) batches(first, last uint64) (all []takeover.Batch) {
	for i := first; i <= last && i < o.queue.tail; i++ {
		if e := o.queue.at(i); e.records > 0 {
			all = append(all, e.sequenced())
		}
	}
	return all
}

// sentBatches returns the queue entries that this lane has sent.
func (o *sendSide) sentBatches() (all []takeover.Batch) {
	for i := o.queue.head; i < o.queue.tail; i++ {
		if e := o.queue.at(i); e.records > 0 && !e.sent.IsZero() {
			all = append(all, e.sequenced())
		}
	}
	return all
}

// noEntry is a queue index that means "none".
const noEntry = math.MaxUint64

// findTargetEnd finds the point in the send queue where the already copied records end. It returns two queue
// indexes. The first is the last batch that the target has completely. The second is the next batch, which the target
// lacks or has only in part.
func (o *sendSide) findTargetEnd() (last, next uint64) {
	q := &o.queue
	last = noEntry
	for i := q.head; i < q.tail; i++ {
		if e := q.at(i); e.records > 0 {
			if o.takeover.StoredFrom(e.end()) < 0 {
				return last, i
			}
			last = i
		}
	}
	return last, noEntry
}

// lastStored returns the index of the entry that has the target's last record. The arguments are the results of
// findTargetEnd.
func (o *sendSide) lastStored(last, next uint64) (index uint64, found bool) {
	if next != noEntry && o.takeover.StoredFrom(o.queue.at(next).seq) > 0 {
		return next, true
	}
	return last, last != noEntry && o.takeover.StoredFrom(o.queue.at(last).end()) == 0
}

// oldest returns the timestamp of the first record after the checkpoint, and whether such a record has been queued.
// Records that a takeover has removed from the queue still count. The takeover has only counted them, so the target may
// lack them if compaction has removed earlier records from the source.
func (o *sendSide) oldest() (time.Time, bool) {
	if o.incomplete {
		return o.firstRemoved, true
	}
	for i := o.queue.head; i < o.queue.tail; i++ {
		if e := o.queue.at(i); len(e.batch) > 0 {
			return e.firstTime(), true
		}
	}
	return time.Time{}, false
}

// markIncomplete must be called before a takeover removes records from the queue.
func (o *sendSide) markIncomplete() {
	o.firstRemoved, _ = o.oldest()
	o.incomplete = true
}

// dropStored frees queued batches that have already been copied to the target, and passes them to the offset map. It
// frees only batches before the given index. It keeps the records of the target's last batch, because that batch may
// have to be resent. The checkpoint does not move, so the freed batches can be fetched again if the target reported a
// wrong sequence number.
func (o *sendSide) dropStored(last uint64, offsetMap *mapTracker) {
	q := &o.queue
	start := o.takeover.LastBatchStart()
	for q.head < last && (start < 0 || offsets.Ahead(q.at(q.head).end(), start) >= 0) {
		if e := q.at(q.head); e.records > 0 {
			o.markIncomplete()
			o.takeover.Dropped(e.sequenced())
		}
		offsetMap.pass(q.at(q.head))
		o.pop()
	}
}

// rebuild replaces the batch at queue index last with a new batch. The new batch has the records from the sequence
// from.Sequence to the end of that entry, taken from the entries at the indexes first to last. rebuild returns an error
// if the records cannot be decoded.
//
// A takeover needs rebuild because an earlier owner may have split or merged the same records differently. A broker
// accepts a batch only if it starts exactly at the next sequence, or if both its first and its last sequence equal those
// of a recent batch (KIP-98). It rejects a batch that only overlaps the stored records.
func (o *sendSide) rebuild(first, last uint64, from batch.Producer) *route.PartitionError {
	var in []batch.Batch
	for _, b := range o.batches(first, last) {
		in = append(in, b.Data)
	}
	item := o.queue.at(last)
	seq := o.queue.at(first).seq
	records := int32(offsets.Ahead(from.Sequence, item.end()))
	var w batch.Rewriter
	pieces, err := w.Rewrite(in, batch.Options{Map: func(*batch.Record) (batch.Verdict, error) {
		at := offsets.Ahead(from.Sequence, seq)
		seq = offsets.Plus(seq, 1)
		if at < 0 || at >= int64(records) {
			return batch.Drop, nil
		}
		return batch.Keep, nil
	}})
	if err != nil {
		return decodeError(fmt.Errorf("cannot rebuild the batch at source offset %d: %w", item.first, err))
	}
	if len(pieces) != 1 || pieces[0].Batch.Records() != records {
		return decodeError(fmt.Errorf("cannot rebuild the batch at source offset %d: "+
			"expected the rebuilt data to be exactly one batch of %d records", item.first, records))
	}

	o.markIncomplete()
	o.mem.release(item)
	item.single = false // item.first is no longer the offset of the first record
	item.batch = pieces[0].Batch
	item.raw = false
	item.charged = int64(len(pieces[0].Batch))
	item.seq = from.Sequence
	item.records = records
	o.mem.held += item.charged
	o.mem.rewritten.Force(item.charged)
	item.batch.Patch(from)
	for i := first; i < last; i++ { // records that were moved into the rebuilt batch must not be counted twice
		earlier := o.queue.at(i)
		earlier.records = max(0, min(earlier.records, int32(offsets.Ahead(earlier.seq, from.Sequence))))
	}
	return nil
}
