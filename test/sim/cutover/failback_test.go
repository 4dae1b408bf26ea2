package cutover

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// roundTrips moves the applications between the sites, starting on site a. Each site must have every record once, and
// the group must process every record once. The topic idle gets no records after the start, and empty never has any.
func roundTrips(w *world, m *process, rename func(string) string, moves int) {
	t := w.t
	t.Helper()
	from, to := w.a, w.b
	name := func(s *site, topic string) string {
		if s == w.b {
			return rename(topic)
		}
		return topic
	}
	idle := w.a.transact("idle")
	require.Len(t, w.a.consume("idle", 4), 4)
	var written, read []string
	for move := range moves {
		written = slices.Concat(written, from.produce(name(from, "orders"), 4), from.transact(name(from, "orders")))
		read = append(read, from.consume(name(from, "orders"), len(written)-len(read)-3)...)
		m.caughtUp()
		reversed := move == 2
		plan := m.complete(request{Kind: cutover.Promote, Reverse: reversed})
		require.Empty(t, plan.Warnings)
		want := cutover.Totals{Topics: 3, Partitions: 4, Groups: 1, ExactGroups: 1, RecoveryPoint: plan.Totals.RecoveryPoint}
		require.Equal(t, want, plan.Totals)
		require.Equal(t, written, to.Values(name(to, "orders")))
		written = append(written, to.produce(name(to, "orders"), 2)...)

		if !reversed {
			plan = m.do(cutover.Failback)
			require.Empty(t, plan.Warnings)
			require.Zero(t, plan.Totals.Missing)
		}
		if move == 0 {
			again := m.in(route.Forward).do(cutover.Failback)
			// The reverse direction gets the finished plan first, so the request can still find the plan running.
			again.Unchanged = false
			again.Summary = plan.Summary
			require.Equal(t, plan, again, "the second command does nothing")
		}
		from.AwaitValues(name(from, "orders"), written)
		m.awaitRoutes("default " + to.name + ">" + from.name)
		require.False(t, status.Has(m.awaitStatus(status.StateMirroring, 0).Conditions, status.StateOnSource))
		require.Empty(t, m.gaps())
		m.requireNoSurprise()
		from, to = to, from
	}
	require.Equal(t, written, append(read, from.consume(name(from, "orders"), all)...))
	require.Equal(t, idle[4:], from.consume(name(from, "idle"), all))
	require.Equal(t, idle, to.Values(name(to, "idle")))
	plans, err := m.Cutovers(m.ctx())
	require.NoError(t, err)
	require.Len(t, plans, min(2*moves, 5), "the history must survive each change of direction")
}

func (w *world) createTopics() {
	w.a.create("orders", 2)
	w.a.create("idle", 1)
	w.a.create("empty", 1)
}

func sameName(topic string) string { return topic }

func TestRoundTripsWithAStateDirectory(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.createTopics()
		roundTrips(w, w.run(), sameName, 3)
	})
}

func TestRoundTripsWithRenamedTopicsOnTheKafkaBackend(t *testing.T) {
	testkit.NotShort(t)
	simulate(t, func(_ *testing.T, w *world) {
		w.createTopics()
		w.topics, w.extra = `include: [".*"], rename: "{source}.{topic}"`, "coordination: {backend: kafka}"
		w.run()
		roundTrips(w, w.run(), func(topic string) string { return "a." + topic }, 2)
	})
}

// Each plan is held at a step until its controller has been killed. The failover is held after the workers have stopped.
func TestRoundTripOnZooKeeperWithANewLeaderInEachPlan(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	w := newZooKeeperWorld(t)
	w.a.create("orders", 2)
	m := w.start("causeway-controller")
	worker := w.start("causeway-worker")
	interrupt := func(req request, step string, release func()) {
		t.Helper()
		plan := m.begin(req)
		m.awaitPlan(plan.ID, func(now *cutover.Plan) bool {
			return slices.ContainsFunc(now.Steps, func(s planstate.Step) bool { return s.Name == step && s.State == planstate.Running })
		})
		m.Kill()
		release()
		m = w.start("causeway-controller")
		m.requireDone(plan)
	}
	mirrored := w.a.transact("orders")
	read := w.a.consume("orders", 4)
	w.b.AwaitCommitted(group, "orders", 0, 4)
	m.caughtUp()

	despiteOffline := accepting(cutover.Failover, status.SourceReachable, status.TargetPartitionOffline, status.GroupNotSynced)
	interrupt(despiteOffline, "record", w.b.takeOffline("orders", 1))
	fresh := w.b.transact("orders")
	require.Equal(t, slices.Concat(mirrored, fresh), append(read, w.b.consume("orders", all)...))

	stranded := w.a.produce("orders", 3)
	interrupt(accepting(cutover.Failback), "check", w.a.takeOffline("orders", 1))
	require.Equal(t, stranded, m.stranded("orders"))
	w.a.AwaitValues("orders", slices.Concat(mirrored, stranded, fresh))
	require.NoError(t, m.AcceptGaps(m.ctx(), m.gaps()))

	unread := w.b.produce("orders", 3)
	interrupt(request{Kind: cutover.Promote, Reverse: true}, "drain", w.b.takeOffline("orders", 1))
	require.Equal(t, unread, w.a.consume("orders", all))
	last := w.a.produce("orders", 2)
	w.b.AwaitValues("orders", slices.Concat(mirrored, fresh, unread, last))
	require.Equal(t, slices.Concat(mirrored, stranded, fresh, unread, last), w.a.Values("orders"))
	m.awaitRoutes("default a>b")
	m.awaitStatus(status.StateMirroring, 0)
	m.awaitEvent(events.TopicPromoted) // an earlier leader has emitted the event

	workers, err := client.All[api.Worker](m.ctx(), m.Client, "/api/v1/workers", nil)
	require.NoError(t, err)
	require.Len(t, workers, 1)
	require.Equal(t, worker.base, workers[0].Address)
	require.NotEmpty(t, workers[0].Version)
}

