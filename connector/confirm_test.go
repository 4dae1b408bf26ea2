package connector_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/connector"
)

func TestWaitDoesNotSucceedRightAfterTheTargetTopicIsDeleted(t *testing.T) {
	t.Parallel()
	kc, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	require.NoError(t, err)
	t.Cleanup(kc.Close)
	cl, err := kgo.NewClient(kgo.SeedBrokers(kc.ListenAddrs()...), kgo.DefaultProduceTopic("orders"))
	require.NoError(t, err)
	t.Cleanup(cl.Close)
	produce(t, cl, kgo.StringRecord("x"))
	c, _ := start(t, kc.ListenAddrs(), kc.ListenAddrs(), t.TempDir(), func(cfg *connector.Config) { cfg.LoopInterval = time.Hour })
	c.Add(parts("orders", 1)...)
	caughtUp(t, c, "orders")

	_, err = kadm.NewClient(cl).DeleteTopic(t.Context(), "orders-copy")
	require.NoError(t, err)
	_, ok, err := c.WaitCaughtUp(t.Context(), "orders", 0)
	require.False(t, ok, "deleted")
	require.Error(t, err)
	require.NoError(t, kc.CreateTopic("orders-copy", 1, nil))
	_, ok, err = c.WaitCaughtUp(t.Context(), "orders", 0)
	require.False(t, ok, "recreated")
	require.Error(t, err)
}
