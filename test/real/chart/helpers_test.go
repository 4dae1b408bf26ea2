package chart_test

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v3/pkg/chartutil"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func sameType(a, b any) bool { return reflect.TypeOf(a) == reflect.TypeOf(b) }

// workload is a Deployment or a StatefulSet.
type workload struct {
	kind, name string
	replicas   *int32
	selector   map[string]string
	template   core.PodTemplateSpec
}

func (w workload) config() string { return w.template.Annotations["causeway.io/config"] }

func workloads(all []any) (found []workload) {
	for _, s := range of[apps.StatefulSet](all) {
		found = append(found, workload{s.Kind, s.Name, s.Spec.Replicas, s.Spec.Selector.MatchLabels, s.Spec.Template})
	}
	for _, d := range of[apps.Deployment](all) {
		found = append(found, workload{d.Kind, d.Name, d.Spec.Replicas, d.Spec.Selector.MatchLabels, d.Spec.Template})
	}
	return found
}

// mirrorWorkloads returns the workloads other than the gateway.
func mirrorWorkloads(all []any) []workload {
	return slices.DeleteFunc(workloads(all), func(w workload) bool { return w.selector["app.kubernetes.io/component"] == "gateway" })
}

// renderedWith returns the decoded manifests for a set of Helm values, overridden by more values in YAML.
func renderedWith(t *testing.T, name, more string) []any {
	t.Helper()
	values, err := chartutil.ReadValues([]byte(more))
	require.NoError(t, err)
	text, err := render(t, chartutil.MergeTables(values, valueSets(t)[name]))
	require.NoError(t, err, more)
	return objects(t, text)
}

// matches reports whether labels satisfy a non-empty selector.
func matches(selector, labels map[string]string) bool {
	for key, value := range selector {
		if labels[key] != value {
			return false
		}
	}
	return len(selector) > 0
}

// shutdownSeconds returns worker.shutdown_timeout from a configuration file.
func shutdownSeconds(t *testing.T, config string) int64 {
	t.Helper()
	var file struct {
		Worker struct {
			ShutdownTimeout string `json:"shutdown_timeout"`
		} `json:"worker"`
	}
	require.NoError(t, yaml.Unmarshal([]byte(config), &file))
	d, err := time.ParseDuration(file.Worker.ShutdownTimeout)
	require.NoError(t, err)
	return int64(d.Seconds())
}

// requireService checks the headless Service that gives a StatefulSet's pods DNS names before they are ready.
func requireService(t *testing.T, all []any, name string, labels map[string]string) {
	t.Helper()
	for _, s := range of[core.Service](all) {
		if s.Name == name {
			require.Equal(t, core.ClusterIPNone, s.Spec.ClusterIP)
			require.True(t, s.Spec.PublishNotReadyAddresses)
			require.True(t, matches(s.Spec.Selector, labels))
			return
		}
	}
	t.Fatalf("service %s not found", name)
}
