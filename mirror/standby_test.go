package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// sharedCheckpoint returns the checkpoint of a partition that another worker is already copying.
func sharedCheckpoint() offsets.Checkpoint {
	at := firstAt(100)
	at.Sequence, at.Opened, at.TargetOffset = 100, true, 100
	return at
}

// targetAdvances responds to a standby's next query with a higher last sequence, and asserts that the lane sends
// nothing.
func (r *rig) targetAdvances(last int32) {
	r.t.Helper()
	r.respond(lastSequence(last))
	require.LessOrEqual(r.t, r.lane.Next(), 0, "a standby has sent a batch")
}

// A standby sends nothing while the other worker produces, and takes over when the target's last sequence stops
// changing.
func TestStandbySendsNothingWhileTheOtherOwnerDoes(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharedCheckpoint(), 1, Plan{Ownership: takeover.HotStandby})
	for n := 100; n < 160; n += 10 {
		r.feed(route.Offset(n+10), batchSpec{base: route.Offset(n), numbers: numbers(n, 10)})
		r.targetAdvances(int32(n + 4))
	}
	state, why := r.lane.State()
	require.Equal(t, Mirroring, state)
	require.Equal(t, reasonStandby, why)
	require.LessOrEqual(t, r.lane.out.queue.len(), 2, "the standby keeps batches that the target already has")
	began := r.clock
	for r.lane.Next() <= 0 {
		r.respond(lastSequence(154))
	}
	require.LessOrEqual(t, r.clock.Sub(began), 3*takeover.StandbyInterval, "the standby waited too long for the other owner")
	b, all := r.lane.Take()
	require.True(t, all)
	require.Equal(t, int32(155), b.BaseSequence())
	r.ok(all, 155)
	require.Equal(t, route.Offset(160), r.commit().SourceOffset)
	state, why = r.lane.State()
	require.Equal(t, Mirroring, state)
	require.Empty(t, why)
}

// When a partition moves between workers, the new worker starts to send as soon as it has caught up. If the broker
// rejects its batch, the new worker becomes a standby.
func TestNewOwnerSendsAlongsideThePreviousOne(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharedCheckpoint(), 1, Plan{Ownership: takeover.Handover})
	r.feed(110, batchSpec{base: 100, numbers: numbers(100, 10)})
	r.targetAdvances(114)
	r.feed(130, batchSpec{base: 110, numbers: numbers(110, 10)}, batchSpec{base: 120, numbers: numbers(120, 10)})
	state, _ := r.lane.State()
	require.Equal(t, Starting, state, "reporting mirroring now would stop the previous owner too early")
	r.respond(lastSequence(119))
	b, all := r.lane.Take()
	require.Equal(t, int32(120), b.BaseSequence())
	r.lane.HandleResponse(all, route.NoOffset, partitionError(route.Order, "OUT_OF_ORDER_SEQUENCE_NUMBER"))
	r.targetAdvances(189)
	r.feed(200, batchSpec{base: 130, numbers: numbers(130, 70)})
	r.targetAdvances(194)
	state, why := r.lane.State()
	require.Equal(t, Mirroring, state)
	require.Equal(t, reasonStandby, why, "the standby has caught up")
	for r.lane.Next() <= 0 {
		r.respond(lastSequence(194))
	}
	b, all = r.lane.Take()
	require.Equal(t, int32(195), b.BaseSequence())
	r.ok(all, 195)
	state, why = r.lane.State()
	require.Equal(t, Mirroring, state)
	require.Empty(t, why)
}

// Scenario: another worker is far ahead and has already written the same records, so the broker rejects this worker's
// batch. This worker must then become a standby.
func TestOvertakenOwnerBecomesAStandby(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(100), 1, Plan{Ownership: takeover.HotStandby})
	r.respond(fresh)
	r.feed(110, batchSpec{base: 100, numbers: numbers(100, 10)})
	_, all := r.lane.Take()
	r.ok(all, 0)
	r.feed(120, batchSpec{base: 110, numbers: numbers(110, 10)})
	r.lane.Take()
	r.lane.HandleResponse(true, route.NoOffset, partitionError(route.Order, "OUT_OF_ORDER_SEQUENCE_NUMBER"))
	before := r.at()
	r.targetAdvances(39)
	r.feed(150, batchSpec{base: 120, numbers: numbers(120, 30)})
	r.targetAdvances(44)
	require.Greater(t, r.at().Offset, before.Offset, "the lane refetched records that it already had")
	for r.lane.Next() <= 0 {
		r.respond(lastSequence(44))
	}
	b, _ := r.lane.Take()
	require.Equal(t, int32(45), b.BaseSequence())
	r.ok(true, 45)
	require.Equal(t, route.Offset(150), r.commit().SourceOffset)
}

