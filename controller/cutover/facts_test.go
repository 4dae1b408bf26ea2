package cutover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/topicstate"
)

func TestLaterWaveOmitsTheTopicsOfEarlierCutovers(t *testing.T) {
	t.Parallel()
	moved := func(kind Kind, id string, second int64) *topicstate.Promotion {
		record := &topicstate.Promotion{Kind: string(kind), Plan: id, At: time.Unix(second, 0)}
		record.Phase = topicstate.Promoted
		return record
	}
	promoted := map[string]*topicstate.Promotion{"bills": moved(Failover, "3", 3), "carts": moved(Failover, "3", 3)}
	require.Empty(t, laterWave(promoted), "one failover has moved all topics")

	promoted["orders"] = moved(Promote, "1", 1)
	promoted["users"] = moved(Failover, "2", 2)
	require.Equal(t, []string{"bills", "carts"}, laterWave(promoted))
}
