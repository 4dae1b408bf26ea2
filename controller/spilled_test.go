package controller

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Regression test: a partition must not move while its owner is live and has spilled records on disk, because the
// source may already have deleted those records.
func TestPartitionsWithSpilledRecordsDoNotMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultConfig(), "w1", "w2")
		liveness := &fakeLiveness{}
		r.Controller.deps.Liveness = liveness
		term := r.lead(t)
		require.NoError(t, term.Topics.Add(t.Context(), "orders", 8))
		mine := []route.Partition{}
		for n := range int32(8) {
			p := part("orders", n)
			if r.cluster.State().Topics["orders"].Owner(n) == "w1" {
				mine = append(mine, p)
			}
		}
		require.Len(t, mine, 4)
		liveness.spill("w1", mine[:3]...)
		require.NoError(t, term.Workers.Drain(t.Context(), "w1", true))
		pass(5 * time.Minute)
		require.Equal(t, map[string]int{"w1": 3, "w2": 5}, r.cluster.owners(), "a draining worker first produces its spilled records")
		require.ErrorContains(t, term.Workers.Move(t.Context(), mine[0], "w2"), "spilled")
		liveness.spill("w1", mine[0])
		pass(5 * time.Minute)
		require.Equal(t, map[string]int{"w1": 1, "w2": 7}, r.cluster.owners())
		r.cluster.live("w1", false)
		pass(5 * time.Minute)
		require.Equal(t, map[string]int{"w2": 8}, r.cluster.owners(), "partitions do not wait for the spilled records of a dead worker")
	})
}
