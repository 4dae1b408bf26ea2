package walkthrough_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafkad"
	"github.com/causeway-mirror/causeway/internal/testkit"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// runMirrorMaker runs the real MirrorMaker 2 with the document's properties on a single broker until it has mirrored
// the topic bills. The offsets that MirrorMaker 2 stores must match those in the document.
func runMirrorMaker(t *testing.T, kafka *kafkatest.Cluster, records int64) {
	t.Helper()
	kafkatest.RequireMirrorMaker(t, kafkatest.Kafka4)
	text := documentText(t, "migrate-from-mirrormaker2.md")
	propertiesBlock := regexp.MustCompile("(?s)\n```\n(clusters = .*?)```").FindStringSubmatch(text)
	require.NotNil(t, propertiesBlock, "the document has no properties of MirrorMaker 2")
	properties := map[string]string{}
	for line := range strings.Lines(propertiesBlock[1]) {
		key, value, found := strings.Cut(strings.TrimSpace(line), " = ")
		require.True(t, found, line)
		properties[key] = strings.NewReplacer("kafka-a:9092", kafka.Bootstrap()[0], "kafka-b:9092", kafka.Bootstrap()[0]).Replace(value)
	}
	for _, of := range []string{"", "offset-syncs.topic.", "checkpoints.topic.", "heartbeats.topic.", "config.storage.", "offset.storage.", "status.storage."} {
		properties[of+"replication.factor"] = "1"
	}
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(dir, 0o750))
	mm2, err := kafkatest.MirrorMaker(kafkatest.Kafka4, dir, properties)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, mm2.Kill()) })
	require.NoError(t, mm2.Start())
	kafkatest.AwaitRecords(t, kafka.Bootstrap(), "sjc1.bills", records, 2*waitTimeout)
	require.NoError(t, mm2.Stop())

	stored := map[string]string{}
	for _, partition := range kafkatest.Records(t, kafka.Bootstrap(), "mm2-offsets.sjc1.internal") {
		for _, r := range partition {
			if strings.Contains(string(r.Key), `"topic":"bills"`) {
				stored[string(r.Key)] = string(r.Value)
			}
		}
	}
	shown := regexp.MustCompile(`(?m)^ *(\["MirrorSourceConnector",.*\])\t(.*)$`).FindAllStringSubmatch(text, -1)
	require.Len(t, stored, len(shown))
	for _, line := range shown {
		require.Equal(t, line[2], stored[line[1]], "stored offset of %s", line[1])
	}
}

// TestMirrorMakerIsReplaced follows docs/migrate-from-mirrormaker2.md after MirrorMaker 2 has mirrored the first 30
// records of each partition. Causeway must mirror only the later records. Running MirrorMaker 2 takes half a minute, so
// short test runs write those 30 records to the target themselves.
func TestMirrorMakerIsReplaced(t *testing.T) {
	kafka := kafkatest.Shared(t, kafkatest.Kafka3)
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	s := newSite(t, "migrate-from-mirrormaker2.md", "kafka-a:9092", kafka.Bootstrap()[0], "kafka-b:9092", kafka.Bootstrap()[0], "mirror-1:8080", kafkad.Loopback(ports[0]))
	s.useToken(t)
	kafka.CreateTopic(t, "bills", 2, nil)
	kafkatest.Load(t, kafka.Bootstrap(), kafkatest.LoadOptions{Topic: "bills", Records: 60})
	if testkit.Long() {
		runMirrorMaker(t, kafka, 60)
	} else {
		kafka.CreateTopic(t, "sjc1.bills", 2, nil)
		kafkatest.Load(t, kafka.Bootstrap(), kafkatest.LoadOptions{Topic: "sjc1.bills", Records: 60})
	}
	kafkatest.Load(t, kafka.Bootstrap(), kafkatest.LoadOptions{Topic: "bills", First: 60, Records: 40})

	blocks := s.tagged(t, "resume", 2)
	require.Empty(t, s.blocks, "commands that no test runs")
	s.start(t, "mirror-1", blocks[0][0])
	s.write(t, ".")
	s.do(t, blocks[1][:1])
	require.EqualValues(t, 60, records(t, kafka, "sjc1.bills"), "nothing is copied before the import")
	s.do(t, blocks[1][1:])
	kafkatest.AwaitRecords(t, kafka.Bootstrap(), "sjc1.bills", 100, waitTimeout)
	require.EqualValues(t, 100, records(t, kafka, "sjc1.bills"))
	d, err := kafkatest.CompareTopics(t.Context(), kafkatest.Comparison{
		Source: kafka.Bootstrap(), Target: kafka.Bootstrap(), Topic: "bills", ToTopic: "sjc1.bills", IgnoreTimestamps: !testkit.Long(),
	})
	require.NoError(t, err)
	require.True(t, d.Equal(), d.String())
}
