package controller

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// obeysStart reports whether a worker would apply route.start to a partition without a checkpoint.
func (r *rig) obeysStart(t *testing.T, topic string, p int32) bool {
	t.Helper()
	stored, err := r.checkpoints.Route(t.Context())
	require.NoError(t, err)
	return stored.InFirstDiscovery(part(topic, p))
}

func TestTopicsDiscoveredLaterAreCopiedFromTheirFirstRecord(t *testing.T) {
	for name, first := range map[string]map[string]int32{"one topic": {"orders": 2}, "no topic": {}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, discovering("orders"), "w1")
				r.source.counts, r.target.counts = first, map[string]int32{"orders": 2, "orders.eu": 1}
				require.NoError(t, newTerm(r.Controller, r.cluster).discover(t.Context()))
				existed := len(first) > 0

				r.source.counts = map[string]int32{"orders": 3, "orders.eu": 1}
				restarted := newTerm(r.Controller, r.cluster)
				require.NoError(t, restarted.discover(t.Context()))
				require.Contains(t, restarted.Topics(), "orders.eu")
				require.Equal(t, existed, r.obeysStart(t, "orders", 1))
				require.False(t, r.obeysStart(t, "orders", 2))
				require.False(t, r.obeysStart(t, "orders.eu", 0))
			})
		})
	}
}

func TestTopicCreatedDuringAnUpgradeIsCopiedFromItsFirstRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, discovering("orders"), "w1")
		r.source.counts = map[string]int32{"orders": 2, "orders.eu": 1, "bills": 1}
		r.target.counts = r.source.counts
		term := newTerm(r.Controller, r.cluster)
		require.NoError(t, term.Add(t.Context(), "orders", 1))
		require.NoError(t, term.Add(t.Context(), "bills", 1))
		r.checkpoints.set(part("orders", 0), 10)
		require.NoError(t, term.discover(t.Context()))
		require.False(t, r.obeysStart(t, "orders.eu", 0))
		require.False(t, r.obeysStart(t, "orders", 1))
		require.True(t, r.obeysStart(t, "bills", 0))
	})
}

func TestTopicsAddedThroughTheAPIObeyStart(t *testing.T) {
	for name, cfg := range map[string]Config{"without patterns": DefaultConfig(), "with patterns": discovering("orders")} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, cfg, "w1")
				term := newTerm(r.Controller, r.cluster)
				require.NoError(t, term.discover(t.Context()))
				r.source.counts = map[string]int32{"bills": 2, "orders": 1}
				require.NoError(t, term.Add(t.Context(), "bills", 2))
				require.NoError(t, term.Add(t.Context(), "orders", 1))
				require.True(t, r.obeysStart(t, "bills", 1))
				require.Equal(t, !term.discovers(), r.obeysStart(t, "orders", 0))
			})
		})
	}
}

func TestNoTopicIsAddedBeforeTheFirstDiscoveryIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, discovering("orders"), "w1")
		r.source.counts = map[string]int32{"orders": 1}
		r.target.counts = r.source.counts
		r.checkpoints.saveErr = errFake
		term := newTerm(r.Controller, r.cluster)
		require.ErrorIs(t, term.discover(t.Context()), errFake)
		require.Empty(t, term.Topics())
		r.checkpoints.saveErr = nil
		require.NoError(t, term.discover(t.Context()))
		require.Equal(t, []string{"orders"}, term.Topics())
	})
}
