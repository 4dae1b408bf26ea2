package controller

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Regression test: while a caller waits for catch-up, the checkpoints of caught-up partitions must not be read again
// and again. With ten thousand partitions, those reads would be most of the load on ZooKeeper.
func TestWaitDoesNotRereadCaughtUpPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultConfig(), "w1")
		term := newTerm(r.Controller, r.cluster)
		require.NoError(t, term.Topics.Add(t.Context(), "orders", 2))
		existsErr, behind := part("orders", 0), part("orders", 1)
		r.source.ends[existsErr], r.checkpoints.at[existsErr] = 100, 100
		r.source.ends[behind], r.checkpoints.at[behind] = 100, 40
		ctx, cancel := context.WithTimeout(t.Context(), 9*waitPollInterval+waitPollInterval/2)
		defer cancel()
		present, ok, err := term.Lag.CaughtUp(ctx, "orders", 0)
		require.NoError(t, err)
		require.False(t, ok)
		require.Equal(t, int64(60), present)
		require.Equal(t, 10, r.checkpoints.readsOf(behind))
		require.Equal(t, 1, r.checkpoints.readsOf(existsErr))

		start := time.Now()
		time.AfterFunc(time.Minute, func() { r.checkpoints.set(behind, 90) })
		present, ok, err = term.Lag.CaughtUp(t.Context(), "", 10)
		require.NoError(t, err)
		require.True(t, ok)
		require.Equal(t, int64(10), present)
		require.InDelta(t, time.Minute, time.Since(start), float64(waitPollInterval))
	})
}

func TestWaitDoesNotCountTheCheckpointOfARecreatedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultConfig(), "w1")
		term := newTerm(r.Controller, r.cluster)
		require.NoError(t, term.Topics.Add(t.Context(), "orders", 1))
		p := part("orders", 0)
		r.source.ends[p], r.source.topicID = 100, route.TopicID{2}
		for _, c := range []struct {
			id        route.TopicID
			committed route.Offset
			lag       int64
		}{{route.TopicID{1}, 100, 100}, {route.TopicID{1}, 150, 100}, {route.TopicID{2}, 100, 0}, {route.TopicID{}, 100, 0}} {
			r.checkpoints.topicID, r.checkpoints.at[p] = c.id, c.committed
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			lag, ok, err := term.Lag.CaughtUp(ctx, "orders", 0)
			cancel()
			require.NoError(t, err)
			require.Equal(t, c.lag, lag)
			require.Equal(t, c.lag == 0, ok)
		}
	})
}
