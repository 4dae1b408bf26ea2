package cutover

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/cutover/history"
	"github.com/causeway-mirror/causeway/internal/status"
)

// The plan would stay in the state, and would delete the topic when a later failback creates the direction again.
func TestRemovedDirectionStartsNoPlan(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 0, 1), newCluster(t, 0, 1)) // its catalog lacks the reverse direction
	ctx, stop := context.WithCancel(t.Context())
	defer p.start(ctx).Wait()
	defer stop()
	reverse := p.reverse.manager.loaded()
	returned := history.Change{
		Patterns: history.PatternsOpposite,
		Promoted: map[string]*history.Promotion{"orders": {Target: "orders", Recorded: true, Failback: "earlier"}},
	}
	require.NoError(t, reverse.env.promotions.Put(ctx, returned))

	_, err := p.reverse.manager.Start(ctx, Request{Options: Options{Kind: Failback, Rebuild: true}})

	var refused *finding.RefusedError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, status.NotPromoted, refused.Blockers[0].Code)
	require.Empty(t, reverse.plans.List().All())
}
