package cluster_test

import (
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// reload replaces the configuration file of a process, sends SIGHUP and waits for an event.
func (w *worker) reload(t *testing.T, file string, outcome events.Type) {
	t.Helper()
	before := strings.Count(w.log(), string(outcome))
	require.NoError(t, os.WriteFile(w.args[1], []byte(file), 0o600))
	require.NoError(t, syscall.Kill(w.run.Pid(), syscall.SIGHUP))
	require.Eventually(t, func() bool { return strings.Count(w.log(), string(outcome)) > before }, startTimeout, poll, "%s: no %s", w.id, outcome)
}

func TestDeselectedTopicsStopAndResumeAfterReloads(t *testing.T) {
	t.Parallel()
	l := &lab{kafka: kafkatest.Shared(t, kafkatest.Kafka3), zookeeper: kafkatest.SharedZooKeeper(t), cluster: "reload"}
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	address := kafkad.Loopback(ports[0])
	workerFile := func(topics string) string {
		return strings.NewReplacer("topics: {", "topics: {"+topics+", ", "commit_interval: 2s", "commit_interval: 100ms").
			Replace(workerConfig(l, "one", l.zookeeper.Addr()))
	}
	controllerFile := func(topics string) string {
		return strings.ReplaceAll(workerFile(topics), "127.0.0.1:0", address) + "controller: {id: boss}\n"
	}
	const both, kept, dropped, manual = "include: [reload-kept, reload-dropped]", "reload-kept", "reload-dropped", "reload-manual"
	b, w := &controllerProcess{worker: newWorker(t, "boss", controllerFile(both)), base: "http://" + address}, newWorker(t, "one", workerFile(both))
	load := func(first int) {
		for _, topic := range []string{kept, dropped, manual} {
			kafkatest.Load(t, l.kafka.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: first, Records: 10})
		}
	}
	awaitPartitions := func(n int) {
		require.Eventually(t, func() bool {
			states := w.states(t)
			return len(states) == 1 && states["mirroring"] == n
		}, startTimeout, poll)
	}
	b.start(t)
	w.start(t)
	for _, topic := range []string{kept, dropped, manual} {
		l.kafka.CreateTopic(t, topic, 1, nil)
	}
	load(0)
	w.ready(t)
	b.post(t, "/api/v1/topics", `{"topic":"`+manual+`"}`, http.StatusCreated)
	b.caughtUp(t, "")

	// The next leader controller must learn from ZooKeeper which topics were discovered automatically and which were
	// added manually.
	b.stop(t)
	require.NoError(t, os.WriteFile(b.args[1], []byte(controllerFile("include: [reload-kept]")), 0o600))
	b.start(t)
	awaitPartitions(2)
	load(10)
	b.caughtUp(t, "")
	require.EqualValues(t, 10, total(t, l.kafka, dropped+".copy"))
	_, topics := get(t, b.base+"/api/v1/topics")
	require.Regexp(t, kept+`\.copy","origin":"discovered".*`+manual+`\.copy","origin":"manual"`, topics)

	for p, file := range map[*worker]func(string) string{w: workerFile, b.worker: controllerFile} {
		p.reload(t, file("include: ['(']"), events.ConfigReloadFailed)
		p.reload(t, file(both+", mapping: {reload-kept: elsewhere}"), events.ConfigReloadFailed)
	}
	awaitPartitions(2)

	const next = both + ", exclude: [reload-manual]"
	w.reload(t, workerFile(next), events.ConfigReloaded)
	b.reload(t, controllerFile(next), events.TopicDeselected)
	b.caughtUp(t, "")
	l.requireCopy(t, dropped, 20)
	awaitPartitions(2)
	_, excluded := get(t, b.base+"/api/v1/excluded-topics?filter="+manual)
	require.Contains(t, excluded, "exclude pattern")

	// A leader with a new filter stops the running partition, until the worker has that filter too.
	const filtered = next + ", overrides: {reload-kept: {filter: {key: {matches: '^public-'}}}}"
	b.stop(t)
	require.NoError(t, os.WriteFile(b.args[1], []byte(controllerFile(filtered)), 0o600))
	b.start(t)
	require.Eventually(t, func() bool {
		_, partitions := get(t, w.api(t)+"/api/v1/partitions")
		return strings.Contains(partitions, string(status.FingerprintMismatch))
	}, startTimeout, poll)
	load(20)
	w.reload(t, workerFile(filtered), events.ConfigReloaded)
	b.caughtUp(t, "")
	require.EqualValues(t, 20, total(t, l.kafka, kept+".copy"))
}
