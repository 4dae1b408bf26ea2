package zookeeper

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Regression test: partitions moved although Helix was in maintenance mode.
func TestNothingMovesInHelixMaintenanceMode(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	term := r.start(t)
	r.join(t, "w_1")
	testkit.AwaitTrue(t, func() bool { return term.State().Workers["w_1"].Live })
	require.NoError(t, term.Topics.Add(t.Context(), "orders", 4))
	online(t, term, 4)
	node := r.cluster.Root() + "/CONTROLLER/MAINTENANCE"
	require.NoError(t, r.session.Create(t.Context(), node, []byte(`{"id":"maintenance"}`)))
	balancing := term.Rebalancer.Balancing
	testkit.AwaitTrue(t, func() bool { return !balancing() })
	r.join(t, "w_2")
	testkit.AwaitTrue(t, func() bool { return term.State().Workers["w_2"].Live })
	moved, err := term.Rebalancer.Rebalance(t.Context())
	require.NoError(t, err)
	require.Zero(t, moved)
	require.NoError(t, r.session.Delete(t.Context(), node, -1))
	testkit.AwaitTrue(t, balancing)
	testkit.AwaitTrue(t, func() bool {
		_, err := term.Rebalancer.Rebalance(t.Context()) // the rebalance may already have happened automatically
		return err == nil && owned(term, "w_2") == 2
	})
}

// owned counts the partitions of the topic "orders" that are assigned to a worker.
func owned(term *controller.Term, worker string) (n int) {
	for p := range int32(4) {
		if term.State().Topics["orders"].Owner(p) == worker {
			n++
		}
	}
	return n
}
