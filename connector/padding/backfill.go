package padding

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// maxRolls is how many additional segments a partition may roll between two samples of recordTimes.
const maxRolls = 4

// recordTimes holds two consecutive samples of the largest timestamps of a target topic's partitions. The topic's jobs
// share the samples, because a broker reads a batch for each partition.
type recordTimes struct {
	mu            sync.Mutex // guards the fields below
	before, after map[route.Partition]wire.ListedOffset
	at            time.Time     // of the sample after
	elapsed       time.Duration // between the samples
}

// backfilling reports whether another partition of the target topic advances through record time much faster than the
// clock. A broker rolls segments by record timestamp. With the given max.compaction.lag.ms, that partition could roll a
// segment for every batch, and exhaust the broker's file descriptors. The error is errWait until two samples exist.
func (c *copier) backfilling(ctx context.Context, lag time.Duration) (bool, error) {
	shared, _ := c.padder.recordTimes.LoadOrStore(c.Target.Topic, &recordTimes{})
	t, _ := shared.(*recordTimes)
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.at) >= min(time.Second, c.cfg.RetryBackoffMax) {
		if err := t.sample(ctx, c.deps.Target, c.Target.Topic); err != nil {
			return false, fmt.Errorf("target: list the largest timestamps of topic %s: %w", c.Target.Topic, err)
		}
	}
	if t.before == nil {
		return false, errWait
	}
	for p, after := range t.after {
		ahead := after.Timestamp - t.before[p].Timestamp - t.elapsed.Milliseconds()
		if p != c.Target && after.Offset-t.before[p].Offset > maxRolls && ahead > maxRolls*lag.Milliseconds() {
			return true, nil
		}
	}
	return false, nil
}

func (t *recordTimes) sample(ctx context.Context, client *wire.Client, topic string) error {
	m, err := client.Metadata(ctx, topic)
	if err != nil {
		return err
	}
	leaders := map[route.Partition]int32{}
	for _, p := range m.Topics[topic].Partitions {
		if p.Leader >= 0 { // an offline partition rolls no segments
			leaders[route.Partition{Topic: topic, Partition: p.Partition}] = p.Leader
		}
	}
	listed, err := client.ListOffsets(ctx, leaders, wire.AtMaxTimestamp, false)
	for _, l := range listed {
		if l.Err != nil && !permanent(l.Err) { // other Kafka implementations may not support the lookup
			return l.Err
		}
	}
	t.before = t.after
	t.after = listed
	t.elapsed = time.Since(t.at)
	t.at = time.Now()
	return err
}
