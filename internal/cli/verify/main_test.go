package verify

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func embedded(t *testing.T, topics ...string) *kfake.Cluster {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	for _, topic := range topics {
		require.NoError(t, c.CreateTopic(topic, 2, nil))
	}
	return c
}

func fill(t *testing.T, c *kfake.Cluster, topic string, records ...kgo.Record) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	require.NoError(t, err)
	defer client.Close()
	for i := range records {
		r := records[i]
		r.Topic = topic
		require.NoError(t, client.ProduceSync(t.Context(), &r).FirstErr())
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

// run compares the topics of a comma-separated list. The route argument holds additional YAML keys for the route
// section of the configuration.
func run(t *testing.T, source, target *kfake.Cluster, topics, route string) (Result, error) {
	t.Helper()
	f := config.Default()
	require.NoError(t, yamlconf.Decode([]byte("route: {"+route+"}"), &f, nil))
	f.Route.Source.Bootstrap, f.Route.Target.Bootstrap = source.ListenAddrs(), target.ListenAddrs()
	f.Route.Topics.Include = config.SplitPatterns(topics)
	f.Route.Source.Name = "a"
	return Run(t.Context(), Config{Route: f.SectionRoute(), Timeout: 50 * time.Millisecond, Sample: 1})
}

// mustRun is like run, but fails the test on an error.
func mustRun(t *testing.T, source, target *kfake.Cluster, topics, route string) Result {
	t.Helper()
	found, err := run(t, source, target, topics, route)
	require.NoError(t, err)
	return found
}