func TestPartialFailbackListsBothDirections(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.topics = `include: [".*"], rename: "{source}.{topic}"`
		written := map[string][]string{}
		for _, topic := range []string{"first", "second"} {
			w.a.create(topic, 1)
			written[topic] = w.a.produce(topic, 3)
		}
		m := w.run()
		m.caughtUp()
		m.do(cutover.Promote, "first")
		written["first"] = append(written["first"], w.b.produce("a.first", 2)...)
		m.do(cutover.Failback, "first")
		w.a.AwaitValues("first", written["first"])
		written["second"] = append(written["second"], w.a.produce("second", 2)...)
		w.b.AwaitValues("a.second", written["second"])
		m.awaitRoutes("default a>b", "default b>a")
		m.in(route.Forward).awaitStatus(status.StateMirroring, 0)
		m.in(route.Reverse).awaitStatus(status.StateMirroring, 0)

		m.in(route.Forward).failOverEarly()
		m.in(route.Forward).do(cutover.Failback)
		m.awaitRoutes("default b>a")
		m.Kill()
		w.run().awaitRoutes("default b>a")
		for topic := range written {
			w.a.AwaitValues(topic, append(written[topic], w.b.produce("a."+topic, 2)...))
		}
	})
}

// The mirror crashes with a checkpoint that is older than the target, and restarts while the source is down.
func TestFailoverAfterACrashAndFailbackWithAStrandedTail(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		mirrored := w.a.produce("orders", 5)
		read := w.a.consume("orders", 3)
		m := w.run()
		w.b.AwaitCommitted(group, "orders", 0, 3)
		mirrored = append(mirrored, w.a.transact("orders")...)
		w.b.AwaitValues("orders", mirrored)
		m.Kill()
		stranded := w.a.transact("orders")
		w.a.lose()
		fresh := w.b.produce("orders", 2) // the producers move before the failover

		m = w.run()
		plan := m.do(cutover.Failover)
		require.EqualValues(t, len(mirrored), plan.Partitions[0].TargetOffset)
		require.EqualValues(t, -1, plan.Partitions[0].Missing)
		require.EqualValues(t, -1, plan.Totals.Missing)
		verdict := m.awaitStatus(status.StatePromoted, 1, status.FailedOver)
		require.EqualValues(t, -1, verdict.LagRecords)
		require.EqualValues(t, -1, verdict.RecoveryPointSeconds)
		require.Error(t, m.wait("orders"), "the stranded tail is unknown")
		require.Equal(t, slices.Concat(mirrored, fresh), append(read, w.b.consume("orders", all)...))

		w.a.restore()
		require.Equal(t, stranded, m.stranded("orders"))
		m.awaitStatus(status.StatePromoted, 1, status.FailedOver, status.StrandedRecords)
		plan = m.do(cutover.Failback)
		require.Equal(t, []status.Code{status.StrandedRecords}, codes(plan.Warnings))
		w.a.AwaitValues("orders", slices.Concat(mirrored, stranded, fresh))
		require.Equal(t, slices.Concat(mirrored, fresh), w.b.Values("orders"))
		m.awaitStatus(status.StateMirroring, 0)
		require.Equal(t, stranded, m.stranded("orders"), "the records of the reverse direction are not stranded")

		// The group has not read the stranded tail, so it moves back to there. Even a forced sync does not skip the tail.
		w.a.AwaitCommitted(group, "orders", 0, w.a.Records("orders")[len(mirrored)-1].Offset+1)
		m.caughtUp()
		require.NoError(t, m.post("groups/"+group+"/sync?force=true", nil))
		require.Zero(t, m.complete(accepting(cutover.Promote, status.GroupRepeatsRecords)).Totals.ExactGroups)
		require.Equal(t, slices.Concat(stranded, fresh), w.a.consume("orders", all))
	})
}

