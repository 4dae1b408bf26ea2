package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

var errNoLocalPartition = errors.New("none of its partitions is assigned to this worker")

// WaitCaughtUp waits until a topic has caught up, or until ctx ends. It first lists the log end offsets of the source
// topic, once. The lag is the number of unacknowledged records before those offsets. The topic has caught up when its
// lag is at most the lag argument. remainingLag is the lag on return. Only this worker's partitions count.
//
// If topic is empty, it waits for all topics, with the same number of requests. The lag argument then applies to each
// topic separately, and remainingLag is the sum.
func (c *Connector) WaitCaughtUp(ctx context.Context, topic string, lag int64) (remainingLag int64, ok bool, err error) {
	names := []string{topic}
	if topic == "" {
		names = slices.Sorted(maps.Keys(c.SourceTopics()))
		if len(names) == 0 {
			return 0, true, nil
		}
	}
	backlogs, err := c.listBacklogs(ctx, names)
	if err != nil {
		return 0, false, err
	}
	ok = true
	for name, b := range backlogs {
		c.waits.Wait(ctx, 0, func() bool { return b.count(lag) <= lag }, name)
		remaining := b.count(math.MaxInt64)
		remainingLag = remainingLag + remaining
		ok = ok && remaining <= lag
	}
	if !ok {
		return remainingLag, false, nil
	}
	// Check the target for data loss now, so that lost records are not reported as copied. For an idle partition, the
	// loss would otherwise be found only at the next periodic check.
	err = c.confirmTarget(ctx, backlogs)
	return remainingLag, err == nil, err
}

// listBacklogs lists the log end offsets of this worker's partitions of the named source topics.
func (c *Connector) listBacklogs(ctx context.Context, names []string) (map[string]*backlog, error) {
	meta, err := c.source.Metadata(ctx, names...)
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
		c.mu.Lock()
		for _, p := range source.Partitions {
			if key := (route.Partition{Topic: topic, Partition: p.Partition}); c.parts[key] != nil {
				leaders[key], acked[key] = p.Leader, c.ackedOffsetLocked(key, source.ID)
			}
		}
		c.mu.Unlock()
		if len(leaders) == before {
			return nil, fmt.Errorf("source topic %s: %w", topic, errNoLocalPartition)
		}
		backlogs[topic] = &backlog{c: c, id: source.ID, ends: map[route.Partition]wire.ListedOffset{}}
	}
	// Wait for the log end offset, not the last stable offset, because an open transaction also blocks the committed
	// records after it.
	ends, err := c.source.ListOffsets(ctx, leaders, wire.AtEnd, false)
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

// ackedOffsetLocked returns the acknowledged source offset of a partition. It returns 0 if the partition is not running
// or is reading a topic with a different topic ID.
func (c *Connector) ackedOffsetLocked(source route.Partition, id route.TopicID) route.Offset {
	if p := c.parts[source]; p != nil && p.lane != nil {
		if s := p.lane.Status(); !s.SourceTopicID.Differs(id) { // otherwise the topic was recreated, and nothing is copied yet
			return s.Acked
		}
	}
	return 0
}

// confirmTarget runs the periodic check for data loss now, for the partitions of the backlogs, and returns the first
// error. It omits partitions whose target partition is empty.
func (c *Connector) confirmTarget(ctx context.Context, backlogs map[string]*backlog) error {
	var positions []recovery.AckedPosition
	checked := map[route.Partition]*partition{}
	targets := map[string]bool{}
	c.mu.Lock()
	for _, b := range backlogs {
		for source := range b.ends {
			if p := c.parts[source]; p != nil && p.lane != nil {
				checked[source], positions = p, append(positions, p.position())
			}
		}
	}
	c.mu.Unlock()
	positions = slices.DeleteFunc(positions, func(p recovery.AckedPosition) bool { return p.TargetEnd <= 0 })
	if len(positions) == 0 {
		return nil
	}
	for i := range positions {
		targets[positions[i].Target.Topic] = true
	}
	target, err := c.target.Metadata(ctx, slices.Collect(maps.Keys(targets))...)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	for position, err := range c.targetLoss.Compare(ctx, target, positions) {
		c.recordTargetCheck(checked[position.Source], position, err)
		if err != nil {
			return err
		}
	}
	return nil
}

// backlog counts the records of a topic that the target has not acknowledged yet, up to a fixed end offset in each
// partition.
type backlog struct {
	c       *Connector
	id      route.TopicID
	ends    map[route.Partition]wire.ListedOffset
	slowest route.Partition // the partition whose lag exceeded the limit at the last count
}

// count returns the number of unacknowledged records. It stops counting as soon as the number exceeds limit. It runs at
// every acknowledgement, and a topic may have thousands of partitions. It therefore first checks the partition that
// exceeded the limit in the previous call.
func (b *backlog) count(limit int64) (total int64) {
	b.c.mu.Lock()
	defer b.c.mu.Unlock()
	remaining := func(p route.Partition) int64 { return max(int64(b.ends[p].Offset-b.c.ackedOffsetLocked(p, b.id)), 0) }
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
