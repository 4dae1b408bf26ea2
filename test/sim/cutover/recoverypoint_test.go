package cutover

import (
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// awaitRecoveryPoint returns a recovery point of the route that is after a time.
func (p *process) awaitRecoveryPoint(after time.Time) time.Time {
	p.t.Helper()
	return p.awaitVerdict(p.Route, func(s *api.Status) bool { return s.Route.RecoveryPoint.After(after) }).Route.RecoveryPoint
}

// protectedUntil returns the time that follows from causeway_route_recovery_point_seconds, or the zero time.
func (p *process) protectedUntil() time.Time {
	p.t.Helper()
	pattern := regexp.MustCompile(`(?m)^causeway_route_recovery_point_seconds\{route="default"\} (\S+)$`)
	var metrics []byte
	require.NoError(p.t, p.ForRoute("").Get(p.ctx(), "/metrics", nil, &metrics))
	match := pattern.FindStringSubmatch(string(metrics))
	if match == nil {
		return time.Time{}
	}
	seconds, err := strconv.ParseFloat(match[1], 64)
	require.NoError(p.t, err)
	return time.Now().Add(-time.Duration(seconds * float64(time.Second)))
}

func (p *process) awaitProtectedUntil(want time.Time) {
	p.t.Helper()
	testkit.AwaitTrue(p.t, func() bool { return p.protectedUntil().Sub(want).Abs() < 10*time.Millisecond }, "the metric does not refer to %v", want)
}

func (s *site) rejectRecords() (resume func()) {
	return s.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "orders", Err: kerr.NotEnoughReplicas, Count: -1}).Remove
}

func TestRecoveryPointSurvivesARestartAndGrowsUntilTheFailback(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 5)
		w.a.consume("orders", 3)
		m := w.run()
		w.b.AwaitCommitted(group, "orders", 0, 3)
		mirroredAt := time.Now()
		m.awaitRecoveryPoint(mirroredAt.Add(30 * time.Second))
		m.Kill()
		strandedAt := time.Now()
		w.a.produce("orders", 2)
		w.a.lose()

		m = w.run()
		point := m.awaitRecoveryPoint(mirroredAt)
		require.True(t, point.Before(strandedAt))
		plan := m.do(cutover.Failover)
		require.Equal(t, point, plan.Totals.RecoveryPoint)
		require.Equal(t, map[string]time.Time{"orders": point}, plan.RecoveryPoints)
		require.EqualValues(t, 2, plan.Totals.RepeatsAtMost)
		m.awaitProtectedUntil(point)

		m.Kill()
		m = w.run()
		m.awaitProtectedUntil(point)

		// The source does not accept the records of the reverse direction for a while.
		w.b.produce("orders", 2)
		w.a.restore()
		m.awaitStatus(status.StatePromoted, 1, status.FailedOver, status.StrandedRecords)
		resume := w.a.rejectRecords()
		m.do(cutover.Failback)
		m.awaitRoutes("default b>a")
		m.awaitProtectedUntil(point)
		resumedAt := time.Now()
		resume()
		testkit.AwaitTrue(t, func() bool { return m.protectedUntil().After(resumedAt) }, "the failback has not caught up")
	})
}

func TestStoredRecoveryPointDoesNotCoverANewlySelectedTopic(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = "include: [audit]"
		for _, topic := range []string{"orders", "audit"} {
			w.a.create(topic, 1)
			w.a.produce(topic, 1)
		}
		m := w.run()
		m.awaitRecoveryPoint(time.Now().Add(30 * time.Second))
		m.Kill()

		w.topics = "include: [orders, audit]"
		resume := w.b.rejectRecords()
		m = w.run()
		verdict := m.awaitVerdict(route.DefaultName, func(s *api.Status) bool { return s.Route.LagRecords == 1 })
		require.Zero(t, verdict.Route.RecoveryPoint)
		resume()
		m.awaitRecoveryPoint(time.Now())
	})
}

func TestReportOfASwitchHasThePauseAndTheTimeOfTheDrain(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		g.serves(clientswitch.Client{Consumes: []string{"orders"}})
		plan := m.do(cutover.Promote)
		require.Positive(t, plan.ClientsPausedSeconds)
		require.LessOrEqual(t, plan.ClientsPausedSeconds, plan.Finished.Sub(plan.Started).Seconds()+0.001)
		require.WithinRange(t, plan.Totals.RecoveryPoint, plan.Started.Add(-time.Millisecond), plan.Finished)
	})
}

// The leader has not measured the new partitions yet, but the failover has read the source itself.
func TestFailoverDirectlyAfterTheFirstCopyHasARecoveryPoint(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 2)
		w.a.produce("orders", 4)
		m := w.run()
		m.succeed("wait")

		plan := m.complete(accepting(cutover.Failover, status.SourceReachable))
		require.NotZero(t, plan.RecoveryPoints["orders"])
		require.NotZero(t, plan.Totals.RecoveryPoint)
	})
}
