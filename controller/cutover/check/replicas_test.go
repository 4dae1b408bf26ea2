package check

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

func TestCopyWithFewerReplicasIsReported(t *testing.T) {
	t.Parallel()
	// Broker 0 is down.
	live := map[int32]wire.Broker{1: {}, 2: {}, 3: {}, 4: {}, 5: {}, 6: {}}
	inSync := func(ids ...int32) []wire.PartitionMetadata {
		return []wire.PartitionMetadata{{Replicas: ids, ISR: ids}}
	}
	moving := []wire.PartitionMetadata{{Replicas: []int32{4, 5, 6, 1, 2, 3}, ISR: []int32{1, 2, 3, 4}}}
	degraded := []wire.PartitionMetadata{{Replicas: []int32{0, 1, 2}, ISR: []int32{1, 2}}}

	for name, test := range map[string]struct {
		source, target []wire.PartitionMetadata
		configured     int
		fewer          bool
	}{
		"equal":                             {source: inSync(1), target: inSync(1)},
		"more":                              {source: inSync(1), target: inSync(1, 2, 3)},
		"fewer":                             {source: inSync(1, 2, 3), target: inSync(1, 2), fewer: true},
		"as configured":                     {source: inSync(1, 2, 3), target: inSync(1, 2), configured: 2},
		"fewer than configured":             {source: inSync(1, 2, 3), target: inSync(1), configured: 2, fewer: true},
		"the target's default is no number": {source: inSync(1, 2, 3), target: inSync(1), configured: -1, fewer: true},
		"a reassignment":                    {source: moving, target: inSync(1, 2, 3)},
		"fewer during a reassignment":       {source: moving, target: inSync(1, 2), fewer: true},
		"a source broker is down":           {source: degraded, target: inSync(1, 2), fewer: true},
		"a target broker is down":           {source: inSync(1, 2, 3), target: degraded},
		"no copy yet":                       {source: inSync(1, 2, 3)},
		"the source is lost":                {target: inSync(1)},
	} {
		observed := &observe.Observation{
			Topics: map[string]observe.Topic{"orders": {Target: "copy"}},
			Source: &logscan.Snapshot{Addresses: live, Topics: map[string]wire.TopicMetadata{"orders": {Partitions: test.source}}},
			Target: &logscan.Snapshot{Addresses: live, Topics: map[string]wire.TopicMetadata{"copy": {Partitions: test.target}}},

			IntendedReplicas: map[string]int{"orders": test.configured},
		}
		require.Equal(t, test.fewer, len(SameDurability(observed)) > 0, name)
	}
}
