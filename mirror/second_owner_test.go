package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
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
	r.feed(150, batchSpec{base: 120, numbers: numbers(120, 30)})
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
