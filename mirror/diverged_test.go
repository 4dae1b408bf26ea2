package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// The process crashed after it had copied four records past the checkpoint. Before the restart, an unclean leader
// election removed two of these records from the source, and the new leader wrote different records at the same
// offsets. Skipping four source records as already copied would lose the two new records.
func TestRecordsOfANewLeaderAreNotCountedAsStored(t *testing.T) {
	t.Parallel()
	grown := []batchSpec{
		{base: 100, numbers: []int{100, 101}, epoch: 3}, {base: 102, numbers: []int{202, 203}, epoch: 4}, {base: 104, numbers: []int{204}, epoch: 4},
	}
	same := []batchSpec{
		{base: 100, numbers: []int{100, 101}, epoch: 3}, {base: 102, numbers: []int{102, 103}, epoch: 4}, {base: 104, numbers: []int{204}, epoch: 4},
	}
	for name, row := range map[string]struct {
		source       []batchSpec
		result       offsets.QueryResult // the result of reading the target's log
		noRead       bool
		diverged     bool
		unverifiable bool
	}{
		"source truncated": {source: grown, result: logShows(53, 103), diverged: true},
		"source truncated, no READ ACL on the target":    {source: grown, result: withBatchTimestamp(lastSequence(53), 999), noRead: true, unverifiable: true},
		"leader changed without loss":                    {source: same, result: logShows(53, 103)},
		"leader changed, no READ ACL on the target":      {source: same, result: withBatchTimestamp(lastSequence(53), 1000), noRead: true, unverifiable: true},
		"leader changed, record compacted on the target": {source: same, result: withBatchTimestamp(logShows(53, 0), 1000), unverifiable: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			at := firstAt(100)
			at.Sequence = 50
			at.Opened = true
			at.TargetOffset = 100
			at.LeaderEpoch = 3
			r := newRig(t, at, Plan{KeepAppendTime: true})
			r.epoch = 4
			reconcile := func() {
				r.respond(withBatchTimestamp(lastSequence(53), row.result.Timestamp))
				r.feed(105, row.source...)
				if row.noRead {
					_, _ = r.lane.NextQuery()
					r.lane.HandleQueryResult(offsets.QueryResult{}, partitionError(route.Rejected, "TOPIC_AUTHORIZATION_FAILED"))
				}
				r.respond(row.result)
				if _, _, capacity := r.lane.Want(); capacity > 0 {
					r.feed(105, row.source...) // the records are fetched from the source again, because their buffers were already freed
				}
			}
			reconcile()
			if row.unverifiable {
				require.Equal(t, Uncounted, r.lane.PendingEpochBump().Cause)
				require.Equal(t, route.Offset(100), r.lane.Status().Acked)
				require.Zero(t, r.lane.Next())
				return
			}
			if !row.diverged {
				r.take(54, 204)
				r.ok(104)
				require.Equal(t, route.Offset(105), r.commit().SourceOffset)
				require.Zero(t, r.countEvents(events.SourceDiverged))
				return
			}
			s := shown(r.lane)
			require.Equal(t, status.StateHalted, s.State)
			require.Contains(t, s.Reason, codeDiverged)
			require.Equal(t, route.Offset(100), s.Acked)
			require.Zero(t, r.lane.Next(), "the lane sends although the target has diverged from the source")
			require.Equal(t, 1, r.countEvents(events.SourceDiverged))
			require.Equal(t, 1, r.countEvents(events.PartitionHalted))
			if !row.noRead {
				r.lane.Retry()
				reconcile()
				require.Equal(t, status.StateHalted, shown(r.lane).State)
				require.Equal(t, 1, r.countEvents(events.SourceDiverged), "the event is emitted once, not at each retry")
			}
		})
	}
}

func TestCountIsTrustedForDenseOffsetsInOneLeaderEpoch(t *testing.T) {
	t.Parallel()
	at := firstAt(100)
	at.Sequence = 50
	at.Opened = true
	at.TargetOffset = 100
	at.LeaderEpoch = 3
	r := newRig(t, at, Plan{KeepAppendTime: true})
	r.respond(offsets.QueryResult{Known: true, Last: 53, First: -1, Timestamp: 1, End: 1000})
	r.feed(106, batchSpec{base: 100, numbers: []int{100, 101}, epoch: 3}, batchSpec{base: 102, numbers: []int{102, 103}, epoch: 3}, batchSpec{base: 104, numbers: []int{204, 205}, epoch: 4})
	r.take(54, 204, 205)
	r.ok(200)
	require.Equal(t, route.Offset(106), r.commit().SourceOffset)
}
