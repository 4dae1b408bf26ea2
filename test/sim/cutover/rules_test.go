package cutover

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testbed"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const removePrefix = `{match: 'prod\.(.*)', rename: '$1'}`

// withRules returns a value for world.topics that selects all topics.
func withRules(rules string) string { return `include: [".*"], rules: [` + rules + `]` }

// reload gives a process a file with other rules, and waits for the result.
func (w *world) reload(p *process, rules string, result events.Type) {
	w.t.Helper()
	w.topics = withRules(rules)
	w.reloadFile(p, result)
}

// reloadFile gives a process the present configuration of the world, and waits for the result.
func (w *world) reloadFile(p *process, result events.Type) {
	w.t.Helper()
	before := p.count(result)
	p.rewrite(w)
	testkit.AwaitTrue(w.t, func() bool { return p.count(result) > before }, "no event %s", result)
}

// rewrite replaces the file of a process with the present configuration of the world, and sends SIGHUP.
func (p *process) rewrite(w *world) {
	p.t.Helper()
	text, err := os.ReadFile(w.configFile(p.serverSection))
	require.NoError(p.t, err)
	require.NoError(p.t, os.WriteFile(p.file, text, 0o600))
	p.stoppable.(*testbed.Process).Hangup()
}

func (s *site) topics() []string {
	s.t.Helper()
	listed, err := s.Admin.ListTopics(s.t.Context())
	require.NoError(s.t, err)
	return listed.Names()
}

func TestTopicsWithOneTargetNameAreNotMixed(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = withRules(removePrefix)
		for _, name := range []string{"prod.orders", "prod.both", "both", "stays"} {
			w.a.create(name, 1)
			w.a.produce(name, 2)
		}
		m := w.run()
		require.Error(t, m.platform.causeway("check", "--config", w.configFile()).Err())
		w.b.AwaitValues("orders", w.a.Values("prod.orders"))
		m.awaitCondition(status.TopicMissing, true)
		require.NotContains(t, w.b.topics(), "both", "neither of two new topics starts")

		w.a.create("orders", 1)
		w.a.produce("orders", 2)
		require.Error(t, m.command("topics", "add", "orders").Err())
		verified := m.command("verify", "--config", w.configFile(), "--topics", ".*orders")
		require.Contains(t, verified.String(), "cannot be compared")
		m.complete(request{Kind: cutover.Promote, Topics: []string{`prod\.orders`}, Accept: status.Accepted{status.RiskPartialMove}})
		require.Error(t, m.command("topics", "add", "orders").Err(), "a promoted topic keeps its target topic")

		w.reload(m, `{match: 'orders|both', rename: 'plain.{topic}'}, `+removePrefix, events.ConfigReloaded)
		w.b.AwaitValues("plain.orders", w.a.Values("orders"))
		w.b.AwaitValues("both", w.a.Values("prod.both"))
		require.Equal(t, w.a.Values("prod.orders"), w.b.Values("orders"))
	})
}

func TestWaitingTopicIsNotPromotedWithTheRoute(t *testing.T) {
	for _, kind := range []cutover.Kind{cutover.Undo, cutover.Failback} {
		t.Run(string(kind), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.topics = withRules(removePrefix)
				w.a.create("prod.orders", 1)
				w.a.produce("prod.orders", 2)
				m := w.run()
				m.failOverEarly()
				before := m.count(events.PatternMatchesNothing)
				w.a.create("orders", 1)
				other := w.a.produce("orders", 2)
				testkit.AwaitTrue(t, func() bool { return m.count(events.PatternMatchesNothing) > before }, "no event about the topic")

				m.do(kind)
				if kind == cutover.Undo {
					w.a.produce("prod.orders", 1)
					w.b.AwaitValues("orders", w.a.Values("prod.orders"))
					m.awaitCondition(status.TopicMissing, true)
				} else {
					w.b.produce("orders", 1)
					w.a.AwaitValues("prod.orders", w.b.Values("orders"))
				}
				require.Equal(t, other, w.a.Values("orders"))
			})
		})
	}
}

func TestReverseDirectionDoesNotDropATopicWhoseRuleIsGone(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		const include = `include: ['prod\..*']`
		w.topics = include + ", rules: [" + removePrefix + "]"
		w.a.create("prod.x", 1)
		w.a.create("prod.prod.x", 1)
		m := w.run()
		m.caughtUp()
		m.promoteAndReverse()
		m.caughtUp()

		// Both clusters have a topic prod.x, and --topics means that of the route's source.
		planned, err := m.request(request{Kind: cutover.Promote, Reverse: true, DryRun: true, Topics: []string{`prod\.x`}})
		require.NoError(t, err)
		require.Equal(t, []string{"x"}, planned.Topics)

		require.Contains(t, string(m.succeed("topics", "rebuild", "prod.x", "--dry-run")), "its copy is named prod.x")

		m.Stop()
		w.topics = include
		m = w.run()
		testkit.AwaitTrue(t, func() bool {
			return strings.Contains(m.command("routes", "list").String(), route.KeepNameRule("prod.prod.x", "prod.x"))
		}, "the reverse direction has not failed")

		m.Stop()
		w.topics = include + ", rules: [" + route.KeepNameRule("prod.prod.x", "prod.x") + ", " + route.KeepNameRule("prod.x", "x") + "]"
		w.run()
		w.a.AwaitValues("prod.x", w.b.produce("x", 2))
	})
}

