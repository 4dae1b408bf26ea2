package connector_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// flakyStore is a store that several connectors share and that can be made unavailable.
type flakyStore struct {
	offsets.Store

	down        atomic.Bool
	failedCalls atomic.Int64 // the number of calls while it was down
}

func newFlakyStore(t *testing.T) *flakyStore {
	t.Helper()
	store := openDir(t, t.TempDir())
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	return &flakyStore{Store: store}
}

func (s *flakyStore) checkAvailable() error {
	if s.down.Load() {
		s.failedCalls.Add(1)
		return fmt.Errorf("test: %w", offsets.ErrUnavailable)
	}
	return nil
}

func (s *flakyStore) Load(ctx context.Context, ps []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	if err := s.checkAvailable(); err != nil {
		return nil, err
	}
	return s.Store.Load(ctx, ps)
}

func (s *flakyStore) Save(ctx context.Context, cs []offsets.Checkpoint) error {
	return errors.Join(s.checkAvailable(), s.saveIfUp(ctx, cs))
}

func (s *flakyStore) saveIfUp(ctx context.Context, cs []offsets.Checkpoint) error {
	if s.down.Load() {
		return nil
	}
	return s.Store.Save(ctx, cs)
}

func (s *flakyStore) Begin(ctx context.Context, old *offsets.Checkpoint, next offsets.Checkpoint) error {
	if err := s.checkAvailable(); err != nil {
		return err
	}
	return s.Store.Begin(ctx, old, next)
}

func (s *flakyStore) BeginAll(ctx context.Context, all []offsets.BeginRequest) error {
	if err := s.checkAvailable(); err != nil {
		return err
	}
	return s.Store.BeginAll(ctx, all)
}

func (*flakyStore) Close() error { return nil } // newFlakyStore closes the underlying store

func (s *flakyStore) at(t *testing.T, p route.Partition) (c offsets.Checkpoint, ok bool) {
	t.Helper()
	all, err := s.Store.Load(t.Context(), []route.Partition{p})
	require.NoError(t, err)
	c, ok = all[p]
	return c, ok
}

func stateOf(c *connector.Connector, p route.Partition) status.Partition {
	for _, s := range c.Shown() {
		if s.Source() == p {
			return s
		}
	}
	return status.Partition{}
}

// Regression test: if another worker has written to the target in a newer producer epoch, this worker must reload the
// partition's checkpoint and resume. The partition must not halt when the data loss grace period ends.
func TestLaneResumesFromNewerStoredEpoch(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "superseded"
	k.CreateTopic(t, topic, 1, nil)
	store := newFlakyStore(t)
	part := route.Partition{Topic: topic}
	load := func(first int) {
		kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: first, Records: 100})
	}
	load(0)
	ours, _ := startOn(t, k.Bootstrap(), k.Bootstrap(), store, nil)
	ours.Assignment.Add(part)
	awaitCopied(t, ours, part)
	testkit.AwaitTrue(t, func() bool { c, _ := store.at(t, part); return c.SourceOffset == 100 })

	ours.Assignment.Suspend()
	theirs, stop := startOn(t, k.Bootstrap(), k.Bootstrap(), store, func(cfg *connector.Config) { cfg.Isolation = connector.ReadUncommitted })
	theirs.Assignment.Add(part)
	load(100)
	caughtUp(t, theirs, topic)
	stop()
	c, _ := store.at(t, part)
	require.Equal(t, int16(1), c.ProducerEpoch)

	ours.Assignment.Resume()
	load(200)
	caughtUp(t, ours, topic)
	equal(t, k, topic)
}

func TestOfflinePartitionIsCommittedAndRemoved(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "leaving"
	k.CreateTopic(t, topic, 2, nil)
	store := newFlakyStore(t)
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 1000})
	c, _ := startOn(t, k.Bootstrap(), k.Bootstrap(), store, func(cfg *connector.Config) { cfg.CommitInterval = time.Hour })
	both := parts(topic, 2)
	for _, p := range both {
		require.NoError(t, c.Assignment.Online(t.Context(), p))
		require.NoError(t, c.Assignment.Online(t.Context(), p))
	}
	awaitCopied(t, c, both...)
	acked := stateOf(c, both[0]).Acked
	require.NoError(t, c.Assignment.Offline(t.Context(), both[0]))
	at, ok := store.at(t, both[0])
	require.True(t, ok)
	require.Equal(t, acked, at.SourceOffset)
	require.True(t, at.Clean)
	require.NoError(t, c.Assignment.Offline(t.Context(), both[0]), "Offline is idempotent")
	require.Len(t, c.Shown(), 1)

	require.NoError(t, c.Assignment.Online(t.Context(), both[0]))
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: 1000, Records: 1000})
	caughtUp(t, c, topic)
	equal(t, k, topic)
}

