package mirror

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const testMergeBytes = 512 << 10

// singles returns one batch for each number in [from, to). The number is also the record's offset.
func singles(from, to, pad int) (all []batchSpec) {
	for n := from; n < to; n++ {
		all = append(all, batchSpec{base: route.Offset(n), numbers: []int{n}, pad: pad})
	}
	return all
}

// feedEncoded is like feed, for batches that a batchSpec cannot describe.
func (r *rig) feedEncoded(batches ...batch.Batch) {
	_, generation, _ := r.lane.Want()
	s := r.pool.Get(1, 0)
	next := batches[len(batches)-1].NextOffset()
	r.lane.Append(generation, s, batches, route.Position{Offset: next, LeaderEpoch: -1}, route.LogOffsets{LastStable: next, End: next})
	s.Release()
	r.handle()
}

// sendAll sends and acknowledges all batches, and returns the record numbers of each batch.
func (r *rig) sendAll() (sent [][]int) {
	for r.lane.Next() > 0 {
		b := r.lane.Take()
		sent = append(sent, numbersOf(r.t, b))
		r.ok(route.Offset(b.BaseSequence()))
		r.handle()
	}
	return sent
}

func TestSmallBatchesAreMergedAndLargeBatchesAreNot(t *testing.T) {
	t.Parallel()
	mixed := singles(0, 7, 0)
	mixed[2].pad, mixed[4].pad = smallBatchBytes, smallBatchBytes
	bomb := singles(0, 3, 0)
	bomb[1].pad, bomb[1].codec = 2*maxMergeRatio*smallBatchBytes, "zstd"
	size := len(mixed[0].bytes())
	for name, row := range map[string]struct {
		plan Plan
		in   []batchSpec
		want [][]int
	}{
		"small and large":           {Plan{Merge: testMergeBytes}, mixed, [][]int{{0, 1}, {2}, {3}, {4}, {5, 6}}},
		"merging is off":            {Plan{}, singles(0, 3, 0), [][]int{{0}, {1}, {2}}},
		"size of the merged batch":  {Plan{Merge: 2 * size}, singles(0, 5, 0), [][]int{{0, 1}, {2, 3}, {4}}},
		"too expensive to decode":   {Plan{Merge: testMergeBytes}, bomb, [][]int{{0}, {1}, {2}}},
		"backlog, fast requests":    {Plan{Merge: 24 << 10}, singles(0, 3, 10<<10), [][]int{{0}, {1}, {2}}},
		"backlog, slow requests":    {Plan{Merge: 24 << 10, Replicated: true}, singles(0, 3, 10<<10), [][]int{{0, 1}, {2}}},
		"no backlog, slow requests": {Plan{Merge: 24 << 10, Replicated: true}, singles(0, 2, 10<<10), [][]int{{0}, {1}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, firstAt(0), row.plan)
			r.respond(fresh)
			r.feed(route.Offset(len(row.in)), row.in...)
			require.Equal(t, row.want, r.sendAll())
			require.Equal(t, route.Offset(len(row.in)), r.commit().SourceOffset)
			require.Zero(t, r.lane.stream.backlogs.Load())
		})
	}
}

func TestPartitionsWithABacklogShareTheRequests(t *testing.T) {
	t.Parallel()
	require.Equal(t, smallRequestBytes, smallBytes(1))
	require.Equal(t, smallRequestBytes/4, smallBytes(4))
	require.Equal(t, smallBatchBytes, smallBytes(200))
}

// Old records have one batch in flight, so a distant target would otherwise get one source batch per round trip.
func TestBacklogOfOldRecordsIsMerged(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{Merge: 512 << 10, IDExpiration: 24 * time.Hour, KeepAppendTime: true})
	r.after(lateWriteWindow)
	r.respond(fresh)
	r.feed(4, singles(0, 4, 40<<10)...)
	require.Equal(t, [][]int{{0, 1, 2, 3}}, r.sendAll())
	require.Zero(t, r.lane.stream.backlogs.Load())

	require.Equal(t, smallUnpipelinedBytes/8, unpipelinedSmallBytes(time.Millisecond, 8), "a near target gets large batches raw")
	require.Equal(t, 64<<10, unpipelinedSmallBytes(100*time.Millisecond, 32))
}

func TestMergedBatchKeepsTimestampsAndCompression(t *testing.T) {
	t.Parallel()
	for want, noZstd := range map[batch.Codec]bool{batch.Zstd: false, batch.Lz4: true} {
		in := singles(0, 4, 0)
		in[0].later, in[1].appendTime, in[2].codec, in[3].later = 500, true, "zstd", -1001
		plan := Plan{Merge: testMergeBytes, KeepAppendTime: true}
		if noZstd {
			plan.Codecs = plan.Codecs.WithoutZstd()
		}
		r := newRig(t, firstAt(0), plan)
		r.respond(fresh)
		r.feed(4, in...)
		b := r.take(0, 0, 1, 2, 3)
		require.Equal(t, want, b.Codec())
		var timestamps []int64
		require.NoError(t, batch.Each(b, func(rec *batch.Record) error {
			timestamps = append(timestamps, rec.Timestamp)
			return nil
		}))
		require.Equal(t, []int64{1500, 2000, 1000, -1}, timestamps)
		r.ok(0)
	}
}