func TestNewTopicWaitsUntilTheProcessesAgreeOnItsName(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.extra = "coordination: {backend: kafka, session_timeout: 6s}"
		w.a.create("orders", 1)
		leader := w.run()
		leader.caughtUp()
		follower := w.run()
		follower.awaitProbe("/startupz")
		w.topics = withRules(removePrefix)
		follower.rewrite(w)
		leader.awaitCondition(status.ConfigurationDiffers, true)

		w.a.create("prod.late", 1)
		values := w.a.produce("prod.late", 2)
		leader.awaitCondition(status.TopicMissing, true)
		leader.rewrite(w)
		w.b.AwaitValues("late", values)
		require.NotContains(t, w.b.topics(), "prod.late")
	})
}

// Regression test: discovery stored that the topic had returned, did not assign it, and then forgot that an operator had added
// it. A leader change between those two writes had the same effect.
func TestRecreatedManualTopicReturnsAlthoughItsAssignmentIsDelayed(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.extra = "coordination: {backend: kafka, session_timeout: 6s}"
		w.topics = "include: [orders]"
		w.a.create("orders", 1)
		w.a.create("manual", 1)
		leader := w.run()
		leader.caughtUp()
		leader.succeed("topics", "add", "manual")
		values := w.a.produce("manual", 2)
		leader.caughtUp()
		_, err := w.a.Admin.DeleteTopic(t.Context(), "manual")
		require.NoError(t, err)
		leader.awaitVerdict(leader.Route, func(s *api.Status) bool { return s.Route.Topics == 1 })

		follower := w.run()
		follower.awaitProbe("/startupz")
		w.topics += ", rules: [{match: unused, rename: other}]"
		follower.rewrite(w)
		leader.awaitCondition(status.ConfigurationDiffers, true)
		w.a.create("manual", 1)
		w.a.Reconnect()
		values = append(values, w.a.produce("manual", 2)...)
		_ = leader.wait("manual") // runs a discovery

		leader.rewrite(w)
		w.b.AwaitValues("manual", values)
	})
}

func TestNewTopicIsNotAppendedToTheOldCopyOfAnotherTopic(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = withRules(removePrefix)
		w.a.create("prod.orders", 1)
		old := w.a.produce("prod.orders", 2)
		m := w.run()
		m.caughtUp()

		w.topics += `, exclude: ['prod\.orders']`
		w.reloadFile(m, events.ConfigReloaded)
		m.awaitEvent(events.TopicDeselected)
		w.a.create("orders", 1)
		fresh := w.a.produce("orders", 2)
		m.awaitCondition(status.TopicMissing, true)
		require.Error(t, m.command("topics", "add", "orders").Err())
		require.Equal(t, old, w.b.Values("orders"))

		_, err := w.b.Admin.DeleteTopic(t.Context(), "orders")
		require.NoError(t, err)
		w.b.AwaitValues("orders", fresh)
	})
}

func TestOldCopyOfAStoppedTopicDoesNotReturnUnderAnotherName(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = withRules(removePrefix)
		for _, name := range []string{"prod.orders", "prod.removed", "prod.excluded"} {
			w.a.create(name, 1)
			w.a.produce(name, 1)
		}
		m := w.run()
		m.caughtUp()
		m.succeed("topics", "remove", "prod.removed", "--yes")
		w.topics += `, exclude: ['prod\.excluded']`
		w.reloadFile(m, events.ConfigReloaded)
		m.awaitEvent(events.TopicDeselected)

		m.failOverEarly()
		m.do(cutover.Failback)
		w.b.create("new", 1)
		w.a.AwaitValues("new", w.b.produce("new", 1))
		require.ElementsMatch(t, []string{"prod.orders", "prod.removed", "prod.excluded", "new"}, w.a.topics())
	})
}

