package topics

import (
	"maps"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// managerOf returns a Manager for one cluster, which has the topic "source" with default configs and the topic "target".
func managerOf(t *testing.T, targetConfigs map[string]string) *Manager {
	t.Helper()
	fake := kfaketest.NewCluster(t, kfake.SeedTopics(1, "source"))
	require.NoError(t, fake.CreateTopic("target", 1, maps.Clone(targetConfigs)))

	log := hclog.NewNullLogger()
	cfg := cluster.Config{Name: "target", Bootstrap: fake.ListenAddrs()}
	client, err := wire.NewClient(cfg, log)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	adminClient := admin.New(cfg, log)
	t.Cleanup(func() { require.NoError(t, adminClient.Close()) })
	deps := Deps{Log: log, Store: &storetest.Documents{}, Source: client, Target: client, SourceAdmin: adminClient, TargetAdmin: adminClient}
	return NewManager(Config{RequestTimeout: time.Minute}, deps)
}

func overridesOf(t *testing.T, m *Manager) map[string]string {
	t.Helper()
	settings, errs := m.deps.TargetAdmin.DescribeTopicSettings(t.Context(), nil, "target")
	require.Empty(t, errs)
	return settings["target"].Overrides
}

// Regression test: a padding ended with the source's values, or did not start if the target topic had other ones.
func TestPaddingRestoresTheOwnConfigsOfATopic(t *testing.T) {
	t.Parallel()
	own := map[string]string{"cleanup.policy": "compact", "retention.ms": "123000", "max.compaction.lag.ms": "999000000"}
	m := managerOf(t, own)
	require.NoError(t, m.CheckCompactionLag(t.Context(), "target"))
	for _, age := range []time.Duration{time.Hour, time.Minute} { // a second change must not store the temporary values
		require.NoError(t, m.AllowDeleteRecords(t.Context(), "target"))
		_, err := m.LowerCompactionLag(t.Context(), "target", age)
		require.NoError(t, err)
	}
	require.True(t, cleanupConfigs().inEffect(overridesOf(t, m)))
	require.True(t, topicconfig.HasTemporaryLag(overridesOf(t, m)))

	next := NewManager(m.cfg, m.deps) // after a crash
	require.NoError(t, next.RestoreCleanupPolicy(t.Context(), "target", false))
	require.NoError(t, next.RestoreCompactionLag(t.Context(), "source", "target", false))
	require.Equal(t, own, overridesOf(t, m))

	own[maxLag] = "5000"
	require.NoError(t, m.deps.TargetAdmin.SetTopicConfig(t.Context(), "target", maxLag, own[maxLag]))
	require.NoError(t, m.RestoreCompactionLag(t.Context(), "source", "target", true))
	require.Equal(t, own, overridesOf(t, m), "a later change of an operator is kept")
}

func TestOwnConfigsThatLookTemporaryAreKept(t *testing.T) {
	t.Parallel()
	m := managerOf(t, compactWithDeleteRecords())
	require.NoError(t, m.RestoreCleanupPolicy(t.Context(), "target", false))
	require.Equal(t, compactWithDeleteRecords(), overridesOf(t, m))
}

// Regression test: a batch that was too large for another reason lowered max.message.bytes to its own size.
func TestDeadLetterLimitIsNeverLowered(t *testing.T) {
	t.Parallel()
	m := managerOf(t, map[string]string{maxMessageBytes: "8388608"})
	require.NoError(t, m.raiseDeadLetterLimit(t.Context(), "target", 2<<20))
	require.Equal(t, "8388608", overridesOf(t, m)[maxMessageBytes])
	require.NoError(t, m.raiseDeadLetterLimit(t.Context(), "target", 9<<20))
	require.Equal(t, "9437184", overridesOf(t, m)[maxMessageBytes])
}
