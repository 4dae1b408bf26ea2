package connector

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// reloadTick is the interval at which the worker checks its partitions for signs that another worker has started a
	// new producer epoch.
	reloadTick = 200 * time.Millisecond
	// reloadsPerTick limits how many checkpoints are reloaded at once, so that the reloads for thousands of idle
	// partitions are spread over time.
	reloadsPerTick = 100
)

// laneCheckpoint is a partition that is waiting for its checkpoint to be reloaded. It holds the in-memory checkpoint,
// which is compared with the reloaded checkpoint.
type laneCheckpoint struct {
	part *partition
	at   offsets.Checkpoint
}

// checkpointReloads is the state of reloadCheckpoints between ticks.
type checkpointReloads struct {
	due       map[route.Partition]laneCheckpoint // partitions to reload; they stay here while the store is unavailable
	remaining []route.Partition                  // partitions that the current periodic reload has not reached yet
	nextPass  time.Time
	failing   bool // the last reload failed, which was logged
}

// reloadCheckpoints reloads the checkpoints that may have changed in the store. A producer epoch error from a broker
// only suggests that another owner exists, so a partition is restarted only if its stored checkpoint has changed.
func (c *Connector) reloadCheckpoints(ctx context.Context, r *checkpointReloads, now time.Time) {
	c.mu.Lock()
	for _, p := range c.activeLocked() {
		if at, suspect := p.lane.TakeReloadRequest(); suspect {
			r.due[p.source] = laneCheckpoint{p, at}
		}
	}
	if len(r.remaining) == 0 && now.After(r.nextPass) {
		r.remaining = slices.Collect(maps.Keys(c.parts))
		r.nextPass = now.Add(c.cfg.Timers.ReloadInterval)
	}
	n := min(len(r.remaining), reloadsPerTick)
	for _, source := range r.remaining[:n] {
		if p := c.parts[source]; p != nil && p.state == running {
			at, _ := p.lane.TakeReloadRequest()
			r.due[source] = laneCheckpoint{p, at}
		}
	}
	r.remaining = r.remaining[n:]
	c.mu.Unlock()
	if len(r.due) == 0 {
		return
	}
	err := c.reload(ctx, r.due)
	if errors.Is(err, offsets.ErrUnavailable) {
		return
	}
	if err != nil && !r.failing && ctx.Err() == nil {
		c.deps.Log.Warn("failed to reload checkpoints", "partitions", len(r.due), "error", err)
	}
	r.failing = err != nil
	clear(r.due)
}

// reload restarts a partition if its stored checkpoint has a newer producer epoch, is sealed, or was written by another
// program. It also restarts a partition if the checkpoint is missing or corrupt, or if another route owns its topic.
// That partition then halts.
func (c *Connector) reload(ctx context.Context, due map[route.Partition]laneCheckpoint) error {
	stored, err := c.deps.Store.Load(ctx, slices.Collect(maps.Keys(due)))
	_, storeFailed := errors.AsType[*offsets.StorageError](err)
	corrupt := errors.Is(err, offsets.ErrCorrupt) && !storeFailed
	if corrupt && len(due) > 1 { // the error does not say which checkpoint is corrupt
		var errs []error
		for source, one := range due {
			errs = append(errs, c.reload(ctx, map[route.Partition]laneCheckpoint{source: one}))
		}
		return errors.Join(errs...)
	}
	var lost map[string]bool
	if err == nil {
		lost = c.lostTopics(ctx, due)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for source, was := range due {
		switch now, found := stored[source]; {
		case was.part.state != running: // the partition is stopping, and a restart loads the checkpoint again
		case lost[source.Topic]:
			c.drainLocked(ctx, was.part)
		case !found && err != nil && !corrupt: // the checkpoint may still exist
		case !found || now.Foreign || now.Sealed || now.ProducerID != was.at.ProducerID || now.ProducerEpoch > was.at.ProducerEpoch:
			c.drainLocked(ctx, was.part)
		}
	}
	return err
}
