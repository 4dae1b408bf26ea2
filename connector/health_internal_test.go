package connector

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Regression test: if the target keeps rejecting the requests for most partitions, the route must be reported as
// degraded. Showing the errors only in the partition list is not enough.
func TestPartitionsWithoutProgressDegradeTheRoute(t *testing.T) {
	t.Parallel()
	c, _ := withLanes(t, 3)
	fail := func(topic string) {
		lane := c.parts[route.Partition{Topic: topic}].lane
		for range 3 {
			require.Eventually(t, func() bool {
				q, _ := lane.NextQuery()
				return q.Kind != offsets.NoQuery
			}, 10*time.Second, time.Millisecond)
			lane.HandleQueryResult(offsets.QueryResult{}, &route.PartitionError{Class: route.Moved, Code: "NOT_LEADER", Err: errors.New("never")}) //nolint:err113 // any reason
		}
	}
	now := time.Now()
	fail("t2")
	fail("t1")
	require.Empty(t, c.progressProblemLocked(now), "the partitions may still recover")
	require.Empty(t, c.progressProblemLocked(now.Add(c.cfg.Timers.NoProgressAfter-time.Second)))
	require.Contains(t, c.progressProblemLocked(now.Add(c.cfg.Timers.NoProgressAfter)), "2 partitions are not making progress, including t1-0: NOT_LEADER")
	lane := c.parts[route.Partition{Topic: "t1"}].lane
	require.Eventually(t, func() bool {
		q, _ := lane.NextQuery()
		return q.Kind != offsets.NoQuery
	}, 10*time.Second, time.Millisecond)
	lane.HandleQueryResult(offsets.QueryResult{Known: true, Last: 4, First: -1, Timestamp: -1, End: 5}, nil)
	lane.Extent(route.LogOffsets{LastStable: 5, End: 5}) // a lane is not mirroring until the source has responded
	require.Contains(t, c.progressProblemLocked(now.Add(c.cfg.Timers.NoProgressAfter)), "partition t2-0 is not making progress")
}

// Regression test: a worker that takes over a partition may need time to read a long log, or to check again for
// suspected data loss. The route must not be reported as degraded during that time.
func TestSlowTakeoverHasMoreTime(t *testing.T) {
	t.Parallel()
	c, _ := withLanes(t, 1)
	lane := c.parts[route.Partition{Topic: "t0"}].lane
	for range 3 {
		require.Eventually(t, func() bool {
			q, _ := lane.NextQuery()
			return q.Kind != offsets.NoQuery
		}, 10*time.Second, time.Millisecond)
		lane.HandleQueryResult(offsets.QueryResult{Known: true, Epoch: 99}, nil)
	}
	now := time.Now()
	require.Empty(t, c.progressProblemLocked(now))
	require.Empty(t, c.progressProblemLocked(now.Add(time.Minute)))
	require.Contains(t, c.progressProblemLocked(now.Add(2*time.Minute)), "epoch 99")
}
