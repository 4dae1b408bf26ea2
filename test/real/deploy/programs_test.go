package deploy_test

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// installed is the directory of the programs in the image and in the systemd units.
const installed = "/usr/local/bin/"

// host adapts a command line from a container or a server, so that it can run on this machine.
type host struct {
	files   []string          // pairs for strings.NewReplacer: the deployed path or address, then the local one
	environ map[string]string // the process's environment
	api     harness.API       // of the process
}

// newHost returns a host with a free address for the API of its process.
func newHost(t *testing.T) host {
	t.Helper()
	api := harness.NewAPI(t, harness.FreeAddress(t))
	return host{environ: map[string]string{"CAUSEWAY_API": api.URL}, api: api}
}

// run runs a command to its end.
func (h host) run(t *testing.T, line []string) harness.Result {
	t.Helper()
	return harness.Run(t, h.command(t, line)...)
}

// command returns the local equivalent of a command line.
func (h host) command(t *testing.T, line []string) []string {
	t.Helper()
	name, ok := strings.CutPrefix(line[0], installed)
	require.True(t, ok, line)
	args := []string{"env"}
	for name, value := range h.environ {
		args = append(args, name+"="+value)
	}
	args = append(args, testkit.Program(t, name))
	for _, arg := range line[1:] {
		args = append(args, strings.NewReplacer(h.files...).Replace(arg))
	}
	return args
}

// dockerfile returns the arguments of the instructions in the Dockerfile's last stage, by instruction name.
func dockerfile(t *testing.T) map[string][][]string {
	t.Helper()
	all := map[string][][]string{}
	text := strings.ReplaceAll(read(t, "Dockerfile"), "\\\n", " ")
	for line := range strings.Lines(text[strings.LastIndex(text, "\nFROM "):]) {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		var list []string
		if at := strings.Index(rest, "["); at < 0 || json.Unmarshal([]byte(rest[at:]), &list) != nil {
			list = strings.Fields(rest)
		}
		all[word] = append(all[word], list)
	}
	return all
}

// The test runs the image's default command and its health check.
func TestImageStartsADemo(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	image := dockerfile(t)
	require.Equal(t, [][]string{{"65532:65532"}}, image["USER"], "runAsNonRoot in Kubernetes requires a numeric, non-root user")
	require.Contains(t, image["COPY"], []string{"--from=programs", "/causeway*", installed}, "the image must have every program")
	h := newHost(t)
	h.files = []string{":8080", instance(h.api)}
	start(t, "image", h.command(t, append(image["ENTRYPOINT"][0], image["CMD"][0]...))...)
	testkit.Await(t, func() error { return h.run(t, image["HEALTHCHECK"][0]).Err() })
	h.api.AwaitReady()
}

// programs returns the names of the programs that `make build` builds.
func programs(t *testing.T) []string {
	t.Helper()
	mains, err := filepath.Glob(inRoot("cmd/*/main.go"))
	require.NoError(t, err)
	var all []string
	for _, main := range mains {
		name := "causeway-" + filepath.Base(filepath.Dir(main))
		all = append(all, strings.Replace(name, "causeway-causeway", "causeway", 1))
	}
	require.GreaterOrEqual(t, len(all), 3)
	return all
}

// .dockerignore is an allow list. It must include every file that the programs compile or embed.
func TestDockerignoreIncludesAllSources(t *testing.T) {
	testkit.NotShort(t) // the test cache does not know the inputs of `go list`
	t.Parallel()
	list := harness.Run(t, "go", "-C", inRoot("."), "list", "-deps", "-f",
		"{{$dir := .ImportPath}}{{range .GoFiles}}{{$dir}}/{{.}} {{end}}{{range .EmbedFiles}}{{$dir}}/{{.}} {{end}}", "./cmd/...")
	allowed := strings.Split(read(t, ".dockerignore"), "\n")
	for name := range strings.FieldsSeq(list.OK(t)) {
		if file, ours := strings.CutPrefix(name, "github.com/causeway-mirror/causeway/"); ours {
			dir, _, _ := strings.Cut(file, "/")
			require.True(t, slices.Contains(allowed, "!"+dir) || slices.Contains(allowed, "!"+file), file)
		}
	}
	for _, file := range []string{"!go.mod", "!go.sum", "!Makefile"} {
		require.Contains(t, allowed, file)
	}
}

// unit returns the ExecStart command line of a systemd unit.
func unit(t *testing.T, name string) []string {
	t.Helper()
	m := regexp.MustCompile(`(?m)^ExecStart=(.*)$`).FindAllStringSubmatch(read(t, "deploy/systemd/"+name), -1)
	require.Len(t, m, 1)
	return strings.Fields(m[0][1])
}

