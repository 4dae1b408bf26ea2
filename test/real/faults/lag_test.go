package faults_test

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// firstBatchRecords returns the record count in the header of the first batch of a one-partition topic. The log cleaner
// can leave a batch with no records.
func firstBatchRecords(t *testing.T, cl *kgo.Client, topic string) int {
	t.Helper()
	topics, err := kadm.NewClient(cl).ListTopics(t.Context(), topic)
	require.NoError(t, err)
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.MaxWaitMillis = 1<<20, 100
	of := kmsg.NewFetchRequestTopic()
	of.Topic, of.TopicID = topic, topics[topic].ID
	part := kmsg.NewFetchRequestTopicPartition()
	part.PartitionMaxBytes = 1 << 20
	of.Partitions = append(of.Partitions, part)
	req.Topics = append(req.Topics, of)
	resp, err := req.RequestWith(t.Context(), cl)
	require.NoError(t, err)
	raw := resp.Topics[0].Partitions[0].RecordBatches
	require.Greater(t, len(raw), 60)
	return int(binary.BigEndian.Uint32(raw[57:])) // the record count in a v2 batch header (KIP-98)
}

// abort produces one record in a transaction and aborts the transaction.
func abort(t *testing.T, cl *kgo.Client, topic string) {
	t.Helper()
	require.NoError(t, cl.BeginTransaction())
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("aborted"), Value: []byte("x")}).FirstErr())
	require.NoError(t, cl.EndTransaction(t.Context(), kgo.TryAbort))
}

// TestC29LagIsZeroWhenNoVisibleRecordsRemain checks the lag when the end of the log is invisible to consumers. The log
// ends with a transaction marker, an aborted transaction, or batches that the log cleaner has emptied.
func TestC29LagIsZeroWhenNoVisibleRecordsRemain(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka4)
	const committed, aborted, emptied = "tail.committed", "tail.aborted", "tail.emptied"
	k.CreateTopic(t, committed, 1, nil)
	k.CreateTopic(t, aborted, 1, nil)
	k.CreateTopic(t, emptied, 1, map[string]string{
		"cleanup.policy": "compact", "segment.ms": "200", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "0",
	})
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: committed, Records: 1000, TxnRecords: 10})
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: aborted, Records: 100, TxnRecords: 10, AbortEvery: 10})
	cl := k.Client(t, kgo.DefaultProduceTopic(emptied))
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Key: []byte("k"), Value: []byte("v")}, &kgo.Record{Key: []byte("k")}).FirstErr())
	rolling := k.Client(t, kgo.TransactionalID("rolling"))
	testkit.AwaitTrue(t, func() bool {
		abort(t, rolling, emptied) // roll the segment, because the active segment is never compacted
		return firstBatchRecords(t, cl, emptied) == 0
	}, "the cleaner has not emptied the batch")
	k.AwaitMarkers(t, emptied)
	require.Zero(t, kafkatest.Compare(t, k.Bootstrap(), k.Bootstrap(), emptied, emptied).Records)

	topics := []string{committed, aborted, emptied}
	m := mirrorWithin(t, k, strings.Join(topics, ","))
	m.Start()
	for _, topic := range topics {
		m.API().AwaitCaughtUp(topic)
		end := k.RecordCount(t, topic)
		m.API().AwaitPartitions(topic, 1, func(p harness.Partition) bool {
			return p.State == "mirroring" && p.LagRecords == 0 && p.Position == end && p.Acked == end
		})
		require.Zero(t, m.API().Metric(`causeway_lag_records{partition="0",route="default",topic="`+topic+`"}`))
	}
	m.Stop()
	for topic, n := range map[string]int64{committed: 1000, aborted: 90, emptied: 0} {
		k.RequireCopy(t, k, topic, topic+".copy", n)
	}
}

// TestC31LagMatchesBrokerOffsets compares the reported lag with the offsets of the brokers, while a rate limit makes the
// mirror fall behind and after it has caught up. Source and target offsets are equal in this test.
func TestC31LagMatchesBrokerOffsets(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic, to = "measured", "measured.copy"
	const rate, backlog, valueBytes = 100, 20_000, 200 // a backlog takes longer to copy than testkit.Timeout
	k.CreateTopic(t, topic, 1, nil)
	m := mirrorWithin(t, k, topic)
	m.Configure(fmt.Sprintf("route: {limits: {records_per_second: %d}}\n", rate))
	m.Start()
	api := m.API()

	for round := range testkit.Size(2, 10) {
		kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{
			Topic: topic, First: round * backlog, Records: backlog, ValueBytes: valueBytes, Codec: "none", BatchBytes: 8 << 10,
		})
		k.AwaitGrowth(t, to)
		end := k.RecordCount(t, topic)
		copiedBefore := k.RecordCount(t, to)
		p := api.AwaitPartitions(topic, 1, func(p harness.Partition) bool {
			require.LessOrEqual(t, p.Acked, k.RecordCount(t, to))
			require.LessOrEqual(t, p.Acked+p.LagRecords, end)
			return p.Acked >= copiedBefore && p.Acked+p.LagRecords == end && p.LagSeconds > 0
		})[0]
		require.InEpsilon(t, p.LagRecords*valueBytes, p.LagBytes, 0.5)
		testkit.AwaitTrue(t, func() bool {
			lag := int64(api.Metric("causeway_lag_records{"))
			return lag <= end-copiedBefore && lag >= end-k.RecordCount(t, to) && api.Metric("causeway_lag_seconds{") > 0
		}, "the metrics do not show the lag")
	}
	m.Stop()
	m.Configure("route: {}\n")
	m.Start()
	api = m.API()
	api.AwaitCaughtUp(topic)

	// Records in an open transaction cannot be read yet, so they do not count as lag.
	cl := k.Client(t, kgo.TransactionalID(topic), kgo.TransactionTimeout(5*time.Minute), kgo.DefaultProduceTopic(topic))
	require.NoError(t, cl.BeginTransaction())
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Value: []byte("open")}).FirstErr())
	api.AwaitPartitions(topic, 1, func(p harness.Partition) bool {
		return p.HeldBackRecords == 1 && p.LagRecords == 0 && p.LagBytes == 0 && p.LagSeconds == 0
	})
	for _, unit := range []string{"records", "bytes", "seconds"} {
		testkit.AwaitTrue(t, func() bool { return api.Metric("causeway_lag_"+unit+"{") == 0 }, "the lag in %s is not 0", unit)
	}
	m.Stop()
	k.RequireCopy(t, k, topic, to, backlog)
}
