package routecheck_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/app/routecheck"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/coordination/local"
)

func id(value string) routecheck.Probe {
	return func(context.Context) (string, error) { return value, nil }
}

func unreachable(ctx context.Context) (string, error) {
	<-ctx.Done()
	return "", ctx.Err()
}

// recorded returns the route checker of a worker. The worker has already started to mirror the topic "orders".
func recorded(t *testing.T) routecheck.Checker {
	t.Helper()
	store, err := local.Open("")
	require.NoError(t, err)
	c := routecheck.Checker{
		Store: store, Route: coordination.Route{Group: "g", Rename: "{topic}"}, TargetTopic: func(topic string) string { return topic },
		Source: id("s"), Target: id("t"), Log: hclog.NewNullLogger(),
	}
	rejected, err := c.Admit(t.Context(), "s", "t", map[string]string{"orders": "orders"})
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
		change func(*routecheck.Checker)
		want   [3]string // the config key, the recorded value and the configured value
	}{
		"same":                 {change: func(*routecheck.Checker) {}},
		"clusters are down":    {change: func(c *routecheck.Checker) { c.Source, c.Target = unreachable, unreachable }},
		"brokers without IDs":  {change: func(c *routecheck.Checker) { c.Source = id("") }},
		"knows nothing":        {change: func(c *routecheck.Checker) { *c = routecheck.Checker{Store: c.Store} }},
		"maps a new topic":     {change: func(c *routecheck.Checker) { c.TargetTopic = mapping("clicks", "x") }},
		"topic not selected":   {change: func(c *routecheck.Checker) { c.TargetTopic = mapping("orders", "") }},
		"other source":         {func(c *routecheck.Checker) { c.Source = id("x") }, [3]string{"route.source.bootstrap (cluster ID)", "s", "x"}},
		"other group":          {func(c *routecheck.Checker) { c.Route.Group = "x" }, [3]string{"offsets.group", "g", "x"}},
		"other rename":         {func(c *routecheck.Checker) { c.Route.Rename = "x.{topic}" }, [3]string{"route.topics.rename", "{topic}", "x.{topic}"}},
		"maps a running topic": {func(c *routecheck.Checker) { c.TargetTopic = mapping("orders", "x") }, [3]string{"route.topics.mapping.orders", "orders", "x"}},
		"other target, source down": {
			func(c *routecheck.Checker) { c.Source, c.Target = unreachable, id("x") }, [3]string{"route.target.bootstrap (cluster ID)", "t", "x"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				original, joined, began := recorded(t), false, time.Now()
				c := original
				row.change(&c)
				err := c.Run(t.Context(), func(context.Context) error { joined = true; return nil })
				require.LessOrEqual(t, time.Since(began), routecheck.ProbeTimeout)
				require.Equal(t, row.want[0] == "", joined)
				if joined {
					require.NoError(t, err)
				} else {
					require.Equal(t, []coordination.Difference{{Key: row.want[0], Recorded: row.want[1], Own: row.want[2]}}, differences(t, err))
					require.ErrorContains(t, err, c.Store.RouteLocation())
				}
				require.NoError(t, original.Run(t.Context(), func(context.Context) error { return nil }), "the record was changed")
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
		err := c.Run(t.Context(), func(ctx context.Context) error { <-ctx.Done(); return nil })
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

	rejected, err = c.Admit(t.Context(), "s", "t", map[string]string{"orders": "x", "clicks": "clicks"})
	require.NoError(t, err)
	require.Len(t, rejected, 1)
	require.Equal(t, []coordination.Difference{{Key: "route.topics.mapping.orders", Recorded: "orders", Own: "x"}}, differences(t, rejected["orders"]))

	rejected, err = c.Admit(t.Context(), "s", "t", map[string]string{"clicks": "x"})
	require.NoError(t, err)
	require.Contains(t, rejected, "clicks")
}

func TestMappingOfATopicMayBeRemovedTogetherWithItsSelection(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		include, exclude []string
		compared         bool
	}{
		{compared: true}, {include: []string{"ord.*"}, compared: true}, {include: []string{"clicks"}}, {exclude: []string{"orders"}},
	} {
		f := config.Default()
		f.Route.Topics.Include, f.Route.Topics.Exclude = row.include, row.exclude
		h, err := f.Handler()
		require.NoError(t, err)
		require.Equal(t, row.compared, routecheck.New(nil, &f, h, nil).TargetTopic("orders") != "", "%+v", row)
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
				c, up, joined := recorded(t), time.Now().Add(time.Hour), false
				c.TargetBootstrap = []string{"a:1", "b:1"}
				require.NoError(t, c.Run(t.Context(), func(context.Context) error { return nil }))
				c.TargetBootstrap = []string{row.bootstrap}
				c.Target = func(context.Context) (string, error) {
					if time.Now().Before(up) {
						return "", errors.New("connection refused")
					}
					return row.id, nil
				}
				err := c.Run(t.Context(), func(context.Context) error { joined = true; return nil })
				require.Equal(t, row.waits, !time.Now().Before(up))
				require.Equal(t, row.joins, joined)
				require.Equal(t, row.joins, differences(t, err) == nil)
			})
		})
	}
}
