package cutover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Regression test: only a switch asked the coordinators. After the other procedures, the marker of such a transaction shifted
// the offsets of the standby.
func TestProceduresWaitForATransactionWithoutRecordsOnTheStandby(t *testing.T) {
	accepted := []status.Code{status.TopicRebuilt, status.StrandedRecords}
	for _, kind := range []cutover.Kind{cutover.Promote, cutover.Failback, cutover.Undo, cutover.Rebuild} {
		t.Run(string(kind), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.route = preserveOffsets
				m := w.mirroring("orders")
				standby := w.a
				if kind == cutover.Undo || kind == cutover.Rebuild {
					standby = w.b
				}
				if kind == cutover.Failback || kind == cutover.Undo {
					m.do(cutover.Promote)
				}
				empty := kafkatest.BeginEmptyTransaction(t, standby.Client, "empty", "orders")

				req := accepting(kind, accepted...)
				req.Topics = []string{"orders"}
				plan := m.begin(req)
				m.awaitBlocker(plan, status.OpenTransaction)
				require.NoError(t, empty.Commit())
				m.requireDone(plan)

				if kind == cutover.Failback {
					w.a.AwaitValues("orders", append(w.b.Values("orders"), w.b.produce("orders", 2)...))
					require.Equal(t, w.b.EndOffsets("orders"), w.a.EndOffsets("orders"))
				}
			})
		})
	}
}

func TestFailbackWaitsWhileATransactionCoordinatorIsLoading(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		m := w.mirroring("orders")
		m.do(cutover.Promote)
		loading := kerr.CoordinatorLoadInProgress
		fault := w.a.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListTransactions}, Err: loading, Count: -1, TopLevel: true})

		plan := m.begin(request{Kind: cutover.Failback})
		m.awaitBlocker(plan, status.TransactionsUnknown)
		fault.Remove()
		m.requireDone(plan)
	})
}

// Regression test: the gap without an end stayed if nothing was stranded. It covered every later record of that cluster.
func TestFailbackRemovesTheOpenGapOfARetirement(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.mirroring("orders")
		w.a.lose()
		m.do(cutover.Failover)
		m.do(cutover.Retire)
		require.Len(t, m.gaps(), 1)

		w.a.restore()
		w.a.Reconnect()
		m.awaitSuccess("failback", "--yes")
		require.Empty(t, m.gaps())
		m.awaitSuccess("promote", "--reverse", "--to", "a", "--yes")
		require.Empty(t, m.gaps())
	})
}

// Regression test: the group of a dead coordinator was missing from the listing, so it seemed to have no members. The members
// then lost their partitions without a commit.
func TestSwitchWaitsUntilAGroupHasACoordinator(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) {
			r.Members = []clientswitch.Member{{Group: "workers", ID: "m"}}
		})
		plan := m.begin(request{Kind: cutover.Promote})
		m.awaitBlocker(plan, status.GroupKeepsPartitions)

		lost := w.a.fake.Fault(kfake.Fault{Group: "workers", Err: kerr.NotCoordinator, Count: -1})
		g.follows(func(_ clientswitch.Phase, r *clientswitch.Report) {
			r.Survey.Clients = []clientswitch.Client{{ClientID: "app", Connections: 1, Commits: []string{"workers"}}}
		})
		testkit.Sleep(t.Context(), 5*time.Second)
		g.holds(clientswitch.HoldGroups)

		lost.Remove()
		g.follows(nil)
		m.requireDone(plan)
	})
}
