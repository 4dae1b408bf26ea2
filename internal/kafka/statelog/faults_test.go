package statelog_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strconv"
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
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/kvtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// embedded is a state topic on an embedded cluster.
type embedded struct {
	*kfake.Cluster

	cfg statelog.Config
}

func newEmbedded(t testing.TB, brokers int) *embedded {
	t.Helper()
	c := kfaketest.NewCluster(t, kfake.NumBrokers(brokers))
	e := &embedded{Cluster: c, cfg: config(t, c.ListenAddrs())}
	e.cfg.InspectInterval, e.cfg.CleanerInterval = 50*time.Millisecond, time.Millisecond
	return e
}

// start opens the topic, and sets the key n to 1.
func (e *embedded) start(t testing.TB) *statelog.Log {
	t.Helper()
	l := open(t, e.cfg)
	require.NoError(t, kvtest.Increment(t.Context(), l, "n"))
	return l
}

func (e *embedded) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return kfaketest.NewClient(t, e.Cluster, append(opts, kgo.DefaultProduceTopic(e.cfg.Topic))...)
}

func (e *embedded) setConfig(t *testing.T, name, value string) {
	t.Helper()
	_, err := kadm.NewClient(e.client(t)).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, e.cfg.Topic)
	require.NoError(t, err)
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b)
	return b
}

func awaitCondition(t *testing.T, l *statelog.Log, code status.Code, want bool) {
	t.Helper()
	testkit.AwaitTrue(t, func() bool {
		return synchronize(t, l) == nil && status.Has(l.Conditions("any"), code) == want
	})
}

// allocated returns the bytes that the process allocates during a call. That is an upper bound for the growth of the heap.
func allocated(call func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	call()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// peakHeap returns by how much the live heap grows during a call.
func peakHeap(call func()) (peak uint64) {
	live := func() uint64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return stats.HeapAlloc
	}
	defer debug.SetGCPercent(debug.SetGCPercent(10)) // garbage that is allocated during a collection counts as live
	before, done := live(), make(chan struct{})
	go func() { defer close(done); call() }()
	for {
		select {
		case <-done:
			return peak
		default:
			peak = max(peak, max(live(), before)-before)
		}
	}
}

func TestConformanceOnAnEmbeddedCluster(t *testing.T) {
	t.Parallel()
	kvtest.Run(t, func(t *testing.T) func() kv.Store {
		t.Helper()
		e := newEmbedded(t, 1)
		return func() kv.Store { return open(t, e.cfg) }
	})
}

// The test is not parallel, because it measures the heap of the process.
func TestReplayNeedsLittleMemory(t *testing.T) {
	testkit.NotShort(t)
	e := newEmbedded(t, 1)
	require.NoError(t, e.start(t).Close())
	const versions = 100_000
	client, padding := e.client(t, kgo.ProducerBatchCompression(kgo.SnappyCompression())), bytes.Repeat([]byte("checkpoint"), 100)
	for v := 1; v <= versions; v++ { // 100 MB, which are about 6 MB in the topic
		client.Produce(t.Context(), &kgo.Record{
			Key: []byte("k#AAAAAAAAAAAAAAAA"), Value: padding, Headers: []kgo.RecordHeader{{Key: "causeway-v1", Value: []byte(strconv.Itoa(v))}},
		}, nil)
	}
	require.NoError(t, client.Flush(t.Context()))
	client.Close()
	var stores errgroup.Group
	peak := peakHeap(func() {
		for range 2 {
			l := open(t, e.cfg)
			stores.Go(func() error { return synchronize(t, l) })
		}
		_ = stores.Wait()
	})
	require.NoError(t, stores.Wait())
	require.Less(t, peak, uint64(64<<20), "this includes the buffers of the embedded broker")
}

// The test is not parallel, because it measures the allocations of the process.
func TestBatchThatDecompressesToAHugeSizeIsIgnored(t *testing.T) {
	testkit.NotShort(t)
	e := newEmbedded(t, 1)
	require.NoError(t, e.start(t).Close())
	client := e.client(t, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(90<<20))
	require.NoError(t, client.ProduceSync(t.Context(), kgo.KeySliceRecord([]byte("bomb"), make([]byte, 80<<20))).FirstErr())
	l := open(t, e.cfg)
	require.Less(t, allocated(func() { require.Equal(t, "1", value(t, l, "n")) }), uint64(48<<20))
	require.True(t, status.Has(l.Conditions("any"), status.StateForeignRecord))
}

