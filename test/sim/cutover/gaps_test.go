package cutover

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestStrandedTailsStayGapsOverTwoRoundTrips(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		onA := w.a.produce("orders", 4)
		w.a.consume("orders", 2)
		m := w.run()
		var tails []string
		m.caughtUp()
		for range 2 {
			m.complete(accepting(cutover.Failover, status.SourceReachable, status.GroupSkipsRecords))
			tail := w.a.produce("orders", 3)
			tails, onA = append(tails, tail...), slices.Concat(onA, tail, w.b.produce("orders", 2))
			w.b.consume("orders", all)
			m.do(cutover.Failback)
			m.complete(request{Kind: cutover.Promote, Reverse: true, Accept: status.Accepted{status.RiskGroupRepeatsRecords}})
			require.Equal(t, onA, w.a.Values("orders"))
			require.Equal(t, tails, m.stranded("orders"))
			require.EqualValues(t, 4, w.a.committed("orders"), "the group has not read the first tail")

			m.awaitProblems(status.StrandedRecords, status.GroupSkipsRecords)
			m.refused(status.StrandedRecords, cutover.Promote)
			m.refuses(status.GroupSkipsRecords, accepting(cutover.Failover, status.SourceReachable))
		}
		require.Equal(t, onA[4:], w.a.consume("orders", all))
		m.awaitProblems(status.StrandedRecords)
		require.NoError(t, m.AcceptGaps(m.ctx(), m.gaps()))
		m.awaitProblems()
		require.Equal(t, tails, m.stranded("orders"), "an accepted gap can still be exported")
	})
}

// A rebuild deletes an accepted stranded tail without a blocker, so only the risk stranded_records may accept one.
func TestRiskThatDestroysNothingAcceptsNoStrandedTail(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 4)
		m := w.run()
		m.caughtUp()
		m.complete(accepting(cutover.Failover, status.SourceReachable))
		w.a.produce("orders", 3)
		m.do(cutover.Failback)

		m.complete(request{Kind: cutover.Promote, Reverse: true, Accept: status.Accepted{status.RiskRecordsLost}})
		m.awaitProblems(status.StrandedRecords)
	})
}

// The fence of the killed worker takes two offsets on site b, which the failback must also use up on site a.
func TestIdenticalOffsetsSurviveARoundTripWithAFence(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = preserveOffsets
		w.a.create("orders", 1)
		w.a.produce("orders", 3)
		w.a.transact("orders")
		w.a.consume("orders", 1)
		m := w.run()
		m.caughtUp()
		w.b.AwaitCommitted(group, "orders", 0, 1)
		m.Kill()
		w.a.lose()
		m = w.run()
		require.Contains(t, codes(m.do(cutover.Failover).Warnings), status.StoredOffsetsAhead)
		w.a.restore()
		testkit.Await(t, func() error { // an undo cannot remove the fence
			plan, err := m.request(request{Kind: cutover.Undo, DryRun: true})
			if !slices.Contains(codes(plan.Warnings), status.OffsetsDiffer) {
				return errors.Join(err, errors.New("the dry run does not announce different offsets"))
			}
			return nil
		})
		fresh := w.b.transact("orders")
		require.Equal(t, fresh[0], w.b.byOffset("orders")[17])

		require.Empty(t, m.do(cutover.Failback).Warnings)
		require.Empty(t, m.promoteAndReverse().Warnings)
		w.a.produce("orders", 2)
		m.caughtUp()
		require.Len(t, w.b.Values("orders"), 17)
		require.Equal(t, w.a.byOffset("orders"), w.b.byOffset("orders"))
		m.awaitProblems()
	})
}

func TestRebuildRestoresIdenticalOffsetsAfterAStrandedTail(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = preserveOffsets
		w.a.create("orders", 1)
		mirrored := w.a.transact("orders")
		m := w.run()
		m.failOverEarly()
		stranded, fresh := w.a.produce("orders", 2), w.b.transact("orders")
		m.refused(status.TopicRebuilt, cutover.Failback)
		require.Contains(t, codes(m.complete(accepting(cutover.Failback, status.OffsetsDiffer)).Warnings), status.OffsetsDiffer)
		w.a.AwaitValues("orders", slices.Concat(mirrored, stranded, fresh))
		m.awaitProblems(status.KnownGaps, status.OffsetsDiffer)

		rebuild := request{Kind: cutover.Failback, Rebuild: true}
		m.in(route.Forward).refuses(status.StrandedRecords, rebuild)
		require.NoError(t, m.AcceptGaps(m.ctx(), m.gaps()))
		m.in(route.Forward).complete(rebuild)
		w.a.AwaitValues("orders", slices.Concat(mirrored, fresh, w.b.produce("orders", 1)))
		require.Equal(t, w.b.byOffset("orders"), w.a.byOffset("orders"))
		m.awaitProblems()
	})
}

func TestFailoverDeletesTheFillersOfAnInterruptedPadding(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = preserveOffsets
		w.a.create("orders", 1)
		stranded := w.a.produce("orders", 22)[20:]
		require.NoError(t, w.a.fake.DeleteRecords("orders", 0, 20))
		// The padding cannot finish, because it cannot delete its fillers.
		unfinished := w.b.fake.Fault(kfake.Fault{
			Keys: []kmsg.Key{kmsg.DeleteRecords}, Err: kerr.NotLeaderForPartition, Count: -1,
			When: func(r kmsg.Request) bool {
				req, ok := r.(*kmsg.DeleteRecordsRequest)
				return ok && req.Topics[0].Partitions[0].Offset > 0
			},
		})
		m := w.run()
		testkit.AwaitTrue(t, func() bool { return unfinished.Hits() > 0 }, "the worker has not written its fillers")
		m.Kill()
		require.NotEmpty(t, w.b.Records("orders"))
		unfinished.Remove()
		w.a.lose()

		m = w.run()
		m.do(cutover.Failover)
		require.Equal(t, w.b.produce("orders", 1), w.b.Values("orders"))
		w.a.restore()
		require.Equal(t, stranded, m.stranded("orders"))
	})
}

func TestPlanThatEndsEarlyReportsTheGapsThatItHasAccepted(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 1)
		m := w.run()
		m.checkpointed()
		defer w.a.keepProducing("orders")()
		req := accepting(cutover.Promote, status.KnownGaps)
		req.TimeoutSeconds = 3

		addGap := func() {
			before := len(m.gaps())
			w.b.produce("orders", 1)
			testkit.AwaitTrue(t, func() bool { return len(m.gaps()) > before }, "the foreign record is no known gap")
		}
		addGap()
		timedOut := m.finish(m.begin(req))
		require.Equal(t, planstate.TimedOut, timedOut.State)
		addGap()
		canceled, err := m.CancelCutover(m.ctx(), m.begin(req).ID)
		require.NoError(t, err)
		addGap()
		require.NoError(t, m.AcceptGaps(m.ctx(), m.gaps())) // as the CLI does after an export
		afterExport := m.finish(m.begin(req))

		for _, reason := range []string{timedOut.Reason, canceled.Reason, afterExport.Reason} {
			require.Contains(t, reason, "accepted")
			require.NotContains(t, reason, "nothing was changed")
		}
	})
}
