package copyscan

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kfaketest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func orders() route.Partition { return route.Partition{Topic: "orders"} }

// newCluster returns a cluster whose topic orders has n records of a size in bytes.
func newCluster(t *testing.T, n, size int) *boundary.Cluster {
	t.Helper()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	producer := kfaketest.NewClient(t, fake, kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(0))
	for range n { // all records are equal, also between two clusters
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Value: make([]byte, size), Timestamp: time.UnixMilli(1)}).FirstErr())
	}
	client, err := wire.NewClient(cluster.Config{Name: "c", Bootstrap: fake.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return &boundary.Cluster{ReadCommitted: true, Client: client}
}

func TestScanContinuesAfterItsCallerHasGivenUp(t *testing.T) {
	t.Parallel()
	ctx, end := context.WithCancel(t.Context())
	s := NewScanner(ctx, newCluster(t, 5, 1), newCluster(t, 3, 1))
	defer s.Wait()
	defer end()
	inputs := []Input{{Standby: orders(), Active: orders()}}

	for range concurrentScans { // no scan can proceed
		s.slots <- struct{}{}
	}
	impatient, cancel := context.WithCancel(ctx)
	cancel()
	_, err := s.Poll(impatient, ForDryRun, inputs)
	require.True(t, plan.IsProgress(err))
	<-s.slots

	results, err := s.Poll(ctx, ForDryRun, inputs)
	require.NoError(t, err)
	require.Len(t, results[0].Unique, 1)
	require.Equal(t, route.Range{From: 0, To: 3}, results[0].Copies)
}

func TestDeletedRecordsAreNotTakenForCompacted(t *testing.T) {
	t.Parallel()
	identical := offsets.Checkpoint{SourceOffset: 10, TargetOffset: 10, Sequence: 10}
	result := Result{Input: Input{Standby: orders(), Active: orders(), Mirrored: NewMirrored(&identical, 2, 10)}}
	ranges := rangeBuilder{result: &result}
	ranges.add(0, 9) // an application has produced the record again
	ranges.add(1, logscan.NoCopyNeeded)
	ranges.add(2, logscan.NoCopyNeeded)
	ranges.add(3, 3)
	require.Equal(t, []UniqueRange{{Topic: "orders", From: 1, To: 2, Records: 1, Code: status.OnlyCopy}}, result.Unique)
	require.EqualValues(t, 1, result.Compacted)

	require.True(t, result.StillValid(logsOf(0, 0, 0), logsOf(0, 2, 10)))
	require.False(t, result.StillValid(logsOf(0, 0, 0), logsOf(0, 3, 10)), "retention has run while the scan was queued")
}

func logsOf(id byte, start, end route.Offset) *logscan.Snapshot {
	return &logscan.Snapshot{
		Topics:  map[string]wire.TopicMetadata{"orders": {ID: route.TopicID{id}}},
		Offsets: map[route.Partition]wire.LogOffsets{orders(): {LogOffsets: route.LogOffsets{Start: start, End: end}}},
	}
}

func TestScanResultIsVoidIfALogHasChanged(t *testing.T) {
	t.Parallel()
	r := Result{
		Input:     Input{Standby: orders(), Active: orders()},
		standbyID: route.TopicID{1}, activeID: route.TopicID{2}, standbyEnd: 5, Copies: route.Range{From: 10, To: 15},
	}
	require.True(t, r.StillValid(logsOf(1, 2, 5), logsOf(2, 10, 99)))
	require.False(t, r.StillValid(logsOf(1, 0, 6), logsOf(2, 10, 99)), "the source has grown")
	require.False(t, r.StillValid(logsOf(3, 0, 5), logsOf(2, 10, 99)), "the source topic was recreated")
	require.False(t, r.StillValid(logsOf(1, 0, 5), logsOf(2, 11, 99)), "retention has deleted a copy")
	require.False(t, r.StillValid(logsOf(1, 0, 5), logsOf(2, 10, 14)), "the target has lost a copy")
	require.False(t, r.StillValid(logsOf(1, 0, 5), logsOf(3, 10, 99)), "the target topic was recreated")
	require.False(t, r.StillValid(logsOf(1, 0, 5), &logscan.Snapshot{Err: kerr.RequestTimedOut}), "the target is unreachable")
}
