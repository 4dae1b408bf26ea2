package connector_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func modulo(cfg *connector.Config, h *handler.Config) {
	cfg.AddPartitions = false
	h.PartitionMismatch = handler.Modulo
}

// Regression test: the source topic gains partitions, but the route may not add partitions to the target topic. Two
// source partitions then share a target partition, and no record may be lost. A Produce request must not contain two
// batches for that target partition, because the broker appends only one of them.
func TestSourceThatGrowsBeyondItsTargetLosesNothing(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic, each = "outgrown", 20_000
	k.CreateTopic(t, topic, 1, nil)
	k.CreateTopic(t, topic+"-copy", 1, nil)
	store := openDir(t, t.TempDir())
	c, _, stop := startAs(t, k.Bootstrap(), k.Bootstrap(), store, modulo)
	first, added := route.Partition{Topic: topic}, route.Partition{Topic: topic, Partition: 1}
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100})
	c.Assignment.Add(first)
	awaitCopied(t, c, first)

	admin := kadm.NewClient(k.Client(t))
	_, err := admin.CreatePartitions(t.Context(), 1, topic)
	require.NoError(t, err)
	cl := k.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(4096), kgo.ProducerLinger(0))
	value := make([]byte, 500)
	testkit.AwaitTrue(t, func() bool { // until the brokers know the new partition
		return cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: 1, Value: value}).FirstErr() == nil
	})
	c.Assignment.Add(added)
	for i := range 2 * each {
		cl.Produce(t.Context(), &kgo.Record{Topic: topic, Partition: int32(i % 2), Value: value}, nil)
	}
	require.NoError(t, cl.Flush(t.Context()))
	caughtUp(t, c, topic)
	stop()
	ends, err := admin.ListEndOffsets(t.Context(), topic, topic+"-copy")
	require.NoError(t, err)
	a, _ := ends.Lookup(topic, 0)
	b, _ := ends.Lookup(topic, 1)
	copied, _ := ends.Lookup(topic+"-copy", 0)
	require.EqualValues(t, 100+2*each+1, a.Offset+b.Offset)
	require.Equal(t, a.Offset+b.Offset, copied.Offset)
}

// Regression test: after partitions are added to the target topic, a source partition may map to a different target
// partition. It must not halt. The offset and sequence number in its checkpoint belong to the old target partition, so
// a mismatch with the new partition is not data loss.
func TestPartitionMovesAfterTargetPartitionsAreAdded(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(2, "orders"), kfake.SeedTopics(1, "orders-copy"))
	cl := kfaketest.NewClient(t, kc, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	both := parts("orders", 2)
	state := t.TempDir()
	run := func() (c *connector.Connector, eventLog *events.Log, stop func()) {
		store := openDir(t, state)
		return startAs(t, kc.ListenAddrs(), kc.ListenAddrs(), store, modulo)
	}
	write := func(n int) {
		for range n {
			for p := range int32(2) {
				produce(t, cl, &kgo.Record{Topic: "orders", Partition: p, Value: []byte("a")})
			}
		}
	}
	write(10)
	c, _, stop := run()
	c.Assignment.Add(both...)
	awaitCopied(t, c, both...)
	stop()
	admin := kadm.NewClient(cl)
	grown, err := admin.CreatePartitions(t.Context(), 1, "orders-copy")
	require.NoError(t, err)
	require.NoError(t, grown.Error())
	write(5)
	for i := range 2 { // only the first run moves the partition
		c, eventLog, stop := run()
		c.Assignment.Add(both...)
		awaitCopied(t, c, both...)
		if i == 0 {
			require.Equal(t, []events.Type{events.TargetChanged}, eventTypes(eventLog, both[1]))
		}
		require.Empty(t, eventTypes(eventLog, both[0]))
		stop()
		ends, err := admin.ListEndOffsets(t.Context(), "orders-copy")
		require.NoError(t, err)
		old, _ := ends.Lookup("orders-copy", 0)
		now, _ := ends.Lookup("orders-copy", 1)
		require.Equal(t, [2]int64{25, 5}, [2]int64{old.Offset, now.Offset})
	}
}
