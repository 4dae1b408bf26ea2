package fetcher

import (
	"errors"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// filter validates a partition's batches and stores those to forward in l.batches. It returns the position after the
// last batch that it read. On an error, the batches before the invalid one are still valid.
func (l *loop) filter(from route.Offset, rp *kmsg.FetchResponseTopicPartition) (end route.Position, err error) {
	l.batches = l.batches[:0]
	l.marks = route.LogMarks{}
	l.compacted = false
	l.aborted.Reset(rp.AbortedTransactions, l.f.cfg.ReadCommitted)
	end = route.Position{Offset: from, LeaderEpoch: -1}
	for rest := rp.RecordBatches; ; {
		current, left, err := batch.Next(rest)
		if errors.Is(err, io.EOF) || errors.Is(err, batch.ErrTruncated) {
			return end, nil // the next fetch returns the rest
		}
		if err != nil {
			return end, err
		}
		if err := current.Check(); err != nil {
			return end, err
		}
		if err := current.CheckCRC(); err != nil {
			return end, err
		}
		rest = left
		keep := l.aborted.Keeps(current)
		if current.NextOffset() <= from {
			continue // a response may start before the fetch offset
		}
		// Holes between batches are normal, for example after compaction. Overlapping batches are corrupt.
		if end.Offset > from && current.BaseOffset() < end.Offset {
			return end, &batch.CorruptError{
				Offset: current.BaseOffset(),
				Field:  "baseOffset",
				Value:  int64(current.BaseOffset()),
				Reason: "overlaps the previous batch",
			}
		}
		// Only the fetcher can distinguish removed records from markers and aborted transactions. The lane checks
		// compressed legacy messages, because decoding can wait for memory.
		l.compacted = l.compacted || current.LacksOffsetsFrom(end.Offset)
		end = route.Position{Offset: current.NextOffset(), LeaderEpoch: current.LeaderEpoch()}
		l.marks.Last = markOf(current)
		if l.marks.First.IsZero() {
			l.marks.First = l.marks.Last
		}
		if keep && current.Records() > 0 {
			l.batches = append(l.batches, current)
		}
	}
}
