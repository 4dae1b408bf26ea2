package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// sharedCheckpoint returns the checkpoint of a partition that another worker is already copying.
func sharedCheckpoint() offsets.Checkpoint {
	at := firstAt(100)
	at.Sequence = 100
	at.Opened = true
	at.TargetOffset = 100
	return at
}

// Another worker is far ahead and has already written the same records, so the broker rejects this worker's batch. This
// worker must skip the records that the target has, and continue after them.
func TestOvertakenOwnerContinuesAfterTheOtherOwnersRecords(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(100), Plan{})
	r.respond(fresh)
	r.feed(110, batchSpec{base: 100, numbers: numbers(100, 10)})
	r.take(0, numbers(100, 10)...)
	r.ok(0)
	r.feed(120, batchSpec{base: 110, numbers: numbers(110, 10)})
	r.take(10, numbers(110, 10)...)
	r.fail(route.Order)
	r.respond(lastSequence(44))
	require.Zero(t, r.lane.Next(), "the lane sends records that the target already has")
	r.feed(150, batchSpec{base: 110, numbers: numbers(110, 10)}, batchSpec{base: 120, numbers: numbers(120, 30)})
	require.Equal(t, route.Offset(110), r.commit().SourceOffset, "a query result moved the checkpoint")
	r.take(45, numbers(145, 5)...)
	r.ok(45)
	require.Equal(t, route.Offset(150), r.commit().SourceOffset)
}

// Another worker has committed a later offset, so this worker's commit is rejected. That is not a failed commit, but the
// other worker may also have started a new producer epoch.
func TestOvertakenOwnerReloadsTheCheckpoint(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.saveErr = &offsets.ConflictError{Rejected: []offsets.Rejection{{Checkpoint: firstAt(0)}}}
	require.NoError(t, r.mirror.Commit(t.Context()))
	require.Equal(t, route.Offset(0), r.lane.Status().Committed)
	_, reload := r.lane.TakeReloadRequest()
	require.True(t, reload)
}

// A new owner does not wait for the previous owner to stop, because the broker rejects the duplicates.
func TestNewOwnerSendsAfterOneQuery(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharedCheckpoint(), Plan{})
	r.feed(110, batchSpec{base: 100, numbers: numbers(100, 10)})
	r.respond(lastSequence(104))
	r.take(105, numbers(105, 5)...)
	r.ok(105)
}

// nextQuery waits for the backoff and returns the kind of the lane's next query.
func (r *rig) nextQuery() offsets.QueryKind {
	r.t.Helper()
	q, due := r.lane.NextQuery()
	if q.Kind == offsets.NoQuery {
		r.clock = due
		q, _ = r.lane.NextQuery()
	}
	require.NotEqual(r.t, offsets.NoQuery, q.Kind)
	return q.Kind
}

// A new owner must not report the state mirroring until a fetch from the source has succeeded.
func TestOwnerIsNotReadyBeforeTheSourceResponds(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharedCheckpoint(), Plan{})
	r.respond(lastSequence(99))
	state := shown(r.lane).State
	require.Equal(t, status.StateStarting, state)
	r.lane.Extent(route.LogOffsets{Start: 0, LastStable: 100, End: 100})
	state = shown(r.lane).State
	require.Equal(t, status.StateMirroring, state)
}

// While its target is unreachable, a lane frees its batches and does not fetch them again.
func TestUnreachableTargetCausesNoRepeatedFetches(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharedCheckpoint(), Plan{})
	fetches := 0
	for began := r.clock; r.clock.Sub(began) < 5*time.Minute; {
		for at, _, capacity := r.lane.Want(); capacity > 0 && at.Offset < 64_100; at, _, capacity = r.lane.Want() {
			r.feed(at.Offset+1000, batchSpec{base: at.Offset, numbers: numbers(int(at.Offset), 1000)})
			fetches++
		}
		r.nextQuery()
		r.after(5 * time.Millisecond)
		r.lane.HandleQueryResult(offsets.QueryResult{}, partitionError(route.Unreachable, "UNREACHABLE"))
	}
	require.Less(t, r.lane.mem.held, int64(minFetch), "the lane holds too much memory")
	require.LessOrEqual(t, fetches, 64, "the lane fetched records twice")
}

