package admin

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestClientWithABootstrapTopicDoesNotListAllTopics(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"orders", "missing"} {
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			fake, client := newCluster(t, nil, kfake.AllowAutoTopicCreation())
			var listings atomic.Int32
			fake.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
				if metadata, ok := req.(*kmsg.MetadataRequest); ok && metadata.Topics == nil {
					listings.Add(1)
				}
				return nil, nil, false
			})
			client.SetBootstrapTopic(topic)
			require.NoError(t, client.CreateTopic(t.Context(), TopicSpec{Name: "payments", Partitions: 1, ReplicationFactor: 1}))
			require.Zero(t, listings.Load())
			topics, err := partitionCounts(t.Context(), client)
			require.NoError(t, err)
			require.Contains(t, topics, "payments")
			require.NotContains(t, topics, "missing")
		})
	}
}
