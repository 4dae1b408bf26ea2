package spill

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestRecordsDeletedByTheSourceComeFromDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.grow(20)
	r.drain()
	for round := range 3 {
		r.spill(100)
		r.drain()
		r.until("not drained", func() bool { return len(r.eventsOf(events.SpillDrained)) == round+1 })
	}
	r.grow(20)
	r.drain()
	r.until("the spill was not deleted after the commit", func() bool { return r.onDisk() == route.NoOffset })
	r.requireComplete(0)
	require.Len(t, r.eventsOf(events.SpillStarted), 3)
	require.Len(t, r.eventsOf(events.SpillDrained), 3)
	require.Equal(t, r.end/perBatch*batchBytes, route.Offset(r.lane.charged), "each spilled batch must count against the rate limits exactly once")
}

// A lane frees its batches during a target outage. Afterwards it must get them from disk, not from the source.
func TestRewoundLaneReadsFromDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spill(60)
	r.lane.targetUp()
	r.until("nothing arrived", func() bool { return r.lane.position() > 30*perBatch })
	r.lane.targetDown() // nothing was acknowledged
	require.Zero(t, r.lane.position())
	r.drain()
	r.requireComplete(0)
	require.Empty(t, r.lane.errs)
}

func TestRestartResumesFromDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spill(60)
	r.stop()
	r.open("log")
	r.join()
	r.drain()
	r.requireComplete(0)
	require.Empty(t, r.eventsOf(events.SpillSetAside))
}

// A lane that takes transaction markers for compaction starts a new producer epoch after each crash, and can store records twice.
func TestFilesDistinguishCompactionFromTransactionMarkers(t *testing.T) {
	t.Parallel()
	for name, hole := range map[string]struct{ first, next route.Offset }{
		"before a batch": {perBatch, 2 * perBatch},
		"after a batch":  {0, 2 * perBatch},
	} {
		for _, compacted := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", compacted ", compacted), func(t *testing.T) {
				t.Parallel()
				r := newRig(t, nil)
				r.lane.hasHoles = true
				r.join()
				r.spill(1)

				buffer := r.pool.Get(batchBytes, 0)
				fetched := batch.Batch(buffer.Bytes()[:batchBytes])
				copy(fetched, batchAt(r.end+hole.first))
				r.end += hole.next
				extent := route.LogOffsets{LastStable: r.end, End: r.end, Compacted: compacted}
				_, generation, _ := r.part.Want()
				r.part.Append(generation, buffer, []batch.Batch{fetched}, route.Position{Offset: r.end}, extent)
				buffer.Release()
				r.spill(0)

				r.restart(false)
				r.drain()
				require.Len(t, r.lane.got, 2)
				require.Equal(t, compacted, r.lane.compacted)
			})
		}
	}
}

// Regression test: spilling began with a commit, which is impossible while the state is on the unavailable target.
func TestUncommittedProgressSurvivesARestart(t *testing.T) {
	t.Parallel()
	for name, memoryFirst := range map[string]bool{"disk": false, "memory first": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, func(cfg *Config) { cfg.Spill.MemoryFirst, cfg.Spill.Limits.MemoryCapacity = memoryFirst, 20 })
			r.join()
			r.grow(10)
			r.drain()
			committed := r.end

			// The target returns twice for a moment, and the second time the lane gets its batches from the queue.
			for _, batches := range []int{5, 60} {
				r.grow(3)
				r.lane.targetUp()
				r.until("not all arrived", func() bool { return r.lane.position() == r.end })
				r.lane.ackWithoutCommit()
				r.spill(batches)
			}
			r.restart(false)
			clear(r.lane.got)
			r.drain()
			r.requireComplete(committed)
			require.Empty(t, r.lane.errs)
			require.Empty(t, r.eventsOf(events.SpillSetAside))
		})
	}
}

// The source can detect a diverged log only if a fetch has the position of the last copied record.
func TestSpillingFetchesAtTheAcknowledgedPosition(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.grow(3)
	r.lane.targetUp()
	r.until("not all arrived", func() bool { return r.lane.position() == r.end })
	copied := route.Position{Offset: r.end, LeaderEpoch: 7} // the source now has another epoch there
	r.lane.mu.Lock()
	r.lane.acked = copied
	r.lane.mu.Unlock()

	r.grow(10)
	r.lane.targetDown()
	testkit.AwaitTrue(t, r.fetch, "spilling did not start")
	at, _, _ := r.part.Want()
	require.Equal(t, copied, at)
}

