package mirror

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
)

// An error policy can skip a record that the target rejects. Skipping a record shifts all later sequence numbers, so
// the producer epoch is bumped after the skip. A second worker may still use the old epoch, unaware of the skip. That
// worker cannot write any later record, because the target would first have to accept the rejected record.
//
// A broker rejects a whole batch, so the lane finds the record in steps. Between two steps it fetches again from its
// checkpoint:
//
//  1. A batch is rejected. The lane sends its records one by one.
//  2. A single record is rejected. The lane reads the source up to that record and no further.
//  3. All earlier records are acknowledged. The connector restarts the partition after the record, in a new epoch.
//
// A crash between the steps needs no cleanup, because the target rejects the same record for the next owner (ADR 13).

// rejectedRange is the batch or record that the target has rejected. The zero value means that there is none.
type rejectedRange struct {
	first, next route.Offset // the source offset range [first, next)
	single      bool         // the range is the single record at first
	epoch       int32        // the source's leader epoch of the last record before next
	kind        string       // "oversized" or "refused"; see Policies.forRejection
	err         *route.PartitionError
	// record is a batch with only the rejected record, kept for the dead-letter topic. It is not charged to the memory
	// budget, because a lane has at most one.
	record batch.Batch
}

// blocks reports whether the given source offset is at or after a record that the target has rejected. Such an offset
// must not be fetched.
func (a *rejectedRange) blocks(at route.Offset) bool { return a.single && at >= a.first }

// endsBefore reports whether the whole range is before the offset.
func (a *rejectedRange) endsBefore(at route.Offset) bool {
	return a.err != nil && (a.single && at > a.first || !a.single && at >= a.next)
}

// clamp returns the offset, or the offset of the rejected record if that is lower.
func (a *rejectedRange) clamp(at route.Offset) route.Offset {
	if a.blocks(at) {
		return a.first
	}
	return at
}

// affects reports whether an entry must be re-encoded because the target rejected a batch. That is the case if the
// entry contains the rejected record, or if its records must be sent one by one.
func (a *rejectedRange) affects(e *entry) bool {
	if a.single {
		return len(e.batch) > 0 && e.batch.NextOffset() > e.next
	}
	return e.first < a.next && e.next > a.first
}

// configureRewrite sets the rewrite options for a batch that contains a record that the target has rejected.
func (a *rejectedRange) configureRewrite(e *entry, o *batch.Options) {
	if !a.single {
		o.MaxBytes = 1 // forces one record per batch
		return
	}
	keep, end := o.Map, e.next
	o.Map = func(r *batch.Record) (batch.Verdict, error) {
		switch {
		case r.Offset >= end:
			return batch.Drop, nil
		case keep != nil:
			return keep(r)
		}
		return batch.Keep, nil
	}
}

// noteRejectedLocked remembers that the target has rejected the batch at queue index i. It does so only if the error
// policy is to skip rejected records.
func (l *Lane) noteRejectedLocked(i uint64, f *route.PartitionError) {
	o := &l.out
	policy, kind := l.plan.On.forRejection(f.Code)
	if policy != Skip && policy != DeadLetter || l.takeover.State() == takeover.Failing || i < o.queue.head {
		return
	}
	e := o.queue.at(i)
	if l.takeover.State() == takeover.Confirming && l.takeover.StoredFrom(e.seq) > 0 {
		return // the target already has the record and has rejected only the resent copy
	}
	l.in.rejected = rejectedRange{first: e.first, next: e.next, single: e.single, epoch: e.epoch, kind: kind, err: f}
	if policy == DeadLetter && e.single {
		l.in.rejected.record = bytes.Clone(e.batch)
	}
}

// skipRejectedLocked requests an epoch bump after a rejected record, once all earlier records are acknowledged.
func (l *Lane) skipRejectedLocked() {
	a, o, c := &l.in.rejected, &l.out, &l.pos.checkpoint
	switch {
	case a.err == nil || o.inFlight.len() > 0 || l.pos.bump.Cause != 0:
	case !a.single:
		if a.endsBefore(c.SourceOffset) { // the batch was rejected as a whole, but the target has accepted each of its records separately
			*a = rejectedRange{}
		}
	case l.in.handled < a.first:
	case l.takeover.State() == takeover.Reconciling && l.takeover.StoredFrom(o.ready) > 0: // the target has accepted the rejected record from another worker
		*a = rejectedRange{}
		l.resetLocked()
	case c.SourceOffset == a.first && o.queue.len() == 0 && l.inSyncLocked():
		l.bumpEpochLocked(EpochBump{Cause: RecordSkipped, At: a.first, LeaderEpoch: a.epoch, Kind: a.kind, Record: a.record, Reason: a.err.Error()})
	}
}

// requestTooLargeError is the producer's error for a batch that is too large for any Produce request. The batch was not
// sent.
type requestTooLargeError interface {
	error
	MaxBatchBytes() int
}

// splitLocked handles the failure of entry i if the batch was too large for a Produce request. If the batch can be
// split, the lane lowers its batch size and the returned error is retriable. Otherwise the returned error halts the
// partition.
//
// The records are fetched again from the checkpoint, and are grouped into different batches. That is safe, because each
// record keeps its sequence number. Merging also changes batch boundaries, so the recovery code already handles this
// case.
func (l *Lane) splitLocked(i uint64, f *route.PartitionError) *route.PartitionError {
	tooLarge, ok := errors.AsType[requestTooLargeError](f.Err)
	q := &l.out.queue
	if !ok || f.Class != route.Rejected || i < q.head || i >= q.tail {
		return f
	}
	e, limit, result := q.at(i), tooLarge.MaxBatchBytes(), *f
	if e.records == 1 || limit <= 0 || smallerLimit(l.in.splitBytes, limit) == l.in.splitBytes {
		result.Err = fmt.Errorf("cannot send the batch at offset %d of source partition %s: %w", e.first, l.plan.Source, f.Err)
		return &result
	}
	result.Class = route.Busy
	if l.out.inFlight.len() == 0 { // if other batches are in flight, do not split yet; the batch is split when its retry fails
		l.in.splitBytes = limit
		l.resetLocked()
	}
	return &result
}

// smallerLimit returns the smaller of two limits, where 0 means unlimited.
func smallerLimit(a, b int) int {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
