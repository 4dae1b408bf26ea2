//go:build linux

package kubernetes_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// There is no node, so the pods stay pending. The API server has checked Pod Security and the quota by then.
func TestEveryModeInstallsAndUpgrades(t *testing.T) {
	testkit.NotShort(t)
	inNamespaces(t, func() {
		startControlPlane(t)
		// The values named everything use cluster mode, with a gateway.
		for name, pods := range map[string]int{"run": 3, "routes": 3, "everything": 3 + 4 + 2, "standalone": 1, "gateway": 2, "switch": 3 + 2} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				r := newRelease(t, name, chart+"/ci/"+name+"-values.yaml")
				if name == "run" { // Argo CD runs this hook before any other object of the chart exists
					r.create(r.render("before-upgrade.yaml"), "--dry-run=server")
				}
				r.helm("install")
				r.await("pods", "{.items[*].status.phase}", slices.Repeat([]string{"Pending"}, pods)...)

				r.helm("upgrade", "--no-hooks", "--set=podLabels.upgraded=yes")
				r.awaitUpgradedPods()
				if name == "run" {
					r.create(r.render("before-upgrade.yaml", "--is-upgrade", "--show-only=templates/tests/check.yaml"), "--dry-run=server")
					r.requireUnsafeUpgradesAreRejected()
				}
			})
		}
	})
}

// awaitUpgradedPods waits until every workload has created a pod from its new template.
func (r release) awaitUpgradedPods() {
	r.t.Helper()
	const components = `{.items[*].metadata.labels.app\.kubernetes\.io/component}`
	want := r.get("deployments,statefulsets", components)
	require.NotEmpty(r.t, want)
	eventually(r.t, func() error {
		got := r.get("pods --selector=upgraded=yes", components)
		if slices.ContainsFunc(want, func(component string) bool { return !slices.Contains(got, component) }) {
			return fmt.Errorf("of %v, only %v have an upgraded pod", want, got)
		}
		return nil
	})
}

func (r release) requireUnsafeUpgradesAreRejected() {
	r.t.Helper()
	const generation = "{.items[*].metadata.generation}"
	before := r.get("deployments", generation)
	for setting, want := range map[string]string{
		"config.route.topics.exlude={a}": "exlude",
		"config.coordination.name=other": "from kafka/dca1/run-mirror to kafka/dca1/other",
		"mode=standalone":                "delete configmap mirror-causeway-state",
	} {
		result := r.tryHelm("upgrade", "--no-hooks", "--set="+setting)
		require.Error(r.t, result.Err(), setting)
		require.Contains(r.t, result.Stderr, want)
	}
	require.Equal(r.t, before, r.get("deployments", generation))

	// Argo CD renders without access to Kubernetes, so the API server must reject the change.
	err := try(r.t, r.render("state.yaml", "--set=config.coordination.name=other"), r.line("kubectl", "apply", "--filename=-")...).Err()
	require.ErrorContains(r.t, err, "field is immutable")

	r.kubectl("delete", "configmap", "mirror-causeway-state")
	r.helm("upgrade", "--no-hooks", "--set=mode=standalone")
	r.await("deployments,statefulsets", "{.items[*].metadata.name}", "mirror-causeway-standalone")
}
