package logscan

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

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
