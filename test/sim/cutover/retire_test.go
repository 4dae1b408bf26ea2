package cutover

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestRetiredRouteIsHealthyWithoutItsSource(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		written := w.a.produce("orders", 2)
		m := w.run()
		m.caughtUp()
		m.refused(status.NotPromoted, cutover.Retire)
		m.refused(status.NotPromoted, cutover.Retire, "orders")
		w.a.lose()
		m.do(cutover.Failover)

		forecast := m.begin(request{Kind: cutover.Retire, DryRun: true})
		require.True(t, forecast.WholeRoute)
		require.EqualValues(t, -1, forecast.Totals.Missing)
		require.Equal(t, []status.Code{status.StrandedUnknown}, codes(forecast.Warnings))
		m.awaitStatus(status.StatePromoted, 1, status.FailedOver)
		require.Equal(t, forecast.Warnings, m.do(cutover.Retire).Warnings)
		m.do(cutover.Retire) // the second command does nothing
		require.Equal(t, 1, m.count(events.TopicRetired))
		m.awaitStatus(status.StateRetired, 0)

		m.Kill()
		m = w.run()
		m.awaitEvent(events.TopicPromoted)
		m.awaitStatus(status.StateRetired, 0)
		m.caughtUp()
		m.awaitProbe("/readyz")
		m.awaitProbe("/startupz")

		// The old source returns, and has no influence. The readiness view runs topic discovery.
		w.a.restore()
		testkit.Await(t, func() error { _, err := w.a.Admin.Metadata(t.Context()); return err })
		written = append(written, w.a.produce("orders", 1)...)
		readiness, err := m.Readiness(m.ctx(), nil)
		require.NoError(t, err)
		require.Empty(t, readiness.Failover)
		m.caughtUp()
		m.awaitStatus(status.StateRetired, 0)

		plan := m.do(cutover.Failback)
		require.EqualValues(t, 1, plan.Totals.Missing)
		w.a.AwaitValues("orders", append(written, w.b.produce("orders", 2)...))

		// The measured tail replaces the gap without an end, which would cover every later record.
		known := m.gaps()
		require.Len(t, known, 1)
		require.EqualValues(t, 3, known[0].To)
	})
}

func TestRetiringSomeTopicsLeavesTheOthersMirrored(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.create("other", 1)
		m := w.run()
		m.caughtUp()
		m.do(cutover.Promote, "orders")
		w.a.produce("orders", 2)
		m.refused(status.NotPromoted, cutover.Retire, ".*")

		result := m.do(cutover.Retire)
		require.Equal(t, []string{"orders"}, result.Topics)
		require.False(t, result.WholeRoute)
		require.EqualValues(t, 2, result.Totals.Missing)
		require.Equal(t, []status.Code{status.StrandedRecords}, codes(result.Warnings))
		require.Equal(t, 1, m.awaitStatus(status.StateMirroring, 0).Partitions[status.StateRetired])
		w.a.create("new", 1)
		w.b.AwaitValues("new", w.a.produce("new", 1))
	})
}

func TestFailbackOfTheWholeRouteLeavesRetiredTopics(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroring("orders", "other")
		w.a.lose()
		m.do(cutover.Failover)
		m.do(cutover.Retire, "other")
		require.Contains(t, m.awaitStatus(status.StatePromoted, 1, status.FailedOver).Reason, "orders")

		w.a.restore()
		require.Equal(t, []string{"orders"}, m.do(cutover.Failback).Topics)
	})
}

func TestFailbackAfterARetirementThatHasMissedAMoveDeletesNothing(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.extra = stateInKafka
		m := w.mirroring("orders")
		m.moveTo("b")
		m.succeed("promote", "--to", "a", "--yes")
		w.a.produce("orders", 2)
		written := w.a.Values("orders")

		w.a.lose()
		holds(t, func() bool { return true }) // the reverse direction loses its leader
		forward := m.in(route.Forward)
		require.Contains(t, codes(forward.do(cutover.Retire).Warnings), status.ActiveClusterUnknown)
		w.a.restore()
		w.a.Reconnect()

		plan := forward.finish(forward.begin(accepting(cutover.Failback, status.TopicRebuilt, status.OnlyCopy, status.StrandedRecords)))
		require.Equal(t, planstate.Failed, plan.State)
		require.Equal(t, written, w.a.Values("orders"))

		m.awaitSuccess("failback", "--yes")
		w.b.AwaitValues("orders", written)
	})
}
