package connector_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// startMonitoring runs a connector that checks its target frequently, and waits until a topic is copied.
func startMonitoring(t *testing.T, k *kafkatest.Cluster, topic string, create bool) (*connector.Connector, *events.Log) {
	t.Helper()
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100})
	store := openDir(t, t.TempDir())
	c, log, _ := startAs(t, k.Bootstrap(), k.Bootstrap(), store, func(cfg *connector.Config, h *handler.Config) {
		cfg.LoopInterval = 300 * time.Millisecond
		cfg.CreateTopics = create
		h.PartitionMismatch = handler.Modulo
		cfg.AddPartitions = create
	})
	c.Assignment.Add(parts(topic, 2)...)
	caughtUp(t, c, topic)
	return c, log
}

// awaitChanges waits until the reasons of the topic-level target_changed warnings are exactly want.
func awaitChanges(t *testing.T, log *events.Log, want ...string) {
	t.Helper()
	var got []string
	log.Await(t.Context(), testkit.Timeout, events.TargetChanged, func() bool {
		got = nil
		for _, e := range log.Since(0) {
			if e.Type == events.TargetChanged && e.Severity == events.Warning && e.Partition == nil {
				got = append(got, e.Reason)
			}
		}
		return len(got) >= len(want)
	})
	require.Equal(t, want, got)
}

// Regression test: a change of a target topic's configs must be detected while the route runs, and reported with an
// event. After a switch from LogAppendTime to CreateTime, copied records must have the source's timestamps.
func TestTargetConfigsChangedWhileRunningAreNoticed(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "altered"
	k.CreateTopic(t, topic, 2, map[string]string{"message.timestamp.type": "LogAppendTime"})
	k.CreateTopic(t, topic+"-copy", 2, map[string]string{"message.timestamp.type": "LogAppendTime", "max.message.bytes": "900000"})
	c, log := startMonitoring(t, k, topic, true)
	cl := k.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var want []string
	for _, row := range []struct{ key, from, to string }{
		{"max.message.bytes", "900000", "800000"},
		{"cleanup.policy", "delete", "compact"},
		{"compression.type", "producer", "gzip"},
		{"message.timestamp.type", "LogAppendTime", "CreateTime"},
	} {
		_, err := kadm.NewClient(cl).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: row.key, Value: &row.to}}, topic+"-copy")
		require.NoError(t, err)
		want = append(want, "topic altered-copy: "+row.key+" is "+row.to+" instead of "+row.from)
		awaitChanges(t, log, want...)
	}
	written := int64(100)
	testkit.AwaitTrue(t, func() bool { // the drain is asynchronous, so the old lane may copy one more record
		produce(t, cl, &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().Add(-time.Hour)})
		written++
		kafkatest.AwaitRecords(t, k.Bootstrap(), topic+"-copy", written)
		source, copied := kafkatest.Records(t, k.Bootstrap(), topic)[0], kafkatest.Records(t, k.Bootstrap(), topic+"-copy")[0]
		require.Len(t, copied, len(source))
		last := len(source) - 1
		return copied[last].Timestamp.Equal(source[last].Timestamp)
	}, "the copy does not have the source's timestamp")
	caughtUp(t, c, topic)
	awaitChanges(t, log, want...)
}

// Regression test: partitions that are added to the target topic must be used without a restart of the worker. Source
// partitions must then stop sharing a target partition.
func TestTargetGrownWhileRunningIsNoticed(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "widened"
	k.CreateTopic(t, topic, 2, nil)
	k.CreateTopic(t, topic+"-copy", 1, nil)
	c, log := startMonitoring(t, k, topic, false)
	cl := k.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	_, err := kadm.NewClient(cl).CreatePartitions(t.Context(), 1, topic+"-copy")
	require.NoError(t, err)
	awaitChanges(t, log, "topic widened-copy: 2 partitions instead of 1")
	second := parts(topic, 2)[1]
	testkit.AwaitTrue(t, func() bool { return slices.Contains(eventTypes(log, second), events.TargetChanged) })
	produce(t, cl, &kgo.Record{Topic: topic, Partition: 1, Value: []byte("v")})
	caughtUp(t, c, topic)
	copied := kafkatest.Records(t, k.Bootstrap(), topic+"-copy")
	require.Len(t, copied[0], 100)
	require.Len(t, copied[1], 1)
	require.Equal(t, []events.Type{events.TargetChanged}, eventTypes(log, second))
}

func TestTargetGrownWithItsSourceEmitsNoWarning(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "abreast"
	k.CreateTopic(t, topic, 2, nil)
	c, log := startMonitoring(t, k, topic, true)
	admin := kadm.NewClient(k.Client(t))
	_, err := admin.CreatePartitions(t.Context(), 1, topic)
	require.NoError(t, err)
	c.Assignment.Add(parts(topic, 3)...)
	awaitCopied(t, c, parts(topic, 3)...)
	// The warning for this change proves that the target has been checked again.
	_, err = admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "compression.type", Value: new("lz4")}}, topic+"-copy")
	require.NoError(t, err)
	awaitChanges(t, log, "topic abreast-copy: compression.type is lz4 instead of producer")
}

// awaitTargetCheck changes a target config twice and waits for both events. A complete check has then run since the
// first change.
func (o *outage) awaitTargetCheck(log *events.Log) {
	o.t.Helper()
	for _, limit := range []string{"2000000", "3000000"} {
		_, err := o.targetAdmin().AlterTopicConfigs(o.t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: &limit}}, "orders-copy")
		require.NoError(o.t, err)
		testkit.AwaitTrue(o.t, func() bool {
			return slices.ContainsFunc(log.Since(0), func(e events.Event) bool { return strings.Contains(e.Reason, "is "+limit) })
		})
	}
}

func (o *outage) targetAdmin() *kadm.Client {
	o.t.Helper()
	cl := kfaketest.NewClient(o.t, o.target)
	return kadm.NewClient(cl)
}

// startMonitoring copies to a one-partition topic that the route must not grow, and checks the target frequently.
func (o *outage) startMonitoring() *events.Log {
	o.t.Helper()
	_, err := o.targetAdmin().CreateTopic(o.t.Context(), 1, 1, nil, "orders-copy")
	require.NoError(o.t, err)
	store := openDir(o.t, o.state)
	c, log, _ := startAs(o.t, o.source.ListenAddrs(), o.target.ListenAddrs(), store, func(cfg *connector.Config, _ *handler.Config) {
		o.spills(cfg)
		cfg.LoopInterval, cfg.CreateTopics = 300*time.Millisecond, false
		cfg.AddPartitions = false
	})
	o.produce(10)
	c.Assignment.Add(parts("orders", 1)...)
	o.requireExactCopy()
	return log
}

func TestTargetChangeDoesNotHaltSourceWithMorePartitions(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	log := o.startMonitoring()
	_, err := kadm.NewClient(o.cl).CreatePartitions(t.Context(), 1, "orders")
	require.NoError(t, err)
	o.awaitTargetCheck(log)
	o.produce(10)
	o.requireExactCopy()
}

func TestTargetChangeKeepsSpillOfRecreatedSource(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	o := newOutage(t)
	log := o.startMonitoring()
	o.failProduce.Store(true)
	o.produce(1500)
	o.awaitSpilled(1500)
	o.recreateSource()
	o.awaitTargetCheck(log)
	o.failProduce.Store(false)
	o.requireExactCopy()
}
