package chart_test

import (
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/stretchr/testify/require"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
)

const withGateway = `gateway: {enabled: true, config: {upstream: ["a:1"]}, sidecars: [{name: own, image: a}]}` + "\n"

// pods returns the hooks and the pod templates of all workloads.
func pods(all []any) (found []core.PodTemplateSpec) {
	for _, w := range workloads(all) {
		found = append(found, w.template)
	}
	for _, p := range of[core.Pod](all) {
		found = append(found, core.PodTemplateSpec{ObjectMeta: p.ObjectMeta, Spec: p.Spec})
	}
	return found
}

func TestPodSettingsApplyToEveryPod(t *testing.T) {
	t.Parallel()
	for mode, count := range map[string]int{"run": 4, "cluster": 5, "standalone": 4} {
		all := pods(renderedWith(t, "platform", withGateway+"securityContext: {runAsUser: 7}\nstartupProbe: {periodSeconds: 2}\nmode: "+mode))
		require.Len(t, all, count)
		for _, pod := range all {
			spec, main := pod.Spec, pod.Spec.Containers[0]
			requireHardened(t, spec)
			for _, id := range []*int64{spec.SecurityContext.RunAsUser, spec.SecurityContext.RunAsGroup, spec.SecurityContext.FSGroup, main.SecurityContext.RunAsUser} {
				require.Nil(t, id, "OpenShift rejects a fixed ID")
			}
			switch main.Name {
			case "check":
				require.Len(t, spec.Containers, 1, "a second container would keep the hook running")
				require.Nil(t, spec.InitContainers[0].RestartPolicy)
				require.Equal(t, core.ContainerRestartPolicyAlways, *spec.InitContainers[1].RestartPolicy)
				continue
			case "gateway":
				require.Empty(t, spec.InitContainers)
				require.Equal(t, "own", spec.Containers[1].Name)
			default:
				require.Len(t, spec.InitContainers, 1)
				require.Equal(t, "proxy", spec.Containers[1].Name)
			}
			require.EqualValues(t, 12, main.LivenessProbe.FailureThreshold)
			require.Equal(t, "/healthz", main.StartupProbe.HTTPGet.Path)
		}
	}
}

func TestSecurityContextsCanBeOverridden(t *testing.T) {
	t.Parallel()
	for _, pod := range pods(renderedWith(t, "switch", `{podSecurityContext: {runAsUser: 1000680000, fsGroup: null}, securityContext: {readOnlyRootFilesystem: false}}`)) {
		require.EqualValues(t, 1000680000, *pod.Spec.SecurityContext.RunAsUser)
		require.Nil(t, pod.Spec.SecurityContext.FSGroup)
		require.False(t, *pod.Spec.Containers[0].SecurityContext.ReadOnlyRootFilesystem)
	}
}

func TestCommonMetadataIsOnEveryObjectAndChangesNoSelector(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"everything", "platform", "switch"} {
		all := renderedWith(t, name, `{commonLabels: {cost: "7", app.kubernetes.io/name: other}, commonAnnotations: {owner: data}}`)
		for _, w := range workloads(all) {
			require.NotContains(t, w.selector, "cost", "the selector of a workload is immutable")
			all = append(all, &w.template)
		}
		for _, o := range all {
			meta, ok := o.(interface {
				GetLabels() map[string]string
				GetAnnotations() map[string]string
			})
			require.True(t, ok)
			require.Subset(t, meta.GetLabels(), map[string]string{"cost": "7", "app.kubernetes.io/name": "causeway"}, "%T", o)
			require.Equal(t, "data", meta.GetAnnotations()["owner"], "%T", o)
		}
	}
}

func TestIngressLeadsToTheAPI(t *testing.T) {
	t.Parallel()
	all := rendered(t, "platform")
	backend, service := of[networking.Ingress](all)[0].Spec.Rules[0].HTTP.Paths[0].Backend.Service, of[core.Service](all)[0]
	require.Equal(t, service.Name, backend.Name)
	require.Equal(t, service.Spec.Ports[0].Name, backend.Port.Name)
}

func TestNetworkPoliciesAllowPrometheusPeersAndDNS(t *testing.T) {
	t.Parallel()
	all := renderedWith(t, "platform", withGateway+"openShift: false")
	policies := of[networking.NetworkPolicy](all)
	require.Len(t, policies, 3)
	for _, p := range policies[:2] {
		require.Contains(t, p.Spec.Ingress[len(p.Spec.Ingress)-1].String(), "monitoring", p.Name)
	}
	egress := policies[2].Spec
	for _, pod := range pods(all) {
		require.True(t, matches(egress.PodSelector.MatchLabels, pod.Labels))
		require.True(t, matches(egress.Egress[0].To[0].PodSelector.MatchLabels, pod.Labels))
	}
	require.Equal(t, 53, egress.Egress[1].Ports[0].Port.IntValue())
	require.Equal(t, 9092, egress.Egress[2].Ports[0].Port.IntValue())
}

func TestEveryClusterWithoutARackGetsTheZone(t *testing.T) {
	t.Parallel()
	const more = `{rack: {enabled: true}, config: {clusters: {near: {bootstrap: ["a:1"]}, far: {client_rack: fixed}}}}`
	for _, pod := range pods(renderedWith(t, "run", more)) {
		config, zone := pod.Annotations["causeway.io/config"], pod.Spec.Containers[0].Env[2]
		require.Equal(t, "metadata.labels['topology.kubernetes.io/zone']", zone.ValueFrom.FieldRef.FieldPath)
		require.Equal(t, 3, strings.Count(config, "client_rack: ${"+zone.Name+":?}"))
		require.Contains(t, config, "client_rack: fixed")
	}
}

func TestAlertsCanBeAdapted(t *testing.T) {
	t.Parallel()
	all := renderedWith(t, "platform", `prometheusRule: {thresholds: {stateFreeBytes: 5000000000, certificateExpirySeconds: 7, gatewayContactSeconds: 9}}`)
	rules := map[string]monitoring.Rule{}
	for _, group := range of[monitoring.PrometheusRule](all)[0].Spec.Groups {
		for _, rule := range group.Rules {
			require.Equal(t, "data", rule.Labels["team"])
			rules[rule.Alert] = rule
		}
	}
	for name, want := range map[string]string{
		"CausewayRecoveryPointHigh": `> 60 unless`, "CausewayDiskFull": `< 5000000000$`, "CausewayProcessWarning": `< 7,`, "CausewayGatewayNoContact": `> 9$`,
	} {
		require.Regexp(t, want, rules[name].Expr.StrVal)
	}
	require.NotContains(t, rules, "CausewayFailoverNotReady")
	require.EqualValues(t, "15m", *rules["CausewayRouteWarning"].For)
	require.Equal(t, "info", rules["CausewayRouteWarning"].Labels["severity"])
	require.Equal(t, "critical", rules["CausewayRouteError"].Labels["severity"])
}
