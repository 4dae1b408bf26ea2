package peers_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// Names of the two mirrors in the results table.
const (
	causeway    = "Causeway"
	mirrorMaker = "MirrorMaker 2"
)

// version is the Kafka version of the brokers and of MirrorMaker 2.
const version = kafkatest.Kafka4

// mirror is a restartable process that copies topics without renaming them.
type mirror struct {
	kind     string
	alias    string            // source alias, under which MirrorMaker 2 stores its offsets
	settings map[string]string // extra MirrorMaker 2 settings; SOURCE is replaced by the alias
	ends     [2]endpoint       // source, target
	topics   []string
	jmx      string // JMX endpoint of MirrorMaker 2

	run  *harness.Process
	mark int // position in the process's log at which searches start; reset by each start
}

// endpoint holds the settings for connecting to a cluster.
type endpoint struct {
	bootstrap         string
	ca, cert, keyFile string // PEM; empty without TLS
	store             string // certificate and key in one file
}

// start starts the process. It does not wait for the process to be ready.
func (m *mirror) start(t *testing.T) {
	t.Helper()
	if m.kind == causeway {
		m.run.Args = []string{"causeway", "run", "--config", m.file(), "--state", "state", "--listen", "127.0.0.1:0"}
	} else {
		m.jmx = harness.FreeAddress(t)
		_, port, _ := strings.Cut(m.jmx, ":")
		prepared, err := kafkatest.MirrorMaker(version, m.run.Dir, m.properties(), "-Dcom.sun.management.jmxremote.port="+port,
			"-Dcom.sun.management.jmxremote.authenticate=false", "-Dcom.sun.management.jmxremote.ssl=false",
			"-Dcom.sun.management.jmxremote.host=127.0.0.1", "-Djava.rmi.server.hostname=127.0.0.1")
		require.NoError(t, err)
		m.run.Args = prepared.Args
	}
	m.mark = 0
	m.run.Start()
}

// file writes Causeway's configuration file and returns its path. It shortens the topic discovery interval.
func (m *mirror) file() string {
	of := func(name string, e endpoint) string {
		tls := ""
		if e.ca != "" {
			tls = fmt.Sprintf(", tls: {ca_file: %s, cert_file: %s, key_file: %s}", e.ca, e.cert, e.keyFile)
		}
		return fmt.Sprintf("{name: %s, bootstrap: [%q]%s}", name, e.bootstrap, tls)
	}
	text := fmt.Sprintf("route:\n  source: %s\n  target: %s\n  topics: {include: [%s], discover_interval: 5s}\nworker: {memory: 128MiB}\n",
		of(m.alias, m.ends[0]), of("target", m.ends[1]), strings.Join(m.topics, ", "))
	return m.run.WriteFile("causeway.yaml", text)
}

// properties returns MirrorMaker 2's configuration: the defaults, except for naming, a replication factor of 1 and the
// topic discovery interval.
func (m *mirror) properties() map[string]string {
	p := map[string]string{
		"clusters": "SOURCE, target", "SOURCE->target.enabled": "true", "target->SOURCE.enabled": "false", "SOURCE->target.topics": strings.Join(m.topics, ", "),
		"replication.policy.class": "org.apache.kafka.connect.mirror.IdentityReplicationPolicy", "refresh.topics.interval.seconds": "5",
	}
	for _, key := range []string{
		"replication.factor", "offset-syncs.topic.replication.factor", "checkpoints.topic.replication.factor", "heartbeats.topic.replication.factor",
		"config.storage.replication.factor", "offset.storage.replication.factor", "status.storage.replication.factor",
	} {
		p[key] = "1"
	}
	for i, name := range []string{"SOURCE", "target"} {
		e := m.ends[i]
		if e.bootstrap != "" {
			p[name+".bootstrap.servers"] = e.bootstrap
		}
		if e.ca != "" {
			maps.Copy(p, map[string]string{
				name + ".security.protocol": "SSL", name + ".ssl.truststore.type": "PEM", name + ".ssl.truststore.location": e.ca,
				name + ".ssl.keystore.type": "PEM", name + ".ssl.keystore.location": e.store, name + ".ssl.endpoint.identification.algorithm": "",
			})
		}
	}
	maps.Copy(p, m.settings)
	named := map[string]string{}
	for k, v := range p {
		named[strings.ReplaceAll(k, "SOURCE", m.alias)] = strings.ReplaceAll(v, "SOURCE", m.alias)
	}
	return named
}

