package mirror

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestOldGenerationsAndKnownBatchesAreDropped(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(4), Plan{})
	at, generation, capacity := r.lane.Want()
	require.Equal(t, route.Offset(4), at.Offset)
	require.Positive(t, capacity)
	r.feedTo(generation+1, 10, batchSpec{base: 4, numbers: []int{4}})
	require.Zero(t, r.pool.Budget().Used())
	r.respond(fresh)
	r.feed(6, batchSpec{base: 0, numbers: []int{0, 1, 2, 3}}, batchSpec{base: 3, numbers: []int{3, 4, 5}})
	r.take(0, 4, 5) // records before the fetch position are dropped, even from the middle of a batch
	r.ok(0)
	require.Equal(t, route.Offset(6), r.commit().SourceOffset)
}

func TestFetchCapacityFollowsTheTarget(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	_, _, capacity := r.lane.Want()
	require.EqualValues(t, minLaneBytes, capacity)
	big := batchSpec{base: 0, numbers: []int{0}, pad: minLaneBytes - 1000}
	r.feed(1, big)
	_, _, capacity = r.lane.Want()
	require.Zero(t, capacity, "a full lane wants more")
	r.respond(fresh)
	require.Positive(t, r.lane.Next())
	r.lane.Take()
	woken := r.sources
	r.ok(0)
	require.Greater(t, r.sources, woken, "the fetcher was not woken")
	_, _, capacity = r.lane.Want()
	require.Positive(t, capacity)

	r.feed(2, batchSpec{base: 1, numbers: []int{1}})
	r.take(1, 1)
	r.fail(route.Ambiguous)
	_, _, capacity = r.lane.Want()
	require.Zero(t, capacity, "a lane with a failing target accepts more data")
	r.respond(lastSequence(0))
	_, _, capacity = r.lane.Want()
	require.Positive(t, capacity)
}

func TestEveryFailureStartsATakeover(t *testing.T) {
	t.Parallel()
	for _, class := range []route.ErrorClass{route.Moved, route.Ambiguous, route.Order, route.Busy, route.Unreachable} {
		r := newRig(t, firstAt(0), Plan{})
		r.confirmFirst()
		r.feed(5, batchSpec{base: 2, numbers: []int{2}}, batchSpec{base: 3, numbers: []int{3}}, batchSpec{base: 4, numbers: []int{4}})
		r.take(2, 2)
		r.take(3, 3)
		r.take(4, 4)
		r.ok(2)
		r.fail(class)
		require.Zero(t, r.lane.Next(), "the lane continues while batches are in flight")
		r.ok(4) // responses after a failure are ignored
		require.Equal(t, route.Offset(3), r.commit().SourceOffset)
		r.respond(lastSequence(3)) // the target stored sequence 3, although the request failed
		if class == route.Order {  // another owner has stored it, so the lane fetches again
			r.feed(5, batchSpec{base: 3, numbers: []int{3}}, batchSpec{base: 4, numbers: []int{4}})
		}
		r.take(4, 4)
		r.ok(4)
		require.Equal(t, route.Offset(5), r.commit().SourceOffset)
		require.Equal(t, int32(5), r.commit().Sequence)
	}
}

func TestRejectionHaltsUntilRetried(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.feed(3, batchSpec{base: 2, numbers: []int{2}})
	r.take(2, 2)
	r.fail(route.Rejected)
	require.Equal(t, status.StateHalted, shown(r.lane).State)
	require.Contains(t, shown(r.lane).Reason, "CODE")
	require.Zero(t, r.lane.Next())
	require.Zero(t, r.pool.Budget().Used(), "a halted lane holds memory")
	_, _, capacity := r.lane.Want()
	require.Zero(t, capacity)
	r.lane.Retry()
	r.respond(lastSequence(1))
	r.feed(3, batchSpec{base: 2, numbers: []int{2}})
	r.take(2, 2)
	r.ok(2)
	require.Equal(t, status.StateMirroring, shown(r.lane).State)
	require.Equal(t, 1, r.countEvents(events.PartitionHalted))
	require.Equal(t, 1, r.countEvents(events.PartitionRecovered))
}

func TestSourceErrorHaltsOnlyFetching(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.feed(3, batchSpec{base: 2, numbers: []int{2}})
	_, generation, _ := r.lane.Want()
	r.lane.Fail(generation, partitionError(route.Rejected, "TOPIC_AUTHORIZATION_FAILED"))
	_, _, capacity := r.lane.Want()
	require.Zero(t, capacity)
	require.Equal(t, status.StateHalted, shown(r.lane).State)
	r.take(2, 2)
	r.lane.Retry()
	r.lane.Extent(route.LogOffsets{Start: 0, LastStable: 3, End: 3})
	require.Equal(t, 1, r.countEvents(events.PartitionRecovered), "an idle partition did not report its recovery")
	r.ok(2)
}