func TestRetriesDuringAnOutageDoNotAddUpInTheProduceBuffer(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t, 1)
	l, ended := e.start(t), make(chan struct{})
	e.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		e.DropControl()
		e.SleepControl(func() { <-ended })
		return nil, nil, false
	})
	for i := range 30 {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		require.Error(t, l.Put(ctx, map[string][]byte{"p/" + strconv.Itoa(i): make([]byte, 900_000)}))
		cancel()
	}
	close(ended)
	require.Less(t, len(kvtest.All(t, l, "p/")), 5)
}

func TestRecordThatTheBrokerRejectsFailsOnlyItsOwnWrite(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t, 1)
	l, ctx := e.start(t), t.Context()
	e.setConfig(t, "max.message.bytes", "10000")
	var writers errgroup.Group
	const rounds = 10
	for range 4 {
		writers.Go(func() (err error) {
			for i := 0; i < rounds && err == nil; i++ {
				err = errors.Join(kvtest.Increment(ctx, l, "kind/small/n"), l.Problem())
			}
			return err
		})
	}
	many := map[string][]byte{} // each fits, but a batch of them does not
	for i := range 50 {
		many["kind/many/"+strconv.Itoa(i)] = random(3000)
	}
	writers.Go(func() error { return l.Put(ctx, many) })
	for range rounds {
		err := l.Put(ctx, map[string][]byte{"kind/big/value": random(20_000), "kind/big/other": {1}})
		require.ErrorIs(t, err, kv.ErrRejected)
		require.NotErrorIs(t, err, kv.ErrUnavailable)
		require.ErrorContains(t, err, "kind/big/value")
	}
	require.NoError(t, writers.Wait())
	other := open(t, e.cfg)
	require.Equal(t, strconv.Itoa(4*rounds), value(t, other, "kind/small/n"))
	require.Len(t, kvtest.All(t, other, "kind/many/"), len(many))
	require.True(t, status.Has(l.Conditions("big"), status.StateWriteRejected))
	require.Empty(t, append(l.Conditions("small"), l.Conditions("many")...))
}

func TestTopicThatRejectsEveryRecordIsUnavailable(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t, 1)
	l := e.start(t)
	fault := e.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.InvalidRecord, Count: -1})
	err := kvtest.Increment(t.Context(), l, "n")
	require.ErrorIs(t, err, kv.ErrUnavailable)
	require.NotErrorIs(t, err, kv.ErrRejected)
	require.ErrorIs(t, l.Problem(), kv.ErrUnavailable)
	fault.Remove()
	require.NoError(t, kvtest.Increment(t.Context(), l, "n"))
}

func TestForeignRecordStopsTheStoreOnlyIfItMayHaveReplacedState(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		record  *kgo.Record
		damages bool
	}{
		"other key":     {record: kgo.KeyStringRecord("typo", "hello")},
		"plain key":     {record: kgo.KeyStringRecord("n", "hello")},
		"versioned key": {kgo.KeyStringRecord(slotKey, "hello"), true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEmbedded(t, 1)
			running, client := e.start(t), e.client(t)
			require.NoError(t, client.ProduceSync(t.Context(), c.record).FirstErr())
			stores := []*statelog.Log{running, open(t, e.cfg)}
			for _, l := range stores {
				if c.damages {
					awaitDamage(t, l)
					continue
				}
				require.Equal(t, map[string]string{"": "1"}, kvtest.All(t, l, "n"))
				require.Empty(t, value(t, l, "typo"))
				require.True(t, status.Has(l.Conditions("any"), status.StateForeignRecord))
			}
			require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Key: c.record.Key}).FirstErr())
			for _, l := range stores {
				awaitCondition(t, l, status.StateForeignRecord, false)
				require.Equal(t, "1", value(t, l, "n"))
			}
		})
	}
}

func TestRecordOfANewerReleaseStopsTheStoreWithoutDamage(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t, 1)
	running := e.start(t)
	record := &kgo.Record{Key: []byte("new"), Value: []byte("{}"), Headers: []kgo.RecordHeader{{Key: "causeway-v2"}}}
	require.NoError(t, e.client(t).ProduceSync(t.Context(), record).FirstErr())

	for _, l := range []*statelog.Log{running, open(t, e.cfg)} {
		_, err := l.Get(t.Context(), "n")
		require.True(t, format.IsNewer(err), "%v", err)
		require.NotErrorIs(t, err, kv.ErrDamaged)
	}
}

