package cutover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Cluster reads the logs of a Kafka cluster.
type Cluster struct {
	Name   string
	Client *wire.Client
	Groups *groups.Client
	// ReadCommitted is true if the route omits aborted transactions.
	ReadCommitted bool
	// Filled is true if the workers fill the offset gaps of the source with abort markers (route.preserve_offsets). It is set
	// only for the target.
	Filled bool
	// Records returns the filter and transform of a topic, or nil. It is set only for the source, and may be nil.
	Records func(topic string) func(*batch.Record) (batch.Verdict, error)
}

// logs holds the offsets of some topics of a cluster.
type logs struct {
	err       error // the cluster is unreachable
	clusterID string
	brokers   int // the number of live brokers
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

// stateOf returns the state of a partition's log, for the comparison with a checkpoint.
func (l *logs) stateOf(p route.Partition) offsets.LogState {
	log := l.of(p)
	return offsets.LogState{Missing: l.missing(p), TopicID: l.topics[p.Topic].ID, End: log.End, EndKnown: log.Err == nil}
}

// recreated reports whether the cluster has responded that a topic with an ID no longer exists.
func (l *logs) recreated(topic string, id route.TopicID) bool {
	return l.missing(route.Partition{Topic: topic}) || id.Differs(l.topics[topic].ID)
}

// offline returns the error of a partition that exists on a reachable cluster, but cannot be read.
func (l *logs) offline(p route.Partition) error {
	if l.err == nil && !l.missing(p) {
		return l.of(p).Err
	}
	return nil
}

// partitions lists the partitions of a topic, in the order of their numbers.
func (l *logs) partitions(topic string) []route.Partition {
	all := make([]route.Partition, len(l.topics[topic].Partitions))
	for n := range all {
		all[n] = route.Partition{Topic: topic, Partition: int32(n)}
	}
	return all
}

// leaders returns the broker IDs of the leaders of all partitions.
func (l *logs) leaders() map[route.Partition]int32 {
	return (&wire.Metadata{Topics: l.topics}).Leaders(slices.Collect(maps.Keys(l.topics)))
}

// empty reports whether a topic is missing, or has never had a record.
func (l *logs) empty(topic string) bool {
	return l.missing(route.Partition{Topic: topic}) || len(l.partitions(topic)) > 0 &&
		!slices.ContainsFunc(l.partitions(topic), func(p route.Partition) bool { return l.of(p).Err != nil || l.of(p).End > 0 })
}

// describe lists the offsets of topics. Failures are part of the result.
func (c *Cluster) describe(ctx context.Context, topics []string, timeout time.Duration) *logs {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m, err := c.Client.Metadata(ctx, topics...) // without names, it returns all topics
	if err != nil {
		return &logs{err: err}
	}
	return &logs{
		clusterID: m.ClusterID,
		brokers:   len(m.Brokers),
		topics:    m.Topics,
		offsets:   c.Client.LogOffsets(ctx, m.Leaders(topics)),
	}
}

func (c *Cluster) open(ctx context.Context, p route.Partition, committed bool) (logscan.Log, error) {
	return logscan.Open(ctx, c.Client, p, committed)
}

// endOfRecords returns the offset after the last record that a consumer can read, or could have read, between two offsets. It
// returns from if the range has only transaction markers and aborted records.
func (c *Cluster) endOfRecords(ctx context.Context, logs *logscan.Set, p route.Partition, from, to route.Offset) (route.Offset, error) {
	log, err := logs.Log(p, c.ReadCommitted)
	if err != nil || log.End < to { // an open transaction may still commit
		return to, err
	}
	source := logscan.Source{Log: log}
	start := min(max(from, log.Start), to)
	first, _, err := source.First(ctx, start, to)
	if err != nil || first < 0 {
		return start, err
	}
	last, err := source.Back(ctx, to, 1)
	return max(first, last.First) + 1, err
}

// The size of a page of a gap, after which no further batch is added.
const (
	pageBytes   = 4 << 20
	pageRecords = 10_000
)

// read returns the first page of the committed records between two offsets. The page also counts the offsets whose
// records the cluster no longer has, so that an incomplete export can fail.
func (c *Cluster) read(ctx context.Context, p route.Partition, id route.TopicID, from, to route.Offset) (GapPage, error) {
	page := GapPage{Records: []GapRecord{}, Next: route.NoOffset}
	log, err := c.open(ctx, p, c.ReadCommitted)
	if logscan.IsMissing(err) || err == nil && id.Differs(log.TopicID) {
		page.Deleted = int64(to - from)
		return page, nil
	} else if err != nil {
		return page, err
	}
	if to > log.End {
		all, err := c.open(ctx, p, false)
		if err != nil {
			return page, err
		} else if all.End > log.End {
			return page, refusal(rule{code: status.OpenTransaction},
				fmt.Sprintf("%s is readable only up to offset %d, and the gap ends at offset %d", p, log.End, to))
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
				size += page.add(c.Name, p, b, r)
			}
			return nil
		})
	})
	page.Deleted = max(0, int64(end-from)-seen-int64(len(page.Records)))
	return page, err
}

// add appends a copy of a record, and returns its size in bytes.
func (page *GapPage) add(cluster string, p route.Partition, b batch.Batch, r *batch.Record) int {
	one := GapRecord{
		Cluster:   cluster,
		Topic:     p.Topic,
		Partition: p.Partition,
		Offset:    r.Offset,
		Timestamp: r.Timestamp,
		Key:       slices.Clone(r.Key),
		Value:     slices.Clone(r.Value),
		Headers:   []Header{},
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
