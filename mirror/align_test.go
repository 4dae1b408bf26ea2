package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror/align"
	"github.com/causeway-mirror/causeway/offsets"
)

// newAlignedRig returns a lane that has copied the offsets 0 and 1, and has sent the marker for offset 2.
func newAlignedRig(t *testing.T) (*rig, offsets.Markers) {
	t.Helper()
	r := newRig(t, firstAt(0), Plan{Align: true, KeepAppendTime: true, Merge: 4 << 10, On: &Policies{ForeignWriter: Halt}})
	r.confirmFirst()
	r.feed(3)
	markers := r.takeMarkers(1)
	return r, markers
}

func (r *rig) takeMarkers(count int) offsets.Markers {
	r.t.Helper()
	require.Nil(r.t, r.lane.Take())
	m := r.lane.TakeMarkers()
	require.Equal(r.t, count, m.Count)
	return m
}

// scanned is the result of reading a log that ends at an offset, and whose last record has a sequence number.
func scanned(last int32, end route.Offset, markers ...route.Range) offsets.QueryResult {
	h := logShows(last, 0)
	h.End, h.Markers = end, markers
	return h
}

func TestHolesCostOneRoundTripAndBatchesStayRaw(t *testing.T) {
	t.Parallel()
	r, _ := newAlignedRig(t)
	require.EqualValues(t, 1, r.lane.Status().LagRecords, "the partition is caught up before the marker is stored")
	r.lane.HandleMarkers(3, nil)
	r.feed(9, batchSpec{base: 3, numbers: []int{3, 4}}, batchSpec{base: 8, numbers: []int{8}})
	r.take(2, 3, 4)
	r.takeMarkers(0)
	r.ok(3)
	r.takeMarkers(3)
	r.take(4, 8)
	r.lane.HandleMarkers(route.NoOffset, nil)
	r.ok(8)
	require.Equal(t, "raw", r.lane.Status().Path)
	require.True(t, r.commit().Identical())
	r.lane.pos.dirty = true
	r.requireExact(map[route.Offset]route.Offset{2: 2, 6: 6, 9: 9})
}

func TestLostMarkerIsSentAgainOnlyAfterTheLogIsIdleAndReplicated(t *testing.T) {
	t.Parallel()
	r, first := newAlignedRig(t)
	lostAt := r.clock
	r.lane.HandleMarkers(route.NoOffset, partitionError(route.Ambiguous, "NETWORK_EXCEPTION"))
	unreplicated := scanned(1, 2)
	unreplicated.LogEnd = 3
	for range 4 {
		r.respond(unreplicated)
		r.takeMarkers(0)
		conditions := r.lane.Status().Conditions
		require.Equal(t, status.OffsetsAligning, conditions[len(conditions)-1].Code)
	}
	r.respond(scanned(1, 2)) // a new leader does not have the marker
	require.Greater(t, r.takeMarkers(1).CoordinatorEpoch, first.CoordinatorEpoch)
	require.GreaterOrEqual(t, r.clock.Sub(lostAt), lateWriteWindow)
	r.lane.HandleMarkers(3, nil)
	require.True(t, r.commit().Identical())
}

func TestBatchAtAnUnexpectedOffsetIsReportedBeforeTheLogIsRead(t *testing.T) {
	t.Parallel()
	r, _ := newAlignedRig(t)
	r.lane.HandleMarkers(3, nil)
	r.feed(5, batchSpec{base: 3, numbers: []int{3, 4}})
	r.take(2, 3, 4)
	r.ok(9)
	require.Equal(t, Alignment{Source: 3, Target: 3, Displaced: true}, r.lane.Alignment())
}

func TestSurplusMarkerShiftsOnlyTheRecordsBeforeTheNextHole(t *testing.T) {
	t.Parallel()
	r, _ := newAlignedRig(t)
	r.lane.HandleMarkers(4, nil)
	r.respond(scanned(1, 4, route.Range{From: 2, To: 4}))
	r.feed(7, batchSpec{base: 3, numbers: []int{3, 4}}, batchSpec{base: 6, numbers: []int{6}})
	r.take(2, 3, 4)
	r.ok(4)
	r.take(4, 6)
	r.ok(6)
	require.Equal(t, Alignment{Source: 7, Target: 7, Shifted: []route.Shift{{From: 3, To: 5}}}, r.lane.Alignment())
	require.Zero(t, r.countEvents(events.ForeignWriter))
	r.lane.Extent(route.LogOffsets{Start: 5, LastStable: 7, End: 7})
	require.Empty(t, r.lane.Alignment().Shifted)
}

func TestRecordOfAnotherProducerIsNotTakenForAMarker(t *testing.T) {
	t.Parallel()
	r, _ := newAlignedRig(t)
	r.lane.HandleMarkers(route.NoOffset, partitionError(route.Ambiguous, "NETWORK_EXCEPTION"))
	r.respond(scanned(1, 3))
	r.feed(4, batchSpec{base: 3, numbers: []int{3}})
	r.take(2, 3)
	r.ok(3)
	require.Equal(t, 1, r.countEvents(events.ForeignWriter))
	require.Equal(t, []offsets.ForeignRange{{From: 2, To: 3, Copies: 1}}, r.commit().ForeignRanges(0))
}

