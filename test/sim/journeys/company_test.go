package journeys

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/cli"
	"github.com/causeway-mirror/causeway/test/kit/brokers"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testbed"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// site is a Kafka cluster with its schema registry.
type site struct {
	*kafkatest.Site

	name     string           // the host name of all brokers
	brokers  *brokers.Cluster // nil if the cluster has one broker
	fake     *kfake.Cluster   // has the records
	logins   *kfaketest.Logins
	registry *registrytest.Registry
}

// company is the state of one journey.
type company struct {
	t             *testing.T
	bed           *testbed.Testbed
	http          *http.Client
	a, b          *site
	prometheus    *prometheus
	otherTeams    []string // see describeOtherTeams
	allowedCopies []string // the topics of other teams that the journey mirrors
	jobs          []*testbed.Process
	apps          map[string]*application // by group
	performed     []performedStep
}

func newCompany(t *testing.T, threeBrokers bool) *company {
	t.Helper()
	c := &company{t: t, bed: testbed.New(t), apps: map[string]*application{}}
	c.http = c.bed.HTTPClient()
	c.http.Timeout = 10 * time.Second
	c.a = c.startSite("a", "127.0.1.1", threeBrokers)
	c.b = c.startSite("b", "127.0.1.2", threeBrokers)
	c.addOtherTeams()
	c.otherTeams = c.describeOtherTeams()
	c.prometheus = newPrometheus(t, c.http, readFile(t, "../../../deploy/prometheus/alerts.yaml"))
	t.Chdir(t.TempDir())
	return c
}

func (c *company) startSite(letter, ip string, threeBrokers bool) *site {
	s := &site{name: "kafka-" + letter, registry: registrytest.New(registrytest.Confluent)}
	c.bed.Network.AddName(s.name, ip)
	c.bed.Network.AddName("registry-"+letter, ip)

	if threeBrokers {
		addresses := [brokers.Count]string{ip + ":9092", ip + ":9093", ip + ":9094"}
		s.brokers, s.fake = c.bed.StartThreeBrokers(testbed.ThreeBrokers{Host: s.name, Addresses: addresses})
	} else {
		s.fake = c.bed.StartCluster(s.name, ip+":9092")
	}
	s.logins = kfaketest.CheckLogins(s.fake)
	s.Site = c.bed.Connect(ip + ":9092")

	server := &http.Server{Handler: s.registry}
	go server.Serve(c.bed.Network.Listen(s.name, ip+":8081"))
	c.t.Cleanup(func() { server.Close() })
	return s
}

// writeRecords writes to partition 0.
func (s *site) writeRecords(topic string, count int) {
	s.Reconnect() // the topic may have been recreated
	for range count {
		s.Produce(topic, "written on "+s.name)
	}
}

// readRecords commits the log end offsets for a group, and returns the number of records in the topic.
func (s *site) readRecords(topic, group string) string {
	s.Reconnect()
	for partition, end := range s.EndOffsets(topic) {
		s.Commit(group, topic, int32(partition), end)
	}
	return fmt.Sprint(len(s.Records(topic)), " records")
}

func (c *company) siteNamed(name string) *site {
	require.Contains(c.t, []string{c.a.name, c.b.name}, name)
	if name == c.a.name {
		return c.a
	}
	return c.b
}

// step runs one line of a journey and the checks that follow it. It returns the output.
func (c *company) step(line string) string {
	defer func() {
		if c.t.Failed() {
			c.t.Log("The step was: " + line)
		}
	}()

	commands, pages, _ := strings.Cut(line, " # pages ")
	var output strings.Builder
	for command := range strings.SplitSeq(commands, " && ") {
		fmt.Fprintln(&output, c.perform(splitWords(command)))
	}

	fired := strings.Join(c.prometheus.awaitAlerts(), ", ")
	if changes := changedLines(c.otherTeams, c.describeOtherTeams()); len(changes) > 0 {
		c.t.Fatalf("The step has changed what other teams have:\n%s\nIts output was: %s", strings.Join(changes, "\n"), &output)
	}
	if fired != pages {
		c.t.Fatalf("The step has fired the critical alerts [%s], and its line names [%s]. If a person must act, end the "+
			"line with \"# pages\" and the alerts.\nIts output was: %s", fired, pages, &output)
	}
	c.performed = append(c.performed, performedStep{commands, terminalOutput(output.String())})
	return withPlaceholders(output.String())
}

// changedLines returns the lines that only one of two lists has, as in a diff.
func changedLines(before, after []string) (changes []string) {
	for _, line := range before {
		if !slices.Contains(after, line) {
			changes = append(changes, "- "+line)
		}
	}
	for _, line := range after {
		if !slices.Contains(before, line) {
			changes = append(changes, "+ "+line)
		}
	}
	return changes
}

var word = regexp.MustCompile(`'[^']*'|\S+`)

