package cutover

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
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
	for range moves {
		written = slices.Concat(written, from.produce(name(from, "orders"), 4), from.transact(name(from, "orders")))
		read = append(read, from.consume(name(from, "orders"), len(written)-len(read)-3)...)
		m.caughtUp()
		plan := m.do(failover.Promote)
		require.Empty(t, plan.Warnings)
		require.Equal(t, failover.Totals{Topics: 3, Partitions: 4, Groups: 1, ExactGroups: 1}, plan.Totals)
		require.Equal(t, written, to.values(name(to, "orders")))
		written = append(written, to.produce(name(to, "orders"), 2)...) // before the reverse route exists

		plan = m.do(failover.Failback)
		require.Empty(t, plan.Warnings)
		require.Zero(t, plan.Totals.Missing)
		require.Equal(t, plan, m.do(failover.Failback), "the second command does nothing")
		from.await(name(from, "orders"), written)
		require.Empty(t, m.awaitStatus(status.StatePromoted, 4).Failover, "the route has ended")
		reverse := m.on(plan.ReverseRoute).awaitStatus(status.StateMirroring, 0)
		require.False(t, status.Has(reverse.Conditions, status.StateOnSource))
		m.requireNoSurprise()
		require.Equal(t, map[*site]string{w.a: "b-a", w.b: "default"}[from], plan.ReverseRoute)
		m, from, to = m.on(plan.ReverseRoute), to, from
	}
	require.Equal(t, written, append(read, from.consume(name(from, "orders"), all)...))
	require.Equal(t, idle[4:], from.consume(name(from, "idle"), all))
	require.Equal(t, idle, to.values(name(to, "idle")))
}

func (w *world) createTopics() {
	w.a.create("orders", 2)
	w.a.create("idle", 1)
	w.a.create("empty", 1)
}

func sameName(topic string) string { return topic }

func TestRoundTripsWithAStateDirectory(t *testing.T) {
	w := newWorld(t)
	w.createTopics()
	roundTrips(w, w.run(), sameName, 3)
}

func TestRoundTripsWithRenamedTopicsOnTheKafkaBackend(t *testing.T) {
	w := newWorld(t)
	w.createTopics()
	w.topics, w.extra = `include: [".*"], rename: "{source}.{topic}"`, "coordination: {backend: kafka}"
	w.start("causeway", "run")
	roundTrips(w, w.start("causeway", "run"), func(topic string) string { return "a." + topic }, 2)
}

func TestRoundTripsInZooKeeperMode(t *testing.T) {
	testkit.Integration(t)
	w := newWorld(t)
	w.createTopics()
	w.extra = fmt.Sprintf("coordination: {zookeeper: %q, cluster: %s}\noffsets: {group: %[2]s}", kafkatest.SharedZooKeeper(t).Addr(), kafkatest.Name(t, "mirror"))
	m := w.start("controller")
	w.start("worker")
	roundTrips(w, m, sameName, 2)
}

func TestLaterFailbackExtendsTheReverseRoute(t *testing.T) {
	w := newWorld(t)
	w.topics = `include: [".*"], rename: "{source}.{topic}"`
	written := map[string][]string{}
	for _, topic := range []string{"first", "second"} {
		w.a.create(topic, 1)
		written[topic] = w.a.produce(topic, 3)
	}
	m := w.run()
	m.caughtUp()
	m.do(failover.Promote)
	for _, topic := range []string{"first", "second"} {
		written[topic] = append(written[topic], w.b.produce("a."+topic, 2)...)
		require.Equal(t, "b-a", m.do(failover.Failback, topic).ReverseRoute)
		w.a.await(topic, written[topic])
	}
	require.NoError(t, m.run.Kill())
	w.run()
	for topic := range written {
		w.a.await(topic, append(written[topic], w.b.produce("a."+topic, 2)...))
	}
}

// The mirror crashes with a checkpoint that is older than the target, and restarts while the source is down.
func TestFailoverAfterACrashAndFailbackWithAStrandedTail(t *testing.T) {
	w := newWorld(t)
	w.a.create("orders", 1)
	mirrored := w.a.produce("orders", 5)
	read := w.a.consume("orders", 3)
	m := w.run()
	awaitSync(w.b, "orders", 3)
	mirrored = append(mirrored, w.a.transact("orders")...)
	w.b.await("orders", mirrored)
	require.NoError(t, m.run.Kill())
	stranded := w.a.transact("orders")
	w.a.down.Store(true)
	fresh := w.b.produce("orders", 2) // the producers move before the failover

	m = w.run()
	plan := m.do(failover.Failover)
	require.EqualValues(t, len(mirrored), plan.Partitions[0].TargetOffset)
	require.EqualValues(t, -1, plan.Partitions[0].Missing)
	require.EqualValues(t, -1, plan.Totals.Missing)
	verdict := m.awaitStatus(status.StatePromoted, 1, status.FailedOver)
	require.EqualValues(t, -1, verdict.LagRecords)
	require.EqualValues(t, -1, verdict.RecoveryPointSeconds)
	require.Error(t, m.wait("orders"), "the stranded tail is unknown")
	require.Equal(t, slices.Concat(mirrored, fresh), append(read, w.b.consume("orders", all)...))

	w.a.down.Store(false)
	require.Equal(t, stranded, m.stranded("orders"))
	m.awaitStatus(status.StatePromoted, 1, status.SourceWrittenAfterCutover, status.FailedOver, status.StrandedRecords)
	plan = m.do(failover.Failback)
	require.Equal(t, []status.Code{status.StrandedRecords}, codes(plan.Warnings))
	w.a.await("orders", slices.Concat(mirrored, stranded, fresh))
	require.Equal(t, slices.Concat(mirrored, fresh), w.b.values("orders"))
	m.awaitStatus(status.StatePromoted, 1)
	require.Equal(t, stranded, m.stranded("orders"), "the records of the reverse route are not stranded")

	// The group has not read the stranded tail, so it moves back to there. Even a forced sync does not skip the tail.
	back, onA := m.on(plan.ReverseRoute), w.a.records("orders")
	awaitSync(w.a, "orders", onA[len(mirrored)].Offset)
	back.caughtUp()
	require.NoError(t, back.post("groups/"+group+"/sync?force=true", nil))
	require.Zero(t, back.do(failover.Promote).Totals.ExactGroups)
	require.Equal(t, slices.Concat(stranded, fresh), w.a.consume("orders", all))
}

func TestNextLeaderFinishesThePlan(t *testing.T) {
	w := newWorld(t)
	w.extra = "coordination: {backend: kafka, session_timeout: 6s}"
	w.a.create("orders", 4)
	leader := w.start("causeway", "run")
	leader.caughtUp()
	other := w.start("causeway", "run")
	stop := w.a.keepProducing("orders")
	plan, err := leader.request(failover.Request{Kind: failover.Promote})
	require.NoError(t, err)
	require.NoError(t, leader.run.Kill())
	stop()
	plan = other.finish(plan)
	require.Equal(t, failover.Done, plan.State, plan.Reason)
	require.Equal(t, w.a.values("orders"), w.b.values("orders"))
}