// A saved position can be older than the checkpoint at which the files start.
func TestSpillingFromAnOldPositionContinuesTheFiles(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.grow(10)
	r.drain()
	saved := Position{Topic: partition.Topic, Partition: partition.Partition, Origin: "log", Offset: perBatch}
	require.NoError(t, r.manager.SavePositions([]Position{saved}))
	r.spill(30)
	r.stop()

	r.open("log")
	require.Equal(t, map[route.Partition]Position{partition: saved}, r.manager.Positions())
	require.NoError(t, r.part.StartSpilling(route.Position{Offset: saved.Offset}))
	r.spill(30)
	r.join()
	r.drain()
	r.requireComplete(0)
	require.Empty(t, r.eventsOf(events.SpillSetAside))
}

// If the target is unavailable at startup, the partition spills before it has a lane.
func TestPartitionSpillsWithoutALane(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	require.NoError(t, r.part.StartSpilling(route.Position{LeaderEpoch: -1}))
	r.grow(60)
	r.until("not on disk", func() bool { return r.onDisk() == r.end })
	r.start = r.end
	r.stop()
	r.open("log")
	require.NoError(t, r.part.StartSpilling(route.Position{LeaderEpoch: -1}))
	r.grow(30)
	r.until("not on disk", func() bool { return r.onDisk() == r.end })
	r.start = r.end
	r.join()
	r.drain()
	r.requireComplete(0)
}

// Regression test: rate limits must also apply to a partition that spills to disk before its lane is created.
func TestRateLimitsApplyWithoutALane(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	require.NoError(t, r.part.StartSpilling(route.Position{LeaderEpoch: -1}))
	r.grow(60)
	r.lane.throttle(true)
	require.False(t, r.fetch())
	r.lane.throttle(false)
	r.until("not on disk", func() bool { return r.onDisk() == r.end })
	require.Equal(t, r.end/perBatch*batchBytes, route.Offset(r.lane.charged))
	r.start = r.end
	r.join()
	r.drain()
	r.requireComplete(0)
	require.Equal(t, r.end/perBatch*batchBytes, route.Offset(r.lane.charged), "spilled batches were counted twice against the rate limits")
}

// Regression test: a paused partition must stop fetching batches to disk, even if its lane has not been created yet.
func TestHoldStopsSpillingWithoutALane(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	require.NoError(t, r.part.StartSpilling(route.Position{LeaderEpoch: -1}))
	r.grow(60)
	r.until("nothing on disk", func() bool { return r.onDisk() > 0 })
	r.part.Hold(true)
	require.False(t, r.fetch())
	r.part.Hold(false)
	r.until("not on disk", func() bool { return r.onDisk() == r.end })
}

// Regression test: a permanent disk failure must emit an event. It used to be only logged.
func TestDiskFailureIsReportedOnceUntilRecovery(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	blocker := filepath.Join(r.dir, partition.String())
	for round := range 2 {
		require.NoError(t, os.WriteFile(blocker, nil, 0o600)) // a file at this path blocks the partition's directory
		if round == 0 {
			r.join()
		}
		r.grow(20)
		r.lane.targetDown()
		r.until("no event", func() bool { return len(r.eventsOf(events.SpillFailed)) == round+1 })
		first := r.part.lastFailure()
		r.until("the disk was not retried", func() bool { return r.part.lastFailure().After(first) })
		require.Len(t, r.eventsOf(events.SpillFailed), round+1)
		code, reason := r.part.LastError()
		require.Equal(t, status.SpillFailed, code)
		require.Contains(t, reason, "orders-3")
		require.NoError(t, os.Remove(blocker))
		r.drain()
		r.until("the spill was not deleted after the commit", func() bool { return r.onDisk() == route.NoOffset })
		r.until("the error was not cleared", r.shows(""))
	}
	r.requireComplete(0)
	require.Empty(t, r.lane.errs)
}

// shows returns a condition that holds while the partition reports a code.
func (r *rig) shows(want status.Code) func() bool {
	return func() bool {
		code, _ := r.part.LastError()
		return code == want
	}
}

// lastFailure returns the time of the latest disk error.
func (p *Partition) lastFailure() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastErr.at
}

func TestSpillOfAnotherLogIsSetAside(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spill(60)
	r.stop()
	r.open("recreated")
	r.start = 0
	r.join()
	r.drain()
	r.requireComplete(0)
	require.Len(t, r.eventsOf(events.SpillSetAside), 1)
}

func TestFullDiskStopsFetching(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config) { cfg.Spill.MaxBytes = 40 * batchBytes })
	r.join()
	r.grow(200)
	r.lane.targetDown()
	r.until("no event", func() bool { return len(r.eventsOf(events.DiskFull)) == 1 })
	require.Less(t, r.onDisk(), r.end)
	r.until("the status does not show the full disk", r.shows(status.SpillFull))
	r.drain()
	r.until("the status still shows a full disk", r.shows(""))
	r.requireComplete(0)
	require.Empty(t, r.lane.errs)
	require.Empty(t, r.eventsOf(events.SpillFailed))
}

