package cutover

import (
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// withGatewayToken returns a client with the gateways' token of useTokens.
func (p *process) withGatewayToken() *process {
	other := *p
	other.token = "gateway"
	return other.on(p.Route)
}

// report sends one report, and requires a directive.
func (p *process) report(report clientswitch.Report) *clientswitch.Directive {
	p.t.Helper()
	directive, err := p.ReportGateway(p.ctx(), &report)
	require.NoError(p.t, err)
	return directive
}

// currentDirective registers a gateway, and ends the registration.
func (p *process) currentDirective() *clientswitch.Directive {
	p.t.Helper()
	instance := rand.Text()
	directive := p.report(clientswitch.Report{ID: "brief", Instance: instance})
	p.report(clientswitch.Report{ID: "brief", Instance: instance, Number: 1, Leaving: true})
	return directive
}

// replaysOf returns reports that present a sealed directive to another route, unchanged and with the name of that route.
func replaysOf(sealed *clientswitch.Directive, other string) (reports []clientswitch.Report) {
	for _, name := range []string{sealed.Route, other} {
		replayed := sealed.WithoutSequences()
		replayed.Route = name
		reports = append(reports, clientswitch.Report{
			ID: "thief", Instance: "thief", Applied: &sealed.Version, OnTarget: sealed.OnTarget, Restore: replayed,
		})
	}
	return reports
}

// Both routes have the same clusters, the same gateway token and the same key for their seals.
func TestGatewaysOfTwoRoutesAreIndependent(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.extra = "" // the state is on the standby
		w.a.create("orders", 1)
		w.a.create("payments", 1)
		w.useTokens()
		w.useRoutes(map[string]string{"moving": "include: [orders]", "staying": "include: [payments]"})
		moving := w.run().on("moving")
		staying := moving.on("staying")
		moving.caughtUp()
		staying.caughtUp()
		orders := w.proxy(1, false, moving).writesTo(w.a)
		payments := w.proxy(2, false, staying).writesToTopic(w.a, "payments")
		thief := staying.withGatewayToken()
		unchanged := thief.report(clientswitch.Report{ID: "thief", Instance: "thief"}).Version

		// On its own route, a directive for b would keep new gateways out, and a directive for a would be restored.
		for _, active := range []*site{w.b, w.a, w.b} {
			require.Len(t, moving.promoteAndReverse().Gateways, 1)
			orders.writesTo(active)
			replays := replaysOf(moving.withGatewayToken().currentDirective(), staying.Route)
			for _, replay := range replays {
				thief.report(replay)
				require.Equal(t, unchanged, thief.currentDirective().Version)
			}
			payments.writesToTopic(w.a, "payments")
		}

		testkit.Await(t, func() error { return staying.RemoveGateway(staying.ctx(), "thief") })
		staying.awaitGateways("forwarding")
		moving.awaitGateways("forwarding")
	})
}
