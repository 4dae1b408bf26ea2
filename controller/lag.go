package controller

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// LagMeter compares the checkpoints of the mirrored partitions with the end offsets of the source.
type LagMeter struct {
	cluster     coordination.Cluster
	source      Kafka
	checkpoints Checkpoints
	lags        *lag.Table
	schedule    *schedule
	discoverer  *Discoverer
}

// Table returns the lag measurements of this term.
func (m *LagMeter) Table() *lag.Table { return m.lags }

// Measure measures the lag of every partition, including paused and unassigned partitions, and requests a rebalance
// if a partition is stuck. It is also a periodic job. Deps.Source and Deps.Checkpoints must be set.
func (m *LagMeter) Measure(ctx context.Context) error {
	state := m.cluster.State()
	parts := state.Partitions()
	if err := m.lags.Measure(ctx, m.source, m.checkpoints, parts); err != nil {
		return err
	}

	now := time.Now()
	stuck := func(p route.Partition) bool { return !state.Paused(p.Topic) && m.lags.Stuck(p, now) }
	if slices.ContainsFunc(parts, stuck) {
		m.schedule.request(now)
		m.schedule.wake()
	}
	return nil
}

// waitPollInterval is how often CaughtUp reads the checkpoints.
const waitPollInterval = 500 * time.Millisecond

// CaughtUp waits until the total lag of a topic, or of all topics if topic is empty, is at most limit. The lag is
// measured against the log end offsets of the source at the time of the call. If ctx ends first, ok is false and
// present is the remaining lag.
//
// The checkpoint of a partition that has caught up is not read again. With thousands of partitions and several callers,
// those reads would be most of the load on ZooKeeper.
//
// Errors: route.ErrNoSource, route.ErrNoCheckpoints, *route.NotFoundError and *route.TruncatedError.
func (m *LagMeter) CaughtUp(ctx context.Context, topic string, limit int64) (present int64, ok bool, err error) {
	if m.source == nil {
		return 0, false, route.ErrNoSource
	}
	if m.checkpoints == nil {
		return 0, false, route.ErrNoCheckpoints
	}

	if err = m.discoverer.Refresh(ctx); err != nil {
		return 0, false, err
	}
	state := m.cluster.State()
	if _, mirrored := state.Topics[topic]; topic != "" && !mirrored {
		return 0, false, &route.NotFoundError{What: "topic", Name: topic}
	}
	parts := slices.DeleteFunc(state.Partitions(), func(p route.Partition) bool { return topic != "" && p.Topic != topic })

	// Read the checkpoints before the log end offsets. In this order, a checkpoint that is past the log end offset
	// proves that the source log was truncated.
	stored, err := m.checkpoints.Load(ctx, parts)
	if err != nil {
		return 0, false, fmt.Errorf("read checkpoints: %w", err)
	}
	ends, err := m.source.LogEnds(ctx, parts)
	if err != nil {
		return 0, false, fmt.Errorf("list the log end offsets of the source: %w", err)
	}
	// Read the topic IDs last, so that the ID of a deleted topic is never combined with the offsets of a recreated
	// topic.
	ids, err := m.topicIDs(ctx, parts)
	if err != nil {
		return 0, false, fmt.Errorf("read the topic IDs of the source: %w", err)
	}
	for _, p := range parts {
		switch end, listed := ends[p]; {
		case !listed:
			return 0, false, fmt.Errorf("cannot list the log end offset of %s on the source", p)
		case copiedUpTo(stored[p], ids[p.Topic]) > end:
			return 0, false, &route.TruncatedError{Partition: p, Checkpoint: stored[p].SourceOffset, End: end}
		}
	}

	for {
		present = 0
		parts = slices.DeleteFunc(parts, func(p route.Partition) bool {
			left := max(0, int64(ends[p]-copiedUpTo(stored[p], ids[p.Topic])))
			present += left
			return left == 0
		})
		if present <= limit {
			return present, true, nil
		}
		if !backoff.Sleep(ctx, waitPollInterval) {
			return present, false, nil
		}
		if stored, err = m.checkpoints.Load(ctx, parts); err != nil {
			return present, false, fmt.Errorf("read checkpoints: %w", err)
		}
	}
}

// topicIDs returns the current IDs of the source topics of parts.
func (m *LagMeter) topicIDs(ctx context.Context, parts []route.Partition) (map[string]route.TopicID, error) {
	if len(parts) == 0 { // a request without names would list all topics
		return map[string]route.TopicID{}, nil
	}
	topics := make([]string, len(parts))
	for i, p := range parts {
		topics[i] = p.Topic
	}
	slices.Sort(topics)
	return m.source.TopicIDs(ctx, slices.Compact(topics)...)
}

// copiedUpTo returns the committed source offset of a checkpoint. It returns 0 if the checkpoint's topic ID differs
// from the given ID, which means that the topic was recreated.
func copiedUpTo(c offsets.Checkpoint, id route.TopicID) route.Offset {
	if !id.IsZero() && !c.SourceTopicID.IsZero() && c.SourceTopicID != id {
		return 0
	}
	return max(0, c.SourceOffset)
}
