package survey

import (
	"context"

	"github.com/causeway-mirror/causeway/batch"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/route"
)

// Misplaced looks for batches that a producer wrote after the log had lost all of the producer's earlier records. next is
// the producer's first unacknowledged record, which belongs at offset expected or later.
//
// found is true if the producer's first batch in the log is at or after next by its sequence, but is stored before
// expected. If the log starts at offset 0 with such batches, prefix is the offset that follows them. Otherwise it is 0.
func (l Log) Misplaced(ctx context.Context, next Sent, expected route.Offset) (found bool, prefix route.Offset, err error) {
	err = l.each(ctx, l.Start, l.End, func(b batch.Batch) (bool, error) {
		if !found && b.BaseOffset() >= expected {
			return false, nil
		}
		if !by(next.ID, b) {
			return !found, nil
		}
		if b.ProducerEpoch() != next.Epoch || offsets.Ahead(next.Sequence, b.BaseSequence()) < 0 {
			return false, nil
		}
		found = true
		if b.BaseOffset() != prefix {
			return false, nil
		}
		prefix = b.NextOffset()
		return true, nil
	})
	return found, prefix, err
}
