package chart_test

import (
	"bytes"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/stretchr/testify/require"
	"helm.sh/helm/v3/pkg/chart"
	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	"helm.sh/helm/v3/pkg/lint"
	"helm.sh/helm/v3/pkg/lint/support"
	"helm.sh/helm/v3/pkg/strvals"
	apps "k8s.io/api/apps/v1"
	autoscaling "k8s.io/api/autoscaling/v2"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"
)

var update = flag.Bool("update", false, "regenerate the golden files")

const (
	chartDir = "../../../charts/causeway"
	golden   = "../deploy/testdata/chart" // the tests in test/real/deploy also read these files and run their commands
)

// valueSets returns the chart's defaults, the values files in ci, the documented examples, and the values that
// `causeway config import` prints for a resource of Strimzi.
func valueSets(t *testing.T) map[string]map[string]any {
	t.Helper()
	sets := map[string]map[string]any{"default": {}}
	files, err := filepath.Glob(filepath.Join(chartDir, "ci", "*-values.yaml"))
	require.NoError(t, err)
	for _, file := range files {
		values, err := chartutil.ReadValuesFile(file)
		require.NoError(t, err)
		sets[strings.TrimSuffix(filepath.Base(file), "-values.yaml")] = values
	}
	require.Len(t, sets, 11)
	sets["documented"] = documentedValues(t, "docs/guides/deploy.md", "sjc1-dca1.yaml")
	sets["readme"] = documentedValues(t, "README.md", "mirror.yaml")
	sets["strimzi"], err = chartutil.ReadValuesFile("../../../internal/config/mirrormaker2/testdata/strimzi-values.yaml")
	require.NoError(t, err)
	sets["strimzi"]["auth"] = map[string]any{"secret": "causeway-token"}
	return sets
}

func documentedValues(t *testing.T, page, name string) map[string]any {
	t.Helper()
	document, err := os.ReadFile(filepath.Join("..", "..", "..", page))
	require.NoError(t, err)
	_, text, ok := strings.Cut(string(document), "```yaml "+name+"\n")
	require.True(t, ok)
	text, _, _ = strings.Cut(text, "```")
	values, err := chartutil.ReadValues([]byte(text))
	require.NoError(t, err)
	return values
}

func load(t *testing.T) *chart.Chart {
	t.Helper()
	c, err := loader.Load(chartDir)
	require.NoError(t, err)
	return c
}

// render returns the output of `helm template mirror` for the values. Each document starts with its template's name.
func render(t *testing.T, values map[string]any) (string, error) {
	t.Helper()
	return renderRelease(t, values, false)
}

func renderRelease(t *testing.T, values map[string]any, upgrade bool) (string, error) {
	t.Helper()
	c := load(t)
	release := chartutil.ReleaseOptions{Name: "mirror", Namespace: "mirrors", Revision: 1, IsInstall: !upgrade, IsUpgrade: upgrade}
	all, err := chartutil.ToRenderValues(c, values, release, chartutil.DefaultCapabilities)
	if err != nil {
		return "", err
	}
	files, err := engine.Render(c, all)
	if err != nil {
		return "", err
	}
	var out bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if filepath.Ext(name) != ".yaml" {
			continue
		}
		for doc := range strings.SplitSeq("\n"+files[name], "\n---") {
			if doc = strings.TrimSpace(doc); doc != "" {
				out.WriteString("---\n# Source: " + name + "\n" + doc + "\n")
			}
		}
	}
	return out.String(), nil
}

// TestLintFindsNothing is `helm lint --strict`.
func TestLintFindsNothing(t *testing.T) {
	t.Parallel()
	for name, values := range valueSets(t) {
		for _, m := range lint.All(chartDir, values, "mirrors", true).Messages {
			require.Less(t, m.Severity, support.WarningSev, "%s: %s", name, m)
		}
	}
}

