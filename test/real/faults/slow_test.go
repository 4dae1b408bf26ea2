package faults_test

import (
	"bytes"
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// limitProducer sets a client's produce quota in bytes per second. 0 removes the quota.
func limitProducer(t *testing.T, k *kafkatest.Cluster, client string, bytesPerSecond float64) {
	t.Helper()
	changed, err := kadm.NewClient(k.Client(t)).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &client}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: bytesPerSecond, Remove: bytesPerSecond == 0}},
	}})
	require.NoError(t, err)
	require.NoError(t, changed[0].Err, changed[0].ErrMessage)
}

// TestC13SlowTargetDoesNotBlockCheckpoints checks that checkpoints keep advancing while the target is throttled, so
// that a kill loses no progress.
func TestC13SlowTargetDoesNotBlockCheckpoints(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, to, client, records = "slowed", "slowed.copy", "slowed-mirror", 40_000
	k.CreateTopic(t, topic, 1, nil)
	k.CreateTopic(t, to, 1, nil)
	limitProducer(t, k, client, 1<<20)
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: records, ValueBytes: 1000, Codec: "none", BatchBytes: 256 << 10})
	m := mirrorWithin(t, k, topic, "--commit-interval", "500ms")
	m.Args = append(m.Args, "--target-config", m.WriteFile("target.properties", "client.id="+client+"\n"))
	m.Configure("worker: {in_flight: 1MiB}\n") // larger requests would be throttled for longer
	m.Start()
	throttled := m.API().AwaitPartitions(topic, 1, func(p harness.Partition) bool { return p.Throttled != "" })[0]
	later := m.API().AwaitPartitions(topic, 1, func(p harness.Partition) bool { return p.Committed > throttled.Acked })[0]
	require.Less(t, later.Committed, int64(records), "the checkpoint advanced only after the last record")
	m.Kill()
	limitProducer(t, k, client, 0)
	m.Start()
	m.API().AwaitCaughtUp(topic)
	m.Stop()
	k.RequireCopy(t, k, topic, to, records)
}

// TestC7RecordTooLargeForTheTarget checks that a large record is mirrored if it fits after compression. A record that
// does not fit halts only its own partition, and the event reports its offset.
func TestC7RecordTooLargeForTheTarget(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const topic, other = "bulky", "bulky-not"
	k.CreateTopic(t, topic, 1, map[string]string{"max.message.bytes": "5242880"})
	k.CreateTopic(t, topic+".copy", 1, map[string]string{"max.message.bytes": "1000000"})
	k.CreateTopic(t, other, 1, nil)
	cl := k.Client(t, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(5<<20), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	noise := make([]byte, 2_000_000)
	_, err := rand.Read(noise)
	require.NoError(t, err)
	zeros := make([]byte, len(noise))
	for _, value := range append([][]byte{zeros, noise}, bytes.SplitAfter([]byte("0123456789"), nil)...) { // one batch each
		require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Value: value}).FirstErr())
	}
	k.Load(t, other, 0, 1000)
	m := mirrorWithin(t, k, topic+","+other)
	m.Start()
	m.API().AwaitCaughtUp(other)
	e := m.API().AwaitEvent("partition_halted", topic)
	require.EqualValues(t, 1, e.FirstOffset)
	require.Contains(t, e.Reason, "MESSAGE_TOO_LARGE")
	awaitCondition(t, m, status.RecordTooLarge, "bulky-0")
	m.Stop()
	k.RequireCopy(t, k, other, other+".copy", 1000)
	copied := kafkatest.Records(t, k.Bootstrap(), topic+".copy")[0]
	require.Len(t, copied, 1)
	require.True(t, bytes.Equal(zeros, copied[0].Value))
}
