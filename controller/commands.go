package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// The leader stores admin operations in the coordination backend, where the workers read them. Settings apply to any
// worker that runs the partition. A command is executed and then removed by the worker that runs the partition.

// PauseTopic pauses or resumes all partitions of a topic. Partitions that were paused individually stay paused. It
// returns *route.NotFoundError if the topic is not mirrored.
func (t *Term) PauseTopic(ctx context.Context, topic string, on bool) error {
	return t.configure(ctx, topic, func(s *route.TopicSettings) { s.Paused = on })
}

// PauseRoute pauses or resumes all partitions of the route, including those that are discovered later. Topics and
// partitions that were paused individually stay paused.
func (t *Term) PauseRoute(ctx context.Context, on bool) error {
	return t.cluster.Configure(ctx, route.AllTopics, func(s *route.TopicSettings) { s.Paused = on })
}

// LimitTopic sets the rate limits of a topic. They apply to each worker separately. Errors: *route.NotFoundError and
// *route.InvalidError.
func (t *Term) LimitTopic(ctx context.Context, topic string, l route.Limits) error {
	if err := l.Validate(); err != nil {
		return err
	}
	return t.configure(ctx, topic, func(s *route.TopicSettings) { s.Limits = l })
}

// LimitPartition sets the rate limits of a partition. Errors: *route.NotFoundError and *route.InvalidError.
func (t *Term) LimitPartition(ctx context.Context, p route.Partition, l route.Limits) error {
	if err := t.cluster.State().CheckPartition(p); err != nil {
		return err
	}
	if err := l.Validate(); err != nil {
		return err
	}
	return t.configure(ctx, p.Topic, func(s *route.TopicSettings) {
		own := s.Partitions[p.Partition]
		own.Limits = l
		s.Set(p.Partition, own)
	})
}

// configure changes the settings of a topic. It holds the write lock, so that the topic is not removed or added
// concurrently.
func (t *Term) configure(ctx context.Context, topic string, change func(*route.TopicSettings)) error {
	return t.change(ctx, func(s *coordination.State) error {
		if err := s.CheckTopic(topic); err != nil {
			return cmp.Or(t.rejectPromoted(ctx, topic), err)
		}
		return t.cluster.Configure(ctx, topic, change)
	})
}

// resetWait limits how long Reset waits for the worker. If the worker takes longer, Reset returns and the command stays
// pending.
const resetWait = 5 * time.Second

// Reset tells the worker that runs a partition to continue from another source offset. If the partition is running,
// Reset waits up to resetWait for the result. If the worker rejects the command after that time, the rejection is
// reported only as an event. Errors: *route.NotFoundError, and route.ErrInvalid for an offset that the source does
// not have.
func (t *Term) Reset(ctx context.Context, p route.Partition, to route.OffsetSpec) error {
	if err := t.cluster.State().CheckPartition(p); err != nil {
		return err
	}
	if t.cfg.ResetError != nil {
		return fmt.Errorf("%w: %w", route.ErrUnsupported, t.cfg.ResetError)
	}
	if at, ok := to.Offset(); ok && t.deps.Source != nil {
		ends, err := t.deps.Source.Ends(ctx, []route.Partition{p})
		if err != nil {
			return fmt.Errorf("list the end offset of the source: %w", err)
		}
		if end, known := ends[p]; known && at > end {
			return &route.InvalidError{
				Key:    "to",
				Value:  at,
				Reason: fmt.Sprintf("the source partition ends at offset %d", end),
			}
		}
	}
	command := route.Command{To: &to}
	if err := t.command(ctx, p, command); err != nil {
		return err
	}
	s := t.cluster.State()
	if topic := s.Topics[p.Topic]; topic.Blacklisted(p.Partition) || !s.Workers[topic.Owner(p.Partition)].Live {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resetWait)
	defer cancel()
	if rejection, _ := t.cluster.AwaitCommand(ctx, p, command); rejection != "" { // after an error the command stays pending
		return fmt.Errorf("%w: %s", route.ErrInvalid, rejection)
	}
	return nil
}

// Retry makes the worker retry a halted partition immediately, and resets the partition if it is in the ERROR state. It
// returns *route.NotFoundError if the partition is not mirrored.
func (t *Term) Retry(ctx context.Context, p route.Partition) error {
	s := t.cluster.State()
	if err := s.CheckPartition(p); err != nil {
		return err
	}
	topic := s.Topics[p.Topic]
	if owner := topic.Owner(p.Partition); s.Views[p.Topic][p.Partition][owner] == coordination.Failed {
		// ErrNotFailed means that the partition has left the ERROR state or is about to leave it.
		if err := t.cluster.Reset(ctx, owner, p.Topic, p.Partition); err != nil && !errors.Is(err, coordination.ErrNotFailed) {
			return fmt.Errorf("reset the ERROR state of %s on worker %s: %w", p, owner, err)
		}
	}
	return t.command(ctx, p, route.Command{})
}

// command stores an admin command. The worker that runs the partition executes it.
func (t *Term) command(ctx context.Context, p route.Partition, c route.Command) error {
	return t.change(ctx, func(s *coordination.State) error {
		if err := s.CheckPartition(p); err != nil {
			return err
		}
		return t.cluster.Command(ctx, p, c)
	})
}
