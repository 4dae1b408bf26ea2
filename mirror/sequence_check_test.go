package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// The target had four records after the checkpoint when the process crashed. Before the restart, compaction removed two
// of them from the source. Skipping four source records as already copied would now lose two new records.
func TestRecordsAfterCompactedOnesAreNotCountedAsStored(t *testing.T) {
	t.Parallel()
	keep := Plan{KeepAppendTime: true}
	for name, row := range map[string]struct {
		result  offsets.QueryResult // the result of reading the target's log
		noRead  bool
		plan    Plan
		recount bool
	}{
		"the target's last record differs":                 {result: logShows(103, 102), plan: keep, recount: true},
		"the target's last record matches":                 {result: logShows(103, 105), plan: keep},
		"the timestamp differs":                            {result: withLastTimestamp(logShows(103, 105), 999), plan: keep, recount: true},
		"LogAppendTime target":                             {result: withStored(withLastTimestamp(logShows(103, 105), 999), 100, 100, 103, 104, 105)},
		"only the last record is the same":                 {result: withStored(withLastTimestamp(logShows(103, 105), 999), 100, 100, 101, 102, 105), recount: true},
		"LogAppendTime target and the last record differs": {result: withLastTimestamp(logShows(103, 102), 999), recount: true},
		"compacted on the target, older batch":             {result: withBatchTimestamp(logShows(103, 0), 999), plan: keep, recount: true},
		"compacted on the target, same timestamp":          {result: withBatchTimestamp(logShows(103, 0), 1000), plan: keep, recount: true},
		"no READ ACL, older batch":                         {result: withBatchTimestamp(lastSequence(103), 999), noRead: true, plan: keep, recount: true},
		"no READ ACL, same timestamp":                      {result: withBatchTimestamp(lastSequence(103), 1000), noRead: true, plan: keep, recount: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			at := firstAt(100)
			at.Sequence = 100
			at.Opened = true
			at.TargetOffset = 100
			r := newRig(t, at, row.plan)
			left := []batchSpec{
				{base: 100, numbers: []int{100, 103}, deltas: []int{0, 3}}, {base: 104, numbers: []int{104, 105}}, {base: 106, numbers: []int{106, 107}},
			}
			r.respond(withBatchTimestamp(lastSequence(103), row.result.Timestamp))
			r.feed(108, left...)
			if row.noRead {
				_, _ = r.lane.NextQuery()
				r.lane.HandleQueryResult(offsets.QueryResult{}, partitionError(route.Rejected, "TOPIC_AUTHORIZATION_FAILED"))
			}
			r.respond(row.result)
			recount := r.lane.PendingEpochBump().Cause == Uncounted
			require.Equal(t, row.recount, recount)
			if row.recount {
				require.Zero(t, r.lane.Next(), "the lane sends although the records cannot be counted")
				r.lane.Retry()
				require.Zero(t, r.lane.Next(), "a retry cannot count the records either")
				return
			}
			r.take(104, 106, 107)
			r.ok(200)
		})
	}
}

// Compaction has removed all copied records from the source, and the empty fetch response arrives before the target's
// last sequence is known. The checkpoint's source offset must not move past the removed records while its sequence
// number stays the same. Otherwise later records would be skipped as already copied, and be lost.
func TestEmptyRangeDoesNotMoveTheCheckpointBeforeTheQuery(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		result  offsets.QueryResult
		recount bool
		acked   route.Offset // the checkpoint's expected source offset before anything is sent
	}{
		"the target has records after the checkpoint": {result: logShows(51, 101), recount: true, acked: 100},
		"the target ends at the checkpoint":           {result: lastSequence(49), acked: 102},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			at := firstAt(100)
			at.Sequence = 50
			at.Opened = true
			at.TargetOffset = 100
			r := newRig(t, at, Plan{KeepAppendTime: true})
			r.feed(102)
			require.Equal(t, route.Offset(100), r.lane.Status().Acked)
			r.respond(row.result)
			require.Equal(t, row.acked, r.lane.Status().Acked)
			r.feed(106, batchSpec{base: 102, numbers: []int{102, 103}}, batchSpec{base: 104, numbers: []int{104, 105}})
			recount := r.lane.PendingEpochBump().Cause == Uncounted
			require.Equal(t, row.recount, recount)
			if row.recount {
				require.Zero(t, r.lane.Next(), "the lane sends although the records cannot be counted")
				return
			}
			r.take(50, 102, 103)
			r.ok(200)
			r.take(52, 104, 105)
			r.ok(202)
		})
	}
}

