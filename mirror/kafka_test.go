package mirror

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	kafkacluster "github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	twinTopic  = "modelled"
	outOfOrder = "OUT_OF_ORDER_SEQUENCE_NUMBER"
)

// twins pairs a real Kafka partition with the simulated one from broker_test.go. Each batch is sent to both, and their
// responses must match.
type twins struct {
	t       *testing.T
	kafka   *kafkatest.Cluster
	clients [2]*kgo.Client // used alternately, to show that deduplication does not depend on the connection
	model   *cluster
	sent    int
}

// send returns the response's error code, or "" on success.
func (w *twins) send(id int64, epoch int16, seq int32, records int) string {
	w.t.Helper()
	want, wantBase := "", route.NoOffset
	w.model.respond = func(_ *request, base route.Offset, f *route.PartitionError) {
		wantBase = base
		if f != nil {
			want = f.Code
		}
	}
	w.model.produce(w.model.leader, &request{all: true, id: id, epoch: epoch, seq: seq, numbers: numbers(0, records)})
	w.model.stabilize()

	b := batchSpec{numbers: numbers(0, records)}.bytes()
	b.Patch(batch.Producer{ID: id, Epoch: epoch, Sequence: seq})
	w.sent++
	topics, err := w.admin().ListTopics(w.t.Context(), twinTopic)
	require.NoError(w.t, err)
	q := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: twinTopic, TopicID: topics[twinTopic].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}},
	}}}
	r, err := q.RequestWith(w.t.Context(), w.clients[w.sent%2])
	require.NoError(w.t, err)
	p, got := r.Topics[0].Partitions[0], ""
	if p.ErrorCode != 0 {
		got = kerr.TypedErrorForCode(p.ErrorCode).Message
	}
	require.Equal(w.t, want, got, "id %d, epoch %d, sequence %d, %d records", id, epoch, seq, records)
	require.EqualValues(w.t, wantBase, p.BaseOffset)
	h := w.state(id)
	described := w.producers()[id]
	require.Equal(w.t, []any{h.Epoch, h.Last}, []any{described.ProducerEpoch, described.LastSequence})
	return got
}

func (w *twins) admin() *kadm.Client { return kadm.NewClient(w.clients[0]) }

func (w *twins) state(id int64) offsets.QueryResult {
	h, _ := w.model.query(w.model.leader, offsets.Query{Kind: offsets.QueryState, ProducerID: id})
	return h
}

func (w *twins) producers() kadm.DescribedProducers {
	w.t.Helper()
	all, err := w.admin().DescribeProducers(w.t.Context(), kadm.TopicsSet{twinTopic: {0: {}}})
	require.NoError(w.t, err)
	p := all[twinTopic].Partitions[0]
	require.NoError(w.t, p.Err)
	return p.ActiveProducers
}

func (w *twins) connect() {
	w.clients = [2]*kgo.Client{w.kafka.Client(w.t), w.kafka.Client(w.t)}
	testkit.AwaitTrue(w.t, func() bool {
		ends, err := w.admin().ListEndOffsets(w.t.Context(), twinTopic)
		return err == nil && ends.Error() == nil
	})
}

// The simulation tests are valid only if the simulated broker behaves like Kafka. The rules of package probe are tested on
// both (see probe_test.go). This test adds random batches, and what a probe cannot cause on a user's cluster.
func TestModelMatchesRealBrokers(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, version := range []string{kafkatest.Kafka3, kafkatest.Kafka4} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Start(t, kafkatest.Options{Version: version, Config: map[string]string{"producer.id.expiration.check.interval.ms": "100"}})
			k.CreateTopic(t, twinTopic, 1, map[string]string{"message.timestamp.type": "LogAppendTime"}) // the records' timestamps are in 1970
			w := &twins{t: t, kafka: k, model: newCluster(rand.New(rand.NewPCG(1, 1)), time.Now)}
			w.connect()
			w.atRandom()
			w.restarted()
			w.deleted()
			w.markers()
			w.expired()
		})
	}
}

// markers checks the two queries that package align uses if a broker supports them.
func (w *twins) markers() {
	t, p := w.t, route.Partition{Topic: "marked"}
	w.kafka.CreateTopic(t, p.Topic, 1, nil)
	client, err := wire.NewClient(kafkacluster.Config{Name: "target", Bootstrap: w.kafka.Bootstrap()}, hclog.NewNullLogger())
	require.NoError(t, err)
	defer client.Close()
	m, err := client.Metadata(t.Context(), p.Topic)
	require.NoError(t, err)
	leaders := m.Leaders([]string{p.Topic})

	marker := wire.Marker{Partition: p, ProducerID: offsets.MarkerID(1), CoordinatorEpoch: 5}
	require.NoError(t, client.WriteMarkers(t.Context(), leaders[p], []wire.Marker{marker})[p])
	ends, err := client.ListOffsets(t.Context(), leaders, wire.AtLogEnd, false)
	require.NoError(t, err)
	require.EqualValues(t, 1, ends[p].Offset)
	require.True(t, slices.ContainsFunc(client.ActiveProducers(t.Context(), leaders)[p].Active, func(a wire.ActiveProducer) bool {
		return a.ID == offsets.MarkerID(1) && a.CoordinatorEpoch == 5
	}))
}

func (w *twins) atRandom() {
	rng := w.model.rng
	for range 300 {
		id := 3 + rng.Int64N(2)
		h := w.state(id)
		epoch, seq := h.Epoch, h.Last+1
		switch n := rng.IntN(20); {
		case n == 0:
			epoch, seq = epoch+1, rng.Int32N(2)
		case n == 1:
			epoch = max(0, epoch-1)
		case n < 10:
			seq = max(0, seq+2-rng.Int32N(12))
		}
		w.send(id, epoch, seq, 1+rng.IntN(2))
	}
}

func (w *twins) restarted() {
	require.Empty(w.t, w.send(1, 1, 0, 10))
	require.Empty(w.t, w.send(1, 1, 10, 10))
	require.NoError(w.t, w.kafka.Broker(0).Stop())
	require.NoError(w.t, w.kafka.Broker(0).Start(w.t.Context()))
	w.connect()
	for _, r := range w.model.replicas {
		w.model.restart(r)
		w.model.stabilize()
	}
	require.Equal(w.t, outOfOrder, w.send(1, 1, 0, 10), "a snapshot has only the last batch of a producer ID")
	require.Empty(w.t, w.send(1, 1, 10, 10))
}

func (w *twins) deleted() {
	ends, err := w.admin().ListEndOffsets(w.t.Context(), twinTopic)
	require.NoError(w.t, err)
	gone, err := w.admin().DeleteRecords(w.t.Context(), ends.Offsets())
	require.NoError(w.t, err)
	require.NoError(w.t, gone.Error())
	require.Equal(w.t, outOfOrder, w.send(1, 1, 30, 10), "the producer state outlives the deleted records")
	require.Empty(w.t, w.send(1, 1, 20, 10))
}

func (w *twins) expired() {
	_, err := w.admin().AlterBrokerConfigs(w.t.Context(), []kadm.AlterConfig{{Name: "producer.id.expiration.ms", Value: new("5000")}})
	require.NoError(w.t, err)
	testkit.AwaitTrue(w.t, func() bool { return len(w.producers()) == 0 })
	w.model.now = func() time.Time { return time.Now().Add(2 * expiration) }
	before := w.model.leader.end()
	require.Empty(w.t, w.send(1, 1, 20, 10))
	require.Equal(w.t, before+10, w.model.leader.end(), "a duplicate is stored again")
}
