package groupsync

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// declare stores the lineage record of a route that copies the topic orders from another cluster.
func (c *fakeCluster) declare(name, clusterID string, topicID route.TopicID) {
	text, _ := lineage.Format([]lineage.Hop{{
		Route: name, Cluster: clusterID, Topic: "orders", Renewed: time.Now().UnixMilli(),
		Fingerprint: lineage.Fingerprint{TopicID: topicID, Broker: name},
	}}, lineage.MaxBytes)
	c.offsets[lineage.Group(name)] = groups.Offsets{orders(0): {Metadata: text}}
}

func TestRouteKeepsTheOffsetOfAnotherClusterWithTheSameID(t *testing.T) {
	t.Parallel()
	first := newRig(t)
	twin := newFakeCluster("c", 1)
	twin.id = first.source.id
	second := rigBetween(t, twin, first.target)
	second.mirrored(0, 0, 100, 100)
	second.source.commit("billing", orders(0), 30)
	first.target.declare("first", twin.id, first.source.topics["orders"].ID)
	first.target.declare("second", twin.id, twin.topics["orders"].ID)

	first.expect(50, Exact)
	second.expect(50, OtherRoute)
	first.expect(50, Exact)

	// Without a second source, the other topic ID is that of a deleted topic.
	delete(first.target.offsets, lineage.Group("first"))
	second.expect(130, Exact)
}

func TestChainOfClustersWithOneIDIsNoTwoWayMirror(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for topicID, twoWay := range map[route.TopicID]bool{r.target.topics["orders"].ID: true, {'z'}: false} {
		r.source.declare("upstream", r.target.id, topicID)
		listing, err := r.source.List(t.Context())
		require.NoError(t, err)
		records, err := fetchLineage(t.Context(), r.source, listing)
		require.NoError(t, err)

		standby := identify(t.Context(), r.target, r.target.id, records)
		finder := NewOverlapFinder(r.source, r.target, nil)
		require.Equal(t, twoWay, finder.isTwoWay(&Overlap{Copy: Copy{Active: "orders"}}, records, &standby))
	}
}
