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
		"bootstrap.servers": on.address, "group.id": s.connectGroup(), "listeners": "http://" + s.connect,
		"exactly.once.source.support": "enabled", "consumer.isolation.level": "read_committed",
		"key.converter": converter, "value.converter": converter, "plugin.discovery": "service_load",
		"offset.flush.interval.ms": "500", "scheduled.rebalance.max.delay.ms": "0",
		"config.storage.topic": s.name + "-configs", "config.storage.replication.factor": "1",
		"offset.storage.topic": s.name + "-offsets", "offset.storage.replication.factor": "1", "offset.storage.partitions": "2",
		"status.storage.topic": s.name + "-status", "status.storage.replication.factor": "1", "status.storage.partitions": "2",
	})
	await(t, "the Connect worker to start", func() bool {
		code, _ := fetch(t.Context(), http.MethodGet, s.connect+"/health", "")
		return code == http.StatusOK
	})
	return worker
}

// callConnect sends a request to a Connect worker. It retries while the worker rebalances.
func callConnect(t *testing.T, method, address, body string) (code int, text string) {
	t.Helper()
	await(t, "the end of the rebalance", func() bool {
		code, text = fetch(t.Context(), method, address, body)
		return code != http.StatusConflict && (code != http.StatusInternalServerError || !strings.Contains(text, "rebalance"))
	})
	return code, text
}

// createConnector creates a file connector. kind is Source or Sink.
func (s *site) createConnector(t *testing.T, name, kind string, config map[string]string) {
	t.Helper()
	config["connector.class"] = "org.apache.kafka.connect.file.FileStream" + kind + "Connector"
	body, err := json.Marshal(config)
	require.NoError(t, err)
	code, text := callConnect(t, http.MethodPut, s.connect+"/connectors/"+name+"/config", string(body))
	require.Contains(t, []int{http.StatusCreated, http.StatusOK}, code, text)
}

// fileSource is a source connector that copies a file of numbered lines to a topic.
type fileSource struct {
	connector, topic, file string
	lines                  int
}

func (s *site) newFileSource(t *testing.T, topic string) *fileSource {
	t.Helper()
	f := &fileSource{connector: s.name + "-" + topic + "-file", topic: s.name + "-" + topic, file: filepath.Join(s.dir, topic+".txt")}
	s.writeFile(t, topic+".txt", "")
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
	await(t, "the last line in "+f.topic, func() bool { return slices.Contains(on.values(t, f.topic), lines[n-1]) })
}

// TestConnectMissesNoLineAfterFailoverWithLaggingData has two source connectors. The topic orders starts to lag after its
// first lines, so its connector has an offset to rewind to. The topic audit lags from the start.
func TestConnectMissesNoLineAfterFailoverWithLaggingData(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	orders, audit := s.newFileSource(t, "orders"), s.newFileSource(t, "audit")
	sources, sinkFile := []*fileSource{audit, orders}, filepath.Join(s.dir, "sink.txt")
	worker := s.startWorker(t, s.sjc1)
	s.startMirror(t, "connect-start")
	for _, f := range sources {
		s.createConnector(t, f.connector, "Source", map[string]string{"file": f.file, "topic": f.topic})
	}
	s.createConnector(t, s.name+"-sink", "Sink", map[string]string{"file": sinkFile, "topics": orders.topic})
	orders.copyLines(t, s.sjc1, 100)
	s.awaitMirrored(t)
	for _, f := range sources {
		s.pause(t, f.topic)
		f.copyLines(t, s.sjc1, 100)
		f.copyLines(t, s.sjc1, 100)
	}
	s.awaitMirrored(t, s.name+"-configs", s.name+"-offsets", s.name+"-status")
	s.step(t, "readiness")
	s.link.Refuse()
	worker.stop(t)
	s.step(t, "failover")
	require.Equal(t, numbers(0, 100), s.dca1.values(t, orders.topic))
	require.Empty(t, s.dca1.values(t, audit.topic))

	documented, offsets := s.name+"-source", map[string]string{}
	for _, f := range sources {
		offsets[f.connector] = s.rewindOffsets(t, f.connector)
		s.step(t, "connect-stop", documented, f.connector)
	}
	worker = s.startWorker(t, s.dca1)
	for _, f := range sources {
		s.step(t, "connect-stopped", documented, f.connector)
		s.writeFile(t, "offsets.json", offsets[f.connector])
		s.step(t, "connect-rewind", documented, f.connector)
		s.step(t, "connect-resume", documented, f.connector)
	}
	for _, f := range sources {
		f.copyLines(t, s.dca1, 50)
		require.Empty(t, missing(numbers(0, f.lines), s.dca1.values(t, f.topic)), "lines that %s lacks", f.topic)
	}
	await(t, "the sink connector to commit all records", func() bool {
		records := s.dca1.records(t, orders.topic)
		return s.dca1.committed(t, "connect-"+s.name+"-sink", orders.topic).At > records[len(records)-1].Offset
	})
	worker.stop(t)
	sunk, err := os.ReadFile(sinkFile)
	require.NoError(t, err)
	require.Empty(t, missing(numbers(0, orders.lines), strings.Fields(string(sunk))), "lines that the sink lacks")
	s.finding(t, "readiness.json", "connect_cluster", s.connectGroup())
}
