package cutover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// awaitReadiness waits until the route is healthy and has a readiness.
func (p *process) awaitReadiness(want status.Readiness) {
	p.t.Helper()
	p.awaitVerdict(p.Route, func(s *api.Status) bool { return s.Route.Healthy && s.Route.Failover == want })
}

// leftAlone returns the copy-only topics that a plan names.
func leftAlone(plan cutover.Plan) (topics []string) {
	for _, warning := range plan.Warnings {
		if warning.Code == status.CopyOnly {
			topics = append(topics, warning.SourceTopics()...)
		}
	}
	return topics
}

func TestRouteWithOnlyCopyOnlyTopicsIsNotAssessed(t *testing.T) {
	for name, row := range map[string]struct{ route, topics string }{
		"shared":        {topics: ", shared: true"},
		"at least once": {route: "delivery: at-least-once"},
		"loops":         {route: "loops: drop"},
		"fan-in":        {topics: ", rules: [{match: 'east|west', rename: sales}]"},
		"irreversible":  {topics: ", rules: [{match: '[a-z]+(st)', rename: 'sales.$1'}]"},
		"modulo":        {topics: ", partition_mismatch: modulo"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(_ *testing.T, w *world) {
				w.route = row.route
				w.topics += row.topics
				for _, topic := range []string{"east", "west"} {
					w.a.create(topic, 2)
					w.a.produce(topic, 2)
					if name == "modulo" {
						w.b.create(topic, 1)
					}
				}
				m := w.run()
				m.caughtUp()
				m.awaitReadiness(status.NotAssessed)
				m.refused(status.CopyOnly, cutover.Promote)
				m.refused(status.CopyOnly, cutover.Failover)
				m.refused(status.CopyOnly, cutover.Rebuild, "east")
			})
		})
	}
}

func TestCopyOnlyTopicIsNotSearchedButItsGapsAreListed(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics += ", shared: true"
		w.a.create("clicks", 1)
		w.a.produce("clicks", 1)
		m := w.run()
		m.caughtUp()
		fetches := w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "clicks", Err: kerr.KafkaStorageError, Count: -1})
		w.b.produce("clicks", 1)
		require.Empty(t, m.gaps())
		require.Zero(t, fetches.Hits())
		fetches.Remove()

		m.succeed("topics", "pause", "clicks")
		m.awaitVerdict(m.Route, func(s *api.Status) bool { return s.Route.Partitions[status.StatePaused] == 1 })
		w.a.produce("clicks", 2)
		m.succeed("partitions", "reset", "--topic", "clicks", "--partition", "0", "--to", "latest", "--yes")
		m.succeed("topics", "resume", "clicks")
		m.caughtUp()
		require.Equal(t, []string{"skipped a 1-3"}, m.gapRanges())
	})
}

// The key partition_mismatch alone merges nothing, and a failover needs neither the source nor the workers to know that.
func TestFailoverAfterARestartLeavesMergedPartitionsAlone(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics += ", partition_mismatch: modulo"
		w.a.create("orders", 2)
		w.a.create("clicks", 2)
		w.b.create("clicks", 1)
		w.a.produce("orders", 2)
		clicks := w.a.produce("clicks", 2)
		m := w.run()
		m.checkpointed()
		m.awaitReadiness(status.Ready)

		m.Kill()
		w.a.lose()
		m = w.run()
		plan := m.do(cutover.Failover)
		require.Equal(t, 1, plan.Totals.Topics)
		require.Equal(t, []string{"clicks"}, leftAlone(plan))

		w.a.restore()
		clicks = append(clicks, w.a.produce("clicks", 1)...)
		w.b.AwaitValues("clicks", clicks)
	})
}

