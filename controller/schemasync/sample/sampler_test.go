package sample

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// fixture is a cluster on the simulated clock.
type fixture struct {
	t        *kfaketest.T
	cluster  *kfake.Cluster
	client   *wire.Client
	producer *kgo.Client
	fetches  atomic.Int64
}

func newFixture(t *kfaketest.T, opts ...kfake.Opt) *fixture {
	t.Helper()
	f := &fixture{t: t, cluster: kfaketest.NewCluster(t, opts...)}
	var err error
	f.client, err = wire.NewClient(cluster.Config{Name: "a", Bootstrap: f.cluster.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(f.client.Close)
	f.producer = f.newProducer()
	return f
}

func (f *fixture) newProducer(opts ...kgo.Opt) *kgo.Client {
	return kfaketest.NewClient(f.t, f.cluster, append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
}

func (f *fixture) countFetches() {
	f.cluster.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		f.fetches.Add(1)
		return nil, nil, false
	})
}

// encoded returns a key or a value in the wire format, with a payload that cannot be compressed.
func encoded(id uint32, payloadBytes int) []byte {
	payload := make([]byte, payloadBytes)
	_, _ = rand.Read(payload) // it never fails
	return append(binary.BigEndian.AppendUint32([]byte{0}, id), payload...)
}

func (f *fixture) write(topic string, partition int32, value []byte) {
	f.t.Helper()
	record := &kgo.Record{Topic: topic, Partition: partition, Value: value}
	require.NoError(f.t, f.producer.ProduceSync(f.t.Context(), record).FirstErr())
}

func (f *fixture) run(topics ...string) *Sampler {
	s := New(f.client)
	s.Track(topics)
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx, func() {}) })
	f.t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return s
}

func (f *fixture) awaitIDs(s *Sampler, topic string, ids ...int32) {
	f.t.Helper()
	testkit.AwaitTrue(f.t, func() bool {
		found := s.Topics()[topic]
		return found.Sampled && slices.Equal(found.Certain, ids)
	})
}

func TestIDsOfKeysAndValuesInEveryCodec(t *testing.T) {
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		f := newFixture(t, kfake.SeedTopics(1, "orders"))
		codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression()}
		for i, codec := range codecs {
			f.producer = f.newProducer(kgo.ProducerBatchCompression(codec))
			f.write("orders", 0, append(encoded(uint32(i+1), 0), make([]byte, 1000)...))
		}

		// The key of a commit marker is 0, 0, 0, 1, and its value has six bytes that start with a zero.
		producer := f.newProducer(kgo.TransactionalID("writer"), kgo.DefaultProduceTopic("orders"))
		require.NoError(t, producer.BeginTransaction())
		require.NoError(t, producer.ProduceSync(t.Context(),
			&kgo.Record{Key: encoded(5, 1)},
			&kgo.Record{Key: []byte("text"), Value: []byte(`{"plain": true}`)},
			&kgo.Record{Key: binary.BigEndian.AppendUint64(nil, 7), Value: []byte{0, 0, 9}},
			&kgo.Record{Key: binary.BigEndian.AppendUint64(nil, 150_000_000)},
		).FirstErr())
		require.NoError(t, producer.EndTransaction(t.Context(), kgo.TryCommit))

		want := Topic{Sampled: true, Certain: []int32{1, 2, 3, 4, 5}, Ambiguous: []int32{8}}
		require.Equal(t, want, Once(t.Context(), f.client, []string{"orders"})["orders"])
	})
}

func TestLargeLogIsReadOnlyAtItsEndsAndInTheMiddle(t *testing.T) {
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		f := newFixture(t, kfake.SeedTopics(1, "orders"))
		const batches = 40
		for id := range uint32(batches) {
			f.write("orders", 0, encoded(id+1, 300<<10))
		}

		found := Once(t.Context(), f.client, []string{"orders"})["orders"]
		require.Subset(t, found.Certain, []int32{1, batches/2 + 1, batches})
		require.Less(t, len(found.Certain), batches/4)
		require.True(t, found.Partial)
	})
}

