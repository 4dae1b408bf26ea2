//go:build linux

package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const prometheusAddress = "127.0.0.1:9090"

// startPrometheus replaces the Prometheus operator. It starts a Prometheus with the release's ServiceMonitor and
// PrometheusRule. The targets are the pods that exist now.
func (r release) startPrometheus() {
	r.t.Helper()
	var monitor struct {
		Selector  struct{ MatchLabels map[string]string }
		Endpoints []struct {
			Port        string
			Relabelings json.RawMessage
		}
	}
	r.decode("servicemonitors", "{.items[0].spec}", &monitor)
	targets := r.scrapeTargets(monitor.Selector.MatchLabels, monitor.Endpoints[0].Port)
	relabelings := strings.NewReplacer("sourceLabels", "source_labels", "targetLabel", "target_label").Replace(string(monitor.Endpoints[0].Relabelings))
	dir := r.t.TempDir()
	write(r.t, dir, "rules.yaml", r.kubectl("get", "prometheusrules", "--output=jsonpath={.items[0].spec}"))
	config := write(r.t, dir, "prometheus.yaml", fmt.Sprintf(`
global: {scrape_interval: 3s, evaluation_interval: 3s}
rule_files: [rules.yaml]
scrape_configs: [{job_name: pods, static_configs: [%s], relabel_configs: %s}]
`, strings.Join(targets, ", "), relabelings))
	start(r.t, "prometheus", "--config.file="+config, "--storage.tsdb.path="+dir+"/data", "--web.listen-address="+prometheusAddress)
	eventuallyRuns(r.t, "curl", "--fail", prometheusAddress+"/-/ready")
}

// scrapeTargets returns an entry of static_configs for each pod that has the named port of a Service with these labels.
func (r release) scrapeTargets(labels map[string]string, portName string) (targets []string) {
	r.t.Helper()
	selector := make([]string, 0, len(labels))
	for name, value := range labels {
		selector = append(selector, name+"="+value)
	}
	var endpointSlices []struct { // they have the labels of their Service
		Ports []struct {
			Name string
			Port int
		}
		Endpoints []struct {
			Addresses []string
			TargetRef struct{ Name string }
		}
	}
	r.decode("endpointslices --selector="+strings.Join(selector, ","), "{.items}", &endpointSlices)
	for _, slice := range endpointSlices {
		if len(slice.Ports) == 0 || slice.Ports[0].Name != portName { // the pod of `helm test` has no port
			continue
		}
		for _, pod := range slice.Endpoints {
			targets = append(targets, fmt.Sprintf(`{targets: ["%s:%d"], labels: {__meta_kubernetes_pod_name: %s}}`,
				pod.Addresses[0], slice.Ports[0].Port, pod.TargetRef.Name))
		}
	}
	return targets
}

// dashboard is a Grafana dashboard, without the panels in collapsed rows.
type dashboard struct {
	Title  string
	Panels []struct {
		Title   string
		Targets []struct{ Expr string }
	}
}

// dashboard reads the ConfigMap that Grafana's sidecar would load.
func (r release) dashboard() (d dashboard) {
	r.t.Helper()
	r.decode("configmaps --selector=grafana_dashboard=1", "{.items[0].data.*}", &d)
	return d
}

// await evaluates all panels until each panel in want, by title, shows only the wanted value.
func (d dashboard) await(t *testing.T, want map[string]string) {
	t.Helper()
	eventually(t, func() error {
		shown := map[string][]string{}
		for _, panel := range d.Panels {
			for _, target := range panel.Targets {
				shown[panel.Title] = append(shown[panel.Title], evaluate(t, target.Expr)...)
			}
		}
		for title, value := range want {
			require.Contains(t, shown, title)
			if !slices.Equal(shown[title], []string{value}) {
				return fmt.Errorf("the panel %q does not show %s: %v", title, value, shown)
			}
		}
		t.Logf("the dashboard shows %v", shown)
		return nil
	})
}

var (
	intervalVariable = regexp.MustCompile(`\$__\w+`)
	labelVariable    = regexp.MustCompile(`\$[a-z]+`)
)

// evaluate returns the current values of a panel's query, with every variable set to All.
func evaluate(t *testing.T, query string) (values []string) {
	t.Helper()
	query = labelVariable.ReplaceAllString(intervalVariable.ReplaceAllString(query, "1m"), ".*")
	var response struct {
		Data struct{ Result []struct{ Value [2]any } }
	}
	body := run(t, "curl", "--fail-with-body", "--data-urlencode", "query="+query, prometheusAddress+"/api/v1/query")
	require.NoError(t, json.Unmarshal([]byte(body), &response))
	for _, sample := range response.Data.Result {
		values = append(values, fmt.Sprint(sample.Value[1]))
	}
	return values
}
