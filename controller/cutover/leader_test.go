package cutover

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/topicstate"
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
	returned := topicstate.Change{
		Patterns: topicstate.PatternsOpposite,
		Promoted: map[string]*topicstate.Promotion{"orders": {Target: "orders", Recorded: true, Failback: "earlier"}},
	}
	require.NoError(t, reverse.env.promotions.Put(ctx, returned))

	_, err := p.reverse.manager.Start(ctx, Request{Options: Options{Kind: Failback, Rebuild: true}})

	var refused *finding.RefusedError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, status.NotPromoted, refused.Blockers[0].Code)
	require.Empty(t, reverse.plans.List().All())
}

func TestRemovedTopicIsReportedWhileTheDirectionsHaveDifferentLeaders(t *testing.T) {
	t.Parallel()
	p := newPair(t, newCluster(t, 5, 1), newCluster(t, 3, 1))
	p.run(Options{Kind: Promote})
	p.run(Options{Kind: Failback})
	p.reverse.follower = true
	reported := func() bool {
		ctx, stop := context.WithCancel(t.Context())
		defer p.start(ctx).Wait()
		defer stop()
		current, err := p.forward.manager.leading(ctx)
		require.NoError(t, err)
		require.NoError(t, current.dropped.refresh(ctx))
		_, conditions := p.forward.manager.Facts(nil)
		return status.Has(conditions, status.FailedOver)
	}

	require.False(t, reported())
	p.reverse.excluded = true
	require.True(t, reported())
	changePromotion(t, p.reverse, func(record *topicstate.Promotion) { *record = topicstate.Promotion{Target: "orders", At: time.Now()} })
	require.False(t, reported(), "the reverse direction has promoted the topic")
}
