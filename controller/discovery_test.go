package controller

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// selecting returns the discovery configuration for a YAML file that has these literal topic names in include and
// exclude.
func selecting(include []string, exclude ...string) Discovery {
	d := DefaultConfig().Discovery
	d.Lists.Include = selection.Entries("include", include...)
	d.Exclusion = func(topic string) string {
		if slices.Contains(exclude, topic) {
			return "excluded"
		}
		return ""
	}
	if len(include) > 0 {
		d.SkipReason = func(topic string) string {
			if !slices.Contains(include, topic) {
				return "not included"
			}
			return d.Exclusion(topic)
		}
	}
	return d
}

func discoveryRig(t *testing.T, d Discovery, topics ...string) *rig {
	t.Helper()
	cfg := DefaultConfig()
	cfg.Discovery = d
	r := newRig(t, cfg, "w1")
	for _, name := range topics {
		r.source.counts[name] = 2
	}
	return r
}

// topicsOf returns the topics of the events of one type.
func (r *rig) topicsOf(of events.Type) (topics []string) {
	all := r.events.Since(0)
	for i := range all {
		if all[i].Type == of {
			topics = append(topics, all[i].Topic)
		}
	}
	return topics
}

func TestDeselectedTopicsStop(t *testing.T) {
	all := []string{"clicks", "manual", "old", "orders"}
	legacy := selecting([]string{"orders"})
	legacy.Exclusion, legacy.Lists = nil, selection.Lists{}
	for name, row := range map[string]struct {
		next    Discovery
		stopped []string
	}{
		"removed from include":        {selecting([]string{"orders"}), []string{"clicks"}},
		"include is emptied":          {selecting(nil), []string{"clicks", "orders"}},
		"exclude stops every origin":  {selecting(all, "clicks", "manual", "old"), []string{"clicks", "manual", "old"}},
		"exclude without include":     {selecting(nil, "old"), []string{"clicks", "old", "orders"}},
		"uReplicator's options never": {legacy, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := discoveryRig(t, selecting([]string{"orders", "clicks", "old"}), all...)
				require.NoError(t, r.cluster.Create(t.Context(), coordination.Topic{Name: "old", Partitions: 2}))
				term := r.lead(t)
				require.NoError(t, term.Topics.Add(t.Context(), "manual", 2))
				pass(time.Second)
				require.Equal(t, all, term.State().TopicNames())

				r.source.set(func() { r.source.err = errFake })
				pass(time.Hour)
				require.Equal(t, all, term.State().TopicNames(), "an unreachable source stops nothing")
				r.SetDiscovery(row.next)
				synctest.Wait()
				require.Equal(t, row.stopped, r.topicsOf(events.TopicDeselected), "an unreachable source does not delay the removal")
				require.ElementsMatch(t, all, append(term.State().TopicNames(), row.stopped...))
			})
		})
	}
}

func TestTopicOfUnknownOriginOutsideIncludeIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := discoveryRig(t, selecting([]string{"orders"}), "orders", "old", "manual")
		require.NoError(t, r.cluster.Create(t.Context(), coordination.Topic{Name: "old", Partitions: 2}))
		term := r.lead(t)
		require.NoError(t, term.Topics.Add(t.Context(), "manual", 2))
		pass(time.Minute)
		require.Equal(t, map[string]bool{"old": false}, blocking(term))
	})
}

