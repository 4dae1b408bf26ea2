package applications

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const guide = "docs/guides/applications.md"

// site follows the guide with names that no other test uses.
type site struct {
	guide      *harness.Document
	sjc1, dca1 cluster
	link       *kafkatest.Proxy // between the mirror and sjc1
	name       string           // replaces the names of the guide's applications, and is the prefix of its topics
	api        harness.API
	connect    harness.API
}

func newSite(t *testing.T) *site {
	t.Helper()
	shared.use(t)
	address, connect := harness.FreeAddress(t), harness.FreeAddress(t)
	s := &site{
		guide: harness.OpenDocument(t, guide),
		sjc1:  newCluster(t, shared.sjc1), dca1: newCluster(t, shared.dca1), name: fmt.Sprintf("app%d", shared.names.Add(1)),
		api: harness.NewAPI(t, address), connect: harness.NewAPI(t, connect),
	}
	var err error
	s.link, err = kafkatest.NewProxy(s.sjc1.address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.link.Close() }) // never fails
	_, port, _ := strings.Cut(s.sjc1.address, ":")
	brokerPort, err := strconv.Atoi(port)
	require.NoError(t, err)
	s.link.AdvertiseInsteadOf(brokerPort)

	s.guide.Env = []string{"CAUSEWAY_API=" + s.api.URL}
	s.guide.Replace(
		"kafka-a:9092", s.link.Addr(), "kafka-b:9092", s.dca1.address, "127.0.0.1:8080", address, "connect:8083", connect,
		"/var/lib/kafka-streams", s.stateDir(),
		"sjc1", "sjc1-"+s.name, "dca1", "dca1-"+s.name, // routes between the same names would share their lineage records
		"wordcount", s.name, "etl-", s.name+"-", "billing", s.name, "payments", s.name+"-input", "invoices", s.name+"-output",
		"kafka-console-producer.sh", kafkaTool(t, "org.apache.kafka.tools.ConsoleProducer"),
		"kafka-streams-application-reset.sh", kafkaTool(t, "org.apache.kafka.tools.StreamsResetter"),
	)
	return s
}

// kafkaTool returns the shell command for which a script of Kafka stands.
func kafkaTool(t *testing.T, class string) string {
	t.Helper()
	line, err := javaCommand(kafkatest.Libs, kafkatest.Kafka4, t.TempDir(), class)
	require.NoError(t, err)
	return "'" + strings.Join(line, "' '") + "'"
}

func (s *site) stateDir() string { return filepath.Join(s.guide.Dir, "state") }

// The arguments of `causeway run` for each kind of application. They use the names of the guide.
const (
	clusterFlags = "--source kafka-a:9092 --source-name sjc1 --target kafka-b:9092 --target-name dca1"
	streamsRoute = clusterFlags + " --topics 'wordcount-.*' --groups wordcount"
	connectRoute = clusterFlags + " --topics etl-configs,etl-offsets,etl-status,etl-orders,etl-audit,etl-history" +
		" --groups 'connect-etl-.*'"
	outputsRoute    = "--config causeway.yaml"
	preserveOffsets = " --preserve-offsets"
)

// startMirror runs a mirror until the test ends.
func (s *site) startMirror(arguments string) {
	line := "causeway run --listen 127.0.0.1:8080 --name mirror-" + s.name + " " + arguments
	s.guide.Start("mirror", harness.Step{Line: line})
	s.api.AwaitReady()
}

// run runs a command that has the names of the guide, and returns its output.
func (s *site) run(line string) string { return s.guide.Run(harness.Step{Line: line}) }

func (s *site) promote() string {
	return s.run("causeway promote --to dca1 --report promote.json --yes")
}

func (s *site) failover() { s.run("causeway failover --to dca1 --report failover.json --yes") }

// moveBack reverses the route, and returns the output of the promote to sjc1.
func (s *site) moveBack() string {
	s.run("causeway failback --yes")
	return s.run("causeway promote --reverse --to sjc1 --yes")
}

// step runs a code block of the guide, and returns the output of its last command.
func (s *site) step(tag string) string { return s.guide.Run(s.guide.Block(tag)...) }

// awaitMirrored waits until dca1 has the current records of the topics, or of all topics.
func (s *site) awaitMirrored(t *testing.T, topics ...string) {
	t.Helper()
	words := []string{"wait", "--timeout", "100s"}
	if len(topics) > 0 {
		words = append(words, "--topics", strings.Join(topics, ","))
	}
	s.api.CLI(words...).OK(t)
}

// pause makes a topic lag. It returns when the mirror has stopped copying the topic.
func (s *site) pause(t *testing.T, topic string) {
	t.Helper()
	s.api.CLI("topics", "pause", topic).OK(t)
	testkit.AwaitTrue(t, func() bool {
		var partitions []struct{ State string }
		decode(t, s.api.CLI("partitions", "list", "--topics", topic, "-o", "json").OK(t), &partitions)
		return len(partitions) > 0 && !slices.ContainsFunc(partitions, func(p struct{ State string }) bool { return p.State != "paused" })
	}, "waiting for %s to be paused", topic)
}

