package deadletter

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

const (
	targetTopic = "orders.copy"
	letterTopic = "orders.dead-letter"
)

// fakeProgressStore is an in-memory ProgressStore.
type fakeProgressStore struct {
	notes    map[string]string
	err      error
	maxBytes int // the maximum size of the metadata; 0 = no limit
}

func (k *fakeProgressStore) GroupMetadata(_ context.Context, group string) (map[string]string, error) {
	if group != GroupPrefix+"@a@b@1" {
		return nil, errors.New(group)
	}
	return k.notes, nil
}

func (k *fakeProgressStore) SaveGroupMetadata(_ context.Context, _ string, notes map[string]string) error {
	if k.maxBytes > 0 && len(notes[letterTopic]) > k.maxBytes {
		return errors.New("too large")
	}
	if k.err == nil {
		k.notes = notes
	}
	return k.err
}

// fixture is a Queue with a fake target cluster whose target topic rejects batches above a size limit.
type fixture struct {
	*Queue

	t             *testing.T
	progressStore *fakeProgressStore
	client        *kgo.Client
	kc            *kfake.Cluster
	limit         atomic.Int64 // the maximum batch size in bytes
	busy          atomic.Int64 // how many requests fail with NOT_ENOUGH_REPLICAS
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	o := &fixture{t: t, progressStore: &fakeProgressStore{}}
	o.limit.Store(1 << 20)
	var err error
	o.kc = kfaketest.NewCluster(t, kfake.SeedTopics(2, targetTopic), kfake.SeedTopics(1, letterTopic))
	o.kc.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		o.kc.KeepControl()
		rejection := o.rejection(req.(*kmsg.ProduceRequest))
		return rejection, nil, rejection != nil
	})
	o.client = kfaketest.NewClient(t, o.kc, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	w, err := wire.NewClient(cluster.Config{Name: "target", Bootstrap: o.kc.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(w.Close)
	o.Queue = NewQueue("@a@b@1", w, o.progressStore)
	return o
}

// rejection returns the error response for a request, or nil if the request is accepted.
func (o *fixture) rejection(p *kmsg.ProduceRequest) kmsg.Response {
	t := p.Topics[0]
	code := int16(0)
	switch {
	case t.Topic != targetTopic:
	case o.busy.Add(-1) >= 0:
		code = kerr.NotEnoughReplicas.Code
	case int64(len(t.Partitions[0].Records)) > o.limit.Load():
		code = kerr.MessageTooLarge.Code
	}
	if code == 0 {
		return nil
	}
	resp := p.ResponseKind().(*kmsg.ProduceResponse)
	rt, rp := kmsg.NewProduceResponseTopic(), kmsg.NewProduceResponseTopicPartition()
	rt.Topic = t.Topic
	rt.TopicID = t.TopicID
	rp.Partition = t.Partitions[0].Partition
	rp.ErrorCode = code
	rt.Partitions = append(rt.Partitions, rp)
	resp.Topics = append(resp.Topics, rt)
	return resp
}

// letterOf returns a dead letter of a source topic. A negative target omits the target partition header.
func letterOf(source, value string, target int) *kgo.Record {
	r := &kgo.Record{Topic: letterTopic, Value: []byte(value), Headers: []kgo.RecordHeader{{Key: "own", Value: []byte("kept")}, {Key: headerReason, Value: []byte("its own")}}}
	for key, text := range map[string]string{
		headerCluster: "a", headerTopic: source, headerPartition: "0", headerOffset: "7", headerTimestamp: "1700000000123", headerTarget: targetTopic,
		headerNumber: strconv.Itoa(target), headerReason: "oversized",
	} {
		if key != headerNumber || target >= 0 {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: key, Value: []byte(text)})
		}
	}
	return r
}

func (o *fixture) writeLetters(rs ...*kgo.Record) {
	o.t.Helper()
	require.NoError(o.t, o.client.ProduceSync(o.t.Context(), rs...).FirstErr())
}

func (o *fixture) requireReplay(want Result) {
	o.t.Helper()
	got, err := o.Replay(o.t.Context(), "orders", letterTopic)
	require.NoError(o.t, err)
	require.Equal(o.t, want, got)
}

func (o *fixture) list() []Letter {
	o.t.Helper()
	all, err := o.List(o.t.Context(), "orders", letterTopic)
	require.NoError(o.t, err)
	return all
}

// read returns the values of the n records in a partition of the target topic, and the last record.
func (o *fixture) read(partition int32, n int) (values []string, last *kgo.Record) {
	o.t.Helper()
	cl := kfaketest.NewClient(o.t, o.kc, kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{targetTopic: {partition: kgo.NewOffset().AtStart()}}))
	for len(values) < n {
		fetched := cl.PollFetches(o.t.Context())
		require.NoError(o.t, fetched.Err())
		fetched.EachRecord(func(r *kgo.Record) { values, last = append(values, string(r.Value)), r })
	}
	require.Len(o.t, values, n)
	return values, last
}

