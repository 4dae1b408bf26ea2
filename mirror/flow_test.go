package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestFlowReportsWhenTheTargetStalled(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	require.Zero(t, r.lane.Flow().Stalled)
	r.feed(4, batchSpec{base: 2, numbers: []int{2, 3}})
	r.take(2, 2, 3)
	r.fail(route.Ambiguous)
	began := r.clock
	require.Equal(t, began, r.lane.Flow().Stalled)
	r.after(3 * time.Second)
	f := r.lane.Flow()
	require.Equal(t, began, f.Stalled)
	require.Equal(t, route.Offset(2), f.Acked.Offset)
	require.False(t, f.Held)

	r.lane.Pause(true)
	f = r.lane.Flow()
	require.Zero(t, f.Stalled, "a paused lane is not stalled by its target")
	require.True(t, f.Held)
	r.lane.Pause(false)
	require.Equal(t, r.clock, r.lane.Flow().Stalled)

	r.respond(lastSequence(1))
	r.feed(4, batchSpec{base: 2, numbers: []int{2, 3}})
	require.NotZero(t, r.lane.Flow().Stalled, "a successful query does not end the stall")
	r.take(2, 2, 3)
	r.ok(2)
	f = r.lane.Flow()
	require.Zero(t, f.Stalled)
	require.Equal(t, route.Offset(4), f.Acked.Offset)
	require.Less(t, f.Stored, f.Acked.Offset)
	require.NoError(t, r.mirror.Commit(t.Context()))
	require.Equal(t, f.Acked, r.lane.Flow().StoredPosition())

	r.lane.Suspend()
	f = r.lane.Flow()
	require.Equal(t, r.clock, f.Stalled, "a suspended lane must spill")
	require.False(t, f.Held)
}

// A failure before a long idle period must not count as an outage when the next record arrives.
func TestFlowIgnoresAnOldFailureOfAnIdleLane(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.lane.HandleQueryResult(fresh, partitionError(route.Unreachable, "CODE"))
	require.NotZero(t, r.lane.Flow().Stalled)
	r.respond(fresh)
	require.NotZero(t, r.lane.Flow().Stalled, "a successful query does not end the stall")
	r.after(2 * idleResetAfter)
	require.Zero(t, r.lane.Flow().Stalled)
	r.after(time.Hour)
	r.feed(2, batchSpec{base: 0, numbers: []int{0, 1}})
	require.Zero(t, r.lane.Flow().Stalled)
}

func TestSpilledBatchesCountAgainstRateLimits(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.mirror.SetLimits(Limits{BytesPerSecond: 1000})
	bucket := r.mirror.RateLimiter(r.lane.plan.Source)
	require.True(t, bucket.Due())
	bucket.Charge(1, 5000)
	require.False(t, bucket.Due())
	_, _, capacity := r.lane.Want()
	require.Zero(t, capacity)
	bucket.Charge(-1, -5000)
	require.True(t, bucket.Due())
	_, _, capacity = r.lane.Want()
	require.NotZero(t, capacity)
}
