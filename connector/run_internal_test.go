package connector

import (
	"bytes"
	"io"
	"reflect"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// idle returns a connector that is not running and has no reachable brokers. It logs to out.
func idle(t testing.TB, out io.Writer) *Connector {
	t.Helper()
	return idleOn(t, newStore(t), out)
}

func newStore(t testing.TB) offsets.Store {
	t.Helper()
	store, err := storetest.OpenDir(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	return store
}

func idleOn(t testing.TB, store offsets.Store, out io.Writer) *Connector {
	t.Helper()
	return idleAt(t, []string{"localhost:1"}, store, out)
}

// idleWithBroker is like idle but uses a fake broker as both clusters. The broker has an empty topic t.
func idleWithBroker(t testing.TB) (*Connector, *kfake.Cluster) {
	t.Helper()
	broker := kfaketest.NewCluster(t, kfake.SeedTopics(1, "t"))
	c := idleAt(t, broker.ListenAddrs(), newStore(t), io.Discard)
	t.Cleanup(c.deps.Source.Data.Close)
	t.Cleanup(c.deps.Target.Data.Close)
	return c, broker
}

func idleAt(t testing.TB, bootstrap []string, store offsets.Store, out io.Writer) *Connector {
	t.Helper()
	h, err := handler.New(handler.DefaultConfig(), "src", "dst")
	require.NoError(t, err)
	log := hclog.New(&hclog.LoggerOptions{Output: out})
	reg := prometheus.NewRegistry()
	r := route.Route{Source: "src", Target: "dst", Instance: "1"}
	connect := func(role string, at cluster.Config) *clients.Set {
		set, err := clients.New(role, at, hclog.NewNullLogger())
		require.NoError(t, err)
		t.Cleanup(set.Close)
		return set
	}
	c := New(ConfigForTests(), Deps{
		Log: log, Registerer: reg, Route: r, Worker: "w1", Store: store, Events: events.NewLog(r, "w1", 100, log, reg), Handler: h,
		Source: connect(cluster.RoleSource, cluster.Config{Name: "src", Bootstrap: bootstrap}),
		Target: connect(cluster.RoleTarget, cluster.Config{Name: "dst", Bootstrap: bootstrap}),
	})
	return c
}

// assignOne stores a checkpoint for partition 0 of topic t and assigns the partition.
func assignOne(t testing.TB, c *Connector, change func(*offsets.Checkpoint)) (*topicStart, *partition) {
	t.Helper()
	return assignTopic(t, c, "t", change)
}

// assignTopic is like assignOne for the given topic.
func assignTopic(t testing.TB, c *Connector, topic string, change func(*offsets.Checkpoint)) (*topicStart, *partition) {
	t.Helper()
	p := route.Partition{Topic: topic}
	at := offsets.Checkpoint{Partition: p, SourceOffset: 5, TargetOffset: 5, Sequence: 5, ProducerID: 7, LeaderEpoch: -1, Opened: true, Writer: "w1"}
	if change != nil {
		change(&at)
	}
	require.NoError(t, c.deps.Store.Begin(t.Context(), nil, at))
	c.Assignment.Add(p)
	align, err := c.deps.Handler.Align(topic, 1, 1)
	require.NoError(t, err)
	part := c.table.parts[p]
	meta := wire.TopicMetadata{Partitions: []wire.PartitionMetadata{{Replicas: []int32{0}}}}
	pair := topics.Pair{Mapping: handler.Topic{Source: topic, Target: topic}, Alignment: align, Source: meta, Target: meta}
	return &topicStart{Pair: pair, parts: []*partition{part}}, part
}

// hook is a log writer that calls a function once, when a log line contains the given text.
type hook struct {
	text string
	then func()
}

func (h *hook) Write(line []byte) (int, error) {
	if then := h.then; then != nil && bytes.Contains(line, []byte(h.text)) {
		h.then = nil
		then()
	}
	return len(line), nil
}

// A partition that goes offline while it starts must be removed from the fetcher. Otherwise its next lane would never
// receive records.
func TestPartitionOfflineDuringStartIsNotFetched(t *testing.T) {
	t.Parallel()
	h := &hook{text: "the partition is running again"}
	c := idle(t, h)
	pair, part := assignOne(t, c, nil)
	part.haltReported = true // so that its recovery is logged
	h.then = func() { require.NoError(t, c.Assignment.Offline(t.Context(), part.source)) }
	require.NoError(t, c.starter.startTopic(t.Context(), pair))
	c.drainer.background.Wait()
	require.Nil(t, h.then)
	require.Zero(t, reflect.ValueOf(c.fetchers).Elem().FieldByName("members").Len())
}

// After a clean stop nothing is in flight, so a changed filter cannot cause duplicates and no event warns of them.
func TestNewEpochAfterACleanStopEmitsNoWarning(t *testing.T) {
	t.Parallel()
	c, _ := idleWithBroker(t)
	pair, part := assignOne(t, c, func(at *offsets.Checkpoint) { at.Clean = true })
	pair.Mapping.Fingerprint = "1:changed"
	require.NoError(t, c.starter.startTopic(t.Context(), pair))
	known, err := c.deps.Store.Load(t.Context(), []route.Partition{part.source})
	require.NoError(t, err)
	at := known[part.source]
	require.Equal(t, int16(1), at.ProducerEpoch)
	require.False(t, at.Clean)
	require.Empty(t, c.deps.Events.Since(0))
}