func splitWords(command string) (words []string) {
	for _, quoted := range word.FindAllString(command, -1) {
		words = append(words, strings.Trim(quoted, "'"))
	}
	return words
}

// perform runs one command; see the package documentation.
func (c *company) perform(words []string) (output string) {
	is := func(name string, arguments int) bool { return words[0] == name && len(words) == 1+arguments }
	switch {
	case words[len(words)-1] == "&":
		return c.startJob(words[:len(words)-1])
	case strings.HasSuffix(strings.Join(words, " "), " | tail -1"):
		return lastLine(c.perform(words[:len(words)-3]))
	case words[0] == "causeway":
		return c.runCommand(words[1:])
	case is("kill", 1):
		job := c.job(words[1])
		job.Terminate()
		return fmt.Sprint("exit code ", job.Wait())
	case is("kill", 2) && words[1] == "-9":
		c.job(words[2]).Kill()
	case is("kill", 2) && words[1] == "-HUP":
		c.job(words[2]).Hangup()
	case is("curl", 3) && words[1] == "-d":
		return c.post(words[3], words[2])
	case is("write", 2):
		require.NoError(c.t, os.WriteFile(words[1], []byte(words[2]), 0o600))
	case is("sleep", 1):
		duration, err := time.ParseDuration(words[1])
		require.NoError(c.t, err)
		time.Sleep(duration)
	case is("cut-off", 1):
		c.bed.Network.Set(c.siteNamed(words[1]).name, "*", simulation.Refused)
	case is("reconnect", 1):
		c.bed.Network.Set(c.siteNamed(words[1]).name, "*", simulation.Up)
	case is("broker", 3):
		c.changeBroker(words[1], c.siteNamed(words[2]), words[3])
	case is("rolling-restart", 1):
		c.siteNamed(words[1]).rollingRestart()
	case is("create-topic", 3):
		c.createTopic(c.siteNamed(words[1]), words[2], c.number(words[3]), defaultReplicas)
	case is("create-topic", 4):
		c.createTopic(c.siteNamed(words[1]), words[2], c.number(words[3]), c.number(words[4]))
	case is("show-replicas", 2):
		return c.showReplicas(c.siteNamed(words[1]), words[2])
	case is("set-config", 4):
		c.setConfig(c.siteNamed(words[1]), words[2], words[3], words[4])
	case is("enforce-retention", 0):
		c.enforceRetention()
	case is("set-password", 3):
		c.siteNamed(words[1]).logins.Set(words[2], words[3])
	case is("drop-connections", 1):
		c.bed.Network.Reset(c.siteNamed(words[1]).name)
	case is("show-config", 3):
		return c.showConfig(c.siteNamed(words[1]), words[2], words[3])
	case is("create-acl", 6):
		require.Empty(c.t, changedLines(c.otherTeams, c.describeOtherTeams()))
		c.createACL(c.siteNamed(words[1]), words[2:])
		c.otherTeams = c.describeOtherTeams() // an administrator may create a wildcard ACL
	case is("delete-acl", 6):
		c.deleteACL(c.siteNamed(words[1]), strings.Join(words[2:], " "))
	case is("show-acls", 1):
		return c.showACLs(c.siteNamed(words[1]))
	case is("show-overrides", 3):
		return c.showOverrides(c.siteNamed(words[1]), words[2], words[3])
	case is("show-leftovers", 1):
		return c.showLeftovers(c.siteNamed(words[1]))
	case is("start-app", 3):
		return c.application(words[1]).start(words[2], words[3])
	case is("produce", 2):
		return c.application(words[1]).produce(c.number(words[2]))
	case is("start-traffic", 2):
		c.application(words[1]).startTraffic(words[2])
	case is("stop-traffic", 1):
		c.application(words[1]).stopTraffic()
	case is("show-missing", 3):
		return c.application(words[3]).missingIn(c.siteNamed(words[1]).Values(words[2]))
	case is("stop-app", 1):
		return c.application(words[1]).stop()
	case is("write-records", 3):
		c.siteNamed(words[1]).writeRecords(words[2], c.number(words[3]))
	case is("read-records", 3):
		return c.siteNamed(words[1]).readRecords(words[2], words[3])
	case is("serialize", 4):
		return c.siteNamed(words[1]).serialize(words[2], words[3], words[4])
	case is("deserialize", 3):
		return c.deserialize(c.siteNamed(words[1]), words[2], words[3])
	case is("count-records", 2):
		return fmt.Sprint(len(c.siteNamed(words[1]).Records(words[2])), " records")
	case words[0] == "allow-copy":
		c.allowCopies(words[1:])
	case is("show-group", 2):
		offsets := c.describeGroup(c.siteNamed(words[1]), team{name: words[2]})
		return cmp.Or(strings.Join(slices.Sorted(slices.Values(offsets)), ", "), "no offsets")
	case is("stop-monitoring", 0):
		c.prometheus.uninstall()
	case is("watch-status", 1):
		return c.watchStatus(words[1])
	case is("delete-topic", 2):
		_, err := c.siteNamed(words[1]).Admin.DeleteTopic(c.t.Context(), words[2])
		require.NoError(c.t, err)
	default:
		c.t.Fatalf("%q is not a step with its arguments; see doc.go", words)
	}
	return "ok"
}

