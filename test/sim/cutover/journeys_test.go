package cutover

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const stateInKafka = "coordination: {backend: kafka}"

// mirroring starts a process that has copied one record of each topic.
func (w *world) mirroring(topics ...string) *process {
	w.t.Helper()
	for _, name := range topics {
		w.a.create(name, 1)
		w.a.produce(name, 1)
	}
	m := w.run()
	m.caughtUp()
	return m
}

// format replaces a cluster with an empty one that has the same ID.
func (w *world) format(s *site) {
	w.t.Helper()
	s.fake.Close()
	w.startCluster(s, kfake.ClusterID(s.name))
	s.Reconnect()
}

func (p *process) moveTo(cluster string, flags ...string) {
	p.t.Helper()
	p.succeed(append([]string{"promote", "--reverse", "--yes", "--to", cluster}, flags...)...)
}

// awaitSuccess repeats a command until it exits with 0.
func (p *process) awaitSuccess(args ...string) {
	p.t.Helper()
	testkit.Await(p.t, func() error { return p.command(args...).Err() })
}

// holds checks a condition for a simulated time in which each periodic check of the leader runs.
func holds(t *testing.T, condition func() bool) {
	t.Helper()
	tick := time.Tick(time.Second)
	for range 30 {
		<-tick
		require.True(t, condition())
	}
}

func TestDiscoveryFollowsTheLastTopic(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.extra = stateInKafka
		m := w.mirroring("one", "two")
		m.moveTo("b", "--topics", "one")
		m.moveTo("b", "--topics", "two")
		w.b.create("three", 1)
		w.a.AwaitValues("three", w.b.produce("three", 1))

		for _, name := range []string{"one", "two", "three"} {
			m.succeed("failover", "--to", "a", "--topics", name, "--accept", "source_reachable", "--yes")
			m.succeed("failback", "--topics", name, "--yes")
		}
		w.a.create("four", 1)
		w.b.AwaitValues("four", w.a.produce("four", 1))
		m.awaitRoutes("default a>b")
		m.awaitProblems()
	})
}

func TestTopicThatAnOperatorAddsAfterAMoveIsCopiedFromTheClusterThatUsesIt(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = "include: [orders]"
		w.b.create("older", 1)
		m := w.mirroring("orders")
		m.moveTo("b")
		for _, topic := range []string{"on-a", "used-on-b", "used-on-both"} {
			w.a.create(topic, 1)
			w.b.create(topic, 1)
		}
		w.a.produce("used-on-both", 1)
		w.b.produce("used-on-both", 1)
		require.Error(t, m.command("topics", "add", "used-on-both").Err())

		for topic, active := range map[string][2]*site{"on-a": {w.a, w.b}, "used-on-b": {w.b, w.a}, "older": {w.b, w.a}} {
			written := active[0].produce(topic, 2)
			m.succeed("topics", "add", topic)
			active[1].AwaitValues(topic, written)
		}
	})
}

func TestNewTopicsAreMirroredWhileBothDirectionsHaveTopics(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.b.create("unrelated", 1)
		w.b.produce("unrelated", 1)
		m := w.mirroring("one", "two", "removed")
		m.succeed("topics", "remove", "removed", "--yes")
		m.moveTo("b", "--topics", "one")
		back := m.in(route.Reverse)
		back.awaitProblems()

		w.b.create("new", 1)
		w.a.AwaitValues("new", w.b.produce("new", 1))
		back.awaitProblems()

		m.moveTo("b", "--topics", "two")
		w.a.create("late", 1)
		written := w.a.produce("late", 1)
		require.Equal(t, []string{"late"}, m.cutover(cutover.Promote, m.Route, "--to", "b").Topics)
		require.Equal(t, written, w.b.Values("late"))
		require.Nil(t, w.a.fake.TopicInfo("unrelated"))
		require.Len(t, w.a.Values("removed"), 1)
	})
}

func TestRetirementGivesUpTheStandby(t *testing.T) {
	for _, standby := range []string{"running", "off", "off before a restart", "off without the state"} {
		t.Run(standby, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				if standby != "off without the state" {
					w.extra = stateInKafka
				}
				m, g := w.withGateway()
				m.moveTo("b")
				w.b.create("new", 1)
				copied := w.b.produce("new", 1)
				w.a.AwaitValues("new", copied)
				restart := func() {
					m.Kill()
					m = w.run()
					g.change(func() { g.api = m })
				}
				if standby != "running" {
					w.a.lose()
				}
				if standby == "off before a restart" {
					restart()
				}

				for range 2 {
					m.succeed("cutovers", "retire", "--yes")
					m.awaitStatus(status.StateRetired, 0)
					m.succeed("status")
					w.b.produce("new", 1)
					w.a.lose()
					restart()
				}
				m.awaitProbe("/startupz")
				m.gateway("two").forwardsTo("b", 1)
				w.a.restore()
				w.a.Reconnect()
				holds(t, func() bool { return slices.Equal(copied, w.a.Values("new")) })
				m.awaitStatus(status.StateRetired, 0)

				m.succeed("failback", "--accept", "topic_rebuilt", "--yes")
				w.a.AwaitValues("new", w.b.Values("new"))
				m.awaitRoutes("default b>a")
				m.awaitStatus(status.StateMirroring, 0)
			})
		})
	}
}

