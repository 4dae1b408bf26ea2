package kafkatest

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// AwaitMarkers waits until a topic has no open transaction, and returns its last stable offsets. The coordinator
// responds to EndTxn before it writes the transaction markers. Until then, consumers cannot see the committed records.
func AwaitMarkers(ctx context.Context, client *kgo.Client, topic string) (stable kadm.ListedOffsets, err error) {
	admin := kadm.NewClient(client)
	err = kafkad.Poll(ctx, kafkad.ReadyWithin, func(ctx context.Context) error {
		ends, err := admin.ListEndOffsets(ctx, topic)
		if err := errors.Join(err, ends.Error()); err != nil {
			return fmt.Errorf("list the log end offsets of %s: %w", topic, err)
		}
		stable, err = admin.ListCommittedOffsets(ctx, topic)
		if err := errors.Join(err, stable.Error()); err != nil {
			return fmt.Errorf("list the last stable offsets of %s: %w", topic, err)
		}

		for partition, end := range ends[topic] {
			if offset := stable[topic][partition].Offset; offset < end.Offset {
				return fmt.Errorf("partition %s-%d has an open transaction at offset %d", topic, partition, offset)
			}
		}
		return nil
	})
	return stable, err
}

// AwaitMarkers is like the function AwaitMarkers, and fails the test on an error.
func (c *Cluster) AwaitMarkers(t testing.TB, topic string) {
	t.Helper()
	_, err := AwaitMarkers(t.Context(), c.Client(t), topic)
	require.NoError(t, err)
}

// AbortHangingTransactions aborts every transaction that is open in a topic, like `kafka-transactions.sh abort`
// (KIP-664). It bypasses the coordinator, so call it only after the coordinator has completed the transactions.
//
// The coordinator of Kafka 4.3.1 takes a partition without a leader for a deleted partition, and completes a transaction
// without writing the marker to it. This can happen when a killed broker restarts with a prepared transaction. Neither
// transaction.timeout.ms nor a new producer with the same transactional ID ends such a transaction.
func (c *Cluster) AbortHangingTransactions(t testing.TB, topic string) {
	t.Helper()
	admin := kadm.NewClient(c.Client(t))
	err := kafkad.Poll(t.Context(), kafkad.ReadyWithin, func(ctx context.Context) error {
		markers, err := abortMarkers(ctx, admin, topic)
		if err != nil || len(markers) == 0 {
			return err
		}

		// The next attempt shows whether the brokers have accepted the markers.
		t.Logf("aborting hanging transactions: %+v", markers)
		responses, err := admin.WriteTxnMarkers(ctx, markers...)
		return errors.Join(err, fmt.Errorf("transactions were still open; the abort returned %+v", responses))
	})
	if err != nil {
		t.Fatalf("abort the hanging transactions of topic %s: %v", topic, err)
	}
}

// abortMarkers returns an abort marker for each open transaction in each partition of a topic.
func abortMarkers(ctx context.Context, admin *kadm.Client, topic string) ([]kadm.TxnMarkers, error) {
	described, err := admin.DescribeProducers(ctx, kadm.TopicsSet{topic: nil})
	if err != nil {
		return nil, fmt.Errorf("describe producers: %w", err)
	}

	var markers []kadm.TxnMarkers
	for _, partition := range described.SortedPartitions() {
		if partition.Err != nil {
			return nil, fmt.Errorf("describe the producers of partition %d: %w", partition.Partition, partition.Err)
		}
		for _, producer := range partition.ActiveProducers {
			if producer.CurrentTxnStartOffset < 0 {
				continue
			}
			markers = append(markers, kadm.TxnMarkers{
				ProducerID:       producer.ProducerID,
				ProducerEpoch:    producer.ProducerEpoch,
				CoordinatorEpoch: producer.CoordinatorEpoch,
				Topics:           kadm.TopicsSet{topic: {partition.Partition: {}}},
			})
		}
	}
	return markers, nil
}
