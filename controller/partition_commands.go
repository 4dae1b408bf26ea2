package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// PartitionCommands executes the admin commands that pause, limit, reset and retry mirrored partitions.
//
// It stores them in the coordination backend, where the workers read them. Settings apply to any worker that runs the
// partition. A command is executed and then removed by the worker that runs the partition.
type PartitionCommands struct {
	pauseAsSetting bool  // see Config.PauseAsSetting
	resetError     error // see Config.ResetError

	cluster coordination.Cluster
	source  Kafka
	writer  *writer
	planner *planner
	guard   *PromotionGuard
}

// PauseRoute pauses or resumes all partitions of the route, including those that are discovered later. Topics and
// partitions that were paused individually stay paused.
func (c *PartitionCommands) PauseRoute(ctx context.Context, on bool) error {
	return c.cluster.Configure(ctx, route.AllTopics, func(s *route.TopicSettings) { s.Paused = on })
}

// PauseTopic pauses or resumes all partitions of a topic. Partitions that were paused individually stay paused. It
// returns *route.NotFoundError if the topic is not mirrored.
func (c *PartitionCommands) PauseTopic(ctx context.Context, topic string, on bool) error {
	return c.configure(ctx, topic, func(s *route.TopicSettings) { s.Paused = on })
}

// PausePartition is like Blacklist, except that repeating it is not an error.
func (c *PartitionCommands) PausePartition(ctx context.Context, p route.Partition, on bool) error {
	if on && c.pauseAsSetting {
		if err := c.cluster.State().CheckPartition(p); err != nil {
			return err
		}
		return c.configure(ctx, p.Topic, func(s *route.TopicSettings) { s.Pause(p.Partition, true) })
	}
	if err := c.Blacklist(ctx, p, on); !errors.Is(err, route.ErrAlready) {
		return err
	}
	return nil
}

// Blacklist stops mirroring one partition if off is true, and resumes it otherwise. Errors: *route.NotFoundError,
// *route.AlreadyError, and *route.InvalidError if no worker is available to own the partition.
func (c *PartitionCommands) Blacklist(ctx context.Context, partition route.Partition, off bool) error {
	return c.writer.change(ctx, func(state *coordination.State) error {
		if err := state.CheckPartition(partition); err != nil {
			return err
		}
		topic := state.Topics[partition.Topic]
		partitionState := coordination.Online
		if off {
			partitionState = coordination.Offline
		}

		// See PausePartition and savePartitionPauses.
		if !off && state.Settings[partition.Topic].Partitions[partition.Partition].Paused {
			resume := func(now *route.TopicSettings) { now.Pause(partition.Partition, false) }
			if err := c.cluster.Configure(ctx, partition.Topic, resume); err != nil {
				return err
			}
		}
		owner := topic.Owner(partition.Partition)
		if owner != "" && topic.Blacklisted(partition.Partition) == off {
			return &route.AlreadyError{State: partitionState}
		}

		topic = c.planner.place(state, []coordination.Topic{topic})[0]
		owner = topic.Owner(partition.Partition)
		if owner == "" {
			return &route.InvalidError{
				Key:    "partition",
				Value:  partition.String(),
				Reason: "no worker is available to own the partition",
			}
		}
		topic.Assigned[partition.Partition] = map[string]string{owner: partitionState}
		return c.cluster.Write(ctx, []coordination.Topic{topic})
	})
}

// Blacklisted returns the blacklisted partitions in sorted order.
func (c *PartitionCommands) Blacklisted() []route.Partition {
	state := c.cluster.State()
	return slices.DeleteFunc(state.Partitions(), func(p route.Partition) bool {
		return !state.Topics[p.Topic].Blacklisted(p.Partition)
	})
}

// LimitTopic sets the rate limits of a topic. They apply to each worker separately. Errors: *route.NotFoundError and
// *route.InvalidError.
func (c *PartitionCommands) LimitTopic(ctx context.Context, topic string, l route.Limits) error {
	if err := l.Validate(); err != nil {
		return err
	}
	return c.configure(ctx, topic, func(s *route.TopicSettings) { s.Limits = l })
}

