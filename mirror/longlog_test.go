package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror/takeover"
	"github.com/causeway-mirror/causeway/offsets"
)

// The worker makes a limited number of attempts to find the producer's last batch in the target's log. Reading a long
// log takes many queries, and all of them must count as one attempt. The other attempts are still needed, because the
// batch may be waiting for replication.
func TestLongLogReadDoesNotCountTowardsTheReadLimit(t *testing.T) {
	t.Parallel()
	at := firstAt(2)
	at.Sequence = 2
	r := newRig(t, at, Plan{IDExpiration: 24 * time.Hour})
	r.feed(7, batchSpec{base: 2, numbers: []int{2, 3, 4}}, batchSpec{base: 5, numbers: []int{5, 6}})
	r.respond(lastSequence(4))
	for range 2 * takeover.MaxReadsIfTrimmed {
		r.after(time.Second)
		require.Equal(t, offsets.QueryLog, queryKind(r))
		r.lane.HandleQueryResult(offsets.QueryResult{}, partitionError(route.Busy, takeover.CodeLogLong))
	}
	require.Contains(t, r.lane.Status().LastError, takeover.CodeLogLong)
	unseen := lastSequence(4)
	unseen.Read, unseen.First = true, -1
	r.after(time.Second)
	require.Equal(t, offsets.QueryLog, queryKind(r))
	r.lane.HandleQueryResult(unseen, nil)
	require.NotEqual(t, takeover.Reconciling, r.lane.out.takeover.State(), "the lane trusted a batch that is not replicated")
	require.Zero(t, max(r.lane.Next(), 0))
	r.after(time.Second)
	require.Equal(t, offsets.QueryLog, queryKind(r))
}

// A batch that the target's retention has deleted never appears in the log, so the lane must stop waiting for it.
func TestLogThatHasLostOurLastBatchIsNotReadForEver(t *testing.T) {
	t.Parallel()
	at := firstAt(2)
	at.Sequence = 2
	r := newRig(t, at, Plan{IDExpiration: 24 * time.Hour})
	r.feed(7, batchSpec{base: 2, numbers: []int{2, 3, 4}}, batchSpec{base: 5, numbers: []int{5, 6}})
	gone := lastSequence(4)
	gone.Read = true
	gone.First = -1
	gone.Start = 5
	r.respond(lastSequence(4))
	reads := 0
	for ; r.lane.Next() < 0 && reads < 3*takeover.MaxReadsIfTrimmed; reads++ {
		r.after(time.Minute)
		require.Equal(t, offsets.QueryLog, queryKind(r))
		r.lane.HandleQueryResult(gone, nil)
	}
	require.InDelta(t, takeover.MaxReadsIfTrimmed, reads, 2)
	require.Equal(t, Uncounted, r.lane.PendingEpochBump().Cause, "the records cannot be compared, so a new epoch must begin")
}

// An earlier release could reuse a producer epoch after a checkpoint restore and an offset reset. The target then has
// old batches with the current epoch, at offsets before the checkpoint. The lane must not use the sequence numbers of
// those old batches to skip source records.
func TestReusedEpochHaltsInsteadOfSkippingRecords(t *testing.T) {
	t.Parallel()
	at := firstAt(2)
	at.TargetOffset = 1000
	r := newRig(t, at, Plan{})
	r.feed(7, batchSpec{base: 2, numbers: []int{2, 3, 4}}, batchSpec{base: 5, numbers: []int{5, 6}})
	before := lastSequence(2)
	before.Read, before.First = true, -1
	r.respond(lastSequence(2))
	for range takeover.MaxReads {
		r.respond(before)
	}
	require.Equal(t, status.StateHalted, shown(r.lane).State)
	require.Equal(t, route.Offset(2), r.lane.Status().Acked)
	require.Zero(t, r.lane.Next())
}
