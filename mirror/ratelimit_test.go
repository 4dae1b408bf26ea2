package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestRateLimitHoldsOnAverage(t *testing.T) {
	t.Parallel()
	for name, limits := range map[string]Limits{
		"records": {RecordsPerSecond: 10},
		"bytes":   {BytesPerSecond: 10 * float64(len(batchSpec{numbers: []int{0}}.bytes()))},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, firstAt(0), Plan{})
			r.confirmFirst() // sends and acknowledges 2 records
			r.mirror.SetLimits(limits)
			capacity := func() int32 { _, _, capacity := r.lane.Want(); return capacity }
			taken := 0
			for range 300 { // 30 seconds of simulated time
				r.after(100 * time.Millisecond)
				if capacity() == 0 {
					continue
				}
				for range 7 {
					at := 2 + taken
					r.feed(route.Offset(at+1), batchSpec{base: route.Offset(at), numbers: []int{at}})
					r.take(int32(at), at)
					r.ok(route.Offset(at))
					taken++
				}
			}
			require.InDelta(t, 300, taken, 10)

			// The fetcher is woken once the bucket has refilled.
			for capacity() > 0 {
				at := 2 + taken
				r.feed(route.Offset(at+1), batchSpec{base: route.Offset(at), numbers: []int{at}})
				r.take(int32(at), at)
				r.ok(route.Offset(at))
				taken++
			}
			woken := r.sources
			r.lane.recheckCapacity()
			require.Equal(t, woken, r.sources)
			r.after(time.Second)
			r.lane.recheckCapacity()
			require.Greater(t, r.sources, woken)

			r.mirror.SetLimits(Limits{})
			require.Positive(t, capacity())
		})
	}
}

// addLane adds a lane to the test's Mirror and removes it at the end of the test.
func (r *rig) addLane(p route.Partition) *Lane {
	r.t.Helper()
	at := firstAt(0)
	at.Partition = p
	l := r.mirror.Add(Plan{Source: p, Target: p}, at, Wakers{Source: func() {}, Sink: func() {}})
	r.t.Cleanup(func() {
		r.mirror.Close(l)
		r.mirror.Remove(l)
	})
	return l
}

func wants(l *Lane) bool {
	_, _, capacity := l.Want()
	return capacity > 0
}

func TestLimitOfOnePartitionSlowsNoOther(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	other, foreign := r.addLane(route.Partition{Topic: "t", Partition: 1}), r.addLane(route.Partition{Topic: "u"})
	take := func() {
		at := int(r.lane.Status().Acked)
		r.feed(route.Offset(at+1), batchSpec{base: route.Offset(at), numbers: []int{at}})
		r.take(int32(at), at)
		r.ok(route.Offset(at))
	}

	r.mirror.SetPartitionLimits(route.Partition{Topic: "t"}, Limits{RecordsPerSecond: 1})
	for wants(r.lane) {
		take()
	}
	require.True(t, wants(other), "another partition's limit must not apply")
	require.True(t, wants(foreign))
	r.mirror.SetPartitionLimits(route.Partition{Topic: "t"}, Limits{})
	require.True(t, wants(r.lane))

	r.mirror.SetTopicLimits("t", Limits{RecordsPerSecond: 1})
	for wants(r.lane) {
		take()
	}
	require.False(t, wants(other), "all partitions of a topic share its limit")
	late := r.addLane(route.Partition{Topic: "t", Partition: 2})
	require.False(t, wants(late), "the limit also applies to lanes added later")
	require.True(t, wants(foreign))
	woken := r.sources
	r.mirror.SetTopicLimits("t", Limits{})
	require.Greater(t, r.sources, woken, "the fetcher of a throttled lane is woken")
	require.True(t, wants(r.lane))
	require.True(t, wants(other))
	require.True(t, wants(late))
	require.False(t, r.mirror.limits.any.Load())
}

// Regression test: if a partition lags because of a rate limit, its status must give the rate limit as the reason.
func TestThrottledLaneReportsTheLimit(t *testing.T) {
	t.Parallel()
	for want, limit := range map[string]func(*Mirror){
		"the worker's limit of 10 bytes/s":       func(m *Mirror) { m.SetLimits(Limits{BytesPerSecond: 10}) },
		"the topic's limit of 1 records/s":       func(m *Mirror) { m.SetTopicLimits("t", Limits{RecordsPerSecond: 1}) },
		"the partition's limit of 0.5 records/s": func(m *Mirror) { m.SetPartitionLimits(route.Partition{Topic: "t"}, Limits{RecordsPerSecond: 0.5}) },
	} {
		r := newRig(t, firstAt(0), Plan{})
		limit(r.mirror)
		r.confirmFirst()
		require.Empty(t, shown(r.lane).Reason, "there is no lag")
		r.lane.Extent(route.LogOffsets{LastStable: 9, End: 9})
		require.Equal(t, "throttled by "+want, shown(r.lane).Reason)
		r.after(time.Hour)
		require.Empty(t, shown(r.lane).Reason, "the lane may fetch again")
	}
}
