package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Regression test: a partition whose source topic was deleted must not be reported as "mirroring" while the fetch is
// being retried.
func TestDeletedTopicStaysHaltedDuringRetries(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{On: &Policies{Deleted: Halt}})
	r.confirmFirst()
	ends := route.LogOffsets{Start: 0, LastStable: 2, End: 2}
	require.Equal(t, status.StateMirroring, shown(r.lane).State)
	require.Zero(t, r.lane.Status().LagRecords)

	gone := &route.PartitionError{Class: route.SourceChanged, Code: codeNoTopic}
	_, generation, _ := r.lane.Want()
	for range 2 {
		r.lane.Fail(generation, gone)
		require.Equal(t, status.StateHalted, shown(r.lane).State)
		require.EqualValues(t, -1, r.lane.Status().LagRecords, "the known offsets belong to the deleted topic")
		r.lane.Retry()
		s := shown(r.lane)
		require.Equal(t, status.StateHalted, s.State)
		require.Equal(t, gone.Error(), s.Reason)
	}
	require.True(t, r.lane.Halted())
	r.lane.Extent(ends)
	require.Equal(t, status.StateMirroring, shown(r.lane).State)
	require.Equal(t, 1, r.countEvents(events.PartitionHalted))
	require.Equal(t, 1, r.countEvents(events.PartitionRecovered))
}

// With the stop policy, a deleted topic is not an error. The partition stops, and resumes if the topic reappears.
func TestDeletedTopicStopsByPolicy(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{On: &Policies{Deleted: Stop}})
	r.confirmFirst()
	_, generation, _ := r.lane.Want()
	for range 2 {
		r.lane.Fail(generation, &route.PartitionError{Class: route.SourceChanged, Code: codeNoTopic})
		require.Equal(t, status.StateStopped, shown(r.lane).State)
		r.lane.Retry()
		s := shown(r.lane)
		require.Equal(t, []any{status.StateStopped, ReasonDeleted, "", int64(-1)}, []any{s.State, s.Reason, s.LastError, s.LagRecords})
	}
	require.False(t, r.lane.Halted())
	require.Equal(t, 1, r.countEvents(events.TopicDeleted))
	require.Zero(t, r.countEvents(events.PartitionHalted))

	r.lane.Extent(route.LogOffsets{Start: 0, LastStable: 2, End: 2})
	require.Equal(t, status.StateMirroring, shown(r.lane).State)
	require.Equal(t, 1, r.countEvents(events.PartitionRecovered))
	r.lane.Fail(generation, &route.PartitionError{Class: route.SourceChanged, Code: codeNoTopic})
	require.Equal(t, 2, r.countEvents(events.TopicDeleted))
	r.lane.Fail(generation, &route.PartitionError{Class: route.SourceChanged, Code: codeOtherTopic})
	r.lane.retryOnTimer() // it can come before the connector asks
	require.Equal(t, Recreated, r.lane.PendingEpochBump().Cause, "the topic was recreated")
	require.Equal(t, status.StateStopped, shown(r.lane).State)
	require.Zero(t, r.countEvents(events.PartitionHalted))
}

// A topic can be deleted and created again before the leader notices, so the lane reports what it has not fetched.
func TestUncopiedEndOfARecreatedTopicIsReportedOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.lane.Extent(route.LogOffsets{Start: 0, LastStable: 7, End: 7})
	_, generation, _ := r.lane.Want()
	for range 2 {
		r.lane.Fail(generation, &route.PartitionError{Class: route.SourceChanged, Code: codeOtherTopic})
	}
	require.Equal(t, 1, r.countEvents(events.TopicDeleted))
}

// A partition that was halted by a source error must stay halted when the target acknowledges records that were fetched
// earlier.
func TestAcknowledgementDoesNotEndAHaltOfTheSource(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.feed(4, batchSpec{base: 2, numbers: []int{2, 3}})
	r.take(2, 2, 3)
	_, generation, _ := r.lane.Want()
	r.lane.Fail(generation, &route.PartitionError{Class: route.Corrupt, Code: "CORRUPT_BATCH"})
	r.ok(2)
	require.Equal(t, status.StateHalted, shown(r.lane).State)
	require.Zero(t, r.countEvents(events.PartitionRecovered))
}
