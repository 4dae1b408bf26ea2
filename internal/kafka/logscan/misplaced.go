package logscan

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// sequenceRange is the number of producer sequences. After that, sequences wrap to 0 (KIP-98).
const sequenceRange = 1 << 31

// Misplaced looks for batches that a producer wrote after the log had lost all of the producer's earlier records. next
// is the producer's first unacknowledged record, which belongs at offset expected or later.
//
// found is true if the producer's first batch in the log has a sequence at or after next, but an offset before
// expected. If the log starts at offset 0 with such batches, prefix is the offset after them. Otherwise it is 0. It is
// also 0 if the batches could be old ones whose sequences have wrapped, because the caller deletes the prefix.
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
		// Sequences wrap, so an old batch that is more than 2³⁰ records before next also appears to follow it. spare is the
		// number of offsets before expected that the records from such a batch up to next would leave unused.
		spare := int64(expected-b.BaseOffset()) - (sequenceRange - ahead)
		if spare >= 0 && spare%sequenceRange == 0 {
			return false, nil // the batch is exactly where an old batch belongs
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
