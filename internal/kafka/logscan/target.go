package logscan

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// producedBy reports whether a batch was written with the given producer ID.
func producedBy(id int64, b batch.Batch) bool {
	return b.Magic() >= 2 && b.ProducerID() == id && b.BaseSequence() >= 0
}

// scanBackward reads a log from end toward its start, in ranges of growing size. Batches within a range are visited in
// log order. After each range, scanBackward calls done, and stops if done returns true.
func (l Log) scanBackward(
	ctx context.Context, end route.Offset, visit func(batch.Batch) (more bool, err error), done func() bool,
) error {
	to := end
	for span := route.Offset(1); to > l.Start && !done(); span *= 8 {
		from := max(l.Start, to-span)
		if err := l.Each(ctx, from, to, visit); err != nil {
			return err
		}
		to = from
	}
	return nil
}

// maxTrailingMarkers limits the offsets that StartOfMarkers reads. So many markers take about 20 MB.
const maxTrailingMarkers = 1 << 18

// StartOfMarkers returns the first offset of the consecutive transaction markers that directly precede the offset end. It
// returns end if there are none.
func (l Log) StartOfMarkers(ctx context.Context, end route.Offset) (route.Offset, error) {
	markers := map[route.Offset]bool{}
	l.Start = max(l.Start, end-maxTrailingMarkers)
	l.Skipped = func(b batch.Batch) { markers[b.BaseOffset()] = b.Control() }
	found := false
	err := l.scanBackward(ctx, end, func(batch.Batch) (bool, error) {
		found = true
		return true, nil
	}, func() bool { return found })
	for markers[end-1] {
		end--
	}
	return end, err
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

// DigestsAfter returns the digests of the target records that follow a checkpoint, in log order. It includes only
// records with the checkpoint's producer ID and epoch. The argument count is the number of such records that the caller
// knows were written. The boolean result is false if some of the records have been removed from the log.
func (l Log) DigestsAfter(
	ctx context.Context, at offsets.Checkpoint, count int64,
) (digests []uint64, whole bool, err error) {
	whole = l.Start <= at.TargetOffset
	all, err := l.walk(ctx, at.TargetOffset, l.End, func(b batch.Batch) (bool, error) {
		if !producedBy(at.ProducerID, b) || b.ProducerEpoch() != at.ProducerEpoch {
			return true, nil
		}
		ahead := offsets.Ahead(at.Sequence, b.BaseSequence())
		whole = whole && ahead <= int64(len(digests)) && b.Dense()
		known := int64(len(digests)) - ahead // number of records in this batch that precede the checkpoint
		return whole, batch.Each(b, func(r *batch.Record) error {
			known--
			if known < 0 {
				digests = append(digests, r.Digest())
			}
			return nil
		})
	})
	return digests, whole && (all || int64(len(digests)) >= count), err // compaction may leave only a batch's header
}

// MatchDigests searches the log for records with the given digests, in the given order. It starts at a position and
// skips records that do not match. It returns the position after the last match. The boolean result is false if more
// than maxUnmatched bytes are read without a match.
//
// MatchDigests is used to find out which source records a filter kept. A filter depends only on a record's key, value
// and headers, so it treats equal records in the same way. If a record was deleted from the log, a later equal record
// could be matched by mistake. MatchDigests therefore returns false if records have been removed from the scanned
// range.
func (l Log) MatchDigests(
	ctx context.Context, from route.Position, digests []uint64, maxUnmatched int64,
) (after route.Position, found bool, err error) {
	after = from
	if len(digests) == 0 {
		return after, true, nil
	}
	left := maxUnmatched
	whole, err := l.walk(ctx, from.Offset, l.End, func(b batch.Batch) (bool, error) {
		left -= int64(b.Len())
		err := batch.Each(b, func(r *batch.Record) error {
			if r.Offset >= from.Offset && len(digests) > 0 && r.Digest() == digests[0] {
				digests = digests[1:]
				left = maxUnmatched
				after = route.Position{Offset: r.Offset + 1, LeaderEpoch: b.LeaderEpoch()}
			}
			return nil
		})
		return len(digests) > 0 && left > 0, err
	})
	return after, len(digests) == 0 && whole, err
}

// IsMissing reports whether an error from Open means that the topic or the partition does not exist.
func IsMissing(err error) bool { return errors.Is(err, kerr.UnknownTopicOrPartition) }

// Stored describes one offset of a log.
type Stored struct {
	ProducerID int64  // -1 for a transaction marker or a record without a producer ID
	Digest     uint64 // 0 if there is no record at the offset
	Cleaned    bool   // compaction has removed the record
}

// At describes the record at the given offset. The offset must be between the log's Start and End offsets.
func (l Log) At(ctx context.Context, offset route.Offset) (Stored, error) {
	found := Stored{ProducerID: -1}
	whole, err := l.walk(ctx, offset, offset+1, func(b batch.Batch) (bool, error) {
		found.ProducerID = b.ProducerID()
		return false, batch.Each(b, func(r *batch.Record) error {
			if r.Offset == offset {
				found.Digest = r.Digest()
			}
			return nil
		})
	})
	found.Cleaned = found.Digest == 0 && !whole
	return found, err
}

// FillerKey is the record key of the fillers between the records of a compacted partition (ADR 24).
const FillerKey = "causeway.filler"

// HasFillerKey reports whether a batch has a record with FillerKey.
func HasFillerKey(b batch.Batch) bool { return errors.Is(checkNoFillers(b), errFillerKey) }

var errFillerKey = errors.New("found a record with the key " + FillerKey)

func checkNoFillers(b batch.Batch) error {
	return batch.Each(b, func(r *batch.Record) error {
		if string(r.Key) == FillerKey {
			return errFillerKey
		}
		return nil
	})
}

// CheckNoFillers returns nil if it has read a whole partition from every in-sync replica without finding FillerKey. Each
// replica has its own log cleaner.
func CheckNoFillers(ctx context.Context, client *wire.Client, p route.Partition) error {
	log, err := Open(ctx, client, p, false)
	if err != nil {
		return err
	}
	for _, replica := range log.InSyncReplicas() {
		err = replica.Each(ctx, log.Start, log.End, func(b batch.Batch) (bool, error) { return true, checkNoFillers(b) })
		if errors.Is(err, errFillerKey) { // Each describes it as a read error
			return errFillerKey
		}
		if err != nil {
			return err
		}
	}
	return nil
}