// stop stops the process with SIGTERM. The exit code is ignored, because a JVM does not exit with 0 after a signal.
func (m *mirror) stop() {
	m.run.Signal(syscall.SIGTERM)
	m.run.AwaitExit()
}

// kill kills the process, unless a fault has already made it exit.
func (m *mirror) kill() { m.run.KillIfRunning() }

// findLog searches the process's log, from the saved search position, for the first line that matches pattern. It
// returns the line without details that vary between runs, or "" if no line matches.
func (m *mirror) findLog(pattern string) string {
	line := regexp.MustCompile(`(?m)^.*(?:` + pattern + `).*$`).FindString(m.run.Log()[m.mark:])
	return clean(line)
}

var (
	stamps = regexp.MustCompile(`^\d{4}-\d\d-\d\d[T ][\d:,.]+(?:Z|[+-]\d{4})? `)
	inside = regexp.MustCompile(`\[[^\]]*\] ?|FetchPosition\{|, offsetEpoch=.*?currentLeader=.*?\}+|\(org\.apache[^)]*\)`)
)

// clean shortens a log line to its level and message.
func clean(line string) string {
	line = inside.ReplaceAllString(stamps.ReplaceAllString(line, ""), "")
	line = strings.Join(strings.Fields(line), " ")
	if len(line) > 200 {
		line = line[:200] + "…"
	}
	if line == "" {
		return ""
	}
	return "`" + strings.ReplaceAll(line, "`", "'") + "`"
}

// api returns Causeway's response to a request. The code is 0 if there is no response or the mirror is not Causeway.
func (m *mirror) api(path string) (code int, body string) {
	if m.kind != causeway {
		return 0, ""
	}
	response := m.run.API().Get(path)
	return response.Status, response.Body
}

// apiEvent is an event from Causeway's API.
type apiEvent struct {
	Type        string `json:"type"`
	Topic       string `json:"topic"`
	Partition   int    `json:"partition"`
	FirstOffset *int64 `json:"first_offset"`
	LastOffset  *int64 `json:"last_offset"`
	Reason      string `json:"reason"`
}

// event returns a summary of a Causeway event with the given type and topic, or "" if there is none.
func (m *mirror) event(t *testing.T, kind, topic string) string {
	t.Helper()
	var list struct {
		Items []apiEvent `json:"items"`
	}
	if code, body := m.api("/api/v1/events?limit=1000&type=" + kind); code != http.StatusOK || json.Unmarshal([]byte(body), &list) != nil {
		return ""
	}
	for _, e := range list.Items {
		if e.Topic == topic && e.FirstOffset != nil && e.LastOffset != nil {
			return fmt.Sprintf("`%s` %s-%d [%d, %d]", e.Type, e.Topic, e.Partition, *e.FirstOffset, *e.LastOffset)
		}
		if e.Topic == topic {
			return fmt.Sprintf("`%s` %s-%d", e.Type, e.Topic, e.Partition)
		}
	}
	return ""
}

// jmxValues reads an attribute of all matching MirrorMaker 2 beans through JMX. It returns nil if the query fails.
func (m *mirror) jmxValues(t *testing.T, beans, attribute string) (values map[string]string) {
	t.Helper()
	java, err := kafkatest.JDK("java")
	require.NoError(t, err)
	libs, err := kafkatest.Libs(version)
	require.NoError(t, err)
	result := harness.Run(t, java, "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(libs, "*"), "org.apache.kafka.tools.JmxTool",
		"--jmx-url", "service:jmx:rmi:///jndi/rmi://"+m.jmx+"/jmxrmi", "--object-name", beans, "--attributes", attribute, "--one-time", "--report-format", "properties")
	if result.Err() != nil {
		t.Log(result)
		return nil
	}
	values = map[string]string{}
	for line := range strings.Lines(result.Stdout) {
		if name, value, found := strings.Cut(strings.TrimSpace(line), ":"+attribute+"="); found {
			values[name] = value
		}
	}
	return values
}

// tasks returns the states of the replication tasks from JMX, such as running or failed.
func (m *mirror) tasks(t *testing.T) string {
	t.Helper()
	found := m.jmxValues(t, "kafka.connect:type=connector-task-metrics,connector=MirrorSourceConnector,task=*", "status")
	if found == nil {
		return "unknown"
	}
	states := slices.Compact(slices.Sorted(maps.Values(found)))
	return strings.Join(states, ", ")
}