// Scenario: a worker has been a standby for a long time, and then the target's log is truncated. The standby must fetch
// again from the active worker's checkpoint.
func TestStandbyRefetchesFromTheOtherOwnersCheckpoint(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharedCheckpoint(), 1, Plan{Ownership: takeover.HotStandby})
	for n := 100; n < 160; n += 10 {
		r.feed(route.Offset(n+10), batchSpec{base: route.Offset(n), numbers: numbers(n, 10)})
		r.targetAdvances(int32(n + 9))
	}
	_, reload := r.lane.TakeReloadRequest()
	require.True(t, reload, "no checkpoint reload was requested")
	stored := sharedCheckpoint()
	stored.SourceOffset, stored.Sequence, stored.TargetOffset = 140, 140, 140
	other := stored
	other.ProducerEpoch++
	r.lane.Follow(other)
	require.Equal(t, route.Offset(100), r.lane.Status().Acked, "the lane adopted a checkpoint of another epoch")
	r.lane.Follow(stored)
	require.Equal(t, route.Offset(140), r.lane.Status().Acked)
	require.Equal(t, route.Offset(160), r.at().Offset, "the lane refetched records that it already had")
	r.targetAdvances(144) // the new leader lacks the unreplicated batches
	require.Equal(t, route.Offset(140), r.at().Offset)
	r.feed(160, batchSpec{base: 140, numbers: numbers(140, 10)}, batchSpec{base: 150, numbers: numbers(150, 10)})
	for r.lane.Next() <= 0 {
		r.respond(lastSequence(144))
	}
	b, _ := r.lane.Take()
	require.Equal(t, int32(145), b.BaseSequence())
	r.ok(true, 145)
}

// Another worker commits the same offsets first, so this worker's commit is rejected. That must not trigger the alert
// for failing commits.
func TestOvertakenOwnerHasNothingLeftToStore(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharedCheckpoint(), 1, Plan{Ownership: takeover.HotStandby})
	r.feed(110, batchSpec{base: 100, numbers: numbers(100, 10)})
	for r.lane.Next() <= 0 {
		r.respond(lastSequence(99))
	}
	r.lane.Take()
	r.ok(true, 100)
	c, changed := r.lane.takeCheckpoint()
	require.True(t, changed)
	r.lane.handleCommitResult(c, true, nil)
	r.feed(120, batchSpec{base: 110, numbers: numbers(110, 10)})
	r.lane.Take()
	r.lane.HandleResponse(true, route.NoOffset, partitionError(route.Order, "OUT_OF_ORDER_SEQUENCE_NUMBER"))
	r.targetAdvances(139)
	stored := c
	stored.SourceOffset, stored.Sequence, stored.TargetOffset = 120, 120, 120
	r.lane.Follow(stored)
	require.Equal(t, route.Offset(120), r.lane.Status().Acked)
	r.after(time.Hour)
	require.Zero(t, r.lane.Status().Uncommitted)
}

// A partition with a single owner never waits as a standby.
func TestExclusiveOwnerNeverWaitsAsAStandby(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharedCheckpoint(), 1, Plan{})
	r.feed(110, batchSpec{base: 100, numbers: numbers(100, 10)})
	r.respond(lastSequence(104))
	require.Positive(t, r.lane.Next())
}