// The golden files make changes to the rendered manifests visible in review, and are the input of test/real/deploy.
func TestChartMatchesGoldenFiles(t *testing.T) {
	t.Parallel()
	for name, values := range valueSets(t) {
		text, err := render(t, values)
		require.NoError(t, err, name)
		again, err := render(t, values)
		require.NoError(t, err, name)
		require.Equal(t, text, again, "%s: Argo CD would report a difference after every sync", name)
		text = withoutVariableParts(text)
		path := filepath.Join(golden, name+".yaml")
		if *update {
			require.NoError(t, os.MkdirAll(golden, 0o755))
			require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
		}
		want, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, string(want), text, "%s: if the change is intended, run `go test ./... -update` in test/real/chart", name)
	}
}

// withoutVariableParts removes the dashboard and the alert rules, which change
// independently of the chart and have their own tests.
func withoutVariableParts(text string) string {
	return regexp.MustCompile(`(?m)^(  causeway-.*\.json|  groups):.*\n(?:  [ -] .*\n)*`).ReplaceAllString(text, "$1: omitted\n")
}

// kinds maps each kind that the chart may render to its Kubernetes or Prometheus operator type.
var kinds = map[string]func() any{
	"v1 ConfigMap":                            func() any { return &core.ConfigMap{} },
	"v1 Pod":                                  func() any { return &core.Pod{} },
	"networking.k8s.io/v1 Ingress":            func() any { return &networking.Ingress{} },
	"v1 Service":                              func() any { return &core.Service{} },
	"v1 ServiceAccount":                       func() any { return &core.ServiceAccount{} },
	"apps/v1 Deployment":                      func() any { return &apps.Deployment{} },
	"apps/v1 StatefulSet":                     func() any { return &apps.StatefulSet{} },
	"policy/v1 PodDisruptionBudget":           func() any { return &policy.PodDisruptionBudget{} },
	"autoscaling/v2 HorizontalPodAutoscaler":  func() any { return &autoscaling.HorizontalPodAutoscaler{} },
	"networking.k8s.io/v1 NetworkPolicy":      func() any { return &networking.NetworkPolicy{} },
	"monitoring.coreos.com/v1 ServiceMonitor": func() any { return &monitoring.ServiceMonitor{} },
	"monitoring.coreos.com/v1 PrometheusRule": func() any { return &monitoring.PrometheusRule{} },
}

// objects decodes manifests strictly: an unknown or duplicate field is an error.
func objects(t *testing.T, text string) (all []any) {
	t.Helper()
	for doc := range strings.SplitSeq("\n"+text, "\n---\n") {
		var head struct {
			APIVersion string `json:"apiVersion"`
			Kind       string `json:"kind"`
		}
		require.NoError(t, yaml.Unmarshal([]byte(doc), &head), doc)
		if head.Kind == "" {
			continue
		}
		kind := head.APIVersion + " " + head.Kind
		require.Contains(t, kinds, kind)
		into := kinds[kind]()
		require.NoError(t, yaml.UnmarshalStrict([]byte(doc), into), doc)
		all = append(all, into)
	}
	return all
}

// rendered returns the decoded manifests for one set of Helm values.
func rendered(t *testing.T, name string) []any {
	t.Helper()
	text, err := render(t, valueSets(t)[name])
	require.NoError(t, err)
	return objects(t, text)
}

func of[T any](all []any) (found []*T) {
	for _, o := range all {
		if one, ok := o.(*T); ok {
			found = append(found, one)
		}
	}
	return found
}

func TestManifestsDecodeStrictly(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, values := range valueSets(t) {
		text, err := render(t, values)
		require.NoError(t, err)
		for _, o := range objects(t, text) {
			for kind, empty := range kinds {
				if sameType(o, empty()) {
					seen[kind] = true
				}
			}
		}
	}
	require.Len(t, seen, len(kinds), "every kind must be rendered by at least one value set")
}