// Online and Offline return immediately even if both clusters are unreachable.
func TestOnlineAndOfflineDoNotWaitForKafka(t *testing.T) {
	t.Parallel()
	kafkatest.Require(t)
	store := newFlakyStore(t)
	part := route.Partition{Topic: "nowhere"}
	first := offsets.Checkpoint{Partition: part, SourceOffset: 5, TargetOffset: 5, ProducerID: 7, LeaderEpoch: -1, Writer: "w0", Clean: true}
	require.NoError(t, store.Begin(t.Context(), nil, first))
	c, _ := startOn(t, []string{"127.0.0.1:1"}, []string{"127.0.0.1:1"}, store, nil)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	require.NoError(t, c.Assignment.Online(ctx, part))
	at, _ := store.at(t, part)
	require.Equal(t, "w1", at.Writer, "the worker name is not stored")
	require.True(t, at.Clean, "storing the worker name must not change Clean")
	require.NoError(t, c.Assignment.Online(ctx, route.Partition{Topic: "nowhere", Partition: 1}), "without a checkpoint there is no name to store")
	awaitState(t, c, part, status.StateStarting)
	require.NoError(t, c.Assignment.Offline(ctx, part))
	require.Len(t, c.Shown(), 1)
}

func TestUnavailableStoreIsRetried(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "storeless"
	k.CreateTopic(t, topic, 2, nil)
	store := newFlakyStore(t)
	load := func(first int) {
		kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: first, Records: 1000})
	}
	load(0)
	c, stop := startOn(t, k.Bootstrap(), k.Bootstrap(), store, nil)
	both := parts(topic, 2)
	require.NoError(t, c.Assignment.Online(t.Context(), both[0]))
	awaitCopied(t, c, both[0])

	store.down.Store(true)
	online := make(chan error, 1)
	go func() { online <- c.Assignment.Online(t.Context(), both[1]) }() // the test waits for this goroutine
	before := stateOf(c, both[0]).Acked
	load(1000)
	testkit.AwaitTrue(t, func() bool { return stateOf(c, both[0]).Acked > before }, "a running partition must continue")
	requests := store.failedCalls.Load()
	testkit.AwaitTrue(t, func() bool { return store.failedCalls.Load() > requests+2 })
	require.Empty(t, online)
	c.Assignment.Add(both[1]) // assign the partition without writing to the store
	testkit.AwaitTrue(t, func() bool { return strings.Contains(stateOf(c, both[1]).Reason, offsets.ErrUnavailable.Error()) })
	require.Equal(t, status.StateStarting, stateOf(c, both[1]).State, "an unavailable store must not halt a partition")

	store.down.Store(false)
	require.NoError(t, <-online)
	caughtUp(t, c, topic)
	stop()
	equal(t, k, topic)
	for _, p := range both {
		at, _ := store.at(t, p)
		require.True(t, at.Clean, p.String())
	}
}

func TestPartitionStartedWhileSuspendedWaitsForResume(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "suspended"
	k.CreateTopic(t, topic, 1, nil)
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100})
	c, _ := startOn(t, k.Bootstrap(), k.Bootstrap(), newFlakyStore(t), nil)
	part := route.Partition{Topic: topic}
	c.Assignment.Suspend()
	require.NoError(t, c.Assignment.Online(t.Context(), part))
	testkit.AwaitTrue(t, func() bool { return stateOf(c, part).Acked >= 0 })
	require.False(t, stateOf(c, part).Copying)
	require.Zero(t, stateOf(c, part).Position, "fetched while suspended")
	c.Assignment.Resume()
	caughtUp(t, c, topic)
	equal(t, k, topic)
}
