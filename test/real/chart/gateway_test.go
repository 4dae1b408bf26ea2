package chart_test

import (
	"slices"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/stretchr/testify/require"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
)

func TestGatewayExposesItsAdvertisedPorts(t *testing.T) {
	t.Parallel()
	for name, want := range map[string][]int32{"gateway": {9092, 9100, 9101, 9102, 9103, 9104, 9105}, "everything": {9093}} {
		all := rendered(t, name)
		gateway := of[apps.Deployment](all)[0]
		services, policies := of[core.Service](all), of[networking.NetworkPolicy](all)
		service := services[slices.IndexFunc(services, func(s *core.Service) bool { return s.Name == gateway.Name })]
		policy := policies[slices.IndexFunc(policies, func(p *networking.NetworkPolicy) bool { return p.Name == gateway.Name })]
		require.True(t, matches(service.Spec.Selector, gateway.Spec.Template.Labels))
		require.True(t, matches(policy.Spec.PodSelector.MatchLabels, gateway.Spec.Template.Labels))
		var served, allowed []int32
		for _, p := range service.Spec.Ports {
			require.Zero(t, p.TargetPort)
			served = append(served, p.Port)
		}
		for _, p := range policy.Spec.Ingress[0].Ports {
			allowed = append(allowed, p.Port.IntVal)
			for port := p.Port.IntVal + 1; p.EndPort != nil && port <= *p.EndPort; port++ {
				allowed = append(allowed, port)
			}
		}
		require.Equal(t, want, served, name)
		require.Equal(t, want, allowed, name)
	}
}

func TestGatewayMemoryFollowsThePodLimit(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		`{}`: "memory: 341MiB\n",
		`gateway: {resources: {limits: {memory: 1.5Gi}}}`: "memory: 1024MiB\n",
		`gateway: {config: {memory: 384MiB}}`:             "memory: 384MiB\n",
	} {
		require.Contains(t, workloads(renderedWith(t, "switch", values))[0].config(), want)
	}
}

func TestGatewayIsIsolatedFromTheMirror(t *testing.T) {
	t.Parallel()
	pod := of[apps.Deployment](rendered(t, "everything"))[0].Spec.Template.Spec
	requireHardened(t, pod)
	var secrets []string
	for _, v := range pod.Volumes {
		if v.Secret != nil {
			secrets = append(secrets, v.Secret.SecretName)
		}
	}
	require.Equal(t, []string{"gateway-tls", "gateway-upstream"}, secrets)
	require.Len(t, pod.Containers[0].Env, 2)
	for _, port := range pod.Containers[0].Ports {
		require.NotEqual(t, "http", port.Name, "the mirror's ServiceMonitor would scrape it with TLS and report it as down")
	}
}

func TestGatewayModeHasNoMirrorChecksOrAlerts(t *testing.T) {
	t.Parallel()
	all := rendered(t, "gateway")
	require.Empty(t, of[core.Pod](all), "there is no route to check")
	alerts := map[string]string{}
	for _, group := range of[monitoring.PrometheusRule](all)[0].Spec.Groups {
		for _, rule := range group.Rules {
			alerts[rule.Alert] = rule.Expr.String()
		}
	}
	require.Len(t, alerts, 4)
	require.Equal(t, "absent(causeway_gateway_brokers{"+scope+"})", alerts["CausewayAbsent"])
}

func TestFollowingGatewayKeepsItsStateAndReachesTheAPI(t *testing.T) {
	t.Parallel()
	all := renderedWith(t, "switch", `{tls: {secret: api-tls}, service: {port: 443}, networkPolicy: {enabled: true}}`)
	set := of[apps.StatefulSet](all)[0].Spec
	pod, config := set.Template.Spec, workloads(all)[0].config()
	requireHardened(t, pod)
	requireService(t, all, set.ServiceName, set.Template.Labels)
	require.Contains(t, pod.Containers[0].VolumeMounts, core.VolumeMount{Name: set.VolumeClaimTemplates[0].Name, MountPath: "/var/lib/causeway"})
	require.EqualValues(t, "Delete", set.PersistentVolumeClaimRetentionPolicy.WhenScaled)
	require.Contains(t, config, "api: https://mirror-causeway-api.mirrors.svc:443\napi_ca: /etc/causeway/auth/ca.crt\n")
	require.Equal(t, []core.KeyToPath{{Key: "ca.crt", Path: "ca.crt"}}, pod.Volumes[1].Projected.Sources[1].Secret.Items,
		"the gateway must not get the private key of the API")
	require.True(t, slices.ContainsFunc(of[networking.NetworkPolicy](all), func(p *networking.NetworkPolicy) bool {
		return p.Name == "mirror-causeway" && matches(p.Spec.Ingress[0].From[0].PodSelector.MatchLabels, set.Template.Labels)
	}))
	require.True(t, slices.ContainsFunc(of[core.Service](all), func(s *core.Service) bool {
		return s.Name == "mirror-causeway-api" && s.Spec.PublishNotReadyAddresses && matches(s.Spec.Selector, workloads(all)[1].template.Labels)
	}), "no mirror pod becomes ready while the source is down")

	other := workloads(renderedWith(t, "switch", `gateway: {config: {api: "https://other.example.com"}}`))[0]
	require.NotContains(t, other.config(), "token_file", "the release's token must not be sent to another API")
	require.Len(t, other.template.Spec.Volumes, 1)
}

func TestGatewayGetsOnlyItsOwnToken(t *testing.T) {
	t.Parallel()
	const named = "auth: {tokens: [{name: ci, role: operator, secret: ci}, {name: edge, role: gateway, secret: edge, key: k}]}"
	mounted := workloads(renderedWith(t, "switch", named))[0].template.Spec.Volumes[1].Projected.Sources
	require.Len(t, mounted, 1)
	require.Equal(t, "edge", mounted[0].Secret.Name)
	require.Equal(t, []core.KeyToPath{{Key: "k", Path: "token"}}, mounted[0].Secret.Items)

	const own = "gateway: {config: {token_file: /etc/causeway/own/token}}"
	require.Len(t, workloads(renderedWith(t, "switch", own))[0].template.Spec.Volumes, 1)
	sources := workloads(renderedWith(t, "switch", own+"\ntls: {secret: api-tls}"))[0].template.Spec.Volumes[1].Projected.Sources
	require.Len(t, sources, 1)
	require.Equal(t, "api-tls", sources[0].Secret.Name)
}
