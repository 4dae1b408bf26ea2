package mirror

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const badTime = "INVALID_TIMESTAMP"

func (r *rig) rejectRecord(code string) {
	r.lane.HandleResponse(route.NoOffset, partitionError(route.Rejected, code))
}

var four = batchSpec{base: 0, numbers: []int{0, 1, 2, 3}}

// The target rejects one record of a batch. The earlier records are stored, only that record is skipped, and no later
// record is sent in the same epoch.
func TestOnlyTheRejectedRecordOfABatchIsSkipped(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{On: &Policies{Refused: Skip}})
	r.respond(fresh)
	r.feed(4, four)
	r.take(0, 0, 1, 2, 3)
	r.rejectRecord(badTime)
	require.NotEqual(t, status.StateHalted, shown(r.lane).State)
	r.respond(fresh)
	r.feed(4, four)
	r.take(0, 0)
	r.ok(0)
	r.take(1, 1)
	r.take(2, 2)
	r.take(3, 3)
	r.ok(1)
	r.rejectRecord(badTime)
	r.fail(route.Order)
	r.requireBump(0)
	r.respond(lastSequence(1))
	a := r.requireBump(RecordSkipped)
	require.Equal(t, []any{route.Offset(2), "refused", int64(7)}, []any{a.At, a.Kind, a.ProducerID})
	require.Contains(t, a.Reason, badTime)
	require.Equal(t, route.Offset(2), r.commit().SourceOffset)
	_, _, capacity := r.lane.Want()
	require.Zero(t, capacity, "the lane fetches past the rejected record")
	require.Zero(t, r.lane.Next())
	require.Zero(t, r.countEvents(events.PartitionHalted))

	behind := firstAt(3)
	behind.ProducerEpoch = 1
	next := newRig(t, behind, Plan{Skipped: &a})
	next.respond(fresh)
	next.lane.Extent(route.LogOffsets{Start: 0, LastStable: 3, End: 3})
	require.Regexp(t, `\b2\b.*refused`, shown(next.lane).Reason)
}

// Scenario: the previous worker is killed after producing records past the checkpoint, and the target rejects the next
// record. The new worker must verify that the target has the earlier records, and then skip the rejected record.
func TestRejectedRecordIsSkippedAfterATakeover(t *testing.T) {
	t.Parallel()
	at := firstAt(0)
	at.Opened, at.AckedAt = true, time.Unix(1_700_000_000, 0)
	r := newRig(t, at, Plan{On: &Policies{Refused: Skip}, IDExpiration: 24 * time.Hour})
	r.respond(lastSequence(1))
	r.feed(4, four)
	r.take(2, 2, 3)
	r.rejectRecord(badTime)
	r.respond(lastSequence(1))
	r.feed(4, four)
	r.take(2, 2)
	r.rejectRecord(badTime)
	r.respond(lastSequence(1))
	r.feed(4, four)
	r.take(0, 0, 1)     // resend the last batch as this lane has split it
	r.fail(route.Order) // the stored batch had different boundaries
	h := logShows(1, 1)
	r.respond(h)
	r.feed(4, four)
	r.requireBump(0)
	r.take(1, 1)
	require.Equal(t, route.NoOffset, r.commit().SourceOffset)
	r.ok(1)
	require.Equal(t, route.Offset(2), r.requireBump(RecordSkipped).At)
	require.Equal(t, route.Offset(2), r.commit().SourceOffset)
}

// Another worker has sent the rejected record in the meantime, and the target has accepted it. The record must
// therefore not be skipped.
func TestRecordAcceptedFromAnotherOwnerIsNotSkipped(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{On: &Policies{Oversized: Skip}})
	r.confirmFirst()
	r.feed(4, batchSpec{base: 2, numbers: []int{2}}, batchSpec{base: 3, numbers: []int{3}})
	r.take(2, 2)
	r.take(3, 3)
	r.rejectRecord(codeTooLarge)
	r.rejectRecord(codeTooLarge)
	r.respond(logShows(2, 2))
	r.requireBump(0)
	r.feed(4, batchSpec{base: 2, numbers: []int{2}}, batchSpec{base: 3, numbers: []int{3}})
	r.take(3, 3)
	r.ok(3)
	require.Equal(t, route.Offset(4), r.commit().SourceOffset)
	r.requireBump(0)
}

