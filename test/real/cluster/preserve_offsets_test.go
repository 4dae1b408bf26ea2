package cluster_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Two workers pad the partitions of one compacted topic, and both are killed while its cleanup.policy is changed.
func TestCompactedTopicIsPaddedByWorkersThatAreKilled(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	l := newLab(t)
	l.connect(t)
	preserving := routeKey("preserve_offsets: true")
	b := l.newController(t, "boss", preserving...)
	b.Start()
	topic := kafkatest.Name(t, "t")
	copied := topic + ".copy"
	l.kafka.CreateTopic(t, topic, 2, map[string]string{"retention.ms": "7200000"})
	var records []*kgo.Record
	for p := range int32(2) {
		require.NoError(t, kafkatest.AdvanceLog(t.Context(), l.kafka.Bootstrap(), topic, p, int64(p+2)*1_000_000))
		for i := range 10 {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Key: []byte(strconv.Itoa(i)), Value: []byte("value")})
		}
	}
	require.NoError(t, l.kafka.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), records...).FirstErr())
	l.kafka.SetTopicConfig(t, topic, "cleanup.policy", "compact")
	// With such small batches, the padding cannot finish before the kill.
	l.kafka.CreateTopic(t, copied, 2, map[string]string{"cleanup.policy": "compact", "retention.ms": "9000000", "max.message.bytes": "150"})
	var workers []*harness.Process
	for _, id := range []string{"one", "two", "three", "four"} {
		workers = append(workers, l.newWorker(t, id, preserving...))
	}
	for _, w := range workers[:2] {
		w.Start()
		w.API().AwaitReady()
	}
	addTopic(b, topic)
	testkit.AwaitTrue(t, func() bool {
		body := b.API().Body("/api/v1/partitions")
		return strings.Count(body, `"reached":`) == 2 && !strings.Contains(body, `"reached":0`)
	})
	require.Equal(t, "compact,delete", l.kafka.TopicConfig(t, copied, "cleanup.policy"))
	require.Equal(t, "-1", l.kafka.TopicConfig(t, copied, "retention.ms"))
	l.crash(t, workers[0])
	l.crash(t, workers[1])

	l.kafka.SetTopicConfig(t, copied, "max.message.bytes", "1048588")
	workers[2].Start()
	workers[3].Start()
	b.API().AwaitBody("/api/v1/status", http.StatusOK, `"offsets":{"identical":2}`)
	b.API().AwaitCaughtUp(topic)
	kafkatest.RequireSameOffsets(t, l.kafka.Bootstrap(), l.kafka.Bootstrap(), topic, copied)
	testkit.AwaitTrue(t, func() bool {
		return l.kafka.TopicConfig(t, copied, "cleanup.policy") == "compact" && l.kafka.TopicConfig(t, copied, "retention.ms") == "9000000"
	})
	workers[2].Stop()
	workers[3].Stop()
	b.Stop()
}