// Probes, ports, volumes, selectors and timeouts must be consistent with each other.
func TestPodSettingsAreConsistent(t *testing.T) {
	t.Parallel()
	for name, values := range valueSets(t) {
		text, err := render(t, values)
		require.NoError(t, err)
		all := objects(t, text)
		mirrors := mirrorWorkloads(all)
		require.Equal(t, values["mode"] == "gateway", len(mirrors) == 0, name)
		for _, w := range mirrors {
			pod := w.template.Spec
			requireHardened(t, pod)
			require.Subset(t, w.template.Labels, w.selector)
			c := pod.Containers[0]
			require.Equal(t, "/healthz", c.LivenessProbe.HTTPGet.Path)
			require.Equal(t, "/startupz", c.ReadinessProbe.HTTPGet.Path)
			require.Nil(t, c.StartupProbe, "a pod that starts during an outage must not be restarted")
			require.Equal(t, c.Ports[0].Name, c.LivenessProbe.HTTPGet.Port.StrVal)
			require.Equal(t, c.LivenessProbe.HTTPGet.Scheme, c.ReadinessProbe.HTTPGet.Scheme)
			require.NotEqual(t, values["tls"] != nil, c.LivenessProbe.HTTPGet.Scheme == core.URISchemeHTTP)
			require.GreaterOrEqual(t, *pod.TerminationGracePeriodSeconds, shutdownSeconds(t, w.config())+10, "the pod would be killed while it drains")
		}
		for _, set := range of[apps.StatefulSet](all) {
			requireService(t, all, set.Spec.ServiceName, set.Spec.Template.Labels)
		}
		for _, pod := range of[core.Pod](all) {
			requireHardened(t, pod.Spec)
		}
		for _, budget := range of[policy.PodDisruptionBudget](all) {
			require.True(t, slices.ContainsFunc(workloads(all), func(w workload) bool { return matches(budget.Spec.Selector.MatchLabels, w.template.Labels) }))
		}
		for _, monitor := range of[monitoring.ServiceMonitor](all) {
			found := slices.DeleteFunc(of[core.Service](all), func(s *core.Service) bool { return !matches(monitor.Spec.Selector.MatchLabels, s.Labels) })
			require.Len(t, found, 1, "each pod is scraped once")
			require.Equal(t, monitor.Spec.Endpoints[0].Port, found[0].Spec.Ports[0].Name)
			require.Equal(t, "causeway", *monitor.Spec.Endpoints[0].RelabelConfigs[0].Replacement, "the alerts select the job by name")
		}
	}
}

// requireHardened checks the pod's security settings, and that every mount has a volume.
func requireHardened(t *testing.T, pod core.PodSpec) {
	t.Helper()
	require.True(t, *pod.SecurityContext.RunAsNonRoot)
	require.Equal(t, core.SeccompProfileTypeRuntimeDefault, pod.SecurityContext.SeccompProfile.Type)
	require.False(t, *pod.AutomountServiceAccountToken)
	volumes := map[string]bool{"state": true}
	for _, v := range pod.Volumes {
		volumes[v.Name] = true
	}
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		require.True(t, *c.SecurityContext.ReadOnlyRootFilesystem)
		require.False(t, *c.SecurityContext.AllowPrivilegeEscalation)
		require.Equal(t, []core.Capability{"ALL"}, c.SecurityContext.Capabilities.Drop)
		for _, m := range c.VolumeMounts {
			require.True(t, volumes[m.Name], m.Name)
		}
	}
}

