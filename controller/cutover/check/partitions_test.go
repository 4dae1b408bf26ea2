package check

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

func TestPartitionCountsAreThoseAfterTheMirrorHasAddedPartitions(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		bills, orders, target int32 // both topics are copied to one target topic
		adds, merged          bool
		want                  []string
	}{
		"equal":           {orders: 3, target: 3},
		"larger target":   {orders: 3, target: 6, adds: true, want: []string{"orders"}},
		"modulo":          {orders: 6, target: 4, want: []string{"orders"}},
		"about to grow":   {orders: 6, target: 4, adds: true},
		"failed to grow":  {orders: 6, target: 4, adds: true, merged: true, want: []string{"orders"}},
		"about to create": {orders: 6},
		"equal fan-in":    {bills: 3, orders: 3, target: 3},
		"unequal fan-in":  {bills: 3, orders: 6, adds: true, want: []string{"bills"}},
	} {
		last := route.Partition{Topic: "orders", Partition: test.orders - 1}
		observed := &observe.Observation{
			Topics: map[string]observe.Topic{
				"bills":  {Target: "all", Partitions: test.bills},
				"orders": {Target: "all", Partitions: test.orders},
			},
			Partitions: []route.Partition{last},
			Source:     &logscan.Snapshot{Err: observe.ErrNotRead},
			Target: &logscan.Snapshot{
				Topics: map[string]wire.TopicMetadata{"all": {Partitions: make([]wire.PartitionMetadata, test.target)}},
			},
			AddsPartitions: test.adds,
		}
		if test.merged {
			observed.Checkpoints = map[route.Partition]*offsets.Checkpoint{last: {Mode: offsets.Mode{Renumbered: true, TargetPartition: 1}}}
		}
		var differing []string
		for _, item := range SamePartitions(observed) {
			differing = append(differing, item.Subject)
		}
		require.Equal(t, test.want, differing, name)
	}
}
