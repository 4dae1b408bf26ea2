package groupsync

import (
	"testing"
	"time"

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
	r.topic.Shared = route.CopyOnlyShared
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

func TestGroupThatAlsoReadsASharedTopicLimitsTheReadiness(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.more["clicks"] = Topic{Target: "clicks", Partitions: 1, Shared: route.CopyOnlyShared, CopyOnly: true}
	r.source.commit("billing", route.Partition{Topic: "clicks"}, 3)
	r.expect(50, SharedPartition)
	require.Equal(t, []status.Code{status.GroupReadsOtherTopics}, r.codes())

	g, _ := r.round().Group("billing")
	part, moves := g.In(allTopics)
	require.True(t, moves)
	require.Equal(t, []string{"orders"}, part.Topics)
	require.Empty(t, part.Risks())
}

func TestOnlyTheUnmergedPartitionsOfATopicAreSynced(t *testing.T) {
	t.Parallel()
	r := rigBetween(t, newFakeCluster("a", 3), newFakeCluster("b", 2))
	r.topic.Modulo = true // CopyOnly is false until a worker has reported a merged partition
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
	require.Zero(t, r.count(events.GroupSyncFailed))
	require.Empty(t, r.codes())

	stored := r.checkpoints[orders(2)]
	delete(r.checkpoints, orders(2)) // the worker may write before it stores the first checkpoint
	require.Equal(t, []Problem{SharedPartition, "", NotMirroring}, problems())
	r.checkpoints[orders(2)] = stored

	r.target.topics = newFakeCluster("b", 3).topics // the worker has not moved partition 2 to the new partition yet
	require.Equal(t, []Problem{SharedPartition, "", SharedPartition}, problems())
	r.startedAt(2, 200, 0) // the group has not read the records that partition 2 has left in target partition 0
	require.Equal(t, []Problem{"", "", RecordsNotMirrored}, problems())
}

// declare adds an entry to the lineage record of a route, which copies the topic orders from a cluster.
func (c *fakeCluster) declare(name, clusterID string) {
	record, _ := lineage.Parse(c.offsets[lineage.Group(name)][orders(0)].Metadata)
	hop := lineage.Hop{Route: name, Cluster: clusterID, Topic: "orders", Renewed: time.Now().UnixMilli()}
	text, _ := lineage.Format(append(record.Hops, hop), lineage.MaxBytes)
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

func TestRouteWithTwoSourceClustersIsSyncedOnlyIfOneHasReplacedTheOther(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.declare("dr", "a")
	r.target.declare("dr", "c") // two deployments can have the same route name
	r.expect(route.NoOffset, SharedPartition)

	record := r.target.offsets[lineage.Group("dr")]
	failedBack := []lineage.Promotion{{Cluster: "c", Topic: "orders", Ended: true}}
	record[orders(0)] = groups.Committed{Metadata: lineage.WithPromoted(record[orders(0)].Metadata, failedBack)}
	r.expect(50, Exact)
}

func TestOtherRecordsAreNotSkippedWhileTheLineageIsUnknown(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.target.declare("second", "c")
	r.target.lineageErr = errDown
	r.mirrored(0, 100, 30, 100) // the target offsets 0 to 29 have other records
	r.expect(route.NoOffset, TargetUnavailable)

	r.mirrored(0, 100, 0, 100)
	r.expect(50, Exact)
}
