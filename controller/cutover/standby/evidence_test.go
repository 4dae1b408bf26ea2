package standby

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestDifferenceIsKeptUntilTheSourceIsReadAgain(t *testing.T) {
	t.Parallel()
	topics := map[string]observe.Topic{"orders": {Target: "orders", Partitions: 1}}
	cluster := func(partitions int) *logscan.Snapshot {
		return &logscan.Snapshot{Topics: map[string]wire.TopicMetadata{"orders": {Partitions: make([]wire.PartitionMetadata, partitions)}}}
	}
	observation := func(onSource int) *observe.Observation {
		return &observe.Observation{
			Topics: topics, Partitions: []route.Partition{{Topic: "orders"}}, Status: &status.Status{}, Promotions: &topicstate.Table{},
			Source: cluster(onSource), Target: cluster(1),
		}
	}
	outage := observation(2).WithoutSource()

	known := new(evidence).with(observation(2), topics, time.Unix(1, 0)).with(outage, topics, time.Unix(2, 0))
	require.True(t, known.earlier(outage).Has(status.PartitionCountsDiffer))
	require.Equal(t, time.Unix(1, 0), known.comparedUntil["orders"])
	require.Equal(t, time.Unix(2, 0), known.validUntil, "the target was read")

	require.Empty(t, known.with(observation(1), topics, time.Unix(3, 0)).earlier(outage))
}
