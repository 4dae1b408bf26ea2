package connector

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// logIdentity returns the identity of a partition's source log, or nil if the checkpoint has a topic ID. A partition that
// is already spilling keeps the identity that its fetcher uses.
func (c *Connector) logIdentity(p *partition, at offsets.Checkpoint) *fetcher.LogIdentity {
	if !at.SourceTopicID.IsZero() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.log == nil {
		p.log = fetcher.NewLogIdentity(at.SourceMarks)
	}
	return p.log
}

// fetch starts fetching the partition of a checkpoint. identity is the result of logIdentity.
func (c *Connector) fetch(at offsets.Checkpoint, identity *fetcher.LogIdentity, lane fetcher.Lane) {
	if identity != nil {
		c.fetchers.AddWithoutID(at.Partition, identity, lane)
		return
	}
	c.fetchers.Add(at.Partition, at.SourceTopicID, lane)
}

// sourceRecreated applies the recreated policy to a source topic that has no topic ID in its checkpoint.
func (c *Connector) sourceRecreated(ctx context.Context, t *pair, at, next offsets.Checkpoint, why string) (offsets.Checkpoint, func(), error) {
	if c.cfg.On.Recreated == mirror.Halt {
		err := fmt.Errorf("source topic %s was recreated, and route.on.recreated is %s; run `causeway partitions reset` to continue: %s",
			at.Partition.Topic, mirror.Halt, why)
		if c.renewals.news(at.Partition, fmt.Sprintf("source recreated in %d/%d", at.ProducerID, at.ProducerEpoch)) {
			c.deps.Events.Emit(events.Of(at.Partition, events.TopicRecreated, events.Error, "the source topic was recreated; the partition is halted").
				Range(at.SourceOffset, at.SourceOffset).Because(err.Error()))
		}
		return at, nil, &haltError{err}
	}
	first, err := c.beginning(ctx, t, at.Partition)
	if err != nil {
		return at, nil, err
	}
	if err := c.forgetSourceLog(t, at.Partition, "the source topic was recreated"); err != nil {
		return at, nil, err
	}
	next.SourceOffset, next.SourceTopicID, next.SourceMarks, next.LeaderEpoch = first, t.source.ID, route.LogMarks{}, -1
	return next, func() {
		c.deps.Events.Emit(events.Of(at.Partition, events.TopicRecreated, events.Warning, "the source topic was recreated; copying it from its first record").
			Range(first, at.SourceOffset).Because(why))
	}, nil
}

// forgetSourceLog drops the log identity and sets aside the spill of a partition that has no lane, if its source topic
// has no ID. It must be called before a checkpoint is stored that may refer to a recreated topic. Without an ID, both
// topics have the same spill origin, so the old records would be sent in place of the new records at their offsets.
func (c *Connector) forgetSourceLog(t *pair, source route.Partition, reason string) error {
	if !t.source.ID.IsZero() {
		return nil
	}
	c.mu.Lock()
	p := c.parts[source]
	c.mu.Unlock()
	if p != nil {
		c.leaveLine(p)
	}
	if c.fetchers.spool == nil {
		return nil
	}
	if err := c.fetchers.spool.SetAside(source, reason); err != nil {
		return fmt.Errorf("set aside the spill of %s: %w", source, err)
	}
	return nil
}
