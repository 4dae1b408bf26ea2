package coordination_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/coordinationtest"
)

// record is a route store in memory.
type record struct{ route coordination.Route }

func (*record) RouteLocation() string { return "the record in memory" }

func (r *record) UpdateRoute(_ context.Context, change func(*coordination.Route) error) error {
	next := r.route
	err := change(&next)
	if err == nil {
		r.route = next
	}
	return err
}

// run calls join if a copy of the check accepts the record.
func run(ctx context.Context, c coordination.RouteCheck, join func(context.Context) error) error {
	if err := c.Verify(ctx); err != nil {
		return err
	}
	return join(ctx)
}

func id(value string) coordination.Probe {
	return func(context.Context) (string, error) { return value, nil }
}

func unreachable(ctx context.Context) (string, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

// recorded returns the route checker of a worker. The worker has already started to mirror the topic "orders".
func recorded(t *testing.T) coordination.RouteCheck {
	t.Helper()
	c := coordination.RouteCheck{
		Store: &record{}, Route: coordination.Route{Group: "g", Rename: "{topic}"}, TargetTopic: func(topic string) string { return topic },
		Source: id("s"), Target: id("t"), Log: hclog.NewNullLogger(),
	}
	rejected, err := c.Admit(t.Context(), "s", "t", map[string]string{"orders": "orders"})
	require.NoError(t, err)
	require.Empty(t, rejected)
	shared := coordinationtest.NewLocal(t, coordinationtest.OpenStore(t, t.TempDir())).Shared("w1", true)
	c.Owners = &ownership.Table{Route: "r", Store: shared, Scope: c.Scope}
	rejected, err = c.Owners.Claim(t.Context(), map[string]ownership.Claim{"orders": {Pair: ownership.Pair{Target: "orders"}}})
	require.NoError(t, err)
	require.Empty(t, rejected)
	return c
}

func differences(t *testing.T, err error) []coordination.Difference {
	t.Helper()
	if err == nil {
		return nil
	}
	var mismatch *coordination.RouteMismatchError
	require.ErrorAs(t, err, &mismatch)
	return mismatch.Differences
}

func mapping(source, target string) func(string) string {
	return func(topic string) string {
		if topic == source {
			return target
		}
		return topic
	}
}

func TestOnlyAProcessOfTheRecordedRouteJoins(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		change func(*coordination.RouteCheck)
		want   [3]string // the config key, the recorded value and the configured value
	}{
		"same":                 {change: func(*coordination.RouteCheck) {}},
		"clusters are down":    {change: func(c *coordination.RouteCheck) { c.Source, c.Target = unreachable, unreachable }},
		"brokers without IDs":  {change: func(c *coordination.RouteCheck) { c.Source = id("") }},
		"knows nothing":        {change: func(c *coordination.RouteCheck) { *c = coordination.RouteCheck{Store: c.Store} }},
		"maps a new topic":     {change: func(c *coordination.RouteCheck) { c.TargetTopic = mapping("clicks", "x") }},
		"topic not selected":   {change: func(c *coordination.RouteCheck) { c.TargetTopic = mapping("orders", "") }},
		"other source":         {func(c *coordination.RouteCheck) { c.Source = id("x") }, [3]string{"route.source.bootstrap (cluster ID)", "s", "x"}},
		"other group":          {func(c *coordination.RouteCheck) { c.Route.Group = "x" }, [3]string{"offsets.group", "g", "x"}},
		"other rename":         {func(c *coordination.RouteCheck) { c.Route.Rename = "x.{topic}" }, [3]string{"route.topics.rename", "{topic}", "x.{topic}"}},
		"maps a running topic": {func(c *coordination.RouteCheck) { c.TargetTopic = mapping("orders", "x") }, [3]string{"the target of topic orders", "orders", "x"}},
		"other target, source down": {
			func(c *coordination.RouteCheck) { c.Source, c.Target = unreachable, id("x") }, [3]string{"route.target.bootstrap (cluster ID)", "t", "x"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				original := recorded(t)
				joined := false
				began := time.Now()
				c := original
				row.change(&c)
				err := run(t.Context(), c, func(context.Context) error { joined = true; return nil })
				require.LessOrEqual(t, time.Since(began), coordination.ProbeTimeout)
				require.Equal(t, row.want[0] == "", joined)
				if joined {
					require.NoError(t, err)
				} else {
					require.Equal(t, []coordination.Difference{{Key: row.want[0], Recorded: row.want[1], Own: row.want[2]}}, differences(t, err))
					require.ErrorContains(t, err, c.Store.RouteLocation())
				}
				require.NoError(t, run(t.Context(), original, func(context.Context) error { return nil }), "the record was changed")
			})
		})
	}
}

