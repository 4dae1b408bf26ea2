package connector_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// eventTypes returns the types of a partition's events, in order.
func eventTypes(log *events.Log, p route.Partition) (types []events.Type) {
	all := log.Since(0)
	for _, e := range all {
		if e.Topic == p.Topic && e.Partition != nil && *e.Partition == p.Partition {
			types = append(types, e.Type)
		}
	}
	return types
}

// Regression test: a recreated topic must not be reported as caught up just because it has as many records as the old
// topic. In that case the old topic's acknowledged offset equals the new topic's log end offset.
func TestRecreatedTopicIsNotCaughtUpUntilCopied(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "again"
	write := func(value string) {
		cl := k.Client(t, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for p := range int32(3) {
			for range 5 {
				produce(t, cl, &kgo.Record{Partition: p, Value: []byte(value)})
			}
		}
	}
	k.CreateTopic(t, topic, 3, nil)
	write("old")
	store := openDir(t, t.TempDir())
	c, log, _ := startWith(t, k.Bootstrap(), k.Bootstrap(), store, func(cfg *connector.Config) {
		cfg.LoopInterval = time.Hour // the periodic check must not be needed
	})
	c.Assignment.Add(parts(topic, 3)...)
	caughtUp(t, c, topic)

	k.RecreateTopic(t, topic, 3)
	write("new")
	for _, p := range parts(topic, 3) {
		lag := stateOf(c, p).LagRecords
		if !slices.Contains(eventTypes(log, p), events.TopicRecreated) { // on a slow machine, the new topic may already be detected
			require.EqualValues(t, -1, lag)
		}
	}
	caughtUp(t, c, topic)
	fresh := 0
	for _, r := range read(t, k.Bootstrap(), topic+"-copy", 30) {
		if string(r.Value) == "new" {
			fresh++
		}
	}
	require.Equal(t, 15, fresh)
	for _, p := range parts(topic, 3) {
		require.Equal(t, []events.Type{events.TopicRecreated}, eventTypes(log, p), "a recreation halts no partition")
		require.Equal(t, status.StateMirroring, stateOf(c, p).State)
	}
}

// Regression test: if the target topic is recreated while the worker is stopped, the partition must halt, and an event
// must report that the copied records are lost.
func TestTargetRecreatedWhileStoppedIsReported(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	p, state := route.Partition{Topic: "meanwhile"}, t.TempDir()
	k.CreateTopic(t, p.Topic, 1, nil)
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: p.Topic, Records: 10})
	c, stop := start(t, k.Bootstrap(), k.Bootstrap(), state, nil)
	c.Assignment.Add(p)
	caughtUp(t, c, p.Topic)
	stop()

	k.RecreateTopic(t, p.Topic+"-copy", 1)
	store := openDir(t, state)
	c, log, _ := startWith(t, k.Bootstrap(), k.Bootstrap(), store, nil)
	c.Assignment.Add(p)
	testkit.AwaitTrue(t, func() bool { return slices.Contains(eventTypes(log, p), events.PartitionHalted) })
	require.Equal(t, []events.Type{events.TargetChanged, events.PartitionHalted}, eventTypes(log, p))
	require.Never(t, func() bool { return c.Commands.Retry(p) && len(eventTypes(log, p)) > 2 }, 400*time.Millisecond, 50*time.Millisecond, "the event was emitted again at a retry")
}
