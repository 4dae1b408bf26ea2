package cutover

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/simulation"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// outageTime is longer than a gateway needs to get a provisional directive, and than a leader needs to notice an outage.
const outageTime = 25 * time.Second

// proxy is `causeway gateway`.
type proxy struct {
	*process

	w        *world
	port     int
	stateful bool
	starts   int
}

func (w *world) proxy(number int, stateful bool, mirrors ...*process) *proxy {
	g := &proxy{w: w, port: 20_000 + 10*number, stateful: stateful}
	return g.start(mirrors...)
}

func (g *proxy) address(offset int) string { return fmt.Sprint("127.0.0.1:", g.port+offset) }

func (g *proxy) start(mirrors ...*process) *proxy {
	var urls []string
	for _, m := range mirrors {
		urls = append(urls, m.base)
	}
	line := []string{
		"causeway", "gateway", "--upstream", g.w.a.address, "--target-upstream", g.w.b.address, "--api", strings.Join(urls, ","),
		"--listen", g.address(0), "--metrics", g.address(1), "--advertise", "127.0.0.1", "--port-range", fmt.Sprint(g.port+2, "-", g.port+3),
	}
	if g.stateful {
		line = append(line, "--state", filepath.Join(g.w.directory(), fmt.Sprint("gateway-", g.port)))
	}
	if name := mirrors[0].Route; name != route.DefaultName {
		line = append(line, "--route", name)
	}
	if g.w.token != "" {
		line = append(line, "--token-file", filepath.Join(g.w.directory(), "gateway"))
	}
	g.starts++
	p := &process{t: g.w.t, platform: g.w.platform, host: fmt.Sprint("gateway-", g.port, "-", g.starts), base: "http://" + g.address(1)}
	p.stoppable = g.w.launch(p.host, line...)
	g.process = p.on("")
	return g
}

// kill returns when the ports are free.
func (g *proxy) kill() *proxy {
	g.w.network.Set(g.host, "*", simulation.Refused)
	g.Stop()
	return g
}

func (g *proxy) writesTo(s *site) *proxy {
	g.t.Helper()
	return g.writesToTopic(s, "orders")
}

func (g *proxy) writesToTopic(s *site, topic string) *proxy {
	g.t.Helper()
	g.awaitProbe("/readyz")
	producer, err := kgo.NewClient(kgo.SeedBrokers(g.address(0)), kgo.Dialer(program.HostOf(g.w.hostContext(simulation.Apps)).Dial))
	require.NoError(g.t, err)
	defer producer.Close()
	ctx, cancel := context.WithTimeout(g.t.Context(), testkit.Timeout)
	defer cancel()
	value := s.uniqueValues(1)[0]
	require.NoError(g.t, producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	require.Contains(g.t, s.Values(topic), value)
	return g
}

func (g *proxy) forwardsNothing() *proxy {
	g.t.Helper()
	testkit.Sleep(g.t.Context(), outageTime)
	g.awaitProbe("/healthz")
	require.Error(g.t, g.Send(g.ctx(), http.MethodGet, "/readyz", nil, nil))
	return g
}

// awaitGateways waits until the registered gateways have the given states, in the order of their numbers.
func (p *process) awaitGateways(states ...string) (listed []clientswitch.Gateway) {
	p.t.Helper()
	testkit.Await(p.t, func() (err error) {
		listed, err = p.Gateways(p.ctx())
		if err == nil && !slices.EqualFunc(listed, states, func(g clientswitch.Gateway, state string) bool { return g.State == state }) {
			err = fmt.Errorf("the gateways are %+v", listed)
		}
		return err
	})
	return listed
}

// runWithStateOnStandby mirrors the empty topic orders.
func (w *world) runWithStateOnStandby() *process {
	w.extra = ""
	w.a.create("orders", 1)
	m := w.run()
	m.caughtUp()
	return m
}

func TestGatewaysStartWhileTheStandbyIsDown(t *testing.T) {
	for name, tc := range map[string]struct {
		link     simulation.LinkState
		after    time.Duration
		reversed bool
	}{
		"no leader":         {link: simulation.Refused, after: outageTime},
		"first seconds":     {link: simulation.Hanging},
		"reverse direction": {link: simulation.Refused, after: outageTime, reversed: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				m := w.runWithStateOnStandby()
				only := w.proxy(1, false, m).writesTo(w.a)
				active, standby := w.a, w.b
				if tc.reversed {
					m.promoteAndReverse()
					active, standby = standby, active
				}

				w.network.Set(standby.name, "*", tc.link)
				testkit.Sleep(w.t.Context(), tc.after)
				only.Stop()
				only.start(m).writesTo(active)
				w.proxy(2, true, m).writesTo(active).kill().start(m).writesTo(active)
				w.proxy(3, false, m).writesTo(active).Stop()
				only.Stop()
				only.start(m).writesTo(active).Stop()

				w.network.Set(standby.name, "*", simulation.Up)
				m.awaitGateways("forwarding")
				plan, err := m.request(request{Kind: cutover.Promote, DryRun: true})
				require.NoError(t, err)
				require.NotContains(t, codes(plan.Warnings), status.GatewayMissing)
			})
		})
	}
}

