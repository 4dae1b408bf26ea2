package deploy_test

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// manifest holds the fields of a rendered manifest that these tests need.
type manifest struct {
	Metadata struct{ Annotations map[string]string }
	Spec     struct {
		Containers []struct {
			Name    string
			Command []string
			Env     []struct{ Name string }
		}
		Template *manifest
	}
}

// renderedChart holds the chart's output for one set of Helm values: the mirror's and the gateway's configuration
// files, and the command line of each container.
type renderedChart struct {
	config   string
	gateway  string
	commands map[string][]string
}

// newRenderedChart reads the golden manifests. `make chart-lint` verifies that they match the chart.
func newRenderedChart(t *testing.T, values string) renderedChart {
	t.Helper()
	c := renderedChart{commands: map[string][]string{}}
	decoder := yaml.NewDecoder(strings.NewReader(read(t, "test/real/deploy/testdata/chart/"+values+".yaml")))
	for {
		var m manifest
		err := decoder.Decode(&m)
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		pod := cmp.Or(m.Spec.Template, &m)
		for _, container := range pod.Spec.Containers[:min(1, len(pod.Spec.Containers))] { // the others are sidecars
			require.Equal(t, []struct{ Name string }{{"POD_NAME"}, {"POD_IP"}}, container.Env[:2])
			c.commands[container.Name] = container.Command
			if text := pod.Metadata.Annotations["causeway.io/config"]; container.Name == "gateway" {
				c.gateway = text
			} else {
				c.config = text
			}
		}
	}
	require.NotEmpty(t, c.config+c.gateway)
	return c
}

// localHost returns the path and address replacements needed to run a pod's command on this machine.
func (c renderedChart) localHost(t *testing.T, l *lab, pod string, more ...string) host {
	t.Helper()
	more = append(more, "kafka-a:9092", l.source.Bootstrap()[0], "kafka-b:9092", l.target.Bootstrap()[0], "listen: :8080", `listen: ":8080"`,
		"/etc/causeway/auth/token", write(t, t.TempDir(), "token", "s3cret"), "- orders", "- "+l.topic, "mirrors-mirror", l.topic)
	h := l.localHost(t, strings.NewReplacer(more...).Replace(c.config))
	h.environ["POD_NAME"], h.environ["POD_IP"] = pod, "127.0.0.1"
	return h
}

// fail runs a command that must fail, and returns the output.
func (h host) fail(t *testing.T, line []string) string {
	t.Helper()
	result := h.run(t, line)
	require.Error(t, result.Err())
	return result.Stdout + result.Stderr
}

// startPod starts a command, and waits until the chart's readiness probe succeeds.
func (h host) startPod(t *testing.T, name string, line []string) {
	t.Helper()
	start(t, name, h.command(t, line)...)
	h.api.Await(http.MethodGet, "/startupz", "")
}

// The test runs the commands of the chart's pods in each mode: first the `helm test` check,
// then the mirror.
func TestChartCommandsMirrorRecords(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	cluster, together := newRenderedChart(t, "cluster"), newLab(t, "together")
	require.ElementsMatch(t, []string{"check", "controller", "worker"}, slices.Collect(maps.Keys(cluster.commands)))
	output := cluster.localHost(t, together, "check-0").run(t, cluster.commands["check"]).OK(t)
	require.Len(t, regexp.MustCompile(`(?m)^warning `).FindAllString(output, -1), 3, output)
	require.Contains(t, output, "(zookeeper_site_unknown)", "these values do not declare the site")
	require.Equal(t, 2, strings.Count(output, "warning  coordination.auth "), "these values leave ZooKeeper open")
	for _, name := range []string{"controller", "worker"} { // the controller must be ready without a worker
		cluster.localHost(t, together, name+"-0").startPod(t, name, cluster.commands[name])
	}

	single, alone := newRenderedChart(t, "standalone"), newLab(t, "alone")
	require.ElementsMatch(t, []string{"check", "standalone"}, slices.Collect(maps.Keys(single.commands)))
	only := []string{"/var/lib/causeway/", t.TempDir() + "/"}
	require.NotRegexp(t, `(?m)^(warning|error) `, single.localHost(t, alone, "check-0", only...).run(t, single.commands["check"]).OK(t))
	single.localHost(t, alone, "standalone-0", only...).startPod(t, "standalone", single.commands["standalone"])

	for _, values := range []string{"run", "routes"} {
		deployment, onKafka := newRenderedChart(t, values), newLab(t, values)
		deployment.localHost(t, onKafka, "check-0").run(t, deployment.commands["check"]).OK(t)
		deployment.localHost(t, onKafka, "run-0").startPod(t, values, deployment.commands["run"])
		onKafka.requireMirrored(t)
	}
	together.requireMirrored(t)
	alone.requireMirrored(t)
}

// These values have controllers and workers without ZooKeeper, named tokens and a rack.
func TestChartPodsUseTheirZoneAndNamedTokens(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	c := newRenderedChart(t, "platform")
	l := newLab(t, "platform")
	tokens := t.TempDir()
	operator, viewer := write(t, tokens, "on-call", "operator-token"), write(t, tokens, "prometheus", "viewer-token")
	pod := func(name, zone string) host {
		h := c.localHost(t, l, name, "/etc/causeway/auth/named", tokens)
		h.environ["POD_ZONE"] = zone
		return h
	}
	for name, line := range c.commands {
		require.Regexp(t, `client_rack: .*POD_ZONE`, pod(name, "").fail(t, line))
	}
	pod("check", "zone-a").run(t, c.commands["check"]).OK(t)
	controller := pod("controller-0", "zone-a")
	controller.startPod(t, "controller", c.commands["controller"])
	pod("worker-0", "zone-b").startPod(t, "worker", c.commands["worker"])
	l.requireMirrored(t)
	pauseTopic := func(token string) []string {
		return []string{installed + "causeway", "topics", "pause", l.topic, "--token-file", token}
	}
	require.Contains(t, controller.fail(t, pauseTopic(viewer)), "viewer")
	controller.run(t, pauseTopic(operator)).OK(t)
}