func TestNextLeaderFinishesThePlan(t *testing.T) {
	testkit.Race(t)
	simulate(t, func(t *testing.T, w *world) {
		w.extra = "coordination: {backend: kafka, session_timeout: 6s}"
		w.a.create("orders", 4)
		leader := w.run()
		leader.caughtUp()
		other := w.run()
		stop := w.a.keepProducing("orders")
		plan, err := leader.request(request{Kind: cutover.Promote})
		require.NoError(t, err)
		leader.Kill()
		stop()
		plan = other.finish(plan)
		require.Equal(t, planstate.Done, plan.State, plan.Reason)
		require.Equal(t, w.a.Values("orders"), w.b.Values("orders"))
	})
}

func TestNewTopicsOfBothSitesAreMirroredAfterAFailback(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = `include: ["pay.*"], rename: "{source}.{topic}"`
		w.a.create("pay-old", 1)
		m := w.run()
		require.True(t, m.failOverEarly().WholeRoute)
		w.b.create("a.pay-new", 1)
		w.b.create("a.other", 1)
		fresh := w.b.produce("a.pay-new", 3)

		plan := m.do(cutover.Failback)
		require.Equal(t, []string{"pay-old"}, plan.Topics)
		require.Contains(t, codes(plan.Warnings), status.TopicCreatedOnTarget)
		w.a.create("pay-late", 1)
		w.b.AwaitValues("a.pay-late", w.a.produce("pay-late", 2))
		w.b.create("a.pay-later", 1)
		w.a.AwaitValues("pay-later", w.b.produce("a.pay-later", 1))
		w.a.AwaitValues("pay-new", fresh)
		require.Nil(t, w.a.fake.TopicInfo("other"))
	})
}

func TestRebuildFillsAReplacedSourceAndTheClientsMoveBack(t *testing.T) {
	testkit.Race(t)
	simulate(t, func(t *testing.T, w *world) {
		w.extra = "coordination: {backend: kafka}"
		w.a.create("orders", 2)
		written := w.a.transact("orders")
		m := w.run()
		m.failOverEarly()
		w.replace(w.a)
		written = append(written, w.b.transact("orders")...)
		read := w.b.consume("orders", 8)
		m.refused(status.TopicRebuilt, cutover.Failback)
		m.complete(accepting(cutover.Failback, status.TopicRebuilt))
		w.a.AwaitValues("orders", written)
		m.promoteAndReverse()
		require.Equal(t, written, append(read, w.a.consume("orders", all)...))

		m.Stop()
		m = w.run()
		w.b.AwaitValues("orders", append(written, w.a.produce("orders", 2)...))
		m.awaitRoutes("default a>b")
		m.awaitStatus(status.StateMirroring, 0)
	})
}

func TestDrillEndsWhereItBegan(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.extra = "coordination: {backend: kafka}"
		w.a.create("orders", 2)
		written := w.a.transact("orders")
		m := w.run()
		m.caughtUp()
		before := m.awaitRoutes("default a>b").Routes[0]

		m.succeed("failover", "--accept", "source_reachable", "--yes")
		stranded := w.a.produce("orders", 1)
		written = append(written, w.b.transact("orders")...)
		file := filepath.Join(t.TempDir(), "stranded.jsonl")
		m.succeed("failback", "--export-stranded", file, "--accept", "stranded_records", "--yes")
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		var exported boundary.GapRecord
		require.NoError(t, json.Unmarshal(text, &exported))
		require.Equal(t, stranded[0], string(exported.Value))
		m.succeed("promote", "--reverse", "--to", "a", "--yes")

		w.b.AwaitValues("orders", append(written, w.a.transact("orders")...))
		m.succeed("wait")
		m.succeed("status")
		m.awaitProblems()
		w.verify(m)
		testkit.Await(t, func() error { // the reverse direction is removed in the background
			if after := m.awaitRoutes("default a>b").Routes[0]; after.HasOpposite || !reflect.DeepEqual(after.Entry, before.Entry) {
				return fmt.Errorf("the route is %+v instead of %+v", after, before)
			}
			return nil
		})
	})
}

// Regression test: the leader saw the progress of another process only after worker.commit_interval, unless group sync
// happened to request a commit.
func TestWaitDoesNotDependOnTheCommitIntervalOfAnotherProcess(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.extra = "coordination: {backend: kafka}"
		w.a.create("orders", 2)
		m := w.start("causeway-controller")
		w.start("causeway-worker")
		var written []string
		for range 2 { // the start of a partition also stores a checkpoint
			written = append(written, w.a.produce("orders", 4)...)
			m.caughtUp()
			require.Equal(t, written, w.b.Values("orders"))
		}
	})
}
