package deploy_test

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/kafkad"
	"github.com/causeway-mirror/causeway/internal/testkit"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// manifest is what is looked at of one that the Helm chart renders.
type manifest struct {
	Kind string
	Data map[string]string
	Spec podSpec
}

type podSpec struct {
	Containers []struct {
		Name    string
		Command []string
		Env     []struct{ Name string }
	}
	Template struct{ Spec *podSpec }
}

// charted is what the chart starts with one set of values: the native file, the gateway's, and the command lines by container.
type charted struct {
	config   string
	gateway  string
	commands map[string][]string
}

// newCharted reads the rendered manifests, which `make chart-lint` holds against the chart.
func newCharted(t *testing.T, values string) charted {
	t.Helper()
	c := charted{commands: map[string][]string{}}
	decoder := yaml.NewDecoder(strings.NewReader(read(t, "test/deploy/testdata/chart/"+values+".yaml")))
	for {
		var m manifest
		err := decoder.Decode(&m)
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		if text := m.Data["causeway.yaml"]; text != "" {
			c.config = text
		}
		if text := m.Data["gateway.yaml"]; text != "" {
			c.gateway = text
		}
		pod := &m.Spec
		if pod.Template.Spec != nil {
			pod = pod.Template.Spec
		}
		for _, container := range pod.Containers {
			require.Equal(t, "POD_NAME", container.Env[0].Name)
			c.commands[container.Name] = container.Command
		}
	}
	require.NotEmpty(t, c.config+c.gateway)
	return c
}

// here is the host of one of the pods.
func (c charted) here(t *testing.T, l *lab, pod string, more ...string) host {
	t.Helper()
	more = append(more, "source-kafka:9092", l.source.Bootstrap()[0], "kafka-a:9092", l.source.Bootstrap()[0],
		"target-kafka:9092", l.target.Bootstrap()[0], "kafka-b:9092", l.target.Bootstrap()[0], "listen: :8080", `listen: ":8080"`)
	h := l.here(t, strings.NewReplacer(more...).Replace(c.config))
	h.environ["POD_NAME"] = pod
	return h
}

// run runs a command that ends by itself, and wants code 0 of it.
func (h host) run(t *testing.T, line []string) string {
	t.Helper()
	words := h.command(t, line)
	out, err := exec.CommandContext(t.Context(), words[0], words[1:]...).CombinedOutput()
	require.NoError(t, err, string(out))
	return string(out)
}

// TestChartCopies runs what the chart's pods run: the pre-flight of `helm test`, which finds nothing and changes nothing, and then a cluster and a
// mirror in one process.
func TestChartCopies(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	cluster, together := newCharted(t, "default"), newLab(t, "charted")
	require.ElementsMatch(t, []string{"check", "controller", "worker"}, slices.Collect(maps.Keys(cluster.commands)))
	only := []string{`- .*`, "- charted", "cluster: causeway", "cluster: charted"}
	told := cluster.here(t, together, "check-0", only...).run(t, cluster.commands["check"])
	require.Len(t, regexp.MustCompile(`(?m)^warning `).FindAllString(told, -1), 2, told)
	require.Equal(t, 2, strings.Count(told, "warning  coordination.auth "), "the default values leave ZooKeeper open")
	for _, name := range []string{"controller", "worker"} {
		start(t, name, cluster.here(t, together, name+"-0", only...).command(t, cluster.commands[name])...)
	}

	single, alone := newCharted(t, "standalone"), newLab(t, "charted-alone")
	require.ElementsMatch(t, []string{"check", "standalone"}, slices.Collect(maps.Keys(single.commands)))
	only = []string{"- orders", "- charted-alone", "/var/lib/causeway/", t.TempDir() + "/"}
	require.NotRegexp(t, `(?m)^(warning|error) `, single.here(t, alone, "check-0", only...).run(t, single.commands["check"]))
	start(t, "standalone", single.here(t, alone, "standalone-0", only...).command(t, single.commands["standalone"])...)
	together.arrived(t)
	alone.arrived(t)
}

