package copyscan

import (
	"context"
	"hash/crc32"
	"slices"
	"testing"
	"time"
	"unicode"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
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
	return connect(t, fake)
}

func connect(t *testing.T, fake *kfake.Cluster) *boundary.Cluster {
	t.Helper()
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
	result := Result{Standby: orders(), Active: orders(), Mirrored: NewMirrored(&identical, 2, 10, 10)}
	ranges := rangeBuilder{result: &result}
	ranges.add(0, 9) // an application has produced the record again
	ranges.add(1, logscan.NoCopyNeeded)
	ranges.add(2, logscan.NoCopyNeeded)
	ranges.add(3, 3)
	require.Equal(t, []UniqueRange{{Topic: "orders", From: 1, To: 2, Records: 1, Code: status.OnlyCopy, NextLeaderEpoch: 1}}, result.Unique)
	require.EqualValues(t, 1, result.Compacted)

	require.True(t, result.StillValid(logsOf(0, 0, 0), logsOf(0, 2, 10)))
	require.False(t, result.StillValid(logsOf(0, 0, 0), logsOf(0, 3, 10)), "retention has run while the scan was queued")
}

// clusterWith returns a cluster whose topic orders has a record for each letter. A capital letter stands for the same
// value with the timestamp type LogAppendTime.
func clusterWith(t *testing.T, letters string) *boundary.Cluster {
	t.Helper()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	client := kfaketest.NewClient(t, fake, kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(0))
	var batches [][]byte
	for offset, letter := range letters {
		require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{}).FirstErr()) // for the log end offset

		record := kmsg.Record{Length: 7, Value: []byte{byte(unicode.ToLower(letter))}}
		one := kmsg.RecordBatch{FirstOffset: int64(offset), Magic: 2, ProducerID: -1, NumRecords: 1, Records: record.AppendTo(nil)}
		if unicode.IsUpper(letter) {
			one.Attributes = 8
			one.MaxTimestamp = 1000
		}
		const afterLength, afterCRC = 12, 21
		raw := one.AppendTo(nil)
		one.Length = int32(len(raw) - afterLength)
		one.CRC = int32(crc32.Checksum(raw[afterCRC:], crc32.MakeTable(crc32.Castagnoli)))
		batches = append(batches, one.AppendTo(nil))
	}

	// kfake ignores message.timestamp.type.
	fake.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		fetch, ok := req.(*kmsg.FetchRequest)
		if !ok || len(fetch.Topics) == 0 {
			return nil, nil, false
		}
		asked := fetch.Topics[0]
		partition := kmsg.NewFetchResponseTopicPartition()
		partition.HighWatermark = int64(len(batches))
		partition.LastStableOffset = partition.HighWatermark
		partition.RecordBatches = slices.Concat(batches[asked.Partitions[0].FetchOffset:]...)
		topic := kmsg.FetchResponseTopic{Topic: asked.Topic, TopicID: asked.TopicID, Partitions: []kmsg.FetchResponseTopicPartition{partition}}
		return &kmsg.FetchResponse{Version: fetch.Version, Topics: []kmsg.FetchResponseTopic{topic}}, nil, true
	})
	return connect(t, fake)
}

func TestOriginalOfACopyWithANewTimestampIsNotTakenForCompacted(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		active    string
		activeEnd route.Offset
		compacted int64
	}{
		"foreign records precede the copy":          {"axxBc", 5, 0},
		"an application has repeated another value": {"aBxc", 3, 0},
		"an application has repeated this value":    {"axcB", 3, 1},
	} {
		ctx, end := context.WithCancel(t.Context())
		s := NewScanner(ctx, clusterWith(t, "abc"), clusterWith(t, test.active))
		afterFirst := offsets.Checkpoint{SourceOffset: 1, TargetOffset: 1, Sequence: 1}
		input := Input{Standby: orders(), Active: orders(), Mirrored: NewMirrored(&afterFirst, 0, test.activeEnd, 3)}
		results, err := s.Poll(ctx, ForDryRun, []Input{input})
		end()
		s.Wait()

		require.NoError(t, err, name)
		require.NoError(t, results[0].Err, name)
		require.Equal(t, test.compacted, results[0].Compacted, name)
		require.Len(t, results[0].Unique, int(1-test.compacted), name)
	}
}

func logsOf(id byte, start, end route.Offset) *logscan.Snapshot {
	return &logscan.Snapshot{
		Topics:  map[string]wire.TopicMetadata{"orders": {ID: route.TopicID{id}}},
		Offsets: map[route.Partition]wire.LogOffsets{orders(): {LogOffsets: route.LogOffsets{Start: start, End: end}}},
	}
}

func TestScanResultIsVoidAfterAnElection(t *testing.T) {
	t.Parallel()
	r := Result{Standby: orders(), Active: orders(), standbyEnd: 5}
	before := logsOf(0, 0, 5)
	elected := logsOf(0, 0, 5)
	elected.Topics["orders"] = wire.TopicMetadata{Partitions: []wire.PartitionMetadata{{LeaderEpoch: 1}}}
	require.True(t, r.StillValid(before, before))
	require.False(t, r.StillValid(elected, before))
	require.False(t, r.StillValid(before, elected))
}

func TestScanResultIsVoidIfALogHasChanged(t *testing.T) {
	t.Parallel()
	r := Result{
		Standby: orders(), Active: orders(),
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

func TestViewersHaveOneScanThatNoOperatorWaitsFor(t *testing.T) {
	t.Parallel()
	ctx, end := context.WithCancel(t.Context())
	s := NewScanner(ctx, newCluster(t, 5, 1), newCluster(t, 3, 1))
	defer s.Wait()
	defer end()
	s.viewerSlot <- struct{}{} // the scans of viewers take long
	defer func() { <-s.viewerSlot }()

	cancelable, cancel := context.WithCancel(ctx)
	cancel()
	var inputs []Input
	for range 2 * concurrentScans {
		inputs = append(inputs, Input{Standby: orders(), Active: orders()})
		_, err := s.Poll(cancelable, ForViewer, inputs)
		require.True(t, plan.IsProgress(err))
	}
	require.Len(t, s.scans, 1)

	results, err := s.Poll(ctx, ForDeletion, inputs[:1])
	require.NoError(t, err)
	require.Len(t, results[0].Unique, 1)
}
