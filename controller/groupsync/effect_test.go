package groupsync

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

func (r *rig) billing(req Request) Group {
	r.t.Helper()
	result, err := r.SyncNow(r.t.Context(), req)
	require.NoError(r.t, err)
	g, _ := result.Group("billing")
	return g
}

func TestEffectOfMovingNow(t *testing.T) {
	t.Parallel()
	gaps := func(all ...offsets.Gap) func(*rig) { return func(r *rig) { r.withGaps(all...) } }
	activeAt := func(offset route.Offset) func(*rig) {
		return func(r *rig) {
			active := groups.Listed{ProtocolType: "consumer", State: "Stable"}
			r.source.listed["billing"], r.target.listed["billing"], r.target.offsets["billing"] = active, active, nil
			if offset >= 0 {
				r.target.commit("billing", orders(0), offset)
			}
		}
	}
	now := time.Now()
	for name, row := range map[string]struct {
		change func(*rig) // the group's offset 150 translates to 50
		offset route.Offset
		want   Effect
	}{
		"consumer tried on the target": {func(r *rig) { r.target.commit("billing", orders(0), 90) }, 90, Effect{Skips: 40}},
		"members behind":               {activeAt(10), 10, Effect{Repeats: 40}},
		"members ahead":                {activeAt(60), 60, Effect{Skips: 10}},
		"members without an offset":    {activeAt(-1), -1, UnknownEffect()},
		"rejected commit":              {func(r *rig) { r.target.commit("billing", orders(0), 5); r.target.commitErr = errDown }, 5, Effect{Repeats: 45}},
		"deleted on the target":        {func(r *rig) { r.target.topics["orders"].Logs[0].Start = 80 }, 80, Effect{Skips: 30}},
		"gaps on the source":           {gaps(offsets.Gap{From: 110, To: 120}, offsets.Gap{From: 140, To: 160}, offsets.Gap{From: 200, To: 205}), 50, Effect{Skips: 15}},
		"gap up to the log end":        {gaps(offsets.Gap{From: 200, To: route.NoOffset}), 50, Effect{Skips: 800}},
		"gap of a former topic":        {gaps(offsets.Gap{From: 200, To: 205, TopicID: route.TopicID{9}}), 50, Effect{}},
		"two gaps on the target":       {gaps(offsets.Gap{OnTarget: true, From: 30, To: 35}, offsets.Gap{OnTarget: true, From: 10, To: 20}), 10, Effect{Repeats: 25}},
		"accepted gaps":                {gaps(offsets.Gap{OnTarget: true, To: 20, Accepted: now}, offsets.Gap{From: 200, To: 205, Accepted: now}), 50, Effect{}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			row.change(r)
			g := r.billing(Request{})
			require.Equal(t, row.want.Skips, g.Skips)
			require.Equal(t, row.want.Repeats, g.Repeats)
			require.GreaterOrEqual(t, g.RepeatsAtMost, max(g.Repeats, 0))
			require.Equal(t, row.offset, r.target.offset("billing"))
			require.Equal(t, row.want == Effect{}, g.State == Exact)
			if name != "rejected commit" {
				require.Equal(t, row.want.Skips != 0, slices.Contains(r.codes(), status.GroupSkipsRecords))
			}
		})
	}
}

func TestGapOnSourceIsReportedWithoutSource(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.expect(50, Exact)
	r.restart()
	r.withGaps(offsets.Gap{From: 160, To: 180})
	row := r.billing(Request{WithoutSource: true}).Partitions[0]
	require.Equal(t, RecordsNotMirrored, row.Problem)
	require.EqualValues(t, 20, row.Skips)
}

