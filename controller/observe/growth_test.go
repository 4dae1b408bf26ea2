package observe

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

func TestRebuiltTopicDoesNotCountAsGrowing(t *testing.T) {
	orders := route.Partition{Topic: "orders"}
	var growth Growth
	grows := func(end route.Offset) bool {
		log := wire.LogOffsets{End: end}
		source := &logscan.Snapshot{Offsets: map[route.Partition]wire.LogOffsets{orders: log}}
		growing, _ := growth.Track(&Observation{Partitions: []route.Partition{orders}, Source: source}, time.Now(), time.Hour)
		return growing[orders]
	}

	require.False(t, grows(120))
	require.False(t, grows(0))
	require.True(t, grows(1))
}