func TestTruncationResumesAtTheLogStartOffset(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	_, generation, _ := r.lane.Want()
	f := partitionError(route.SourceChanged, CodeOutOfRange)
	f.LogOffsets = route.LogOffsets{Start: 50, LastStable: 60, End: 60}
	r.lane.Fail(generation, f)
	r.handle()
	require.Equal(t, 1, r.countEvents(events.RangeSkipped))
	require.Equal(t, 1, r.countEvents(events.SourceTruncated))
	_, _, capacity := r.lane.Want()
	require.Zero(t, capacity, "the checkpoint after the deleted range is not stored yet")
	require.Equal(t, route.Offset(2), r.commit().SourceOffset)
	r.restartAfterDeletedRange(2, 50)
	at, _, capacity := r.lane.Want()
	require.Equal(t, route.Offset(50), at.Offset)
	require.Positive(t, capacity)
	r.feed(51, batchSpec{base: 50, numbers: []int{50}})
	r.take(0, 50)
	r.ok(2)
}

func TestEmptyRangesMoveTheCheckpointInOrder(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.feed(10)
	require.Equal(t, route.Offset(10), r.commit().SourceOffset)
	r.feed(20, batchSpec{base: 10, numbers: []int{10}})
	r.feed(30)
	require.Equal(t, route.Offset(10), r.commit().SourceOffset, "the checkpoint moved past unacknowledged records")
	r.take(2, 10)
	r.ok(2)
	require.Equal(t, route.Offset(30), r.commit().SourceOffset)
	require.Equal(t, route.Offset(3), r.commit().TargetOffset)
}

func TestDrainWaitsForTheBatchInFlightAndIsClean(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.feed(4, batchSpec{base: 2, numbers: []int{2}}, batchSpec{base: 3, numbers: []int{3}})
	r.take(2, 2)
	drained := r.lane.close()
	require.NotPanics(t, func() { r.lane.close() })
	requireOpen(t, drained)
	r.ok(2)
	requireClosed(t, drained)
	require.Zero(t, r.lane.Next(), "the lane sends new batches while closing")
	require.NoError(t, r.mirror.Drain(t.Context(), t.Context(), r.lane))
	c := r.commit()
	require.Equal(t, route.Offset(3), c.SourceOffset)
	require.True(t, c.Clean)
	require.Equal(t, "w1", c.Writer)
}

// The broker can still append both batches of the closed connection, although the query has found neither.
func TestDrainLeavesNoBatchOfAClosedConnectionAfterACleanCheckpoint(t *testing.T) {
	t.Parallel()
	for _, suspended := range []bool{false, true} {
		r := newRig(t, firstAt(0), Plan{})
		r.confirmFirst()
		r.feed(4, batchSpec{base: 2, numbers: []int{2}}, batchSpec{base: 3, numbers: []int{3}})
		r.feed(5, batchSpec{base: 4, numbers: []int{4}})
		r.take(2, 2)
		r.take(3, 3)
		r.fail(route.Ambiguous)
		r.fail(route.Ambiguous)
		r.respond(lastSequence(1))
		r.take(2, 2)
		drained := r.lane.close()
		r.ok(2)
		requireOpen(t, drained)

		var want error
		if suspended {
			r.lane.Suspend()
			want = errOutcomeUnknown
		} else {
			r.take(3, 3)
			require.Zero(t, r.lane.Next(), "the lane sends new batches while closing")
			r.ok(3)
		}
		requireClosed(t, drained)
		require.Zero(t, r.lane.Next())
		require.ErrorIs(t, r.mirror.Drain(t.Context(), t.Context(), r.lane), want)
		require.Equal(t, !suspended, r.commit().Clean)
	}
}

