package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/purgatory"
	"github.com/causeway-mirror/causeway/internal/route"
)

var errNoLocalPartition = errors.New("none of its partitions is assigned to this worker")

// Waiter waits until the target has the records of source topics.
type Waiter struct {
	table   *partitionTable
	source  *wire.Client
	targets *targetMonitor
	waits   *purgatory.Purgatory[string] // callers of WaitCaughtUp, by source topic
}

// WaitCaughtUp waits until a topic has caught up, or until ctx ends. It first lists the log end offsets of the source
// topic, once. The lag is the number of unacknowledged records before those offsets. The topic has caught up when its
// lag is at most the lag argument. remainingLag is the lag on return. Only this worker's partitions count.
//
// If topic is empty, it waits for all topics, with the same number of requests. The lag argument then applies to each
// topic separately, and remainingLag is the sum.
func (w *Waiter) WaitCaughtUp(ctx context.Context, topic string, lag int64) (remainingLag int64, ok bool, err error) {
	names := []string{topic}
	if topic == "" {
		names = slices.Sorted(maps.Keys(w.table.sourceTopics()))
		if len(names) == 0 {
			return 0, true, nil
		}
	}
	backlogs, err := w.listBacklogs(ctx, names)
	if err != nil {
		return 0, false, err
	}

	ok = true
	for name, b := range backlogs {
		w.waits.Wait(ctx, 0, func() bool { return b.count(lag) <= lag }, name)
		remaining := b.count(math.MaxInt64)
		remainingLag += remaining
		ok = ok && remaining <= lag
	}

	if !ok {
		return remainingLag, false, nil
	}
	// Check the target for data loss now, so that lost records are not reported as copied. For an idle partition, the
	// loss would otherwise be found only at the next periodic check.
	var sources []route.Partition
	for _, b := range backlogs {
		sources = slices.AppendSeq(sources, maps.Keys(b.ends))
	}
	err = w.targets.confirmNoLoss(ctx, sources)
	return remainingLag, err == nil, err
}

// listBacklogs lists the log end offsets of this worker's partitions of the named source topics.
func (w *Waiter) listBacklogs(ctx context.Context, names []string) (map[string]*backlog, error) {
	meta, err := w.source.Metadata(ctx, names...)
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	// The acknowledged offsets are read first. Otherwise a new record could make the source look truncated.
	leaders := map[route.Partition]int32{}
	acked := map[route.Partition]route.Offset{}
	backlogs := map[string]*backlog{}
	for _, topic := range names {
		source := meta.Topics[topic]
		before := len(leaders)
		if len(source.Partitions) == 0 {
			return nil, fmt.Errorf("source topic %s: %w", topic, cmp.Or(source.Err, topics.ErrUnknown))
		}
		w.table.mu.Lock()
		for _, p := range source.Partitions {
			if key := (route.Partition{Topic: topic, Partition: p.Partition}); w.table.parts[key] != nil {
				leaders[key] = p.Leader
				acked[key] = w.table.ackedOffsetLocked(key, source.ID)
			}
		}
		w.table.mu.Unlock()
		if len(leaders) == before {
			return nil, fmt.Errorf("source topic %s: %w", topic, errNoLocalPartition)
		}
		backlogs[topic] = &backlog{table: w.table, id: source.ID, ends: map[route.Partition]wire.ListedOffset{}}
	}

	// Wait for the log end offset, not the last stable offset, because an open transaction also blocks the committed
	// records after it.
	ends, err := w.source.ListOffsets(ctx, leaders, wire.AtEnd, false)
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}

	for p, end := range ends {
		if end.Err != nil { // an unknown end offset must not count as reached
			return nil, fmt.Errorf("source: list the log end offset of %s: %w", p, end.Err)
		}
		if acked[p] > end.Offset {
			return nil, &route.TruncatedError{Partition: p, Checkpoint: acked[p], End: end.Offset}
		}
		backlogs[p.Topic].ends[p] = end
	}
	return backlogs, nil
}

// backlog counts the records of a topic that the target has not acknowledged yet, up to a fixed end offset in each
// partition.
type backlog struct {
	table   *partitionTable
	id      route.TopicID
	ends    map[route.Partition]wire.ListedOffset
	slowest route.Partition // the partition whose lag exceeded the limit at the last count
}

// count returns the number of unacknowledged records. It stops counting as soon as the number exceeds limit. It runs at
// every acknowledgement, and a topic may have thousands of partitions. It therefore first checks the partition that
// exceeded the limit in the previous call.
func (b *backlog) count(limit int64) (total int64) {
	b.table.mu.Lock()
	defer b.table.mu.Unlock()
	remaining := func(p route.Partition) int64 {
		return max(int64(b.ends[p].Offset-b.table.ackedOffsetLocked(p, b.id)), 0)
	}
	if n := remaining(b.slowest); n > limit {
		return n
	}
	for p := range b.ends {
		n := remaining(p)
		if n > limit {
			b.slowest = p
			return n
		}
		total += n
	}
	return total
}
