package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// compactedCheckpoint returns the checkpoint of a copy that has fetched a compacted range, with the runs that have not
// confirmed their stop.
func compactedCheckpoint(runs ...string) offsets.Checkpoint {
	at := sharedCheckpoint()
	at.Run = "own"
	at.Continuity.CompactedMs = 1
	for _, run := range runs {
		at.Owners = at.Owners.With(offsets.Owner{Run: run, ProducerID: at.ProducerID, ProducerEpoch: at.ProducerEpoch})
	}
	return at
}

func (r *rig) requireExclusiveEpochAt(source, target route.Offset) {
	r.t.Helper()
	require.Zero(r.t, r.lane.Next())
	bump := r.lane.PendingEpochBump()
	require.Equal(r.t, Compacted, bump.Cause)
	require.Equal(r.t, source, bump.At)
	stored := r.commit()
	require.Equal(r.t, source, stored.SourceOffset)
	require.Equal(r.t, target, stored.TargetOffset)
	require.Positive(r.t, stored.Continuity.CompactedMs)
}

func TestOnlyOwnerOfACompactedCopyKeepsItsEpoch(t *testing.T) {
	t.Parallel()
	r := newRig(t, compactedCheckpoint("own"), Plan{KeepAppendTime: true})
	r.respond(lastSequence(99))
	r.feed(103, batchAt(100, 3))
	r.take(100, 100, 101, 102)
	r.ok(100)
}

// The killed owner had other batch boundaries. A new epoch at the start of the batch would store records twice.
func TestNewEpochAfterACrashStartsAtTheFirstMissingRecord(t *testing.T) {
	t.Parallel()
	r := newRig(t, compactedCheckpoint("killed"), Plan{KeepAppendTime: true})
	stored := batchSpec{base: 100, numbers: numbers(100, 3), later: 100}
	r.finishTakeover(endsWith(stored), batchAt(100, 5), batchAt(105, 3))
	r.requireExclusiveEpochAt(103, 103)
	require.Equal(t, route.Offset(102), r.commit().Translate(102).Offset)
}

// Another owner may have joined the epoch, because the stored checkpoint showed no compacted range.
func TestFirstCompactedRangeEndsTheEpoch(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.lane.Extent(route.LogOffsets{LastStable: 9, End: 9, Compacted: true})
	r.feed(9, batchAt(6, 3))
	r.respond(lastSequence(1))
	r.requireExclusiveEpochAt(2, 2)
}

// The batches of a lane's own closed connection can arrive late too, after it has fetched their records again.
func TestFetchAfterALostRequestEndsTheEpoch(t *testing.T) {
	t.Parallel()
	r := newRig(t, compactedCheckpoint(), Plan{KeepAppendTime: true})
	r.respond(lastSequence(99))
	r.feed(103, batchAt(100, 3))
	for range 2 { // the lane frees its batches when the second attempt fails
		r.take(100, 100, 101, 102)
		r.after(time.Minute)
		r.fail(route.Ambiguous)
		r.respond(lastSequence(99))
	}
	r.feed(106, batchAt(103, 3))
	r.requireExclusiveEpochAt(100, 100)
}

// Markers do not fence a late batch, which would then take the offsets after the hole.
func TestNewEpochThatBeginsWithAHoleAsksForAFence(t *testing.T) {
	t.Parallel()
	for first, fills := range map[int]bool{100: false, 103: true} {
		at := compactedCheckpoint("killed")
		r := newRig(t, at, Plan{Align: true, KeepAppendTime: true})
		r.respond(scanned(99, 100))
		require.Zero(t, r.lane.Next())
		require.Zero(t, r.lane.PendingEpochBump().Cause, "no fetch has shown whether a hole follows")

		r.feed(route.Offset(first+3), batchAt(first, 3))
		if fills { // the killed owner's markers may be filling the hole
			require.Nil(t, r.lane.Take())
			require.Zero(t, r.lane.PendingEpochBump().Cause)
			r.respond(scanned(99, 100))
		}
		r.requireExclusiveEpochAt(100, 100)
		require.Equal(t, fills, r.lane.PendingEpochBump().Fills)
	}
}
