package controller

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// blocking returns the topic list entries that have a problem. The value is true if the problem prevents the route from
// being reported as caught up.
func blocking(term *Term) map[string]bool {
	found := map[string]bool{}
	for _, p := range term.Selection.Problems() {
		found[p.Text] = p.Blocking
	}
	return found
}

func TestIgnoredTopicsAndPatternsAreReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := discovering("orders")
		cfg.Discovery.Expand, cfg.Discovery.NeedTarget = false, true
		cfg.Discovery.Lists.Include = selection.Entries("include", "orders.*", "X_Y_*")
		r := newRig(t, cfg, "w1")
		r.source.counts = map[string]int32{"orders": 1, "orders.eu": 1, "bills": 3, "X_Y_A": 1}
		r.target.counts = map[string]int32{"orders": 1}
		term := r.lead(t)
		require.NoError(t, term.Topics.Add(t.Context(), "bils", 1))
		require.NoError(t, term.Topics.Add(t.Context(), "bills", 2))
		var invalid *route.InvalidError
		require.ErrorAs(t, term.Topics.Add(t.Context(), "__consumer_offsets", 50), &invalid)
		pass(time.Hour)
		require.Equal(t, map[string]bool{"X_Y_*": false, "bils": true, "bills": true, "orders.eu": true}, blocking(term))
		reported := 0
		for _, e := range r.deps.Events.Since(0) {
			if e.Type == events.PatternMatchesNothing {
				reported++
			}
		}
		require.Equal(t, 4, reported)
	})
}

func TestTopicWithoutDescribeACLIsNotReportedAsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, discovering("hidden"), "w1")
		r.source.hidden = map[string]error{"hidden": errFake}
		term := r.lead(t)
		_, err := term.Topics.InSource(t.Context(), "hidden")
		require.ErrorContains(t, err, errFake.Error())
		require.NoError(t, term.Topics.Add(t.Context(), "hidden", 1))
		pass(time.Hour)
		require.Len(t, term.Selection.Problems(), 1)
		require.Contains(t, term.Selection.Problems()[0].Reason, errFake.Error())
		for _, e := range r.deps.Events.Since(0) {
			require.NotEqual(t, events.TopicDeleted, e.Type)
		}
	})
}

func TestWaitIncludesTopicsCreatedSinceTheLastDiscovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, discovering(""), "w1")
		term := r.lead(t)
		pass(time.Second)
		r.source.set(func() { r.source.counts, r.source.ends[part("orders", 0)] = map[string]int32{"orders": 1}, 5 })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		present, ok, err := term.Lag.CaughtUp(ctx, "", 0)
		require.NoError(t, err)
		require.False(t, ok)
		require.Equal(t, int64(5), present)
	})
}

func TestWaitDoesNotSucceedForHeldBackRecordsOrATruncatedSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, DefaultConfig(), "w1")
		term := newTerm(r.Controller, r.cluster)
		require.NoError(t, term.Topics.Add(t.Context(), "orders", 1))
		p := part("orders", 0)
		r.source.ends[p], r.checkpoints.at[p] = 100, 100
		r.source.held = map[route.Partition]route.Offset{p: 5001}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		present, ok, err := term.Lag.CaughtUp(ctx, "orders", 0)
		require.NoError(t, err)
		require.False(t, ok)
		require.Equal(t, int64(5001), present)
		require.NoError(t, term.Lag.Measure(t.Context()))
		sample, _ := term.Lag.Table().Latest(p)
		require.Equal(t, int64(5001), sample.HeldBack)
		require.Zero(t, sample.Records, "another worker could not copy them either")

		r.source.ends[p], r.source.held = 60, nil
		_, ok, err = term.Lag.CaughtUp(t.Context(), "orders", 0)
		require.False(t, ok)
		var truncated *route.TruncatedError
		require.ErrorAs(t, err, &truncated)
	})
}
