package connector

import (
	"context"
	"errors"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/offsets"
)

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

// drainDeadlines returns two contexts: one to wait for the batches in flight, and one for the checkpoint commit that
// follows. The wait gets 80 % of the shutdown timeout, and also ends with ctx.
func (c *Connector) drainDeadlines(ctx context.Context) (drain, commit context.Context, cancel func()) {
	timeout := c.cfg.ShutdownTimeout * 8 / 10
	drain, cancelDrain := context.WithTimeout(ctx, timeout)
	commit, cancelCommit := context.WithTimeout(context.WithoutCancel(ctx), timeout+finalCommitTimeout)
	return drain, commit, func() { cancelDrain(); cancelCommit() }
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
	if storeFailure, ok := errors.AsType[*offsets.StorageError](err); ok {
		return storeFailure
	}
	return nil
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
	return errors.Join(err, c.mirror.Commit(commit))
}