// LimitPartition sets the rate limits of a partition. Errors: *route.NotFoundError and *route.InvalidError.
func (c *PartitionCommands) LimitPartition(ctx context.Context, p route.Partition, l route.Limits) error {
	if err := c.cluster.State().CheckPartition(p); err != nil {
		return err
	}
	if err := l.Validate(); err != nil {
		return err
	}
	return c.configure(ctx, p.Topic, func(s *route.TopicSettings) {
		own := s.Partitions[p.Partition]
		own.Limits = l
		s.Set(p.Partition, own)
	})
}

// configure changes the settings of a topic. It holds the write lock, so that the topic is not removed or added
// concurrently.
func (c *PartitionCommands) configure(ctx context.Context, topic string, change func(*route.TopicSettings)) error {
	return c.writer.change(ctx, func(state *coordination.State) error {
		if err := state.CheckTopic(topic); err != nil {
			if promotedErr := c.guard.rejectPromoted(ctx, topic); promotedErr != nil {
				return promotedErr // it explains why the topic is not mirrored
			}
			return err
		}
		return c.cluster.Configure(ctx, topic, change)
	})
}

// resetWait limits how long Reset waits for the worker. If the worker takes longer, Reset returns and the command stays
// pending.
const resetWait = 5 * time.Second

// Reset tells the worker that runs a partition to continue from another source offset. If the partition is running,
// Reset waits up to resetWait for the result. If the worker rejects the command after that time, the rejection is
// reported only as an event. Errors: *route.NotFoundError, and route.ErrInvalid for an offset that the source does
// not have.
func (c *PartitionCommands) Reset(ctx context.Context, partition route.Partition, to route.OffsetSpec) error {
	if err := c.cluster.State().CheckPartition(partition); err != nil {
		return err
	}
	if c.resetError != nil {
		return fmt.Errorf("%w: %w", route.ErrUnsupported, c.resetError)
	}
	if at, ok := to.Offset(); ok && c.source != nil {
		ends, err := c.source.Ends(ctx, []route.Partition{partition})
		if err != nil {
			return fmt.Errorf("list the end offset of the source: %w", err)
		}
		if end, known := ends[partition]; known && at > end {
			return &route.InvalidError{
				Key:    "to",
				Value:  at,
				Reason: fmt.Sprintf("the source partition ends at offset %d", end),
			}
		}
	}

	command := route.Command{To: &to}
	if err := c.command(ctx, partition, command); err != nil {
		return err
	}

	state := c.cluster.State()
	topic := state.Topics[partition.Topic]
	if topic.Blacklisted(partition.Partition) || !state.Workers[topic.Owner(partition.Partition)].Live {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resetWait)
	defer cancel()
	// After an error the command stays pending.
	if rejection, _ := c.cluster.AwaitCommand(ctx, partition, command); rejection != "" {
		return fmt.Errorf("%w: %s", route.ErrInvalid, rejection)
	}
	return nil
}

// Retry makes the worker retry a halted partition immediately, and resets the partition if it is in the ERROR state. It
// returns *route.NotFoundError if the partition is not mirrored.
func (c *PartitionCommands) Retry(ctx context.Context, p route.Partition) error {
	state := c.cluster.State()
	if err := state.CheckPartition(p); err != nil {
		return err
	}
	topic := state.Topics[p.Topic]
	if owner := topic.Owner(p.Partition); state.Views[p.Topic][p.Partition][owner] == coordination.Failed {
		// ErrNotFailed means that the partition has left the ERROR state or is about to leave it.
		err := c.cluster.Reset(ctx, owner, p.Topic, p.Partition)
		if err != nil && !errors.Is(err, coordination.ErrNotFailed) {
			return fmt.Errorf("reset the ERROR state of %s on worker %s: %w", p, owner, err)
		}
	}
	return c.command(ctx, p, route.Command{})
}

// command stores an admin command. The worker that runs the partition executes it.
func (c *PartitionCommands) command(ctx context.Context, p route.Partition, command route.Command) error {
	return c.writer.change(ctx, func(state *coordination.State) error {
		if err := state.CheckPartition(p); err != nil {
			return err
		}
		return c.cluster.Command(ctx, p, command)
	})
}
