package mirror

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// The target can reject a partition's batches for hours, for example when it has too few replicas. Such a partition
// must free its memory for other partitions.
func TestLaneWithRejectedBatchesFreesItsMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.confirmFirst()
	batch := batchSpec{base: 2, numbers: []int{2, 3}, pad: 100_000}
	r.feed(4, batch)
	r.take(2, 2, 3)
	r.fail(route.Busy)
	require.NotZero(t, r.pool.Budget().Used(), "a short outage must not cause a refetch")
	r.after(time.Minute)
	r.respond(lastSequence(1))
	r.take(2, 2, 3)
	r.fail(route.Busy)
	require.Zero(t, r.pool.Budget().Used())
	r.respond(lastSequence(1))
	_, _, capacity := r.lane.Want()
	require.Equal(t, int32(minFetch), capacity)
	r.feed(4, batch)
	r.take(2, 2, 3)
	r.ok(2)
	_, _, capacity = r.lane.Want()
	require.Greater(t, capacity, int32(minFetch))
}