// Each dead letter is replayed once, in its original form, to the partition that rejected it. A record that is rejected
// again, or is not a dead letter, does not block the others.
func TestDeadLettersAreReplayedOnce(t *testing.T) {
	t.Parallel()
	o := newFixture(t)
	large := string(make([]byte, 5000))
	o.limit.Store(3000)
	o.writeLetters(letterOf("orders", "first", 1), letterOf("orders", large, 1), &kgo.Record{Topic: letterTopic, Value: []byte("no letter")},
		letterOf("payments", "another topic's", 1), letterOf("orders", "no partition header", -1), letterOf("orders", "last", 1))
	listed := o.list()
	require.Len(t, listed, 3)
	require.Equal(t, []any{"oversized", int64(1700000000123), 5}, []any{listed[0].Reason, listed[0].Timestamp.UnixMilli(), listed[0].Bytes})
	o.busy.Store(2)
	o.requireReplay(Result{Replayed: 2, Rejected: 1, Foreign: 3})
	require.Len(t, o.list(), 1, "the record that was rejected again")
	values, last := o.read(1, 2)
	require.Equal(t, []string{"first", "last"}, values)
	require.Equal(t, []kgo.RecordHeader{{Key: "own", Value: []byte("kept")}, {Key: headerReason, Value: []byte("its own")}}, last.Headers)
	require.Equal(t, int64(1700000000123), last.Timestamp.UnixMilli())

	o.limit.Store(1 << 20)
	o.requireReplay(Result{Replayed: 1})
	values, last = o.read(1, 3)
	require.Equal(t, []string{"first", "last", large}, values)
	require.Equal(t, int64(1700000000123), last.Timestamp.UnixMilli())
	o.requireReplay(Result{})
	o.writeLetters(letterOf("orders", "new", 0))
	o.requireReplay(Result{Replayed: 1})
}

// Nothing is replayed if the progress cannot be saved.
func TestReplayFailsIfProgressCannotBeSaved(t *testing.T) {
	t.Parallel()
	o := newFixture(t)
	o.writeLetters(letterOf("orders", "first", 1))
	o.progressStore.err = errors.New("group access denied")
	got, err := o.Replay(t.Context(), "orders", letterTopic)
	require.ErrorIs(t, err, o.progressStore.err)
	require.Empty(t, got, "every call would replay the record again")
	o.progressStore.err = nil
	o.requireReplay(Result{Replayed: 1})
	o.requireReplay(Result{})
}

func TestReplayErrors(t *testing.T) {
	t.Parallel()
	o := newFixture(t)
	_, err := o.Replay(t.Context(), "orders", "nothing")
	require.ErrorIs(t, err, ErrNoTopic)
	_, err = o.List(t.Context(), "orders", "nothing")
	require.ErrorIs(t, err, ErrNoTopic)
	o.replaying <- struct{}{}
	_, err = o.Replay(t.Context(), "orders", letterTopic)
	require.ErrorIs(t, err, ErrBusy)
	<-o.replaying
	o.progressStore.notes = map[string]string{letterTopic: "what"}
	_, err = o.Replay(t.Context(), "orders", letterTopic)
	require.ErrorContains(t, err, `topic orders.dead-letter: metadata "what"`)
	o.progressStore.notes = map[string]string{letterTopic: `{"v":1,"id":"AAAAAAAAAAAAAAAAAAAAAQ","next":{"orders":{"0":5}}}`}
	o.writeLetters(letterOf("orders", "from a recreated topic", 1))
	o.requireReplay(Result{Replayed: 1})
}

// Regression test: a replay is canceled while a record is in flight. The target still appends the record, so the replay
// progress must be saved.
func TestCanceledReplayCausesNoDuplicates(t *testing.T) {
	t.Parallel()
	o := newFixture(t)
	o.writeLetters(letterOf("orders", "first", 1), letterOf("orders", "second", 1))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	o.kc.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		if req.Key() == int16(kmsg.Produce) {
			cancel()
		}
		return nil, nil, false
	})
	_, err := o.Replay(ctx, "orders", letterTopic)
	require.ErrorIs(t, err, context.Canceled)
	o.requireReplay(Result{Replayed: 1})
	require.EqualValues(t, 2, o.kc.PartitionInfo(targetTopic, 1).HighWatermark)
}

func TestProgressAtSizeLimitCanBeSavedAgain(t *testing.T) {
	t.Parallel()
	o := newFixture(t)
	o.writeLetters(letterOf("orders", "first", 1))
	o.requireReplay(Result{Replayed: 1})
	o.progressStore.maxBytes = len(o.progressStore.notes[letterTopic])
	o.writeLetters(letterOf("orders", "second", 1))
	o.requireReplay(Result{Replayed: 1})
}
