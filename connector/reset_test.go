package connector_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func offsetSpec(t *testing.T, text string) route.OffsetSpec {
	t.Helper()
	p, err := route.ParseOffsetSpec(text)
	require.NoError(t, err)
	return p
}

// values returns the values of the n records in a topic's copy.
func values(t *testing.T, k *kafkatest.Cluster, topic string, n int) (vs []string) {
	t.Helper()
	for _, r := range read(t, k.Bootstrap(), topic+"-copy", n) {
		vs = append(vs, string(r.Value))
	}
	return vs
}

// write produces records whose values are the numbers from first up to but excluding end, one per batch. Their
// timestamps are one second apart, and record 0 is one hour old.
func write(t *testing.T, cl *kgo.Client, first, end int) (started time.Time) {
	t.Helper()
	started = time.Now().Add(-time.Hour).Truncate(time.Second)
	for i := first; i < end; i++ {
		produce(t, cl, &kgo.Record{Value: []byte(strconv.Itoa(i)), Timestamp: started.Add(time.Duration(i) * time.Second)})
	}
	return started
}

func numbers(first, end int) (vs []string) {
	for i := first; i < end; i++ {
		vs = append(vs, strconv.Itoa(i))
	}
	return vs
}

func TestResetMovesTheCheckpointInANewEpoch(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "reset"
	k.CreateTopic(t, topic, 1, nil)
	cl := k.Client(t, kgo.DefaultProduceTopic(topic))
	store := newFlakyStore(t)
	part := route.Partition{Topic: topic}
	c, eventLog, _ := startWith(t, k.Bootstrap(), k.Bootstrap(), store, nil)
	c.Assignment.Add(part)
	started := write(t, cl, 0, 10)
	caughtUp(t, c, topic)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	reset := func(to string) error { return c.Commands.Reset(ctx, part, connector.Reset{To: offsetSpec(t, to)}) }

	var want []string
	epoch := int16(0)
	for _, step := range []struct {
		to     string
		copied []string // the records that are copied again
		events []events.Type
	}{
		{"earliest", numbers(0, 10), []events.Type{events.CheckpointOverridden, events.DuplicatesPossible}},
		{"7", numbers(7, 10), []events.Type{events.CheckpointOverridden, events.DuplicatesPossible}},
		{started.Add(4 * time.Second).UTC().Format(time.RFC3339), numbers(4, 10), []events.Type{events.CheckpointOverridden, events.DuplicatesPossible}},
		{"10", nil, []events.Type{events.CheckpointOverridden}},
		{"latest", nil, []events.Type{events.CheckpointOverridden}},
	} {
		before := len(eventTypes(eventLog, part))
		require.NoError(t, reset(step.to), step.to)
		epoch++
		at, _ := store.at(t, part)
		require.Equal(t, epoch, at.ProducerEpoch, step.to)
		if len(want) == 0 {
			want = numbers(0, 10)
		}
		want = append(want, step.copied...)
		caughtUp(t, c, topic)
		require.Equal(t, want, values(t, k, topic, len(want)), step.to)
		require.Equal(t, step.events, eventTypes(eventLog, part)[before:], step.to)
	}

	// Skipped records are reported, and the records after them are copied.
	c.Commands.Configure(topic, route.TopicSettings{Paused: true})
	write(t, cl, 10, 20)
	require.NoError(t, reset("15"))
	require.Contains(t, eventTypes(eventLog, part), events.RangeSkipped)
	testkit.AwaitTrue(t, func() bool { return stateOf(c, part).State == status.StatePaused }, "a reset must not resume a paused partition")
	c.Commands.Configure(topic, route.TopicSettings{})
	caughtUp(t, c, topic)
	want = append(want, numbers(15, 20)...)
	require.Equal(t, want, values(t, k, topic, len(want)))

	// An offset that is out of range is rejected, and nothing changes.
	at, _ := store.at(t, part)
	err := reset("21")
	outside, ok := errors.AsType[*recovery.RangeError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, recovery.RangeError{To: 21, Start: 0, End: 20}, *outside)
	write(t, cl, 20, 21)
	caughtUp(t, c, topic)
	now, _ := store.at(t, part)
	require.Equal(t, at.ProducerEpoch, now.ProducerEpoch)
	require.ErrorIs(t, c.Commands.Reset(ctx, route.Partition{Topic: "nowhere"}, connector.Reset{}), connector.ErrNotAssigned)
}

