package connector_test

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func TestMaxRequestSizeBoundsProduceRequests(t *testing.T) {
	t.Parallel()
	const limit = 20_000
	a, b := fakeCluster(t, "a", "t"), fakeCluster(t, "b", "t")
	client := kfaketest.NewClient(t, a, kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ManualFlushing())
	for range 100 {
		client.Produce(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 1000)}, nil)
	}
	require.NoError(t, client.Flush(t.Context()))
	var exceeded atomic.Bool
	b.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if len(req.AppendTo(nil)) > limit {
			exceeded.Store(true)
		}
		return nil, nil, false
	})
	c, _, _ := startSameName(t, a, b, t.TempDir(), func(cfg *connector.Config) { cfg.MaxRequestBytes = limit })
	c.Assignment.Add(parts("t", 1)...)
	awaitCopied(t, c, parts("t", 1)...)
	require.EqualValues(t, 100, b.PartitionInfo("t", 0).HighWatermark)
	require.False(t, exceeded.Load())
}
