package logscan

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// producedBy reports whether a batch was written with the given producer ID.
func producedBy(id int64, b batch.Batch) bool {
	return b.Magic() >= 2 && b.ProducerID() == id && b.BaseSequence() >= 0
}

// scanBackward reads a log from end toward its start, in ranges of growing size. Batches within a range are visited in
// log order. After each range, scanBackward calls done, and stops if done returns true.
func (l Log) scanBackward(ctx context.Context, end route.Offset, visit func(batch.Batch) (more bool, err error), done func() bool) error {
	for span, to := route.Offset(1), end; to > l.Start && !done(); span *= 8 {
		from := max(l.Start, to-span)
		if err := l.Each(ctx, from, to, visit); err != nil {
			return err
		}
		to = from
	}
	return nil
}

// Sent identifies a record by its producer ID, producer epoch and sequence.
type Sent struct {
	ID       int64
	Epoch    int16
	Sequence int32
}

// Find searches the log, up to maxOffset, for the record with the given producer ID, epoch and sequence number. It
// returns the record's offset and digest. The offset is NoOffset if the record is not found. The digest is 0 if
// compaction has removed the record from its batch.
func (l Log) Find(ctx context.Context, s Sent, maxOffset route.Offset) (at route.Offset, digest uint64, err error) {
	passed := false
	at = route.NoOffset
	err = l.scanBackward(ctx, min(maxOffset+1, l.End), func(b batch.Batch) (bool, error) {
		if !producedBy(s.ID, b) || b.ProducerEpoch() > s.Epoch {
			return true, nil
		}
		nth := offsets.Ahead(b.BaseSequence(), s.Sequence)
		if b.ProducerEpoch() < s.Epoch || nth > int64(b.LastOffsetDelta()) {
			passed = true // the record can only be after this batch
			return true, nil
		}
		if nth < 0 {
			return false, nil
		}
		at = b.BaseOffset() + route.Offset(nth)
		return false, batch.Each(b, func(r *batch.Record) error {
			if r.Offset == at {
				digest = r.Digest()
			}
			return nil
		})
	}, func() bool { return passed || at >= 0 })
	return at, digest, err
}
