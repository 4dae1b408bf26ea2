package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// Reset is an operator's request to move a partition's checkpoint.
type Reset = recovery.Reset

var (
	// ErrNotAssigned means that a partition is not assigned to this worker.
	ErrNotAssigned = errors.New("the partition is not assigned to this worker")
	// ErrBusy means that an earlier reset of the partition has not finished.
	ErrBusy = errors.New("an earlier reset of the partition is still in progress")
)

// ResetRejected reports whether err means that the offset of a reset is invalid. Such a reset must not be retried.
func ResetRejected(err error) bool { return recovery.ResetRejected(err) }

// Commands carries out the commands and applies the settings that come from operators and from the leader.
type Commands struct {
	table   *partitionTable
	drainer *drainer
	mirror  *mirror.Mirror
	handler *handler.Handler

	limiting sync.Mutex      // makes limitTopic atomic, and guards limited; taken before the table's lock
	limited  map[string]bool // the topics to which the limits of a rule have been applied
}

// Has reports whether a partition is assigned to this worker, which must then carry out the commands for it.
func (c *Commands) Has(source route.Partition) bool {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	p := c.table.parts[source]
	return p != nil && !p.unassigned
}

// Reset drains a partition and restarts it from another offset, in a new producer epoch. It returns when the new
// checkpoint is stored or the reset is rejected, and waits while a cluster or the store is unavailable. It can return
// *recovery.RangeError, *recovery.NoMatchError, ErrNotAssigned, ErrBusy or the error of r.SaveFrom. If ctx ends, the
// reset is canceled.
func (c *Commands) Reset(ctx context.Context, source route.Partition, r Reset) error {
	request := &recovery.ResetRequest{Reset: r, Result: make(chan error, 1)}
	c.table.mu.Lock()
	part := c.table.parts[source]
	switch {
	case part == nil || part.unassigned:
		c.table.mu.Unlock()
		return fmt.Errorf("reset %s: %w", source, ErrNotAssigned)
	case !part.resume.Reset.CompareAndSwap(nil, request):
		c.table.mu.Unlock()
		return fmt.Errorf("reset %s: %w", source, ErrBusy)
	}

	c.drainer.drainLocked(ctx, part)
	c.table.mu.Unlock()
	c.table.requestStart()
	select {
	case err := <-request.Result:
		return err
	case <-part.removed:
		return fmt.Errorf("reset %s: %w", source, ErrNotAssigned)
	case <-ctx.Done():
		c.table.mu.Lock()
		defer c.table.mu.Unlock()
		if current := c.table.parts[source]; current != nil { // a restart may have replaced part with a new value
			current.resume.Reset.CompareAndSwap(request, nil)
		}
		return fmt.Errorf("reset %s: %w", source, ctx.Err())
	}
}

// Retry retries a halted partition at once. It returns false if the partition is not on this worker.
func (c *Commands) Retry(source route.Partition) bool {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	p := c.table.parts[source]
	if p == nil {
		return false
	}
	if p.lane != nil {
		p.lane.Retry()
	}
	c.table.requestStart()
	return true
}

// CommitCheckpoints commits the changed checkpoints now; see mirror.Mirror.CommitCheckpoints.
func (c *Commands) CommitCheckpoints(ctx context.Context) { c.mirror.CommitCheckpoints(ctx) }

// Configure replaces the pauses and limits of a topic. They also apply to partitions that are assigned later. It does
// not block. The topic route.AllTopics pauses the whole route.
func (c *Commands) Configure(topic string, settings route.TopicSettings) {
	settings = settings.Clone()
	c.table.mu.Lock()
	was := c.table.settings[topic]
	c.table.settings[topic] = settings
	if settings.IsZero() {
		delete(c.table.settings, topic)
	}
	for source, p := range c.table.parts {
		if source.Topic != topic && topic != route.AllTopics {
			continue
		}
		if p.lane != nil {
			p.lane.Pause(c.table.pausedLocked(source))
		}
		c.table.updateSpillHoldLocked(p)
	}
	c.table.mu.Unlock()

	c.limitTopic(topic)
	for number := range was.Partitions {
		if _, still := settings.Partitions[number]; !still {
			c.mirror.SetPartitionLimits(route.Partition{Topic: topic, Partition: number}, mirror.Limits{})
		}
	}
	for number, s := range settings.Partitions {
		c.mirror.SetPartitionLimits(route.Partition{Topic: topic, Partition: number}, mirror.Limits(s.Limits))
	}
}

// SetAgreement sets the check that compares a topic's settings with those of the leader, and returns the config keys
// that differ. The partitions of such a topic stop at once, and wait until a later check passes. It does not block.
func (c *Commands) SetAgreement(ctx context.Context, disagreement func(handler.Topic) []string) {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.table.disagreement = disagreement
	for _, p := range c.table.parts {
		if p.state == running && len(disagreement(*p.mapping)) > 0 {
			c.drainer.drainLocked(ctx, p)
		}
	}
	c.table.requestStart()
}

// SetLimits sets the rate limits for all partitions together.
func (c *Commands) SetLimits(l mirror.Limits) { c.mirror.SetLimits(l) }

// updateShared gives each lane the `shared` setting of its topic after a reload.
func (c *Commands) updateShared() {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	for source, p := range c.table.parts {
		if p.state == running {
			topic, _ := c.handler.Topic(source.Topic) // a running topic can be mapped
			p.lane.SetShared(topic.Shared)
		}
	}
}

// limitAssignedTopics applies the rate limits of the rules after a reload, and removes those that no longer apply.
func (c *Commands) limitAssignedTopics() {
	c.table.mu.Lock()
	topics := map[string]bool{}
	for p := range c.table.parts {
		topics[p.Topic] = true
	}
	c.table.mu.Unlock()

	c.limiting.Lock()
	before := c.limited
	c.limited = nil
	c.limiting.Unlock()
	for topic := range before {
		c.limitTopic(topic)
	}
	for topic := range topics {
		c.limitNewTopic(topic)
	}
}

// limitNewTopic applies the rate limits that a rule has for a topic, unless they already apply.
func (c *Commands) limitNewTopic(name string) {
	topic, _ := c.handler.Topic(name) // a topic that cannot be mapped does not start
	c.limiting.Lock()
	applied := c.limited[name]
	c.limiting.Unlock()
	if !applied && topic.Limits != (handler.Limits{}) {
		c.limitTopic(name)
	}
}

// limitTopic applies an operator's rate limits to a topic. The configuration's limits apply where the operator set none.
func (c *Commands) limitTopic(topic string) {
	c.limiting.Lock()
	defer c.limiting.Unlock()
	c.table.mu.Lock()
	set := c.table.settings[topic].Limits
	c.table.mu.Unlock()

	mapping, _ := c.handler.Topic(topic)
	configured := mapping.Limits
	if configured != (handler.Limits{}) {
		if c.limited == nil {
			c.limited = map[string]bool{}
		}
		c.limited[topic] = true
	}
	c.mirror.SetTopicLimits(topic, mirror.Limits{
		RecordsPerSecond: cmp.Or(set.RecordsPerSecond, configured.RecordsPerSecond),
		BytesPerSecond:   cmp.Or(set.BytesPerSecond, float64(configured.BytesPerSecond)),
	})
}
