package deploy_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// dashboardPanel is the part of a Grafana panel or row that decides what it shows.
type dashboardPanel struct {
	ID          int
	Type, Title string
	GridPos     struct{ X, Y, W, H int }
	Targets     []struct {
		RefID, Expr string
		Instant     bool
	}
	FieldConfig struct {
		Defaults struct {
			NoValue    string
			Thresholds struct{ Steps []struct{ Color string } }
		}
	}
	Panels []dashboardPanel // of a collapsed row
}

// dashboardPanels returns all rows and panels, including the panels in collapsed rows.
func dashboardPanels(t *testing.T) (all []dashboardPanel) {
	t.Helper()
	var file struct{ Panels []dashboardPanel }
	require.NoError(t, json.Unmarshal([]byte(read(t, "deploy/grafana/causeway.json")), &file))
	for _, p := range file.Panels {
		all = append(append(all, p), p.Panels...)
	}
	return all
}

// expressions returns the queries of the dashboard's panels, annotations and variables, by location.
func expressions(t *testing.T) map[string]string {
	t.Helper()
	var shown struct {
		Annotations struct {
			List []struct {
				Name string `json:"name"`
				Expr string `json:"expr"`
			} `json:"list"`
		} `json:"annotations"`
		Templating struct {
			List []struct {
				Name       string `json:"name"`
				Definition string `json:"definition"`
			} `json:"list"`
		} `json:"templating"`
	}
	require.NoError(t, json.Unmarshal([]byte(read(t, "deploy/grafana/causeway.json")), &shown))
	all := map[string]string{}
	for i, p := range dashboardPanels(t) {
		for _, target := range p.Targets {
			all[fmt.Sprintf("panel %d, %s, %s", i, p.Title, target.RefID)] = target.Expr
		}
	}
	for _, a := range shown.Annotations.List {
		all["annotation "+a.Name] = a.Expr
	}
	for _, v := range shown.Templating.List {
		if m := regexp.MustCompile(`^label_values\((.*), ([a-z]+)\)$`).FindStringSubmatch(v.Definition); m != nil {
			all["variable "+v.Name] = "count by (" + m[2] + ") (" + m[1] + ")"
		}
	}
	return all
}

// The test substitutes Grafana's variables, and checks every query with promtool and against the declared metrics.
func TestDashboardQueriesUseDocumentedMetrics(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	listed, all := metrics(t), expressions(t)
	inFile := regexp.MustCompile(`"(expr|definition)":`).FindAllString(read(t, "deploy/grafana/causeway.json"), -1)
	require.Len(t, all, len(inFile), "the tests must cover every query")
	var records []map[string]string
	for where, expr := range all {
		expr = withVariables(expr, ".*")
		require.NotContains(t, expr, "$", where)
		require.NotRegexp(t, `\bvector\(|\b0 \*`, expr, "%s: an absent series must not be shown as 0", where)
		requireServed(t, listed, where, expr)
		records = append(records, map[string]string{"record": fmt.Sprintf("query:%d", len(records)), "expr": expr})
	}
	file, err := yaml.Marshal(map[string]any{"groups": []any{map[string]any{"name": "dashboard", "rules": records}}})
	require.NoError(t, err)
	promtool(t, "", "check", "rules", write(t, t.TempDir(), "queries.yaml", string(file)))
}

// Grafana gives a missing value the color of the first threshold, which is green by default.
func TestDashboardNeverShowsMissingDataAsGood(t *testing.T) {
	t.Parallel()
	for _, p := range dashboardPanels(t) {
		if p.Type == "row" {
			continue
		}
		defaults := p.FieldConfig.Defaults
		require.Contains(t, []string{"unknown", "none reported"}, defaults.NoValue, p.Title)
		require.NotEmpty(t, defaults.Thresholds.Steps, p.Title)
		require.Equal(t, "text", defaults.Thresholds.Steps[0].Color, p.Title)
		for _, target := range p.Targets {
			require.Equal(t, p.Type != "timeseries", target.Instant, "%s: an old value must not look current", p.Title)
		}
	}
}

// With all rows expanded, panels must fit in the grid, must not overlap and must have unique IDs.
func TestDashboardPanelsDoNotOverlap(t *testing.T) {
	t.Parallel()
	taken, ids := map[[2]int]string{}, map[int]bool{}
	for _, p := range dashboardPanels(t) {
		require.NotEmpty(t, p.Title)
		require.False(t, ids[p.ID], p.Title)
		ids[p.ID] = true
		require.LessOrEqual(t, p.GridPos.X+p.GridPos.W, 24, p.Title)
		for x := range p.GridPos.W {
			for y := range p.GridPos.H {
				cell := [2]int{p.GridPos.X + x, p.GridPos.Y + y}
				require.Empty(t, taken[cell], "%s overlaps another panel", p.Title)
				taken[cell] = p.Title
			}
		}
	}
}

// These situations need a history of hours, so promtool evaluates the panels on written series.
func TestDashboardDuringIncidents(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	file := read(t, "test/real/deploy/testdata/dashboard_test.yaml")
	for _, p := range dashboardPanels(t) {
		for _, target := range p.Targets {
			file = strings.ReplaceAll(file, "PANEL("+p.Title+", "+target.RefID+")", strconv.Quote(withVariables(target.Expr, ".*")))
		}
	}
	promtool(t, "", "test", "rules", write(t, t.TempDir(), "test.yaml", file))
}

// withVariables replaces Grafana's variables in a query. It selects the given routes, and all processes and topics.
func withVariables(expr, route string) string {
	return strings.NewReplacer(
		"$__rate_interval", "1m", "$__range_s", "6000", "$__range", "100m", "$objective", "300",
		"$route", route, "$process", ".*", "$topic", ".*",
	).Replace(expr)
}

func TestChartHasCurrentCopiesOfTheAlertRulesAndTheDashboard(t *testing.T) {
	t.Parallel()
	for name, original := range map[string]string{
		"alerts.yaml":    "deploy/prometheus/alerts.yaml",
		"dashboard.json": "deploy/grafana/causeway.json",
	} {
		same := read(t, "charts/causeway/files/"+name) == read(t, original)
		require.True(t, same, "the chart's %s differs from %s; change that file, and run `make chart-files`", name, original)
	}
}
