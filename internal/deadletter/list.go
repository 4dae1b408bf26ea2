package deadletter

import (
	"context"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Letter describes a dead letter that has not been replayed yet.
type Letter struct {
	At        route.Partition // its partition in the dead-letter topic
	Offset    route.Offset    // its offset in that partition
	WrittenAt time.Time       // when the dead letter was written
	Time      time.Time       // the original timestamp of the record
	From      Origin          // From.Cluster is left empty
	Bytes     int             // the size of the key and the value
}

// maxLetters limits the number of dead letters that List returns, because the result is held in memory.
const maxLetters = 100_000

// maxListText limits the bytes that List copies from record headers. Any producer of the dead-letter topic can write
// arbitrarily large headers.
const maxListText = 24 << 20

// List returns the dead letters of a source topic that have not been replayed, in offset order for each partition. It
// reads all of them and does not change the replay progress. It returns ErrNoTopic, a broker error, or an error if the
// list is too large.
func (q *Queue) List(ctx context.Context, source, topic string) (all []Letter, err error) {
	w, err := q.newPass(ctx, source, topic)
	if err != nil {
		return nil, err
	}
	w.readOnly = true
	text := 0
	w.handle = func(_ context.Context, p route.Partition, record batch.Piece) error {
		return batch.Each(record.Batch, func(r *batch.Record) error {
			l, ok := parseLetter(r)
			if !ok || l.source != source {
				return nil
			}
			if len(all) == maxLetters {
				return fmt.Errorf("cannot list more than %d dead letters", maxLetters) //nolint:err113 // only displayed
			}
			if text += len(l.reason) + len(l.target.Topic); text > maxListText {
				return fmt.Errorf("cannot list the dead letters: the total size of their rejection reasons exceeds %d bytes", maxListText) //nolint:err113 // only displayed
			}
			all = append(all, Letter{
				At: p, Offset: record.First, WrittenAt: time.UnixMilli(r.Timestamp).UTC(), Time: time.UnixMilli(l.timestamp).UTC(), Bytes: len(r.Key) + len(r.Value),
				From: Origin{Source: route.Partition{Topic: source, Partition: l.partition}, Offset: l.offset, Target: l.target, Reason: l.reason},
			})
			return nil
		})
	}
	return all, w.run(ctx)
}
