package cutover

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

func TestNoCommandIsAToggle(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = "include: [orders, clicks], rename: 'copy.{topic}'"
		w.a.create("orders", 1)
		w.a.create("clicks", 1)
		m := w.run()
		expect := func(code int, line, text string) {
			t.Helper()
			result := m.command(strings.Fields(line)...)
			t.Logf("causeway %s\n%s%s", line, result.Stderr, result.Stdout)
			require.Equal(t, code, result.Code, line)
			require.Contains(t, result.Stdout+result.Stderr, text, line)
		}
		stays := func(cluster string) {
			t.Helper()
			for _, line := range []string{
				"promote", "promote --reverse --yes", "failover --dry-run", "failover --yes -o json",
				"promote --topics orders", "promote --topics copy.orders",
			} {
				expect(0, line+" --to "+cluster, "already on "+cluster)
			}
		}

		m.caughtUp()
		stays("a")
		expect(1, "promote --to c", "a or b")

		expect(0, "promote --yes", "done")
		stays("b")
		expect(0, "promote --reverse --to b", "causeway failback")
		expect(1, "promote --to a --yes", "causeway cutovers undo")
		expect(1, "promote --yes", "destination_required")
		expect(0, "cutovers undo --yes", "done")
		expect(0, "cutovers undo --yes", "nothing was changed")

		expect(0, "promote --to b --topics clicks --yes", "done")
		expect(0, "promote --reverse --to b --yes", "not mirrored back")
		expect(1, "promote --to a --yes", "--accept partial_move")
		expect(0, "failback --yes", "--to a")
		expect(0, "failback --yes", "nothing was changed")
		stays("b")
		expect(1, "promote --reverse --yes", "`causeway promote --reverse --to a")
		expect(1, "failover --dry-run", "`causeway failover --to a")

		expect(0, "promote --reverse --to a --topics orders --yes", "done")
		expect(0, "promote --reverse --to a --yes", "done")
		stays("a")
		expect(0, "failback --yes", "nothing was changed")
		m.awaitRoutes("default a>b")
	})
}

func TestPromoteMovesAnUndiscoveredTopicAlthoughAllOthersHaveArrived(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.discoverInterval = time.Hour
		m := w.mirroring("orders", "unused")
		m.cutover(cutover.Promote, m.Route, "--to", "b", "--reverse", "--topics", "orders")
		m.succeed("topics", "remove", "unused", "--yes") // discovery stays on a

		w.a.create("clicks", 1)
		written := w.a.produce("clicks", 3)

		w.bed.Network.Set("a", "*", simulation.Hanging)
		plan := m.cutover(cutover.Promote, m.Route, "--to", "b")
		require.Equal(t, []status.Code{status.TopicsOmitted}, codes(plan.Warnings))
		w.bed.Network.Set("a", "*", simulation.Up)

		plan = m.cutover(cutover.Promote, m.Route, "--to", "b")
		require.Equal(t, []string{"clicks"}, plan.Topics)
		w.b.AwaitValues("clicks", written)
	})
}

func TestRepeatedPromoteNamesATopicThatNeitherDirectionMirrors(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.create("clicks", 1)
		m := w.run()
		m.caughtUp()
		m.cutover(cutover.Promote, m.Route, "--to", "b", "--reverse")
		m.succeed("topics", "remove", "clicks", "--yes")

		// The report of the first command lists both topics, so it is no response even to an exact repetition.
		for _, flag := range []string{"--reverse=true", "--reverse=false"} {
			plan := m.cutover(cutover.Promote, m.Route, "--to", "b", flag)
			require.True(t, plan.Unchanged)
			require.Equal(t, []string{"orders"}, plan.Topics)
			require.Equal(t, []status.Code{status.TopicsOmitted}, codes(plan.Warnings))
			require.Equal(t, []string{"clicks"}, plan.Warnings[0].Subjects)
		}
	})
}

func TestDestinationWithADifferentLeaderForEachDirection(t *testing.T) {
	simulateDeployment(t, simulation.Refused, func(t *testing.T, d *deployment) {
		orders := d.addStream("orders", d.a, d.b)
		d.startOneRoute(2)
		d.promote(orders)
		d.failBack(orders)

		forward := d.last().in(route.Forward).awaitVerdict(orders.route, func(s *api.Status) bool { return s.Leader != "" })
		if forward.Leader == forward.ID { // the processes start together, so either can be the first to join
			slices.Reverse(d.processes)
		}

		// The oldest process keeps leading the forward direction, whose state is on b.
		oldest := d.processes[0]
		d.bed.Network.Set(oldest.host, "a", simulation.Refused)
		d.last().in(route.Reverse).awaitVerdict(orders.route, func(s *api.Status) bool {
			return s.Leader != "" && s.Leader != forward.Leader && s.Route.Healthy
		})

		require.True(t, d.last().cutover(cutover.Promote, orders.route, "--to", "b").Unchanged)
		require.Contains(t, d.last().command("promote", "--yes").Stderr, status.DestinationRequired)

		orders.produce()
		d.promote(orders)
		require.True(t, d.last().cutover(cutover.Promote, orders.route, "--to", "a").Unchanged)
		require.Contains(t, d.last().command("promote", "--to", "b", "--yes").Stderr, status.NotMirroredBack)

		// The oldest process cannot read where the topic is now, and must not respond from the forward direction alone.
		_, err := oldest.StartCutover(oldest.ctx(), cutover.Request{Kind: cutover.Promote, To: "b"})
		require.Equal(t, "no_leader", codeOf(err), err)
	})
}

func TestClustersWithOneNameAreNotMistakenForEachOther(t *testing.T) {
	for _, prefix := range []string{"", "copy."} {
		t.Run("prefix "+prefix, func(t *testing.T) {
			simulate(t, func(_ *testing.T, w *world) {
				w.file = fmt.Sprintf(`route:
  source: {name: kafka, bootstrap: [%s]}
  target: {name: kafka, bootstrap: [%s]}
  topics: {include: [orders], rename: '%s{topic}'}
worker: {memory: %s}
%s`, w.a.address, w.b.address, prefix, memory, w.extra)
				w.a.create("orders", 1)
				w.a.produce("orders", 3)
				m := w.run()
				m.caughtUp()
				m.do(cutover.Promote)
				m.refused(status.FailbackImpossible, cutover.Failback)
				m.do(cutover.Undo)

				m.do(cutover.Promote)
				w.b.produce(prefix+"orders", 2)
				w.verify(m)
			})
		})
	}
}
