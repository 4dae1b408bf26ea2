package provision_test

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/provision"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func newWriter(t *testing.T, rules kfaketest.ConfigRules) (provision.Writer, *kfake.Cluster) {
	t.Helper()
	fake := kfaketest.NewCluster(t)
	kfaketest.RestrictConfigs(fake, rules)
	client := admin.New(cluster.Config{Name: "target", Bootstrap: fake.ListenAddrs()}, hclog.NewNullLogger())
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	return provision.Writer{Admin: client}, fake
}

func wanted() map[string]string {
	return map[string]string{"cleanup.policy": "compact", "compression.type": "zstd", "delete.retention.ms": "86400000", "retention.ms": "5000"}
}

func create(t *testing.T, writer provision.Writer, required ...string) provision.Result {
	t.Helper()
	spec := admin.TopicSpec{Name: "orders", Partitions: 1, ReplicationFactor: 1, Configs: wanted()}
	return writer.Create(t.Context(), []provision.Topic{{TopicSpec: spec, Required: required}})["orders"]
}

func differingKeys(result provision.Result) (keys []string) {
	for _, difference := range result.Differences {
		keys = append(keys, difference.Key)
	}
	return keys
}

func TestConfigsThatTheClusterDoesNotApplyAreDifferences(t *testing.T) {
	t.Parallel()
	for name, rules := range map[string]kfaketest.ConfigRules{
		"rejected": {Rejected: []string{"compression.type"}},
		"ignored":  {Ignored: []string{"compression.type"}},
		"replaced": {Replaced: map[string]string{"compression.type": "lz4"}},
	} {
		check := func(t *testing.T, result provision.Result) {
			t.Helper()
			require.NoError(t, result.Err)
			require.Equal(t, []string{"compression.type"}, differingKeys(result))
			require.Equal(t, name == "rejected", result.Differences[0].Rejected)
			require.Subset(t, result.Overrides, map[string]string{"cleanup.policy": "compact", "retention.ms": "5000"})
		}
		t.Run("create with a "+name+" config", func(t *testing.T) {
			t.Parallel()
			writer, _ := newWriter(t, rules)
			check(t, create(t, writer))
		})
		t.Run("alter with a "+name+" config", func(t *testing.T) {
			t.Parallel()
			writer, fake := newWriter(t, rules)
			require.NoError(t, fake.CreateTopic("orders", 1, nil))
			check(t, writer.Alter(t.Context(), map[string]map[string]string{"orders": wanted()})["orders"])
		})
	}
}

func TestRejectedConfigThatEqualsTheDefaultIsNoDifference(t *testing.T) {
	t.Parallel()
	writer, _ := newWriter(t, kfaketest.ConfigRules{Rejected: []string{"delete.retention.ms"}})
	result := create(t, writer)
	require.True(t, result.Created)
	require.Empty(t, result.Differences)
}

func TestRejectedSizeLimitIsLoweredOnlyAsFarAsNecessary(t *testing.T) {
	t.Parallel()
	writer, _ := newWriter(t, kfaketest.ConfigRules{Maximum: map[string]int{"max.message.bytes": 8 << 20}})
	topic := provision.Topic{Name: "orders", Partitions: 1, ReplicationFactor: 1, Configs: map[string]string{"max.message.bytes": "50000000"}}
	result := writer.Create(t.Context(), []provision.Topic{topic})["orders"]
	require.Equal(t, "8388608", result.Effective["max.message.bytes"])
	require.Equal(t, []string{"max.message.bytes"}, differingKeys(result))
}

func TestTopicIsNotCreatedWithoutARequiredConfig(t *testing.T) {
	t.Parallel()
	writer, fake := newWriter(t, kfaketest.ConfigRules{Rejected: []string{"cleanup.policy"}})
	require.Equal(t, errclass.Invalid, errclass.Of(create(t, writer, "cleanup.policy").Err))
	require.Nil(t, fake.TopicInfo("orders"))
}

func TestTopicIsCreatedIfThePolicyDoesNotApplyToValidation(t *testing.T) {
	t.Parallel()
	writer, _ := newWriter(t, kfaketest.ConfigRules{Rejected: []string{"compression.type"}, SkipsValidation: true})
	result := create(t, writer)
	require.True(t, result.Created)
	require.Equal(t, map[string]string{"cleanup.policy": "compact"}, result.Overrides)
}

func TestExistingTopicAndValidationAreNotCreations(t *testing.T) {
	t.Parallel()
	writer, fake := newWriter(t, kfaketest.ConfigRules{})
	writer.ValidateOnly = true
	require.False(t, create(t, writer).Created)
	require.Nil(t, fake.TopicInfo("orders"))

	writer.ValidateOnly = false
	require.NoError(t, fake.CreateTopic("orders", 1, nil))
	result := create(t, writer)
	require.NoError(t, result.Err)
	require.False(t, result.Created)
}