func TestRetirementOfOneTopicKeepsTheStandbyOfTheOthers(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.extra = stateInKafka
		m := w.mirroring("one", "two", "three")
		m.moveTo("b")
		m.succeed("cutovers", "retire", "--topics", "one", "--yes")
		w.a.lose()
		m.succeed("cutovers", "retire", "--topics", "two", "--yes")
		for _, name := range []string{"one", "two", "three"} {
			w.b.produce(name, 1)
		}
		holds(t, func() bool { return m.wait("") != nil })

		w.a.restore()
		w.a.Reconnect()
		w.a.AwaitValues("three", w.b.Values("three"))
		m.awaitStatus(status.StateMirroring, 0)
		m.awaitSuccess("wait") // it runs discovery, until which the workers may have continued
		copied := len(w.a.Values("two"))
		w.b.produce("two", 1)
		holds(t, func() bool { return len(w.a.Values("one")) == 1 && len(w.a.Values("two")) == copied })
		m.succeed("cutovers", "retire", "--yes")
		m.awaitStatus(status.StateRetired, 0)
	})
}

func TestReplacedStandbyGetsNoRetiredTopic(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.extra = stateInKafka
		m := w.mirroring("one", "two")
		m.moveTo("b")
		m.succeed("cutovers", "retire", "--topics", "two", "--yes")
		holds(t, func() bool { return m.wait("") == nil })

		w.format(w.a)
		m.awaitRoutes("default a>b")
		m.awaitSuccess("failback", "--rebuild", "--topics", "one", "--yes")
		w.b.create("new", 1)
		w.a.AwaitValues("new", w.b.produce("new", 1))
		m.awaitSuccess("status")

		topics, err := w.a.Admin.ListTopics(t.Context())
		require.NoError(t, err)
		require.NotContains(t, topics.Names(), "two")
	})
}

func TestClusterReturnsEmptyWithItsOldID(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.extra = stateInKafka
		m := w.mirroring("orders")
		written := w.a.Values("orders")
		m.moveTo("b")
		m.moveTo("a")
		m.awaitRoutes("default a>b")

		w.format(w.b) // the standby of the forward direction
		m.awaitStatus(status.StateFailed, 0, status.RouteFailed)
		m.succeed("routes", "resume", "default")
		w.b.AwaitValues("orders", written)
		m.awaitSuccess("status")

		w.a.lose()
		m.do(cutover.Failover)
		for range 2 { // the old source, and then the standby of the reverse direction
			w.format(w.a)
			m.awaitRoutes("default a>b")
			m.awaitSuccess("failback", "--rebuild", "--yes")
			w.a.AwaitValues("orders", written)
			m.awaitSuccess("status")
			holds(w.t, func() bool { return m.wait("") == nil })
		}
	})
}

func TestRetiredRouteNeedsNoClusterOfARehearsal(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.extra = stateInKafka
		m := w.mirroring("orders")
		m.moveTo("b")
		m.moveTo("a")
		m.succeed("promote", "--to", "b", "--yes")
		m.succeed("status")
		m.succeed("cutovers", "retire", "--yes")
		m.Kill()
		w.a.lose()
		w.run().awaitSuccess("status")
	})
}

func TestEveryProcessAppliesTheRetirementOfRenamedTopics(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.extra = stateInKafka
		w.topics += `, rename: "copy.{topic}"`
		leader := w.mirroring("one", "two")
		other := w.run()
		other.moveTo("b")
		other.succeed("cutovers", "retire", "--topics", "one", "--yes")
		w.bed.Network.Set("a", "*", simulation.Hanging)
		w.b.produce("copy.two", 1)
		other.awaitVerdict(other.Route, func(s *api.Status) bool { return s.Route.Partial })

		other.succeed("cutovers", "retire", "--yes")
		for _, m := range []*process{leader, other} {
			holds(t, func() bool { return m.command("status").Err() == nil })
			m.awaitStatus(status.StateRetired, 0)
		}
	})
}

