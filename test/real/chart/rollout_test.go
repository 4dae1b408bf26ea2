package chart_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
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

const syncWave = "argocd.argoproj.io/sync-wave"

// Argo CD renders every sync as an installation without `lookup`. It applies the PreSync hooks first, and then each wave.
func TestTheCheckCanRunInTheFirstSyncOfArgoCD(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ more, phase, account string }{
		{`{}`, "PreSync", "default"},
		{`serviceAccount: {create: false, name: existing}`, "PreSync", "existing"},
		{`serviceAccount: {name: mirror}`, "Sync", "mirror"},
		{`serviceAccount: {annotations: {role: mirror}}`, "Sync", "mirror-causeway"},
		{`serviceAccount: {tokenAudience: login}`, "Sync", "mirror-causeway"},
		{`networkPolicy: {enabled: true, egress: [{}]}`, "Sync", "mirror-causeway"},
	} {
		all := renderedWith(t, "run", row.more)
		check := of[core.Pod](all)[0]
		require.Subset(t, check.Annotations, map[string]string{"argocd.argoproj.io/hook": row.phase, syncWave: "-1"}, row.more)
		require.Equal(t, row.account, check.Spec.ServiceAccountName, row.more)
		require.NotContains(t, of[apps.Deployment](all)[0].Annotations, syncWave)
		for _, account := range of[core.ServiceAccount](all) {
			require.Equal(t, "-2", account.Annotations[syncWave])
		}
		for _, p := range of[networking.NetworkPolicy](all) {
			require.Equal(t, len(p.Spec.Egress) > 0, p.Annotations[syncWave] == "-2")
		}
	}
}

func TestTheCheckOfAHelmUpgradeHasTheMirrorsIdentity(t *testing.T) {
	t.Parallel()
	text, err := renderRelease(t, valueSets(t)["run"], true)
	require.NoError(t, err)
	check := of[core.Pod](objects(t, text))[0]
	require.Equal(t, "pre-upgrade", check.Annotations["helm.sh/hook"])
	require.Equal(t, "mirror-causeway", check.Spec.ServiceAccountName)
}

func TestAnotherStateLocationChangesAnImmutableObject(t *testing.T) {
	t.Parallel()
	require.Empty(t, of[core.ConfigMap](rendered(t, "default")), "a release without a route must accept its first route")
	for more, want := range map[string]string{
		`{}`:                                    "kafka/dca1/mirrors-mirror",
		`mode: cluster`:                         "kafka/dca1/mirrors-mirror",
		`config: {coordination: {name: other}}`: "kafka/dca1/other",
		`{mode: standalone, fullnameOverride: a}`:                      "volume/a",
		`{mode: cluster, config: {coordination: {zookeeper: "zk:1"}}}`: "zookeeper/mirrors-mirror",
	} {
		state := of[core.ConfigMap](renderedWith(t, "run", more))[0]
		require.Equal(t, "mirror-causeway-state", state.Name)
		require.Equal(t, want, state.Data["location"])
		require.True(t, *state.Immutable)
		require.Equal(t, "-2", state.Annotations[syncWave])
	}
}
