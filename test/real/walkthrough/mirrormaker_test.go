package walkthrough_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// startMirrorMaker starts the real MirrorMaker 2 with a properties file, and adds the settings for a single broker.
func startMirrorMaker(t *testing.T, path string) *harness.Process {
	t.Helper()
	properties, err := javaprops.Load(path)
	require.NoError(t, err)
	for key, value := range properties {
		properties[key] = strings.ReplaceAll(value, `\`, `\\`) // the harness writes the values without escaping them
	}
	for _, of := range []string{"offset-syncs.topic.", "checkpoints.topic.", "heartbeats.topic.", "config.storage.", "offset.storage.", "status.storage."} {
		properties[of+"replication.factor"] = "1"
	}
	// These two settings only shorten the start. Without heartbeats, no Connect worker starts for the opposite direction.
	properties["emit.heartbeats.enabled"], properties["offset.storage.partitions"] = "false", "1"
	// A task must commit its offsets when it stops, even on a busy machine. Otherwise MirrorMaker 2 writes duplicates.
	properties["task.shutdown.graceful.timeout.ms"], properties["dca1.offset.flush.timeout.ms"] = "60000", "60000"

	mm2 := harness.NewProcess(t, "MirrorMaker 2")
	prepared, err := kafkatest.MirrorMaker(kafkatest.Kafka3, mm2.Dir, properties)
	require.NoError(t, err)
	mm2.Args = prepared.Args
	mm2.Start()
	return mm2
}

// uncommitted returns the first n records of a topic by partition, including aborted records.
func uncommitted(t *testing.T, kafka *kafkatest.Cluster, topic string, n int) map[int32][]string {
	t.Helper()
	client := kafka.Client(t, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadUncommitted()))
	found := map[int32][]string{}
	for n > 0 {
		fetches := client.PollFetches(t.Context())
		require.NoError(t, fetches.Err())
		for _, r := range fetches.Records() {
			found[r.Partition] = append(found[r.Partition], fmt.Sprintf("%d %q %q %q", r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers))
			n--
		}
	}
	return found
}

// TestMirrorMakerIsReplaced follows docs/guides/migrate-from-mirrormaker2.md with the real MirrorMaker 2. The topic bills is
// written during the switch. The last record that MirrorMaker 2 copies from payments.txn is aborted. The records of
// payments.eu are all equal, so that partition needs the documented reset.
func TestMirrorMakerIsReplaced(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	kafkatest.RequireMirrorMaker(t, kafkatest.Kafka3)
	source, target := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	s := newSite(t, "guides/migrate-from-mirrormaker2.md", "kafka-a:9092", source.Bootstrap()[0], "kafka-b:9092", target.Bootstrap()[0])
	for topic, partitions := range map[string]int{"bills": 2, "payments.txn": 2, "payments.eu": 1, "payments.replica": 1, "payments.x-internal": 1} {
		source.CreateTopic(t, topic, partitions, nil)
	}
	writer, stamp := source.Client(t), time.Now()
	writeEqual := func(n int) {
		for range n {
			require.NoError(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: "payments.eu", Value: []byte("same"), Timestamp: stamp}).FirstErr())
		}
	}
	transactions := kafkatest.LoadOptions{Topic: "payments.txn", Records: 100, TxnRecords: 10, AbortEvery: 2}
	mm2 := startMirrorMaker(t, filepath.Join(s.Dir, "mm2.properties"))
	writeEqual(30)
	kafkatest.Load(t, source.Bootstrap(), transactions)

	s.step("import")
	s.WriteFile("causeway.yaml", s.ReadFile("causeway.yaml")) // for the processes

	kafkatest.AwaitRecords(t, target.Bootstrap(), "sjc1.payments.eu", 30)
	kafkatest.AwaitRecords(t, target.Bootstrap(), "sjc1.payments.txn", 100)
	s.step("check")
	loaded := make(chan error, 1)
	go func() {
		_, err := kafkatest.Generate(t.Context(), source.Bootstrap(), kafkatest.LoadOptions{Topic: "bills", Records: 6000, Rate: 2000, Headers: 1})
		loaded <- err
	}()
	kafkatest.AwaitRecords(t, target.Bootstrap(), "sjc1.bills", 500)
	mm2.Signal(syscall.SIGTERM)
	mm2.AwaitExit()
	const verify = "causeway verify --config causeway.yaml"
	s.Replace(verify, verify+" --from "+time.Now().Format(time.RFC3339Nano))
	require.Equal(t, map[int32]int64{0: 29}, kafkatest.MirrorMakerOffsets(t, target.Bootstrap(), "mm2-offsets.sjc1.internal")["payments.eu"])
	copied := mirroredTopics(t, target)
	writeEqual(20)
	transactions.First = 100
	kafkatest.Load(t, source.Bootstrap(), transactions)

	s.start("mirror-1", s.Block("start")[0])
	require.NoError(t, <-loaded)
	source.Load(t, "bills", 6000, 100)
	s.awaitAPI("/api/v1/partitions?topic=payments.eu", `"state":"halted"`)
	s.step("reset")
	// Without this wait, the final check could pass with a status from before the gap.
	s.awaitAPI("/api/v1/status", `"code":"known_gaps"`)
	s.step("accept")
	s.step("verify")
	s.awaitReady()
	require.Empty(t, s.Unused(), "commands that no test runs")

	for topic, n := range map[string]int{"bills": 6100, "payments.eu": 50} {
		require.EqualValues(t, n, target.RecordCount(t, "sjc1."+topic), topic)
		require.Equal(t, uncommitted(t, source, topic, n), uncommitted(t, target, "sjc1."+topic, n), topic)
	}
	require.EqualValues(t, 100+50, target.RecordCount(t, "sjc1.payments.txn"), "only MirrorMaker 2 has copied aborted records")
	require.Equal(t, copied, mirroredTopics(t, target), "Causeway must select the same topics as MirrorMaker 2")
}

// mirroredTopics returns the sorted names of the copies of the test's topics.
func mirroredTopics(t *testing.T, target *kafkatest.Cluster) []string {
	t.Helper()
	topics, err := kadm.NewClient(target.Client(t)).ListTopics(t.Context())
	require.NoError(t, err)
	return slices.DeleteFunc(topics.Names(), func(name string) bool { return !strings.HasPrefix(name, "sjc1.payments.") })
}

// With the defaults of MirrorMaker 2, the imported file enables ACL sync although no broker has an authorizer. It also
// has patterns that match nothing. The target topic exists already, with the same default configs as the source topic.
func TestImportedDefaultsAreHealthyAndReady(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	source, target := kafkatest.Shared(t, kafkatest.Kafka3), kafkatest.Shared(t, kafkatest.Kafka4)
	topic := kafkatest.Name(t, "orders")
	source.CreateTopic(t, topic, 1, nil)
	target.CreateTopic(t, "a."+topic, 1, nil)
	s := newSite(t, "guides/migrate-from-mirrormaker2.md")
	s.WriteFile("mm2.properties", fmt.Sprintf("clusters=a,b\na.bootstrap.servers=%s\nb.bootstrap.servers=%s\na->b.enabled=true\n"+
		"topics=%s.*\ngroups=%[3]s.*\nsync.group.offsets.enabled=true\n", source.Bootstrap()[0], target.Bootstrap()[0], topic))
	s.WriteFile("causeway.yaml", s.Run(command("causeway config import --mirrormaker2 mm2.properties")))
	run := s.start("mirror", command("causeway run --config causeway.yaml --listen 127.0.0.1:8080 --name "+topic))
	s.awaitReady()
	require.NotContains(t, run.Log(), "[WARN]")
}