// numbers returns n consecutive record numbers, starting at first.
func numbers(first, n int) (all []int) {
	for i := range n {
		all = append(all, first+i)
	}
	return all
}

// The tests below have two owners that fetched the source before and after it changed. They give the same sequence
// numbers to different records. The source first had the offsets from 100 on. It then lost 100 to 102.

// batchAt returns a batch of n consecutive source records. Each batch has its own timestamp.
func batchAt(base, n int) batchSpec {
	return batchSpec{base: route.Offset(base), numbers: numbers(base, n), later: int64(base)}
}

// endsWith returns the result of a read of a target log that has the given batches after the shared checkpoint.
func endsWith(batches ...batchSpec) offsets.QueryResult {
	var stored []int
	for _, b := range batches {
		stored = append(stored, b.numbers...)
	}
	last := batches[len(batches)-1]
	result := logShows(int32(100+len(stored)-1), stored[len(stored)-1])
	result.First = int32(100 + len(stored) - len(last.numbers))
	result.After = route.Offset(100 + len(stored))
	result.Timestamp = last.bytes().MaxTimestamp()
	result.LastRecord.Timestamp += last.later
	return withStored(result, 100, stored...)
}

// finishTakeover responds to each query and each fetch of the lane, until the lane sends a batch or gives up.
func (r *rig) finishTakeover(target offsets.QueryResult, source ...batchSpec) {
	r.t.Helper()
	last := source[len(source)-1]
	end := last.base + route.Offset(len(last.numbers))
	for range 5 {
		if r.lane.Next() < 0 {
			r.respond(target)
		}
		if at, _, capacity := r.lane.Want(); capacity > 0 && at.Offset < end {
			r.feed(end, source...)
		}
	}
}

// acknowledgeAsDuplicate responds as a broker does to a batch that has the sequence numbers of a stored batch.
func (r *rig) acknowledgeAsDuplicate(base route.Offset, stored batchSpec) {
	r.lane.HandleTimestamp(stored.bytes().MaxTimestamp())
	r.ok(base)
}

func TestRecordsOfAnOwnerFromBeforeACompactionAreNotTakenForTheLanes(t *testing.T) {
	t.Parallel()
	other := batchAt(100, 3)
	for name, row := range map[string]struct {
		size    int
		respond func(*rig)
	}{
		"rejected":                    {2, func(r *rig) { r.fail(route.Order) }},
		"connection lost":             {3, func(r *rig) { r.fail(route.Ambiguous) }},
		"acknowledged as a duplicate": {3, func(r *rig) { r.acknowledgeAsDuplicate(100, other) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source := []batchSpec{batchAt(103, row.size), batchAt(103+row.size, 5)}
			r := newRig(t, sharedCheckpoint(), Plan{KeepAppendTime: true})
			r.respond(lastSequence(99))
			r.feed(route.Offset(108+row.size), source...)
			r.take(100, source[0].numbers...)

			row.respond(r)
			r.finishTakeover(endsWith(other), source...)
			require.Equal(t, Uncounted, r.lane.PendingEpochBump().Cause)
			require.Equal(t, route.Offset(100), r.lane.pos.checkpoint.SourceOffset, "records were skipped that the target lacks")
		})
	}
}

// The target's last batch is the lane's own, but the batch before it is not.
func TestOwnBatchAfterAnotherOwnersBatchProvesNothing(t *testing.T) {
	t.Parallel()
	at := sharedCheckpoint()
	at.SourceOffset, at.Sequence, at.TargetOffset = 99, 99, 99
	r := newRig(t, at, Plan{KeepAppendTime: true})
	r.respond(lastSequence(98))
	r.feed(100, batchAt(99, 1))
	r.take(99, 99)
	r.ok(99)
	other := batchAt(100, 3)
	source := []batchSpec{batchAt(103, 3), batchAt(106, 3)}
	r.feed(109, source...)
	r.take(100, source[0].numbers...)
	r.take(103, source[1].numbers...)

	r.acknowledgeAsDuplicate(100, other)
	r.ok(103)
	r.finishTakeover(endsWith(other, source[1]), source...)
	require.Equal(t, Uncounted, r.lane.PendingEpochBump().Cause)
	require.Equal(t, route.Offset(100), r.lane.pos.checkpoint.SourceOffset, "records were skipped that the target lacks")
}

