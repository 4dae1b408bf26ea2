package versions_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TestVerifyAcceptsCopiesOfOldFormatsAndCleanedLogs mirrors from Kafka 1.1.1, which can still store message formats 0 and 1, to Kafka 4.
func TestVerifyAcceptsCopiesOfOldFormatsAndCleanedLogs(t *testing.T) {
	t.Parallel()
	source := kafkatest.Shared(t, kafkatest.Kafka1)
	target := kafkatest.Shared(t, kafkatest.Kafka4)
	const format, mixed, table = "message.format.version", "verified.mixed", "verified.table"
	past := time.Now().Add(-time.Hour)
	write := func(topic string) {
		for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression()} {
			var records []*kgo.Record
			for i := range 10 {
				records = append(records, &kgo.Record{Topic: topic, Key: []byte(strconv.Itoa(i)), Value: []byte(strings.Repeat("value ", 20)), Timestamp: past})
			}
			records[9].Value = nil
			client := source.Client(t, kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(codec))
			require.NoError(t, client.ProduceSync(t.Context(), records...).FirstErr())
		}
	}
	alter := func(topic string, configs map[string]string) {
		var changes []kadm.AlterConfig
		for name, value := range configs {
			changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
		}
		altered, err := kadm.NewClient(source.Client(t)).AlterTopicConfigsState(t.Context(), changes, topic)
		require.NoError(t, err)
		require.NoError(t, altered[0].Err)
	}
	topics := map[string]map[string]string{
		"verified.zero":     {format: "0.9.0"},
		"verified.one":      {format: "0.10.2"},
		"verified.appended": {format: "0.10.2", "message.timestamp.type": "LogAppendTime"},
		"verified.stamped":  {format: "0.9.0"},
		mixed:               {format: "0.9.0"},
		table:               {format: "0.10.2", "cleanup.policy": "compact", "segment.ms": "100", "min.compaction.lag.ms": "86400000"},
	}
	for topic, configs := range topics {
		source.CreateTopic(t, topic, 1, configs)
		write(topic)
	}
	target.CreateTopic(t, "verified.stamped", 1, map[string]string{"message.timestamp.type": "LogAppendTime"})
	for _, version := range []string{"0.10.2", "1.1"} {
		alter(mixed, map[string]string{format: version})
		write(mixed)
	}
	flags := []string{"--source", source.Bootstrap()[0], "--target", target.Bootstrap()[0], "--topics", `verified\..*`}
	m := harness.NewProcess(t, "mirror", "causeway", "run", "--state", "state", "--listen", "127.0.0.1:0")
	m.Start(flags...)
	for topic := range topics {
		m.API().AwaitCaughtUp(topic)
	}

	// Enable compaction on the source topic only after it has been mirrored. New records roll the segment, so that the
	// log cleaner can remove the first record.
	alter(table, map[string]string{format: "0.10.2", "cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.001"})
	producer := source.Client(t, kgo.DisableIdempotentWrite())
	testkit.AwaitTrue(t, func() bool {
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: table, Key: []byte("roll"), Value: []byte("v")}).FirstErr())
		consumer := source.Client(t, kgo.ConsumeTopics(table))
		defer consumer.Close()
		first := consumer.PollRecords(t.Context(), 1).Records()
		return len(first) > 0 && first[0].Offset > 0
	})
	m.API().AwaitCaughtUp(table)
	m.Stop()

	verify := append([]string{"causeway", "verify", "--timeout", "1s"}, flags...)
	harness.Run(t, verify...).OK(t)

	require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: table, Key: []byte("3"), Value: []byte("not copied")}).FirstErr())
	result := harness.Run(t, verify...)
	require.Equal(t, 1, result.Code, result)
	require.Contains(t, result.String(), "not copied")
}
