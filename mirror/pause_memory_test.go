package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Regression test: pausing a topic with a backlog must free its buffered batches, so that the worker's other topics can
// use the memory.
func TestPausedLaneFreesItsMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	r.feed(5, batchSpec{base: 2, numbers: []int{2}, pad: 1 << 20}, batchSpec{base: 3, numbers: []int{3}, pad: 1 << 20}, batchSpec{base: 4, numbers: []int{4}})
	r.take(2, 2)
	r.lane.Pause(true)
	require.NotZero(t, r.pool.Budget().Used(), "a batch in flight must stay in memory")
	r.ok(2)
	require.Zero(t, r.pool.Budget().Used(), "a paused lane must free its memory")
	require.EqualValues(t, 3, r.commit().SourceOffset)

	r.lane.Pause(false)
	r.respond(lastSequence(2))
	at, _, capacity := r.lane.Want()
	require.EqualValues(t, 3, at.Offset, "the lane refetches from its checkpoint")
	require.Positive(t, capacity)
	r.feed(5, batchSpec{base: 3, numbers: []int{3}}, batchSpec{base: 4, numbers: []int{4}})
	r.take(3, 3)
	r.ok(3)
	r.take(4, 4)
	r.ok(4)
	require.Equal(t, route.Offset(5), r.commit().SourceOffset)
}

// A paused partition must free its queued batches even if no batch is in flight. It must also free batches that are
// fetched after the pause has started.
func TestPausedLaneFreesUnsentBatchesImmediately(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	_, generation, _ := r.lane.Want()
	r.feedTo(generation, 3, batchSpec{base: 0, numbers: []int{0}}, batchSpec{base: 1, numbers: []int{1}}, batchSpec{base: 2, numbers: []int{2}})
	require.NotZero(t, r.pool.Budget().Used())
	r.lane.Pause(true)
	require.Zero(t, r.pool.Budget().Used())
	r.feedTo(generation, 3, batchSpec{base: 0, numbers: []int{0}})
	require.Zero(t, r.pool.Budget().Used(), "a fetch response that was in transit is dropped")
}
