package connector_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
)

func TestMaxRequestSizeBoundsProduceRequests(t *testing.T) {
	t.Parallel()
	const limit = 20_000
	a, b := fakeCluster(t, "a", "t"), fakeCluster(t, "b", "t")
	client, err := kgo.NewClient(kgo.SeedBrokers(a.ListenAddrs()...), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(time.Second))
	require.NoError(t, err)
	defer client.Close()
	var records []*kgo.Record
	for range 100 {
		records = append(records, &kgo.Record{Topic: "t", Value: make([]byte, 1000)})
	}
	produce(t, client, records...)
	var exceeded atomic.Bool
	b.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if len(req.AppendTo(nil)) > limit {
			exceeded.Store(true)
		}
		return nil, nil, false
	})
	c, _, _ := startSameName(t, a, b, t.TempDir(), func(cfg *connector.Config) { cfg.MaxRequestBytes = limit })
	c.Add(parts("t", 1)...)
	awaitCopied(t, c, parts("t", 1)...)
	require.EqualValues(t, 100, b.PartitionInfo("t", 0).HighWatermark)
	require.False(t, exceeded.Load())
}
