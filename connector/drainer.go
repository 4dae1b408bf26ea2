package connector

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/fetcher"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// drainer stops running partitions. It waits for their batches in flight, commits their checkpoints, and removes their
// lanes from the data path. The starter restarts a drained partition that is still assigned.
type drainer struct {
	timeout  time.Duration // see Config.ShutdownTimeout
	table    *partitionTable
	spiller  *spiller
	fetchers *fetcher.Fetchers
	mirror   *mirror.Mirror
	loops    *lineage.Watch
	topics   *topics.Manager
	events   *events.Log

	background    sync.WaitGroup            // the partitions that are being drained in the background
	shutdownStart atomic.Pointer[time.Time] // nil until the shutdown begins
}

// removeLocked removes a partition from the table, and then closes p.removed. A partition with a lane is removed in the
// background, after its drain.
func (d *drainer) removeLocked(ctx context.Context, p *partition) {
	p.unassigned = true
	d.drainLocked(ctx, p)
	if p.lane != nil {
		return
	}

	d.deleteLocked(p)
	if p.spill != nil {
		d.background.Go(func() { d.spiller.closeQueue(p) })
	}
}

func (d *drainer) deleteLocked(p *partition) {
	d.table.deleteLocked(p.source)
	d.topics.Untrack(p.source)
	close(p.removed)
}

// drainLocked drains a running partition in the background, and then removes or restarts it. It does nothing in any
// other state. It is safe during shutdown, because drainAll leaves no partition running.
func (d *drainer) drainLocked(ctx context.Context, part *partition) {
	if part.state != running {
		return
	}
	part.state = draining
	d.background.Go(func() {
		drain, commit, cancel := d.deadlines(context.WithoutCancel(ctx))
		defer cancel()
		_ = d.release(drain, commit, part) // a store failure is reported by the next checkpoint commit
		d.table.mu.Lock()
		defer d.table.mu.Unlock()
		if part.unassigned {
			d.deleteLocked(part)
		} else {
			d.table.putLocked(part.successor())
		}
		d.table.requestStart()
	})
}

// restartStale restarts the partitions whose lanes cannot continue from their checkpoints and need a new epoch.
func (d *drainer) restartStale(ctx context.Context) {
	d.table.mu.Lock()
	defer d.table.mu.Unlock()
	for _, p := range d.table.activeLocked() {
		if restart := p.lane.PendingEpochBump(); restart.Cause != 0 {
			p.resume.Restart = &restart
			d.drainLocked(ctx, p)
		}
	}
}

// stopLooping stops the partitions of topics that would be copied in a replication loop. When they try to restart, the
// loop check halts them.
func (d *drainer) stopLooping(ctx context.Context) {
	rejected := d.loops.Rejected()
	if len(rejected) == 0 {
		return
	}
	d.table.mu.Lock()
	defer d.table.mu.Unlock()
	for source, p := range d.table.parts {
		if rejected[source.Topic] != nil {
			d.drainLocked(ctx, p)
		}
	}
}

// finalCommitTimeout is the timeout for the final checkpoint commit of all partitions that could not be drained in
// time.
const finalCommitTimeout = 2 * time.Second

// deadlines returns two contexts: one to wait for the batches in flight, and one for the checkpoint commit that
// follows. The wait gets 80 % of the shutdown timeout, and also ends with ctx.
func (d *drainer) deadlines(ctx context.Context) (drain, commit context.Context, cancel func()) {
	timeout := d.timeout * 8 / 10
	if start := d.shutdownStart.Load(); start != nil {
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
func (d *drainer) release(drain, commit context.Context, p *partition) error {
	d.fetchers.Remove(p.source)
	err := d.mirror.Drain(drain, commit, p.lane)
	p.slot.Detach()
	d.spiller.closeQueue(p)
	d.mirror.Remove(p.lane) // batches in flight release their memory when their responses arrive
	if err == nil {
		return nil
	}
	at := p.lane.Status().Acked
	d.events.Emit(events.Of(p.source, events.DrainIncomplete, events.Warning,
		"the partition stopped with batches in flight or before its checkpoint was committed").
		Range(at, at).Because(err.Error()))
	return storeFailureOf(err)
}

// drainAll drains and commits all running partitions within one shutdown timeout.
func (d *drainer) drainAll(work context.Context) error {
	drain, commit, cancel := d.deadlines(work)
	defer cancel()
	var parts []*partition
	d.table.mu.Lock()
	for _, p := range d.table.parts {
		if p.state == running {
			p.state = draining
			parts = append(parts, p)
		}
	}
	d.table.mu.Unlock()
	for _, p := range parts { // close all lanes first, so that they drain at the same time
		d.mirror.Close(p.lane)
	}

	// An error of one partition must not keep the others from being released and committed.
	var err error
	for _, p := range parts {
		err = errors.Join(err, d.release(drain, commit, p))
		close(p.removed)
	}
	return errors.Join(err, storeFailureOf(d.mirror.Commit(commit)))
}

// storeFailureOf returns the *offsets.StorageError in err, or nil. An outage of the store is no reason to stop with an
// error, because the next owner checks the target.
func storeFailureOf(err error) error {
	if storeFailure, ok := errors.AsType[*offsets.StorageError](err); ok {
		return storeFailure
	}
	return nil
}
