package wire

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLikelyReplicasIgnoreReassignmentsAndRestarts(t *testing.T) {
	t.Parallel()
	live := map[int32]Broker{1: {}, 2: {}, 3: {}, 4: {}, 5: {}, 6: {}}
	ids := []int32{1, 2, 3, 4, 5, 6}
	partition := func(replicas, inSync int) PartitionMetadata {
		return PartitionMetadata{Replicas: ids[:replicas], ISR: ids[:inSync]}
	}

	for name, test := range map[string]struct {
		partitions []PartitionMetadata
		want       int
	}{
		"no partitions":         {nil, 0},
		"five replicas":         {[]PartitionMetadata{partition(5, 4), partition(5, 5)}, 5},
		"one partition moves":   {[]PartitionMetadata{partition(4, 2), partition(2, 2)}, 2},
		"one replica moves":     {[]PartitionMetadata{partition(4, 3)}, 3},
		"all replicas move":     {[]PartitionMetadata{partition(6, 4)}, 3},
		"a follower catches up": {[]PartitionMetadata{partition(3, 2)}, 3},
	} {
		require.Equal(t, test.want, TopicMetadata{Partitions: test.partitions}.LikelyReplicas(live), name)
	}
}
