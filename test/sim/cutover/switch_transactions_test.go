package cutover

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// Regression test: a gateway closed a connection while its AddPartitionsToTxn request was in flight. No gateway reported
// the transaction, and no partition had a record of it. Its timeout later wrote abort markers to the new standby.
func TestSwitchWaitsForATransactionWithoutRecords(t *testing.T) {
	for _, phase := range []clientswitch.Phase{clientswitch.HoldGroups, clientswitch.HoldAll} {
		for _, accepted := range [][]status.Code{nil, {status.OpenTransaction}} {
			t.Run(fmt.Sprint(phase, accepted), func(t *testing.T) {
				simulate(t, func(t *testing.T, w *world) {
					w.route = preserveOffsets
					w.topics = "include: [orders]"
					m, g := w.withGateway()
					w.a.create("unrelated", 1)
					unrelated := kafkatest.BeginEmptyTransaction(t, w.a.Client, "unrelated", "unrelated")
					g.stalls(phase)
					plan := m.begin(accepting(cutover.Promote, accepted...))
					g.holds(phase)
					empty := kafkatest.BeginEmptyTransaction(t, w.a.Client, "empty", "orders")
					g.follows(nil)

					if accepted == nil {
						m.awaitBlocker(plan, status.OpenTransaction)
						if phase == clientswitch.HoldGroups {
							g.awaitsFinishing(empty.ProducerID)
						}
						require.NoError(t, empty.Commit())
					}
					plan = m.requireDone(plan)

					require.Equal(t, accepted != nil, slices.Contains(codes(plan.Warnings), status.OpenTransaction))
					require.EqualValues(t, 4, w.a.EndOffsets("orders")[0], "three records and the marker")
					require.Equal(t, w.a.EndOffsets("orders"), w.b.EndOffsets("orders"))
					require.NoError(t, unrelated.Commit())
				})
			})
		}
	}
}

// awaitsFinishing waits until the directive lets the transaction of a producer finish.
func (g *scripted) awaitsFinishing(producerID int64) {
	g.t.Helper()
	g.awaits(func(d *clientswitch.Directive) bool {
		return d.Hold != nil && slices.ContainsFunc(d.Hold.Finishing, func(p clientswitch.Producer) bool { return p.ID == producerID })
	})
}

func TestSwitchWarnsOfTransactionsThatItMayNotDescribe(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		g.serves(clientswitch.Client{Produces: []string{"orders"}, TransactionalIDs: []string{"billing"}})
		plan, err := m.request(request{Kind: cutover.Promote, DryRun: true})
		require.NoError(t, err)
		require.NotContains(t, codes(plan.Warnings), status.TransactionsUnknown)

		denied := kerr.TransactionalIDAuthorizationFailed
		w.a.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeTransactions}, Err: denied, Count: -1})
		plan, err = m.request(request{Kind: cutover.Promote, DryRun: true})
		require.NoError(t, err)
		require.Contains(t, codes(plan.Warnings), status.TransactionsUnknown)

		plan = m.finish(m.begin(request{Kind: cutover.Promote}))
		require.Equal(t, planstate.Done, plan.State)
		require.Contains(t, codes(plan.Warnings), status.TransactionsUnknown)
	})
}

func TestFailingCoordinatorPausesNoClient(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		const code = status.TransactionsUnknown
		w.route = preserveOffsets
		m, g := w.withGateway()
		loading := kerr.CoordinatorLoadInProgress
		w.a.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.ListTransactions}, Err: loading, Count: -1, TopLevel: true})
		plan, err := m.request(request{Kind: cutover.Promote, DryRun: true})
		require.NoError(t, err)
		require.Contains(t, codes(plan.Warnings), code)

		plan = m.finish(m.begin(request{Kind: cutover.Promote, TimeoutSeconds: 5}))
		require.Equal(t, planstate.TimedOut, plan.State)
		require.Equal(t, []status.Code{code}, codes(plan.Blockers))
		require.True(t, plan.Blockers[0].Acceptable)
		require.Zero(t, g.awaits(func(*clientswitch.Directive) bool { return true }).Revision)

		require.Contains(t, codes(m.complete(accepting(cutover.Promote, code)).Warnings), code)
		require.EqualValues(t, w.a.EndOffsets("orders")[0], g.forwardsTo("b", 1).Topics["orders"].Offsets[0])
	})
}

func TestAbandonedTransactionWithoutRecordsEndsTheHold(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = preserveOffsets
		m, g := w.withGateway()
		kafkatest.BeginEmptyTransaction(t, w.a.Client, "abandoned", "orders")

		plan := m.finish(m.begin(request{Kind: cutover.Promote}))
		require.Equal(t, planstate.TimedOut, plan.State)
		require.Equal(t, []status.Code{status.OpenTransaction}, codes(plan.Blockers))
		require.True(t, plan.Blockers[0].Acceptable)
		g.forwardsTo("a", 0)

		require.Contains(t, codes(m.complete(accepting(cutover.Promote, status.OpenTransaction)).Warnings), status.OpenTransaction)
		require.EqualValues(t, w.a.EndOffsets("orders")[0], g.forwardsTo("b", 1).Topics["orders"].Offsets[0])
	})
}
