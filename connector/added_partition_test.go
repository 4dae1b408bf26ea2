package connector_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// `start: latest` skips only the records that a topic had when it was discovered. A partition that is added later is
// copied from its start.
func TestPartitionAddedLaterIsCopiedFromItsStart(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	const topic = "growing"
	k.CreateTopic(t, topic, 1, nil)
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 100})
	c, stop := start(t, k.Bootstrap(), k.Bootstrap(), t.TempDir(), func(cfg *connector.Config) { cfg.Start = connector.StartLatest })
	first := route.Partition{Topic: topic}
	c.Assignment.Add(first)
	awaitCopied(t, c, first)

	admin := kadm.NewClient(k.Client(t))
	_, err := admin.CreatePartitions(t.Context(), 1, topic)
	require.NoError(t, err)
	kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, Records: 1000, First: 100})
	added := route.Partition{Topic: topic, Partition: 1}
	c.Assignment.Add(added)
	awaitCopied(t, c, first, added)
	stop()

	ends, err := admin.ListEndOffsets(t.Context(), topic, topic+"-copy")
	require.NoError(t, err)
	source, _ := ends.Lookup(topic, 1)
	target, _ := ends.Lookup(topic+"-copy", 1)
	require.Positive(t, source.Offset)
	require.Equal(t, source.Offset, target.Offset)
	source0, _ := ends.Lookup(topic, 0)
	target0, _ := ends.Lookup(topic+"-copy", 0)
	require.Equal(t, source0.Offset-100, target0.Offset)
}

// awaitCopied waits until the partitions have started and their topics have caught up.
func awaitCopied(t testing.TB, c *connector.Connector, parts ...route.Partition) {
	t.Helper()
	for _, p := range parts {
		caughtUp(t, c, p.Topic)
		testkit.AwaitTrue(t, func() bool { return stateOf(c, p).LagRecords == 0 }, "lag of %s", p)
	}
}
