package groupsync

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func allTopics(string) bool { return true }

func TestSharedTopicIsNotSyncedAndRaisesNoAlarm(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.topic.Shared = "the topic is shared"
	r.topic.CopyOnly = true
	r.expect(route.NoOffset, SharedPartition)
	_, err := r.SyncNow(t.Context(), Request{Force: "billing"})
	require.NoError(t, err)

	r.target.commit("billing", orders(0), 7)
	r.target.join("orders")
	r.expect(7, SharedPartition)
	require.Zero(t, r.target.commits+r.target.syncRecords)
	require.Zero(t, r.count(events.GroupSyncFailed))
	require.Empty(t, r.codes())
	g, _ := r.round().Group("billing")
	_, moves := g.In(allTopics)
	require.False(t, moves)
}

func TestGroupThatAlsoReadsASharedTopicIsNotReady(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.more["clicks"] = Topic{Target: "clicks", Partitions: 1, Shared: "the topic is shared", CopyOnly: true}
	r.source.commit("billing", route.Partition{Topic: "clicks"}, 3)
	r.expect(50, SharedPartition)
	require.Equal(t, []status.Code{status.GroupNotSynced}, r.codes())

	g, _ := r.round().Group("billing")
	part, moves := g.In(func(topic string) bool { return topic == "orders" })
	require.True(t, moves)
	require.Equal(t, UnknownEffect(), part.Effect)
}

func TestOnlyTheUnmergedPartitionsOfATopicAreSynced(t *testing.T) {
	t.Parallel()
	r := rigBetween(t, newFakeCluster("a", 3), newFakeCluster("b", 2))
	r.topic.CopyOnly = true
	for n := range int32(3) {
		r.mirrored(n, 100, 0, 100)
		r.source.commit("billing", orders(n), 150)
	}
	problems := func() (all []Problem) {
		g, _ := r.round().Group("billing")
		for _, row := range g.Partitions {
			all = append(all, row.Problem)
		}
		return all
	}
	require.Equal(t, []Problem{SharedPartition, "", SharedPartition}, problems())
	require.Equal(t, groups.Offsets{orders(1): {Offset: 50}}, r.target.offsets["billing"])

	r.target.topics = newFakeCluster("b", 3).topics // the worker has not moved partition 2 to the new partition yet
	require.Equal(t, []Problem{SharedPartition, "", SharedPartition}, problems())
	r.startedAt(2, 200, 0) // the group has not read the records that partition 2 has left in target partition 0
	require.Equal(t, []Problem{"", "", RecordsNotMirrored}, problems())
}

// declare stores the lineage record of a route that copies the topic orders from a cluster.
func (c *fakeCluster) declare(name, clusterID string) {
	text, _ := lineage.Format([]lineage.Hop{{Route: name, Cluster: clusterID, Topic: "orders"}}, lineage.MaxBytes)
	c.offsets[lineage.Group(name)] = groups.Offsets{orders(0): {Metadata: text}}
}

func TestUndeclaredSecondRouteStopsTheSync(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.declare("first", "a")
	r.target.declare("renamed", "a")
	r.expect(50, Exact)

	r.target.declare("second", "c")
	r.source.commit("billing", orders(0), 160)
	r.expect(50, SharedPartition)
	require.Equal(t, []status.Code{status.GroupNotSynced}, r.codes())

	delete(r.target.offsets, lineage.Group("second"))
	r.expect(60, Exact)
}
