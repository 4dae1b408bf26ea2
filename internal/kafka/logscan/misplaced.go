package logscan

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// sequenceRange is the number of producer sequences. After that, sequences wrap to 0 (KIP-98).
const sequenceRange = 1 << 31

// Misplaced looks for batches that a producer wrote after the log had lost all of the producer's earlier records. The
// argument next is the producer's first unacknowledged record. Its offset should be at least the argument expected.
//
// found is true if the producer's first batch in the log has at least the sequence number of that record, but a lower
// offset than expected. If the log starts at offset 0 with such batches, prefix is the offset after them. Otherwise
// prefix is 0. The caller deletes all records below prefix, so prefix is also 0 if the batches could be old batches
// whose sequence numbers have wrapped.
func (l Log) Misplaced(ctx context.Context, next Sent, expected route.Offset) (found bool, prefix route.Offset, err error) {
	err = l.Each(ctx, l.Start, l.End, func(b batch.Batch) (bool, error) {
		if !found && b.BaseOffset() >= expected {
			return false, nil
		}
		if !producedBy(next.ID, b) {
			return !found, nil
		}
		ahead := offsets.Ahead(next.Sequence, b.BaseSequence())
		if b.ProducerEpoch() != next.Epoch || ahead < 0 {
			return false, nil
		}
		// Sequence numbers wrap, so an old batch that is more than 2³⁰ records before the first unacknowledged record
		// also appears to follow that record. Assume that this batch is such an old batch. spare is then the number of
		// offsets between the batch and the expected offset, minus the number of records that the producer wrote in
		// between.
		spare := int64(expected-b.BaseOffset()) - (sequenceRange - ahead)
		if spare >= 0 && spare%sequenceRange == 0 {
			return false, nil // the offset matches an old batch whose sequence number has wrapped
		}
		found = true
		if spare >= 0 || b.BaseOffset() != prefix {
			return false, nil
		}
		prefix = b.NextOffset()
		return true, nil
	})
	return found, prefix, err
}
