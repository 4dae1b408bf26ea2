package deploy_test

import (
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// series maps the metric names that a process serves to their label sets.
type series map[string][]map[string]string

// scrape reads a process's metrics, and checks their types. It also runs promtool on them.
func scrape(t *testing.T, api harness.API) series {
	t.Helper()
	body := api.Require(http.StatusOK, http.MethodGet, "/metrics", "")
	promtool(t, body, "check", "metrics")
	declared := metrics(t)
	for _, m := range regexp.MustCompile(`(?m)^# TYPE (causeway_\w+) (\w+)$`).FindAllStringSubmatch(body, -1) {
		require.Equal(t, m[2], declared[m[1]].kind, "the documented type of %s", m[1])
	}
	found := series{}
	for line := range strings.Lines(body) {
		m := regexp.MustCompile(`^([a-z_0-9]+)(?:\{(.*)\})? `).FindStringSubmatch(line)
		if m == nil {
			continue
		}
		labels := map[string]string{}
		for _, l := range regexp.MustCompile(`([a-z_]+)="((?:[^"\\]|\\.)*)"`).FindAllStringSubmatch(m[2], -1) {
			labels[l[1]] = l[2]
		}
		found[m[1]] = append(found[m[1]], labels)
	}
	return found
}

// requireListed checks that every served metric is documented with exactly its labels.
func (s series) requireListed(t *testing.T, listed map[string]metric) {
	t.Helper()
	for name, all := range s {
		if !strings.HasPrefix(name, "causeway_") {
			continue
		}
		base := name
		if _, ok := listed[name]; !ok {
			base = regexp.MustCompile(`_(bucket|sum|count)$`).ReplaceAllString(name, "")
		}
		require.Contains(t, listed, base)
		for _, labels := range all {
			require.NotEmpty(t, labels["route"], name)
			delete(labels, "le")
			got := slices.DeleteFunc(slices.Sorted(maps.Keys(labels)), func(l string) bool { return l == "route" })
			require.ElementsMatch(t, listed[base].labels, got, name)
		}
	}
}

// mayBeAbsent reports whether the help of a metric says that a healthy process may have no series.
func (m metric) mayBeAbsent() bool {
	return regexp.MustCompile(`Absent (until|unless)`).MatchString(m.help)
}

// has reports whether a metric is served, directly or as a histogram.
func (s series) has(name string) bool { return len(s[name]) > 0 || len(s[name+"_count"]) > 0 }

// The test scrapes three processes: the demo, a worker and a controller. The worker and the controller cannot reach any
// cluster. Every time series that an alert uses must exist from startup. Otherwise the alert might never fire.
func TestProgramsServeDocumentedMetrics(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	listed := metrics(t)
	config := write(t, t.TempDir(), "causeway.yaml", `
route: {source: {name: a, bootstrap: ["127.0.0.1:1"]}, target: {name: b, bootstrap: ["127.0.0.1:2"]}, topics: {include: [x]}}
worker: {shutdown_timeout: 1s}
coordination: {zookeeper: "127.0.0.1:3"}
server: {listen: "127.0.0.1:0"}
`)
	demo := start(t, "demo", "causeway", "demo", "--listen", "127.0.0.1:0").API()
	worker := start(t, "worker", "causeway-worker", "--config", config).API()
	controller := start(t, "controller", "causeway-controller", "--config", config).API()
	testkit.AwaitTrue(t, func() bool { return demo.Metric("causeway_replication_latency_seconds_count") > 0 })

	served := series{}
	for _, api := range []harness.API{demo, worker, controller} {
		found := scrape(t, api)
		found.requireListed(t, listed)
		for name, all := range found {
			served[name] = append(served[name], all...)
		}
	}
	for name, m := range listed {
		// The controller has no leader's metrics, because it cannot reach ZooKeeper.
		if !m.mayBeAbsent() && !sectionOf(t, name).optional && !strings.HasPrefix(name, "causeway_controller_") {
			require.True(t, served.has(name), "no process serves %s; add \"Absent until\" or \"Absent unless\" to its help", name)
		}
	}
	for _, r := range alerts(t) {
		all, _ := uses(r.Expr)
		for _, u := range all {
			for label, values := range u.labels {
				// The values of causeway_conditions exist only during a problem. TestRulesUseDocumentedMetrics checks them.
				if label == "job" || u.name == "causeway_conditions" || strings.HasPrefix(u.name, "causeway_controller_") {
					continue
				}
				for _, value := range values {
					if m := listed[u.name]; m.mayBeAbsent() && len(served[u.name]) == 0 { // a healthy process has no such series
						require.Contains(t, m.help, value, "%s selects an undocumented %s of %s", r.Alert, label, u.name)
						continue
					}
					require.True(t, slices.ContainsFunc(served[u.name], func(l map[string]string) bool { return l[label] == value }),
						"%s selects %s{%s=%q}, which is not served", r.Alert, u.name, label, value)
				}
			}
		}
	}
}

// runRunbook runs the runbook's commands against one mirror: those in sh blocks, and the list commands in the text.
func runRunbook(t *testing.T, api harness.API, topic string) {
	t.Helper()
	runbook := harness.OpenDocument(t, "docs/reference/runbook.md", "http://127.0.0.1:8080", api.URL, "orders", topic,
		"--route ROUTE", "--route default")
	runbook.Env = []string{"CAUSEWAY_API=" + api.URL}
	lines := slices.Collect(strings.Lines(strings.Join(runbook.Scripts(""), "")))
	for _, m := range regexp.MustCompile("`(causeway (?:partitions|topics|workers|routes) list[^`]*)`").FindAllStringSubmatch(runbook.Text, -1) {
		lines = append(lines, m[1])
	}
	require.Greater(t, len(lines), 8)
	for _, line := range lines {
		out := runbook.Try(line).OK(t)
		if strings.HasPrefix(line, "curl ") {
			require.Regexp(t, `^(200|503) `, out, line)
		}
	}
}
