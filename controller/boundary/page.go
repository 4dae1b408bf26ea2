package boundary

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
)

// GapPage is a part of the records of a known gap.
type GapPage struct {
	Records []GapRecord `json:"records"`
	// Next is the offset at which the next page starts, or -1 after the last page.
	Next route.Offset `json:"next"`
	// Deleted is the number of offsets in the page's range that the log no longer covers.
	Deleted int64 `json:"deleted"`
	// Compacted is the number of offsets within the log whose records the log cleaner has removed.
	Compacted int64 `json:"compacted,omitempty"`
}

// GapRecord is a committed record that only one cluster has. JSON encodes the bytes in base64.
type GapRecord struct {
	Cluster   string       `json:"cluster"`
	Topic     string       `json:"topic"` // the name on that cluster
	Partition int32        `json:"partition"`
	Offset    route.Offset `json:"offset"`
	Timestamp int64        `json:"timestamp"` // in milliseconds since 1970
	Key       []byte       `json:"key"`
	Value     []byte       `json:"value"`
	Headers   []Header     `json:"headers"`
}

// Header is a record header.
type Header struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// OpenTransactionError means that a gap ends after the last stable offset, so its committed records are not known yet.
type OpenTransactionError string

func (e OpenTransactionError) Error() string { return string(e) }

// The size of a page of a gap, after which no further batch is added.
const (
	pageBytes   = 4 << 20
	pageRecords = 10_000
)

// ReadGap returns the first page of the committed records between two offsets. The page also counts the offsets whose
// records the cluster no longer has, so that an incomplete export can fail.
func (c *Cluster) ReadGap(
	ctx context.Context, partition route.Partition, id route.TopicID, from, to route.Offset,
) (GapPage, error) {
	page := GapPage{Records: []GapRecord{}, Next: route.NoOffset}
	log, err := c.Open(ctx, partition, c.ReadCommitted)
	if logscan.IsMissing(err) || err == nil && id.Differs(log.TopicID) {
		page.Deleted = int64(to - from)
		return page, nil
	} else if err != nil {
		return page, err
	}
	if to > log.End {
		all, err := c.Open(ctx, partition, false)
		if err != nil {
			return page, err
		} else if all.End > log.End {
			return page, OpenTransactionError(
				fmt.Sprintf("%s is readable only up to offset %d, and the gap ends at offset %d", partition, log.End, to),
			)
		}
	}
	// Every offset that is neither read nor skipped was removed, by retention, by compaction or with the end of the log.
	size := 0
	end := to
	var seen int64
	log.Skipped = func(b batch.Batch) { seen += int64(min(to, b.NextOffset()) - max(from, log.Start, b.BaseOffset())) }
	err = log.Each(ctx, from, to, func(b batch.Batch) (bool, error) {
		if size >= pageBytes || len(page.Records) >= pageRecords {
			page.Next = b.BaseOffset()
			end = b.BaseOffset()
			return false, nil
		}
		return true, batch.Each(b, func(r *batch.Record) error {
			if r.Offset >= max(from, log.Start) && r.Offset < to {
				size += page.add(c.Name, partition, b, r)
			}
			return nil
		})
	})
	inLog := int64(max(0, min(end, log.End)-max(from, log.Start)))
	page.Deleted = int64(end-from) - inLog
	page.Compacted = max(0, inLog-seen-int64(len(page.Records)))
	return page, err
}

// add appends a copy of a record, and returns its size in bytes.
func (page *GapPage) add(cluster string, p route.Partition, b batch.Batch, record *batch.Record) int {
	one := GapRecord{
		Cluster:   cluster,
		Topic:     p.Topic,
		Partition: p.Partition,
		Offset:    record.Offset,
		Timestamp: record.Timestamp,
		Key:       slices.Clone(record.Key),
		Value:     slices.Clone(record.Value),
		Headers:   []Header{},
	}
	if b.AppendTime() {
		one.Timestamp = b.MaxTimestamp()
	}
	size := len(record.Key) + len(record.Value)
	for _, h := range record.Headers {
		one.Headers = append(one.Headers, Header{Key: strings.Clone(h.Key), Value: slices.Clone(h.Value)})
		size += len(h.Key) + len(h.Value)
	}
	page.Records = append(page.Records, one)
	return size
}