// Each error must name the invalid key.
func TestInvalidValuesAreRejected(t *testing.T) {
	t.Parallel()
	for want, text := range map[string]string{
		"/mode":                              `mode: many`,
		"replica":                            `worker: {replica: 3}`,
		"/config/worker/shutdown_timeout":    `config: {worker: {shutdown_timeout: 60s}}`,
		"/config/server/listen":              `config: {server: {listen: ":9000"}}`,
		"config.route.source.bootstrap":      `config: {route: {source: {bootstrap: []}}}`,
		"config.route.topics.include":        `config: {route: {source: {bootstrap: ["a:1"]}, target: {bootstrap: ["b:1"]}}}`,
		"exlude":                             `config: {route: {topics: {exlude: [a]}}}`,
		"inclde":                             `config: {routes: [{topics: {inclde: [a]}}]}`,
		"botstrap":                           `config: {clusters: {a: {botstrap: ["a:1"]}}}`,
		`config.routes[0].target "c"`:        `config: {clusters: {a: {}, b: {}}, routes: [{source: a, target: c}]}`,
		"config.routes[0].topics.include":    `config: {clusters: {a: {}, b: {}}, routes: [{source: a, target: b}]}`,
		"config.coordination.kafka.cluster":  `config: {clusters: {a: {}, b: {}}, coordination: {kafka: {cluster: c}}}`,
		"config.coordination.zookeeper_site": `{mode: cluster, config: {clusters: {a: {}}, coordination: {zookeeper: z, zookeeper_site: c}}}`,
		"pasword":                            `config: {route: {target: {sasl: {pasword: a}}}}`,
		"/config/route/topics/include":       `config: {route: {topics: {include: orders}}}`,
		"/config/route/true/oversized":       `config: {route: {on: {oversized: ignore}}}`,
		"/config/worker/linger":              `config: {worker: {linger: 20}}`,
		"/config/worker/memory":              `config: {worker: {memory: 256Mi}}`,
		"/config/worker/streams":             `config: {worker: {streams: many}}`,
		"/image/digest":                      `image: {digest: latest}`,
		"remove it, or set mode: cluster":    `config: {coordination: {zookeeper: "zk:2181"}}`,
		"auth.secret: must":                  `config: {clusters: {a: {}}}`,
		`"anonymous" is reserved`:            `auth: {secret: s, tokens: [{name: anonymous, role: viewer, secret: other}]}`,
		`"ci" must not use the token`:        `auth: {secret: s, tokens: [{name: ci, role: viewer, secret: s}]}`,
		"/auth/tokens/0/role":                `auth: {tokens: [{name: ci, role: admin, secret: s}]}`,
		`serviceMonitor.token "ci"`:          `serviceMonitor: {enabled: true, token: ci}`,
		"networkPolicy.prometheus: must":     `{networkPolicy: {enabled: true, from: [{podSelector: {}}]}, serviceMonitor: {enabled: true}}`,
		"networkPolicy.from: must":           `{networkPolicy: {enabled: true}, ingress: {enabled: true, hosts: [{host: a}]}}`,
		"ingress.hosts: must":                `ingress: {enabled: true}`,
		"httpGet":                            `readinessProbe: {httpGet: {path: /readyz}}`,
		"alerts.CausewayLag: must":           `prometheusRule: {enabled: true, alerts: {CausewayLag: {for: 1m}}}`,
		"disable both or neither":            `prometheusRule: {enabled: true, alerts: {CausewayRecoveryPointHigh: {enabled: false}}}`,
		"config.worker.memory: 2GiB":         `config: {worker: {memory: 2GiB}}`,
		"config.worker.memory: 289MiB":       `config: {worker: {memory: 289MiB}}`,
		"config.worker.memory: cannot":       `config: {worker: {memory: "${MEMORY}"}}`,
		"limits.memory: 64Mi is too low":     `worker: {resources: {limits: {memory: 64Mi}}}`,
		"mountPath":                          `secretMounts: [{secret: a, mountPath: /etc/passwd}]`,
		"serviceMonitor.tlsConfig: must":     `{tls: {secret: a}, serviceMonitor: {enabled: true}}`,
		"max_bytes: needs a volume":          `config: {worker: {spill: {max_bytes: 1GiB}}}`,
		"set worker.storage.size":            `config: {worker: {spill: {max_bytes: 1000000000}}}`,
		"raise worker.storage.size":          `{worker: {storage: {size: 1Gi}}, config: {worker: {spill: {max_bytes: 2GiB}}}}`,
		"raise standalone.storage.size":      `{mode: standalone, config: {worker: {spill: {max_bytes: 1GiB}}}}`,
		"must not contain a tag":             `image: {repository: "registry.example.com:5000/causeway:0.1.0"}`,
		"autoscaling.minReplicas: must":      `worker: {autoscaling: {enabled: true, minReplicas: 20}}`,
		"/config/worker/spill/dir":           `config: {worker: {spill: {dir: /tmp}}}`,
		"/gateway/config/listen":             `gateway: {config: {listen: ":1"}}`,
		"/gateway/service/type":              `gateway: {service: {type: NodePort}}`,
		"gateway.config.upstream: must":      `mode: gateway`,
		"gateway.config.advertise: must":     `gateway: {enabled: true, config: {upstream: ["a:1"]}, service: {type: LoadBalancer}}`,
		"gateway.tls.secret: must":           `gateway: {enabled: true, config: {upstream: ["a:1"], broker_names: "b{id}.a"}}`,
		"target_upstream: must":              `gateway: {enabled: true, config: {upstream: ["a:1"], api: "http://m"}}`,
		"auth.tokens: must have":             `{auth: {secret: s}, config: {route: {source: {bootstrap: ["a:1"]}, target: {bootstrap: ["b:1"]}, topics: {include: [a]}}}, gateway: {enabled: true, config: {upstream: ["a:1"], target_upstream: ["b:1"]}}}`,
		"gateway.config.api: must":           `{mode: gateway, gateway: {config: {upstream: ["a:1"], target_upstream: ["b:1"]}}}`,
		"gateway.port: must":                 `gateway: {enabled: true, config: {upstream: ["a:1"]}, port: 8080}`,
		"gateway.brokerPorts: must be":       `gateway: {enabled: true, config: {upstream: ["a:1"]}, brokerPorts: {last: 9000}}`,
		"excludes gateway.port":              `gateway: {enabled: true, config: {upstream: ["a:1"]}, port: 9119}`,
		"gateway.clients: must":              `{mode: gateway, gateway: {config: {upstream: ["a:1"]}}, networkPolicy: {enabled: true}}`,
	} {
		values, err := chartutil.ReadValues([]byte(text))
		require.NoError(t, err)
		_, err = render(t, values)
		require.ErrorContains(t, err, want, text)
	}
}