func TestConnectionResetDoesNotEndADrain(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		then func(*rig)
		want error
	}{
		"batch is missing": {then: func(r *rig) {
			r.respond(lastSequence(1))
			r.take(2, 2)
			r.ok(2)
		}},
		"batch is stored": {then: func(r *rig) {
			r.respond(lastSequence(2))
			r.take(3, 3)
			r.ok(3)
		}},
		"resend fails": {want: errOutcomeUnknown, then: func(r *rig) {
			r.respond(lastSequence(1))
			r.take(2, 2)
			r.fail(route.Ambiguous)
		}},
		"query fails": {want: errOutcomeUnknown, then: func(r *rig) {
			r.lane.NextQuery()
			r.lane.HandleQueryResult(offsets.QueryResult{}, partitionError(route.Unreachable, "CODE"))
		}},
		"lane is discarded": {want: errOutcomeUnknown, then: func(r *rig) { r.lane.discard() }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, firstAt(0), Plan{})
			r.confirmFirst()
			r.feed(4, batchSpec{base: 2, numbers: []int{2}}, batchSpec{base: 3, numbers: []int{3}})
			r.take(2, 2)
			drained := r.lane.close()
			r.fail(route.Ambiguous)
			requireOpen(t, drained)

			row.then(r)
			requireClosed(t, drained)
			require.Zero(t, r.lane.Next())
			require.ErrorIs(t, r.lane.drainError(), row.want)
		})
	}
}

func TestDrainTimeoutLeavesAnUncleanCheckpoint(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.feed(4, batchSpec{base: 2, numbers: []int{2}}, batchSpec{base: 3, numbers: []int{3}})
	b := r.take(2, 2)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Error(t, r.mirror.Drain(ctx, t.Context(), r.lane))
	require.False(t, r.commit().Clean)
	r.mirror.Remove(r.lane)
	require.Positive(t, r.pool.Budget().Used())
	require.Equal(t, []int{2}, numbersOf(t, b), "memory was freed while a connection may still read it")
	r.ok(2)
	require.Zero(t, r.pool.Budget().Used())
}

// Many lanes are drained one after another. A drained lane must not be reported as timed out because an earlier lane
// was slow.
func TestDrainedLaneIsCommittedAlsoAfterTheDeadline(t *testing.T) {
	t.Parallel()
	for range 20 {
		r := newRig(t, firstAt(0), Plan{})
		r.confirmFirst()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.NoError(t, r.mirror.Drain(ctx, t.Context(), r.lane))
		require.NotEmpty(t, r.saved)
		require.True(t, r.saved[len(r.saved)-1].Clean)
	}
}

func requireOpen(t *testing.T, ch <-chan struct{}) {
	t.Helper()
	select {
	case <-ch:
		require.Fail(t, "drained too early")
	default:
	}
}

func requireClosed(t *testing.T, ch <-chan struct{}) {
	t.Helper()
	select {
	case <-ch:
	default:
		require.Fail(t, "not drained")
	}
}

func TestCommit(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.respond(fresh)
	r.feed(2, batchSpec{base: 0, numbers: []int{0, 1}})
	r.take(0, 0, 1)
	require.Equal(t, route.NoOffset, r.commit().SourceOffset, "committed before an acknowledgement")
	r.ok(0)
	r.saveErr = errDisk
	require.ErrorIs(t, r.mirror.Commit(t.Context()), errDisk)
	require.Equal(t, route.Offset(0), r.lane.Status().Committed)
	r.after(time.Second)
	require.Positive(t, r.lane.uncommittedFor())
	r.saveErr = nil
	c := r.commit()
	require.Equal(t, route.Offset(2), c.SourceOffset)
	require.True(t, c.Opened)
	require.False(t, c.Clean)
	require.Equal(t, route.Offset(2), r.lane.Status().Committed)
	require.Zero(t, r.lane.uncommittedFor())
	r.commit()
	require.Len(t, r.saved, 1, "an unchanged checkpoint was committed")
}

func TestConflictingCheckpointIsNotReportedAsCommitted(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.saveErr = &offsets.ConflictError{Rejected: []offsets.Rejection{{Checkpoint: firstAt(2), Reason: "newer epoch"}}}
	require.NoError(t, r.mirror.Commit(t.Context()))
	require.Equal(t, route.Offset(0), r.lane.Status().Committed)
}

