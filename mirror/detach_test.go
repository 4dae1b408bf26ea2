package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// A partition that waits for its target references small parts of many fetch responses. It must not keep the whole
// responses in memory.
func TestWaitingLaneReleasesSharedFetchBuffers(t *testing.T) {
	t.Parallel()
	r := newRig(t, firstAt(0), Plan{})
	r.respond(fresh)
	const response = 1 << 20 // only one record of this fetch response belongs to the partition under test
	for i := range 12 {
		m := batchSpec{base: route.Offset(i), numbers: []int{i}}
		s := r.pool.Get(response, 0)
		n := copy(s.Bytes(), m.bytes())
		_, generation, _ := r.lane.Want()
		at := route.Offset(i + 1)
		r.lane.Append(generation, s, []batch.Batch{batch.Batch(s.Bytes()[:n:n])}, route.Position{Offset: at, LeaderEpoch: -1}, route.LogOffsets{LastStable: at, End: at})
		s.Release()
		r.handle()
		if i == 0 {
			r.take(0, 0) // the response is delayed
		}
	}
	used := r.pool.Budget().Used()
	r.ok(0)
	require.Less(t, used, int64(2*response), "12 small batches keep 12 whole fetch responses in memory")
}
