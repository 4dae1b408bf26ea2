package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// fakeDivergenceError is a fetch error that reports a diverged source log (KIP-320).
type fakeDivergenceError struct {
	epoch int32
	end   route.Offset
}

func (fakeDivergenceError) Error() string { return "another log" }

func (p fakeDivergenceError) DivergingEpoch() (int32, route.Offset) { return p.epoch, p.end }

func diverges(err error) *route.PartitionError {
	f := partitionError(route.SourceChanged, codeDiverged)
	f.Err = err
	return f
}

func (r *rig) requireBump(cause Cause) EpochBump {
	r.t.Helper()
	a := r.lane.PendingEpochBump()
	require.Equal(r.t, cause, a.Cause)
	return a
}

func (r *rig) requireHalted(code status.Code, why string) {
	r.t.Helper()
	s := shown(r.lane)
	require.Equal(r.t, status.StateHalted, s.State)
	require.Equal(r.t, code, s.Halt().Code)
	require.Contains(r.t, s.Reason, why)
}

func truncatedTo(to route.Offset) *route.PartitionError {
	f := partitionError(route.SourceChanged, CodeOutOfRange)
	f.LogOffsets = route.LogOffsets{Start: to, LastStable: to + 10, End: to + 10}
	return f
}

// Records that were fetched before the deleted range are still sent. Nothing after that range is fetched until an
// operator acts.
func TestTruncatedSourceHaltsByPolicy(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{On: &Policies{Truncated: Halt}})
	r.confirmFirst()
	r.feed(3, batchSpec{base: 2, numbers: []int{2}})
	r.lane.Fail(0, truncatedTo(20))
	r.take(2, 2)
	r.ok(2)
	r.requireHalted(status.SourceTruncated, "the source deleted offsets 3 to 19 before they were copied")
	_, _, capacity := r.lane.Want()
	require.Zero(t, capacity)
	require.Equal(t, route.Offset(3), r.commit().SourceOffset)
	for range 2 { // periodic retries
		r.lane.Retry()
		require.Equal(t, status.StateHalted, shown(r.lane).State, "the lane appears recovered during the retry")
		at, generation, capacity := r.lane.Want()
		require.Positive(t, capacity)
		require.Equal(t, route.Offset(3), at.Offset)
		r.lane.Fail(generation, truncatedTo(25))
	}
	r.requireHalted(status.SourceTruncated, "3 to 24")
	require.Equal(t, 1, r.countEvents(events.SourceTruncated))
	require.Equal(t, 1, r.countEvents(events.PartitionHalted))
	require.Zero(t, r.countEvents(events.RangeSkipped))
	require.Zero(t, r.countEvents(events.PartitionRecovered))
	r.requireBump(0)
}

func TestSkippedRangeShowsInTheState(t *testing.T) {
	t.Parallel()
	for _, policy := range []Policy{Continue, Recopy} {
		r := newRig(t, firstAt(0), Plan{On: &Policies{Truncated: policy}})
		r.confirmFirst()
		r.lane.Fail(0, truncatedTo(20))
		r.restartAfterDeletedRange(2, 20)
		r.feed(21, batchSpec{base: 20, numbers: []int{20}})
		r.take(0, 20)
		r.ok(2)
		s := shown(r.lane)
		require.Equal(t, status.StateMirroring, s.State)
		require.Regexp(t, `\b2\b.*\b19\b.*source_truncated`, s.Reason)
	}
}

func TestDivergedSourceByPolicy(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		policy         Policy
		partitionError *route.PartitionError
		cause          Cause
		at             route.Offset
		why            string
	}{
		"halt":                      {Halt, diverges(fakeDivergenceError{0, 1}), 0, 0, "--to 1"},
		"halt, no offset known":     {Halt, diverges(errDisk), 0, 0, "--to earliest"},
		"continue":                  {Continue, diverges(fakeDivergenceError{0, 1}), Diverged, 1, "another log"},
		"continue, no offset known": {Continue, diverges(errDisk), 0, 0, "causeway partitions reset"},
		"recopy":                    {Recopy, diverges(errDisk), CopyAgain, 0, "disk on fire"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, firstAt(0), Plan{On: &Policies{Diverged: row.policy}})
			r.confirmFirst()
			r.lane.Fail(0, row.partitionError)
			r.requireHalted(status.SourceDiverged, row.why)
			a := r.requireBump(row.cause)
			require.Equal(t, row.at, a.At)
			if row.cause != 0 {
				require.Equal(t, int64(7), a.ProducerID)
			}
			require.Equal(t, 1, r.countEvents(events.SourceDiverged))
		})
	}
}