// Regression test: a full disk must not be reported as a disk failure. Batches that arrived during the rollback of the
// failed write used to stay queued. Their offsets did not continue the spill files, which caused the false report.
func TestFullDiskIsNotADiskFailure(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config) { cfg.Spill.MaxBytes, cfg.Retry = 40*batchBytes, time.Millisecond })
	r.join()
	r.grow(100_000)
	r.lane.targetDown()
	r.until("the disk is full", func() bool { return len(r.eventsOf(events.DiskFull)) > 0 })
	for until := time.Now().Add(300 * time.Millisecond); time.Now().Before(until); {
		r.fetch()
	}
	require.Len(t, r.eventsOf(events.DiskFull), 1)
	require.Empty(t, r.eventsOf(events.SpillFailed))
}

// corrupt changes a byte in the middle of the second file.
func (r *rig) corrupt() {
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

func TestCorruptBatchesAreFetchedAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spill(100)
	r.corrupt()
	r.start = 0 // the source still has the records
	read := len(r.read)
	r.drain()
	r.requireComplete(0)
	require.Len(t, r.read, read)
	require.Len(t, r.eventsOf(events.SpillCorrupt), 1)
	require.Empty(t, r.lane.errs)
}

func TestCorruptRangeDeletedByTheSourceIsReportedExactly(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spill(100)
	r.corrupt()
	r.drain()
	damaged := r.eventsOf(events.SpillCorrupt)
	require.Len(t, damaged, 1)
	first, last := *damaged[0].FirstOffset, *damaged[0].LastOffset
	require.Len(t, r.lane.errs, 1)
	require.Equal(t, last+1, r.lane.errs[0].LogOffsets.Start)
	for at := route.Offset(0); at < r.end; at += perBatch {
		require.Equal(t, at < first || at > last, r.lane.got[at], "%d", at)
	}
}

// The source deletes records before they are spilled. The lane sees a deleted range when it reaches them, and then continues from
// disk.
func TestSourceDeletesRecordsBeforeTheyAreSpilled(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spill(50)
	deletedFrom := r.end
	r.grow(10)
	r.start = r.end
	r.spill(50)
	r.drain()
	require.Len(t, r.lane.errs, 1)
	require.Equal(t, deletedFrom+10*perBatch, r.lane.errs[0].LogOffsets.Start)
	for at := route.Offset(0); at < r.end; at += perBatch {
		require.Equal(t, at < deletedFrom || at >= deletedFrom+10*perBatch, r.lane.got[at], "%d", at)
	}
}

// Regression test: a lane must not skip records that are on disk. In this scenario, the lane is fetching a range from
// the source, because that range is missing on disk. It then rewinds to earlier offsets, which exist only on disk. It
// used to receive OFFSET_OUT_OF_RANGE for these offsets and skip them.
func TestLaneRewoundBeforeAMissingRangeReadsFromDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spill(50)
	deletedFrom := r.end
	r.grow(10)
	r.start = r.end
	r.spill(50)
	r.lane.targetUp()
	testkit.AwaitTrue(t, func() bool { return r.part.missingEnd() == deletedFrom+10*perBatch }, "the lane did not reach the deleted range")
	_, stale, _ := r.part.Want()
	r.part.stepMu.Lock() // simulates that all I/O goroutines are busy
	r.lane.targetDown()  // nothing was acknowledged
	r.lane.targetUp()
	r.fetch()
	r.part.Fail(stale, &route.PartitionError{Class: route.SourceChanged, Code: mirror.CodeOutOfRange, LogOffsets: route.LogOffsets{Start: r.start}})
	r.part.stepMu.Unlock()
	require.Empty(t, r.lane.errs)
	r.drain()
	require.Len(t, r.lane.errs, 1)
	for at := route.Offset(0); at < r.end; at += perBatch {
		require.Equal(t, at < deletedFrom || at >= deletedFrom+10*perBatch, r.lane.got[at], "%d", at)
	}
}

// missingEnd returns the end of the offset range that is missing on disk and must be fetched from the source.
func (p *Partition) missingEnd() route.Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.missingTo
}

// With a memory capacity of 0, all batches go through the disk.
func TestZeroMemoryCapacitySpillsEverything(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config) { cfg.Spill.Limits.MemoryCapacity = 0 })
	r.join()
	r.grow(50)
	r.drain()
	r.requireComplete(0)
	require.Len(t, r.read, 50)
	require.Equal(t, r.end, r.onDisk())
}

