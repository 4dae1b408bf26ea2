package mirror

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Regression test: with read_uncommitted, records after the start of an open transaction must count as lag.
func TestOpenTransactionsCountAsLagWithReadUncommitted(t *testing.T) {
	t.Parallel()
	for uncommitted, lag := range map[bool]int64{false: 0, true: 7} {
		r := newRig(t, firstAt(0), Plan{})
		r.lane.stream.cfg.ReadUncommitted = uncommitted
		r.lane = r.mirror.Add(r.lane.plan, firstAt(0), r.lane.wake) // a lane reads the setting when it starts
		r.confirmFirst()
		r.lane.Extent(route.LogOffsets{Start: 0, LastStable: 2, End: 9})
		require.Equal(t, lag, r.lane.Status().LagRecords)
	}
}