// startGateway starts the command of the gateway pod, in front of clusters with one broker. The replacements apply to its
// configuration.
func (c renderedChart) startGateway(t *testing.T, h host, replacements ...string) *harness.Process {
	t.Helper()
	_, port, _ := strings.Cut(harness.FreeAddress(t), ":")
	text := strings.NewReplacer(append(replacements, ":8080", instance(h.api), "9100-9105", port+"-"+port)...).Replace(c.gateway)
	h.files = []string{"/etc/causeway/gateway.yaml", write(t, t.TempDir(), "gateway.yaml", text)}
	return start(t, "gateway", h.command(t, c.commands["gateway"])...)
}

// The test runs the command of the gateway pod, and produces and consumes through the gateway.
func TestChartGatewayProxiesClients(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	topic := kafkatest.Name(t, "orders")
	c, kafka := newRenderedChart(t, "gateway"), kafkatest.Shared(t, kafkatest.Kafka4)
	require.Len(t, c.commands, 1)
	kafka.CreateTopic(t, topic, 4, nil)
	front, h := harness.FreeAddress(t), newHost(t)
	c.startGateway(t, h, "kafka-b:9092", kafka.Bootstrap()[0], "gate.example.com", "127.0.0.1", ":9092", front)
	h.api.AwaitReady()
	body := h.api.Get("/metrics").Body
	require.Contains(t, body, "causeway_gateway_brokers{", "CausewayAbsent would fire for an idle gateway")
	require.NotContains(t, body, "causeway_build_info", "the gateway would suppress CausewayAbsent for the mirror")

	written := kafkatest.Load(t, []string{front}, kafkatest.LoadOptions{Topic: topic, Records: 200}).Committed
	d := kafkatest.Compare(t, kafka.Bootstrap(), []string{front}, topic, topic)
	require.True(t, d.Equal(), d.String())
	require.Equal(t, written, d.Records)
	body = h.api.Get("/metrics").Body
	require.Contains(t, body, `request="Produce"`)
	require.Contains(t, body, `request="Fetch"`)
}

// A new gateway pod is ready only after it has reached the API. A replaced pod is ready without the API.
func TestChartGatewayRestartsWithoutTheMirror(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	c, l := newRenderedChart(t, "switch"), newLab(t, "switch")
	token := write(t, t.TempDir(), "token", "gateway-token")
	mirror := c.localHost(t, l, "run-0", "/etc/causeway/auth/named/gateway", token)
	volume := t.TempDir()
	front, gateway := harness.FreeAddress(t), newHost(t)
	startGateway := func(api string) *harness.Process {
		return c.startGateway(t, gateway, "kafka-a:9092", l.source.Bootstrap()[0], "kafka-b:9092", l.target.Bootstrap()[0],
			"http://mirror-causeway-api.mirrors.svc:8080", api, ":9092", front, "/var/lib/causeway", volume,
			"/etc/causeway/auth/token", token)
	}

	first := startGateway(mirror.api.URL)
	gateway.api.AwaitBody("/healthz", http.StatusOK)
	gateway.api.AwaitBody("/readyz", http.StatusServiceUnavailable)
	mirror.startPod(t, "run", c.commands["run"])
	gateway.api.AwaitReady()
	first.Stop()
	startGateway("http://127.0.0.1:1")
	gateway.api.AwaitReady()
}

// All pods share one configuration file, which names a spill directory. Only the worker pods have that directory.
func TestChartOnlyWorkersNeedTheSpillVolume(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	c := newRenderedChart(t, "spill")
	l := newLab(t, "spill")
	volume := t.TempDir()
	pod := func(name, dir string) host {
		return c.localHost(t, l, name+"-0", "/var/lib/causeway", dir)
	}
	absent := filepath.Join(t.TempDir(), "absent")
	pod("check", absent).run(t, c.commands["check"]).OK(t)
	require.NoDirExists(t, absent)
	for name, dir := range map[string]string{"controller": "/dev/null", "worker": volume} {
		start(t, name, pod(name, dir).command(t, c.commands[name])...)
	}
	l.requireMirrored(t)
	require.DirExists(t, filepath.Join(volume, "spill"))
}

// A pod that has never reached Kafka is alive and serves the web UI, but it is not ready.
func TestChartPodServesTheWebUIDuringAnOutage(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	c, l := newRenderedChart(t, "standalone"), newLab(t, "unready")
	h := c.localHost(t, l, "standalone-0", "kafka-b:9092", "127.0.0.1:1", "/var/lib/causeway", t.TempDir())
	start(t, "standalone", h.command(t, c.commands["standalone"])...)
	h.api.AwaitBody("/readyz", http.StatusServiceUnavailable, "127.0.0.1:1")
	for _, path := range []string{"/healthz", "/ui/", "/api/v1/status"} {
		h.api.Require(http.StatusOK, http.MethodGet, path, "")
	}
	h.api.Require(http.StatusServiceUnavailable, http.MethodGet, "/startupz", "")
}
