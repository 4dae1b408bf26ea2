package connector

import (
	"cmp"
	"context"
	"errors"
	"time"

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
		Source:         p.source,
		Target:         pair.TargetOf(p.source),
		Shared:         pair.SharesTarget(p.source),
		Records:        pair.Mapping.Records,
		IDExpiration:   pair.IDExpiration,
		Codecs:         c.cfg.TargetCodecs,
		On:             c.cfg.On,
		KeepAppendTime: target.KeepsTimestamps(),
		MaxBatchBytes:  target.BatchLimit(),
	}
	plan.Align = c.cfg.PreserveOffsets && !plan.Shared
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
	slot := c.producer.Slot(plan.Target)
	partSpill := c.spillOf(p)
	wake := func() { c.fetchers.Wake(p.source) }
	if partSpill != nil {
		partSpill.Open(route.Position{Offset: at.SourceOffset, LeaderEpoch: at.LeaderEpoch})
		wake = partSpill.Wake
	}
	lane := c.mirror.Add(plan, at, mirror.Wakers{Source: wake, Sink: slot.Wake})
	c.mu.Lock()
	// While the partition was being started, Offline may have removed it, or SetAgreement may have been called.
	if c.parts[p.source] != p || len(c.mismatchLocked(pair.Mapping)) > 0 {
		c.mu.Unlock()
		slot.Detach()
		drain, commit, cancel := c.drainDeadlines(ctx)
		defer cancel()
		_ = c.mirror.Drain(drain, commit, lane) // confirms the stop; after an error, a cutover writes a needless marker
		c.closeSpill(p)
		c.mirror.Remove(lane)
		return
	}
	recovered := p.haltReported
	p.mapping = pair.Mapping
	p.state = running
	p.lane = lane
	p.slot = slot
	p.planned = target
	p.resume.Restart = mirror.EpochBump{}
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

// drainLocked drains a running partition in the background, and then removes or restarts it. It does nothing in any
// other state. It is safe during shutdown, because drainAll leaves no partition running.
func (c *Connector) drainLocked(ctx context.Context, p *partition) {
	if p.state != running {
		return
	}
	p.state = draining
	c.drains.Go(func() {
		drain, commit, cancel := c.drainDeadlines(context.WithoutCancel(ctx))
		defer cancel()
		_ = c.release(drain, commit, p) // a store failure is reported by the next checkpoint commit
		c.mu.Lock()
		defer c.mu.Unlock()
		if p.unassigned {
			delete(c.parts, p.source)
			close(p.removed)
		} else {
			c.parts[p.source] = p.successor()
		}
		c.requestStart()
	})
}

// restartStale restarts the partitions whose lanes cannot continue from their checkpoints and need a new epoch.
func (c *Connector) restartStale(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.activeLocked() {
		if restart := p.lane.PendingEpochBump(); restart.Cause != 0 {
			p.resume.Restart = restart
			c.drainLocked(ctx, p)
		}
	}
}

// stopLooping stops the partitions of topics that would be copied in a replication loop. When they try to restart, the
// loop check halts them.
func (c *Connector) stopLooping(ctx context.Context) {
	rejected := c.loops.Rejected()
	if len(rejected) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for source, p := range c.parts {
		if rejected[source.Topic] != nil {
			c.drainLocked(ctx, p)
		}
	}
}

// finalCommitTimeout is the timeout for the final checkpoint commit of all partitions that could not be drained in
// time.
const finalCommitTimeout = 2 * time.Second

// BeginShutdown starts the shutdown timeout for all later drains. A worker first releases its partitions, and then stops
// Run. If the store is unavailable, each of these steps would otherwise wait for a full timeout of its own.
func (c *Connector) BeginShutdown() { c.shutdownStart.CompareAndSwap(nil, new(time.Now())) }

// drainDeadlines returns two contexts: one to wait for the batches in flight, and one for the checkpoint commit that
// follows. The wait gets 80 % of the shutdown timeout, and also ends with ctx.
func (c *Connector) drainDeadlines(ctx context.Context) (drain, commit context.Context, cancel func()) {
	timeout := c.cfg.ShutdownTimeout * 8 / 10
	if start := c.shutdownStart.Load(); start != nil {
		timeout -= time.Since(*start)
	}
	drain, cancelDrain := context.WithTimeout(ctx, timeout)
	commit, cancelCommit := context.WithTimeout(context.WithoutCancel(ctx), timeout+finalCommitTimeout)
	return drain, commit, func() {
		cancelDrain()
		cancelCommit()
	}
}

// release drains a partition's lane and removes it from the data path. It returns an error only if the store has
// failed. The next owner checks whether the target has appended the unacknowledged batches.
func (c *Connector) release(drain, commit context.Context, p *partition) error {
	c.fetchers.Remove(p.source)
	err := c.mirror.Drain(drain, commit, p.lane)
	p.slot.Detach()
	c.closeSpill(p)
	c.mirror.Remove(p.lane) // batches in flight release their memory when their responses arrive
	if err == nil {
		return nil
	}
	at := p.lane.Status().Acked
	c.deps.Events.Emit(events.Of(p.source, events.DrainIncomplete, events.Warning,
		"the partition stopped with batches in flight or before its checkpoint was committed").Range(at, at).Because(err.Error()))
	return storeFailureOf(err)
}

// drainAll drains and commits all running partitions within one shutdown timeout.
func (c *Connector) drainAll(work context.Context) error {
	drain, commit, cancel := c.drainDeadlines(work)
	defer cancel()
	var parts []*partition
	c.mu.Lock()
	for _, p := range c.parts {
		if p.state == running {
			p.state, parts = draining, append(parts, p)
		}
	}
	c.mu.Unlock()
	for _, p := range parts { // close all lanes first, so that they drain at the same time
		c.mirror.Close(p.lane)
	}
	var err error
	for _, p := range parts {
		err = errors.Join(err, c.release(drain, commit, p))
		close(p.removed)
	}
	return errors.Join(err, storeFailureOf(c.mirror.Commit(commit)))
}

// storeFailureOf returns the *offsets.StorageError in err, or nil. An outage of the store is no reason to stop with an
// error, because the next owner checks the target.
func storeFailureOf(err error) error {
	if storeFailure, ok := errors.AsType[*offsets.StorageError](err); ok {
		return storeFailure
	}
	return nil
}
