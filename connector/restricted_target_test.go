package connector_test

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The target has no InitProducerId and no DescribeProducers. It must get no Fetch request, only gzip, and only small
// requests.
func TestRestrictedTargetNeedsAtLeastOnceDelivery(t *testing.T) {
	t.Parallel()
	testkit.NotShort(t)
	const partitions, limit = 8, 100_000
	versions := kversion.Stable()
	for _, key := range []kmsg.Key{kmsg.InitProducerID, kmsg.DescribeProducers} {
		versions.SetMaxKeyVersion(key.Int16(), -1)
	}
	newCluster := func(id string, opts ...kfake.Opt) *kfake.Cluster {
		return kfaketest.NewCluster(t, append(opts, kfake.ClusterID(id), kfake.SeedTopics(partitions, "t"))...)
	}
	a := newCluster("a")
	b := newCluster("b", kfake.MaxVersions(versions))
	dir := t.TempDir()
	for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
		client, err := kgo.NewClient(kgo.SeedBrokers(a.ListenAddrs()...), kgo.ProducerBatchCompression(codec),
			kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.DefaultProduceTopic("t"))
		require.NoError(t, err)
		records := make([]*kgo.Record, 1000)
		for i := range records {
			records[i] = &kgo.Record{Value: make([]byte, 2000)}
			_, _ = rand.Read(records[i].Value[:1000]) // never fails
		}
		produce(t, client, records...)
		client.Close()
	}
	seen := watchTarget(b)

	c, _, stop := startSameName(t, a, b, dir, func(*connector.Config) {})
	c.Assignment.Add(parts("t", partitions)...)
	testkit.AwaitTrue(t, func() bool { return c.Shown()[0].State == status.StateHalted })
	require.Contains(t, c.Shown()[0].Reason, route.AtLeastOnceHint)
	stop()

	c, _, stop = startSameName(t, a, b, dir, func(cfg *connector.Config) {
		cfg.AtLeastOnce = true
		cfg.TargetCodecs = mirror.Codecs{batch.Gzip}
		cfg.MaxRequestBytes = limit
	})
	c.Assignment.Add(parts("t", partitions)...)
	awaitCopied(t, c, parts("t", partitions)...)
	stop()
	seen.mu.Lock()
	fetches := seen.fetches
	largest := seen.largest
	codecs := seen.codecs
	seen.mu.Unlock()
	require.Zero(t, fetches)
	require.LessOrEqual(t, largest, limit)
	require.Equal(t, map[batch.Codec]bool{batch.Gzip: true}, codecs)
	kafkatest.Replays(t, a.ListenAddrs(), b.ListenAddrs(), "t", "t")
}

// slowStore delays commits while delayed is set, and can report a quota as the cause.
type slowStore struct {
	offsets.Store

	delayed, throttled atomic.Bool
}

func (s *slowStore) Save(ctx context.Context, checkpoints []offsets.Checkpoint) error {
	if s.delayed.Load() {
		return offsets.ErrUnavailable
	}
	return s.Store.Save(ctx, checkpoints)
}

func (s *slowStore) Conditions() []status.Condition {
	if s.throttled.Load() {
		return []status.Condition{status.Throttled.OfRoute("a quota")}
	}
	return nil
}

func TestAtLeastOncePartitionThatWaitsForAThrottledCommitIsNotDegraded(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		a, b := fakeCluster(t, "a", "t"), fakeCluster(t, "b", "t")
		dir := openDir(t, t.TempDir())
		store := &slowStore{Store: dir}
		c, _, _ := startAs(t, a.ListenAddrs(), b.ListenAddrs(), store, func(cfg *connector.Config, hc *handler.Config) {
			cfg.AtLeastOnce, hc.Rename = true, "{topic}"
		})
		appendRecord(t, a, "t")
		c.Assignment.Add(parts("t", 1)...)
		awaitCopied(t, c, parts("t", 1)...)
		store.delayed.Store(true)
		defer store.delayed.Store(false)
		testkit.AwaitTrue(t, func() bool {
			appendRecord(t, a, "t")
			return status.Has(c.Status.Partitions(false)[0].Conditions, status.StateUnavailable)
		})
		store.throttled.Store(true)
		shown := c.Shown()[0]
		require.Equal(t, status.StateMirroring, shown.State)
		require.NotEmpty(t, shown.Throttled)
	})
}

// targetRequests summarizes the requests to a target.
type targetRequests struct {
	mu      sync.Mutex
	fetches int
	largest int // size of the largest Produce request, with its header and its size field
	codecs  map[batch.Codec]bool
}

func watchTarget(k *kfake.Cluster) *targetRequests {
	seen := &targetRequests{codecs: map[batch.Codec]bool{}}
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID("causeway"))
	k.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		seen.mu.Lock()
		defer seen.mu.Unlock()
		switch req := req.(type) {
		case *kmsg.FetchRequest:
			seen.fetches++
		case *kmsg.ProduceRequest:
			seen.largest = max(seen.largest, len(format.AppendRequest(nil, req, 0)))
			for _, p := range req.Topics[0].Partitions {
				seen.codecs[batch.Batch(p.Records).Codec()] = true
			}
		}
		return nil, nil, false
	})
	return seen
}
