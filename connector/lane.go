package connector

import (
	"cmp"
	"context"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// plan returns the settings with which a partition's lane copies records to the target topic.
func (c *Connector) plan(pair *topics.Pair, target topics.Snapshot, p *partition, at offsets.Checkpoint) mirror.Plan {
	plan := mirror.Plan{
		Source: p.source, Target: pair.TargetOf(p.source), Shared: pair.SharesTarget(p.source), Records: pair.Mapping.Records,
		IDExpiration: pair.IDExpiration, Codecs: c.cfg.TargetCodecs, On: c.cfg.On,
		KeepAppendTime: target.KeepsTimestamps(), MaxBatchBytes: target.BatchLimit(),
	}
	if pair.NoZstd {
		plan.Codecs = plan.Codecs.WithoutZstd()
	}
	if filter := c.loops.Filter(p.source.Topic); filter != nil { // a nil pointer would be a non-nil interface
		plan.LoopFilter = filter
	}
	r := p.resume.Restart
	if r.Cause == mirror.RecordSkipped && at.SourceOffset == r.At+1 || r.Cause == mirror.RecordsDeleted && at.SourceOffset == r.To {
		plan.Skipped = r // the lane's status mentions the records that were just skipped
	}
	if c.cfg.On.TargetLost != mirror.Halt {
		plan.RecheckAfter = c.cfg.TargetRecheckAfter
	}
	if c.cfg.Merge {
		plan.Merge = min(mergeBytes, cmp.Or(plan.MaxBatchBytes, mergeBytes))
		plan.Replicated = len(pair.Target.Partitions[0].Replicas) > 1
	}
	return plan
}

// startLane creates a partition's lane at a checkpoint, and connects it to the fetcher and the producer.
func (c *Connector) startLane(ctx context.Context, pair *topics.Pair, p *partition, at offsets.Checkpoint) {
	target := c.topics.Track(pair)
	plan := c.plan(pair, target, p, at)
	identity := c.logIdentity(p, at)
	if identity != nil {
		plan.SourceMarks = identity.Marks
	}
	slot, partSpill, wake := c.producer.Slot(plan.Target), c.spillOf(p), func() { c.fetchers.Wake(p.source) }
	if partSpill != nil {
		partSpill.Open(route.Position{Offset: at.SourceOffset, LeaderEpoch: at.LeaderEpoch})
		wake = partSpill.Wake
	}
	lane := c.mirror.Add(plan, at, mirror.Wakers{Source: wake, Sink: slot.Wake})
	c.mu.Lock()
	if c.parts[p.source] != p { // Offline removed the partition while it was being started
		c.mu.Unlock()
		slot.Detach()
		c.mirror.Close(lane)
		c.closeSpill(p)
		c.mirror.Remove(lane)
		return
	}
	recovered := p.haltReported
	p.state, p.lane, p.slot, p.planned, p.resume.Restart = running, lane, slot, target, mirror.EpochBump{}
	if c.suspended {
		lane.Suspend()
	}
	lane.Pause(c.pausedLocked(p.source))
	c.updateSpillHoldLocked(p)
	// Attach the lane to the producer and the fetcher while holding the lock. Otherwise the partition could be stopped
	// concurrently just before the lane is attached, and the lane would never be detached.
	slot.Attach(lane)
	if partSpill == nil {
		c.fetch(at, identity, lane)
	} else {
		partSpill.Attach(lane)
		c.fetch(at, identity, partSpill)
	}
	if p.resume.Reset.Load() != nil { // the reset arrived while the partition was being started
		c.drainLocked(ctx, p)
	}
	c.mu.Unlock()
	c.waits.Signal(p.source.Topic) // the checkpoint may already satisfy a WaitCaughtUp
	if recovered {
		c.deps.Events.Emit(events.Of(p.source, events.PartitionRecovered, events.Info, "the partition is running again"))
	}
}

// logIdentity returns the fetcher's state for detecting a recreated source topic on brokers without topic IDs. It
// returns nil if the checkpoint has a topic ID. For a partition that is already spilling to disk, it returns the
// existing state.
func (c *Connector) logIdentity(p *partition, at offsets.Checkpoint) *fetcher.LogIdentity {
	if !at.SourceTopicID.IsZero() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p.identity == nil {
		p.identity = fetcher.NewLogIdentity(at.SourceMarks)
	}
	return p.identity
}

// fetch starts fetching the partition of a checkpoint. identity is the result of logIdentity.
func (c *Connector) fetch(at offsets.Checkpoint, identity *fetcher.LogIdentity, lane fetcher.Lane) {
	if identity != nil {
		c.fetchers.AddWithoutID(at.Partition, identity, lane)
		return
	}
	c.fetchers.Add(at.Partition, at.SourceTopicID, lane)
}
