package wire

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestUnorderedMetadataDoesNotSwapLeaderEpochs(t *testing.T) {
	t.Parallel()
	topic := offlineClient(DefaultConfig()).topicMetadata(&kmsg.MetadataResponseTopic{
		Topic: new("orders"),
		Partitions: []kmsg.MetadataResponseTopicPartition{
			{Partition: 2, LeaderEpoch: 0},
			{Partition: 0, LeaderEpoch: 7},
			{Partition: 1, LeaderEpoch: 3},
		},
	})

	require.Equal(t, []PartitionMetadata{
		{Partition: 0, LeaderEpoch: 7},
		{Partition: 1, LeaderEpoch: 3},
		{Partition: 2, LeaderEpoch: 0},
	}, topic.Partitions)
}
