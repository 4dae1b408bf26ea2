package spill

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

func TestWhatTheSourceHasDeletedComesFromDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.grow(20)
	r.drained()
	for round := range 3 {
		r.spilled(100)
		r.drained()
		r.until("not drained", func() bool { return len(r.told(events.SpillDrained)) == round+1 })
	}
	r.grow(20)
	r.drained()
	r.until("kept what is stored as copied", func() bool { return r.onDisk() == route.NoOffset })
	r.whole(0)
	require.Len(t, r.told(events.SpillStarted), 3)
	require.Len(t, r.told(events.SpillDrained), 3)
	require.Equal(t, r.end/perBatch*batchBytes, route.Offset(r.lane.charged), "what came from disk was counted twice against the limits, or not at all")
}

// What a lane held and lost when its target went away was fetched a second time, behind what was on disk.
func TestLaneThatIsReadAgainGetsFromDiskWhatIsThere(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spilled(60)
	r.lane.back()
	r.until("nothing arrived", func() bool { return r.lane.where() > 30*perBatch })
	r.lane.away() // nothing was acknowledged
	require.Zero(t, r.lane.where())
	r.drained()
	r.whole(0)
	require.Empty(t, r.lane.faults)
}

func TestStartedAgainGoesOnFromDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spilled(60)
	r.stop()
	r.open("log")
	r.join()
	r.drained()
	r.whole(0)
	require.Empty(t, r.told(events.SpillSetAside))
}

// Before a lane runs, a worker whose target is away reads on to disk.
func TestLineWithoutLaneReadsOn(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	require.NoError(t, r.line.Begin(route.Position{LeaderEpoch: -1}))
	r.grow(60)
	r.until("not on disk", func() bool { return r.onDisk() == r.end })
	r.start = r.end
	r.stop()
	r.open("log")
	require.NoError(t, r.line.Begin(route.Position{LeaderEpoch: -1}))
	r.grow(30)
	r.until("not on disk", func() bool { return r.onDisk() == r.end })
	r.start = r.end
	r.join()
	r.drained()
	r.whole(0)
}

// Before its lane ran, a partition was read on to disk as fast as its source gave it.
func TestLineWithoutLaneHeedsTheLimits(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	require.NoError(t, r.line.Begin(route.Position{LeaderEpoch: -1}))
	r.grow(60)
	r.lane.limit(true)
	require.False(t, r.fetch())
	r.lane.limit(false)
	r.until("not on disk", func() bool { return r.onDisk() == r.end })
	require.Equal(t, r.end/perBatch*batchBytes, route.Offset(r.lane.charged))
	r.start = r.end
	r.join()
	r.drained()
	r.whole(0)
	require.Equal(t, r.end/perBatch*batchBytes, route.Offset(r.lane.charged), "what came from disk was counted twice against the limits")
}

// A partition that was paused while it spilled and had no lane yet was read on.
func TestLineWithoutLaneIsHeld(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	require.NoError(t, r.line.Begin(route.Position{LeaderEpoch: -1}))
	r.grow(60)
	r.until("nothing on disk", func() bool { return r.onDisk() > 0 })
	r.line.Hold(true)
	require.False(t, r.fetch())
	r.line.Hold(false)
	r.until("not on disk", func() bool { return r.onDisk() == r.end })
}

// A disk that failed for good was only in the log.
func TestDiskThatFailsIsToldOnceUntilItIsMended(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	stands := filepath.Join(r.dir, partition.String())
	for round := range 2 {
		require.NoError(t, os.WriteFile(stands, nil, 0o600)) // no folder can be made there
		if round == 0 {
			r.join()
		}
		r.grow(20)
		r.lane.away()
		r.until("no event", func() bool { return len(r.told(events.SpillFailed)) == round+1 })
		first := r.line.since()
		r.until("not tried again", func() bool { return r.line.since().After(first) })
		require.Len(t, r.told(events.SpillFailed), round+1)
		require.Contains(t, r.line.Trouble(), "orders-3")
		require.NoError(t, os.Remove(stands))
		r.drained()
		r.until("kept what is stored as copied", func() bool { return r.onDisk() == route.NoOffset })
		r.until("not mended", func() bool { return r.line.Trouble() == "" })
	}
	r.whole(0)
	require.Empty(t, r.lane.faults)
}

// since is when the disk failed last.
func (l *Line) since() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bad.at
}

func TestSpillOfAnotherLogIsSetAside(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spilled(60)
	r.stop()
	r.open("made anew")
	r.start = 0
	r.join()
	r.drained()
	r.whole(0)
	require.Len(t, r.told(events.SpillSetAside), 1)
}

