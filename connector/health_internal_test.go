package connector

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Sixteen of seventeen partitions were refused by their target without end. The list of partitions said so, and nothing else did.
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
			lane.HandleQueryResult(offsets.QueryResult{}, &route.Fault{Class: route.Moved, Code: "NOT_LEADER", Err: errors.New("never")}) //nolint:err113 // any reason
		}
	}
	now := time.Now()
	fail("t2")
	fail("t1")
	require.Empty(t, c.progressProblemLocked(now), "it may yet go well")
	require.Empty(t, c.progressProblemLocked(now.Add(c.cfg.Timers.NoProgressAfter-time.Second)))
	require.Contains(t, c.progressProblemLocked(now.Add(c.cfg.Timers.NoProgressAfter)), "2 partitions make no progress, such as t1-0: NOT_LEADER")
	lane := c.parts[route.Partition{Topic: "t1"}].lane
	require.Eventually(t, func() bool {
		q, _ := lane.NextQuery()
		return q.Kind != offsets.NoQuery
	}, 10*time.Second, time.Millisecond)
	lane.HandleQueryResult(offsets.QueryResult{Known: true, Last: 4, First: -1, Timestamp: -1, End: 5}, nil)
	lane.Extent(route.Extent{LastStable: 5, End: 5}) // nobody mirrors before the source has answered
	require.Contains(t, c.progressProblemLocked(now.Add(c.cfg.Timers.NoProgressAfter)), "1 partitions make no progress, such as t2-0")
}

// A lane that reads a long log, or doubts what it hears, is at work: the route was called degraded for it, and recovered when the lane halted.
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
