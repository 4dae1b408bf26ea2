package groups

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestOnlyTheCoordinatorKnowsATransactionWithoutRecords(t *testing.T) {
	testkit.Integration(t)
	kafka := kafkatest.Shared(t, kafkatest.Kafka4)
	topic := kafkatest.Name(t, "orders")
	id := kafkatest.Name(t, "billing")
	kafka.CreateTopic(t, topic, 1, nil)
	c := newClient(t, kafka.Bootstrap())
	ctx := t.Context()
	openTransactions := func() []Transaction {
		open, err := c.OpenTransactions(ctx)
		require.NoError(t, err)
		return slices.DeleteFunc(open, func(txn Transaction) bool { return txn.TransactionalID != id })
	}
	producer := kafka.Client(t, kgo.MaxVersions(kversion.V3_5_0())) // later requests are for brokers, or for KIP-890
	empty := kafkatest.BeginEmptyTransaction(t, producer, id, topic)

	producers, failed := c.Producers(ctx, []string{topic})
	require.Empty(t, failed)
	require.Empty(t, producers)
	want := Transaction{
		TransactionalID: id,
		ProducerID:      empty.ProducerID,
		Epoch:           empty.Epoch,
		Ongoing:         true,
		Partitions:      []route.Partition{{Topic: topic}},
	}
	require.Equal(t, []Transaction{want}, openTransactions())
	require.NoError(t, c.CheckTransactionAccess(ctx, []string{id, id + "-unused"}))

	aborted, err := c.AbortTransactions(ctx, []int64{empty.ProducerID})
	require.NoError(t, err)
	require.Equal(t, []string{id}, aborted)
	testkit.AwaitTrue(t, func() bool { return len(openTransactions()) == 0 })
	topics, err := c.Topics(ctx, []string{topic})
	require.NoError(t, err)
	require.EqualValues(t, 1, topics[topic].Logs[0].End, "the abort marker is written before the transaction disappears")
}
