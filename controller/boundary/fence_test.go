package boundary

import (
	"encoding/binary"
	"hash/crc32"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// testLogs is a cluster with one broker, to which a test writes batches with any producer fields.
type testLogs struct {
	*Cluster

	t    *testing.T
	fake *kfake.Cluster
}

func connectLogs(t *testing.T, bootstrap []string) *testLogs {
	t.Helper()
	client, err := wire.NewClient(cluster.Config{Name: "c", Bootstrap: bootstrap}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return &testLogs{Cluster: &Cluster{Client: client, ReadCommitted: true}, t: t}
}

func embeddedLogs(t *testing.T, partitions int32) *testLogs {
	t.Helper()
	fake, err := embedded.NewCluster(t.Context(), kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(fake.Close)
	require.NoError(t, fake.CreateTopic("t", partitions, map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "-1"}))
	l := connectLogs(t, fake.ListenAddrs())
	l.fake = fake
	return l
}

func numbered(n int) route.Partition { return route.Partition{Topic: "t", Partition: int32(n)} }

// testRecord has a value and a timestamp that follow from its number. With a negative key, it is a filler.
type testRecord struct{ key, number int }

func (l *testLogs) send(p route.Partition, by batch.Producer, records ...testRecord) error {
	const epoch = 1_700_000_000_000
	b := kmsg.RecordBatch{
		Magic: 2, LastOffsetDelta: int32(len(records) - 1), NumRecords: int32(len(records)), FirstTimestamp: epoch,
		ProducerID: by.ID, ProducerEpoch: by.Epoch, FirstSequence: by.Sequence,
	}
	for i, one := range records {
		r := kmsg.Record{
			OffsetDelta: int32(i), TimestampDelta64: int64(one.number), Key: []byte(strconv.Itoa(one.key)), Value: []byte(strconv.Itoa(one.number)),
		}
		if one.key < 0 {
			r.Key, r.Value = []byte(logscan.FillerKey), nil
		}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records, b.MaxTimestamp = r.AppendTo(b.Records), max(b.MaxTimestamp, epoch+int64(one.number))
	}
	b.Length = int32(batch.HeaderSize - 12 + len(b.Records))
	raw := b.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	leaders, _, err := l.Client.FindLeaders(l.t.Context(), []route.Partition{p})
	require.NoError(l.t, err)
	return l.Client.Write(l.t.Context(), leaders[p], p, raw)
}

// mark appends a marker as a worker does that fills a hole.
func (l *testLogs) mark(p route.Partition, id int64) error {
	leaders, _, err := l.Client.FindLeaders(l.t.Context(), []route.Partition{p})
	require.NoError(l.t, err)
	return l.Client.WriteMarkers(l.t.Context(), leaders[p], []wire.Marker{{Partition: p, ProducerID: offsets.MarkerID(id), CoordinatorEpoch: 5}})[p]
}

func (l *testLogs) end(p route.Partition) route.Offset {
	log, err := l.Open(l.t.Context(), p, false)
	require.NoError(l.t, err)
	return log.End
}

// ownedStore returns a store in which worker w1 has started n partitions with a producer ID, and their target partitions.
func ownedStore(t *testing.T, n int, id int64) (offsets.Store, map[route.Partition]route.Partition) {
	t.Helper()
	store, err := storetest.OpenDir(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	parts := map[route.Partition]route.Partition{}
	var requests []offsets.BeginRequest
	for i := range n {
		parts[numbered(i)] = numbered(i)
		owner := offsets.Owner{Worker: "w1", Run: "1", ProducerID: id, Partition: int32(i)}
		requests = append(requests, offsets.BeginRequest{Next: offsets.Checkpoint{Partition: numbered(i), ProducerID: id, Owners: offsets.Owners{}.With(owner)}})
	}
	require.NoError(t, store.BeginAll(t.Context(), requests))
	return store, parts
}

func checkFence(t *testing.T, l *testLogs) {
	t.Helper()
	require.NoError(t, l.Client.CheckMarkers(t.Context()))
	id, _, err := l.Client.InitProducerID(t.Context())
	require.NoError(t, err)
	store, parts := ownedStore(t, 3, id)
	running := numbered(0)
	unwritten := numbered(1)
	stopped := numbered(2)
	unstarted := numbered(3)
	parts[unstarted] = unstarted
	require.NoError(t, l.send(running, batch.Producer{ID: id}, testRecord{}))
	require.NoError(t, store.Save(t.Context(), []offsets.Checkpoint{{Partition: stopped, ProducerID: id, Writer: "w1", Run: "1", Stopped: true}}))
	before, err := store.Load(t.Context(), []route.Partition{running})
	require.NoError(t, err)

	for range 2 {
		results := Fence(t.Context(), store, l.Cluster, parts)
		for p := range parts {
			require.NoError(t, results[p].Err)
			require.Empty(t, results[p].Unfenced)
			require.True(t, results[p].Checkpoint.Sealed)
		}
		require.Equal(t, []route.Offset{2, 1, 0, 0}, []route.Offset{l.end(running), l.end(unwritten), l.end(stopped), l.end(unstarted)})
		// The next call finds the state of a leader that has crashed directly after it wrote the marker.
		require.NoError(t, store.Begin(t.Context(), new(results[running].Checkpoint), before[running].Seal()))
	}
	require.ErrorIs(t, l.send(running, batch.Producer{ID: id, Sequence: 1}, testRecord{}), kerr.InvalidProducerEpoch)
	require.ErrorIs(t, l.send(unwritten, batch.Producer{ID: id}, testRecord{}), kerr.InvalidProducerEpoch)
	require.NoError(t, l.send(stopped, batch.Producer{ID: id}, testRecord{}), "a marker applies only to its partition")

	l.Filled = true
	require.NoError(t, l.mark(running, id))
	require.NoError(t, Fence(t.Context(), store, l.Cluster, parts)[running].Err)
	require.EqualValues(t, 4, l.end(running), "only the fence for the markers was missing")
	if l.fake == nil { // kfake accepts every marker
		require.ErrorIs(t, l.mark(running, id), kerr.InvalidProducerEpoch)
	}
}

func TestFenceRejectsOnlyUnconfirmedOwners(t *testing.T) {
	t.Parallel()
	checkFence(t, embeddedLogs(t, 4))
}

func TestFenceOnRealBrokers(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	for _, version := range []string{kafkatest.Kafka3, kafkatest.Kafka4} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			if version == kafkatest.Kafka3 {
				testkit.LongOnly(t)
			}
			kc := kafkatest.Start(t, kafkatest.Options{Version: version, Heap: "384m"})
			kc.CreateTopic(t, "t", 4, map[string]string{"retention.ms": "-1"})
			checkFence(t, connectLogs(t, kc.Bootstrap()))
		})
	}
}

