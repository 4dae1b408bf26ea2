package connector_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// The worker is never told that it has lost the partition, like a worker that was frozen during a failover.
func TestFencedWorkerWritesNothingAndResumesFromASeed(t *testing.T) {
	t.Parallel()
	kc, err := embedded.NewCluster(t.Context(), kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	require.NoError(t, err)
	t.Cleanup(kc.Close)
	cl := kfaketest.NewClient(t, kc, kgo.DefaultProduceTopic("orders"))
	store := openDir(t, t.TempDir())
	p, target := route.Partition{Topic: "orders"}, route.Partition{Topic: "orders-copy"}
	load := func() offsets.Checkpoint {
		stored, err := store.Load(t.Context(), []route.Partition{p})
		require.NoError(t, err)
		return stored[p]
	}
	produce(t, cl, kgo.StringRecord("mirrored"))
	c, _ := startOn(t, kc.ListenAddrs(), kc.ListenAddrs(), store, func(cfg *connector.Config) {
		cfg.Spill.Dir, cfg.Spill.MaxBytes = t.TempDir(), 1<<30
	})
	c.Assignment.Add(p)
	caughtUp(t, c, "orders")
	require.NoError(t, c.Assignment.Offline(t.Context(), p))
	require.Empty(t, load().Owners.List(), "a clean stop needs no fence")

	c.Assignment.Add(p)
	caughtUp(t, c, "orders")
	var sealed offsets.Checkpoint
	testkit.AwaitTrue(t, func() bool {
		running := load()
		sealed = running.Seal()
		return store.Begin(t.Context(), &running, sealed) == nil
	})
	require.Len(t, sealed.Owners.List(), 1)
	client, err := wire.NewClient(cluster.Config{Name: "c", Bootstrap: kc.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(client.Close)
	require.Empty(t, client.WriteMarkers(t.Context(), 0, []wire.Marker{{Partition: target, ProducerID: sealed.ProducerID, ProducerEpoch: wire.FenceEpoch}}))

	produce(t, cl, kgo.StringRecord("stranded"))
	var report status.Partition
	testkit.Await(t, func() error {
		report = *c.Status.Partitions(false)[0]
		foundSeal := strings.Contains(report.LastError, offsets.ErrSealed.Error())
		if !foundSeal || !status.Has(report.Conditions, status.PartitionNotStarted) {
			return fmt.Errorf("the partition has not stopped at the sealed checkpoint: %+v", report)
		}
		return nil
	})
	require.Contains(t, report.LastError, "--route default")
	require.EqualValues(t, 2, kc.PartitionInfo(target.Topic, 0).HighWatermark, "one record and the marker")
	require.True(t, sealed.Equal(load()))

	seed := sealed
	seed.Sealed = false
	seed.Clean = true
	seed.Opened = false
	seed.Sequence = 0
	seed.TargetOffset = 2
	seed.Mode.Seed = true
	seed.ProducerID, _, err = client.InitProducerID(t.Context())
	require.NoError(t, err)
	require.NoError(t, store.Begin(t.Context(), &sealed, seed))
	caughtUp(t, c, "orders")
	require.EqualValues(t, 3, kc.PartitionInfo(target.Topic, 0).HighWatermark)
}

func TestLateStartAddsNoPartitionsToAPromotedTopic(t *testing.T) {
	t.Parallel()
	kc, err := embedded.NewCluster(t.Context(), kfake.NumBrokers(1),
		kfake.SeedTopics(2, "orders"), kfake.SeedTopics(1, "orders-copy"))
	require.NoError(t, err)
	t.Cleanup(kc.Close)
	store := openDir(t, t.TempDir())
	p := route.Partition{Topic: "orders"}
	require.NoError(t, store.Begin(t.Context(), nil, offsets.NotStarted(p).Seal()))

	c, _ := startOn(t, kc.ListenAddrs(), kc.ListenAddrs(), store, func(cfg *connector.Config) { cfg.AddPartitions = true })
	c.Assignment.Add(p)
	testkit.AwaitTrue(t, func() bool {
		reports := c.Status.Partitions(false)
		return len(reports) == 1 && strings.Contains(reports[0].LastError, offsets.ErrSealed.Error())
	})
	require.Len(t, kc.PartitionInfos("orders-copy"), 1)
}
