package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"time"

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
	keep := o.Map
	end := e.next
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

// Kafka's error codes for a batch that the target rejects because of its contents.
const (
	codeTooLarge         = "MESSAGE_TOO_LARGE"     // above the topic's max.message.bytes
	codeBeyondSegment    = "RECORD_LIST_TOO_LARGE" // above the topic's segment.bytes
	codeInvalidTimestamp = "INVALID_TIMESTAMP"
	codeInvalidRecord    = "INVALID_RECORD"
)

// classifyFailureLocked processes the first error in a series of responses, which belongs to entry i. It prepares the
// lane to send the records in other batches if that can help, and returns the error that the takeover must handle.
func (l *Lane) classifyFailureLocked(i uint64, failure *route.PartitionError) *route.PartitionError {
	out := &l.out
	item := out.queue.at(i)
	policy, kind := l.plan.On.forRejection(failure.Code)
	if l.merging.unmerge(item, failure, kind != "") {
		return failure
	}

	failure = l.splitLocked(item, failure)
	if i < out.queue.head {
		return failure // splitLocked has discarded the queue
	}
	if kind == "" {
		return explainTargetLimits(failure, out.idempotent())
	}
	if failure.Code == codeTooLarge || failure.Code == codeBeyondSegment {
		out.excess = 0
		if l.plan.MaxBatchBytes > 0 && len(item.batch) > l.plan.MaxBatchBytes {
			out.excess = len(item.batch)
		}
	}
	failure = explainRejection(&l.plan, item, failure)
	// If the batch was resent to confirm a takeover, the target already has its records and has rejected only the copy.
	// For example, the topic's limit may have been lowered since. Those records must not be reported as skipped.
	resent := out.state() == takeover.Confirming && out.takeover.StoredFrom(item.seq) > 0
	if (policy == Skip || policy == DeadLetter) && !resent {
		l.in.rejected = rejectedRange{
			first:  item.first,
			next:   item.next,
			single: item.single,
			epoch:  item.epoch,
			kind:   kind,
			err:    failure,
		}
		if policy == DeadLetter && item.single {
			l.in.rejected.record = bytes.Clone(item.batch)
		}
	}
	return failure
}

// skipRejectedLocked requests an epoch bump after a rejected record, once all earlier records are acknowledged.
func (l *Lane) skipRejectedLocked() {
	rejected := &l.in.rejected
	o := &l.out
	c := &l.pos.checkpoint
	switch {
	case rejected.err == nil || o.busy() || l.pos.bumpRequested():
	case !rejected.single:
		if rejected.endsBefore(c.SourceOffset) { // the batch was rejected as a whole, but the target has accepted each of its records separately
			*rejected = rejectedRange{}
		}
	case l.in.handled < rejected.first:
	case l.out.state() == takeover.Reconciling && o.surplus() > 0: // the target has accepted the rejected record from another worker
		*rejected = rejectedRange{}
		l.resetLocked()
	case c.SourceOffset == rejected.first && o.queue.len() == 0 && l.out.inSync(l.pos.checkpoint.Sequence):
		l.pos.requestBump(EpochBump{
			Cause:       RecordSkipped,
			At:          rejected.first,
			LeaderEpoch: rejected.epoch,
			Kind:        rejected.kind,
			Record:      rejected.record,
			Reason:      rejected.err.Error(),
		})
	}
}

// requestTooLargeError is the producer's error for a batch that is too large for any Produce request. The batch was not
// sent.
type requestTooLargeError interface {
	error
	MaxBatchBytes() int
}