// legacyMessage returns an uncompressed message in format 1 (KIP-32) with a null key.
func legacyMessage(number, pad int) batch.Batch {
	be, value := binary.BigEndian, append(fmt.Appendf(nil, "%d ", number), make([]byte, pad)...)
	body := append(be.AppendUint32(be.AppendUint32(be.AppendUint64([]byte{1, 0}, 1000), ^uint32(0)), uint32(len(value))), value...)
	head := be.AppendUint32(be.AppendUint64(nil, uint64(number)), uint32(4+len(body)))
	return append(be.AppendUint32(head, crc32.ChecksumIEEE(body)), body...)
}

func TestUncompressedLegacyMessagesOfAnySizeAreMerged(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{Merge: testMergeBytes})
	r.respond(fresh)
	r.feedEncoded(legacyMessage(0, 0), legacyMessage(1, 100<<10), legacyMessage(2, 0))
	require.Equal(t, [][]int{{0, 1, 2}}, r.sendAll())
}

// newSlowRig returns a lane with record 2 in flight, record 3 in the send queue, and records 4 to 6 from later fetches.
func newSlowRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, firstAt(0), Plan{Merge: testMergeBytes})
	r.confirmFirst()
	for _, m := range singles(2, 7, 0) {
		r.feed(m.base+1, m)
		if m.base == 2 {
			r.take(2, 2)
		}
	}
	return r
}

func TestBatchesOfSeveralFetchesAreMergedWhileTheTargetIsBusy(t *testing.T) {
	t.Parallel()
	r := newSlowRig(t)
	r.take(3, 3)
	r.handle()
	r.take(4, 4, 5, 6) // no response was needed, so waiting added no latency
	for _, base := range []route.Offset{2, 3, 4} {
		r.ok(base)
	}
}

func TestWaitingBatchesAreSentAfterAFailure(t *testing.T) {
	t.Parallel()
	r := newSlowRig(t)
	r.fail(route.Moved)
	r.handle()
	r.respond(lastSequence(1))
	require.Equal(t, [][]int{{2}, {3}, {4, 5, 6}}, r.sendAll())
}

// rejectAndRetry rejects the batch in flight, and fetches the records up to the offset "end" again.
func (r *rig) rejectAndRetry(code string, end int) {
	r.t.Helper()
	r.lane.HandleResponse(route.NoOffset, partitionError(route.Rejected, code))
	r.after(time.Second)
	r.respond(lastSequence(1))
	r.feed(route.Offset(end), singles(2, end, 200)...)
}

// The target's size limit can be unknown or outdated, and the target may accept each source batch.
func TestMergedBatchThatIsTooLargeDoesNotHalt(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{Merge: testMergeBytes})
	r.confirmFirst()
	r.feed(8, singles(2, 8, 200)...)
	r.take(2, 2, 3, 4, 5, 6, 7)
	r.rejectAndRetry(codeTooLarge, 12)
	require.Equal(t, [][]int{{2}, {3}, {4}, {5}, {6}, {7}, {8, 9}, {10, 11}}, r.sendAll())
	require.Zero(t, r.countEvents(events.PartitionHalted))
}

func TestPartitionHaltsAtTheRejectedSourceBatch(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{Merge: testMergeBytes})
	r.confirmFirst()
	r.feed(5, singles(2, 5, 200)...)
	r.take(2, 2, 3, 4)
	r.rejectAndRetry(codeInvalidRecord, 5)
	r.take(2, 2)
	r.ok(2)
	r.take(3, 3)
	r.lane.HandleResponse(route.NoOffset, partitionError(route.Rejected, codeInvalidRecord))
	require.Equal(t, status.StateHalted, shown(r.lane).State)
	require.Equal(t, route.Offset(3), r.commit().SourceOffset)
}

func TestOwnersThatMergeDifferentlyStoreEveryRecordOnce(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	for name, v := range map[string]variant{
		"competing owners": {merges: true},
		"rejected records": {merges: true, rejections: true},
		"deleted records":  {merges: true, truncates: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range seedCount(30, 5000) {
				require.NoError(t, run(t, seed, v), "seed %d", seed)
			}
		})
	}
}

// The queue entry of a tiny batch is larger than the batch.
func TestEntriesOfTinyBatchesAreChargedToTheMemoryBudget(t *testing.T) {
	t.Parallel()
	const n = 1000
	r := newRig(t, firstAt(0), Plan{})
	r.respond(fresh)
	r.feed(n, singles(0, n, 0)...)
	require.Greater(t, r.pool.Budget().Used(), int64(n*batch.PieceOverhead))
}
