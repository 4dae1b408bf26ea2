package chart_test

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/stretchr/testify/require"
	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

const scope = "namespace='mirrors',helm_release='mirror'"

var (
	releaseLabels = map[string]string{"namespace": "mirrors", "helm_release": "mirror"}
	unscope       = strings.NewReplacer("{"+scope+"}", "", scope+",", "")

	// notMetrics matches the parts of a PromQL query that are not metric names: scoped selectors, strings, ranges,
	// lists of labels, functions, keywords, numbers and Grafana variables.
	notMetrics = regexp.MustCompile(`\w+\{` + scope + `[^}]*\}|"[^"]*"|\[[^\]]*\]|\b(by|without|on|ignoring|group_left|group_right) ?\([^)]*\)|, \w+\)$|` +
		`\w+\(|\b(sum|min|max|avg|count|topk|group|and|or|unless|offset|bool|group_left|group_right)\b|\b\d\w*|\$\w+`)
)

// requireScoped fails if a query selects any metric without the release's labels.
func requireScoped(t *testing.T, query string) {
	t.Helper()
	require.NotRegexp(t, `[a-z]`, notMetrics.ReplaceAllString(query, ""), query)
}

func TestServiceMonitorsLabelTheRelease(t *testing.T) {
	t.Parallel()
	monitors := of[monitoring.ServiceMonitor](rendered(t, "everything"))
	require.Len(t, monitors, 2)
	for _, monitor := range monitors {
		added := map[string]string{}
		for _, rule := range monitor.Spec.Endpoints[0].RelabelConfigs {
			if rule.Replacement != nil {
				added[rule.TargetLabel] = *rule.Replacement
			}
		}
		require.Subset(t, added, releaseLabels)
	}
}

func TestAlertsAreTheRulesFileScopedToTheRelease(t *testing.T) {
	t.Parallel()
	file, err := os.ReadFile("../../../deploy/prometheus/alerts.yaml")
	require.NoError(t, err)
	var want monitoring.PrometheusRuleSpec
	require.NoError(t, yaml.UnmarshalStrict(file, &want))
	require.NotEmpty(t, want.Groups)
	got := of[monitoring.PrometheusRule](rendered(t, "everything"))[0].Spec
	scoped, err := yaml.Marshal(got)
	require.NoError(t, err)
	for g, group := range got.Groups {
		for i := range group.Rules {
			expr := &group.Rules[i].Expr.StrVal
			requireScoped(t, *expr)
			*expr = unscope.Replace(*expr)
			maps.Copy(want.Groups[g].Rules[i].Labels, releaseLabels)
		}
	}
	require.Equal(t, want, got)

	if _, err = exec.LookPath("promtool"); err != nil {
		t.Skip(err)
	}
	path := filepath.Join(t.TempDir(), "alerts.yaml")
	require.NoError(t, os.WriteFile(path, scoped, 0o600))
	out, err := exec.CommandContext(t.Context(), "promtool", "check", "rules", path).CombinedOutput()
	require.NoError(t, err, string(out))
}

func TestDashboardIsScopedToTheRelease(t *testing.T) {
	t.Parallel()
	var text string
	for _, m := range of[core.ConfigMap](rendered(t, "everything")) {
		text += m.Data["causeway-mirrors-mirror.json"]
	}
	queries := regexp.MustCompile(`"(?:expr|definition)":("(?:[^"\\]|\\.)*")`).FindAllStringSubmatch(text, -1)
	require.Greater(t, len(queries), 12)
	for _, quoted := range queries {
		var query string
		require.NoError(t, json.Unmarshal([]byte(quoted[1]), &query))
		requireScoped(t, query)
	}

	file, err := os.ReadFile("../../../deploy/grafana/causeway.json")
	require.NoError(t, err)
	var want, got map[string]any
	require.NoError(t, json.Unmarshal(file, &want))
	require.NoError(t, json.Unmarshal([]byte(unscope.Replace(text)), &got))
	require.Regexp(t, `^causeway-[0-9a-f]{16}$`, got["uid"])
	want["uid"], want["title"] = got["uid"], "Causeway mirrors/mirror"
	require.Equal(t, want, got)
}
