package applications

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// rewindOffsets returns the body of PATCH /connectors/NAME/offsets that the failover's report gives for a connector.
func (s *site) rewindOffsets(t *testing.T, connector string) string {
	t.Helper()
	message := s.finding(t, "failover.json", "connector_ahead", connector).Message
	_, rest, found := strings.Cut(message, "PATCH /connectors/"+connector+"/offsets ")
	require.True(t, found, message)
	var body json.RawMessage
	require.NoError(t, json.NewDecoder(strings.NewReader(rest)).Decode(&body), message)
	return string(body)
}

func (s *site) connectGroup() string { return s.name + "-workers" }

func (s *site) startWorker(t *testing.T, on cluster) *application {
	t.Helper()
	const converter = "org.apache.kafka.connect.storage.StringConverter"
	worker := startApplication(t, "connect", map[string]string{
		"bootstrap.servers": on.address, "group.id": s.connectGroup(), "listeners": s.connect.URL,
		"exactly.once.source.support": "enabled", "consumer.isolation.level": "read_committed",
		"key.converter": converter, "value.converter": converter, "plugin.discovery": "service_load",
		"offset.flush.interval.ms": "500", "scheduled.rebalance.max.delay.ms": "0",
		"config.storage.topic": s.name + "-configs", "config.storage.replication.factor": "1",
		"offset.storage.topic": s.name + "-offsets", "offset.storage.replication.factor": "1", "offset.storage.partitions": "2",
		"status.storage.topic": s.name + "-status", "status.storage.replication.factor": "1", "status.storage.partitions": "2",
	})
	s.connect.Await(http.MethodGet, "/health", "")
	return worker
}

// connectStep runs the only command of a code block for a connector. It retries while the worker rebalances.
func (s *site) connectStep(t *testing.T, tag, connector string) {
	t.Helper()
	block := s.guide.Block(tag)
	require.Len(t, block, 1)
	step := block[0].Replace("etl-source", connector)
	var out string
	testkit.AwaitTrue(t, func() bool {
		out = s.guide.Try(step.Line).OK(t)
		rebalancing := strings.HasPrefix(out, "409 ") || strings.HasPrefix(out, "500 ") && strings.Contains(out, "rebalance")
		return !rebalancing
	}, "the rebalance has not ended")
	require.True(t, strings.HasPrefix(out, step.Output), "%s printed %s", step.Line, out)
}

// createConnector creates a file connector. kind is Source or Sink.
func (s *site) createConnector(t *testing.T, name, kind string, config map[string]string) {
	t.Helper()
	config["connector.class"] = "org.apache.kafka.connect.file.FileStream" + kind + "Connector"
	body, err := json.Marshal(config)
	require.NoError(t, err)
	s.connect.Await(http.MethodPut, "/connectors/"+name+"/config", string(body))
}

// fileSource is a source connector that copies a file of numbered lines to a topic.
type fileSource struct {
	connector, topic, file string
	lines                  int
}

func (s *site) newFileSource(t *testing.T, topic string) *fileSource {
	t.Helper()
	f := &fileSource{connector: s.name + "-" + topic + "-file", topic: s.name + "-" + topic, file: filepath.Join(s.guide.Dir, topic+".txt")}
	s.guide.WriteFile(topic+".txt", "")
	s.sjc1.CreateTopic(t, f.topic, 1, nil)
	return f
}

// copyLines appends lines to the file, and waits until the topic has the last one.
func (f *fileSource) copyLines(t *testing.T, on cluster, n int) {
	t.Helper()
	file, err := os.OpenFile(f.file, os.O_APPEND|os.O_WRONLY, 0o600)
	require.NoError(t, err)
	lines := numbers(f.lines, f.lines+n)
	_, err = fmt.Fprintln(file, strings.Join(lines, "\n"))
	require.NoError(t, err)
	require.NoError(t, file.Close())
	f.lines += n
	testkit.AwaitTrue(t, func() bool { return slices.Contains(on.Values(f.topic), lines[n-1]) }, "waiting for the last line in %s", f.topic)
}

