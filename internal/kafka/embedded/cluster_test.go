package embedded

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func TestEmbeddedClusterDescribesIdempotentProducers(t *testing.T) {
	t.Parallel()
	c, err := NewCluster(t.Context(), kfake.NumBrokers(3), kfake.SeedTopics(1, "orders"))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.DefaultProduceTopic("orders"))
	require.NoError(t, err)
	t.Cleanup(producer.Close)
	request := kmsg.NewPtrDescribeProducersRequest()
	request.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "orders", Partitions: []int32{0}}}
	for _, lastSequence := range []int32{1, 3} { // the second request scans only the new batches
		require.NoError(t, producer.ProduceSync(t.Context(), kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr())
		response, err := request.RequestWith(t.Context(), producer)
		require.NoError(t, err)
		partition := response.Topics[0].Partitions[0]
		require.Zero(t, partition.ErrorCode)
		require.Len(t, partition.ActiveProducers, 1)
		require.Equal(t, lastSequence, partition.ActiveProducers[0].LastSequence)
	}
}
