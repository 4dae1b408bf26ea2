package controller

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

func offsetSpec(t *testing.T, text string) route.OffsetSpec {
	t.Helper()
	p, err := route.ParseOffsetSpec(text)
	require.NoError(t, err)
	return p
}

func TestPausingATopicDoesNotAffectPartitionPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultConfig(), "w1")
		term := r.lead(t)
		ctx := t.Context()
		require.NoError(t, term.Topics.Add(ctx, "orders", 3))
		require.NoError(t, term.Partitions.Blacklist(ctx, part("orders", 1), true))
		require.NoError(t, term.Partitions.PauseTopic(ctx, "orders", true))
		require.NoError(t, term.Partitions.PauseTopic(ctx, "orders", true))
		require.True(t, r.cluster.State().Paused("orders"))
		require.Equal(t, []route.Partition{part("orders", 1)}, term.Partitions.Blacklisted(), "pausing a topic must not blacklist its partitions")
		require.NoError(t, term.Partitions.PauseTopic(ctx, "orders", false))
		require.False(t, r.cluster.State().Paused("orders"))
		require.Equal(t, []route.Partition{part("orders", 1)}, term.Partitions.Blacklisted())
		var gone *route.NotFoundError
		require.ErrorAs(t, term.Partitions.PauseTopic(ctx, "nowhere", true), &gone)
	})
}

func TestLimitsAreSetAndRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultConfig(), "w1")
		term := r.lead(t)
		ctx := t.Context()
		require.NoError(t, term.Topics.Add(ctx, "orders", 2))
		slow, slower := route.Limits{RecordsPerSecond: 100}, route.Limits{BytesPerSecond: 10.5}
		require.NoError(t, term.Partitions.LimitTopic(ctx, "orders", slow))
		require.NoError(t, term.Partitions.LimitPartition(ctx, part("orders", 1), slower))
		require.Equal(t, route.TopicSettings{
			Limits: slow, Partitions: map[int32]route.Settings{1: {Limits: slower}},
		}, r.cluster.State().Settings["orders"])
		var invalid *route.InvalidError
		require.ErrorAs(t, term.Partitions.LimitTopic(ctx, "orders", route.Limits{RecordsPerSecond: -1}), &invalid)
		require.Equal(t, "records_per_second", invalid.Key)
		require.ErrorAs(t, term.Partitions.LimitPartition(ctx, part("orders", 1), route.Limits{BytesPerSecond: math.NaN()}), &invalid)
		var gone *route.NotFoundError
		require.ErrorAs(t, term.Partitions.LimitTopic(ctx, "nowhere", slow), &gone)
		require.ErrorAs(t, term.Partitions.LimitPartition(ctx, part("orders", 2), slow), &gone)

		// Restoring a backup sets the topic's rate limits only if the topic currently has no limits.
		saved := export(t, term)
		require.NoError(t, term.Partitions.LimitTopic(ctx, "orders", route.Limits{}))
		require.NoError(t, term.Partitions.LimitPartition(ctx, part("orders", 1), route.Limits{}))
		require.True(t, r.cluster.State().Settings["orders"].IsZero())
		require.Nil(t, export(t, term).Topics[0].Settings)
		require.NoError(t, restore(ctx, term, saved))
		require.Equal(t, slow, r.cluster.State().Settings["orders"].Limits)
		require.NoError(t, term.Partitions.LimitTopic(ctx, "orders", slower))
		require.NoError(t, restore(ctx, term, saved))
		require.Equal(t, slower, r.cluster.State().Settings["orders"].Limits, "a restore must not replace existing limits")
		saved.Topics[0].Settings.Limits.BytesPerSecond = -1
		require.ErrorAs(t, restore(ctx, term, saved), &invalid)
	})
}

func TestCommandsAreStoredForTheWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultConfig(), "w1")
		term := r.lead(t)
		ctx := t.Context()
		require.NoError(t, term.Topics.Add(ctx, "orders", 2))
		p := part("orders", 1)
		r.source.set(func() { r.source.ends[p] = 50 })
		for _, text := range []string{"earliest", "latest", "50", "2026-01-02T03:04:05Z"} {
			require.NoError(t, term.Partitions.Reset(ctx, p, offsetSpec(t, text)))
			left, _ := r.cluster.lastCommand(p)
			require.Equal(t, "reset to "+text, left.String())
		}
		var invalid *route.InvalidError
		require.ErrorAs(t, term.Partitions.Reset(ctx, p, offsetSpec(t, "51")), &invalid)
		require.Regexp(t, `^to: 51\D+50$`, invalid.Error(), "the field, its value and the log end offset")
		require.NoError(t, term.Partitions.Reset(ctx, part("orders", 0), offsetSpec(t, "51")), "if the end offset is unknown, the worker validates the offset")
		r.source.set(func() { r.source.err = errFake })
		require.ErrorIs(t, term.Partitions.Reset(ctx, p, offsetSpec(t, "5")), errFake)
		require.NoError(t, term.Partitions.Reset(ctx, p, offsetSpec(t, "earliest")), "this reset does not need the source")

		require.NoError(t, term.Partitions.Retry(ctx, p))
		left, _ := r.cluster.lastCommand(p)
		require.Equal(t, "retry", left.String())
		require.Empty(t, r.cluster.reset())
		r.cluster.mu.Lock()
		r.cluster.failing[p] = true
		r.cluster.mu.Unlock()
		r.cluster.edit(func(*coordination.State) {})
		require.NoError(t, term.Partitions.Retry(ctx, p))
		require.Contains(t, r.cluster.reset(), p, "a partition in the ERROR state is reset")

		var gone *route.NotFoundError
		require.ErrorAs(t, term.Partitions.Reset(ctx, part("orders", 2), offsetSpec(t, "earliest")), &gone)
		require.ErrorAs(t, term.Partitions.Retry(ctx, part("nowhere", 0)), &gone)
	})
}

// Regression test: Retry must succeed and store its command for the worker even if the partition leaves the ERROR state
// during the call.
func TestRetryIsStoredEvenIfThePartitionLeavesErrorState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultConfig(), "w1")
		term := newTerm(r.Controller, r.cluster)
		require.NoError(t, term.Topics.Add(t.Context(), "orders", 1))
		p := part("orders", 0)
		r.cluster.failing[p], r.cluster.rejectResets = true, true
		r.cluster.edit(func(*coordination.State) {})
		require.NoError(t, term.Partitions.Retry(t.Context(), p))
		left, _ := r.cluster.lastCommand(p)
		require.Equal(t, "retry", left.String())
	})
}

func TestPausedTopicIsNotStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := DefaultConfig()
		cfg.Lag.Interval, cfg.Stuck.After = 10*time.Second, time.Minute
		r := newRig(t, cfg, "w1", "w2")
		term := r.lead(t)
		require.NoError(t, term.Topics.Add(t.Context(), "orders", 1))
		p := part("orders", 0)
		r.checkpoints.set(p, 10)
		r.source.set(func() { r.source.ends[p] = 20 })
		require.NoError(t, term.Partitions.PauseTopic(t.Context(), "orders", true))
		owner := r.cluster.State().Topics["orders"].Owner(0)
		pass(time.Hour)
		require.Equal(t, owner, r.cluster.State().Topics["orders"].Owner(0))
		require.NoError(t, term.Partitions.PauseTopic(t.Context(), "orders", false))
		pass(time.Hour)
		require.NotEqual(t, owner, r.cluster.State().Topics["orders"].Owner(0), "control case: the partition must count as stuck when it is not paused")
	})
}

// Regression test: in cluster mode, Reset must return an error if the worker rejects the command.
func TestResetReturnsTheRejectionOfTheWorkerOrStaysPending(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultConfig(), "w1")
		ctx := t.Context()
		p := part("orders", 0)
		term := r.lead(t)
		require.NoError(t, term.Topics.Add(ctx, "orders", 1))
		r.cluster.reject = "out of range"
		require.ErrorIs(t, term.Partitions.Reset(ctx, p, offsetSpec(t, "5")), route.ErrInvalid)

		r.cluster.reject = neverCompleted
		start := time.Now()
		require.NoError(t, term.Partitions.Reset(ctx, p, offsetSpec(t, "5")))
		require.Equal(t, resetWait, time.Since(start))
		require.NoError(t, term.Partitions.Blacklist(ctx, p, true))
		require.NoError(t, term.Partitions.Reset(ctx, p, offsetSpec(t, "5")))
		require.Equal(t, resetWait, time.Since(start), "no worker runs a paused partition, so there is nothing to wait for")
	})
}

func TestRemovedTopicStaysPausedUntilItIsAddedByHand(t *testing.T) {
	r, ctx := newRig(t, DefaultConfig(), "w1"), t.Context()
	term := newTerm(r.Controller, r.cluster)
	require.NoError(t, term.Topics.Add(ctx, "orders", 1))
	require.NoError(t, term.Partitions.PauseTopic(ctx, "orders", true))
	var exists *route.ExistsError
	require.ErrorAs(t, term.Topics.Add(ctx, "orders", 1), &exists)
	require.NoError(t, term.Topics.Delete(ctx, "orders"))
	require.True(t, term.State().Paused("orders"), "the partitions would resume before they stop")
	require.NoError(t, term.Topics.Add(ctx, "orders", 1))
	require.Empty(t, term.State().Settings)
}