func TestOwnerFromBeforeACompactionDoesNotRepeatTheOtherOwnersRecords(t *testing.T) {
	t.Parallel()
	other := batchAt(103, 3)
	for name, respond := range map[string]func(*rig){
		"rejected":                    func(r *rig) { r.fail(route.Order) },
		"connection lost":             func(r *rig) { r.fail(route.Ambiguous) },
		"acknowledged as a duplicate": func(r *rig) { r.acknowledgeAsDuplicate(100, other) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, sharedCheckpoint(), Plan{KeepAppendTime: true})
			r.respond(lastSequence(99))
			r.feed(109, batchAt(100, 3), other, batchAt(106, 3))
			r.take(100, 100, 101, 102)

			respond(r)
			r.finishTakeover(endsWith(other), other, batchAt(106, 3))
			r.take(103, 106, 107, 108)
			r.ok(103)
		})
	}
}

// A lane does not know that the target uses LogAppendTime if it may not describe the topic's configs, or if they have
// just changed. The timestamps in the responses then differ from those of the batches.
func TestUnexpectedLogAppendTimeCausesOneTakeover(t *testing.T) {
	t.Parallel()
	const appendTime = 5000
	source := []batchSpec{batchAt(103, 3), batchAt(106, 3)}
	r := newRig(t, sharedCheckpoint(), Plan{KeepAppendTime: true, RecheckAfter: time.Minute})
	r.respond(lastSequence(99))
	r.feed(109, source...)
	r.take(100, source[0].numbers...)
	r.lane.HandleTimestamp(appendTime)
	r.ok(100)

	target := withLastTimestamp(withBatchTimestamp(endsWith(source[0]), appendTime), appendTime)
	target.LogAppendTime = true
	r.finishTakeover(target, source...)
	r.take(103, source[1].numbers...)
	r.lane.HandleTimestamp(appendTime)
	r.ok(103)
	r.feed(112, batchAt(109, 3))
	r.take(106, 109, 110, 111)
	r.lane.HandleTimestamp(appendTime)
	r.ok(106)
	require.Equal(t, route.Offset(112), r.commit().SourceOffset)

	// The query after an idle period does not read the log, so it does not show the timestamp type.
	r.after(2 * time.Minute)
	r.feed(115, batchAt(112, 3))
	require.Negative(t, r.lane.Next())
	r.respond(lastSequence(108))
	r.take(109, 112, 113, 114)
	r.lane.HandleTimestamp(appendTime)
	r.ok(109)
	require.Equal(t, route.Offset(115), r.commit().SourceOffset)
}

// The checkpoint has passed compacted offsets. An owner that had still counted their records then repeats the records
// before the checkpoint, with the sequence numbers after it.
func TestLateBatchFromBeforeACompactionIsNotCounted(t *testing.T) {
	t.Parallel()
	at := sharedCheckpoint()
	at.LeaderEpoch = 0
	at.Continuity.CompactedMs = 1
	target := endsWith(batchAt(97, 3))

	t.Run("the source has new records", func(t *testing.T) {
		t.Parallel()
		r := newRig(t, at, Plan{KeepAppendTime: true})
		r.finishTakeover(target, batchAt(100, 3), batchAt(103, 3))
		require.Equal(t, Uncounted, r.lane.PendingEpochBump().Cause)
		require.Zero(t, r.countEvents(events.SourceDiverged))
	})
	for name, elections := range map[string]int{"the source is idle": 0, "the source may be truncated": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, at, Plan{KeepAppendTime: true})
			r.lane.Extent(route.LogOffsets{LastStable: 100, End: 100})
			r.respond(target)
			require.True(t, r.lane.SourceExhausted())
			r.after(takeover.StaleViewTimeout)
			r.lane.HandleSourceEnd(100, int32(elections))
			require.Equal(t, elections == 0, r.lane.PendingEpochBump().Cause == Uncounted)
			require.Equal(t, elections, r.countEvents(events.SourceDiverged))
		})
	}
}
