package connector_test

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// newShortTargetFixture returns a source topic that keeps everything, and a target topic that does not.
func newShortTargetFixture(t testing.TB) *configFixture {
	t.Helper()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, map[string]string{"retention.ms": "-1"}))
	require.NoError(t, l.target.CreateTopic("orders-copy", 1, map[string]string{"retention.ms": "5000"}))
	return l
}

// addOtherRoute writes the lineage record of a route from another cluster.
func (l *configFixture) addOtherRoute() {
	l.t.Helper()
	target := newClients(l.t, cluster.RoleTarget, cluster.Config{Bootstrap: l.target.ListenAddrs()}, hclog.NewNullLogger())
	text, _ := lineage.Format([]lineage.Hop{{Route: "other", Cluster: "elsewhere", Topic: "orders"}}, lineage.MaxBytes)
	records := map[string]string{"orders-copy": text}
	require.NoError(l.t, target.Groups.SaveGroupMetadata(l.t.Context(), lineage.Group("other"), records))
}

func (l *configFixture) awaitCopying() {
	l.t.Helper()
	testkit.AwaitTrue(l.t, func() bool { return l.connector.Shown()[0].Copying })
}

func TestTopicWithAnotherWriterStartsAfterTheOperatorRaisesItsRetention(t *testing.T) {
	t.Parallel()
	for _, writer := range []string{"declared", "lineage record", "has just created the topic"} {
		t.Run(writer, func(t *testing.T) {
			t.Parallel()
			kfaketest.Simulate(t, func(t *kfaketest.T) {
				l := newShortTargetFixture(t)
				switch writer {
				case "lineage record":
					l.addOtherRoute()
				case "has just created the topic":
					l.alter(l.target, "orders-copy", topicconfig.TimestampBeforeMaxMs, topicconfig.Unlimited)
				}
				l.mirror(func(cfg *connector.Config, h *handler.Config) {
					cfg.TopicConfigs = topicconfig.Policy{Enabled: true, ExistingTopics: writer != "has just created the topic"}
					h.Shared = writer == "declared"
				})

				command := "kafka-configs.sh --bootstrap-server " + l.target.ListenAddrs()[0]
				reason := l.awaitEvents(events.ConfigConflict, 1)[0].Reason
				require.Contains(t, reason, command)
				require.Contains(t, reason, "--alter --topic orders-copy --add-config 'retention.ms=-1'")
				shown := l.connector.Shown()[0]
				require.NotNil(t, shown.Halt())
				require.True(t, status.Has(shown.Conditions, status.ConfigConflict))
				l.requireCreated("orders-copy", map[string]string{"retention.ms": "5000"})

				l.alter(l.target, "orders-copy", "retention.ms", "-1")
				l.awaitCopying()
			})
		})
	}
}

func TestSharedTopicStartsIfItsRetentionIsLeftToTheOperator(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		policy    topicconfig.Policy
		overrides map[string]string
	}{
		"override":       {topicconfig.Policy{Enabled: true}, map[string]string{"retention.ms": "5000"}},
		"exclusion":      {topicconfig.Policy{Enabled: true, Exclude: []string{"retention.ms"}}, nil},
		"no config sync": {topicconfig.Policy{}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newShortTargetFixture(t)
			l.mirror(func(cfg *connector.Config, h *handler.Config) {
				cfg.TopicConfigs = tc.policy
				h.Rules = []handler.Rule{{Match: "orders", Shared: new(true), Configs: tc.overrides}}
			})
			l.awaitCopying()
			l.requireCreated("orders-copy", map[string]string{"retention.ms": "5000"})
		})
	}
}

func TestOnlyWriterRaisesTheRetentionBeforeItsFirstRecord(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		l := newShortTargetFixture(t)
		l.mirror(func(cfg *connector.Config, _ *handler.Config) {
			cfg.TopicConfigs = topicconfig.Policy{Enabled: true, ExistingTopics: true}
		})
		l.awaitCopying()
		l.requireCreated("orders-copy", map[string]string{"retention.ms": "-1"})
		require.Len(t, l.awaitEvents(events.ConfigSynced, 1), 1)
	})
}