func TestCopyOnlyTopicsKeepTheirDirectionThroughARoundTrip(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics += ", partition_mismatch: modulo, rules: [{match: 'clicks.*', shared: true}]"
		w.a.create("merged", 2)
		w.b.create("merged", 1)
		w.a.create("orders", 1)
		w.a.create("clicks", 1)
		orders := w.a.produce("orders", 2)
		clicks := w.a.produce("clicks", 2)
		m := w.run()
		m.caughtUp()
		w.b.create("clicks-of-b", 1)
		w.b.produce("clicks-of-b", 1)
		m.refused(status.CopyOnly, cutover.Promote, "orders", "clicks")
		require.Equal(t, []string{"clicks", "merged"}, leftAlone(m.promoteAndReverse()))

		m.Kill()
		m = w.run()
		orders = append(orders, w.b.produce("orders", 1)...)
		clicks = append(clicks, w.a.produce("clicks", 1)...)
		w.b.create("clicks-later", 1)
		w.b.produce("clicks-later", 1)
		w.a.create("clicks-new", 1)
		w.b.AwaitValues("clicks-new", w.a.produce("clicks-new", 1))
		w.b.AwaitValues("clicks", clicks)
		w.a.AwaitValues("orders", orders)
		m.awaitRoutes("default a>b", "default b>a")
		m.in(route.Forward).awaitReadiness(status.NotAssessed)
		m.in(route.Reverse).awaitReadiness(status.Ready)

		m.in(route.Reverse).promoteAndReverse()
		m.awaitRoutes("default a>b")
		m.awaitReadiness(status.Ready)
		clicks = append(clicks, w.a.produce("clicks", 1)...)
		w.b.AwaitValues("clicks", clicks)
		w.b.AwaitValues("merged", w.a.produce("merged", 1))
		require.Equal(t, clicks, w.a.Values("clicks"))
		require.Nil(t, w.a.fake.TopicInfo("clicks-later"))
		require.Nil(t, w.a.fake.TopicInfo("clicks-of-b"))
	})
}

func TestRebuildDoesNotDeleteATopicThatHasBecomeShared(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 2)
		m := w.run()
		m.checkpointed()
		id := w.b.fake.TopicInfo("orders").TopicID
		deletions := w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DeleteTopics}, Err: kerr.NotController, Count: -1})
		plan := m.begin(request{Kind: cutover.Rebuild, Topics: []string{"orders"}})
		testkit.AwaitTrue(t, func() bool { return deletions.Hits() > 0 })

		m.Kill()
		w.topics += ", shared: true"
		m = w.run()
		m.awaitPlan(plan.ID, func(plan *cutover.Plan) bool { return plan.State == planstate.Failed })
		deletions.Remove()
		m.refused(status.RebuildImpossible, cutover.Rebuild, "orders")
		require.Equal(t, id, w.b.fake.TopicInfo("orders").TopicID)
	})
}

func TestAnotherWriterOfASharedTopicRaisesNoAlarm(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		const clicksRule = "{match: clicks, shared: true}"
		w.route = "on: {foreign_writer: halt}"
		w.topics += ", rules: [" + clicksRule + "]"
		w.a.create("clicks", 1)
		w.a.create("views", 1)
		w.b.create("clicks", 1)
		w.b.produce("clicks", 1)
		m := w.run()
		m.awaitReadiness(status.Ready)
		w.reload(m, clicksRule+", {match: views, shared: true}", events.ConfigReloaded)

		for range 3 {
			for _, topic := range []string{"clicks", "views"} {
				w.a.produce(topic, 1)
				w.b.produce(topic, 1)
			}
			m.caughtUp()
			testkit.Sleep(t.Context(), time.Minute)
		}
		m.requireNoSurprise()
	})
}

func TestCopyOnlyTopicThatIsRemovedAfterAFailoverDoesNotResume(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics += ", rules: [{match: 'clicks|views', shared: true}]"
		for _, topic := range []string{"orders", "clicks", "views"} {
			w.a.create(topic, 1)
		}
		clicks := w.a.produce("clicks", 2)
		m := w.run()
		m.checkpointed()

		w.a.lose()
		require.Equal(t, []string{"clicks", "views"}, leftAlone(m.do(cutover.Failover)))
		m.succeed("topics", "remove", "clicks", "--yes")

		w.a.restore()
		w.a.produce("clicks", 1)
		w.b.AwaitValues("views", w.a.produce("views", 1))
		testkit.Sleep(t.Context(), time.Minute)
		w.b.AwaitValues("clicks", clicks)
	})
}