func TestFenceReportsEachPartitionOnItsOwn(t *testing.T) {
	t.Parallel()
	l := embeddedLogs(t, 3)
	store, parts := ownedStore(t, 3, 7)
	for n, err := range []*kerr.Error{kerr.NotEnoughReplicas, kerr.ClusterAuthorizationFailed} {
		l.fake.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.WriteTxnMarkers}, Topic: "t", Partitions: []int32{int32(n)}, Err: err})
	}
	results := Fence(t.Context(), store, l.Cluster, parts)
	require.ErrorIs(t, results[numbered(0)].Err, kerr.NotEnoughReplicas)
	require.NoError(t, results[numbered(1)].Err)
	require.Equal(t, []string{"w1"}, results[numbered(1)].Unfenced)
	require.Equal(t, Fenced{Checkpoint: results[numbered(2)].Checkpoint}, results[numbered(2)])

	for p, r := range Fence(t.Context(), store, l.Cluster, parts) {
		require.Equal(t, Fenced{Checkpoint: r.Checkpoint}, r)
		require.EqualValues(t, 1, l.end(p))
	}
	store, parts = ownedStore(t, 1, -1)
	require.Equal(t, []string{"w1"}, Fence(t.Context(), store, l.Cluster, parts)[numbered(0)].Unfenced, "no producer ID")
}

func TestFenceBatchesItsRequests(t *testing.T) {
	t.Parallel()
	const n = 1000
	l := embeddedLogs(t, n)
	store, parts := ownedStore(t, n, 7)
	requests := l.fake.Fault(kfake.Fault{Observe: true, Count: -1})
	start := time.Now()
	var cut []CutPartition
	for p, r := range Fence(t.Context(), store, l.Cluster, parts) {
		require.NoError(t, r.Err)
		cut = append(cut, CutPartition{Checkpoint: r.Checkpoint, Target: p})
	}
	require.Less(t, requests.Hits(), 20)
	fenceTime := time.Since(start)
	endings, failed := FindEndings(t.Context(), l.Cluster, cut)
	require.Empty(t, failed)
	require.Equal(t, Ending{Next: 1}, endings[numbered(n-1)])
	t.Log("fence: ", fenceTime, ", with the endings: ", time.Since(start))
}
