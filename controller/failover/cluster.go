package failover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Cluster reads the logs of a Kafka cluster.
type Cluster struct {
	Client *wire.Client
	// The following fields describe how the route reads this cluster. They are set only for the source.
	ReadCommitted bool
	// Records returns the filter and transform of a topic, or nil. The field may be nil.
	Records func(topic string) func(*batch.Record) (batch.Verdict, error)
}

// logs holds the offsets of some topics of a cluster.
type logs struct {
	err       error // the cluster is unreachable
	clusterID string
	topics    map[string]wire.TopicMetadata
	offsets   map[route.Partition]wire.LogOffsets
}

func (l *logs) of(p route.Partition) wire.LogOffsets {
	if log, listed := l.offsets[p]; listed {
		return log
	}
	return wire.LogOffsets{Err: cmp.Or[error](l.err, l.topics[p.Topic].Err, kerr.UnknownTopicOrPartition)}
}

// missing reports whether the cluster has responded that a partition does not exist.
func (l *logs) missing(p route.Partition) bool {
	_, listed := l.offsets[p]
	err := l.topics[p.Topic].Err
	return !listed && l.err == nil && (err == nil || logscan.IsMissing(err))
}

// describe lists the offsets of topics. Failures are part of the result.
func (c *Cluster) describe(ctx context.Context, topics []string, timeout time.Duration) *logs {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m, err := c.Client.Metadata(ctx, topics...)
	if err != nil {
		return &logs{err: err}
	}
	return &logs{clusterID: m.ClusterID, topics: m.Topics, offsets: c.Client.LogOffsets(ctx, m.Leaders(topics))}
}

func (c *Cluster) open(ctx context.Context, p route.Partition, committed bool) (logscan.Log, error) {
	return logscan.Open(ctx, c.Client, p, committed)
}

// endOfCopies returns the target offset after the records that directly follow a checkpoint and have its producer ID.
// unconfirmed is the number of these records that the checkpoint's source offset has not passed. It follows from the
// sequence numbers, because the checkpoint's target offset can be stale after a takeover.
func (c *Cluster) endOfCopies(ctx context.Context, p route.Partition, at *offsets.Checkpoint) (end route.Offset, unconfirmed int64, err error) {
	log, err := c.open(ctx, p, false)
	if err != nil {
		return 0, 0, err
	}
	if at.TargetOffset < 0 {
		tail, err := log.Tail(ctx, func(id int64) bool { return id == at.ProducerID }, logscan.Unlimited)
		if !tail.Found {
			return log.Start, 0, err
		}
		return tail.Offset + 1, 0, err
	}
	end = at.TargetOffset
	err = log.Each(ctx, max(end, log.Start), log.End, func(b batch.Batch) (bool, error) {
		if b.ProducerID() != at.ProducerID {
			return false, nil
		}
		end = b.NextOffset()
		if unconfirmed = int64(end - at.TargetOffset); b.ProducerEpoch() == at.ProducerEpoch {
			unconfirmed = max(0, offsets.Ahead(at.Sequence, offsets.Plus(b.BaseSequence(), b.LastOffsetDelta()+1)))
		}
		return true, nil
	})
	return end, unconfirmed, err
}

// skip returns the source offset after the first n mirrored records from an offset on. If the log has fewer records,
// the result is after the end of the log.
func (c *Cluster) skip(ctx context.Context, p route.Partition, from route.Offset, n int64) (route.Offset, error) {
	log, err := c.open(ctx, p, c.ReadCommitted)
	if err != nil || from < log.Start { // deleted records cannot be counted
		return from + route.Offset(n), err
	}
	source := logscan.Source{Log: log}
	if c.Records != nil {
		source.Records = c.Records(p.Topic)
	}
	for n > 0 && from < log.End {
		first, _, err := source.First(ctx, from, log.End)
		if err != nil || first < 0 {
			return log.End + route.Offset(n), err
		}
		from = min(first+route.Offset(n), log.End)
		counted, err := source.Count(ctx, first, from)
		if err != nil {
			return 0, err
		}
		n -= counted
	}
	return from + route.Offset(n), nil
}

// tail returns the range from the first to the last record that a consumer can read between two offsets. The range is
// empty if there are only transaction markers and aborted records.
func (c *Cluster) tail(ctx context.Context, p route.Partition, from, to route.Offset) (tailRange, error) {
	log, err := c.open(ctx, p, c.ReadCommitted)
	if err != nil || log.End < to { // an open transaction may still commit
		return tailRange{From: from, To: to}, err
	}
	source := logscan.Source{Log: log}
	first, _, err := source.First(ctx, max(from, log.Start), to)
	if err != nil || first < 0 {
		return tailRange{}, err
	}
	last, err := source.Back(ctx, to, 1)
	return tailRange{From: first, To: last.First + 1}, err
}

// The size of a page of the stranded tail, after which no further batch is added.
const (
	pageBytes   = 4 << 20
	pageRecords = 10_000
)

// read returns the first page of the committed records between two offsets. The page also counts the offsets whose
// records the source no longer has, so that an incomplete export can fail.
func (c *Cluster) read(ctx context.Context, p route.Partition, id route.TopicID, from, to route.Offset) (StrandedPage, error) {
	page := StrandedPage{Records: []StrandedRecord{}, Next: route.NoOffset}
	log, err := c.open(ctx, p, c.ReadCommitted)
	if logscan.IsMissing(err) || err == nil && id.Differs(log.TopicID) {
		return page, refusal(rule{code: status.TopicRecreated}, p.Topic+" (on the source, after the cutover)")
	} else if err != nil {
		return page, err
	}
	if to > log.End {
		all, err := c.open(ctx, p, false)
		if err != nil {
			return page, err
		} else if all.End > log.End {
			return page, refusal(rule{code: status.OpenTransaction},
				fmt.Sprintf("%s is readable only up to offset %d, and its stranded tail ends at offset %d", p, log.End, to))
		}
	}
	// Every offset that is neither read nor skipped was removed, by retention, by compaction or with the end of the log.
	size, end, seen := 0, to, int64(0)
	log.Skipped = func(b batch.Batch) { seen += int64(min(to, b.NextOffset()) - max(from, log.Start, b.BaseOffset())) }
	err = log.Each(ctx, from, to, func(b batch.Batch) (bool, error) {
		if size >= pageBytes || len(page.Records) >= pageRecords {
			page.Next, end = b.BaseOffset(), b.BaseOffset()
			return false, nil
		}
		return true, batch.Each(b, func(r *batch.Record) error {
			if r.Offset >= max(from, log.Start) && r.Offset < to {
				size += page.add(p, b, r)
			}
			return nil
		})
	})
	page.Deleted = max(0, int64(end-from)-seen-int64(len(page.Records)))
	return page, err
}

// add appends a copy of a record, and returns its size in bytes.
func (page *StrandedPage) add(p route.Partition, b batch.Batch, r *batch.Record) int {
	one := StrandedRecord{
		Topic: p.Topic, Partition: p.Partition, Offset: r.Offset, Timestamp: r.Timestamp,
		Key: slices.Clone(r.Key), Value: slices.Clone(r.Value), Headers: []Header{},
	}
	if b.AppendTime() {
		one.Timestamp = b.MaxTimestamp()
	}
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		one.Headers = append(one.Headers, Header{Key: strings.Clone(h.Key), Value: slices.Clone(h.Value)})
		size += len(h.Key) + len(h.Value)
	}
	page.Records = append(page.Records, one)
	return size
}