// Regression test: partitions must not deadlock on the memory budget while reading from disk. Each partition used to
// keep its last block in memory while it waited for memory for the next block.
func TestManyPartitionsAreDrainedInLittleMemory(t *testing.T) {
	t.Parallel()
	first := newRig(t, nil)
	var all []*rig
	for i := range int32(24) {
		r := *first
		r.lane = &fakeLane{t: t, got: map[route.Offset]bool{}, stopAndWait: true}
		var err error
		r.part, err = r.manager.NewPartition(route.Partition{Topic: "many", Partition: i}, "log", r.lane, func() {})
		require.NoError(t, err)
		r.lane.wake = r.part.Wake
		r.join()
		r.spill(3) // the lane then becomes full in the middle of a group of batches that were written together
		r.spill(40)
		all = append(all, &r)
	}
	budget := first.pool.Budget()
	taken := budget.Max() - 40*batchBytes
	budget.Force(taken)
	defer budget.Return(taken)
	for _, r := range all {
		r.lane.targetUp()
	}
	first.until("some lanes received nothing", func() bool { return !slices.ContainsFunc(all, func(r *rig) bool { return r.lane.position() == 0 }) })
	for _, r := range all {
		r.drain()
		r.requireComplete(0)
	}
}

// Regression test: if the last items in the spill files are corrupt, their records must be fetched from the source
// again, even after a rewind. The first read used to subtract the corrupt items from the queue's item count, so the
// second read never reached them.
func TestCorruptTailIsRefetchedForARewoundLane(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.join()
	r.spill(100)
	r.start = 0 // the source still has the records
	files, err := filepath.Glob(filepath.Join(r.dir, partition.String(), "*.spill"))
	require.NoError(t, err)
	text, err := os.ReadFile(slices.Max(files))
	require.NoError(t, err)
	text[len(text)-batchBytes] ^= 1
	require.NoError(t, os.WriteFile(slices.Max(files), text, 0o600))
	r.lane.targetUp()
	testkit.AwaitTrue(t, func() bool { return r.part.missingEnd() == r.end }, "the lane did not reach the corrupt range")
	r.lane.targetDown()
	r.drain()
	r.requireComplete(0)
	require.Empty(t, r.lane.errs)
}

// Regression test: when the source log changes, unsent spilled batches must be delivered exactly once. The partition
// restarts after such a change. The restart used to either set the spill files aside unsent, or deliver their batches
// again in place of the new log's records.
func TestChangedSourceIsReportedAfterTheSpillIsAcknowledged(t *testing.T) {
	t.Parallel()
	for name, capacity := range map[string]int{"direct again": 100, "disk alone": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, func(cfg *Config) { cfg.Spill.Limits.MemoryCapacity = capacity })
			r.join()
			r.spill(20)
			r.lane.targetUp()
			r.until("the lane did not receive all batches", func() bool {
				_, generation, _ := r.part.Want()
				return r.lane.position() == r.end && (capacity == 0 || generation&(1<<kinds-1) == forLane)
			})
			fail := func() {
				_, generation, _ := r.part.Want()
				r.part.Fail(generation, &route.PartitionError{Class: route.SourceChanged, Code: "INCONSISTENT_TOPIC_ID"})
			}
			fail()
			require.Empty(t, r.lane.errs)
			r.lane.ack()
			fail()
			require.Len(t, r.lane.errs, 1)
		})
	}
}

// Regression test: after the source log diverges, the restarted partition must read the new log. It used to receive the
// spilled records of the old log again, because its start offset was still on disk.
func TestSpillIsSetAsideAfterTheSourceDiverges(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config) { cfg.Spill.Limits.MemoryCapacity = 0 })
	r.join()
	r.spill(20)
	r.lane.targetUp()
	r.until("the lane did not receive all batches", func() bool { return r.lane.position() == r.end })
	r.lane.mu.Lock()
	r.lane.found = r.end
	r.lane.mu.Unlock()
	_, generation, _ := r.part.Want()
	r.part.Fail(generation, &route.PartitionError{Class: route.SourceChanged, Code: "DIVERGING_EPOCH"})
	require.Len(t, r.lane.errs, 1)
	require.NoError(t, r.part.Close())
	require.Zero(t, r.manager.ClosedBytes(partition))
	require.Len(t, r.eventsOf(events.SpillSetAside), 1)
}

// Regression test: a halted partition must recover even if it is idle. A fetch session sends only one response for an
// idle partition. That response used to arrive before the partition's retry, so the retry waited forever.
func TestNoSpillFetchWhileTheLaneIsHaltedAtTheSpillEnd(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(cfg *Config) { cfg.Spill.Limits.MemoryCapacity = 0 })
	r.join()
	r.lane.setSourceError(true)
	require.False(t, r.fetch())
	r.lane.setSourceError(false)
	r.spill(10)
	r.lane.setSourceError(true)
	r.grow(10)
	r.until("spilling stopped although the lane is halted before the end of the spill", func() bool { return r.onDisk() == r.end })
}