// Helm deletes a key whose value is null, so the templates do not get its default.
func TestNullSectionCausesNoTemplateError(t *testing.T) {
	t.Parallel()
	var visit func(defaults map[string]any, prefix string)
	visit = func(defaults map[string]any, prefix string) {
		for key, value := range defaults {
			section, ok := value.(map[string]any)
			if !ok {
				continue
			}
			for _, name := range []string{"switch", "everything", "platform", "standalone"} {
				values, err := chartutil.ReadValuesFile(filepath.Join(chartDir, "ci", name+"-values.yaml"))
				require.NoError(t, err)
				require.NoError(t, strvals.ParseInto(prefix+key+"=null", values))
				// The errors of the schema and of the function fail name the value. All others come from text/template.
				if _, err = render(t, values); err != nil && strings.Contains(err.Error(), "executing ") {
					t.Errorf("%s with %s%s=null: %v", name, prefix, key, err)
				}
			}
			visit(section, prefix+key+".")
		}
	}
	visit(load(t).Values, "")
}

func TestWorkersSpillToTheirVolumes(t *testing.T) {
	t.Parallel()
	all := rendered(t, "spill")
	sets := of[apps.StatefulSet](all)
	controller, worker := sets[0].Spec, sets[1].Spec
	require.Empty(t, controller.VolumeClaimTemplates)
	require.Len(t, worker.VolumeClaimTemplates, 1)
	require.Contains(t, worker.Template.Spec.Containers[0].VolumeMounts, core.VolumeMount{Name: worker.VolumeClaimTemplates[0].Name, MountPath: "/var/lib/causeway"})
	require.Contains(t, workloads(all)[1].config(), "dir: /var/lib/causeway/spill\n    max_bytes: 8GiB")
}

func TestWorkerVolumeIsRequiredOnlyForSpill(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		`config: {worker: {spill: {max_bytes: 0}}}`,
		`config: {worker: {spill: {max_bytes: 0GiB}}}`,
		`{mode: standalone, config: {worker: {spill: {max_bytes: 512MiB}}}}`,
	} {
		values, err := chartutil.ReadValues([]byte(text))
		require.NoError(t, err)
		_, err = render(t, values)
		require.NoError(t, err, text)
	}
}