func TestIrreversibleRenameKeepsTheDataOfEverySourceTopic(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		l := newConfigFixture(t)
		for name, retention := range map[string]string{
			"eu.orders": "1000", "us.orders": "5000", "test.orders": "-1", "us.bills": "-1",
		} {
			require.NoError(t, l.source.CreateTopic(name, 1, map[string]string{"retention.ms": retention}))
		}
		l.connector, l.events, _ = startAs(t, l.source.ListenAddrs(), l.target.ListenAddrs(), openDir(t, t.TempDir()),
			func(cfg *connector.Config, h *handler.Config) {
				cfg.TopicConfigs = topicconfig.Policy{Enabled: true}
				cfg.Selection = lineage.Selection{Include: []string{".*"}, Exclude: []string{"test.*"}}
				h.Rules = []handler.Rule{{Match: `[a-z]+\.(.*)`, Rename: "$1"}}
			})

		l.connector.Assignment.Add(parts("eu.orders", 1)...) // another worker mirrors us.orders
		l.awaitCopying()
		l.requireCreated("orders", map[string]string{"retention.ms": "5000"})

		require.NoError(t, l.source.CreateTopic("za.orders", 1, map[string]string{"retention.ms": "9000"}))
		l.connector.Assignment.Add(parts("za.orders", 1)...)
		testkit.AwaitTrue(t, func() bool { return l.connector.Shown()[1].Copying })
		l.requireCreated("orders", map[string]string{"retention.ms": "9000"})
	})
}

func TestCopyGetsTheReplicationFactorOfItsSource(t *testing.T) {
	t.Parallel()
	for name, policy := range map[string]topicconfig.Policy{"forward": {}, "reverse": topicconfig.Policy{}.Reverse()} {
		l := &configFixture{t: t, source: kfaketest.NewCluster(t, kfake.NumBrokers(4)), target: kfaketest.NewCluster(t, kfake.NumBrokers(5))}
		_, err := l.admin(l.source).CreateTopic(t.Context(), 1, 4, nil, "orders")
		require.NoError(t, err)
		l.mirror(func(cfg *connector.Config, _ *handler.Config) { cfg.TopicConfigs = policy })
		l.awaitCopying()
		require.Equal(t, 4, l.target.TopicInfo("orders-copy").NumReplicas, name)
	}
}

func TestReverseDirectionCreatesATopicWithItsFormerReplicationFactor(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	target := kfaketest.NewCluster(t, kfake.NumBrokers(4))
	l.target = target
	require.NoError(t, l.source.CreateTopic("orders", 1, map[string]string{"retention.ms": "5000"}))

	store := openDir(t, t.TempDir())
	remember := func(string, topicconfig.Original, bool) (topicconfig.Original, bool) {
		return topicconfig.Original{Replicas: 2}, true
	}
	require.NoError(t, topicconfig.Originals(store).Update(t.Context(), []string{"orders"}, remember))
	l.connector, l.events, _ = startAs(t, l.source.ListenAddrs(), target.ListenAddrs(), store,
		func(cfg *connector.Config, h *handler.Config) {
			cfg.TopicConfigs = topicconfig.Policy{}.Reverse()
			h.Rules = []handler.Rule{{Match: ".*", Configs: map[string]string{"retention.ms": "5000"}}}
		})
	l.connector.Assignment.Add(parts("orders", 1)...)

	l.requireCreated("orders-copy", map[string]string{"retention.ms": "-1"})
	require.Equal(t, 2, target.TopicInfo("orders-copy").NumReplicas)
	require.Contains(t, l.awaitEvents(events.ConfigConflict, 1)[0].Reason, "retention.ms")
}

func TestNewTopicFollowsASourceThatNoLongerDeletesByRetention(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, map[string]string{"cleanup.policy": "compact"}))
	require.NoError(t, l.target.CreateTopic("orders-copy", 1, map[string]string{"cleanup.policy": "compact,delete"}))

	store := openDir(t, t.TempDir())
	created := func(string, topicconfig.Record, bool) (topicconfig.Record, bool) {
		return topicconfig.Record{Creating: []string{"cleanup.policy"}}, true
	}
	require.NoError(t, topicconfig.Records(store).Update(t.Context(), []string{"orders-copy"}, created))
	l.connector, l.events, _ = startAs(t, l.source.ListenAddrs(), l.target.ListenAddrs(), store,
		func(cfg *connector.Config, _ *handler.Config) { cfg.TopicConfigs.Enabled = true })
	l.connector.Assignment.Add(parts("orders", 1)...)

	testkit.AwaitTrue(t, func() bool {
		shown := l.connector.Shown()
		return len(shown) > 0 && (shown[0].Copying || shown[0].Halt() != nil)
	})
	require.Nil(t, l.connector.Shown()[0].Halt())
	l.requireCreated("orders-copy", map[string]string{"cleanup.policy": "compact"})
}