// lastLine shortens the output of a command to its exit code and its last line. A failure stays complete.
func lastLine(output string) string {
	const success = "exit code 0\n"
	if !strings.HasPrefix(output, success) {
		return output
	}
	output = strings.TrimSpace(output)
	return success + output[strings.LastIndex(output, "\n")+1:]
}

func (c *company) number(text string) int {
	n, err := strconv.Atoi(text)
	require.NoError(c.t, err)
	return n
}

// startJob starts a program on its own host.
func (c *company) startJob(words []string) string {
	if name, value, isVariable := strings.Cut(words[0], "="); isVariable {
		c.t.Setenv(name, value)
		words = words[1:]
	}

	name := fmt.Sprint("%", len(c.jobs)+1)
	job := c.bed.Start(name, words...)
	c.jobs = append(c.jobs, job)

	select {
	case <-job.Exited():
		return fmt.Sprintf("exit code %d\n%s", job.Wait(), job.Log())
	case <-time.After(time.Second):
		return "job " + name
	}
}

func (c *company) job(name string) *testbed.Process {
	number := c.number(strings.TrimPrefix(name, "%"))
	require.True(c.t, number >= 1 && number <= len(c.jobs), "there is no job %s", name)
	return c.jobs[number-1]
}

// commandTimeout ends a command that hangs. It is longer than the default of every --timeout.
const commandTimeout = time.Hour

// runCommand returns the exit code, and both outputs in the order in which a terminal would show them.
func (c *company) runCommand(args []string) string {
	ctx, cancel := context.WithTimeout(c.t.Context(), commandTimeout)
	defer cancel()
	terminal := &testkit.Buffer{}
	code := cli.Run(c.bed.Network.Host(testbed.Operator).Context(ctx), args, terminal, terminal)
	require.NoError(c.t, ctx.Err(), "the command does not end; & starts it as a job\n%.2000s", terminal)
	return fmt.Sprintf("exit code %d\n%s", code, terminal)
}

// watchStatus runs `causeway status` every second, and returns the verdicts and the conditions whenever they change.
func (c *company) watchStatus(period string) string {
	duration, err := time.ParseDuration(period)
	require.NoError(c.t, err)
	verdicts := regexp.MustCompile(`(?m)^(route|Failover|error|warning|limit|note) .*$`)

	var seen []string
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(time.Second) {
		output := c.runCommand([]string{"status"})
		seen = append(seen, strings.Join(verdicts.FindAllString(output, -1), "\n"))
	}
	return strings.Join(slices.Compact(seen), "\n")
}

func (c *company) post(url, body string) string {
	response, err := c.http.Post(url, "application/x-www-form-urlencoded", strings.NewReader(body)) // as curl does
	require.NoError(c.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	require.NoError(c.t, err)
	return fmt.Sprintf("%s\n%s", response.Status, text)
}

// progressLine matches a line that depends on speed: the progress of a command, or the end of the status.
const progressLine = `(\[\d+/\d+\] |waiting|running|Start the clients on \S+ now|process  ).*`

// changingParts of the output depend on the machine, or on the order in which goroutines run.
var changingParts = []struct{ pattern, replacement string }{
	{`(?m)^` + progressLine + `$`, ""},
	{`(?m), [\d,]+ records?/s, .*$`, ""},
	{`\b\d{8}-\d{6}\.\d{3}-\w+`, "ID"},
	{`(\d{4}-\d\d-\d\d[T ])?\d\d:\d\d:\d\d(\.\d+)?Z?`, "TIME"},
	{`\b\d{15,} +`, "EVENT "},
	{`, after [\d.]+s`, ", after DURATION"},
	{`[\d.]+m?s ago`, "DURATION ago"},
	{`UTC \(\d+ (s|min)\)`, "UTC (DURATION)"},
	{` for \d+ s\b`, " for DURATION"},
	{`has failed for \d+ min`, "has failed for DURATION"},
	{`paused for [\d.]+s`, "paused for DURATION"},
	{`(?m)^(Gateways: +)\S+:`, "${1}HOST:"},
}

// withPlaceholders removes or replaces the changingParts.
func withPlaceholders(output string) string {
	host, _ := os.Hostname() // the ID of a process starts with it, or with "host" in a document
	output = regexp.MustCompile(`\b(host|`+regexp.QuoteMeta(host)+`)-\w{6}\b`).ReplaceAllString(output, "PROCESS")

	for _, part := range changingParts {
		output = regexp.MustCompile(part.pattern).ReplaceAllString(output, part.replacement)
	}
	return output
}
