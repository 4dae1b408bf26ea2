package mirror

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// coordinatorEpoch returns the coordinator epoch of a replica's last marker.
func (r *replica) coordinatorEpoch() int32 {
	for _, s := range slices.Backward(r.log) {
		if s.markers.Count > 0 {
			return s.markers.CoordinatorEpoch
		}
	}
	return 0
}

// writeMarkers handles a WriteTxnMarkers request as a leader does.
func (c *cluster) writeMarkers(r *replica, q *request) {
	count := q.markers.Count
	switch {
	case q.markers.CoordinatorEpoch < r.coordinatorEpoch():
		c.respond(q, route.NoOffset, partitionError(route.Ambiguous, "TRANSACTION_COORDINATOR_FENCED"))
		return
	case c.markerFault():
		c.respond(q, route.NoOffset, partitionError([]route.ErrorClass{route.Rejected, route.Busy, route.Ambiguous}[c.rng.IntN(3)], "REFUSED"))
		return
	}
	if c.markerFault() { // the response hides a failed marker, or a late marker has been appended too
		count = max(1, count+c.rng.IntN(5)-2)
	}
	for range count {
		r.log = append(r.log, &stored{id: q.markers.ProducerID, epoch: q.epoch, markers: q.markers, at: c.now(), base: r.end()})
	}
	c.wait(r, q, r.log[len(r.log)-1])
}

// shiftedRecords returns the source offsets before a checkpoint whose records have other offsets on the target. It verifies
// that the checkpoint reports exactly those records.
func (w *world) shiftedRecords(c offsets.Checkpoint) (shifted []route.Offset) {
	targets, reported := map[int]route.Offset{}, c.Shifted(0)
	for _, s := range w.target.leader.log[:w.target.committed] {
		for i, n := range s.numbers {
			if _, again := targets[n]; !again || s.base < c.TargetOffset { // a newer epoch can copy a record again
				targets[n] = s.base + route.Offset(i)
			}
		}
	}
	for _, s := range w.source[w.gone:] {
		for i, n := range s.batchSpec.numbers {
			source := s.batchSpec.base + route.Offset(i)
			target, stored := targets[n]
			k := slices.IndexFunc(reported, func(r route.Shift) bool { return r.From <= source && source < r.To })
			switch {
			case !stored || source >= c.SourceOffset:
			case target != source && k < 0, target == source && k >= 0 && !reported[k].Inexact:
				broken("source offset %d is target offset %d, but the checkpoint (%d, %d) reports %v", source, target, c.SourceOffset, c.TargetOffset, reported)
			case target != source:
				shifted = append(shifted, source)
			}
		}
	}
	return shifted
}

// shiftedRuns simulates some seeds, and returns those in which a record got another offset.
func shiftedRuns(t *testing.T, v variant, seeds uint64) (shifted []uint64) {
	t.Helper()
	for seed := range seeds {
		require.NoError(t, catchViolation(func() {
			w := newWorld(t, seed, v)
			w.simulate()
			if c := w.store.now; len(w.shiftedRecords(c)) > 0 {
				shifted = append(shifted, seed)
			} else if v.soleWriter && !v.markerFaults && !v.bumpsEpoch() && !c.Identical() {
				broken("all offsets are identical, but the checkpoint (%d, %d) reports %v", c.SourceOffset, c.TargetOffset, c.Shifted(0))
			}
		}), "seed %d", seed)
	}
	t.Logf("%d of %d runs have records with other offsets: %v", len(shifted), seeds, shifted[:min(len(shifted), 10)])
	return shifted
}

// Each run has dozens of kills, pauses, lost responses and elections.
func TestOffsetsStayIdenticalThroughFaults(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	for name, v := range map[string]variant{"merged batches": {merges: true}, "skipped records": {rejections: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v.aligned = true
			v.soleWriter = true
			v.oneOwner = true
			seeds := seedCount(40, 1000)
			require.LessOrEqual(t, len(shiftedRuns(t, v, seeds)), int(seeds/100)) // ADR 40 lists the races that remain
		})
	}
}

// Two or three owners run at all times. The model's clock jumps by seconds, so their waits often end together.
func TestCompetingOwnersRarelyChangeOffsets(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	seeds := seedCount(60, 1000)
	require.LessOrEqual(t, len(shiftedRuns(t, variant{aligned: true, soleWriter: true}, seeds)), int(seeds/10))
}

func TestMarkersNeverCostARecord(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	for name, v := range map[string]variant{
		"refused, lost and surplus markers": {soleWriter: true, markerFaults: true},
		"another producer":                  {markerFaults: true},
		"deleted source records":            {markerFaults: true, truncates: true},
		"duplicates are not recognizable":   {soleWriter: true, hideDuplicates: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v.aligned = true
			require.True(t, len(shiftedRuns(t, v, seedCount(24, 1000))) > 0 || v.truncates, "the scenario never changed an offset")
		})
	}
}
