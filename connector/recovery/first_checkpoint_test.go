package recovery

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// Partition 1 starts after partition 0, and its log start offset is 1. The lane reports a loss if it starts before that.
func TestDeletedRecordsAreALossOnlyInAnAddedPartition(t *testing.T) {
	t.Parallel()
	for originalCount, want := range map[int32]route.Offset{1: 0, 2: 1} {
		f := newFixture(t, kfake.SeedTopics(2, "orders", "copy"))
		client := kfaketest.NewClient(t, f.broker, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for range 2 {
			require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: 1}).FirstErr())
		}
		deletion := kmsg.NewPtrDeleteRecordsRequest()
		deletion.Topics = []kmsg.DeleteRecordsRequestTopic{{
			Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: 1, Offset: 1}},
		}}
		_, err := deletion.RequestWith(t.Context(), client)
		require.NoError(t, err)
		meta, err := f.deps.Source.Metadata(t.Context(), "orders", "copy")
		require.NoError(t, err)

		start := func(partition, count int32) route.Offset {
			pair := &topics.Pair{
				Mapping: handler.Topic{Source: "orders", Target: "copy"},
				Source:  meta.Topics["orders"], Target: meta.Topics["copy"], Alignment: align(t, count, 2),
			}
			pair.Source.Partitions = slices.DeleteFunc(slices.Clone(pair.Source.Partitions),
				func(p wire.PartitionMetadata) bool { return p.Partition >= count })
			p := route.Partition{Topic: "orders", Partition: partition}
			result, err := f.Resolve(t.Context(), pair, []*Partition{{Source: p}})
			require.NoError(t, err)
			require.Empty(t, result.Failures)
			return result.Checkpoints[p].SourceOffset
		}
		start(0, originalCount)
		require.Equal(t, want, start(1, 2), "the copy began with %d partitions", originalCount)
	}
}

// A record that is appended between the two ListOffsets requests is newer than the start time, and must not be skipped.
func TestStartAtATimeSkipsNoRecordThatIsAppendedMeanwhile(t *testing.T) {
	t.Parallel()
	p, old := route.Partition{Topic: "t"}, route.Partition{Topic: "t", Partition: 1}
	const now = 1_700_000_000_000
	times := map[route.Partition][]int64{p: {1, 2, 3}, old: {1, now}}
	list := func(_ context.Context, parts map[route.Partition]int32, at int64, _ bool) (listed, error) {
		found := map[route.Partition]wire.ListedOffset{}
		for p := range parts {
			one := wire.ListedOffset{Offset: route.NoOffset}
			for i, written := range times[p] {
				if at >= 0 && written >= at {
					one.Offset = route.Offset(i)
					break
				}
			}
			if at == wire.AtEnd {
				one.Offset = route.Offset(len(times[p]))
			}
			found[p] = one
		}
		times[p] = append(times[p], now) // a record is appended after each response
		return found, nil
	}
	found, err := offsetsAt(t.Context(), list, map[route.Partition]int32{p: 0, old: 0}, now-1, true)
	require.NoError(t, err)
	require.Equal(t, route.Offset(3), found[p].Offset)
	require.Equal(t, route.Offset(1), found[old].Offset)

	end := len(times[old])
	found, err = offsetsAt(t.Context(), list, map[route.Partition]int32{old: 0}, now+1, true)
	require.NoError(t, err)
	require.Equal(t, route.Offset(end), found[old].Offset, "no record is that recent, so the end offset is used")
}

// A broker may omit the cluster ID. The stored cluster ID must then be kept, or a wrong bootstrap address would no
// longer be noticed.
func TestResponseWithoutAClusterIDKeepsTheStoredID(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, ids := range [][2]string{{"", "B"}, {"A", ""}, {"", ""}} {
		_, err := f.CheckClusters(t.Context(), ids[0], ids[1])
		require.NoError(t, err)
	}
	r, err := f.deps.Store.Route(t.Context())
	require.NoError(t, err)
	require.Equal(t, [2]string{"A", "B"}, [2]string{r.SourceCluster, r.TargetCluster})
	require.Equal(t, int64(2), r.Version, "the route is written only when an ID is new")
	for _, ids := range [][2]string{{"A", "C"}, {"C", "B"}} {
		_, err = f.CheckClusters(t.Context(), ids[0], ids[1])
		require.True(t, status.IsHalt(err), err)
	}
}

func TestStaleBatchDoesNotPassForACopyAfterARebuild(t *testing.T) {
	t.Parallel()
	start := func(f *fixture) offsets.Checkpoint {
		seed := f.store(func(c *offsets.Checkpoint) {
			*c = offsets.NotStarted(c.Partition)
			c.Mode.Seed = true
			c.ProducerEpoch = 3
		})
		result, err := f.Resolve(t.Context(), f.pair, []*Partition{{Source: seed.Partition}})
		require.NoError(t, err)
		require.Empty(t, result.Failures)
		return f.load()
	}

	first := start(newFixture(t))
	require.EqualValues(t, 3, first.ProducerEpoch)
	first.ProducerStart = first.ProducerStartAfter(first)
	require.True(t, first.HasProducer(first.ProducerID, 3))
	require.False(t, first.HasProducer(first.ProducerID, 2))

	written := newFixture(t)
	written.produce(3)
	require.NoError(t, written.broker.DeleteRecords("t", 0, 1))
	require.Equal(t, []offsets.ForeignRange{{To: 3, Inexact: true, Unproven: true}}, start(written).ForeignRanges(0))
}