func TestResetToLatestStaysBeforeOpenTransactions(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "reset-latest"
	k.CreateTopic(t, topic, 1, nil)
	write(t, k.Client(t, kgo.DefaultProduceTopic(topic)), 0, 5)
	open := k.Client(t, kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic))
	require.NoError(t, open.BeginTransaction())
	produce(t, open, &kgo.Record{Value: []byte("5")})
	store := newFlakyStore(t)
	part := route.Partition{Topic: topic}
	c, _ := startOn(t, k.Bootstrap(), k.Bootstrap(), store, nil)
	c.Commands.Configure(topic, route.TopicSettings{Paused: true})
	c.Assignment.Add(part)
	require.NoError(t, c.Commands.Reset(t.Context(), part, connector.Reset{To: offsetSpec(t, "latest")}))
	at, _ := store.at(t, part)
	require.Equal(t, route.Offset(5), at.SourceOffset)
	require.NoError(t, open.EndTransaction(t.Context(), kgo.TryCommit))
	c.Commands.Configure(topic, route.TopicSettings{})
	caughtUp(t, c, topic)
	require.Equal(t, []string{"5"}, values(t, k, topic, 1))
}

// A worker may be killed after it has executed a reset command but before it has removed the command. The next owner
// then finds the same command and must not execute it again.
func TestInterruptedResetIsNotAppliedTwice(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "reset-once"
	k.CreateTopic(t, topic, 1, nil)
	write(t, k.Client(t, kgo.DefaultProduceTopic(topic)), 0, 5)
	store := newFlakyStore(t)
	part := route.Partition{Topic: topic}
	c, _ := startOn(t, k.Bootstrap(), k.Bootstrap(), store, nil)
	c.Assignment.Add(part)
	caughtUp(t, c, topic)

	interrupted := errors.New("interrupted")
	var saved route.ProducerEpoch
	r := connector.Reset{To: offsetSpec(t, "earliest"), SaveFrom: func(_ context.Context, from route.ProducerEpoch) error { saved = from; return interrupted }}
	require.ErrorIs(t, c.Commands.Reset(t.Context(), part, r), interrupted)
	at, _ := store.at(t, part)
	require.Equal(t, route.ProducerEpoch{ProducerID: at.ProducerID, Epoch: 0}, saved)
	require.Zero(t, at.ProducerEpoch, "the reset must not be applied before From is saved")

	r.From, r.SaveFrom = &saved, nil
	require.NoError(t, c.Commands.Reset(t.Context(), part, r), "From is saved and the reset is not applied yet")
	caughtUp(t, c, topic)
	require.NoError(t, c.Commands.Reset(t.Context(), part, r), "From is saved and the reset is already applied")
	caughtUp(t, c, topic)
	at, _ = store.at(t, part)
	require.Equal(t, int16(1), at.ProducerEpoch)
	require.Equal(t, slices.Concat(numbers(0, 5), numbers(0, 5)), values(t, k, topic, 10))
}

