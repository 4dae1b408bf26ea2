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
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// outageTime is longer than a leader needs to notice an outage.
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
	g.w.bed.Network.Set(g.host, "*", simulation.Refused)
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

// waitsFor checks that the gateway is alive, and that it is not ready because of a cluster.
func (g *proxy) waitsFor(s *site) *proxy {
	g.t.Helper()
	testkit.Sleep(g.t.Context(), outageTime)
	g.awaitProbe("/healthz")
	require.ErrorContains(g.t, g.Send(g.ctx(), http.MethodGet, "/readyz", nil, nil), "cluster "+s.name)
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

func TestOnlyNewGatewaysWaitWhileTheStandbyIsDown(t *testing.T) {
	for name, tc := range map[string]struct {
		link     simulation.LinkState
		reversed bool
	}{
		"refused":           {link: simulation.Refused},
		"hanging":           {link: simulation.Hanging},
		"reverse direction": {link: simulation.Refused, reversed: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				m := w.runWithStateOnStandby()
				running := w.proxy(1, false, m).writesTo(w.a)
				stateful := w.proxy(2, true, m).writesTo(w.a)
				active, standby := w.a, w.b
				if tc.reversed {
					m.promoteAndReverse()
					active, standby = standby, active
				}

				w.bed.Network.Set(standby.name, "*", tc.link)
				added := w.proxy(3, true, m).waitsFor(standby)
				running.writesTo(active)
				stateful.kill().start(m).writesTo(active)

				w.bed.Network.Set(standby.name, "*", simulation.Up)
				added.writesTo(active)
				m.awaitGateways("forwarding", "forwarding", "forwarding")
				plan, err := m.request(request{Kind: cutover.Promote, DryRun: true})
				require.NoError(t, err)
				require.NotContains(t, codes(plan.Warnings), status.GatewayMissing)
			})
		})
	}
}

func TestKnownGatewaysNeedNeitherTheMirrorNorTheStandby(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		m := w.runWithStateOnStandby()
		running := w.proxy(1, false, m).writesTo(w.a)
		stateful := w.proxy(2, true, m).writesTo(w.a)

		m.Kill()
		w.b.lose()
		testkit.Sleep(w.t.Context(), outageTime)
		running.writesTo(w.a)
		stateful.kill().start(m).writesTo(w.a)
	})
}