func TestTypoThatDeselectsEverythingIsReportedAndKeepsPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := discoveryRig(t, selecting([]string{"orders"}), "orders")
		term := r.lead(t)
		pass(time.Second)
		require.NoError(t, term.Partitions.PauseTopic(t.Context(), "orders", true))
		require.NoError(t, term.Partitions.Blacklist(t.Context(), part("orders", 1), true))

		r.SetDiscovery(selecting([]string{"odrers"}))
		synctest.Wait()
		missing, _ := status.Find(topicConditions(term), status.TopicMissing)
		require.Equal(t, []string{"odrers"}, missing.Subjects)
		require.Equal(t, map[string]bool{"odrers": true}, blocking(term))
		require.Equal(t, map[string]string{"orders": "not included", "odrers": selection.ReasonMissing}, term.Selection.Excluded())

		r.SetDiscovery(selecting([]string{"orders"}))
		synctest.Wait()
		require.Equal(t, []string{"orders"}, term.State().TopicNames())
		require.True(t, term.State().Paused("orders"))
		require.NoError(t, term.Partitions.PauseTopic(t.Context(), "orders", false))
		require.True(t, term.State().Settings["orders"].IsPaused(1))
		_ = term.Partitions.Blacklist(t.Context(), part("orders", 1), false) // the partition is already ONLINE in the assignment
		require.False(t, term.State().Settings["orders"].IsPaused(1))
	})
}

func TestAddedTopicDoesNotStayExcluded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := discoveryRig(t, selecting([]string{"orders"}), "orders", "clicks")
		term := r.lead(t)
		pass(time.Second)
		require.Contains(t, term.Selection.Excluded(), "clicks")

		require.NoError(t, term.Topics.Add(t.Context(), "clicks", 2))
		synctest.Wait()
		require.Empty(t, term.Selection.Excluded())
	})
}

func TestDiscoverSoonFindsAddedPartitionsBeforeTheInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := discoveryRig(t, selecting([]string{"orders"}), "orders")
		term := r.lead(t)
		pass(time.Second)
		r.source.set(func() { r.source.counts["orders"] = 3 })
		r.DiscoverSoon()
		pass(time.Second)
		require.EqualValues(t, 3, term.State().Topics["orders"].Partitions)
	})
}

func TestDeletedTopicIsMissingOnlyIfAnOperatorHasNamedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := selecting([]string{"named", "matched", "masked"})
		d.Lists.Include = selection.Entries("include", "named", "ma.*")
		r := discoveryRig(t, d, "named", "matched", "masked", "manual")
		term := r.lead(t)
		require.NoError(t, term.Topics.Add(t.Context(), "manual", 2))
		pass(time.Second)
		r.source.set(func() { r.source.counts, r.source.hidden = map[string]int32{}, map[string]error{"masked": errFake} })
		require.NoError(t, term.Discoverer.Refresh(t.Context()))
		found := status.Group(topicConditions(term), cmdline.Scope{}, time.Now())
		missing, _ := status.Find(found, status.TopicMissing)
		deleted, _ := status.Find(found, status.SourceTopicDeleted)
		require.ElementsMatch(t, []string{"named", "masked", "manual"}, missing.Subjects)
		require.Equal(t, []string{"matched"}, deleted.Subjects)
	})
}

func TestExcludedTopicIsNeitherAddedNorRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := discoveryRig(t, selecting([]string{"orders"}), "orders").lead(t)
		for _, name := range []string{"manual", "secret"} {
			require.NoError(t, before.Topics.Add(t.Context(), name, 1))
		}
		pass(time.Second)
		term := discoveryRig(t, selecting([]string{"orders"}, "secret")).lead(t)
		require.ErrorIs(t, term.Topics.Add(t.Context(), "secret", 1), route.ErrInvalid)
		require.NoError(t, restore(t.Context(), term, export(t, before)))
		require.Equal(t, []string{"manual", "orders"}, term.State().TopicNames())
		require.Equal(t, coordination.OriginManual, term.State().Topics["manual"].Origin)
		require.Equal(t, coordination.OriginDiscovered, term.State().Topics["orders"].Origin)
	})
}

// If the source is also the target and topics are renamed to {source}.{topic}, the copy a.orders must not be copied
// again to a.a.orders, and so on.
func TestCopiesAreNotCopiedAgain(t *testing.T) {
	all := []string{"a.orders", "a.other", "orders"}
	for same, want := range map[bool][]string{false: all, true: {"a.other", "orders"}} {
		synctest.Test(t, func(t *testing.T) {
			d := selecting(all)
			d.SameCluster, d.TargetName = same, func(topic string) string { return "a." + topic }
			term := discoveryRig(t, d, all...).lead(t)
			pass(time.Minute)
			require.Equal(t, want, term.State().TopicNames())
			require.Len(t, term.Selection.Excluded(), len(all)-len(want))
			require.NotContains(t, slices.Collect(maps.Values(blocking(term))), true, "a copy does not block a wait")
		})
	}
}

