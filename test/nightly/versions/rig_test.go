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
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// rig mirrors a topic with one partition to a second topic on the same broker.
type rig struct {
	t              *testing.T
	kafka          *kafkatest.Cluster
	source, target string
	state          string
	cfg            connector.Config
	rules          []handler.Rule
	clientID       string // empty for the default

	connector *connector.Connector
	events    *events.Log
	metrics   *prometheus.Registry
	stop      func()
}

// broker returns the shared broker of a Kafka release. Old releases do not change, and each needs two more JVMs. So
// Kafka 1 represents them, and the tests on the others run only with CAUSEWAY_LONG=1.
func broker(t *testing.T, version string) *kafkatest.Cluster {
	t.Helper()
	if version == kafkatest.Kafka0 || version == kafkatest.Kafka2 {
		testkit.LongOnly(t)
	}
	return kafkatest.Shared(t, version)
}

// onVersions runs a test in parallel on each Kafka release, with an empty source and target topic.
func onVersions(t *testing.T, versions []string, test func(r *rig)) {
	t.Helper()
	for _, version := range versions {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			test(newRig(t, broker(t, version)))
		})
	}
}

func newRig(t *testing.T, kafka *kafkatest.Cluster) *rig {
	t.Helper()
	topic := strings.NewReplacer("/", "-", ".", "-").Replace(t.Name())
	cfg, err := worker.Config(new(config.Default()).SectionRoute(), time.Now())
	require.NoError(t, err)
	r := &rig{
		t: t, kafka: kafka, source: topic, target: topic + "-copy", state: t.TempDir(),
		cfg: cfg,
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
	hc.Rules = r.rules
	h, err := handler.New(hc, "src", "dst")
	require.NoError(t, err)
	log := hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: t.Output()})
	reg, id := prometheus.NewRegistry(), route.Route{Source: "src", Target: "dst", Instance: r.source}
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
	c.Assignment.Add(r.partition())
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

// shown returns the partition as the API would show it.
func (r *rig) shown() status.Partition {
	report := status.Report{Partitions: r.connector.Status.Partitions(false)}
	return *report.Derived()[0]
}

// poll calls check until it reports true. Otherwise the test fails with the last value that check observed.
func (r *rig) poll(check func() (done bool, observed any)) {
	r.t.Helper()
	testkit.Await(r.t, func() error {
		done, observed := check()
		if !done {
			return fmt.Errorf("last observed: %+v", observed)
		}
		return nil
	})
}

func (r *rig) awaitState(state status.State) {
	r.t.Helper()
	r.poll(func() (bool, any) {
		s := r.shown()
		return s.State == state, s
	})
}

// awaitCopied waits until the partition is mirroring and has committed the source offset.
func (r *rig) awaitCopied(offset route.Offset) {
	r.t.Helper()
	r.poll(func() (bool, any) {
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
	testkit.AwaitTrue(r.t, func() bool { return r.count(kind) > 0 }, "no %s event", kind)
}

// awaitTarget waits until the target topic holds exactly these values, in order.
func (r *rig) awaitTarget(want []string) {
	r.t.Helper()
	r.poll(func() (bool, any) {
		got := r.read(r.target)
		return slices.Equal(want, got), got
	})
}

// read returns the values that a topic holds now.
func (r *rig) read(topic string) (all []string) {
	r.t.Helper()
	for _, record := range kafkatest.Records(r.t, r.kafka.Bootstrap(), topic)[0] {
		all = append(all, string(record.Value))
	}
	return all
}
