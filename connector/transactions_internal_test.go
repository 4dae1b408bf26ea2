package connector

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestOnlyALastStableOffsetThatDoesNotMoveIsStalled(t *testing.T) {
	t.Parallel()
	busy, hanging, idle := route.Partition{Topic: "busy"}, route.Partition{Topic: "hanging"}, route.Partition{Topic: "idle"}
	var transactions openTransactions
	start := time.Now()
	for second := range route.Offset(60) {
		idleEnd := route.Offset(7)
		if second >= 50 {
			idleEnd++ // the time without a transaction does not count
		}
		_, open := transactions.observe(map[route.Partition]route.Extent{
			busy: {LastStable: second, End: second + 5}, hanging: {LastStable: 100, End: 101 + second}, idle: {LastStable: 7, End: idleEnd},
		}, start.Add(time.Duration(second)*time.Second), 30*time.Second)
		require.False(t, open[busy].stalled)
		require.False(t, open[idle].stalled)
		require.Equal(t, second >= 30, open[hanging].stalled)
	}
}
