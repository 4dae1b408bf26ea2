package mirror

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// fakeLoopFilter is a LoopFilter that the test controls.
type fakeLoopFilter struct {
	mirrors   map[int64]bool // whether each known producer ID belongs to a mirror
	requested []int64
	pending   []func()
}

func (s *fakeLoopFilter) Copies(id int64) (copies, known bool) {
	if id < 0 {
		return false, true
	}
	copies, known = s.mirrors[id]
	return copies, known
}

func (s *fakeLoopFilter) Ask(ids []int64, done func()) {
	s.requested, s.pending = append(s.requested, ids...), append(s.pending, done)
}

// learn completes the pending producer ID lookups.
func (s *fakeLoopFilter) learn(mirrors map[int64]bool) {
	pending := s.pending
	s.mirrors = mirrors
	s.requested = nil
	s.pending = nil
	for _, done := range pending {
		done()
	}
}

const (
	ours   = 8 // producer ID of a route that copies the topic from the target
	theirs = 9 // producer ID of an application
)

// Batches that another route has written to the source are skipped, at any position in the log. Skipping them advances
// the source offset, but not the producer sequence number.
func TestBatchesCopiedByAnotherRouteAreSkipped(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{LoopFilter: &fakeLoopFilter{mirrors: map[int64]bool{ours: true, theirs: false}}})
	r.respond(fresh)
	r.feed(8, batchSpec{base: 0, numbers: []int{0, 1}, producer: ours}, batchSpec{base: 2, numbers: []int{2, 3}, producer: theirs},
		batchSpec{base: 4, numbers: []int{4}, producer: ours}, batchSpec{base: 5, numbers: []int{5}}, batchSpec{base: 6, numbers: []int{6, 7}, producer: ours})
	r.take(0, 2, 3)
	r.ok(0)
	r.take(2, 5)
	r.ok(2)
	at := r.commit()
	require.Equal(t, []int64{8, 3}, []int64{int64(at.SourceOffset), int64(at.Sequence)})
	r.feed(9, batchSpec{base: 8, numbers: []int{8}, producer: ours})
	require.EqualValues(t, 9, r.commit().SourceOffset, "skipped batches are not lag")
	require.Zero(t, r.lane.Status().LagRecords)
	require.NoError(t, testutil.GatherAndCompare(r.reg, strings.NewReader(`
# HELP causeway_returned_records_total Records dropped because they came from the target, counted at every fetch.
# TYPE causeway_returned_records_total counter
causeway_returned_records_total{route="@a@b@1",topic="t"} 6
`), "causeway_returned_records_total"))
}

// No batch of a fetch response is forwarded until all producer IDs in the response have been looked up. Batches that
// are not prepared for sending yet are fetched again, and batches in flight are not affected.
func TestUnknownIDHoldsTheLaneUntilItIsLookedUp(t *testing.T) {
	t.Parallel()
	s := &fakeLoopFilter{}
	r := newRig(t, firstAt(0), Plan{LoopFilter: s})
	r.confirmFirst()
	_, before, _ := r.lane.Want()
	response := []batchSpec{{base: 2, numbers: []int{2}}, {base: 3, numbers: []int{3}, producer: ours}, {base: 4, numbers: []int{4}, producer: theirs}}
	r.feed(5, response...)
	require.Equal(t, []int64{ours, theirs}, s.requested)
	require.Zero(t, r.lane.Next(), "a batch was forwarded before the lookup finished")
	at, generation, capacity := r.lane.Want()
	require.Zero(t, capacity, "the lane fetches during the lookup")
	require.EqualValues(t, 2, at.Offset)
	require.NotEqual(t, before, generation, "the generation must change, so that the caller sees that the batches were dropped")
	require.Equal(t, status.StateMirroring, shown(r.lane).State)
	r.after(loopLookupTimeout + time.Second)
	require.Equal(t, status.StateDegraded, shown(r.lane).State)
	require.True(t, status.Has(shown(r.lane).Conditions, status.SourceFailing))

	woken := r.sources
	s.learn(map[int64]bool{ours: true, theirs: false})
	require.Greater(t, r.sources, woken)
	require.Equal(t, status.StateMirroring, shown(r.lane).State)
	r.feedTo(before, 5, response...) // a late response to a fetch that was sent before the position was reset
	require.Zero(t, r.lane.Next())
	r.feed(5, response...)
	r.take(2, 2)
	r.take(3, 4)
	r.ok(2)
	r.ok(3)
	require.Equal(t, route.Offset(5), r.commit().SourceOffset)
}

// Regression test: if the metadata for replication loop detection cannot be read from the source, nothing is copied.
// The status must show this promptly. It used to show the problem only after 104 s.
func TestLaneIsFailingWhenTheLoopLookupTimesOut(t *testing.T) {
	t.Parallel()
	s := &fakeLoopFilter{}
	r := newRig(t, firstAt(0), Plan{LoopFilter: s})
	r.confirmFirst()
	r.feed(3, batchSpec{base: 2, numbers: []int{2}, producer: theirs})
	require.False(t, status.Has(r.lane.Status().Conditions, status.SourceFailing), "the lookup may still finish")
	r.after(loopLookupTimeout + time.Second)
	require.True(t, status.Has(r.lane.Status().Conditions, status.SourceFailing))
	s.learn(map[int64]bool{theirs: false})
	require.False(t, status.Has(r.lane.Status().Conditions, status.SourceFailing))
}