func TestManyTopicsNeedFewRequests(t *testing.T) {
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		topics := make([]string, 300)
		for i := range topics {
			topics[i] = fmt.Sprint("topic-", i)
		}
		f := newFixture(t, kfake.SeedTopics(3, topics...))
		for i, topic := range topics {
			size := 10
			if i%100 == 50 { // it does not fit into the first read
				size = 10 * minReadBytes
			}
			f.write(topic, int32(i%3), encoded(uint32(i+1), size))
		}
		f.countFetches()

		found := Once(t.Context(), f.client, topics)
		for i, topic := range topics {
			require.Equal(t, []int32{int32(i + 1)}, found[topic].Certain, topic)
		}
		require.Less(t, f.fetches.Load(), int64(20))
	})
}

func TestIDsAccumulateAndAnIdleTopicIsNotRead(t *testing.T) {
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		f := newFixture(t, kfake.SeedTopics(2*partitionsPerPass, "orders"))
		f.countFetches()
		s := f.run("orders")
		f.awaitIDs(s, "orders")

		var want []int32
		for partition := range int32(2 * partitionsPerPass) {
			f.write("orders", partition, encoded(uint32(partition+1), 1))
			want = append(want, partition+1)
		}
		written := time.Now()
		f.awaitIDs(s, "orders", want...)
		require.Less(t, time.Since(written), 3*interval)

		before := f.fetches.Load()
		testkit.Sleep(t.Context(), time.Minute)
		require.Equal(t, before, f.fetches.Load())

		f.write("orders", 0, encoded(1000, 1))
		asked := time.Now()
		s.Refresh(t.Context(), []string{"orders"})
		require.Contains(t, s.Topics()["orders"].Certain, int32(1000))
		require.Less(t, time.Since(asked), time.Second)
	})
}

func TestRecreatedTopicLosesItsIDs(t *testing.T) {
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		f := newFixture(t, kfake.SeedTopics(1, "orders"))
		f.write("orders", 0, encoded(1, 1))
		s := f.run("orders")
		f.awaitIDs(s, "orders", 1)

		admin := kadm.NewClient(f.producer)
		_, err := admin.DeleteTopic(t.Context(), "orders")
		require.NoError(t, err)
		_, err = admin.CreateTopic(t.Context(), 1, 1, nil, "orders")
		require.NoError(t, err)
		f.producer = f.newProducer()
		f.write("orders", 0, encoded(2, 1))
		f.awaitIDs(s, "orders", 2)
	})
}

func TestUnreadableTopicIsUnknownAndDoesNotStallTheOthers(t *testing.T) {
	for name, hangs := range map[string]bool{"denied": false, "no response": true} {
		t.Run(name, func(t *testing.T) {
			kfaketest.Simulate(t, func(t *kfaketest.T) {
				f := newFixture(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "good", "bad"))
				require.NoError(t, f.cluster.MoveTopicPartition("good", 0, 0))
				require.NoError(t, f.cluster.MoveTopicPartition("bad", 0, 1))
				f.write("good", 0, encoded(1, 1))
				f.write("bad", 0, encoded(2, 1))
				var repaired atomic.Bool
				f.cluster.ControlKey(int16(kmsg.Fetch), func(request kmsg.Request) (kmsg.Response, error, bool) {
					if f.cluster.CurrentNode() == 0 || repaired.Load() {
						return nil, nil, false
					}
					f.cluster.KeepControl()
					if hangs {
						return nil, nil, true
					}
					denied := []kmsg.FetchResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}
					topics := []kmsg.FetchResponseTopic{{Topic: "bad", Partitions: denied}}
					return &kmsg.FetchResponse{Version: request.GetVersion(), Topics: topics}, nil, true
				})

				started := time.Now()
				s := f.run("good", "bad")
				f.awaitIDs(s, "good", 1)
				require.Less(t, time.Since(started), time.Second)
				testkit.AwaitTrue(t, func() bool { return s.Topics()["bad"].Err != nil })
				require.False(t, s.Topics()["bad"].Sampled)

				repaired.Store(true)
				f.awaitIDs(s, "bad", 2)
			})
		})
	}
}

func TestRandomBytesDoNotDisplaceAnID(t *testing.T) {
	t.Parallel()
	var ids IDs
	for i := range uint32(10 * maxIDs) {
		ids.addField(encoded(1<<30-i, 11))
	}
	ids.addField(encoded(1_000_001, 1))
	require.Len(t, ids.Certain, maxIDs)
	require.Contains(t, ids.Certain, int32(1_000_001))
}
