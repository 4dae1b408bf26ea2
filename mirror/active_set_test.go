package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Regression test: an idle partition must not be polled. Polling ten thousand idle partitions eight times per second
// used 10 % of a CPU core.
func TestIdleLaneLeavesTheActiveSet(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	idle := func() bool {
		r.commit()
		return len(r.mirror.ActiveLanes()) == 0
	}
	require.False(t, idle(), "the lane must query the target")
	r.respond(fresh)
	require.True(t, idle())

	r.feed(2, batchSpec{base: 0, numbers: []int{0, 1}})
	require.False(t, idle())
	r.take(0, 0, 1)
	require.False(t, idle())
	r.ok(0)
	require.False(t, idle(), "the checkpoint was only just committed")
	require.EqualValues(t, 2, r.saved[len(r.saved)-1].SourceOffset)
	require.True(t, idle())
	require.EqualValues(t, 2, r.lane.meter.records)

	_, generation, _ := r.lane.Want()
	require.True(t, idle())
	r.lane.Fail(generation, partitionError(route.SourceChanged, codeNoTopic))
	require.False(t, idle(), "the lane must be retried")
	r.lane.Retry()
	require.False(t, idle(), "the lane stays active until the source responds")
	r.lane.Extent(route.LogOffsets{Start: 0, LastStable: 2, End: 2})
	require.True(t, idle())

	r.lane.Pause(true)
	require.True(t, idle(), "a paused lane has no pending work")
	r.lane.Pause(false)
	require.False(t, idle(), "the lane must query the target again")
}

// Nothing notifies a throttled partition when its rate limit allows fetching again, so it must keep being polled.
func TestThrottledLaneStaysActive(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.mirror.SetLimits(Limits{RecordsPerSecond: 1})
	r.confirmFirst()
	r.commit()
	r.commit()
	_, _, most := r.lane.Want()
	require.Zero(t, most, "two records exceed the limit of one")
	require.Len(t, r.mirror.ActiveLanes(), 1)
	r.after(2 * time.Second)
	r.sources = 0
	each(r.mirror.ActiveLanes(), (*Lane).recheckCapacity)
	require.Equal(t, 1, r.sources)
}

// Regression test: a partition's measured peak throughput must decrease over time, even if the partition is not polled
// for a minute.
func TestPeakRateDecaysWithElapsedTime(t *testing.T) {
	t.Parallel()
	began := time.Unix(1_700_000_000, 0)
	m := meter{windowStart: began, rate: 1 << 20}
	m.roll(began.Add(time.Minute))
	require.Less(t, m.rate, 10.0)
}

// Regression test: an idle partition must leave the degraded state when a target outage ends, without waiting for a new
// record.
func TestIdleLaneRecoversWhenItsTargetResponds(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	for range 4 {
		q, due := r.lane.NextQuery()
		if q.Kind == offsets.NoQuery {
			r.clock = due
			q, _ = r.lane.NextQuery()
		}
		require.NotEqual(t, offsets.NoQuery, q.Kind)
		r.lane.HandleQueryResult(offsets.QueryResult{}, partitionError(route.Unreachable, "UNREACHABLE"))
	}
	r.after(DefaultConfig().FailingAfter)
	state := shown(r.lane).State
	require.Equal(t, status.StateDegraded, state)
	r.lane.Extent(route.LogOffsets{}) // an empty log
	r.respond(fresh)
	state = shown(r.lane).State
	require.Equal(t, status.StateMirroring, state)

	r.feed(2, batchSpec{base: 0, numbers: []int{0, 1}})
	r.take(0, 0, 1)
	for {
		r.fail(route.Moved)
		r.after(time.Second)
		r.respond(fresh)
		if r.lane.Next() == 0 {
			break
		}
		r.take(0, 0, 1)
	}
	r.after(DefaultConfig().FailingAfter)
	state = shown(r.lane).State
	require.Equal(t, status.StateDegraded, state, "the lane is empty only because it freed its rejected batches")
}

// Regression test: the status must show a partition's mean throughput. It used to show the peak throughput, which was
// five times the mean for a partition with occasional batches.
func TestReportedRateIsAMean(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	const seconds, every, size = 600, 5, 5000
	sum := 0.0
	for tenth := range seconds * 10 {
		if tenth%(every*10) == 0 {
			r.lane.meter.acked(r.clock, &entry{batch: make([]byte, size), sent: r.clock})
		}
		r.clock = r.clock.Add(time.Second / 10)
		sum += r.lane.Status().BytesPerSecond
	}
	require.InEpsilon(t, size/every, sum/(seconds*10), 0.05)
}