// TestChartGatewayPassesClientsOn runs what the gateway's pods run, and writes and reads through it.
func TestChartGatewayPassesClientsOn(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	const topic = "charted-gateway"
	c, kafka := newCharted(t, "gateway"), kafkatest.Shared(t, kafkatest.Kafka4)
	require.Len(t, c.commands, 1)
	require.Len(t, kafka.Bootstrap(), 1, "the range has one port here, since no more in a row are sure to be free")
	kafka.CreateTopic(t, topic, 4, nil)
	binary(t, "causeway") // first, or the ports might be taken while it is linked
	ports, err := kafkad.FreePorts(3)
	require.NoError(t, err)
	front, page := kafkad.Loopback(ports[0]), kafkad.Loopback(ports[1])
	text := strings.NewReplacer("kafka-b:9092", kafka.Bootstrap()[0], "gate.example.com", "127.0.0.1", ":9092", front, ":8080", page,
		"9100-9105", fmt.Sprintf("%d-%d", ports[2], ports[2])).Replace(c.gateway)
	h := host{files: []string{"/etc/causeway/gateway.yaml", write(t, t.TempDir(), "gateway.yaml", text)}}
	start(t, "gateway", h.command(t, c.commands["gateway"])...)
	eventually(t, "the probes pass", func() bool { status, _ := get(t, "http://"+page+"/healthz"); return status == http.StatusOK })
	_, body := get(t, "http://"+page+"/metrics")
	require.Contains(t, body, "causeway_gateway_brokers{", "an idle gateway would be called absent")
	require.NotContains(t, body, "causeway_build_info", "it would hide that the mirror beside it is absent")

	written := kafkatest.Load(t, []string{front}, kafkatest.LoadOptions{Topic: topic, Records: 200}).Committed
	d := kafkatest.Compare(t, kafka.Bootstrap(), []string{front}, topic, topic)
	require.True(t, d.Equal(), d.String())
	require.Equal(t, written, d.Records)
	_, body = get(t, "http://"+page+"/metrics")
	require.Contains(t, body, `request="Produce"`)
	require.Contains(t, body, `request="Fetch"`)
}

// TestChartWorkerAloneNeedsTheVolume: all pods have one file, but the folder that it names for spilling is in the workers' only.
func TestChartWorkerAloneNeedsTheVolume(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	c, l, volume := newCharted(t, "spill"), newLab(t, "charted-spill"), t.TempDir()
	pod := func(name, folder string) host {
		return c.here(t, l, name+"-0", "- .*", "- "+l.topic, "cluster: causeway", "cluster: "+l.topic, "/var/lib/causeway", folder)
	}
	absent := filepath.Join(t.TempDir(), "absent")
	pod("check", absent).run(t, c.commands["check"])
	require.NoDirExists(t, absent)
	for name, folder := range map[string]string{"controller": "/dev/null", "worker": volume} {
		start(t, name, pod(name, folder).command(t, c.commands[name])...)
	}
	l.arrived(t)
	require.DirExists(t, filepath.Join(volume, "spill"))
}

// TestChartPodThatIsNotReadyServesThePage is why the chart's service leads to such pods too.
func TestChartPodThatIsNotReadyServesThePage(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	c, l := newCharted(t, "standalone"), newLab(t, "charted-unready")
	h := c.here(t, l, "standalone-0", "kafka-b:9092", "127.0.0.1:1", "- orders", "- "+l.topic, "/var/lib/causeway", t.TempDir())
	start(t, "standalone", h.command(t, c.commands["standalone"])...)
	api := h.environ["CAUSEWAY_API"]
	eventually(t, "it says that the target is away", func() bool {
		status, body := get(t, api+"/readyz")
		return status == http.StatusServiceUnavailable && strings.Contains(body, "127.0.0.1:1")
	})
	for _, path := range []string{"/healthz", "/ui/", "/api/v1/status"} {
		status, _ := get(t, api+path)
		require.Equal(t, http.StatusOK, status, path)
	}
}
