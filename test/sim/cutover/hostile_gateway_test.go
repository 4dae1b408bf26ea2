package cutover

import (
	"crypto/rand"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestHostileGatewaysDelayAnAcceptedCutoverOnlyBriefly(t *testing.T) {
	type report = clientswitch.Report
	for kind, limit := range map[cutover.Kind]time.Duration{cutover.Failover: 2 * time.Second, cutover.Promote: 5500 * time.Millisecond} {
		t.Run(string(kind), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				m, honest := w.withGateway()
				for _, phase := range []clientswitch.Phase{clientswitch.HoldGroups, clientswitch.HoldTransactions, clientswitch.HoldAll} {
					m.gateway("stalls-" + string(phase)).stalls(phase)
				}
				for id, script := range map[string]func(clientswitch.Phase, *report){
					"no-survey":  func(_ clientswitch.Phase, r *report) { r.Survey = nil },
					"retracts":   func(_ clientswitch.Phase, r *report) { r.Confirmed = r.Confirmed && r.Number%2 == 0 },
					"abandons":   func(_ clientswitch.Phase, r *report) { r.Abandoned = true },
					"no-standby": func(_ clientswitch.Phase, r *report) { r.Survey.Standby.Error = "refused" },
					"ahead":      func(_ clientswitch.Phase, r *report) { r.Applied.Generation += 2 },
					"multiplies": func(phase clientswitch.Phase, r *report) {
						if phase != "" {
							*r = report{ID: rand.Text(), Instance: rand.Text()}
						}
					},
				} {
					m.gateway(id).follows(script)
				}
				req := accepting(kind, status.GatewayUnresponsive, status.GatewayMisconfigured)
				if kind == cutover.Failover {
					req.Accept = append(req.Accept, status.RiskSourceReachable)
				}

				began := time.Now()
				plan := m.complete(req)
				t.Log("the cutover took", time.Since(began))
				require.Less(t, time.Since(began), limit)
				honest.forwardsTo("b", 1)
				var named []string
				for _, warning := range plan.Warnings {
					if warning.Code == status.GatewayUnresponsive {
						named = append(named, warning.Subjects...)
					}
				}
				require.Subset(t, named, []string{"stalls-all", "abandons", "ahead"})
				require.NotContains(t, named, "one")
				require.Contains(t, plan.Next, "stalls-all")
			})
		})
	}
}

func TestFailoverEndsEarlyIfAGatewayDoesNotPause(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		g.stalls(clientswitch.HoldAll)
		plan := m.finish(m.begin(accepting(cutover.Failover, status.SourceReachable)))
		require.Equal(t, planstate.Failed, plan.State)
		require.True(t, plan.Blockers[slices.Index(codes(plan.Blockers), status.GatewayUnresponsive)].Acceptable)
		g.forwardsTo("a", 0)
	})
}

func TestFailoverNeedsNoNewSurveyAndIgnoresLaterBlockers(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m, g := w.withGateway()
		reports := 0
		g.follows(func(phase clientswitch.Phase, r *clientswitch.Report) {
			r.Survey.ID = "earlier" // the connection test of the source hangs
			if phase != "" {
				reports++
				r.Confirmed = reports > 1
				r.Survey.Standby.Error = "refused"
			}
		})
		plan := m.complete(accepting(cutover.Failover, status.SourceReachable))
		require.Contains(t, codes(plan.Warnings), status.GatewayMisconfigured)
	})
}
