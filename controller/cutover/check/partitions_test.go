package check

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

func TestPartitionCountsAreThoseAfterTheMirrorHasAddedPartitions(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		source, target int32
		adds, differ   bool
	}{
		"equal":           {source: 3, target: 3},
		"larger target":   {source: 3, target: 6, adds: true, differ: true},
		"smaller target":  {source: 6, target: 4, differ: true},
		"about to grow":   {source: 6, target: 4, adds: true},
		"about to create": {source: 6},
	} {
		observed := &observe.Observation{
			Topics: map[string]observe.Topic{"orders": {Target: "all", Partitions: test.source}},
			Source: &logscan.Snapshot{Err: observe.ErrNotRead},
			Target: &logscan.Snapshot{
				Topics: map[string]wire.TopicMetadata{"all": {Partitions: make([]wire.PartitionMetadata, test.target)}},
			},
			AddsPartitions: test.adds,
		}
		require.Equal(t, test.differ, len(SamePartitions(observed)) > 0, name)
	}
}