func TestGatewayStartsAfterTheLeaderWasLostWithTheStandby(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		leader := w.runWithStateOnStandby()
		other := w.run()
		sponsor := w.proxy(1, true, leader, other).writesTo(w.a)
		testkit.Sleep(w.t.Context(), 10*time.Second) // the other process reads the registration
		w.network.Set(leader.host, "*", simulation.Hanging)
		w.b.lose()
		sponsor.kill().start(leader, other).writesTo(w.a)
		added := w.proxy(2, true, leader, other).writesTo(w.a)

		// Neither a new process nor the state directory has the provisional directive.
		other.Kill()
		added.kill().start(w.run()).forwardsNothing()
	})
}

func TestOperatorReplacesAKilledGatewayWhileTheStandbyIsDown(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		m := w.runWithStateOnStandby()
		only := w.proxy(1, false, m).writesTo(w.a)
		id := m.awaitGateways("forwarding")[0].ID
		w.b.lose()
		testkit.Sleep(w.t.Context(), outageTime)
		require.Equal(t, "conflict", codeOf(m.RemoveGateway(m.ctx(), id)))

		only.kill().start(m).forwardsNothing()
		m.succeed("gateways", "remove", id, "--route", m.Route, "--yes")
		only.writesTo(w.a)
		w.b.restore()
		m.awaitGateways("forwarding")
	})
}

func TestFailoverInAnotherProcessDoesNotMissNewGateway(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		cutOff := w.runWithStateOnStandby()
		other := w.run()
		sponsor := w.proxy(1, true, cutOff).writesTo(w.a)
		stopped := w.proxy(2, false, cutOff).writesTo(w.a)
		w.network.Set(cutOff.host, w.b.name, simulation.Refused)
		w.network.Set(cutOff.host, other.host, simulation.Refused)
		w.proxy(3, false, cutOff).writesTo(w.a)
		stopped.Stop()

		sponsor.kill().start(other)
		other.awaitGateways("forwarding", "unresponsive", "unresponsive")
		other.refuses(status.GatewayUnresponsive, accepting(cutover.Failover, status.SourceReachable))
		other.complete(accepting(cutover.Failover, status.SourceReachable, status.GatewayUnresponsive))

		w.proxy(4, true, cutOff, other).writesTo(w.b)
		stopped.start(cutOff).forwardsNothing()
	})
}

func TestGatewayStartsWithALocalStateWhileTheStandbyIsDown(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		m, running := w.withGateway()
		m.Stop()
		m = w.run()
		running.change(func() { running.api = m })
		m.awaitGateways("forwarding")
		w.network.Set(w.b.name, "*", simulation.Hanging)
		w.proxy(1, false, m).writesTo(w.a)
	})
}