func TestFullDiskHoldsTheSourceBack(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config) { cfg.Spill.MaxBytes = 40 * batchBytes })
	r.join()
	r.grow(200)
	r.lane.away()
	r.until("no event", func() bool { return len(r.told(events.DiskFull)) == 1 })
	require.Less(t, r.onDisk(), r.end)
	r.drained()
	r.whole(0)
	require.Empty(t, r.lane.faults)
	require.Empty(t, r.told(events.SpillFailed))
}

// What came while a write that found no room was taken back stayed in line behind it, did not adjoin, and was told as a disk that fails.
func TestFullDiskIsNoneThatFails(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config) { cfg.Spill.MaxBytes, cfg.Retry = 40*batchBytes, time.Millisecond })
	r.join()
	r.grow(100_000)
	r.lane.away()
	for until := time.Now().Add(300 * time.Millisecond); time.Now().Before(until); {
		r.fetch()
	}
	require.Len(t, r.told(events.DiskFull), 1)
	require.Empty(t, r.told(events.SpillFailed))
}

// damage changes a byte in the middle of the second file.
func (r *rig) damage() {
	r.t.Helper()
	files, err := filepath.Glob(filepath.Join(r.dir, partition.String(), "*.spill"))
	require.NoError(r.t, err)
	slices.Sort(files)
	require.Greater(r.t, len(files), 3)
	text, err := os.ReadFile(files[1])
	require.NoError(r.t, err)
	text[len(text)/2] ^= 1
	require.NoError(r.t, os.WriteFile(files[1], text, 0o600))
}

func TestDamageIsFetchedAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spilled(100)
	r.damage()
	r.start = 0 // the source has it still
	read := len(r.read)
	r.drained()
	r.whole(0)
	require.Len(t, r.read, read)
	require.Len(t, r.told(events.SpillCorrupt), 1)
	require.Empty(t, r.lane.faults)
}

func TestDamageThatTheSourceHasNoMoreIsAGapOfItsRangeAlone(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spilled(100)
	r.damage()
	r.drained()
	damaged := r.told(events.SpillCorrupt)
	require.Len(t, damaged, 1)
	first, last := *damaged[0].FirstOffset, *damaged[0].LastOffset
	require.Len(t, r.lane.faults, 1)
	require.Equal(t, last+1, r.lane.faults[0].Extent.Start)
	for at := route.Offset(0); at < r.end; at += perBatch {
		require.Equal(t, at < first || at > last, r.lane.got[at], "%d", at)
	}
}

// What the source deletes before it comes to the disk is a gap when the lane comes to it, and what lies behind is on disk.
func TestGapOnTheWayToDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spilled(50)
	gap := r.end
	r.grow(10)
	r.start = r.end
	r.spilled(50)
	r.drained()
	require.Len(t, r.lane.faults, 1)
	require.Equal(t, gap+10*perBatch, r.lane.faults[0].Extent.Start)
	for at := route.Offset(0); at < r.end; at += perBatch {
		require.Equal(t, at < gap || at >= gap+10*perBatch, r.lane.got[at], "%d", at)
	}
}

// A lane that was read again while it waited for the source to close a hole was told that the source has what lies before no more, as long as no
// worker had come to it: what was on disk was skipped.
func TestLaneThatIsReadAgainBeforeAHoleGetsFromDiskWhatIsThere(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spilled(50)
	gap := r.end
	r.grow(10)
	r.start = r.end
	r.spilled(50)
	r.lane.back()
	require.Eventually(t, func() bool { return r.line.holeEnds() == gap+10*perBatch }, 20*time.Second, time.Millisecond, "not come to the gap")
	_, stale, _ := r.line.Want()
	r.line.stepping.Lock() // all workers are busy
	r.lane.away()          // nothing was acknowledged
	r.lane.back()
	r.fetch()
	r.line.Fail(stale, &route.Fault{Class: route.SourceChanged, Code: mirror.CodeOutOfRange, Extent: route.Extent{Start: r.start}})
	r.line.stepping.Unlock()
	require.Empty(t, r.lane.faults)
	r.drained()
	require.Len(t, r.lane.faults, 1)
	for at := route.Offset(0); at < r.end; at += perBatch {
		require.Equal(t, at < gap || at >= gap+10*perBatch, r.lane.got[at], "%d", at)
	}
}

// holeEnds is up to where the source serves the lane.
func (l *Line) holeEnds() route.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hole
}

// Everything goes over the disk where no partition may hold anything in memory.
func TestNothingInMemoryIsDiskAlone(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config) { cfg.Spill.Limits.MemoryCapacity = 0 })
	r.join()
	r.grow(50)
	r.drained()
	r.whole(0)
	require.Len(t, r.read, 50)
	require.Equal(t, r.end, r.onDisk())
}