// A reset ends the halt of a partition whose target topic was recreated. A reset waits for an unreachable cluster, and
// can be canceled.
func TestResetResumesPartitionWithRecreatedTarget(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "reset-recreated"
	k.CreateTopic(t, topic, 1, nil)
	cl := k.Client(t, kgo.DefaultProduceTopic(topic))
	write(t, cl, 0, 5)
	part := route.Partition{Topic: topic}
	state := t.TempDir()
	c, stop := start(t, k.Bootstrap(), k.Bootstrap(), state, nil)
	c.Assignment.Add(part)
	caughtUp(t, c, topic)
	stop()

	admin := kadm.NewClient(cl)
	_, err := admin.DeleteTopic(t.Context(), topic+"-copy")
	require.NoError(t, err)
	testkit.AwaitTrue(t, func() bool {
		topics, err := admin.ListTopics(t.Context(), topic+"-copy")
		return err == nil && !topics.Has(topic+"-copy")
	})
	c, _ = start(t, k.Bootstrap(), k.Bootstrap(), state, nil)
	c.Assignment.Add(part)
	awaitState(t, c, part, status.StateHalted)
	require.NoError(t, c.Commands.Reset(t.Context(), part, connector.Reset{To: offsetSpec(t, "2")}))
	caughtUp(t, c, topic)
	require.Equal(t, numbers(2, 5), values(t, k, topic, 3))

	unreachable, _ := startOn(t, []string{"127.0.0.1:1"}, k.Bootstrap(), newFlakyStore(t), nil)
	unreachable.Assignment.Add(part)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, unreachable.Commands.Reset(ctx, part, connector.Reset{}), context.DeadlineExceeded)
	again, cancel2 := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel2()
	require.ErrorIs(t, unreachable.Commands.Reset(again, part, connector.Reset{}), context.DeadlineExceeded, "the first reset was canceled, so the second is not rejected as busy")
}

func TestRetryResumesHaltedPartitionImmediately(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "retry"
	k.CreateTopic(t, topic, 1, nil)
	k.CreateTopic(t, topic+"-copy", 1, map[string]string{"max.message.bytes": "2000"})
	cl := k.Client(t, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	c, _ := start(t, k.Bootstrap(), k.Bootstrap(), t.TempDir(), func(cfg *connector.Config) {
		cfg.Timers.HaltRetryInterval = time.Hour
	})
	part := route.Partition{Topic: topic}
	c.Assignment.Add(part)
	produce(t, cl, &kgo.Record{Value: make([]byte, 5000)})
	awaitState(t, c, part, status.StateHalted)
	_, err := kadm.NewClient(cl).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("100000")}}, topic+"-copy")
	require.NoError(t, err)
	testkit.AwaitTrue(t, func() bool {
		require.True(t, c.Commands.Retry(part))
		return stateOf(c, part).State == status.StateMirroring
	})
	caughtUp(t, c, topic)
	require.False(t, c.Commands.Retry(route.Partition{Topic: "nowhere"}))
}

func TestSettingsApplyToPartitionsAssignedLater(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "settings"
	k.CreateTopic(t, topic, 2, nil)
	const records, limit = 4000, 200 // records per partition, and records per second
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 2 * records, ValueBytes: 1000, Codec: "none", BatchBytes: 16 << 10})
	c, _ := start(t, k.Bootstrap(), k.Bootstrap(), t.TempDir(), nil)
	both := parts(topic, 2)
	set := route.TopicSettings{}
	set.Set(0, route.Settings{Paused: true})
	set.Set(1, route.Settings{Limits: route.Limits{RecordsPerSecond: limit}})
	c.Commands.Configure(topic, set)
	started := time.Now()
	c.Assignment.Add(both...)
	acked := func(p route.Partition) int { return int(max(stateOf(c, p).Acked, 0)) }
	testkit.AwaitTrue(t, func() bool { return stateOf(c, both[0]).State == status.StatePaused && acked(both[1]) >= 2*limit })
	require.Zero(t, acked(both[0]), "copied records while paused")
	require.Less(t, acked(both[1]), int((time.Since(started).Seconds()+2)*limit), "faster than the limit")
	c.Commands.Configure(topic, route.TopicSettings{})
	caughtUp(t, c, topic)
	equal(t, k, topic)
}
