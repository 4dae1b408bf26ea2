package cutover

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/status"
)

// refusedForOffsets requires a refusal that cannot be accepted, and returns its blockers.
func (p *process) refusedForOffsets(kind cutover.Kind) []finding.Finding {
	p.t.Helper()
	req := accepting(kind, status.OffsetsDiffer)
	p.refuses(status.OffsetsDiffer, req)
	req.DryRun = true
	plan, err := p.request(req)
	require.NoError(p.t, err)
	return plan.Blockers
}

// runRemedy runs the first command of the findings that starts with a subcommand.
func (p *process) runRemedy(findings []finding.Finding, subcommand string) {
	p.t.Helper()
	var commands []string
	for _, one := range findings {
		commands = append(commands, one.Commands...)
	}
	at := slices.IndexFunc(commands, func(line string) bool { return strings.HasPrefix(line, "causeway "+subcommand) })
	require.GreaterOrEqual(p.t, at, 0, findings)
	p.succeed(append(strings.Fields(commands[at])[1:], "--yes")...)
}

func (w *world) restartWithPreservedOffsets(m *process, g *scripted) *process {
	m.Stop()
	w.route = "preserve_offsets: true"
	m = w.run()
	g.change(func() { g.api = m })
	m.caughtUp()
	return m
}

func TestSwitchIsRefusedUntilEveryPositionIsValidOnTheTarget(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"some records have expired": func(w *world) { require.NoError(w.t, w.a.fake.DeleteRecords("orders", 0, 1)) },
		"all records have expired":  func(w *world) { require.NoError(w.t, w.a.fake.DeleteRecords("orders", 0, 3)) },
		"start position":            func(w *world) { w.route = "start: latest\n  preserve_offsets: true" },
		"trailing marker": func(w *world) {
			_, end := w.a.begin("orders", 1)
			end(kgo.TryCommit)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.a.create("orders", 1)
				w.a.create("empty", 1)
				w.a.produce("orders", 3)
				prepare(w)
				m := w.run()
				m.caughtUp()
				g := m.gateway("one")
				blockers := m.refusedForOffsets(cutover.Promote)
				require.Equal(t, []string{"orders-0"}, blockers[0].Subjects)
				require.Zero(t, g.awaits(func(*clientswitch.Directive) bool { return true }).Revision)

				m = w.restartWithPreservedOffsets(m, g)
				m.runRemedy(blockers, "topics rebuild")
				m.caughtUp()
				m.promoteAndReverse()
				require.EqualValues(t, w.a.fake.PartitionInfo("orders", 0).HighWatermark, g.forwardsTo("b", 1).Topics["orders"].Offsets[0])
				m.promoteAndReverse()
			})
		})
	}
}

func TestOffsetsThatDivergeInTheHoldEndTheSwitch(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		g.stalls(clientswitch.HoldGroups)
		plan := m.begin(accepting(cutover.Promote, status.OffsetsDiffer))
		g.holds(clientswitch.HoldGroups)
		_, end := w.a.begin("orders", 1)
		end(kgo.TryCommit)
		g.follows(nil)
		plan = m.finish(plan)
		require.Equal(t, planstate.Failed, plan.State)
		require.Equal(t, []status.Code{status.OffsetsDiffer}, codes(plan.Blockers))
		g.forwardsTo("a", 0)

		g.stop()
		m.runRemedy(plan.Blockers, "gateways remove")
		m.do(cutover.Promote)
	})
}

func TestClientsReturnAfterAFailoverWithDifferentOffsets(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		m, g := w.withGateway()
		w.a.transact("orders")
		w.a.produce("orders", 1)
		m.caughtUp()
		m.complete(accepting(cutover.Failover, status.SourceReachable, status.OffsetsDiffer))

		w.b.produce("orders", 1)
		warnings := m.do(cutover.Failback).Warnings
		m.caughtUp()
		m.refusedForOffsets(cutover.Promote)
		m = w.restartWithPreservedOffsets(m, g)
		m.runRemedy(warnings, "topics rebuild")
		m.caughtUp()
		m.promoteAndReverse()
		g.forwardsTo("a", 2)
	})
}
