package lineage

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// All clusters have the ID X. The topic t has come from cluster a, and the candidate copies it from b to the target.
func TestLoopsBetweenClustersWithOneID(t *testing.T) {
	t.Parallel()
	const none, confirmed, unconfirmed = "no loop", "confirmed", "unconfirmed"
	original := route.TopicID{'a'}
	other := route.TopicID{'c'}
	unknown := route.TopicID{}
	for name, row := range map[string]struct {
		origin, onTarget route.TopicID
		broker           string // of the target
		missing          bool
		want, withDrop   string
	}{
		"chain":                           {original, other, "c:9092", false, none, none},
		"chain to a new topic":            {original, unknown, "c:9092", true, none, none},
		"loop":                            {original, original, "a:9092", false, confirmed, none},
		"loop through another listener":   {original, original, "public:9093", false, confirmed, none},
		"loop to a recreated topic":       {original, other, "a:9092", false, unconfirmed, none},
		"loop to a deleted topic":         {original, unknown, "a:9092", true, unconfirmed, none},
		"loop without topic IDs":          {unknown, unknown, "a:9092", false, unconfirmed, none},
		"chain without topic IDs":         {unknown, unknown, "c:9092", true, unconfirmed, none},
		"chain to a topic that is denied": {original, unknown, "c:9092", false, unconfirmed, none},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for drop, want := range map[bool]string{false: row.want, true: row.withDrop} {
				first := hop("X", "b", "t", 1)
				first.SourceIdentity = SourceIdentity{TopicID: row.origin, Broker: checksum("a:9092")}
				first.Drop = drop
				c := candidate(hop("X", "c", "t", 2, first), ClusterTopic{"X", "t"})
				c.Drop = drop
				c.Target.Brokers = []string{"other:9092", row.broker}
				c.Target.Topics = map[string]route.TopicID{"t": row.onTarget}
				c.Target.Missing = map[string]bool{"t": row.missing}

				rejected := Detect(c)
				require.Equal(t, want != none, rejected != nil, "drop: %v", drop)
				if want == unconfirmed {
					require.ErrorContains(t, rejected, "share the cluster ID X")
				}
				if want == confirmed {
					require.False(t, rejected.Unconfirmed)
				}
			}
		})
	}
}
