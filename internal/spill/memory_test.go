package spill

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

func newMemoryRig(t *testing.T, capacity int) *rig {
	t.Helper()
	r := newRig(t, func(cfg *Config) { cfg.Spill.MemoryFirst, cfg.Spill.Limits.MemoryCapacity = true, capacity })
	r.join()
	return r
}

func TestMemoryFirstWritesNothingUntilTheMemoryIsFull(t *testing.T) {
	t.Parallel()
	r := newMemoryRig(t, 20)
	r.spill(20)
	require.Zero(t, r.stats().DiskBytes)
	require.Empty(t, r.eventsOf(events.SpillStarted))
	r.part.stepMu.Lock()
	epoch := r.part.lastEpoch()
	r.part.stepMu.Unlock()
	require.Equal(t, batchAt(r.end-perBatch).LeaderEpoch(), epoch)

	// The lane modifies the batch headers, and then rewinds and needs the original batches again.
	r.lane.targetUp()
	r.until("not all arrived", func() bool { return r.lane.position() == r.end })
	r.spill(0)
	r.spill(30)
	require.Zero(t, r.stats().Fresh, "the oldest batches would be lost in a crash")

	r.restart(false)
	r.drain()
	r.requireComplete(0)
	require.Empty(t, r.lane.errs)
}

func TestMemoryFirstChargesWholeBuffers(t *testing.T) {
	t.Parallel()
	r := newMemoryRig(t, 20)
	r.spill(1)
	require.EqualValues(t, 4<<10, r.pool.Budget().Used())
}

func TestMemoryFirstLeavesMostOfTheBudgetToOthers(t *testing.T) {
	t.Parallel()
	r := newMemoryRig(t, 1000)
	budget := r.pool.Budget()
	others := budget.Max()/memoryShare - 20*batchBytes
	budget.Force(others)
	defer budget.Return(others)
	r.spill(100)
	require.LessOrEqual(t, r.stats().LargestMemory, 20)
	require.Equal(t, 100, r.stats().Overflow)
	r.drain()
	r.requireComplete(0)
	r.until("the queue was not removed", func() bool { return r.onDisk() == route.NoOffset })
}