// syncGroup runs a round of group sync. The group need not be exact afterwards, so the exit code is ignored.
func (s *site) syncGroup() { s.api.CLI("groups", "sync", s.name) }

// finding requires that a saved report has a warning or a readiness problem with the code and the subject, and returns it.
func (s *site) finding(t *testing.T, file string, code status.Code, subject string) status.Condition {
	t.Helper()
	var report struct {
		Warnings  []status.Condition
		Readiness cutover.Readiness
	}
	decode(t, s.guide.ReadFile(file), &report)
	all := slices.Concat(report.Warnings, report.Readiness.Problems)
	i := slices.IndexFunc(all, func(c status.Condition) bool { return c.Code == code && slices.Contains(c.Subjects, subject) })
	require.NotEqual(t, -1, i, "%s lacks the code %s for %s, and has %v", file, code, subject, all)
	return all[i]
}

func (s *site) requireNoErrorEvents(t *testing.T) {
	t.Helper()
	var all []events.Event
	decode(t, s.api.CLI("events", "-o", "json").OK(t), &all)
	require.NotEmpty(t, all)
	require.Empty(t, slices.DeleteFunc(all, func(e events.Event) bool { return e.Severity != events.Error }))
}

// application is a running application in the shared JVM.
type application struct {
	jvm     harness.API
	path    string
	stopped bool
}

// startApplication starts an application of Applications.java. It runs until stop is called or the test ends.
func startApplication(t *testing.T, kind string, config map[string]string) *application {
	t.Helper()
	a := &application{jvm: harness.NewAPI(t, shared.jvmAddress), path: fmt.Sprintf("/%s/%d", kind, shared.names.Add(1))}
	require.NoError(t, a.jvm.Send(http.MethodPut, a.path, string(kafkad.Render(config))).Err())
	t.Cleanup(func() {
		if !a.stopped {
			a.jvm.Send(http.MethodDelete, a.path, "")
		}
	})
	return a
}

// requireRunning fails the test if the application has failed.
func (a *application) requireRunning(t *testing.T) {
	t.Helper()
	require.NoError(t, a.jvm.Get(a.path).Err())
}

// await is like testkit.AwaitTrue, but fails at once if the application fails.
func (a *application) await(t *testing.T, what string, done func() bool) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		a.requireRunning(t)
		return done()
	}, "waiting for %s", what)
}

func (a *application) stop(t *testing.T) {
	t.Helper()
	a.requireRunning(t)
	a.stopped = true
	require.NoError(t, a.jvm.Send(http.MethodDelete, a.path, "").Err())
}

// cluster is a direct client of one of the shared clusters.
type cluster struct {
	*kafkatest.Cluster
	*kafkatest.Site

	address string
}

func newCluster(t *testing.T, c *kafkatest.Cluster) cluster {
	t.Helper()
	return cluster{Cluster: c, Site: kafkatest.NewSite(t, c.Bootstrap()), address: c.Bootstrap()[0]}
}

// committed returns the group's committed offset in partition 0. The offset is -1 if the group has none, or if its
// coordinator is not available yet.
func (c cluster) committed(t *testing.T, group, topic string) kadm.Offset {
	t.Helper()
	offsets, err := c.Admin.FetchOffsets(t.Context(), group)
	if o, ok := offsets.Lookup(topic, 0); err == nil && ok && o.Err == nil {
		return o.Offset
	}
	return kadm.Offset{At: -1}
}

func (c cluster) commit(t *testing.T, group string, offset kadm.Offset) {
	t.Helper()
	offset.LeaderEpoch = -1
	require.NoError(t, c.Admin.CommitAllOffsets(t.Context(), group, kadm.Offsets{offset.Topic: {0: offset}}))
}

// numbers returns the numbers from first up to, but not including, end.
func numbers(first, end int) (all []string) {
	for n := first; n < end; n++ {
		all = append(all, strconv.Itoa(n))
	}
	return all
}

// missing returns the wanted values that are not among the found ones.
func missing(wanted, found []string) []string {
	rest := map[string]bool{}
	for _, value := range wanted {
		rest[value] = true
	}
	for _, value := range found {
		delete(rest, value)
	}
	return slices.Sorted(maps.Keys(rest))
}

func decode(t *testing.T, text string, into any) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(text), into), text)
}

// TestEveryCommandOfTheGuideIsRun requires that a test names the tag of each code block.
func TestEveryCommandOfTheGuideIsRun(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("*_test.go")
	require.NoError(t, err)
	var source []byte
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		source = append(source, text...)
	}
	for _, tag := range harness.OpenDocument(t, guide).Unused() {
		require.Regexp(t, `s\.(step|connectStep)\((t, )?"`+tag+`"`, string(source), "no test runs the commands with test=%s", tag)
	}
}