func TestPartitionWithoutCommitGetsOffsetThatLosesNothing(t *testing.T) {
	t.Parallel()
	r := rigBetween(t, newFakeCluster("a", 3), newFakeCluster("b", 3))
	r.topic.Partitions = 2
	r.mirrored(0, 0, 0, 100)
	r.mirrored(1, 100, 0, 40)
	r.source.topics["orders"].Logs[1].Start = 100
	r.source.commit("billing", orders(0), 50)
	r.source.offsets["new"], r.source.assigned = nil, map[string][]string{"new": {"orders"}}
	g := r.billing(Request{})
	require.Equal(t, 2, g.ExactCount)
	require.Equal(t, route.NoOffset, g.Partitions[1].SourceOffset)
	for _, group := range []string{"billing", "new"} {
		require.Contains(t, r.target.offsets[group], orders(1))
		require.Zero(t, r.target.offsets[group][orders(1)].Offset)
	}

	r.mirrored(2, 0, 0, 10) // a partition is added, and then the source and the leader are lost
	r.topic.Partitions = 0
	r.restart()
	g = r.billing(Request{WithoutSource: true})
	require.Equal(t, 3, g.PartitionCount)
	require.Zero(t, g.Skips)
	require.Contains(t, r.target.offsets["billing"], orders(2))
}

func TestSummaryIncludesCopyOfTarget(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	copied := route.Partition{Topic: "b.orders"}
	hops, _ := lineage.Format([]lineage.Hop{{Route: "back", Cluster: "b", Topic: "orders"}}, lineage.MaxBytes)
	r.source.offsets[lineage.Group("back")] = groups.Offsets{copied: {Metadata: hops}}
	r.source.commit("billing", copied, 700)
	g := r.billing(Request{})
	part, reads := g.In(func(topic string) bool { return topic == "orders" })
	require.True(t, reads)
	require.Equal(t, Skipped, part.State)
	require.EqualValues(t, Unknown, part.Skips)
	require.Equal(t, []status.Code{status.GroupSkipsRecords, status.GroupRepeatsRecords}, r.codes())
}

func TestPromotedTopicIsRepairedOnRequest(t *testing.T) {
	t.Parallel()
	for _, ended := range []bool{false, true} {
		for _, sourceErr := range []error{nil, errDown} {
			r := newRig(t)
			r.source.commit("other", orders(0), 110)
			r.expect(50, Exact)
			r.withCutovers(Cutovers{Promoted: map[string]bool{"orders": true}, Ended: ended}, nil)
			r.target.commit("billing", orders(0), 90)
			r.source.commit("other", orders(0), 120)
			require.Empty(t, r.round().Groups)
			r.source.err = sourceErr
			r.billing(Request{Force: "billing", Topics: []string{"audit"}})
			require.EqualValues(t, 90, r.target.offset("billing"))
			known, err := r.LastKnown(t.Context(), "billing")
			require.NoError(t, err)
			require.Equal(t, groups.Offsets{orders(0): {Offset: 150}}, known)

			require.Len(t, r.billing(Request{Force: "billing"}).Partitions, 1)
			require.EqualValues(t, 50, r.target.offset("billing"))
			require.EqualValues(t, 10, r.target.offset("other"))
			if ended {
				require.Empty(t, r.codes())
			}
			r.billing(Request{Topics: []string{"orders"}})
			require.Equal(t, sourceErr == nil, r.target.offset("other") == 20)
		}
	}
}

func TestHangingSourceDoesNotDelayRoundWithoutSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.source.commit("billing", orders(0), 250)
		r.expect(100, Earlier)
		r.source.hangs = true
		r.mirrored(0, 100, 0, 200)
		for range 2 { // one round hangs, and another one waits for it
			go func() { _, _ = r.SyncNow(t.Context(), Request{}) }()
		}
		synctest.Wait()
		start := time.Now()
		require.EqualValues(t, 150, r.billing(Request{WithoutSource: true}).Partitions[0].TargetOffset)
		require.Zero(t, time.Since(start))
		r.source.hangs = false
		r.expect(150, Exact)
	})
}

// BenchmarkRound measures a round without the network, in which 100 groups have moved in each of 1,000 partitions.
func BenchmarkRound(b *testing.B) {
	r := rigBetween(b, newFakeCluster("a", 1000), newFakeCluster("b", 1000))
	for n := range int32(1000) {
		r.mirrored(n, 0, 0, 1000)
	}
	for i := route.Offset(0); b.Loop(); i++ {
		b.StopTimer()
		for n := range int32(100_000) {
			r.source.commit(strconv.Itoa(int(n/1000)), orders(n%1000), i%1000)
		}
		b.StartTimer()
		r.round()
	}
}
