package logscan

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// IsMissing reports whether an error of Open means that the topic or the partition does not exist.
func IsMissing(err error) bool { return errors.Is(err, kerr.UnknownTopicOrPartition) }

// Stored describes one offset of a log.
type Stored struct {
	ProducerID int64  // -1 for a transaction marker, and for a record without a producer ID
	Digest     uint64 // of the record; 0 if there is none
	Cleaned    bool   // the log cleaner has removed the record
}

// At returns what the log has at an offset between Start and End.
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