// Several simulated workers copy the partition as standbys for each other.
func TestStandbysPreserveExactlyOnce(t *testing.T) {
	t.Parallel()
	seeds := seedCount(150, 1000)
	for seed := range seeds {
		if err := run(t, seed, variant{standbys: true}); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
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

// If the source has offsets without records, the new owner must read the target's log before it sends. The previous
// owner keeps producing during that read. The new owner must still start to produce, without waiting for the previous
// owner to stop.
func TestNewOwnerJoinsAfterOffsetHoles(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharedCheckpoint(), 1, Plan{Ownership: takeover.Handover})
	for range 2 { // the records are refetched for the comparison
		r.feed(112, batchSpec{base: 102, numbers: numbers(100, 10)}, batchSpec{base: 112, numbers: numbers(110, 10)})
		if r.joined() {
			return
		}
	}
	require.Fail(t, "the lane has caught up but does not join the previous owner")
}

// joined responds to the new worker's queries for the target's last sequence, until that worker sends a batch or
// refetches. Between any two queries, the previous worker produces one more record.
func (r *rig) joined() bool {
	r.t.Helper()
	for n := range 6 {
		h := lastSequence(int32(104 + n))
		if r.nextQuery() == offsets.QueryLog {
			h = withStored(logShows(int32(104+n), 104+n), 100, numbers(100, 5+n)...)
		}
		r.lane.HandleQueryResult(h, nil)
		if r.lane.Next() > 0 {
			return true
		}
		if r.at().Offset == 100 {
			return false
		}
	}
	return false
}

// After a long idle period, the lane must read the target's log before it sends, because the producer ID may have
// expired.
func TestNewOwnerJoinsAfterALongIdlePeriod(t *testing.T) {
	t.Parallel()
	at := sharedCheckpoint()
	r := newRig(t, at, 1, Plan{Ownership: takeover.Handover, IDExpiration: 24 * time.Hour})
	r.lane.pos.checkpoint.AckedAt = r.clock.Add(-13 * time.Hour)
	r.feed(120, batchSpec{base: 100, numbers: numbers(100, 10)}, batchSpec{base: 110, numbers: numbers(110, 10)})
	require.True(t, r.joined(), "the lane keeps catching up but does not join the previous owner")
}

// If records have old timestamps, two workers can cause a duplicate. The first worker sends a batch, and the broker
// then expires the producer ID. The broker would now also store the second worker's copy of the batch.
func TestOldRecordsAreNotSentByTwoOwnersAtOnce(t *testing.T) {
	t.Parallel()
	for _, ownership := range []takeover.Ownership{takeover.Handover, takeover.HotStandby} {
		r := newRig(t, sharedCheckpoint(), 1, Plan{Ownership: ownership, IDExpiration: 24 * time.Hour, KeepAppendTime: true})
		old := r.clock.Add(-13 * time.Hour).UnixMilli()
		r.feed(110, batchSpec{base: 100, numbers: numbers(100, 10)})
		for range 3 {
			r.lane.HandleQueryResult(withBatchTimestamp(lastSequence(104), old), nil)
		}
		for began := r.clock; r.clock.Sub(began) < lateWriteWindow-time.Second; {
			r.nextQuery()
			r.lane.HandleQueryResult(withBatchTimestamp(lastSequence(104), old), nil)
			require.Equal(t, takeover.Querying, r.lane.takeover.State(), "ownership %d: the lane sends after %v", ownership, r.clock.Sub(began))
			require.False(t, r.lane.takeover.NeedsLog(), "ownership %d: the lane takes over after %v", ownership, r.clock.Sub(began))
		}
		for began := r.clock; r.lane.takeover.State() == takeover.Querying && r.lane.takeover.IsStandby() && !r.lane.takeover.NeedsLog(); {
			require.Less(t, r.clock.Sub(began), 2*lateWriteWindow, "ownership %d: the lane waits forever", ownership)
			r.nextQuery()
			r.lane.HandleQueryResult(withBatchTimestamp(lastSequence(104), old), nil)
		}
	}
}

// When a partition moves, the new worker must not report that it is ready until a fetch from the source has succeeded.
// Otherwise the previous worker would stop and the partition would stall.
func TestOwnerIsNotReadyBeforeTheSourceResponds(t *testing.T) {
	t.Parallel()
	for _, ownership := range []takeover.Ownership{takeover.Exclusive, takeover.Handover, takeover.HotStandby} {
		r := newRig(t, sharedCheckpoint(), 1, Plan{Ownership: ownership})
		for r.lane.takeover.State() == takeover.Querying {
			r.respond(lastSequence(99))
		}
		state, _ := r.lane.State()
		require.Equal(t, Starting, state, "ownership %d", ownership)
		r.lane.Extent(route.LogOffsets{Start: 0, LastStable: 100, End: 100})
		state, _ = r.lane.State()
		require.Equal(t, Mirroring, state, "ownership %d", ownership)
	}
}

// A standby that lags far behind must not appear ready to take over.
func TestLaggingStandbyIsNotCaughtUp(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharedCheckpoint(), 1, Plan{Ownership: takeover.HotStandby})
	r.feed(110, batchSpec{base: 100, numbers: numbers(100, 10)})
	r.targetAdvances(104)
	r.targetAdvances(109)
	state, _ := r.lane.State()
	require.Equal(t, Mirroring, state)
	for began := r.clock; r.clock.Sub(began) <= takeover.CaughtUpFor; {
		r.targetAdvances(int32(1000 + r.clock.Sub(began).Milliseconds()))
	}
	state, _ = r.lane.State()
	require.Equal(t, Starting, state)
	require.Contains(t, r.lane.Status().Reason, "catching up")
}