func TestProcessLeavesWhenItsTargetTurnsOutToBeAnotherCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, up := recorded(t), time.Now().Add(time.Hour)
		c.Target = func(context.Context) (string, error) {
			if time.Now().Before(up) {
				return "", errors.New("connection refused")
			}
			return "other", nil
		}
		require.NoError(t, c.Verify(t.Context()))
		err := c.Watch(t.Context())
		require.Len(t, differences(t, err), 1)
		require.WithinDuration(t, up, time.Now(), 10*time.Second)
	})
}

func TestAdmitRejectsEveryTopicOfAnotherClusterButOnlyTheTopicWithAnotherTarget(t *testing.T) {
	t.Parallel()
	c := recorded(t)
	rejected, err := c.Admit(t.Context(), "s", "other", map[string]string{"orders": "orders", "clicks": "foreign"})
	require.NoError(t, err)
	require.Len(t, rejected, 2)

	rejected, err = c.Owners.Claim(t.Context(), map[string]ownership.Claim{"orders": {Pair: ownership.Pair{Target: "x"}}, "clicks": {Pair: ownership.Pair{Target: "clicks"}}})
	require.NoError(t, err)
	require.Len(t, rejected, 1)
	require.True(t, status.IsHalt(rejected["orders"]))

	rejected, err = c.Owners.Claim(t.Context(), map[string]ownership.Claim{"clicks": {Pair: ownership.Pair{Target: "x"}}})
	require.NoError(t, err)
	require.Contains(t, rejected, "clicks")
}

func TestTargetTopicMayChangeAfterTheTopicOrTheRouteRecordWasRemoved(t *testing.T) {
	t.Parallel()
	for _, remove := range []func(*coordination.RouteCheck) error{
		func(c *coordination.RouteCheck) error {
			return c.Owners.Release(t.Context(), []string{"orders"}, false)
		},
		func(c *coordination.RouteCheck) error {
			return c.Store.UpdateRoute(t.Context(), func(r *coordination.Route) error { *r = coordination.Route{}; return nil })
		},
	} {
		c := recorded(t)
		c.TargetTopic = mapping("orders", "x")
		require.NoError(t, remove(&c))
		c.Owners = &ownership.Table{Route: "r", Store: c.Owners.Store, Scope: c.Scope} // the process has restarted
		require.NoError(t, c.Verify(t.Context()))
		rejected, err := c.Owners.Claim(t.Context(), map[string]ownership.Claim{"orders": {Pair: ownership.Pair{Target: "x"}}})
		require.NoError(t, err)
		require.Empty(t, rejected)
	}
}

// Regression test: a controller that is configured for another route must not become the leader, even if it cannot read
// the Kafka cluster IDs. It would replace this route's topics with its own.
func TestControllerThatCannotReadAClusterIDJoinsOnlyWithAKnownAddress(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		bootstrap, id string
		waits, joins  bool
	}{
		"known address":                {bootstrap: "b:1", id: "t", joins: true},
		"new address of the target":    {bootstrap: "x:1", id: "t", waits: true, joins: true},
		"address of a foreign cluster": {bootstrap: "x:1", id: "other", waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := recorded(t)
				up := time.Now().Add(time.Hour)
				joined := false
				c.TargetBootstrap = []string{"a:1", "b:1"}
				require.NoError(t, run(t.Context(), c, func(context.Context) error { return nil }))
				c.TargetBootstrap = []string{row.bootstrap}
				c.Target = func(context.Context) (string, error) {
					if time.Now().Before(up) {
						return "", errors.New("connection refused")
					}
					return row.id, nil
				}
				err := run(t.Context(), c, func(context.Context) error { joined = true; return nil })
				require.Equal(t, row.waits, !time.Now().Before(up))
				require.Equal(t, row.joins, joined)
				require.Equal(t, row.joins, differences(t, err) == nil)
			})
		})
	}
}

func TestAnotherClusterIDIsAcceptedOnlyAtTheRecordedAddressOrAfterAPromotion(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		address         string
		source          coordination.Probe
		promoted, joins bool
	}{
		"replaced cluster":            {address: "a:1", source: id("new"), joins: true},
		"foreign cluster":             {address: "x:1", source: id("new")},
		"promoted, foreign cluster":   {address: "x:1", source: id("new"), promoted: true, joins: true},
		"promoted, nothing reachable": {address: "x:1", source: unreachable, promoted: true, joins: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := recorded(t)
				c.SourceBootstrap = []string{"a:1"}
				require.NoError(t, run(t.Context(), c, func(context.Context) error { return nil }))
				if row.promoted {
					require.NoError(t, c.Owners.Release(t.Context(), []string{"orders"}, true))
				}
				before := c.Store.(*record).route
				c.SourceBootstrap, c.Source = []string{row.address}, row.source
				require.Equal(t, row.joins, differences(t, c.Verify(t.Context())) == nil)
				require.Equal(t, before, c.Store.(*record).route)
			})
		})
	}
}
