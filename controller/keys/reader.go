package keys

import (
	"context"
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// reader reads one of the two logs of a comparison.
type reader struct {
	cluster   Cluster
	partition route.Partition
	configs   map[string]string // nil if they are unknown
	filter    Filter            // drops the records that are not mirrored from this log

	topicID       route.TopicID
	checkpoint    route.Offset
	readCommitted bool
	exemptFrom    route.Offset // later records were written during the comparison
	optional      prefix       // the records that the other log need not have

	log       logscan.Log
	next, end route.Offset // of the current scan
}

// expect sets what open requires of the log.
func (r *reader) expect(id route.TopicID, checkpoint route.Offset, readCommitted bool) {
	r.topicID = id
	r.checkpoint = checkpoint
	r.readCommitted = readCommitted
}

// open looks up the leader and the offsets.
func (r *reader) open(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	log, err := logscan.Open(ctx, r.cluster.Client, r.partition, r.readCommitted)
	switch {
	case err != nil:
		return fmt.Errorf("cluster %s: %w", r.cluster.Name, err)
	case log.TopicID.Differs(r.topicID):
		return fmt.Errorf("topic %s was recreated on cluster %s", r.partition.Topic, r.cluster.Name)
	case log.End < r.checkpoint:
		return fmt.Errorf("%s on cluster %s is readable only up to offset %d, but the checkpoint is at offset %d; "+
			"it has an open transaction, or was truncated", r.partition, r.cluster.Name, log.End, r.checkpoint)
	}
	r.log = log
	return nil
}

// rewind begins a scan. With onlyRequired, it omits the records that the other log certainly need not have.
func (r *reader) rewind(onlyRequired bool) {
	r.next = r.log.Start
	r.end = r.log.End
	if onlyRequired {
		r.next = max(r.next, r.optional.certain)
	}
}

func (r *reader) remaining() int64 { return int64(max(0, r.end-r.next)) }

const (
	// maxFailures limits the consecutive attempts of a scan that read nothing.
	maxFailures  = 5
	failurePause = 500 * time.Millisecond
)

// batches returns the rest of the scan. It continues after a leader change, and after retention has passed its position.
func (r *reader) batches(ctx context.Context) iter.Seq2[batch.Batch, error] {
	return func(yield func(batch.Batch, error) bool) {
		for failures := 1; ; failures++ {
			err := r.log.Each(ctx, r.next, r.end, func(current batch.Batch) (bool, error) {
				r.next = current.NextOffset()
				failures = 1
				return yield(current, nil), nil
			})
			if err == nil {
				return
			}
			if failures == maxFailures || permanent(err) || !backoff.Sleep(ctx, failurePause) {
				yield(nil, fmt.Errorf("cluster %s: %w", r.cluster.Name, err))
				return
			}
			_ = r.open(ctx) // after an error, the next read fails too
		}
	}
}

// prefix describes the oldest records of a log, which the other log need not have.
type prefix struct {
	certain route.Offset // all records before this offset
	// Where the offset map is not exact, the timestamp decides for the records before the offset possible.
	possible     route.Offset
	maxTimestamp int64
}

func (p prefix) has(record *batch.Record) bool {
	return record.Offset < p.certain || record.Offset < p.possible && record.Timestamp <= p.maxTimestamp
}

// onlyExpired narrows the prefix to the records before the offset start, and those that are older than the timestamp since.
func (p prefix) onlyExpired(start route.Offset, since int64) prefix {
	if since == 0 {
		return prefix{certain: start}
	}
	return prefix{certain: start, possible: max(p.certain, p.possible), maxTimestamp: since - 1}
}

// lacks returns the prefix of the other log that this log need not have: the records before the configured start, and
// those that retention has deleted here. Two clusters delete their segments at different times. toOther translates the
// offsets of this log.
func (r *reader) lacks(ctx context.Context, toOther *offsets.Checkpoint, start route.Offset) (prefix, error) {
	lacking := prefix{certain: start}
	if r.log.Start == 0 || r.configs != nil && !topicconfig.Deletes(r.configs) {
		return lacking, nil
	}
	for span := range toOther.Unmapped() {
		if span.Source < r.log.Start && r.log.Start < span.SourceEnd {
			lacking.possible = span.TargetEnd
		}
	}
	lacking.certain = max(start, toOther.Translate(r.log.Start).Offset)
	if lacking.possible <= lacking.certain {
		return lacking, nil
	}

	lacking.maxTimestamp = math.MaxInt64
	err := r.log.Each(ctx, r.log.Start, r.log.End, func(first batch.Batch) (bool, error) {
		lacking.maxTimestamp = first.MaxTimestamp()
		return false, nil
	})
	if age, limited := topicconfig.TimeRetention(r.configs); limited { // timestamps need not grow with the offsets
		lacking.maxTimestamp = max(lacking.maxTimestamp, time.Now().Add(-age).UnixMilli())
	}
	return lacking, err
}
