package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// The previous owner's last batch is merged from many fetches. The new owner keeps its records, to resend the batch.
func TestTakeoverDoesNotStallIfTheTargetsLastBatchExceedsTheBuffer(t *testing.T) {
	t.Parallel()
	const records, perFetch = 300, 60
	for name, limit := range map[string]func(*rig){
		"rate limit":        func(r *rig) { r.mirror.SetLimits(Limits{BytesPerSecond: 100 << 10}) },
		"number of batches": func(r *rig) { r.lane.stream.cfg.LaneBatches = 2 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, firstAt(0), Plan{Merge: testMergeBytes})
			limit(r)
			stored := logShows(records-1, 0)
			stored.First, stored.LastRecord = 0, offsets.RecordMark{Digest: 1}
			r.respond(stored)
			for at := 0; at < records-perFetch; at += perFetch {
				r.feed(route.Offset(at+perFetch), singles(at, at+perFetch, 1000)...)
				r.after(lateWriteWindow) // refills the rate limit
				_, _, capacity := r.lane.Want()
				require.Positive(t, capacity, "stalled at offset %d", at+perFetch)
			}
		})
	}
}

// Offset 2 is a transaction marker, and the source's leader changes at offset 3.
func TestSplitOfMergedBatchesKeepsOffsetAndLeaderEpochConsistent(t *testing.T) {
	t.Parallel()
	in := singles(0, 4, 100)
	in[3].epoch = 1
	r := newRig(t, firstAt(0), Plan{Merge: testMergeBytes, MaxBatchBytes: batch.HeaderSize + 300})
	r.epoch = 1
	r.respond(fresh)
	r.feed(4, in[0], in[1], in[3])
	r.take(0, 0, 1)
	r.ok(0)
	c := r.commit()
	require.Equal(t, route.Offset(2), c.SourceOffset)
	require.Zero(t, c.LeaderEpoch)
}

// Before Kafka 2.4, a compacted topic rejects a record without a key with CORRUPT_MESSAGE.
func TestRecordsBeforeAnInvalidRecordReachAnOldTarget(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{Merge: testMergeBytes})
	r.respond(fresh)
	r.feed(3, singles(0, 3, 0)...)
	r.take(0, 0, 1, 2)
	r.lane.HandleResponse(route.NoOffset, partitionError(route.Corrupt, "CORRUPT_MESSAGE"))
	require.NotEqual(t, status.StateHalted, shown(r.lane).State)
	r.respond(fresh)
	r.feed(3, singles(0, 3, 0)...)
	r.take(0, 0)
	r.ok(0)
}