func TestTakeoverResumesAfterTheTargetsLastRecord(t *testing.T) {
	t.Parallel()
	opened := firstAt(2)
	opened.Sequence = 2
	opened.Opened = true
	opened.AckedAt = time.Unix(1_700_000_000, 0)
	opened.TargetOffset = 2
	feed := func(r *rig) {
		r.feed(8, batchSpec{base: 2, numbers: []int{2, 3, 4}}, batchSpec{base: 5, numbers: []int{5, 6}}, batchSpec{base: 7, numbers: []int{7}})
	}
	replicated := func(first, last int32) offsets.QueryResult {
		h := lastSequence(last)
		h.Read, h.First = true, first
		return h
	}
	for _, row := range []struct {
		name    string
		at      offsets.Checkpoint
		results []offsets.QueryResult
		check   func(r *rig)
	}{
		{"nothing after the checkpoint", opened, []offsets.QueryResult{lastSequence(1)}, func(r *rig) { r.take(2, 2, 3, 4) }},
		{"one batch after the checkpoint", opened, []offsets.QueryResult{lastSequence(4)}, func(r *rig) { r.take(5, 5, 6) }},
		{"everything stored: resend the last batch", opened, []offsets.QueryResult{lastSequence(7)}, func(r *rig) { r.take(7, 7) }},
		{"in the middle of a batch", opened, []offsets.QueryResult{lastSequence(5)}, func(r *rig) { r.take(6, 6) }},
		{"unconfirmed epoch, one batch stored: the log must show it", firstAt(2), []offsets.QueryResult{lastSequence(2), withStored(logShows(2, 4), 0, 2, 3, 4)}, func(r *rig) { r.take(3, 5, 6) }},
		{"unconfirmed epoch, stored but not replicated: wait", firstAt(2), []offsets.QueryResult{lastSequence(2), replicated(-1, 2)}, func(r *rig) {
			require.Equal(t, -1, r.lane.Next())
		}},
		{"producer ID expired: never resend", opened, []offsets.QueryResult{{Known: true, Last: 7, First: 7, Read: true, FromLogOnly: true}}, func(r *rig) {
			require.Zero(t, r.lane.Next())
			require.Contains(t, shown(r.lane).Reason, "unconfirmed")
			r.feed(9, batchSpec{base: 8, numbers: []int{8}})
			r.take(8, 8)
		}},
		{"less than acknowledged: query again", opened, []offsets.QueryResult{lastSequence(0), lastSequence(0), lastSequence(1)}, func(r *rig) { r.take(2, 2, 3, 4) }},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, row.at, Plan{IDExpiration: 24 * time.Hour})
			feed(r)
			for _, h := range row.results {
				r.respond(h)
			}
			row.check(r)
			if r.lane.out.inFlight.len() > 0 {
				r.ok(0)
			}
		})
	}
}

func TestRejectedResendIsRebuiltWithTheTargetsBoundaries(t *testing.T) {
	t.Parallel()
	at := firstAt(0)
	at.Opened, at.AckedAt = true, time.Unix(1_700_000_000, 0)
	r := newRig(t, at, Plan{})
	r.feed(5, batchSpec{base: 0, numbers: []int{0, 1}}, batchSpec{base: 2, numbers: []int{2, 3, 4}})
	r.respond(lastSequence(4))
	r.take(2, 2, 3, 4)
	r.fail(route.Order)
	r.lane.Next()
	require.Equal(t, offsets.QueryLog, queryKind(r))
	h := lastSequence(4)
	h.Read, h.First = true, 1
	r.lane.HandleQueryResult(h, nil)
	r.take(1, 1, 2, 3, 4)
	r.ok(1)
	require.Equal(t, route.Offset(5), r.commit().SourceOffset)
	require.EqualValues(t, 5, r.lane.meter.records)
}

func queryKind(r *rig) offsets.QueryKind {
	q, _ := r.lane.NextQuery()
	return q.Kind
}

func TestTargetLossIsReportedOnlyAfterTheGracePeriod(t *testing.T) {
	t.Parallel()
	at := firstAt(10)
	at.Sequence = 10
	at.Opened = true
	at.AckedAt = time.Unix(1_700_000_000, 0)
	r := newRig(t, at, Plan{})
	begun := r.clock
	for shown(r.lane).State != status.StateHalted {
		r.respond(lastSequence(4))
		require.Less(t, r.clock.Sub(begun), 2*time.Minute)
	}
	require.GreaterOrEqual(t, r.clock.Sub(begun), takeover.StaleViewTimeout)
	require.Equal(t, 1, r.countEvents(events.TargetChanged))

	r.lane.Retry()
	r.requireHalted(status.TargetLostRecords, takeover.CodeTargetLost)
	for r.lane.out.takeover.State() != takeover.Halted {
		r.respond(lastSequence(4))
	}
	require.Equal(t, 1, r.countEvents(events.TargetChanged), "an event at each retry would push other errors out of the event store")

	r.lane.Retry()
	r.respond(lastSequence(9))
	require.Equal(t, takeover.Confirming, r.lane.out.takeover.State(), "the target has the records again")

	r = newRig(t, at, Plan{})
	r.respond(lastSequence(4))
	r.after(time.Hour) // simulate a process that was suspended for an hour
	r.respond(lastSequence(4))
	require.NotEqual(t, status.StateHalted, shown(r.lane).State, "two results an hour apart were treated as a persistent loss")
	r.respond(lastSequence(9))
	require.Equal(t, takeover.Confirming, r.lane.out.takeover.State())
}

func TestIdleProducerIDIsQueriedAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{IDExpiration: time.Hour})
	r.confirmFirst()
	r.after(31 * time.Minute)
	r.feed(3, batchSpec{base: 2, numbers: []int{2}})
	h := lastSequence(1)
	r.respond(h)
	r.take(2, 2)
	r.ok(2)
	require.Equal(t, takeover.Replicating, r.lane.out.takeover.State())
}

// Regression test: an expired producer ID must not be mistaken for data loss on the target after the clock is set back
// by two days. The clock change makes the producer ID look too recent to have expired.
func TestAcknowledgementInTheFutureProvesNothing(t *testing.T) {
	t.Parallel()
	at := firstAt(2)
	at.Sequence = 2
	at.TargetOffset = 2
	at.Opened = true
	at.AckedAt = time.Unix(1_700_000_000, 0).Add(48 * time.Hour)
	r := newRig(t, at, Plan{IDExpiration: 24 * time.Hour})
	forgotten := offsets.QueryResult{First: -1, Timestamp: -1, End: 2}
	r.respond(forgotten)
	forgotten.Read, forgotten.FromLogOnly = true, true
	r.respond(forgotten)
	r.feed(3, batchSpec{base: 2, numbers: []int{2}})
	r.take(2, 2)
	r.ok(2)
	require.Equal(t, route.Offset(3), r.commit().SourceOffset)
}

func TestLaneWithUnreachableTargetFreesItsMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.feed(1, batchSpec{base: 0, numbers: []int{0}, pad: 2 * minFetch})
	for range 3 {
		require.Equal(t, offsets.QueryState, queryKind(r))
		r.lane.HandleQueryResult(offsets.QueryResult{}, partitionError(route.Unreachable, "UNREACHABLE"))
		r.after(3 * time.Second)
	}
	require.Zero(t, r.pool.Budget().Used())
	require.Equal(t, status.StateDegraded, shown(r.lane).State)
	at, _, _ := r.lane.Want()
	require.Zero(t, at.Offset)
}

func TestStatusReportsLag(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	require.EqualValues(t, -1, r.lane.Status().LagRecords)
	r.lane.Extent(route.LogOffsets{Start: 0, LastStable: 90, End: 100})
	require.EqualValues(t, 90, r.lane.Status().LagRecords)
	r.after(5 * time.Second)
	require.InDelta(t, 5, r.lane.Status().LagSeconds, 0.1)
	require.Equal(t, status.StateStarting, shown(r.lane).State)
	r.confirmFirst()
	require.Zero(t, r.lane.Status().LagRecords)
	require.Equal(t, status.StateMirroring, shown(r.lane).State)
	problems, err := testutil.GatherAndLint(r.reg)
	require.NoError(t, err)
	require.Empty(t, problems)
	r.mirror.Close(r.lane)
	require.Equal(t, status.StateDraining, shown(r.lane).State)
	r.mirror.Remove(r.lane)
	n, err := testutil.GatherAndCount(r.reg, "causeway_records_total", "causeway_batches_total")
	require.NoError(t, err)
	require.Zero(t, n, "a removed partition still has series")
}

func TestRunServesLanesUntilItEnds(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- r.mirror.Run(ctx) }() // the test waits for this goroutine to exit
	s := r.pool.Get(1000, 0)
	n := copy(s.Bytes(), batchSpec{base: 0, numbers: []int{0, 1}}.bytes())
	r.lane.Append(0, s, []batch.Batch{s.Bytes()[:n:n]}, route.Position{Offset: 2, LeaderEpoch: -1}, route.LogOffsets{LastStable: 2, End: 2})
	s.Release()
	r.lane.HandleQueryResult(fresh, nil)
	testkit.AwaitTrue(t, func() bool { return r.lane.Next() > 0 })
	cancel()
	require.NoError(t, <-done)
}

// Regression test: one slow checkpoint commit must not delay the next commit for long. A commit that took six seconds
// during a store outage used to delay the next commit by a minute.
func TestCommitDelayIsLimited(t *testing.T) {
	t.Parallel()
	c := Config{CommitInterval: 5 * time.Second}
	require.Equal(t, 5*time.Second, c.commitDelay(time.Millisecond))
	require.Equal(t, 8*time.Second, c.commitDelay(800*time.Millisecond), "a slow store gets a longer interval")
	require.Equal(t, 10*time.Second, c.commitDelay(6*time.Second))
	require.Equal(t, time.Minute, Config{CommitInterval: time.Minute}.commitDelay(6*time.Second))
}
