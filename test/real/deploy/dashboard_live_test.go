package deploy_test

import (
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// liveDashboard evaluates the dashboard's queries in a Prometheus server.
type liveDashboard struct {
	prometheus harness.API
	panels     []dashboardPanel
}

// startPrometheus starts a Prometheus that scrapes the processes, and loads the alert rules as they are shipped.
func startPrometheus(t *testing.T, targets ...harness.API) liveDashboard {
	t.Helper()
	return startPrometheusEvery(t, 3*time.Second, time.Second, targets...)
}

// startPrometheusEvery is startPrometheus with the intervals of the scrapes and of the evaluations, in whole seconds.
func startPrometheusEvery(t *testing.T, scrape, evaluation time.Duration, targets ...harness.API) liveDashboard {
	t.Helper()
	var addresses []string
	for _, api := range targets {
		addresses = append(addresses, instance(api))
	}
	address := harness.FreeAddress(t)
	p := harness.NewProcess(t, "prometheus", "prometheus", "--log.level=warn", "--web.listen-address="+address)
	p.WriteFile("alerts.yaml", read(t, "deploy/prometheus/alerts.yaml"))
	// The interval is also the limit for a scrape. The next scrape makes up for one that fails.
	p.WriteFile("prometheus.yml", `
global: {scrape_interval: `+scrape.String()+`, evaluation_interval: `+evaluation.String()+`}
rule_files: [alerts.yaml]
scrape_configs: [{job_name: causeway, static_configs: [{targets: [`+strings.Join(addresses, ", ")+`]}]}]
`)
	p.Start("--config.file=prometheus.yml", "--storage.tsdb.path=data")
	api := harness.NewAPI(t, address)
	api.Await(http.MethodGet, "/-/ready", "")
	return liveDashboard{prometheus: api, panels: dashboardPanels(t)}
}

// instance returns the value of the label instance for a process.
func instance(api harness.API) string { return strings.TrimPrefix(api.URL, "http://") }

// query returns the values of an expression, by their label `by`. The variable $route is set to the given pattern.
func (d liveDashboard) query(t *testing.T, expr, route, by string) map[string]float64 {
	t.Helper()
	expr = withVariables(expr, route)
	var response struct {
		Data struct {
			Result []struct {
				Metric map[string]string
				Value  [2]any
			}
		}
	}
	require.NoError(t, d.prometheus.Get("/api/v1/query?query="+url.QueryEscape(expr)).Decode(&response))
	values := map[string]float64{}
	for _, r := range response.Data.Result {
		text := fmt.Sprint(r.Value[1])
		require.NotEqual(t, "NaN", text, expr)
		value, err := strconv.ParseFloat(text, 64)
		require.NoError(t, err)
		values[r.Metric[by]] = value
	}
	return values
}

// await waits until the first query of the first panel with the given title returns the wanted values.
func (d liveDashboard) await(t *testing.T, title, route, by string, want map[string]float64) {
	t.Helper()
	for _, p := range d.panels {
		if p.Title != title || len(p.Targets) == 0 {
			continue
		}
		testkit.Await(t, func() error {
			got := d.query(t, p.Targets[0].Expr, route, by)
			return equal("the panel "+title, fmt.Sprint(got), fmt.Sprint(want))
		})
		return
	}
	require.Fail(t, "no such panel", title)
}

// emptyPanels returns the titles of the panels for which Grafana would show "unknown".
func (d liveDashboard) emptyPanels(t *testing.T, route string) (titles []string) {
	t.Helper()
	for _, p := range d.panels {
		series := 0
		for _, target := range p.Targets {
			series += len(d.query(t, target.Expr, route, ""))
		}
		if series == 0 && p.FieldConfig.Defaults.NoValue == "unknown" {
			titles = append(titles, p.Title)
		}
	}
	return titles
}

// startTwoProcesses starts a deployment with the routes a-b and b-a, and a Prometheus that scrapes it. The cluster c is
// down. The function also returns the API of the first process.
func startTwoProcesses(t *testing.T) (liveDashboard, harness.API) {
	t.Helper()
	clusters := make([]string, 2)
	for i, topics := range [][]kfake.Opt{
		{kfake.SeedTopics(4, "orders", "payments")},
		{kfake.SeedTopics(1, "replies")},
	} {
		c, err := embedded.NewCluster(t.Context(), append(topics, kfake.NumBrokers(1))...)
		require.NoError(t, err)
		t.Cleanup(c.Close)
		clusters[i] = c.ListenAddrs()[0]
	}
	var feed sync.WaitGroup
	feed.Go(func() { // ends with an error when the test ends
		_, _ = kafkatest.Generate(t.Context(), clusters[:1], kafkatest.LoadOptions{Topic: "orders", Records: math.MaxInt32, Rate: 100})
	})
	t.Cleanup(feed.Wait)

	config := write(t, t.TempDir(), "causeway.yaml", `
clusters: {a: {bootstrap: ["`+clusters[0]+`"]}, b: {bootstrap: ["`+clusters[1]+`"]}, c: {bootstrap: ["127.0.0.1:1"]}}
runtime_routes: {allow: [{source: a, target: b}, {source: b, target: a}, {source: c, target: a}]}
routes:
  - {name: a-b, source: a, target: b, topics: {include: [orders]}}
  - {name: b-a, source: b, target: a, topics: {include: [replies]}}
coordination: {backend: kafka}
worker: {shutdown_timeout: 2s}
`)
	var processes []harness.API
	for _, name := range []string{"first", "second"} {
		api := start(t, name, "causeway", "run", "--listen", "127.0.0.1:0", "--config", config).API()
		api.Await(http.MethodGet, "/startupz", "") // so that the first process leads
		processes = append(processes, api)
	}
	return startPrometheus(t, processes...), processes[0]
}

// A real Prometheus scrapes two processes of `causeway run`. While all routes are healthy, no panel may be unknown. The
// open rows must then show a halted route, a paused route and a route whose source is down.
func TestDashboardInPrometheus(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	harness.Needs(t, "prometheus")
	d, api := startTwoProcesses(t)
	testkit.AwaitTrue(t, func() bool {
		return d.query(t, "max by (route) (causeway_workers)", "", "route")["a-b"] == 2
	}, "a process has not joined")
	for _, title := range []string{"Verdict", "Failover readiness"} {
		d.await(t, title, ".*", "route", map[string]float64{"a-b": 1, "b-a": 1})
		d.await(t, title, "not-scraped", "route", map[string]float64{})
	}
	testkit.AwaitTrue(t, func() bool {
		return d.query(t, "causeway_route_recovery_point_seconds", "", "route")["a-b"] > 0
	}, "the route has no recovery point")
	for _, route := range []string{".*", "a-b"} {
		testkit.Await(t, func() error { // a rate needs two scrapes
			if empty := d.emptyPanels(t, route); len(empty) > 0 {
				return fmt.Errorf("the panels %q are empty for route %s; use noneReported in test/cmd/dashboard", empty, route)
			}
			return nil
		})
	}
	for where, expr := range expressions(t) { // also the annotations and the variables
		testkit.AwaitTrue(t, func() bool { return len(d.query(t, expr, ".*", "")) > 0 || !strings.HasPrefix(where, "variable") }, where)
	}

	causeway := func(line string) { api.CLI(strings.Fields(line)...).OK(t) }
	causeway("routes pause b-a")
	causeway("routes add c-a --source c --target a --topics audit")
	// The target topic would have a name of more than 249 characters.
	causeway("routes add halted --source a --target b --topics payments --rename {topic}" + strings.Repeat("x", 245))
	d.await(t, "Verdict", ".*", "route", map[string]float64{"a-b": 1, "halted": 0, "b-a": 0, "c-a": 0})
	d.await(t, "Conditions", "b-a", "code", map[string]float64{"route_paused": 1})
	d.await(t, "Halted topics", ".*", "topic", map[string]float64{"payments": 4})
	d.await(t, "Recovery point", "c-a", "route", map[string]float64{"c-a": -1}) // unknown, because its source is down
	for _, expr := range expressions(t) {
		d.query(t, expr, ".*", "")
	}
}
