package cli

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	inmemory "github.com/causeway-mirror/causeway/internal/kafka/embedded"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func embedded(t *testing.T, topics ...string) *kfake.Cluster {
	t.Helper()
	c, err := inmemory.NewCluster(t.Context(), kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	for _, topic := range topics {
		require.NoError(t, c.CreateTopic(topic, 2, nil))
	}
	return c
}

func fill(t *testing.T, c *kfake.Cluster, topic string, records ...kgo.Record) {
	t.Helper()
	site := kafkatest.NewSite(t, c.ListenAddrs(), kgo.DefaultProduceTopic(topic))
	for _, record := range records {
		site.Send(&record)
	}
}

func sampleRecords() []kgo.Record {
	at := time.UnixMilli(1_700_000_000_000)
	return []kgo.Record{
		{Key: []byte("a"), Value: []byte("1"), Timestamp: at},
		{Key: []byte("b"), Value: nil, Timestamp: at.Add(time.Second)},
		{Key: nil, Value: []byte{}, Timestamp: at},
		{Key: []byte("c"), Value: []byte("3"), Timestamp: at, Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("x")}, {Key: "h", Value: nil}}},
		{Key: []byte("d"), Value: []byte("4"), Timestamp: at, Partition: 1},
	}
}
