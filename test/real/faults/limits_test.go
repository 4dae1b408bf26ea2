package faults_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The target expires producer IDs after two seconds. The mirror is idle or down for longer than that, and does not
// commit its progress. Each restart waits for late writes. Packages mirror and connector test the expiry in every run.
func TestProducerIDsExpireWithinSeconds(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	src := kafkatest.Shared(t, kafkatest.Kafka3)
	dst := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka3, LongSessions: true, Heap: "256m", Config: map[string]string{
		"producer.id.expiration.ms": "2000", "producer.id.expiration.check.interval.ms": "500",
	}})
	const topic = "expiring"
	src.CreateTopic(t, topic, 3, nil)
	m := newMirror(t, "mirror", routeFlags(src.Bootstrap(), dst.Bootstrap(), topic, "--commit-interval", "1h")...)
	m.Start()
	awaitMirroring(t, m, src, topic)
	written := int64(0)
	for round := range 30 {
		written += kafkatest.Load(t, src.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 500, First: round * 500, Rate: 1000}).Committed
		if round%2 == 0 {
			m.Kill()
			randomDelay(t, 4*time.Second)
			m.Start()
			if round%4 == 0 {
				// Catching up takes a while here. Because producer IDs expire so quickly, the restarted mirror first
				// waits until requests from before the restart can no longer be in flight.
				m.API().AwaitCaughtUp(topic)
			}
		} else {
			randomDelay(t, 4*time.Second)
		}
	}
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	src.RequireCopy(t, dst, topic, "", written)
}

// The target rejects batches over 100 kB. The mirror splits larger batches. A single larger record halts only its own
// partition, until the limit is raised.
func TestRecordTooLargeUntilTheLimitIsRaised(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "oversized-record"
	k.CreateTopic(t, topic, 3, nil)
	k.CreateTopic(t, topic+".copy", 3, map[string]string{"max.message.bytes": "100000"})
	m := mirrorWithin(t, k, topic)
	m.Args[0] = testkit.ShortTimers
	m.Start()
	awaitMirroring(t, m, k, topic)
	cl := k.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: 1, Value: make([]byte, 500_000)}).FirstErr())
	written := kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 3000, BatchBytes: 512 << 10, Codec: "none", ValueBytes: 500}).Committed
	halted := m.API().AwaitEvent("partition_halted", topic)
	require.EqualValues(t, 1, halted.Partition)
	require.Contains(t, halted.Reason, "MESSAGE_TOO_LARGE")
	m.API().AwaitPartitions(topic, 3, func(p harness.Partition) bool { return p.Partition == 1 || p.Acked > 1000 })
	k.SetTopicConfig(t, topic+".copy", "max.message.bytes", "2000000")
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	k.RequireCopy(t, k, topic, topic+".copy", written)
}
