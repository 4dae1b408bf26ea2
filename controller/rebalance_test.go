package controller

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/assign"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestRebalanceSummaryNamesWorkersAndReasons(t *testing.T) {
	t.Parallel()
	move := func(n int32, from, to string, why assign.Reason) assign.Move {
		return assign.Move{Partition: route.Partition{Topic: "orders", Partition: n}, From: from, To: to, Reason: why}
	}
	require.Empty(t, summary(nil))
	transcript := testkit.NewTranscript(t)
	transcript.Add("three moves", summary([]assign.Move{
		move(3, "", "w1", assign.New), move(1, "w2", "w1", assign.OwnerGone), move(2, "w2", "w1", assign.OwnerGone),
	}))
	var many []assign.Move
	for n := range int32(maxSummaryGroups + 2) {
		many = append(many, move(n, fmt.Sprintf("w%02d", n), "w1", assign.Drained))
	}
	transcript.Add("too many groups", summary(many))
}