// The test checks the units with systemd-analyze.
func TestUnitsAreValidAndHardened(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	units, err := filepath.Glob(inRoot("deploy/systemd/*.service"))
	require.NoError(t, err)
	// The manager has no configuration file. It replaces the Java command in a site's existing start script.
	require.Len(t, units, len(slices.DeleteFunc(programs(t), func(name string) bool { return name == "causeway-manager" })))
	harness.Needs(t, "systemd-analyze")
	for _, path := range units {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		here := write(t, t.TempDir(), filepath.Base(path), regexp.MustCompile(installed+`\S+`).ReplaceAllString(string(text), "/bin/true"))
		verified := harness.Run(t, "systemd-analyze", "verify", "--man=no", here)
		require.Empty(t, verified.OK(t)+verified.Stderr)
		harness.Run(t, "systemd-analyze", "security", "--offline=true", "--threshold=20", here).OK(t)
	}
}

// lab is two Kafka clusters and ZooKeeper, with one topic to mirror.
type lab struct {
	source, target *kafkatest.Cluster
	topic          string
	written        int64
}

func newLab(t *testing.T, name string) *lab {
	t.Helper()
	topic := kafkatest.Name(t, name)
	l := &lab{source: kafkatest.Shared(t, kafkatest.Kafka3), target: kafkatest.Shared(t, kafkatest.Kafka4), topic: topic}
	l.source.CreateTopic(t, topic, 4, nil)
	l.written = kafkatest.Load(t, l.source.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 200}).Committed
	return l
}

// localHost writes a configuration file with local addresses. It returns text replacements that point a deployment's
// command line to that file.
func (l *lab) localHost(t *testing.T, text string, more ...string) host {
	t.Helper()
	h := newHost(t)
	dir := t.TempDir()
	text = strings.NewReplacer(append(more, "/etc/causeway/token", write(t, dir, "token", "s3cret"), "source:9092", l.source.Bootstrap()[0], "target:9092", l.target.Bootstrap()[0],
		"zookeeper:2181", l.source.ZooKeeper().Addr(), `":8080"`, strconv.Quote(instance(h.api)))...).Replace(text)
	h.files = []string{"/etc/causeway/causeway.yaml", write(t, dir, "causeway.yaml", text), "/var/lib/causeway", filepath.Join(dir, "state")}
	return h
}

// requireMirrored waits until the target has every record exactly once and in order.
func (l *lab) requireMirrored(t *testing.T) {
	t.Helper()
	kafkatest.AwaitRecords(t, l.target.Bootstrap(), l.topic, l.written)
	l.source.RequireCopy(t, l.target, l.topic, l.topic, l.written)
}

const zooKeeperConfig = `
route:
  source: {name: source, bootstrap: ["source:9092"]}
  target: {name: target, bootstrap: ["target:9092"]}
  topics: {include: [orders], discover_interval: 5s}
worker: {id: "${ID}"}
coordination: {zookeeper: "zookeeper:2181", cluster: laptop, session_timeout: 60s}
controller: {id: controller, lag_interval: 1s, validate_interval: 1s} # the defaults would delay the metrics by a minute
server: {listen: ":8080"}
`

// The test runs the units of a controller and two workers on ZooKeeper, checks the metrics of the leader and of a worker,
// and runs the runbook's commands.
func TestUnitsOnZooKeeperMatchTheMetricsAndTheRunbook(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	l := newLab(t, "orders")
	apis := map[string]harness.API{}
	for name, role := range map[string]string{"controller": "controller", "worker-1": "worker", "worker-2": "worker"} {
		h := l.localHost(t, zooKeeperConfig, "orders", l.topic, "laptop", l.topic)
		h.environ["ID"] = name
		apis[name] = h.api
		start(t, name, h.command(t, unit(t, "causeway-"+role+".service"))...)
	}
	l.requireMirrored(t)
	leader := apis["controller"]
	leader.AwaitBody("/metrics", http.StatusOK, `causeway_controller_lag_records{`, `causeway_controller_partitions{`)
	listed := metrics(t)
	scrape(t, apis["worker-1"]).requireListed(t, listed)
	found := scrape(t, leader)
	found.requireListed(t, listed)
	for name := range listed {
		if strings.HasPrefix(name, "causeway_controller_") && name != "causeway_controller_job_errors_total" {
			require.True(t, found.has(name), name)
		}
	}
	leader.AwaitReady()
	runRunbook(t, leader, l.topic)
}

// The test runs the commands of the systemd units: a single process, and a controller with a worker.
func TestUnitsMirrorRecords(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	documented := harness.OpenDocument(t, "docs/guides/deploy.md").Files["causeway.yaml"]
	documented = strings.NewReplacer("kafka-a:9092", "source:9092", "kafka-b:9092", "target:9092").Replace(documented)
	alone := newLab(t, "alone")
	start(t, "mirror", alone.localHost(t, documented, "orders", alone.topic, "sjc1-dca1", alone.topic).command(t, unit(t, "causeway.service"))...)
	together := newLab(t, "together")
	for _, name := range []string{"causeway-controller.service", "causeway-worker.service"} {
		start(t, name, together.localHost(t, documented, "orders", together.topic, "sjc1-dca1", together.topic).command(t, unit(t, name))...)
	}
	alone.requireMirrored(t)
	together.requireMirrored(t)
}