func TestLogCleanerThatIsBehindIsACondition(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t, 1)
	const segment = 100_000
	e.cfg.TopicConfigs = map[string]string{"segment.bytes": strconv.Itoa(segment)}
	l := e.start(t)
	appendSegment := func() {
		for range 20 {
			require.NoError(t, l.Put(t.Context(), map[string][]byte{"p": random(segment / 20)}))
			require.NoError(t, l.Problem())
		}
	}
	for range 8 { // a healthy cleaner leaves the active segment alone
		appendSegment()
		require.Empty(t, l.Conditions("any"))
		e.Compact()
	}
	for range 6 {
		appendSegment()
	}
	stores := []*statelog.Log{l, open(t, e.cfg)}
	for _, l := range stores {
		awaitCondition(t, l, status.StateNotCompacted, true)
	}
	e.Compact()
	for _, l := range stores {
		awaitCondition(t, l, status.StateNotCompacted, false)
	}
}

func TestTooFewReplicasAreACondition(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t, 1)
	l := e.start(t)
	require.Empty(t, l.Conditions("any"))
	_, _, err := e.AddNode(1, 0)
	require.NoError(t, err)
	e.awaitInspections(t)
	require.Empty(t, l.Conditions("any"), "the cluster may give every topic one replica")

	_, err = kadm.NewClient(e.client(t)).CreateTopic(t.Context(), 1, 2, nil, "orders")
	require.NoError(t, err)
	awaitCondition(t, l, status.StateNotDurable, true)

	require.NoError(t, l.Close())
	e.cfg.ReplicationFactor = 1
	l = e.start(t)
	e.awaitInspections(t)
	require.Empty(t, l.Conditions("any"), "the operator has chosen one replica")
}

// awaitInspections waits until the only open Log has completed an inspection that started after the call.
func (e *embedded) awaitInspections(t *testing.T) {
	t.Helper()
	requests := e.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Count: -1, Observe: true})
	defer requests.Remove()
	testkit.AwaitTrue(t, func() bool { return requests.Hits() >= 3 })
}

func TestCompactionSettingsThatTheClusterChoosesAreNoCondition(t *testing.T) {
	t.Parallel()
	const segment = 10_000
	for name, rules := range map[string]kfaketest.ConfigRules{
		"compaction lag": {Replaced: map[string]string{"min.compaction.lag.ms": "21600000"}},
		"dirty ratio":    {Rejected: []string{"min.cleanable.dirty.ratio"}},
		"segments":       {Ignored: []string{"segment.bytes", "segment.ms"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEmbedded(t, 3)
			kfaketest.RestrictConfigs(e.Cluster, rules)
			e.cfg.TopicConfigs = map[string]string{"segment.bytes": strconv.Itoa(segment)}
			l := e.start(t)
			for range 10 { // nothing compacts the topic
				require.NoError(t, l.Put(t.Context(), map[string][]byte{"p": random(segment)}))
				e.awaitInspections(t)
			}
			require.Empty(t, l.Conditions("any"))
		})
	}
}

func TestThrottleTimeDoesNotCountTowardTheTimeout(t *testing.T) {
	t.Parallel()
	const throttleMillis = 2500
	for name, respond := range map[kmsg.Key]func(kmsg.Request) kmsg.Response{
		kmsg.Produce: func(request kmsg.Request) kmsg.Response {
			req, _ := request.(*kmsg.ProduceRequest)
			return &kmsg.ProduceResponse{Version: req.Version, ThrottleMillis: throttleMillis, Topics: []kmsg.ProduceResponseTopic{{
				Topic: req.Topics[0].Topic, TopicID: req.Topics[0].TopicID,
				Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.NotEnoughReplicas.Code}},
			}}}
		},
		kmsg.Fetch: func(request kmsg.Request) kmsg.Response { // a throttled response has no topics
			return &kmsg.FetchResponse{Version: request.GetVersion(), ThrottleMillis: throttleMillis}
		},
	} {
		t.Run(name.Name(), func(t *testing.T) {
			t.Parallel()
			kfaketest.Simulate(t, func(t *kfaketest.T) {
				e := newEmbedded(t, 1)
				e.cfg.Timeout = 2 * time.Second
				l := open(t, e.cfg)
				testkit.AwaitTrue(t, func() bool { return synchronize(t, l) == nil })
				var throttled atomic.Bool
				e.ControlKey(int16(name), func(req kmsg.Request) (kmsg.Response, error, bool) {
					throttled.Store(true)
					return respond(req), nil, true
				})
				for last := false; !last; {
					last = throttled.Load()
					require.NoError(t, kvtest.Increment(t.Context(), l, "n"))
				}
				require.NoError(t, l.Problem())
				require.True(t, status.Has(l.Conditions("any"), status.Throttled))
			})
		})
	}
}

