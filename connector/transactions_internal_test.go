package connector

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestOnlyALastStableOffsetThatDoesNotMoveIsStalled(t *testing.T) {
	t.Parallel()
	busy := route.Partition{Topic: "busy"}
	hanging := route.Partition{Topic: "hanging"}
	quiet := route.Partition{Topic: "idle"}
	transactions := idle(t, io.Discard).transactions
	start := time.Now()
	for second := range route.Offset(60) {
		idleEnd := route.Offset(7)
		if second >= 50 {
			idleEnd++ // time without an open transaction does not count towards the stall timeout
		}
		transactions.update(map[route.Partition]route.LogOffsets{
			busy: {LastStable: second, End: second + 5}, hanging: {LastStable: 100, End: 101 + second}, quiet: {LastStable: 7, End: idleEnd},
		}, start.Add(time.Duration(second)*time.Second))
		open := transactions.all()
		require.Empty(t, open[busy].risk)
		require.Empty(t, open[quiet].risk)
		require.Equal(t, second >= 30, open[hanging].risk != "")
	}
}