// The lane frees its batches when it fetches again, so it must keep a separate copy of the record for the dead-letter
// topic.
func TestDeadLetterIsKept(t *testing.T) {
	t.Parallel()
	for policy, catchViolation := range map[Policy]bool{Skip: false, DeadLetter: true} {
		r := newRig(t, firstAt(0), Plan{On: &Policies{Oversized: policy}})
		r.confirmFirst()
		r.feed(4, batchSpec{base: 2, numbers: []int{2}}, batchSpec{base: 3, numbers: []int{3}})
		r.take(2, 2)
		r.rejectRecord(codeTooLarge)
		r.respond(lastSequence(1))
		a := r.requireBump(RecordSkipped)
		require.Equal(t, "oversized", a.Kind)
		require.Equal(t, catchViolation, a.Record != nil)
		if catchViolation {
			require.Equal(t, []int{2}, numbersOf(t, a.Record))
		}
	}
}

// Regression test: the partition must keep fetching if the source deletes a record that the target has rejected, before
// the worker has skipped that record.
func TestRejectedRecordDeletedByTheSourceDoesNotBlockFetching(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{On: &Policies{Refused: Skip}})
	r.confirmFirst()
	r.feed(4, batchSpec{base: 2, numbers: []int{2}}, batchSpec{base: 3, numbers: []int{3}})
	r.take(2, 2)
	r.rejectRecord(badTime)
	require.True(t, r.lane.in.rejected.single)
	_, generation, _ := r.lane.Want()
	r.lane.in.rejected.first, r.lane.in.rejected.next = 3, 4 // as if the next record had been rejected
	r.lane.Fail(generation, truncatedTo(20))
	r.respond(lastSequence(1))
	r.restartAfterDeletedRange(2, 20)
	_, _, capacity := r.lane.Want()
	require.Positive(t, capacity)
	r.requireBump(0)
}

func TestMissingACLAlwaysHalts(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{On: &Policies{Refused: Skip, Oversized: Skip}})
	r.respond(fresh)
	r.feed(4, four)
	r.take(0, 0, 1, 2, 3)
	r.rejectRecord("TOPIC_AUTHORIZATION_FAILED")
	r.requireHalted(status.ACLMissing, "TOPIC_AUTHORIZATION_FAILED")
}

// Regression test: a partition that is halted by an oversized batch must not resend that batch every ten seconds.
func TestOversizedBatchIsNotResentByTheRetryTimer(t *testing.T) {
	t.Parallel()
	for limit, again := range map[int]bool{batch.HeaderSize + 5: false, 0: true, 1 << 20: true} {
		r := newRig(t, firstAt(0), Plan{MaxBatchBytes: limit})
		r.respond(fresh)
		r.feed(1, batchSpec{base: 0, numbers: []int{0}})
		r.take(0, 0)
		r.rejectRecord(codeTooLarge)
		r.requireHalted(status.RecordTooLarge, codeTooLarge)
		r.lane.retryOnTimer()
		require.Equal(t, again, r.lane.Next() < 0, "limit %d", limit)
		if !again {
			r.lane.Retry()
			require.Negative(t, r.lane.Next(), "an operator's retry always applies")
		}
	}
}

// Workers in different producer epochs are killed at random points. Exactly the rejected records must be skipped, and
// no record may be stored twice or out of order.
func TestTargetHoldsEveryRecordOnceExceptRejectedOnes(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	seeds := seedCount(100, 5000)
	for seed := range seeds {
		if err := run(t, seed, variant{rejections: true}); err != nil {
			require.NoError(t, fmt.Errorf("seed %d: %w", seed, err))
		}
	}
}