// A transaction marker uses an offset but no sequence number. The previous owner grouped the records after the marker
// into different batches, so the target's last record is in the middle of one of this lane's batches. That must not
// cause a producer epoch bump, which would fence every other owner.
func TestDifferentBatchBoundaryAfterAMarkerKeepsTheEpoch(t *testing.T) {
	t.Parallel()
	at := firstAt(100)
	at.Sequence = 50
	at.Opened = true
	at.TargetOffset = 100
	r := newRig(t, at, Plan{KeepAppendTime: true})
	r.respond(withBatchTimestamp(lastSequence(52), 1000))
	r.feed(106, batchSpec{base: 100, numbers: []int{100, 101}}, batchSpec{base: 103, numbers: []int{103, 104, 105}}) // offset 102 is the transaction marker
	q, _ := r.lane.NextQuery()
	require.Equal(t, offsets.QueryLog, q.Kind, "the lane counted without reading the target's log")
	r.lane.HandleQueryResult(logShows(52, 103), nil)
	r.take(53, 104, 105)
	r.ok(200)
	require.Equal(t, route.Offset(106), r.commit().SourceOffset)
}

// Scenario: four records are copied to the target. Compaction then removes two of them from the source, but keeps the
// fourth. The worker must treat the records after the fourth as new, and must not send any record twice.
func TestCountIsCorrectedFromTheTargetsLastRecord(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		left []batchSpec
	}{
		"in one batch":        {left: []batchSpec{{base: 100, numbers: []int{100, 103, 104, 105, 106, 107}, deltas: []int{0, 3, 4, 5, 6, 7}}}},
		"at a batch's end":    {left: []batchSpec{{base: 100, numbers: []int{100, 103}, deltas: []int{0, 3}}, {base: 104, numbers: []int{104, 105, 106, 107}}}},
		"in separate batches": {left: []batchSpec{{base: 100, numbers: []int{100}}, {base: 103, numbers: []int{103}}, {base: 104, numbers: []int{104}}, {base: 105, numbers: []int{105, 106, 107}}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			at := firstAt(100)
			at.Sequence = 100
			at.Opened = true
			at.TargetOffset = 100
			r := newRig(t, at, Plan{KeepAppendTime: true})
			r.respond(lastSequence(103))
			r.feed(108, row.left...)
			r.respond(logShows(103, 103))
			// The worker refetches the source records two times. The first time is after it has read the target's log.
			// The second is after it has corrected the number of records to skip.
			r.feed(108, row.left...)
			r.feed(108, row.left...)
			var got []int
			for seq := int32(104); r.lane.Next() > 0; {
				b := r.lane.Take()
				require.Equal(t, seq, b.BaseSequence())
				numbers := numbersOf(t, b)
				got, seq = append(got, numbers...), seq+int32(len(numbers))
				r.ok(route.Offset(100 + seq))
			}
			require.Equal(t, []int{104, 105, 106, 107}, got)
			require.Equal(t, route.Offset(108), r.commit().SourceOffset)
			recount := r.lane.PendingEpochBump().Cause == Uncounted
			require.False(t, recount)
		})
	}
}

func TestLaneWaitsForTheLastRecordToBeReplicated(t *testing.T) {
	t.Parallel()
	at := firstAt(100)
	at.Sequence = 50
	at.Opened = true
	at.TargetOffset = 100
	r := newRig(t, at, Plan{KeepAppendTime: true})
	r.respond(withBatchTimestamp(lastSequence(51), 1))
	r.feed(105, batchSpec{base: 100, numbers: []int{100}}, batchSpec{base: 103, numbers: []int{103, 104}})
	short := logShows(51, 0)
	short.First = -1
	for range takeover.MaxReadsIfTrimmed - 1 {
		r.respond(short)
		require.LessOrEqual(t, r.lane.Next(), 0, "the lane sends although the log does not show the target's last batch")
	}
	r.respond(logShows(51, 103))
	r.take(52, 104)
	r.ok(200)
}
