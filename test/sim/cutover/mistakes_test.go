package cutover

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// An operator who reads "done" moves the applications, so the report of an earlier trip must not be the response.
func TestCutoverInTheWrongDirectionIsNotReportedAsDone(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		w.a.create("orders", 1)
		written := w.a.produce("orders", 2)
		m := w.run()
		m.caughtUp()
		m.do(cutover.Promote)
		written = append(written, w.b.produce("orders", 2)...)
		w.verify(m)

		m.do(cutover.Failback)
		w.a.AwaitValues("orders", written)
		w.verify(m)
		old := m.in(route.Forward)
		old.refused(status.RouteConflict, cutover.Promote)

		m.do(cutover.Promote)
		m.awaitStatus(status.StatePromoted, 1)
		w.a.produce("orders", 2) // no direction mirrors these records
		for _, kind := range []cutover.Kind{cutover.Promote, cutover.Failover, cutover.Failback} {
			old.refused(status.RouteConflict, kind)
		}
	})
}

func TestPromoteIncludesATopicThatIsCreatedWhileItWaits(t *testing.T) {
	testkit.Race(t)
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		m := w.run()
		m.caughtUp()
		stop := w.a.keepProducing("orders")
		plan, err := m.request(request{Kind: cutover.Promote, Topics: []string{"orders.*"}})
		require.NoError(t, err)
		w.a.create("orders-eu", 1)
		w.a.create("other", 1)
		written := w.a.produce("orders-eu", 2)
		stop()
		require.Equal(t, []string{"orders", "orders-eu"}, m.finish(plan).Topics)
		require.Equal(t, written, w.b.Values("orders-eu"))
	})
}

func TestCutoversReportRecordsThatWereWrittenToTheTargetTooEarly(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		m := w.run()
		written := w.a.produce("orders", 2)
		w.b.AwaitValues("orders", written)
		early := w.b.produce("orders", 3)
		w.b.AwaitValues("orders", slices.Concat(written, early, w.a.produce("orders", 1)))
		require.Contains(t, codes(m.do(cutover.Promote).Warnings), status.KnownGaps)
		require.Contains(t, codes(m.do(cutover.Failback).Warnings), status.KnownGaps)
		require.Equal(t, early, m.stranded("orders"))
	})
}

// A partition cannot start without the source, so its spill files are not sent. The killed worker cannot confirm its stop.
func TestFailoverReportsUnsentSpillFilesAndAMissingFence(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.worker = "spill: {dir: $DIR/spill, max_bytes: 1GiB, overflow_timeout: 200ms}"
		w.a.create("orders", 1)
		w.a.produce("orders", 2)
		m := w.run()
		m.caughtUp()
		w.b.lose()
		m.awaitVerdict(m.Route, func(s *api.Status) bool {
			w.a.produce("orders", 1)
			return s.Route.SpilledBytes > 0
		})
		m.Kill()
		w.a.lose()
		w.b.restore()
		w.b.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.WriteTxnMarkers}, Err: kerr.ClusterAuthorizationFailed, Count: -1})
		require.Subset(t, codes(w.run().do(cutover.Failover).Warnings), []status.Code{status.SpillNotWritten, status.FenceUnavailable})
	})
}

func TestUndoResumesMirroringAfterAFalseAlarm(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		written := w.a.transact("orders")
		m := w.run()
		m.failOverEarly()
		written = append(written, w.a.transact("orders")...) // the clients have not moved
		read := w.a.consume("orders", 8)
		require.Len(t, m.gaps(), 1)
		m.do(cutover.Undo)
		w.a.create("new", 1)
		w.b.AwaitValues("new", w.a.produce("new", 1))
		w.b.AwaitValues("orders", written)
		m.awaitProblems()
		require.Empty(t, m.gaps())

		m.failOverEarly()
		require.Equal(t, written, append(read, w.b.consume("orders", all)...))
		w.b.produce("orders", 1)
		m.refused(status.TargetWritten, cutover.Undo)
	})
}