func TestFirstReadHasNoTimeLimitWhileItMakesProgress(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		e := newEmbedded(t, 1)
		e.cfg.Timeout = 2 * time.Second
		e.cfg.InspectInterval = time.Second
		writer := e.start(t)
		for range 16 { // a fetch returns two of these records
			require.NoError(t, writer.Put(t.Context(), map[string][]byte{"p": random(900_000)}))
		}
		require.NoError(t, writer.Close())
		var stalled atomic.Bool
		e.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			e.KeepControl()
			e.SleepControl(func() { testkit.Sleep(t.Context(), e.cfg.Timeout/2) })
			return nil, nil, stalled.Load()
		})
		read := func() error {
			ctx, cancel := kv.WithTimeout(t.Context(), 2*e.cfg.Timeout)
			defer cancel()
			l, err := statelog.Open(ctx, e.cfg, hclog.NewNullLogger())
			require.NoError(t, err)
			defer l.Close()
			_, err = l.Get(ctx, "n")
			return err
		}

		started := time.Now()
		require.NoError(t, read())
		require.Greater(t, time.Since(started), 3*e.cfg.Timeout)
		stalled.Store(true)
		require.ErrorIs(t, read(), kv.ErrUnavailable)
	})
}

func TestProducerIsReplacedBeforeItsSequenceWrapsAround(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t, 1)
	l := e.start(t)
	statelog.AgeProducer(l)
	for range 3 {
		require.NoError(t, kvtest.Increment(t.Context(), l, "n"))
	}
	require.Equal(t, "4", value(t, l, "n"))

	producers := map[int64]bool{}
	consumer := e.client(t, kgo.ConsumeTopics(e.cfg.Topic))
	for record := range consumer.PollFetches(t.Context()).RecordsAll() {
		producers[record.ProducerID] = true
	}
	require.Len(t, producers, 2)
}

func TestReaderFollowsTheLeader(t *testing.T) {
	t.Parallel()
	e := newEmbedded(t, 3)
	l := e.start(t)
	for i := range int32(6) {
		require.NoError(t, e.MoveTopicPartition(e.cfg.Topic, 0, i%3))
		require.NoError(t, kvtest.Increment(t.Context(), l, "n"))
		require.NoError(t, l.Problem())
	}
	require.Equal(t, "7", value(t, l, "n"))
}

func TestReaderLeavesAFormerLeaderThatHangs(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		e := newEmbedded(t, 2)
		e.cfg.Timeout = 15 * time.Second // less than the timeout of a fetch
		l, former := e.start(t), e.LeaderFor(e.cfg.Topic, 0)
		var hangs atomic.Bool
		e.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			hangs.Store(true)
			return nil, nil, true
		})
		testkit.AwaitTrue(t, hangs.Load)
		require.NoError(t, e.MoveTopicPartition(e.cfg.Topic, 0, 1-former))
		require.Equal(t, "1", value(t, l, "n"))
	})
}

func TestAdviceDependsOnTheDamage(t *testing.T) {
	t.Parallel()
	const restart, restore = "restart all", "docs/guides/operations.md"
	for name, c := range map[string]struct {
		damage func(*embedded) error
		advice string
	}{
		"unclean election": {func(e *embedded) error {
			e.ControlKey(int16(kmsg.OffsetForLeaderEpoch), func(req kmsg.Request) (kmsg.Response, error, bool) {
				return &kmsg.OffsetForLeaderEpochResponse{Version: req.GetVersion(), Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{
					Topic: e.cfg.Topic, Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: 1}},
				}}}, nil, true
			})
			return e.MoveTopicPartition(e.cfg.Topic, 0, 1-e.LeaderFor(e.cfg.Topic, 0))
		}, restart},
		"shorter log": {func(e *embedded) error {
			e.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Err: kerr.OffsetOutOfRange})
			return nil
		}, restart},
		"first records deleted": {func(e *embedded) error { return e.DeleteRecords(e.cfg.Topic, 0, 1) }, restore},
		"deleted":               {func(e *embedded) error { return e.DeleteTopic(e.cfg.Topic) }, restore},
		"recreated": {func(e *embedded) error {
			return errors.Join(e.DeleteTopic(e.cfg.Topic), e.CreateTopic(e.cfg.Topic, 1, map[string]string{"cleanup.policy": "compact"}))
		}, restore},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newEmbedded(t, 2)
			l := e.start(t)
			require.NoError(t, c.damage(e))
			awaitDamage(t, l)
			testkit.AwaitTrue(t, func() bool { return bytes.Contains(fmt.Append(nil, l.Problem()), []byte(c.advice)) })
			if c.advice == restart {
				require.Equal(t, "1", value(t, open(t, e.cfg), "n"))
			}
		})
	}
}
