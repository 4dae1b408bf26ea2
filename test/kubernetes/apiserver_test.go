//go:build linux

package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/testkit"
)

// There is no node, so the pods stay pending. The API server has checked Pod Security and the quota by then.
func TestEveryModeInstallsAndUpgrades(t *testing.T) {
	testkit.Integration(t)
	inNamespaces(t, func() {
		startControlPlane(t)
		// The values named everything use cluster mode, with a gateway.
		for name, pods := range map[string]int{"run": 3, "routes": 3, "everything": 3 + 4 + 2, "standalone": 1, "gateway": 2, "switch": 3 + 2} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				r := newRelease(t, name, chart+"/ci/"+name+"-values.yaml")
				r.helm("install")
				r.await("pods", "{.items[*].status.phase}", slices.Repeat([]string{"Pending"}, pods)...)
				const token = "secret/mirror-causeway-token"
				before := r.get(token, "{.data.token}")
				require.Equal(t, name == "everything" || name == "gateway", len(before) == 0, "a token is generated unless one is given")

				r.helm("upgrade", "--set=podLabels.upgraded=yes")
				r.awaitUpgradedPods()
				require.Equal(t, before, r.get(token, "{.data.token}"))
				if name == "run" {
					r.requireHooksAreAdmitted()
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

// requireHooksAreAdmitted submits the pod of `helm test`, and the pod that runs before an upgrade of running pods.
func (r release) requireHooksAreAdmitted() {
	r.t.Helper()
	pod := r.get("pods --selector=upgraded=yes", "{.items[*].metadata.name}")[0]
	r.kubectl("patch", "pod", pod, "--subresource=status", `--patch={"status":{"phase":"Running"}}`)
	var upgrade struct{ Hooks []struct{ Manifest string } }
	require.NoError(r.t, json.Unmarshal([]byte(r.helm("upgrade", "--dry-run=server", "--output=json")), &upgrade))
	require.Len(r.t, upgrade.Hooks, 2)
	for _, hook := range upgrade.Hooks {
		r.create(hook.Manifest, "--dry-run=server")
	}
}

func (r release) requireUnsafeUpgradesAreRejected() {
	r.t.Helper()
	const generation = "{.items[*].metadata.generation}"
	before := r.get("deployments", generation)
	for setting, want := range map[string]string{
		"config.route.topics.exlude={a}": "exlude",
		"config.coordination.name=other": "from kafka/dca1/run-mirror to kafka/dca1/other",
		"mode=standalone":                "stateMovedTo=volume/mirror-causeway",
	} {
		_, err := r.tryHelm("upgrade", "--no-hooks", "--set="+setting)
		require.Error(r.t, err, setting)
		_, output, _ := strings.Cut(err.Error(), "\n") // the first line repeats the command
		require.Contains(r.t, output, want)
	}
	require.Equal(r.t, before, r.get("deployments", generation))
	r.helm("upgrade", "--no-hooks", "--set=mode=standalone,stateMovedTo=volume/mirror-causeway")
	r.await("deployments,statefulsets", "{.items[*].metadata.name}", "mirror-causeway-standalone")
}
