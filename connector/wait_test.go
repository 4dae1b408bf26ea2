package connector_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// A worker that owns one partition of a topic must wait only for that partition, because another worker copies the
// rest.
func TestWaitOnAWorkerCountsOnlyItsPartitions(t *testing.T) {
	t.Parallel()
	kc := kfaketest.NewCluster(t, kfake.SeedTopics(2, "orders"), kfake.SeedTopics(1, "others"))
	cl := kfaketest.NewClient(t, kc, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	produce(t, cl, &kgo.Record{Topic: "orders", Partition: 0, Value: []byte("ours")}, &kgo.Record{Topic: "orders", Partition: 1, Value: []byte("not ours")})

	c, stop := start(t, kc.ListenAddrs(), kc.ListenAddrs(), t.TempDir(), func(*connector.Config) {})
	defer stop()
	require.NoError(t, c.Assignment.Online(t.Context(), route.Partition{Topic: "orders"}))
	awaitCopied(t, c, route.Partition{Topic: "orders"})
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	remainingLag, ok, err := c.Waiter.WaitCaughtUp(ctx, "orders", 0)
	require.NoError(t, err)
	require.True(t, ok, "%d behind", remainingLag)
	_, _, err = c.Waiter.WaitCaughtUp(t.Context(), "others", 1)
	require.ErrorContains(t, err, "others")
}
