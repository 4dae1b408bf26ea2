package upgrade_test

import (
	"archive/zip"
	"bytes"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var record = flag.Bool("record", false, "store the state that the current version writes in testdata/VERSION.zip")

// storedRecords is the number of records of each topic in a snapshot, in the source and in the target.
const storedRecords = 100

// TestStoredStateIsResumed starts the current programs on the state that each release wrote with each backend. The state
// refers to cluster IDs, topic IDs and offsets, so an archive also holds the data of the broker and of ZooKeeper.
func TestStoredStateIsResumed(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	if *record {
		recordState(t, filepath.Join("testdata", program.Version()+".zip"))
	}
	archives, err := filepath.Glob(filepath.Join("testdata", "*.zip"))
	require.NoError(t, err)
	require.NotEmpty(t, archives)
	for _, path := range archives {
		archive, err := zip.OpenReader(path)
		require.NoError(t, err)
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, archive))
		require.NoError(t, archive.Close())
		// The archive gets older every day. The broker expires its producer IDs after a minute instead of a day, so that a
		// later run behaves like the runs of today.
		kafka := startBroker(t, dir, map[string]string{"producer.id.expiration.ms": "60000"})
		eachBackend(t, filepath.Base(path), kafka, dir, resume)
	}
}

func startBroker(t *testing.T, snapshot string, config map[string]string) *kafkatest.Cluster {
	t.Helper()
	all := map[string]string{"log.retention.ms": "-1", "offsets.retention.minutes": "2000000000", "zookeeper.session.timeout.ms": "60000"}
	maps.Copy(all, config)
	return kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, Snapshot: snapshot, Config: all})
}

func recordState(t *testing.T, path string) {
	t.Helper()
	dir, kafka := t.TempDir(), startBroker(t, "", nil)
	eachBackend(t, "record", kafka, dir, writeState)
	require.False(t, t.Failed())
	require.NoError(t, kafka.Snapshot(dir))
	var content bytes.Buffer
	archive := zip.NewWriter(&content)
	require.NoError(t, archive.AddFS(os.DirFS(dir)))
	require.NoError(t, archive.Close())
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o750))
	require.NoError(t, os.WriteFile(path, content.Bytes(), 0o600))
}

// eachBackend runs a scenario with all backends at once. The file backend has its state in dir.
func eachBackend(t *testing.T, name string, kafka *kafkatest.Cluster, dir string, scenario func(*testing.T, *deployment)) {
	t.Helper()
	var scenarios sync.WaitGroup
	defer scenarios.Wait()
	for _, backend := range []string{"file", "zookeeper", "kafka"} {
		scenarios.Go(func() {
			t.Run(name+"-"+backend, func(t *testing.T) { scenario(t, storedDeployment(t, backend, kafka, dir)) })
		})
	}
}

// storedDeployment returns a deployment whose names are the same in every run.
func storedDeployment(t *testing.T, backend string, kafka *kafkatest.Cluster, dir string) *deployment {
	t.Helper()
	admin := kadm.NewClient(kafka.Client(t, kgo.MetadataMinAge(100*time.Millisecond)))
	addresses := []string{harness.FreeAddress(t), harness.FreeAddress(t)}
	d := &deployment{kafka: kafka, admin: admin, prefix: backend + "-", api: harness.NewAPI(t, addresses[0])}
	add := func(config string, command ...string) {
		config += fmt.Sprintf(`
route:
  source: {name: src, bootstrap: [%[1]s]}
  target: {name: dst, bootstrap: [%[1]s]}
  topics: {include: ["%[2]s(live|paused|promoted)"], rename: "{topic}.copy"}
server: {listen: %[3]q}
`, kafka.Bootstrap()[0], d.prefix, addresses[len(d.processes)])
		p := harness.NewProcess(t, command[0], append(command, "--config", "causeway.yaml")...)
		p.WriteFile("causeway.yaml", config)
		d.processes = append(d.processes, p)
	}
	switch backend {
	case "file":
		add("", "causeway", "run", "--state", filepath.Join(dir, "causeway-state"))
	case "kafka":
		add("", "causeway", "run")
	default:
		shared := fmt.Sprintf("coordination: {zookeeper: %q}\n", kafka.ZooKeeper().Addr())
		add(shared+"controller: {id: c1}", "causeway-controller")
		add(shared+"worker: {id: w1}", "causeway-worker")
	}
	return d
}

// writeState mirrors two routes, pauses one topic and promotes another. An archive of an old release cannot change, so
// resume must still accept that archive if this function does more in a later release.
func writeState(t *testing.T, d *deployment) {
	t.Helper()
	topics := []string{live, paused, promoted, other}
	for _, topic := range topics {
		// A target topic gets the retention of its source topic.
		d.kafka.CreateTopic(t, d.name(topic), partitions, map[string]string{"retention.ms": "-1"})
	}
	d.produce(t, storedRecords, topics...)
	d.start()
	d.awaitCopied(t, live, paused, promoted)
	d.awaitState(t, live, "mirroring")
	d.api.CLI("topics", "pause", d.name(paused)).OK(t)
	d.api.Await(http.MethodPost, "/api/v1/cutovers", fmt.Sprintf(`{"kind":"promote","topics":[%q]}`, d.name(promoted)))
	d.awaitState(t, paused, "paused")
	d.awaitState(t, promoted, "promoted")
	d.api.Await(http.MethodPost, "/api/v1/routes", fmt.Sprintf(`{"name":"second","source":"src","target":"dst","topics":[%q],"rename":"{topic}.copy"}`, d.name(other)))
	d.awaitCopied(t, other)
	for _, p := range d.processes {
		p.Stop()
	}
}

// resume checks the state that writeState stored. A partition whose checkpoint is not found would halt.
func resume(t *testing.T, d *deployment) {
	t.Helper()
	d.records = storedRecords
	d.produce(t, 100, live, paused, promoted, other)
	d.start()
	d.awaitCopied(t, live, other)
	d.awaitState(t, paused, "paused")
	d.awaitState(t, promoted, "promoted")
	before := []int64{storedRecords / partitions, storedRecords / partitions}
	require.Equal(t, before, d.copied(t, paused))
	d.api.CLI("topics", "resume", d.name(paused), "--route", "default").OK(t)
	d.awaitCopied(t, paused)
	for _, topic := range []string{live, paused, other} {
		diff := kafkatest.Compare(t, d.kafka.Bootstrap(), d.kafka.Bootstrap(), d.name(topic), d.name(topic)+".copy")
		require.True(t, diff.Equal(), "%s: %s", topic, diff)
		require.EqualValues(t, storedRecords+100, diff.Records, topic)
	}
	require.Equal(t, before, d.copied(t, promoted), "records that are written to the old source of a promoted topic must not be copied")
}