func TestRenamedTopicIsFoundOnATargetThatMustHaveIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := selecting([]string{"orders", "clicks"})
		d.NeedTarget, d.TargetName = true, func(topic string) string { return "a." + topic }
		r := discoveryRig(t, d, "orders", "clicks")
		r.target.counts = map[string]int32{"a.orders": 2, "clicks": 2}
		term := r.lead(t)
		pass(time.Second)
		require.Equal(t, []string{"orders"}, term.State().TopicNames())
	})
}

func TestSharedTargetTopicIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := selecting([]string{"a", "b"})
		d.TargetName = func(string) string { return "all" }
		r := discoveryRig(t, d, "a", "b", "c")
		var text bytes.Buffer
		r.deps.Log = hclog.New(&hclog.LoggerOptions{Output: &text})
		term := newTerm(r.Controller, r.cluster)
		for range 2 {
			require.NoError(t, term.Discoverer.discover(t.Context()))
		}
		require.Equal(t, 1, strings.Count(text.String(), `topics="a,b" target=all`))
	})
}

func TestFailedDiscoveryIsReportedAndRetriedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := discoveryRig(t, selecting([]string{"orders"}), "orders")
		r.target.err = errFake
		term := r.lead(t)
		pass(time.Second)
		require.False(t, term.Selection.Discovered())
		failure, _ := status.Find(topicConditions(term), status.DiscoveryFailed)
		require.Contains(t, failure.Message, errFake.Error())
		require.Empty(t, term.State().TopicNames())

		r.target.set(func() { r.target.err = nil })
		pass(time.Second)
		require.True(t, term.Selection.Discovered())
		require.Empty(t, topicConditions(term))
		for _, once := range []events.Type{events.RouteDegraded, events.RouteRecovered, events.TopicDiscovered} {
			require.Len(t, r.topicsOf(once), 1, once)
		}
	})
}

func TestDiscoveryAnnouncesNoRecoveryWhileTheSourceRejectsWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := discoveryRig(t, selecting([]string{"orders"}), "orders")
		r.source.err = errFake
		r.source.rejectsWrites.Store(true)
		term := r.lead(t)
		pass(time.Second)

		r.source.set(func() { r.source.err = nil })
		require.NoError(t, term.Discoverer.discover(t.Context()))
		require.Empty(t, r.topicsOf(events.RouteRecovered))
		r.source.rejectsWrites.Store(false)
		require.NoError(t, term.Discoverer.discover(t.Context()))
		require.Len(t, r.topicsOf(events.RouteRecovered), 1)
	})
}

// The source may delete records while the target is down, so the worker must start and spill those records to disk.
func TestRouteThatRanBeforeStartsWithoutItsTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := discoveryRig(t, selecting([]string{"orders"}), "orders")
		r.checkpoints.stored, r.target.err = offsets.Route{Discovered: true}, errFake
		term := r.lead(t)
		pass(time.Second)
		require.Equal(t, []string{"orders"}, term.State().TopicNames())
	})
}

// silentKafka accepts requests and never responds.
type silentKafka struct{ Kafka }

func (silentKafka) Counts(ctx context.Context, _ ...string) (map[string]int32, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// topicConditions returns the conditions that discovery contributes to the verdict now.
func topicConditions(term *Term) []status.Condition {
	observed := term.Selection.Observation(time.Now())
	return observed.Current(time.Now(), status.TopicsUnknown)
}

func TestTopicsAreUnknownWhileAClusterDoesNotRespond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := discoveryRig(t, selecting([]string{"orders"}), "orders")
		r.deps.Target = silentKafka{}
		term := r.lead(t)
		pass(10 * time.Second)
		require.False(t, term.Selection.Discovered())
		require.True(t, status.Has(topicConditions(term), status.TopicsUnknown))
	})
}

