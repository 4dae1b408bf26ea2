package spill

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

// expire makes the source delete the records that are committed or on disk.
func (r *rig) expire() {
	r.lane.mu.Lock()
	stored := r.lane.stored
	r.lane.mu.Unlock()
	r.start = max(r.start, stored)
	if s := r.stats(); s.Fresh == 0 { // a restart would lose the items that are only in memory
		r.start = max(r.start, s.Next)
	}
}

// restart simulates a process restart. If withoutLane is true, the partition spills for a while before its lane starts.
func (r *rig) restart(withoutLane bool) {
	r.t.Helper()
	r.stop()
	r.open("log")
	if withoutLane {
		require.NoError(r.t, r.part.StartSpilling(r.lane.Flow().Acked))
		r.until("not on disk", func() bool { return r.onDisk() == r.end })
	}
	r.join()
}

// waitIdle waits until all source records are on disk or in the lane.
func (r *rig) waitIdle() {
	r.t.Helper()
	r.until("the end of the source was not reached", func() bool {
		_, _, capacity := r.lane.Want()
		return capacity == 0 && r.onDisk() == r.end || capacity > 0 && r.lane.position() == r.end
	})
}

// The lane must receive every record in order, under any sequence of outages. To make this harder, the source deletes
// each record as soon as it is committed or on disk.
func TestAnyOrderOfOutages(t *testing.T) {
	t.Parallel()
	for seed := range uint64(12) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(seed, 1))
			r := newRig(t, func(cfg *Config) {
				if seed >= 6 {
					cfg.Spill.MemoryFirst, cfg.Spill.Limits.MemoryCapacity = true, 20
				}
			})
			r.join()
			r.lane.targetUp()
			for range 80 {
				switch rng.IntN(10) {
				case 0, 1:
					r.grow(1 + rng.IntN(15))
				case 2:
					r.lane.targetDown()
				case 3:
					r.lane.targetUp()
				case 4:
					r.lane.ack()
				case 5:
					r.expire()
				case 6:
					r.waitIdle()
				case 7:
					for range rng.IntN(5) {
						r.fetch()
					}
				case 8:
					r.lane.ackWithoutCommit()
				case 9:
					if rng.IntN(3) == 0 {
						r.restart(rng.IntN(2) == 0)
					}
				}
			}
			r.drain()
			r.requireComplete(0)
			require.Empty(t, r.lane.errs)
			require.Empty(t, r.eventsOf(events.SpillSetAside))
			require.Empty(t, r.eventsOf(events.SpillCorrupt))
			r.until("the spill was not deleted after the commit", func() bool { return r.onDisk() == route.NoOffset })
		})
	}
}
