package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/loops"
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

// Reset drains a partition and restarts it from another offset, in a new producer epoch. It returns when the new
// checkpoint is stored or the reset is rejected, and waits while a cluster or the store is unavailable. It can return
// *recovery.RangeError, *recovery.NoMatchError, ErrNotAssigned, ErrBusy or the error of r.SaveFrom. If ctx ends, the
// reset is canceled.
func (c *Connector) Reset(ctx context.Context, source route.Partition, r Reset) error {
	request := &recovery.ResetRequest{Reset: r, Result: make(chan error, 1)}
	c.mu.Lock()
	p := c.parts[source]
	switch {
	case p == nil || p.unassigned:
		c.mu.Unlock()
		return fmt.Errorf("reset %s: %w", source, ErrNotAssigned)
	case !p.resume.Reset.CompareAndSwap(nil, request):
		c.mu.Unlock()
		return fmt.Errorf("reset %s: %w", source, ErrBusy)
	}
	c.drainLocked(ctx, p)
	c.mu.Unlock()
	c.requestStart()
	select {
	case err := <-request.Result:
		return err
	case <-p.removed:
		return fmt.Errorf("reset %s: %w", source, ErrNotAssigned)
	case <-ctx.Done():
		c.mu.Lock()
		defer c.mu.Unlock()
		if current := c.parts[source]; current != nil { // a restart may have replaced p with a new value
			current.resume.Reset.CompareAndSwap(request, nil)
		}
		return fmt.Errorf("reset %s: %w", source, ctx.Err())
	}
}

// Retry retries a halted partition at once. It returns false if the partition is not on this worker.
func (c *Connector) Retry(source route.Partition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.parts[source]
	if p == nil {
		return false
	}
	if p.lane != nil {
		p.lane.Retry()
	}
	c.requestStart()
	return true
}

// Configure replaces the pauses and limits of a topic. They also apply to partitions that are assigned later. It does
// not block. The topic route.AllTopics pauses the whole route.
func (c *Connector) Configure(topic string, t route.TopicSettings) {
	t = t.Clone()
	c.mu.Lock()
	was := c.settings[topic]
	c.settings[topic] = t
	if t.IsZero() {
		delete(c.settings, topic)
	}
	for source, p := range c.parts {
		if source.Topic != topic && topic != route.AllTopics {
			continue
		}
		if p.lane != nil {
			p.lane.Pause(c.pausedLocked(source))
		}
		c.updateSpillHoldLocked(p)
	}
	c.mu.Unlock()
	c.limitTopic(topic)
	for number := range was.Partitions {
		if _, still := t.Partitions[number]; !still {
			c.mirror.SetPartitionLimits(route.Partition{Topic: topic, Partition: number}, mirror.Limits{})
		}
	}
	for number, s := range t.Partitions {
		c.mirror.SetPartitionLimits(route.Partition{Topic: topic, Partition: number}, mirror.Limits(s.Limits))
	}
}

// SetAgreement sets the check that compares a topic's settings with those of the leader, and returns the config keys
// that differ. The partitions of such a topic stop at once, and wait until a later check passes. It does not block.
func (c *Connector) SetAgreement(ctx context.Context, disagreement func(handler.Topic) []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.disagreement = disagreement
	for _, p := range c.parts {
		if p.state == running && len(disagreement(p.mapping)) > 0 {
			c.drainLocked(ctx, p)
		}
	}
	c.requestStart()
}

func (c *Connector) mismatchLocked(t handler.Topic) []string {
	if c.disagreement == nil {
		return nil
	}
	return c.disagreement(t)
}

// Reconfigure applies a reloaded configuration. It updates the topic selection, which is used for loop detection and
// for merged topics, and applies the Handler's current topic rate limits. Calls must not overlap.
func (c *Connector) Reconfigure(selection loops.Selection) {
	c.loops.SetSelection(&selection)
	c.topics.SetSelection(&selection)
	c.limitConfiguredTopics()
}

// limitConfiguredTopics applies the topic rate limits from the configuration, and removes the limits that are no longer
// configured.
func (c *Connector) limitConfiguredTopics() {
	before := c.configuredLimits
	c.configuredLimits = slices.Collect(maps.Keys(c.deps.Handler.Limits()))
	for _, topic := range slices.Concat(before, c.configuredLimits) {
		c.limitTopic(topic)
	}
}

// limitTopic applies an operator's rate limits to a topic. The configuration's limits apply where the operator set none.
func (c *Connector) limitTopic(topic string) {
	c.limiting.Lock()
	defer c.limiting.Unlock()
	c.mu.Lock()
	set := c.settings[topic].Limits
	c.mu.Unlock()
	configured := c.deps.Handler.Limits()[topic]
	c.mirror.SetTopicLimits(topic, mirror.Limits{
		RecordsPerSecond: cmp.Or(set.RecordsPerSecond, configured.RecordsPerSecond),
		BytesPerSecond:   cmp.Or(set.BytesPerSecond, float64(configured.BytesPerSecond)),
	})
}

// pausedLocked reports whether an operator has paused a partition.
func (c *Connector) pausedLocked(p route.Partition) bool {
	return c.settings[p.Topic].IsPaused(p.Partition) || c.settings[route.AllTopics].Paused
}

// SetLimits sets the rate limits for all partitions together.
func (c *Connector) SetLimits(l mirror.Limits) { c.mirror.SetLimits(l) }