// Each line kept what it had read last from disk until it was given memory to read on: with enough of them none ever was.
func TestManyPartitionsAreDrainedInLittleMemory(t *testing.T) {
	t.Parallel()
	first := newRig(t, nil)
	var all []*rig
	for i := range int32(24) {
		r := *first
		r.lane = &fakeLane{t: t, got: map[route.Offset]bool{}, meek: true}
		var err error
		r.line, err = r.spool.Line(route.Partition{Topic: "many", Partition: i}, "log", r.lane, func() {})
		require.NoError(t, err)
		r.lane.wake = r.line.Wake
		r.join()
		r.spilled(3) // so that what a lane has room for ends within what was written at once
		r.spilled(40)
		all = append(all, &r)
	}
	budget := first.pool.Budget()
	taken := budget.Max() - 40*batchBytes
	budget.Force(taken)
	defer budget.Return(taken)
	for _, r := range all {
		r.lane.back()
	}
	first.until("some get nothing", func() bool { return !slices.ContainsFunc(all, func(r *rig) bool { return r.lane.where() == 0 }) })
	for _, r := range all {
		r.drained()
		r.whole(0)
	}
}

// Damage is taken off the count of what is on disk when it is met first. At the disk's end it was not come to a second time, and nobody fetched it.
func TestDamageAtTheEndIsFetchedAlsoForALaneThatIsReadAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spilled(100)
	r.start = 0 // the source has it still
	files, err := filepath.Glob(filepath.Join(r.dir, partition.String(), "*.spill"))
	require.NoError(t, err)
	text, err := os.ReadFile(slices.Max(files))
	require.NoError(t, err)
	text[len(text)-batchBytes] ^= 1
	require.NoError(t, os.WriteFile(slices.Max(files), text, 0o600))
	r.lane.back()
	require.Eventually(t, func() bool { return r.line.holeEnds() == r.end }, 20*time.Second, time.Millisecond, "not come to the damage")
	r.lane.away()
	r.drained()
	r.whole(0)
	require.Empty(t, r.lane.faults)
}

// A lane that hears of another log is started anew. What it had been given from disk and had not sent was then set aside, though nobody else has it,
// or was given once more in place of the new log.
func TestChangedSourceIsToldOnceWhatIsOnDiskIsAcknowledged(t *testing.T) {
	t.Parallel()
	for name, capacity := range map[string]int{"direct again": 100, "disk alone": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, func(cfg *Config) { cfg.Spill.Limits.MemoryCapacity = capacity })
			r.join()
			r.spilled(20)
			r.lane.back()
			r.until("not all given", func() bool {
				_, generation, _ := r.line.Want()
				return r.lane.where() == r.end && (capacity == 0 || generation&(1<<kinds-1) == forLane)
			})
			fail := func() {
				_, generation, _ := r.line.Want()
				r.line.Fail(generation, &route.Fault{Class: route.SourceChanged, Code: "INCONSISTENT_TOPIC_ID"})
			}
			fail()
			require.Empty(t, r.lane.faults)
			r.lane.ack()
			fail()
			require.Len(t, r.lane.faults, 1)
		})
	}
}

// The next lane goes on before the disk's end, and was given the old log once more in place of the new one.
func TestDiskIsNotGivenAgainOnceTheSourceHasPartedFromIt(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config) { cfg.Spill.Limits.MemoryCapacity = 0 })
	r.join()
	r.spilled(20)
	r.lane.back()
	r.until("not all given", func() bool { return r.lane.where() == r.end })
	r.lane.mu.Lock()
	r.lane.found = r.end
	r.lane.mu.Unlock()
	_, generation, _ := r.line.Want()
	r.line.Fail(generation, &route.Fault{Class: route.SourceChanged, Code: "DIVERGING_EPOCH"})
	require.Len(t, r.lane.faults, 1)
	require.NoError(t, r.line.Close())
	require.Zero(t, r.spool.ClosedBytes(partition))
	require.Len(t, r.told(events.SpillSetAside), 1)
}

// The answer to a fetch for the disk came before the lane tried again, and did not end its halt.
func TestDiskDoesNotFetchPastALaneThatIsHaltedAtItsEnd(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config) { cfg.Spill.Limits.MemoryCapacity = 0 })
	r.join()
	r.lane.fault(true)
	require.False(t, r.fetch())
	r.lane.fault(false)
	r.spilled(10)
	r.lane.fault(true)
	r.grow(10)
	r.until("not read on for a lane that is halted before the disk's end", func() bool { return r.onDisk() == r.end })
}
