package logscan

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// DigestsAfter returns the digests of the target records that follow a checkpoint, in log order. It includes only
// records with the checkpoint's producer ID and epoch. The argument n is the number of such records that the caller
// knows were written. The boolean result is false if some of the records have been removed from the log.
func (l Log) DigestsAfter(ctx context.Context, at offsets.Checkpoint, n int64) (digests []uint64, whole bool, err error) {
	whole = l.Start <= at.TargetOffset
	all, err := l.walk(ctx, at.TargetOffset, l.End, func(b batch.Batch) (bool, error) {
		if !producedBy(at.ProducerID, b) || b.ProducerEpoch() != at.ProducerEpoch {
			return true, nil
		}
		ahead := offsets.Ahead(at.Sequence, b.BaseSequence())
		whole = whole && ahead <= int64(len(digests)) && b.Dense()
		known := int64(len(digests)) - ahead // number of records in this batch that precede the checkpoint
		return whole, batch.Each(b, func(r *batch.Record) error {
			if known--; known < 0 {
				digests = append(digests, r.Digest())
			}
			return nil
		})
	})
	return digests, whole && (all || int64(len(digests)) >= n), err // compaction may leave only a batch's header
}

// MatchDigests searches the log for records with the given digests, in the given order. It starts at a position and
// skips records that do not match. It returns the position after the last match. The boolean result is false if more
// than maxGap bytes are read without a match.
//
// MatchDigests is used to find out which source records a filter kept. A filter depends only on a record's key, value
// and headers, so it treats equal records in the same way. If a record was deleted from the log, a later equal record
// could be matched by mistake. MatchDigests therefore returns false if records have been removed from the scanned
// range.
func (l Log) MatchDigests(ctx context.Context, from route.Position, digests []uint64, maxGap int64) (after route.Position, found bool, err error) {
	after = from
	if len(digests) == 0 {
		return after, true, nil
	}
	left := maxGap
	whole, err := l.walk(ctx, from.Offset, l.End, func(b batch.Batch) (bool, error) {
		left -= int64(b.Len())
		err := batch.Each(b, func(r *batch.Record) error {
			if r.Offset >= from.Offset && len(digests) > 0 && r.Digest() == digests[0] {
				digests, left = digests[1:], maxGap
				after = route.Position{Offset: r.Offset + 1, LeaderEpoch: b.LeaderEpoch()}
			}
			return nil
		})
		return len(digests) > 0 && left > 0, err
	})
	return after, len(digests) == 0 && whole, err
}