func TestResultOfDiscoveryExpiresOnlyIfDiscoveryStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := discoveryRig(t, selecting([]string{"orders"}), "orders")
		term := r.lead(t)
		for range 60 {
			pass(10 * time.Second)
			require.Empty(t, topicConditions(term))
		}
		later := time.Now().Add(time.Hour)
		require.True(t, term.Selection.Observation(later).ValidUntil.Before(later))
	})
}

// crashAfterDrop simulates a leader that crashes immediately after it has dropped a topic.
type crashAfterDrop struct{ coordination.Cluster }

func (c crashAfterDrop) Drop(ctx context.Context, topics ...string) error {
	if err := c.Cluster.Drop(ctx, topics...); err != nil {
		return err
	}
	return errFake
}

func TestInterruptedDeselectionKeepsPauses(t *testing.T) {
	r, ctx := discoveryRig(t, selecting([]string{"orders"}), "orders"), t.Context()
	term := newTerm(r.Controller, crashAfterDrop{r.cluster})
	require.NoError(t, term.Discoverer.discover(ctx))
	require.NoError(t, term.Partitions.PauseTopic(ctx, "orders", true))
	require.NoError(t, term.Partitions.PausePartition(ctx, part("orders", 1), true))
	r.SetDiscovery(selecting([]string{"clicks"}))
	require.ErrorIs(t, term.Discoverer.discover(ctx), errFake)
	require.Empty(t, term.State().TopicNames())
	require.True(t, term.State().Paused("orders"))
	require.True(t, term.State().Settings["orders"].Partitions[1].Paused)
}

// obeysStart reports whether a worker would apply route.start to a partition without a checkpoint.
func (r *rig) obeysStart(t *testing.T, topic string, p int32) bool {
	t.Helper()
	stored, err := r.checkpoints.Route(t.Context())
	require.NoError(t, err)
	first, err := offsets.FirstPartitions(t.Context(), r.checkpoints, stored, topic)
	require.NoError(t, err)
	return p < first
}

func TestTopicsDiscoveredLaterAreCopiedFromTheirFirstRecord(t *testing.T) {
	for name, first := range map[string]map[string]int32{"one topic": {"orders": 2}, "no topic": {}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, discovering("orders"), "w1")
				r.source.counts, r.target.counts = first, map[string]int32{"orders": 2, "orders.eu": 1}
				require.NoError(t, newTerm(r.Controller, r.cluster).Discoverer.discover(t.Context()))
				existed := len(first) > 0

				r.source.counts = map[string]int32{"orders": 3, "orders.eu": 1}
				restarted := newTerm(r.Controller, r.cluster)
				require.NoError(t, restarted.Discoverer.discover(t.Context()))
				require.Contains(t, restarted.State().TopicNames(), "orders.eu")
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
		require.NoError(t, term.Topics.Add(t.Context(), "orders", 1))
		require.NoError(t, term.Topics.Add(t.Context(), "bills", 1))
		r.checkpoints.set(part("orders", 0), 10)
		require.NoError(t, term.Discoverer.discover(t.Context()))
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
				require.NoError(t, term.Discoverer.discover(t.Context()))
				r.source.counts = map[string]int32{"bills": 2, "orders": 1}
				require.NoError(t, term.Topics.Add(t.Context(), "bills", 2))
				require.NoError(t, term.Topics.Add(t.Context(), "orders", 1))
				require.True(t, r.obeysStart(t, "bills", 1))
				require.Equal(t, !term.Discoverer.config.Load().usesPatterns(), r.obeysStart(t, "orders", 0))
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
		require.ErrorIs(t, term.Discoverer.discover(t.Context()), errFake)
		require.Empty(t, term.State().TopicNames())
		r.checkpoints.saveErr = nil
		require.NoError(t, term.Discoverer.discover(t.Context()))
		require.Equal(t, []string{"orders"}, term.State().TopicNames())
	})
}
