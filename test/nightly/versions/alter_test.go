package versions_test

import (
	"maps"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// Kafka 1.1.1 has only AlterConfigs, which resets every config that the request omits.
func TestAlteringAConfigKeepsTheOtherOverrides(t *testing.T) {
	t.Parallel()
	onVersions(t, []string{kafkatest.Kafka1, kafkatest.Kafka2}, func(r *rig) {
		t, topic := r.t, r.target+"-altered"
		r.kafka.CreateTopic(t, topic, 1, map[string]string{"segment.ms": "123456", "retention.ms": "1000"})
		adminClient := admin.New(cluster.Config{Name: "target", Bootstrap: r.kafka.Bootstrap()}, hclog.NewNullLogger())
		t.Cleanup(func() { require.NoError(t, adminClient.Close()) })
		require.Empty(t, adminClient.AlterTopicConfigs(t.Context(), map[string]map[string]string{topic: {"flush.ms": "5"}}, true))
		require.Equal(t, errclass.Invalid, errclass.Of(adminClient.SetTopicConfig(t.Context(), topic, "unknown.config", "1")))
		require.NoError(t, adminClient.SetTopicConfig(t.Context(), topic, "retention.ms", "-1"))

		judge := kadm.NewClient(r.kafka.Client(t))
		r.poll(func() (bool, any) {
			described, err := judge.DescribeTopicConfigs(t.Context(), topic)
			require.NoError(t, err)
			overrides := map[string]string{}
			for _, c := range described[0].Configs {
				if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
					overrides[c.Key] = c.MaybeValue()
				}
			}
			return maps.Equal(overrides, map[string]string{"segment.ms": "123456", "retention.ms": "-1"}), overrides
		})
		_, err := adminClient.Bindings(t.Context())
		require.ErrorIs(t, err, admin.ErrNoAuthorizer)
	})
}