func TestDeletedStateTopicIsNoReplacedCluster(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.extra = "coordination: {backend: kafka, name: m}"
		m := w.mirroring("orders")
		holds(t, func() bool { return m.wait("") == nil })
		_, err := w.b.Admin.DeleteTopic(t.Context(), "__causeway-state-m")
		require.NoError(t, err)
		holds(t, func() bool {
			verdict := m.awaitVerdict(m.Route, func(s *api.Status) bool { return !s.Route.Healthy })
			return verdict.Route.State != status.StateFailed
		})
	})
}

func TestOnlyRecordsSinceTheFailoverAreLateWrites(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroring("tail", "restarted")
		m.Kill()
		w.a.produce("tail", 2)
		_, end := w.a.begin("tail", 1)
		w.a.lose()
		m = w.run()
		m.do(cutover.Failover)
		m.Kill()
		w.a.restore()
		w.a.produce("restarted", 1)

		m = w.run()
		m.awaitEvent(events.SourceWrittenAfterCutover)
		end(kgo.TryAbort)
		holds(t, func() bool {
			verdict := m.awaitVerdict(m.Route, func(*api.Status) bool { return true })
			written, _ := status.Find(verdict.Route.Conditions, status.SourceWrittenAfterCutover)
			return slices.Equal(written.Subjects, []string{"restarted"})
		})
	})
}

func TestTopicsOfAnotherDeploymentCauseNoWarning(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = "include: [theirs]"
		w.mirroring("theirs").do(cutover.Promote)
		w.topics = "include: [ours]"
		w.extra = stateInKafka
		require.Zero(t, w.mirroring("ours").count(events.TopicDeselected))
	})
}

// The operator means the cluster that is lost, but a retirement gives up the other one.
func TestRetirementKeepsTheStandbyOfALostCluster(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroring("orders")
		m.moveTo("b")
		w.b.lose()
		require.ErrorContains(t, m.command("cutovers", "retire", "--yes").Err(), "causeway failover --to a")
		m.succeed("failover", "--to", "a", "--yes")
		m.succeed("cutovers", "retire", "--yes")
		m.awaitSuccess("status")
	})
}

func TestRefusedRetirementPrintsTheCommandThatEndsMirroring(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroring("one", "two")
		m.moveTo("b")
		m.moveTo("a")
		require.ErrorContains(t, m.command("cutovers", "retire", "--yes").Err(), "causeway topics remove one")
		m.succeed("topics", "remove", "one", "--yes")
		w.a.produce("one", 1)
		holds(t, func() bool { return len(w.b.Values("one")) == 1 })
	})
}

func TestReplacedStandbyWithoutTheStateIsRebuilt(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroring("one", "two")
		w.a.consume("one", 1)
		m.moveTo("b")
		m.moveTo("a")
		w.replace(w.b)
		w.a.produce("one", 1)
		m.awaitVerdict(m.Route, func(s *api.Status) bool {
			lost, _ := status.Find(s.Route.Conditions, status.TargetUnreachable)
			return strings.Contains(lost.Remedy, "causeway topics rebuild '.*'")
		})
		m.refused(status.RebuildImpossible, cutover.Rebuild, "one")
		w.b.create("two", 1)
		w.b.produce("two", 1)
		m.refused(status.RebuildImpossible, cutover.Rebuild, ".*")
		_, err := w.b.Admin.DeleteTopic(t.Context(), "two")
		require.NoError(t, err)

		m.succeed("topics", "rebuild", ".*", "--dry-run")
		m.succeed("topics", "rebuild", ".*", "--yes")
		w.b.AwaitValues("one", w.a.Values("one"))
		w.b.AwaitCommitted(group, "one", 0, 1)
		m.awaitProblems()
		m.awaitSuccess("status")
		m.moveTo("b")
		m.moveTo("a")
	})
}

func TestFailbackFindsAGroupOnAReplacedCluster(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		m := w.mirroring("orders")
		w.a.consume("orders", 1)
		m.failOverEarly()
		w.b.produce("orders", 1)
		w.b.consume("orders", all)
		w.replace(w.a)
		w.a.create("orders", 1)
		member := w.a.Connect(kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"))
		defer member.Close()
		m.refuses(status.GroupOnBothClusters, accepting(cutover.Failback, status.TopicRebuilt))
		member.Close()
		m.complete(accepting(cutover.Failback, status.TopicRebuilt))
	})
}

func TestStatusIsHealthyDirectlyAfterPromoteAndReverse(t *testing.T) {
	for name, extra := range map[string]string{"standalone": "", "state in Kafka": stateInKafka} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.extra = extra
				m := w.mirroring("orders")
				for _, cluster := range []string{"b", "a", "b"} {
					m.moveTo(cluster)
					result := m.command("status")
					require.Zero(t, result.Code, "on %s: %s%s", cluster, result.Stdout, result.Stderr)
				}
			})
		})
	}
}
