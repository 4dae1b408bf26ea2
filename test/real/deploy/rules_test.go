package deploy_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const runbookURL = "https://github.com/causeway-mirror/causeway/blob/main/docs/reference/runbook.md#"

// rules is a file of alert rules.
type rules struct {
	Groups []struct {
		Name  string `yaml:"name"`
		Rules []rule `yaml:"rules"`
	} `yaml:"groups"`
}

type rule struct {
	Alert       string            `yaml:"alert"`
	Expr        string            `yaml:"expr"`
	For         string            `yaml:"for,omitempty"`
	Labels      map[string]string `yaml:"labels"`
	Annotations map[string]string `yaml:"annotations"`
}

func alerts(t *testing.T) []rule {
	t.Helper()
	var file rules
	require.NoError(t, yaml.Unmarshal([]byte(read(t, "deploy/prometheus/alerts.yaml")), &file))
	var all []rule
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	require.NotEmpty(t, all)
	return all
}

func TestRulesPassTheirTests(t *testing.T) {
	testkit.Integration(t) // promtool evaluates hours of samples
	t.Parallel()
	promtool(t, "", "check", "rules", inRoot("deploy/prometheus/alerts.yaml"))
	promtool(t, "", "test", "rules", inRoot("deploy/prometheus/alerts_test.yaml"))
}

// The example Prometheus configurations in docs/guides/monitoring.md and deploy/compose must be valid.
func TestDocumentedScrapeConfigurationIsValid(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	block := regexp.MustCompile("(?s)```yaml prometheus.yml\n(.*?)```").FindStringSubmatch(read(t, "docs/guides/monitoring.md"))
	require.Len(t, block, 2)
	dir := t.TempDir()
	write(t, dir, "alerts.yaml", read(t, "deploy/prometheus/alerts.yaml"))
	for name, text := range map[string]string{"documented.yml": block[1], "compose.yml": read(t, "deploy/compose/prometheus.yml")} {
		promtool(t, "", "check", "config", write(t, dir, name, strings.ReplaceAll(text, "/etc/prometheus/", "")))
		require.Regexp(t, `job_name: causeway`, text, "the alerts select the job by name")
	}
}

func TestRulesUseDocumentedMetrics(t *testing.T) {
	t.Parallel()
	listed := metrics(t)
	for _, r := range alerts(t) {
		requireServed(t, listed, r.Alert, r.Expr)
		require.Contains(t, []string{"critical", "warning"}, r.Labels["severity"], r.Alert)
		require.NotEmpty(t, r.Annotations["summary"], r.Alert)
		all, _ := uses(r.Expr)
		for _, u := range all {
			for _, kind := range u.labels["type"] {
				require.Contains(t, events.Types(), events.Type(kind), r.Alert)
			}
			for _, name := range u.labels["condition"] {
				known := slices.ContainsFunc(status.Types(), func(e status.TypeEntry) bool { return string(e.Name) == name })
				require.True(t, known, "%s selects the unknown condition %s", r.Alert, name)
			}
			require.Empty(t, u.labels["code"], "%s selects a reason, which is not an interface", r.Alert)
		}
	}
}

// Every alert must fire in a rule test and have a runbook section. It must link to that section or to that of its condition.
func TestEveryAlertIsTestedAndInTheRunbook(t *testing.T) {
	t.Parallel()
	tests := read(t, "deploy/prometheus/alerts_test.yaml")
	var names, sections []string
	for _, r := range alerts(t) {
		names = append(names, r.Alert)
		require.Contains(t, tests, `{labels: '{alertname="`+r.Alert+`"`, "%s fires in no test", r.Alert)
		own := strings.ToLower(r.Alert)
		links := []string{runbookURL + own, runbookURL + "{{ $labels.condition }}", runbookURL + `{{ or $labels.condition "` + own + `" }}`}
		require.Contains(t, links, r.Annotations["runbook_url"])
	}
	for _, m := range regexp.MustCompile(`(?m)^### (Causeway\w+)$`).FindAllStringSubmatch(read(t, "docs/reference/runbook.md"), -1) {
		sections = append(sections, m[1])
	}
	require.Equal(t, names, sections)
	for _, m := range regexp.MustCompile(`Causeway[A-Z]\w+`).FindAllString(read(t, "deploy/grafana/causeway.json")+read(t, "deploy/prometheus/alerts.yaml"), -1) {
		require.Contains(t, names, m)
	}
}
