package mirror

import (
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/route"
)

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
