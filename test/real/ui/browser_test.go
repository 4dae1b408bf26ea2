package ui_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

// TestWebUIInBrowser runs browser.mjs against several servers and reports each of its checks as a subtest.
func TestWebUIInBrowser(t *testing.T) {
	testkit.LongOnly(t)
	path := testkit.Browser(t)
	t.Parallel()
	modified := newFakeCluster(8, 6, true)
	unhealthy := newFakeCluster(8, 6, true)
	remote := newFakeCluster(1, 1, false)
	leaderless := newFakeCluster(1, 2, false)
	leaderless.partial, leaderless.process = true, []status.Condition{status.TargetUnreachable.OfRoute("connection refused")}
	routes := severalRoutes(t)
	sites := map[string]string{
		"DEMO":       start(harness.NewProcess(t, "demo", "causeway", "demo", "--rate", "200")),
		"ROUTES":     routes,
		"PROXY":      signOnProxy(t, routes),
		"CLUSTER":    serve(t, modified, "controller", leader{modified}, access{token: "s3cret"}),
		"HEALTHY":    serve(t, newFakeCluster(2, 3, false), "controller", nil, access{}),
		"UNHEALTHY":  serve(t, unhealthy, "controller", leader{unhealthy}, access{}),
		"STANDBY":    serve(t, newFakeCluster(0, 0, false), "controller", standby{serve(t, remote, "controller", leader{remote}, access{})}, access{}),
		"LEADERLESS": serve(t, leaderless, "controller", standby{"http://127.0.0.1:1"}, access{}),
		"WORKER":     serve(t, newFakeCluster(2, 3, false), "worker", nil, access{}),
		"PRIVATE":    serve(t, newFakeCluster(2, 3, false), "controller", nil, access{token: "s3cret", protectReads: true}),
		"MANY":       serve(t, newFakeCluster(2000, 10, false), "controller", nil, access{}),
	}
	browser := harness.BrowserScript(path, "browser.mjs")
	for name, url := range sites {
		browser.Env = append(browser.Env, name+"="+url)
	}

	checks := browser.Run(t).OK(t)
	require.NotEmpty(t, checks)
	for line := range strings.Lines(checks) {
		name, failure, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		t.Run(name, func(t *testing.T) { require.Empty(t, strings.ReplaceAll(failure, "\\n", "\n")) })
	}
}

// TestDemoInBrowser follows the steps of the demo, from the address that it prints.
func TestDemoInBrowser(t *testing.T) {
	path := testkit.Browser(t)
	t.Parallel()
	site := start(harness.NewProcess(t, "demo", "causeway", "demo"))
	harness.BrowserScript(path, "demo.mjs", site).Run(t).OK(t)
}

// BenchmarkTopicsOfALargeCluster measures how fast the topic list loads with 2,000 topics and 20,000 partitions.
// See paint.mjs for the three times that it reports.
func BenchmarkTopicsOfALargeCluster(b *testing.B) {
	path := testkit.Browser(b)
	site := serve(b, newFakeCluster(2000, 10, false), "controller", nil, access{})
	paint := harness.BrowserScript(path, "paint.mjs")
	paint.Env = append(paint.Env, "SITE="+site, "ROUNDS="+strconv.Itoa(b.N))
	out := paint.Run(b).OK(b)
	var sum [3]float64
	for line := range strings.Lines(out) {
		var times [3]float64
		_, err := fmt.Sscan(line, &times[0], &times[1], &times[2])
		require.NoError(b, err, line)
		for i, ms := range times {
			sum[i] += ms
		}
	}
	for i, unit := range []string{"paint-ms/op", "topics-ms/op", "next-page-ms/op"} {
		b.ReportMetric(sum[i]/float64(b.N), unit)
	}
}

// start runs a mirror until the test ends, and returns its base URL when it is ready.
func start(p *harness.Process) string {
	p.Start("--listen", "127.0.0.1:0")
	p.StopAtEnd() // lets the demo delete its data directory
	api := p.API()
	api.AwaitReady()
	return api.URL
}
