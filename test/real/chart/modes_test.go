package chart_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	autoscaling "k8s.io/api/autoscaling/v2"
	core "k8s.io/api/core/v1"
)

func TestDefaultIsOneDeploymentThatMirrorsNothing(t *testing.T) {
	t.Parallel()
	all := workloads(rendered(t, "default"))
	require.Len(t, all, 1)
	require.Equal(t, "Deployment", all[0].kind)
	require.Equal(t, "run", all[0].template.Spec.Containers[0].Command[1])
	require.Zero(t, *all[0].replicas)
	require.NotContains(t, all[0].config(), "route")
}

func TestConfigurationFollowsFromTheValues(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ set, more, want string }{
		{"run", `{}`, "name: mirrors-mirror\n"},
		{"cluster", `{}`, "cluster: mirrors-mirror\n"},
		{"run", `config: {coordination: {name: old}}`, "name: old\n"},
		{"run", `{}`, "memory: 256MiB\n"},
		{"run", `worker: {resources: {limits: {memory: 1.5Gi}}}`, "memory: 1024MiB\n"},
		{"run", `worker: {resources: {limits: {memory: 1G}}}`, "memory: 635MiB\n"},
		{"run", `worker: {resources: {limits: {memory: 1610612736}}}`, "memory: 1024MiB\n"},
		{"run", `config: {worker: {memory: 288MiB}}`, "memory: 288MiB\n"},
		{"run", `config: {worker: {memory: 200000000}}`, "memory: 200000000\n"},
		{"run", `config: {worker: {streams: "${STREAMS}"}}`, "streams: ${STREAMS}\n"},
		{"run", `config: {route: {on: {oversized: skip}}}`, "\"on\":\n    oversized: skip\n"},
		{"run", `tls: {secret: s}`, "peer_name: mirror-causeway.mirrors.svc\n"},
		{"run", `worker: {storage: {size: 1Gi}}`, "id: ${POD_NAME}\n"},
	} {
		require.Contains(t, workloads(renderedWith(t, row.set, row.more))[0].config(), row.want, row.more)
	}
}

func TestAutoscalerFollowsItsOwnWorkers(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ set, storage, kind string }{{"run", "", "Deployment"}, {"run", "1Gi", "StatefulSet"}, {"cluster", "", "StatefulSet"}} {
		all := renderedWith(t, row.set, `worker: {autoscaling: {enabled: true}, storage: {size: "`+row.storage+`"}}`)
		scaler, workers := of[autoscaling.HorizontalPodAutoscaler](all)[0].Spec, workloads(all)[len(workloads(all))-1]
		require.Equal(t, row.kind, workers.kind)
		require.Equal(t, autoscaling.CrossVersionObjectReference{APIVersion: "apps/v1", Kind: row.kind, Name: workers.name}, scaler.ScaleTargetRef)
		require.Nil(t, workers.replicas, "an upgrade must not override the autoscaler")
		require.Equal(t, releaseLabels, scaler.Metrics[0].External.Metric.Selector.MatchLabels)
	}
}

func TestServiceSelectsOnlyThePodsWithTheWholeAPI(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"run", "cluster", "standalone"} {
		all := rendered(t, name)
		for i, w := range workloads(all) {
			require.Equal(t, i == 0, matches(of[core.Service](all)[0].Spec.Selector, w.template.Labels), w.name)
		}
	}
}
