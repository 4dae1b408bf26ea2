package versions_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/worker"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/storetest"
)

const (
	deadline = 30 * time.Second
	pollTick = 20 * time.Millisecond
)

// rig mirrors a topic with one partition to a second topic on the same broker.
type rig struct {
	t              *testing.T
	kafka          *kafkatest.Cluster
	source, target string
	state          string
	cfg            connector.Config
	clientID       string        // empty for the default
	deadline       time.Duration // of poll

	connector *connector.Connector
	events    *events.Log
	metrics   *prometheus.Registry
	stop      func()
}

// onVersions runs a test in parallel on each Kafka release, with an empty source and target topic.
func onVersions(t *testing.T, versions []string, test func(r *rig)) {
	t.Helper()
	for _, version := range versions {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			test(newRig(t, kafkatest.Shared(t, version)))
		})
	}
}

func newRig(t *testing.T, kafka *kafkatest.Cluster) *rig {
	t.Helper()
	topic := strings.NewReplacer("/", "-", ".", "-").Replace(t.Name())
	cfg, err := worker.Config(new(config.Default()), time.Now())
	require.NoError(t, err)
	r := &rig{
		t: t, kafka: kafka, source: topic, target: topic + "-copy", state: t.TempDir(),
		cfg: cfg, deadline: deadline,
	}
	r.cfg.CommitInterval, r.cfg.LoopInterval = 100*time.Millisecond, 200*time.Millisecond
	r.cfg.DataLossGracePeriod = time.Second
	r.kafka.CreateTopic(t, r.source, 1, nil)
	r.kafka.CreateTopic(t, r.target, 1, nil)
	return r
}

func (r *rig) partition() route.Partition { return route.Partition{Topic: r.source} }

// start runs the connector until r.stop is called or the test ends.
func (r *rig) start() {
	t := r.t
	t.Helper()
	store, err := storetest.OpenDir(r.state)
	require.NoError(t, err)
	hc := handler.DefaultConfig()
	hc.Rename = "{topic}-copy"
	h, err := handler.New(hc, "src", "dst")
	require.NoError(t, err)
	log := hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: t.Output()})
	reg, id := prometheus.NewRegistry(), route.Route{Source: "src", Target: "dst", ID: r.source}
	r.events = events.NewLog(id, "w1", 100, log, reg)
	r.metrics = reg
	r.events.SetStore(store, offsets.MaxEvents)
	connect := func(role, name string) *clients.Set {
		set, err := clients.New(role, cluster.Config{Name: name, Bootstrap: r.kafka.Bootstrap(), ClientID: r.clientID}, log)
		require.NoError(t, err)
		t.Cleanup(set.Close)
		return set
	}
	c := connector.New(r.cfg, connector.Deps{
		Log: log, Registerer: reg, Route: id, Worker: "w1", Store: store, Events: r.events, Handler: h,
		Source: connect(cluster.RoleSource, "src"), Target: connect(cluster.RoleTarget, "dst"),
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	stopped := false
	r.connector, r.stop = c, func() {
		if !stopped {
			stopped = true
			cancel()
			require.NoError(t, <-done)
			require.NoError(t, store.Close())
		}
	}
	t.Cleanup(r.stop)
	c.Add(r.partition())
}

// values returns n record values, numbered consecutively from first.
func values(first, n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprintf("%06d", first+i)
	}
	return all
}

// produce writes values(first, n) to the source topic, in batches of at most 10 records.
func (r *rig) produce(first, n int) {
	r.t.Helper()
	cl := r.kafka.Client(r.t, kgo.DefaultProduceTopic(r.source), kgo.DisableIdempotentWrite(), kgo.ManualFlushing())
	for chunk := range slices.Chunk(values(first, n), 10) {
		result := kgo.AbortingFirstErrPromise(cl)
		for _, value := range chunk {
			cl.Produce(r.t.Context(), &kgo.Record{Key: []byte(value), Value: []byte(value)}, result.Promise())
		}
		require.NoError(r.t, cl.Flush(r.t.Context()))
		require.NoError(r.t, result.Err())
	}
}

func (r *rig) recreate(topic string) {
	r.t.Helper()
	r.kafka.DeleteTopic(r.t, topic)
	r.kafka.CreateTopic(r.t, topic, 1, nil)
}

// deleteRecords moves the log start offset of a topic, as retention does.
func (r *rig) deleteRecords(topic string, before int64) {
	r.t.Helper()
	var at kadm.Offsets
	at.AddOffset(topic, 0, before, -1)
	deleted, err := kadm.NewClient(r.kafka.Client(r.t)).DeleteRecords(r.t.Context(), at)
	require.NoError(r.t, err)
	require.NoError(r.t, deleted.Error())
}

// shown returns the partition as the API would show it.
func (r *rig) shown() status.Partition {
	report := status.Report{Partitions: r.connector.Partitions()}
	report.Derive()
	return report.Partitions[0]
}

// poll calls check until it reports true. At the deadline, the test fails with the last value that check observed.
func (r *rig) poll(interval time.Duration, check func() (done bool, observed any)) {
	r.t.Helper()
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for end := time.Now().Add(r.deadline); ; <-tick.C {
		done, observed := check()
		if done {
			return
		}
		require.True(r.t, time.Now().Before(end), "timed out; last observed: %+v", observed)
	}
}

func (r *rig) awaitState(state status.State) {
	r.t.Helper()
	r.poll(pollTick, func() (bool, any) {
		s := r.shown()
		return s.State == state, s
	})
}

// awaitCopied waits until the partition is mirroring and has committed the source offset.
func (r *rig) awaitCopied(offset route.Offset) {
	r.t.Helper()
	r.poll(pollTick, func() (bool, any) {
		s := r.shown()
		return s.State == status.StateMirroring && s.Committed == offset && s.LagRecords == 0, s
	})
}

// count returns the number of events of a type since the last start.
func (r *rig) count(kind events.Type) (n int) {
	for _, e := range r.events.Since(0) {
		if e.Type == kind {
			n++
		}
	}
	return n
}

func (r *rig) awaitEvent(kind events.Type) {
	r.t.Helper()
	require.Eventually(r.t, func() bool { return r.count(kind) > 0 }, deadline, pollTick, "no %s event", kind)
}

// awaitTarget waits until the target topic holds exactly these values, in order.
func (r *rig) awaitTarget(want []string) {
	r.t.Helper()
	r.poll(10*pollTick, func() (bool, any) {
		got := r.read(r.target)
		return slices.Equal(want, got), got
	})
}

// read returns the values that a topic holds now.
func (r *rig) read(topic string) (all []string) {
	t := r.t
	t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), deadline)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.kafka.Bootstrap()...), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	require.NoError(t, err)
	defer cl.Close()
	starts, err := kadm.NewClient(cl).ListStartOffsets(ctx, topic)
	require.NoError(t, err)
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, topic)
	require.NoError(t, err)
	for next := starts[topic][0].Offset; next < ends[topic][0].Offset; {
		cl.PollFetches(ctx).EachRecord(func(rec *kgo.Record) { all, next = append(all, string(rec.Value)), rec.Offset+1 })
		require.NoError(t, ctx.Err())
	}
	return all
}
