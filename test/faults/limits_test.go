package faults_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// The target expires producer IDs after two seconds. The mirror is idle or down for longer than that, and does not
// commit its progress.
func TestProducerIDsExpireWithinSeconds(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	src := kafkatest.Shared(t, kafkatest.Kafka3)
	dst := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, Heap: "256m", Config: map[string]string{
		"producer.id.expiration.ms": "2000", "producer.id.expiration.check.interval.ms": "500",
	}})
	const topic = "expiring"
	src.CreateTopic(t, topic, 3, nil)
	m := newMirrorProcess(t, "mirror", routeFlags(src.Bootstrap(), dst.Bootstrap(), topic, "--commit-interval", "1h")...)
	m.start(t)
	m.awaitMirroring(t, src, topic)
	written := int64(0)
	for round := range rounds(4, 30) {
		written += kafkatest.Load(t, src.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 500, First: round * 500, Rate: 1000}).Committed
		if round%2 == 0 {
			m.kill(t)
			randomDelay(t, 4*time.Second)
			m.start(t)
			if round%4 == 0 {
				// Catching up takes a while here. Because producer IDs expire so quickly, the restarted mirror first
				// waits until requests from before the restart can no longer be in flight.
				m.caughtUp(t, topic)
			}
		} else {
			randomDelay(t, 4*time.Second)
		}
	}
	m.caughtUp(t, topic)
	m.stop(t)
	requireCopy(t, src.Bootstrap(), dst.Bootstrap(), topic, "", written)
}

// The target rejects batches over 100 kB. The mirror splits larger batches. A single larger record halts only its own
// partition, until the limit is raised.
func TestRecordTooLargeUntilTheLimitIsRaised(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "oversized-record"
	k.CreateTopic(t, topic, 3, nil)
	k.CreateTopic(t, topic+".copy", 3, map[string]string{"max.message.bytes": "100000"})
	m := newMirrorProcess(t, "mirror", routeFlags(k.Bootstrap(), k.Bootstrap(), topic, "--rename", "{topic}.copy")...)
	m.program = programWithShortTimers
	m.start(t)
	m.awaitMirroring(t, k, topic)
	cl := k.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: 1, Value: make([]byte, 500_000)}).FirstErr())
	written := kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 3000, BatchBytes: 512 << 10, Codec: "none", ValueBytes: 500}).Committed
	require.Eventually(t, func() bool {
		_, parts := get(t, m.api(t)+"/api/v1/partitions")
		return strings.Contains(parts, "MESSAGE_TOO_LARGE") && strings.Count(parts, `"halted"`) == 1
	}, 30*time.Second, 100*time.Millisecond)
	limitBatches(t, k, topic+".copy", "2000000")
	m.caughtUp(t, topic)
	m.stop(t)
	requireCopy(t, k.Bootstrap(), k.Bootstrap(), topic, topic+".copy", written)
}

// limitBatches sets a topic's max.message.bytes.
func limitBatches(t *testing.T, k *kafkatest.Cluster, topic, limit string) {
	t.Helper()
	_, err := kadm.NewClient(k.Client(t)).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: &limit}}, topic)
	require.NoError(t, err)
}
