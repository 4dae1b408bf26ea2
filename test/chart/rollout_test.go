package chart_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
)

func TestARolloutStopsAtThePodThatIsNotReady(t *testing.T) {
	t.Parallel()
	deployments := of[apps.Deployment](rendered(t, "run"))
	require.Len(t, deployments, 1)
	update := deployments[0].Spec.Strategy.RollingUpdate
	require.Zero(t, update.MaxUnavailable.IntValue())
	require.Equal(t, 1, update.MaxSurge.IntValue())

	sets := of[apps.StatefulSet](rendered(t, "cluster"))
	require.Len(t, sets, 2)
	for _, set := range sets {
		require.Zero(t, set.Spec.UpdateStrategy, "the default replaces one pod at a time")
		require.Equal(t, apps.ParallelPodManagement, set.Spec.PodManagementPolicy)
	}
}

// The pod of a failed rollout is never ready, and a pod that starts during an outage is not ready until that ends.
func TestPodsThatAreNotReadyAreOnlyPeersAndDoNotBlockADrain(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"run", "cluster", "standalone"} {
		all := rendered(t, name)
		for _, s := range of[core.Service](all) {
			require.Equal(t, s.Spec.ClusterIP == core.ClusterIPNone, s.Spec.PublishNotReadyAddresses, "%s: %s", name, s.Name)
		}
		for _, budget := range of[policy.PodDisruptionBudget](all) {
			require.Equal(t, policy.AlwaysAllow, *budget.Spec.UnhealthyPodEvictionPolicy)
			require.Equal(t, 1, budget.Spec.MinAvailable.IntValue())
		}
	}
}

func TestTheOnlyPodCanBeEvicted(t *testing.T) {
	t.Parallel()
	values := valueSets(t)["run"]
	values["worker"] = map[string]any{"replicas": 1}
	text, err := render(t, values)
	require.NoError(t, err)
	require.Equal(t, 1, of[policy.PodDisruptionBudget](objects(t, text))[0].Spec.MaxUnavailable.IntValue())
}

func TestTheMinimumOfAvailablePodsIsAValue(t *testing.T) {
	t.Parallel()
	budgets := of[policy.PodDisruptionBudget](renderedWith(t, "run", "podDisruptionBudget: {minAvailable: 50%}"))
	require.Equal(t, "50%", budgets[0].Spec.MinAvailable.String())
}

// Argo CD renders every sync as an installation without `lookup`, and runs a pre-upgrade hook as a PreSync hook.
func TestTheCheckBeforeAnUpgradeIsRenderedForArgoCD(t *testing.T) {
	t.Parallel()
	isHook := func(p *core.Pod) bool { return p.Annotations["helm.sh/hook"] == "pre-upgrade" }
	require.False(t, slices.ContainsFunc(of[core.Pod](rendered(t, "run")), isHook))
	require.True(t, slices.ContainsFunc(of[core.Pod](renderedWith(t, "run", "check: {argoCD: true}")), isHook))
}
