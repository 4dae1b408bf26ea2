package connector

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Regression test: the target kept rejecting the requests of most partitions. The errors appeared only in the partition
// list, and the route was not reported as degraded.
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

// A takeover is not failing while it reads a long log, or while it waits to check again for suspected data loss. Such a
// takeover used to degrade the route, which was then reported as recovered when the partition halted.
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