// The test counts the fetches of a lane while its target is unreachable.
func TestUnreachableTargetCausesNoRepeatedFetches(t *testing.T) {
	t.Parallel()
	read := map[takeover.Ownership]int{}
	for _, ownership := range []takeover.Ownership{takeover.Exclusive, takeover.Handover, takeover.HotStandby} {
		r := newRig(t, sharedCheckpoint(), 1, Plan{Ownership: ownership})
		for began := r.clock; r.clock.Sub(began) < 5*time.Minute; {
			for at, _, capacity := r.lane.Want(); capacity > 0 && at.Offset < 64_100; at, _, capacity = r.lane.Want() {
				r.feed(at.Offset+1000, batchSpec{base: at.Offset, numbers: numbers(int(at.Offset), 1000)})
				read[ownership]++
			}
			r.nextQuery()
			r.after(5 * time.Millisecond)
			r.lane.HandleQueryResult(offsets.QueryResult{}, partitionError(route.Unreachable, "UNREACHABLE"))
		}
		require.Less(t, r.lane.in.held, int64(minFetch), "ownership %d: the lane holds too much memory", ownership)
	}
	require.LessOrEqual(t, read[takeover.Handover], read[takeover.Exclusive])
	require.LessOrEqual(t, read[takeover.HotStandby], read[takeover.Exclusive])
}

// While two workers own a partition, its checkpoint is never marked as a clean shutdown. The other worker may have sent
// later records without committing them.
func TestCheckpointIsNeverCleanWithTwoOwners(t *testing.T) {
	t.Parallel()
	for ownership, clean := range map[takeover.Ownership]bool{takeover.Exclusive: true, takeover.Handover: false, takeover.HotStandby: false} {
		r := newRig(t, sharedCheckpoint(), 1, Plan{Ownership: ownership})
		r.feed(110, batchSpec{base: 100, numbers: numbers(100, 10)})
		for r.lane.Next() <= 0 {
			r.respond(lastSequence(99))
		}
		_, all := r.lane.Take()
		r.ok(all, 100)
		r.mirror.Close(r.lane)
		require.Equal(t, clean, r.commit().Clean, "ownership %d", ownership)
	}
}

// The target's last record does not match the expected source record. The lane must not bump the producer epoch yet,
// because records that the previous owner is still sending would be stored again in the new epoch.
func TestNoEpochBumpWhileThePreviousOwnerProduces(t *testing.T) {
	t.Parallel()
	r := newRig(t, sharedCheckpoint(), 1, Plan{Ownership: takeover.Handover})
	for range 2 {
		r.feed(122, batchSpec{base: 102, numbers: numbers(200, 10)}, batchSpec{base: 112, numbers: numbers(210, 10)})
		if r.joined() {
			require.Fail(t, "the lane sends although the records do not match")
		}
	}
	require.Equal(t, takeover.Querying, r.lane.takeover.State())
	require.Zero(t, r.lane.pos.bump.Cause)
}

// numbers returns n consecutive record numbers, starting at first.
func numbers(first, n int) (all []int) {
	for i := range n {
		all = append(all, first+i)
	}
	return all
}
