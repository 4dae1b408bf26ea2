package logscan

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// sequenceRange is the number of producer sequences. After that, sequences wrap to 0 (KIP-98).
const sequenceRange = 1 << 31

// Misplaced detects a specific kind of data loss: the log lost all records of a producer, and the producer then
// continued to write to it. The argument next identifies the producer's first unacknowledged record. The argument
// expected is the lowest offset that this record can have if nothing was lost.
//
// A producer's first batch in the log is misplaced if two conditions hold: its records are unacknowledged according to
// their sequence numbers, and its offset is lower than expected. The result found is then true. If the log starts at
// offset 0 with misplaced batches, the result prefix is the offset after those batches; otherwise it is 0. The caller
// deletes all records below prefix. For safety, prefix is therefore also 0 if the batches could be old batches whose
// sequence numbers have wrapped.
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
		// Sequence numbers wrap around, so a batch that is more than 2³⁰ records old can look like a new batch. Check
		// whether this batch could be such an old batch. If it were, the producer would have written a known number of
		// records after it. The variable spare is the distance from the batch to the expected offset, minus that
		// number.
		spare := int64(expected-b.BaseOffset()) - (sequenceRange - ahead)
		if spare >= 0 && spare%sequenceRange == 0 {
			return false, nil // this is probably an old batch that looks new because sequence numbers have wrapped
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
