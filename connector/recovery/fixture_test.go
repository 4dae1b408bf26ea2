package recovery

import (
	"strconv"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// fixture is a Resolver for topic t, which has one partition and is copied onto itself on a fake broker.
type fixture struct {
	*Resolver

	t      *testing.T
	broker *kfake.Cluster
	pair   *topics.Pair
	at     offsets.Checkpoint // stored when the test begins
}

func newFixture(t *testing.T, opts ...kfake.Opt) *fixture {
	t.Helper()
	broker, err := kfake.NewCluster(append(opts, kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))...)
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	log := hclog.NewNullLogger()
	client, err := wire.NewClient(cluster.Config{Name: "dst", Bootstrap: broker.ListenAddrs()}, log)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	store, err := storetest.OpenDir(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	meta, err := client.Metadata(t.Context(), "t")
	require.NoError(t, err)
	f := &fixture{t: t, broker: broker, pair: &topics.Pair{
		Mapping: handler.Topic{Source: "t", Target: "t"}, Source: meta.Topics["t"], Target: meta.Topics["t"], Alignment: align(t, 1, 1),
	}}
	f.Resolver = New(Config{Worker: "w1", StartAt: wire.AtStart, ReadCommitted: true, On: mirror.PoliciesOf(nil)}, Deps{
		Log: log, Store: store, Source: client, Target: client, Wake: func() {}, Padder: padding.New(padding.DefaultConfig(), padding.Deps{}), LineageProducers: func(string) ([]int64, bool) { return nil, true },
		Events: events.NewLog(route.Route{Source: "src", Target: "dst", Instance: "1"}, "w1", 100, log, prometheus.NewRegistry()),
	})
	require.NoError(t, store.Begin(t.Context(), nil, offsets.Checkpoint{
		Partition: route.Partition{Topic: "t"}, SourceOffset: 5, TargetOffset: 5, Sequence: 5, ProducerID: 7, LeaderEpoch: -1,
		Opened: true, Writer: "w1",
	}))
	f.at = f.load()
	return f
}

func align(t *testing.T, sourcePartitions, targetPartitions int32) handler.Alignment {
	t.Helper()
	cfg := handler.DefaultConfig()
	cfg.PartitionMismatch = handler.Modulo
	h, err := handler.New(cfg, "src", "dst")
	require.NoError(t, err)
	alignment, err := h.Align("t", sourcePartitions, targetPartitions)
	require.NoError(t, err)
	return alignment
}

// load returns the stored checkpoint.
func (f *fixture) load() offsets.Checkpoint {
	f.t.Helper()
	p := route.Partition{Topic: "t"}
	stored, err := f.deps.Store.Load(f.t.Context(), []route.Partition{p})
	require.NoError(f.t, err)
	return stored[p]
}

// store changes the stored checkpoint and returns it.
func (f *fixture) store(change func(*offsets.Checkpoint)) offsets.Checkpoint {
	f.t.Helper()
	was := f.load()
	next := was
	change(&next)
	require.NoError(f.t, f.deps.Store.Begin(f.t.Context(), &was, next))
	return f.load()
}

// decision returns a decision value that uses the given checkpoint as the stored one.
func (f *fixture) decision(at offsets.Checkpoint, restart mirror.EpochBump) *decision {
	a := &attempt{Resolver: f.Resolver, pair: f.pair}
	return a.newDecision(&Partition{Source: at.Partition, Restart: &restart}, at)
}

func (f *fixture) resume(at offsets.Checkpoint, restart mirror.EpochBump) (offsets.Checkpoint, error) {
	d := f.decision(at, restart)
	err := d.decide(f.t.Context())
	return d.next, err
}

func (f *fixture) emitted() []events.Event { return f.deps.Events.Since(0) }

// hideProducers makes the broker return no producer state.
func (f *fixture) hideProducers() { f.failDescribeProducers(0) }

// failDescribeProducers makes the broker respond to DescribeProducers with an error code and no producer state.
func (f *fixture) failDescribeProducers(code int16) {
	f.broker.ControlKey(int16(kmsg.DescribeProducers), func(kmsg.Request) (kmsg.Response, error, bool) {
		f.broker.KeepControl()
		r, topic := kmsg.NewPtrDescribeProducersResponse(), kmsg.NewDescribeProducersResponseTopic()
		topic.Topic, topic.Partitions = "t", append(topic.Partitions, kmsg.NewDescribeProducersResponseTopicPartition())
		topic.Partitions[0].ErrorCode = code
		r.Topics = append(r.Topics, topic)
		return r, nil, true
	})
}

// produce appends n records with a new producer, and returns it.
func (f *fixture) produce(n int) *kgo.Client {
	f.t.Helper()
	client := kfaketest.NewClient(f.t, f.broker, kgo.DefaultProduceTopic("t"))
	for i := range n {
		require.NoError(f.t, client.ProduceSync(f.t.Context(), kgo.StringRecord(strconv.Itoa(i))).FirstErr())
	}
	return client
}