func TestRefusedMarkersDoNotStopRecordsAndAreRetried(t *testing.T) {
	t.Parallel()
	r, _ := newAlignedRig(t)
	r.lane.HandleMarkers(route.NoOffset, partitionError(route.Rejected, "CLUSTER_AUTHORIZATION_FAILED"))
	r.respond(scanned(1, 2))
	r.feed(6, batchSpec{base: 3, numbers: []int{3}}, batchSpec{base: 5, numbers: []int{5}})
	r.take(2, 3, 5)
	r.ok(2)
	require.NotEmpty(t, r.lane.Alignment().Refusal)
	r.after(align.RetryAfter)
	r.respond(scanned(3, 4))
	r.takeMarkers(2)
	r.lane.HandleMarkers(6, nil)
	require.Equal(t, Alignment{Source: 6, Target: 6, Shifted: []route.Shift{{From: 3, To: 6}}}, r.lane.Alignment())
}

func TestHugeHoleIsNotFilled(t *testing.T) {
	t.Parallel()
	r, _ := newAlignedRig(t)
	r.lane.HandleMarkers(3, nil)
	r.feed(offsets.MaxMarkers+5, batchSpec{base: offsets.MaxMarkers + 4, numbers: []int{3}})
	r.respond(scanned(1, 3))
	r.take(2, 3)
	r.ok(3)
	require.NotEmpty(t, r.lane.Alignment().Refusal)
}

// On a congested connection, the lane's turn always comes seconds after its query.
func TestSlowTurnsDoNotStarveAHole(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{Align: true})
	r.confirmFirst()
	r.feed(3)
	r.after(10 * time.Second)
	r.respond(scanned(1, 2))
	r.after(10 * time.Second)
	r.takeMarkers(1)
	r.lane.HandleMarkers(3, nil)
}

func TestTimeoutsOfStoredMarkersAreNoRefusal(t *testing.T) {
	t.Parallel()
	r, _ := newAlignedRig(t)
	for end := route.Offset(3); end < 13; end++ {
		r.lane.HandleMarkers(route.NoOffset, partitionError(route.Ambiguous, "REQUEST_TIMED_OUT"))
		r.respond(scanned(1, end, route.Range{From: 2, To: end}))
		r.feed(end + 1)
		r.respond(scanned(1, end, route.Range{From: 2, To: end}))
		r.takeMarkers(1)
	}
	r.lane.HandleMarkers(13, nil)
	require.Equal(t, Alignment{Source: 13, Target: 13}, r.lane.Alignment())
}

// Retention would delete the next records while the lane appends markers for minutes.
func TestLargeLossIsNotFilled(t *testing.T) {
	t.Parallel()
	const lost = offsets.MaxMarkers / 2
	r := newRig(t, firstAt(lost), Plan{Align: true, Skipped: &EpochBump{Cause: RecordsDeleted, To: lost, LostOffsets: lost}})
	r.respond(fresh)
	r.feed(lost+1, batchSpec{base: lost, numbers: []int{0}})
	r.respond(fresh)
	r.take(0, 0)
	r.ok(0)
}

// The producer closes a connection on which a slow response delays other partitions.
func TestWaitForLateMarkersIsAFailureOnlyIfRequestsKeepFailing(t *testing.T) {
	t.Parallel()
	r, _ := newAlignedRig(t)
	failing := func() bool { return status.Has(r.lane.Status().Conditions, status.TargetFailing) }
	loseMarker := func() {
		r.lane.HandleMarkers(route.NoOffset, partitionError(route.Ambiguous, "NETWORK_EXCEPTION"))
		r.respond(scanned(1, 2))
		r.feed(4, batchSpec{base: 3, numbers: []int{3}}) // a lane that keeps failing frees its batches
		r.takeMarkers(0)
		r.after(DefaultConfig().FailingAfter)
	}

	loseMarker()
	require.False(t, failing())
	r.respond(scanned(1, 2))
	r.takeMarkers(1)
	require.False(t, failing())

	loseMarker()
	require.True(t, failing())
}

func TestDrainWithPreservedOffsetsResendsBatchesThatNeedNoMarkers(t *testing.T) {
	t.Parallel()
	for _, markerStored := range []bool{true, false} {
		r, _ := newAlignedRig(t)
		r.lane.HandleMarkers(3, nil)
		r.feed(5, batchSpec{base: 4, numbers: []int{4}})
		r.takeMarkers(1)
		r.take(2, 4)
		r.feed(6)
		drained := r.lane.close()
		r.lane.HandleMarkers(route.NoOffset, partitionError(route.Ambiguous, "NETWORK_EXCEPTION"))
		r.fail(route.Ambiguous)
		requireOpen(t, drained)

		var want error
		if markerStored {
			r.respond(scanned(1, 4, route.Range{From: 2, To: 4}))
			r.take(2, 4)
			r.ok(4)
		} else {
			r.respond(scanned(1, 3, route.Range{From: 2, To: 3}))
			want = errOutcomeUnknown
		}
		requireClosed(t, drained)
		r.takeMarkers(0)
		require.ErrorIs(t, r.lane.drainError(), want)
		stored := r.commit()
		require.Equal(t, markerStored, stored.Clean)
		require.True(t, stored.Identical())
	}
}

// An earlier epoch has left records after the checkpoint, and the source has no record that would be copied after them.
func TestSurplusRecordsOfAnEarlierEpochDisplaceTheOffsets(t *testing.T) {
	t.Parallel()
	for sourceEnd, displaced := range map[route.Offset]bool{9: true, 12: false} {
		at := firstAt(9)
		at.TargetOffset = 9
		at.ProducerEpoch = 1
		r := newRig(t, at, Plan{Align: true})
		target := offsets.QueryResult{Known: true, Last: 8, First: -1, End: 12, Read: true, Replaced: true}
		r.respond(target)
		r.respond(target)
		require.False(t, r.lane.Alignment().Displaced, "the source's end offset is unknown")
		r.lane.Extent(route.LogOffsets{LastStable: sourceEnd, End: sourceEnd})
		require.Equal(t, displaced, r.lane.Alignment().Displaced)
	}
}