// splitLocked handles the failure of an entry if the batch was too large for a Produce request. If the batch can be
// split, the lane lowers its batch size and the returned error is retriable. Otherwise the returned error halts the
// partition.
//
// The records are fetched again from the checkpoint, and are grouped into different batches. That is safe, because each
// record keeps its sequence number. Merging also changes batch boundaries, so the recovery code already handles this
// case.
func (l *Lane) splitLocked(e *entry, f *route.PartitionError) *route.PartitionError {
	tooLarge, ok := errors.AsType[requestTooLargeError](f.Err)
	if !ok || f.Class != route.Rejected {
		return f
	}
	limit := tooLarge.MaxBatchBytes()
	result := *f
	if e.records == 1 || limit <= 0 || smallerLimit(l.out.splitBytes, limit) == l.out.splitBytes {
		result.Err = fmt.Errorf("cannot send the batch at offset %d of source partition %s: %w",
			e.first, l.plan.Source, f.Err)
		return &result
	}
	result.Class = route.Busy
	if !l.out.busy() { // if other batches are in flight, do not split yet; the batch is split when its retry fails
		l.out.splitBytes = limit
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

// RejectedForSize reports whether the target has rejected a batch as too large. If the target's size limit has changed
// since, the partition must be restarted. RejectedForSize also returns two sizes in bytes. The first (limit) is the
// size at which batches are split, or 0 if they are not split. The second (size) is the size of the rejected batch, or
// 0 if that batch is within the limit.
func (l *Lane) RejectedForSize() (limit, size int, rejected bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.plan.MaxBatchBytes, l.out.excess, l.out.rejectedForSize()
}

// explainRejection makes an error about the contents of a batch actionable. It adds the partitions, the source offset,
// the size, the limit, and the setting to change.
func explainRejection(plan *Plan, item *entry, failure *route.PartitionError) *route.PartitionError {
	var cause, fix string
	switch failure.Code {
	case codeTooLarge, codeBeyondSegment:
		cause, fix = explainSize(failure.Code, len(item.batch), plan.MaxBatchBytes)
	case codeInvalidTimestamp:
		cause = "a timestamp is outside the range that the topic allows (the newest in the batch is " +
			time.UnixMilli(item.batch.MaxTimestamp()).UTC().Format(time.RFC3339) + ")"
		fix = "raise message.timestamp.before.max.ms or message.timestamp.after.max.ms " +
			"(message.timestamp.difference.max.ms before Kafka 3.6) on the target topic"
	default:
		cause = "a record failed the broker's validation, usually because it has no key and the topic is compacted"
		fix = "check cleanup.policy of the target topic"
	}

	records := "the record"
	if item.records > 1 {
		records = fmt.Sprintf("the batch of %d records", item.records)
	}
	text := fmt.Sprintf("target partition %s rejected %s at offset %d of source partition %s (%d bytes): %s",
		plan.Target, records, item.first, plan.Source, len(item.batch), cause)
	if policy, kind := plan.On.forRejection(failure.Code); policy != Skip && policy != DeadLetter {
		text += "; " + fix + ", or set route.on." + kind + " to skip or dead-letter"
	}
	explained := *failure
	explained.Err = errors.New(text) //nolint:err113 // only displayed
	return &explained
}

// explainSize returns which size limit a rejected batch exceeds, and how to raise it.
func explainSize(code string, size, maxBytes int) (cause, fix string) {
	limit := strconv.Itoa(maxBytes)
	fix = "raise max.message.bytes on the target topic"
	switch {
	case code == codeBeyondSegment:
		return "its size exceeds the topic's segment.bytes", "raise segment.bytes on the target topic"
	case maxBytes == 0:
		return "its size exceeds the topic's max.message.bytes, whose value is unknown", fix
	case size <= maxBytes: // the limit was lowered, or the broker recompressed the batch
		return "the broker reports that the batch exceeds the topic's max.message.bytes, which was " + limit + " when last read", fix
	}
	return "the topic's max.message.bytes is " + limit, fix
}

// explainTargetLimits names the setting for a target that rejects idempotent producers or a codec. It returns other
// errors unchanged.
func explainTargetLimits(f *route.PartitionError, idempotent bool) *route.PartitionError {
	explained := *f
	switch {
	case f.Code == "UNSUPPORTED_COMPRESSION_TYPE", f.Code == "UNSUPPORTED_FOR_MESSAGE_FORMAT" && !idempotent:
		explained.Err = fmt.Errorf("%w; list the codecs that the target accepts in route.target_codecs", f.Err)
	case f.Code == "UNSUPPORTED_FOR_MESSAGE_FORMAT":
		explained.Err = fmt.Errorf("%w; an idempotent producer needs message.format.version 0.11.0 or later on the target topic; %s",
			f.Err, route.AtLeastOnceHint)
	case f.Code == "CLUSTER_AUTHORIZATION_FAILED" && idempotent:
		explained.Err = fmt.Errorf("%w; %s", f.Err, route.AtLeastOnceHint)
	default:
		return f
	}
	return &explained
}
