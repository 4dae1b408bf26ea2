package connector

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Online records this worker as the owner in the partition's checkpoint, and assigns the partition to this worker. It
// waits only for the checkpoint store; the partition starts in the background. It returns an error only if ctx ends or
// the store has failed. Online is idempotent.
func (c *Connector) Online(ctx context.Context, p route.Partition) error {
	if err := c.claims.claim(ctx, p); err != nil {
		return fmt.Errorf("claim %s: %w", p, err)
	}
	c.Add(p)
	return nil
}

// Add assigns partitions to this worker without recording the owner in their checkpoints first. It returns immediately
// and is idempotent.
func (c *Connector) Add(parts ...route.Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, source := range parts {
		if c.parts[source] == nil {
			c.parts[source] = newPartition(source, make(chan struct{}))
		}
		c.parts[source].unassigned = false
	}
	c.requestStart()
}

// Offline stops fetching a partition, waits for its in-flight batches, commits its checkpoint, and removes it. After
// the shutdown timeout, Offline stops waiting and emits an event. It returns an error only if ctx ends; the partition
// is then still removed in the background. Offline is idempotent.
func (c *Connector) Offline(ctx context.Context, source route.Partition) error {
	c.mu.Lock()
	p := c.parts[source]
	if p == nil {
		c.mu.Unlock()
		return nil
	}
	p.unassigned = true
	c.drainLocked(ctx, p)
	if p.lane == nil {
		delete(c.parts, source)
		close(p.removed)
		if p.spill != nil {
			c.drains.Go(func() { c.closeSpill(p) })
		}
	}
	c.mu.Unlock()
	select {
	case <-p.removed:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("drain %s: %w", source, ctx.Err())
	}
}

// Has reports whether a partition is assigned to this worker.
func (c *Connector) Has(source route.Partition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.parts[source]
	return p != nil && !p.unassigned
}

// Suspend stops all fetching and sending until Resume is called. It is used while this worker does not know whether it
// still owns its partitions. It does not block.
func (c *Connector) Suspend() { c.setSuspended(true) }

// Resume restarts fetching and sending after Suspend. Before the worker sends a partition's next batch, it checks again
// which sequence numbers the target already has.
func (c *Connector) Resume() { c.setSuspended(false) }

func (c *Connector) setSuspended(suspended bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.suspended = suspended
	for _, p := range c.parts {
		c.updateSpillHoldLocked(p)
		switch {
		case p.lane == nil:
		case suspended:
			p.lane.Suspend()
		default:
			p.lane.Resume()
		}
	}
}

// sourceTopics returns the source topics that have a partition on this worker.
func (c *Connector) sourceTopics() map[string]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	names := map[string]bool{}
	for p := range c.parts {
		names[p.Topic] = true
	}
	return names
}

// topicAssignment groups the source topics of this worker by their target topics. It omits source topics whose target
// topic is not known yet.
func (c *Connector) topicAssignment() topics.Assignment {
	targetOf, a := map[string]string{}, topics.Assignment{Groups: topics.Groups{}, Reports: map[string]bool{}}
	c.mu.Lock()
	for _, p := range c.parts {
		if target := p.target.Topic; target != "" {
			targetOf[p.source.Topic] = target
			a.Reports[target] = a.Reports[target] || !c.cfg.Share || p.source.Partition == 0
		}
	}
	c.mu.Unlock()
	for _, source := range slices.Sorted(maps.Keys(targetOf)) {
		a.Groups[targetOf[source]] = append(a.Groups[targetOf[source]], source)
	}
	return a
}
