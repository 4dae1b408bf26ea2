package gateways

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// A broker lists a producer once for each generation in which that producer has written to its cluster.
func TestRepeatedSwitchesKeepOneSequenceForEachProducer(t *testing.T) {
	t.Parallel()
	partition := route.Partition{Topic: "orders"}
	observed := &observe.Observation{
		Topics:     map[string]observe.Topic{"orders": {Target: "orders"}},
		Partitions: []route.Partition{partition},
		Source:     &logscan.Snapshot{},
		Target:     &logscan.Snapshot{},
	}
	view := viewWith()
	var active, standby []wire.ActiveProducer // the producer state of the clusters
	var want []clientswitch.Sequence

	for generation := range int32(6) {
		// Each generation has a new producer. Both clusters issue the same IDs.
		issued := clientswitch.MapProducerID(int64(generation/2), generation)
		want = append(want, clientswitch.Sequence{ID: issued})
		for i := range want {
			want[i].Last = generation
			active = append(active, wire.ActiveProducer{
				ID:            clientswitch.MapProducerID(want[i].ID, generation),
				LastSequence:  generation,
				LastTimestamp: time.Now().UnixMilli(),
			})
		}

		view.Generation = generation
		view.SwitchedAt = time.Now()
		input := SwitchInput{Producers: map[route.Partition][]wire.ActiveProducer{partition: active}, Now: time.Now()}
		view.Switch = NextSwitch(view, observed, input)
		require.ElementsMatch(t, want, view.Switch.Topics["orders"].Sequences, "generation %d", generation)
		active, standby = standby, active
	}
}
