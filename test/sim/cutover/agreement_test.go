package cutover

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func (p *process) currentVerdict() status.Route {
	p.t.Helper()
	return p.awaitVerdict(p.Route, func(*api.Status) bool { return true }).Route
}

// agreeOnBlockers waits until the status finds the blockers of a failover by itself. It then requires the same result of
// the dry run, of the status after it, and of the readiness.
func (p *process) agreeOnBlockers(want ...status.Code) {
	p.t.Helper()
	p.awaitVerdict(p.Route, func(s *api.Status) bool { return slices.Equal(s.Route.FailoverBlockers, want) })
	plan, err := p.request(request{Kind: cutover.Failover, DryRun: true})
	require.NoError(p.t, err)
	require.ElementsMatch(p.t, want, slices.Concat(plan.Obstacles()))
	require.ElementsMatch(p.t, want, p.currentVerdict().FailoverBlockers)

	readiness, err := p.Readiness(p.ctx(), nil)
	require.NoError(p.t, err)
	require.ElementsMatch(p.t, want, readiness.FailoverBlockers)
	require.Equal(p.t, len(want) == 0, readiness.FailoverPossible)
	require.Equal(p.t, min(len(want), 1), p.command("failover", "--dry-run").Code)
}

func TestStatusAndDryRunAgreeOnTheBlockersOfAFailover(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = `readiness: {ignore: ["dependency_not_mirrored:local"]}`
		m, g := w.withGateway()
		m.agreeOnBlockers()

		restore := w.b.takeOffline("orders", 0)
		m.agreeOnBlockers(status.TargetPartitionOffline)
		restore()
		g.serves(clientswitch.Client{Produces: []string{"unmirrored"}})
		m.awaitCondition(status.TopicNotMoved, true)
		m.agreeOnBlockers()
		require.Equal(t, status.NotReady, m.currentVerdict().Failover)
		g.serves(clientswitch.Client{Produces: []string{"local"}})
		m.awaitCondition(status.TopicNotMoved, false)

		g.serves(clientswitch.Client{Produces: []string{"unmirrored"}})
		w.a.lose()
		m.agreeOnBlockers()
		require.Contains(t, codes(m.do(cutover.Failover).Warnings), status.TopicNotMoved)
	})
}

func TestComparisonOutlastsAnOutageOfTheSource(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.b.create("orders", 2)
		m := w.run()
		m.caughtUp()
		before := []status.Code{status.PartitionCountsDiffer, status.GroupPatternUnmatched}
		require.Equal(t, before, conditionCodes(m.currentVerdict().Conditions))

		w.a.lose()
		since := time.Now()
		verdict := m.awaitVerdict(m.Route, func(s *api.Status) bool {
			require.Empty(t, s.Route.FailoverBlockers)
			return time.Since(since) > 40*time.Second // longer than an observation is valid
		}).Route
		require.Equal(t, append([]status.Code{status.SourceUnreachable}, before...), conditionCodes(verdict.Conditions))
		require.Contains(t, codes(m.do(cutover.Failover).Warnings), status.PartitionCountsDiffer)
	})
}

func TestClustersAreComparedWhenAWaitOrACutoverEnds(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		m := w.run()
		m.caughtUp()
		require.Equal(t, status.Ready, m.currentVerdict().Failover)
		w.a.create("later", 1)
		m.caughtUp()
		require.NotContains(t, conditionCodes(m.currentVerdict().Conditions), status.ClustersNotCompared)
		m.promoteAndReverse()
		require.Empty(t, m.currentVerdict().FailoverBlockers)
	})
}

func TestLimitsOfTheReadinessBlockAPromoteOfTheirTopics(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.route = `readiness: {ignore: ["acl_not_on_target:.*User:ignored.*"]}`
		w.a.create("open", 1)
		for _, name := range []string{"accepted", "ignored", "forced"} {
			w.a.create(name, 1)
			acl := kadm.NewACLs().Topics(name).Allow("User:" + name).Operations(kadm.OpWrite)
			_, err := w.a.Admin.CreateACLs(t.Context(), acl.ResourcePatternType(kadm.ACLPatternLiteral))
			require.NoError(t, err)
		}
		m := w.run()
		m.caughtUp()
		m.awaitProblems(status.ACLNotOnTarget)
		m.refused(status.ACLNotOnTarget, cutover.Promote)
		require.NotContains(t, codes(m.do(cutover.Promote, "open", "ignored").Warnings), status.ACLNotOnTarget)

		req := accepting(cutover.Promote, status.ACLNotOnTarget)
		req.Topics = []string{"accepted"}
		require.Contains(t, codes(m.complete(req).Warnings), status.ACLNotOnTarget)
		w.a.lose()
		require.Contains(t, codes(m.do(cutover.Failover).Warnings), status.ACLNotOnTarget)
	})
}

func TestMissingACLBlocksASwitch(t *testing.T) {
	testkit.Race(t)
	simulate(t, func(t *testing.T, w *world) {
		m, _ := w.withGateway()
		acl := kadm.NewACLs().Topics("orders").Allow("User:shop").Operations(kadm.OpWrite)
		_, err := w.a.Admin.CreateACLs(t.Context(), acl.ResourcePatternType(kadm.ACLPatternLiteral))
		require.NoError(t, err)
		m.refused(status.ACLNotOnTarget, cutover.Promote)
		report := m.complete(accepting(cutover.Promote, status.ACLNotOnTarget))
		require.Contains(t, codes(report.Warnings), status.ACLNotOnTarget)
	})
}
