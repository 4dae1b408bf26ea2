package connector_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// interruptedStore simulates a crash during BeginAll. Every call of BeginAll fails, but the first call stores one
// checkpoint before it fails.
type interruptedStore struct {
	offsets.Store

	calls atomic.Int64
}

func (s *interruptedStore) BeginAll(ctx context.Context, all []offsets.BeginRequest) error {
	if s.calls.Add(1) > 1 {
		return errors.New("cut")
	}
	return errors.Join(s.Store.BeginAll(ctx, all[:1]), errors.New("cut"))
}

// `start: latest` skips the records that a topic has when the route first runs. This must apply to all partitions, even
// if the process stopped after storing the initial checkpoint of only one partition.
func TestInterruptedFirstStartStillStartsAtLatest(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(2, "orders"), kfake.SeedTopics(1, "later"))
	cl := kfaketest.NewClient(t, kc, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	record := func(topic string, p int32) *kgo.Record {
		return &kgo.Record{Topic: topic, Partition: p, Value: []byte("x")}
	}
	produce(t, cl, record("orders", 0), record("orders", 1), record("later", 0))

	state := t.TempDir()
	latest := func(cfg *connector.Config) { cfg.Start = connector.StartLatest }
	store := openDir(t, state)
	require.NoError(t, offsets.SaveFirstDiscovery(t.Context(), store, offsets.NoRoute(), map[string]int32{"orders": 2}))
	interrupted := &interruptedStore{Store: store}
	c, stop := startOn(t, kc.ListenAddrs(), kc.ListenAddrs(), interrupted, latest)
	c.Assignment.Add(parts("orders", 2)...)
	testkit.AwaitTrue(t, func() bool { return interrupted.calls.Load() > 1 })
	stop()

	c, stop = start(t, kc.ListenAddrs(), kc.ListenAddrs(), state, latest)
	c.Assignment.Add(append(parts("orders", 2), route.Partition{Topic: "later"})...)
	awaitCopied(t, c, append(parts("orders", 2), route.Partition{Topic: "later"})...)
	produce(t, cl, record("orders", 0), record("orders", 1))
	awaitTarget := func(topic string, p int32, want int64) {
		t.Helper()
		testkit.AwaitTrue(t, func() bool {
			info := kc.PartitionInfo(topic, p)
			return info != nil && info.HighWatermark >= want
		})
	}
	awaitTarget("orders-copy", 0, 1)
	awaitTarget("orders-copy", 1, 1)
	awaitTarget("later-copy", 0, 1)
	stop()
	require.Equal(t, int64(1), kc.PartitionInfo("orders-copy", 0).HighWatermark)
	require.Equal(t, int64(1), kc.PartitionInfo("orders-copy", 1).HighWatermark, "the record from before the first discovery must be skipped")
}
