package kafkatest

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// EmptyTransaction is an open transaction that has a partition, but no record. A producer with transaction version 1
// leaves one if it stops between AddPartitionsToTxn and Produce.
type EmptyTransaction struct {
	ProducerID int64
	Epoch      int16

	ctx             context.Context //nolint:containedctx // the context of the test
	client          *kgo.Client
	transactionalID string
}

// BeginEmptyTransaction adds partition 0 of a topic to a new transaction.
func BeginEmptyTransaction(t testing.TB, client *kgo.Client, transactionalID, topic string) *EmptyTransaction {
	t.Helper()
	txn := &EmptyTransaction{ctx: t.Context(), client: client, transactionalID: transactionalID}
	testkit.Await(t, txn.initProducerID)
	require.NoError(t, txn.addPartition(topic))
	return txn
}

func (txn *EmptyTransaction) initProducerID() error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &txn.transactionalID
	req.TransactionTimeoutMillis = int32((10 * time.Minute).Milliseconds())
	resp, err := req.RequestWith(txn.ctx, txn.client)
	if err != nil {
		return err
	}
	txn.ProducerID = resp.ProducerID
	txn.Epoch = resp.ProducerEpoch
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (txn *EmptyTransaction) addPartition(topic string) error {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID = txn.transactionalID
	req.ProducerID = txn.ProducerID
	req.ProducerEpoch = txn.Epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	resp, err := req.RequestWith(txn.ctx, txn.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// Commit ends the transaction. The coordinator then writes a marker to the partition.
func (txn *EmptyTransaction) Commit() error {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID = txn.transactionalID
	req.ProducerID = txn.ProducerID
	req.ProducerEpoch = txn.Epoch
	req.Commit = true
	resp, err := req.RequestWith(txn.ctx, txn.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}
