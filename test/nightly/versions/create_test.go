package versions_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// Kafka 1.1.1 rejects the replication factor -1 in CreateTopics. Of the three topic configs that limit record
// timestamps, Kafka 1 and Kafka 2 support only message.timestamp.difference.max.ms.
func TestTargetTopicIsCreatedWithTheSourceConfigs(t *testing.T) {
	t.Parallel()
	onVersions(t, []string{kafkatest.Kafka1, kafkatest.Kafka2}, func(r *rig) {
		t := r.t
		r.source, r.target = r.source+"-new", r.source+"-new-copy"
		r.kafka.CreateTopic(t, r.source, 1, map[string]string{
			"cleanup.policy": "compact", "retention.ms": "-1", "message.timestamp.difference.max.ms": "3600000",
		})
		r.rules = []handler.Rule{{Match: ".*", Configs: map[string]string{"segment.ms": "123456", "unknown.config": "1"}}}
		r.cfg.TopicConfigs.Enabled = false // otherwise the controller's config sync reports the rejected override
		r.produce(0, 10)
		r.start()
		r.awaitCopied(10)
		r.awaitTarget(values(0, 10))

		described, err := kadm.NewClient(r.kafka.Client(t)).DescribeTopicConfigs(t.Context(), r.target)
		require.NoError(t, err)
		configs := map[string]string{}
		for _, c := range described[0].Configs {
			configs[c.Key] = c.MaybeValue()
		}
		require.Subset(t, configs, map[string]string{
			"cleanup.policy": "compact", "retention.ms": "-1", "segment.ms": "123456",
			"message.timestamp.difference.max.ms": "9223372036854775807",
		})
		require.Equal(t, 1, r.count(events.ConfigConflict), "the rejected override is reported")
	})
}
