package connector

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/spill"
	"github.com/causeway-mirror/causeway/offsets"
)

// OpenSpill opens and locks the spill directory, if spill is on. Run calls it if necessary, and closes the directory.
func (c *Connector) OpenSpill() error {
	if !c.cfg.spills() || c.spill != nil {
		return nil
	}
	opened, err := spill.Open(spill.Config{Spill: c.cfg.Spill, Retry: c.cfg.Timers.SpillRetryInterval}, spill.Deps{
		Events:     c.deps.Events,
		Pool:       c.pool,
		Space:      c.deps.SpillSpace,
		Log:        c.deps.Log.Named("spill"),
		Registerer: c.deps.Registerer,
		Route:      c.deps.Route.Key(),
	})
	c.mu.Lock() // Partitions may be called before Run
	defer c.mu.Unlock()
	c.spill = opened
	return err
}

// openSpills opens the on-disk spill queues of the starting partitions. A partition that fails is removed from t.parts.
func (c *Connector) openSpills(ctx context.Context, t *topicStart, at map[route.Partition]offsets.Checkpoint) error {
	if c.spill == nil {
		return nil
	}
	r, err := c.deps.Store.Route(ctx)
	if err != nil {
		return offsets.WrapError("load route", err)
	}
	t.parts = slices.DeleteFunc(t.parts, func(p *partition) bool {
		err := c.openPartitionSpill(p, r.SourceCluster, at[p.source])
		if err != nil {
			c.markFailed([]*partition{p}, err)
		}
		return err != nil
	})
	return nil
}

// openPartitionSpill opens the spill queue of a partition that starts at a checkpoint. If a queue is already open for
// the same source log, it is reused.
func (c *Connector) openPartitionSpill(p *partition, clusterID string, at offsets.Checkpoint) error {
	origin := clusterID + "/" + at.SourceTopicID.String()
	if !c.cfg.readCommitted() {
		origin += "/uncommitted" // spill files do not record which transactions were aborted
	}
	if partSpill := c.spillOf(p); partSpill != nil && partSpill.Origin() == origin {
		return nil
	}
	c.closeSpill(p)
	partSpill, err := c.spill.NewPartition(p.source, origin, c.mirror.RateLimiter(p.source), func() { c.fetchers.Wake(p.source) })
	if err != nil {
		return fmt.Errorf("spill: %w", err)
	}
	c.mu.Lock()
	assigned := c.parts[p.source] == p
	if assigned {
		p.spill = partSpill
	}
	c.mu.Unlock()
	if !assigned { // Offline has removed the partition in the meantime
		return partSpill.Close()
	}
	return nil
}

func (c *Connector) spillOf(p *partition) *spill.Partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return p.spill
}

// closeSpill closes a partition's spill queue. It also clears the data that detects a recreated source topic. The spill
// files stay on disk.
func (c *Connector) closeSpill(p *partition) {
	c.mu.Lock()
	partSpill := p.spill
	p.spill = nil
	p.identity = nil
	c.mu.Unlock()
	if partSpill == nil {
		return
	}
	c.fetchers.Remove(p.source)
	if err := partSpill.Close(); err != nil {
		c.deps.Log.Error("failed to close the spill queue on disk", "topic", p.source.Topic, "partition", p.source.Partition, "error", err)
	}
}

// discardSource discards the local source data of a partition that is not running. It moves the spill files to the
// set-aside directory, and clears the state that is used to detect a recreated source topic.
func (c *Connector) discardSource(source route.Partition, reason string) error {
	c.mu.Lock()
	p := c.parts[source]
	c.mu.Unlock()
	if p != nil {
		c.closeSpill(p)
	}
	if c.spill == nil {
		return nil
	}
	if err := c.spill.SetAside(source, reason); err != nil {
		return fmt.Errorf("set aside the spilled batches of %s: %w", source, err)
	}
	return nil
}

// spillWithoutLanes starts spilling to disk for partitions that cannot start because the target is unreachable. The
// source could otherwise delete their records before the target is back. A partition without a checkpoint has no offset
// to fetch from, and is not spilled.
func (c *Connector) spillWithoutLanes(ctx context.Context, parts []*partition, source *wire.Metadata) {
	if c.spill == nil {
		return
	}
	c.mu.Lock()
	due := slices.DeleteFunc(slices.Clone(parts), func(p *partition) bool {
		return p.spill != nil || time.Since(p.since) < c.cfg.Spill.Limits.OverflowTimeout || c.heldLocked(p)
	})
	c.mu.Unlock()
	if len(due) == 0 {
		return
	}
	stored, err := c.deps.Store.Load(ctx, sourcesOf(due))
	r, routeErr := c.deps.Store.Route(ctx)
	if err != nil || routeErr != nil || source.ClusterID != r.SourceCluster {
		return // these errors are reported when the partitions start
	}
	for _, p := range due {
		at, ok := stored[p.source]
		topic, exists := source.Topics[p.source.Topic]
		if !ok || !exists || at.Foreign || at.Padding.Active() || topic.Err != nil || at.SourceTopicID != topic.ID {
			continue
		}
		if err := c.spillWithoutLane(p, r.SourceCluster, at); err != nil {
			c.deps.Log.Error("failed to spill the partition to disk", "topic", p.source.Topic, "partition", p.source.Partition, "error", err)
		}
	}
}

func (c *Connector) spillWithoutLane(p *partition, clusterID string, at offsets.Checkpoint) error {
	if err := c.openPartitionSpill(p, clusterID, at); err != nil {
		return err
	}
	partSpill := c.spillOf(p)
	if partSpill == nil {
		return nil // Offline has removed the partition in the meantime
	}
	if err := partSpill.StartSpilling(route.Position{Offset: at.SourceOffset, LeaderEpoch: at.LeaderEpoch}); err != nil {
		c.closeSpill(p)
		return fmt.Errorf("start spilling at offset %d: %w", at.SourceOffset, err)
	}
	identity := c.logIdentity(p, at)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.parts[p.source] == p {
		c.updateSpillHoldLocked(p)
		c.fetch(at, identity, partSpill)
	}
	return nil
}

// heldLocked reports whether a partition must not be fetched to disk, because it is suspended, halted or paused.
func (c *Connector) heldLocked(p *partition) bool {
	return c.suspended || p.state == halted || c.pausedLocked(p.source)
}

// updateSpillHoldLocked pauses or resumes a partition's fetching to disk, according to heldLocked. Call it whenever the
// result of heldLocked may have changed.
func (c *Connector) updateSpillHoldLocked(p *partition) {
	if p.spill != nil {
		p.spill.Hold(c.heldLocked(p))
	}
}