// Scenario: records were copied to the target past the checkpoint, and the source has since lost them. The
// route.on.diverged policy decides how the partition restarts.
func TestReplacedRecordsByPolicy(t *testing.T) {
	t.Parallel()
	for policy, cause := range map[Policy]Cause{Halt: 0, Continue: Uncounted, Recopy: CopyAgain} {
		at := firstAt(100)
		at.Sequence = 50
		at.Opened = true
		at.TargetOffset = 100
		at.LeaderEpoch = 3
		at.AckedAt = time.Unix(1_700_000_000, 0)
		r := newRig(t, at, Plan{On: &Policies{Diverged: policy}})
		r.epoch = 4
		reconcile := func(h offsets.QueryResult) {
			r.respond(h)
			r.feed(103, batchSpec{base: 100, numbers: []int{100}, epoch: 3}, batchSpec{base: 101, numbers: []int{201, 202}, epoch: 4})
		}
		reconcile(lastSequence(52))
		reconcile(logShows(52, 102))
		r.requireHalted(status.SourceDiverged, codeDiverged)
		r.requireBump(cause)
		r.lane.Retry()
		if cause != 0 {
			require.Zero(t, r.lane.Next(), "a retry cannot fix a diverged log")
		}
	}
}

// The source reports the end offset of the last common leader epoch. The records that were already fetched may have
// switched to a newer epoch before that offset. The logs then diverge at the switch, and resuming at the reported
// offset would lose records.
func TestLaneResumesAtTheDivergingOffset(t *testing.T) {
	t.Parallel()
	read := []batchSpec{{base: 10, numbers: []int{10, 11}, epoch: 3}, {base: 12, numbers: []int{12, 13}, epoch: 5}, {base: 14, numbers: []int{14}, epoch: 7}}
	for name, row := range map[string]struct {
		begun int32
		says  fakeDivergenceError
		at    route.Offset // the offset where the logs diverge; 0 if it cannot be determined
	}{
		"in the epoch that was read last":           {3, fakeDivergenceError{7, 14}, 14},
		"after the end of an earlier epoch":         {3, fakeDivergenceError{5, 20}, 14},
		"within an earlier epoch":                   {3, fakeDivergenceError{5, 13}, 13},
		"two epochs are gone":                       {3, fakeDivergenceError{3, 20}, 12},
		"all epochs that were read are gone":        {3, fakeDivergenceError{2, 11}, 0},
		"the start of the first epoch is unknown":   {-1, fakeDivergenceError{2, 11}, 0},
		"only the start of the next epoch is known": {-1, fakeDivergenceError{3, 20}, 12},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from := firstAt(10)
			from.LeaderEpoch = row.begun
			r := newRig(t, from, Plan{On: &Policies{Diverged: Continue}})
			r.respond(fresh)
			r.epoch = 7
			r.feed(15, read...)
			r.lane.Fail(0, diverges(row.says))
			if row.at == 0 {
				r.requireBump(0)
				r.requireHalted(status.SourceDiverged, "causeway partitions reset")
				return
			}
			require.Equal(t, row.at, r.requireBump(Diverged).At)
		})
	}
}

func TestLaneRemembersFewLeaderEpochs(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{On: &Policies{Diverged: Continue}})
	r.respond(fresh)
	for n := range 2 * maxLeaderEpochs {
		r.epoch = int32(n + 1)
		r.feed(route.Offset(n+1), batchSpec{base: route.Offset(n), numbers: []int{n}, epoch: r.epoch})
	}
	require.Len(t, r.lane.in.epochs, maxLeaderEpochs)
	require.Equal(t, route.NoOffset, r.lane.in.epochs[0].start, "older epochs are dropped")
	require.Equal(t, leaderEpoch{2 * maxLeaderEpochs, 2*maxLeaderEpochs - 1}, r.lane.in.epochs[maxLeaderEpochs-1])
}