func TestReloadAppliesRulesOrRefusesThem(t *testing.T) {
	testkit.Race(t)
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("prod.orders", 1)
		w.a.produce("prod.orders", 3)
		m := w.run()
		m.caughtUp()

		w.reload(m, removePrefix, events.ConfigReloadFailed)
		require.Contains(t, w.causeway("check", "--config", m.file).String(), route.KeepNameRule("prod.orders", "prod.orders"))
		w.reload(m, `{match: 'prod.*', filter: {tombstones: drop}}`, events.ConfigReloadFailed)
		w.reload(m, `{match: 'prod.*', replication_factor: 1}`, events.ConfigReloadFailed)

		// The first remedy keeps the name of the running topic.
		const retention = `{match: 'prod\..*', configs: {retention.ms: 999999999999}}`
		w.reload(m, route.KeepNameRule("prod.orders", "prod.orders")+", "+removePrefix+", "+retention, events.ConfigReloaded)
		w.a.create("prod.late", 1)
		w.b.AwaitValues("late", w.a.produce("prod.late", 2))
		require.NoError(t, w.b.checkConfigs("late", "retention.ms=999999999999"))
		testkit.Await(t, func() error { return w.b.checkConfigs("prod.orders", "retention.ms=999999999999") })

		// The second remedy copies it again.
		old := w.a.Values("prod.orders")
		m.succeed("topics", "remove", "prod.orders", "--yes")
		w.a.produce("prod.orders", 2)
		w.reload(m, removePrefix+", "+retention, events.ConfigReloaded)
		m.succeed("topics", "add", "prod.orders")
		m.succeed("partitions", "reset", "--topic", "prod.orders", "--to", "target", "--yes")
		w.b.AwaitValues("orders", w.a.Values("prod.orders"))
		require.Equal(t, old, w.b.Values("prod.orders"))
		m.awaitProblems()

		m.Stop()
		m = w.run()
		w.a.produce("prod.orders", 1)
		m.caughtUp()
		w.verify(m)
	})
}

func TestReloadKeepsTheNamesOfMovedTopics(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = withRules(removePrefix)
		w.a.create("prod.orders", 1)
		m := w.run()
		m.failOverEarly()
		w.reload(m, "", events.ConfigReloadFailed)

		m.do(cutover.Failback)
		w.b.create("new", 1)
		w.a.AwaitValues("new", w.b.produce("new", 1))
		w.reload(m, `{match: new, rename: other}, `+removePrefix, events.ConfigReloadFailed)
		w.a.AwaitValues("prod.orders", w.b.produce("orders", 2))

		w.topics = withRules(removePrefix) + ", exclude: [local]"
		w.reloadFile(m.in(route.Forward), events.ConfigReloaded) // the reverse direction restarts, and forgets its events
		w.b.create("local", 1)
		w.b.create("later", 1)
		w.a.AwaitValues("later", w.b.produce("later", 1))
		require.NotContains(t, w.a.topics(), "local", "the reverse direction applies a new exclusion")
	})
}

func TestLaterFailbackRestoresTheNameOfALaterTopic(t *testing.T) {
	for _, backend := range []string{"offsets: {dir: $DIR/state}", "coordination: {backend: kafka, session_timeout: 6s}"} {
		t.Run(backend[:7], func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.extra = backend
				w.topics = withRules(removePrefix)
				w.a.create("prod.first", 1)
				w.a.create("stays", 1)
				m := w.run()
				m.caughtUp()
				m.complete(request{Kind: cutover.Promote, Reverse: true, Topics: []string{`prod\.first`}})

				w.a.create("prod.second", 1)
				w.b.AwaitValues("second", w.a.produce("prod.second", 1))
				m.in(route.Forward).complete(request{Kind: cutover.Promote, Reverse: true, Topics: []string{`prod\.second`}})
				for _, name := range []string{"first", "second"} {
					w.b.produce(name, 2)
					w.a.AwaitValues("prod."+name, w.b.Values(name))
					require.NotContains(t, w.a.topics(), name)
				}
			})
		})
	}
}

func TestACLsFollowARemovedPrefix(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		for _, name := range []string{"prod.pay", "payroll"} {
			w.a.create(name, 1)
		}
		for user, prefix := range map[string]string{"User:all": "prod.", "User:pay": "prod.pay"} {
			acl := kadm.NewACLs().Topics(prefix).Allow(user).Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternPrefixed)
			_, err := w.a.Admin.CreateACLs(t.Context(), acl)
			require.NoError(t, err)
		}
		w.file = fmt.Sprintf(`route:
  source: {name: a, bootstrap: [%s]}
  target: {name: b, bootstrap: [%s]}
  topics: {discover_interval: 1s, %s}
  sync: {acls: {enabled: true}}
worker: {memory: %s}
%s
`, w.a.address, w.b.address, withRules(removePrefix), memory, w.extra)
		w.run().caughtUp()

		want := []string{"User:all LITERAL pay", "User:pay LITERAL pay"}
		filter := kadm.NewACLs().Topics().Allow().AllowHosts().Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternAny)
		testkit.Await(t, func() error {
			described, err := w.b.Admin.DescribeACLs(t.Context(), filter)
			if err != nil {
				return err
			}
			var found []string
			for _, acl := range described[0].Described {
				found = append(found, fmt.Sprintf("%s %s %s", acl.Principal, acl.Pattern, acl.Name))
			}
			slices.Sort(found)
			if !slices.Equal(found, want) {
				return fmt.Errorf("the target has the ACLs %q", found)
			}
			return nil
		})
	})
}