// TestConnectMissesNoLineAfterFailoverWithLaggingData has two source connectors. The topic orders starts to lag after its
// first lines, so its connector has an offset to rewind to. The topic audit lags from the start. The connector of orders
// also has the settings of Debezium's schema history, which it ignores.
func TestConnectMissesNoLineAfterFailoverWithLaggingData(t *testing.T) {
	t.Parallel()
	const historyAddress = "schema.history.internal.kafka.bootstrap.servers"
	const password = "database-secret"
	s := newSite(t)
	orders, audit := s.newFileSource(t, "orders"), s.newFileSource(t, "audit")
	sources, sinkFile := []*fileSource{audit, orders}, filepath.Join(s.guide.Dir, "sink.txt")
	worker := s.startWorker(t, s.sjc1)
	s.sjc1.CreateTopic(t, s.name+"-history", 1, nil)
	s.startMirror(connectRoute)
	s.createConnector(t, audit.connector, "Source", map[string]string{"file": audit.file, "topic": audit.topic})
	s.createConnector(t, orders.connector, "Source", map[string]string{
		"file": orders.file, "topic": orders.topic, "database.password": password,
		historyAddress: "PLAINTEXT://" + s.link.Addr(), "schema.history.internal.kafka.topic": s.name + "-history",
	})
	s.createConnector(t, s.name+"-sink", "Sink", map[string]string{"file": sinkFile, "topics": orders.topic})
	orders.copyLines(t, s.sjc1, 100)
	s.awaitMirrored(t)
	testkit.AwaitTrue(t, func() bool {
		return !strings.Contains(s.api.CLI("failover", "--dry-run", "-o", "json").Stdout, `"connector_ahead"`)
	}, "waiting for the leader to measure that the first lines are mirrored")
	for _, f := range sources {
		s.pause(t, f.topic)
		f.copyLines(t, s.sjc1, 100)
		f.copyLines(t, s.sjc1, 100)
	}
	s.awaitMirrored(t, s.name+"-configs", s.name+"-offsets", s.name+"-status")
	s.step("readiness")
	promote := s.api.CLI("promote", "--dry-run").Stdout
	require.Contains(t, promote, "connector "+orders.connector+" has an address of cluster")
	s.link.Refuse()
	worker.stop(t)
	s.failover()
	require.Equal(t, numbers(0, 100), s.dca1.Values(orders.topic))
	require.Empty(t, s.dca1.Values(audit.topic))

	for _, report := range []string{"readiness.json", "failover.json"} {
		require.Contains(t, s.finding(t, report, "connector_uses_source", orders.connector).Message, historyAddress)
		require.NotContains(t, s.guide.ReadFile(report)+promote, password)
	}

	offsets := map[string]string{}
	for _, f := range sources {
		offsets[f.connector] = s.rewindOffsets(t, f.connector)
		s.connectStep(t, "connect-stop", f.connector)
	}
	require.Contains(t, offsets[audit.connector], `"offset":null`)
	require.NotContains(t, offsets[orders.connector], `"offset":null`)

	worker = s.startWorker(t, s.dca1)
	for _, f := range sources {
		s.connectStep(t, "connect-stopped", f.connector)
		if f == orders {
			s.connectStep(t, "connect-address", f.connector)
			config := s.connect.Get("/connectors/" + f.connector + "/config").Body
			require.Contains(t, config, `"`+historyAddress+`":"`+s.dca1.address+`"`)
			// A worker applies a new config by assigning the connector again, and shows UNASSIGNED meanwhile.
			s.connect.AwaitBody("/connectors/"+f.connector+"/status", http.StatusOK, "STOPPED")
		}
		s.guide.WriteFile("offsets.json", offsets[f.connector])
		s.connectStep(t, "connect-rewind", f.connector)
		s.connectStep(t, "connect-resume", f.connector)
	}
	for _, f := range sources {
		f.copyLines(t, s.dca1, 50)
		require.Empty(t, missing(numbers(0, f.lines), s.dca1.Values(f.topic)), "lines that %s lacks", f.topic)
	}
	testkit.AwaitTrue(t, func() bool {
		records := s.dca1.Records(orders.topic)
		return s.dca1.committed(t, "connect-"+s.name+"-sink", orders.topic).At > records[len(records)-1].Offset
	}, "waiting for the sink connector to commit all records")
	worker.stop(t)
	sunk, err := os.ReadFile(sinkFile)
	require.NoError(t, err)
	require.Empty(t, missing(numbers(0, orders.lines), strings.Fields(string(sunk))), "lines that the sink lacks")
	s.finding(t, "readiness.json", "connect_cluster", s.connectGroup())
}
