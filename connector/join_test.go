package connector_test

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/internal/writers"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kfaketest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// newJoinFixture returns a source topic that keeps everything, and a target topic that another route has just created.
// The returned function publishes that route's need.
func newJoinFixture(t testing.TB) (l *configFixture, publish func()) {
	t.Helper()
	l = newConfigFixture(t)
	created := map[string]string{
		"cleanup.policy": "delete", "retention.ms": "5000", "message.timestamp.before.max.ms": topicconfig.Unlimited,
	}
	require.NoError(t, l.source.CreateTopic("orders", 1, map[string]string{"retention.ms": "-1"}))
	require.NoError(t, l.target.CreateTopic("orders-copy", 1, created))

	return l, func() {
		target, err := clients.New(cluster.RoleTarget, cluster.Config{Bootstrap: l.target.ListenAddrs()}, hclog.NewNullLogger())
		require.NoError(t, err)
		defer target.Close()
		other := writers.NewRegistry(route.Route{Name: "other"}, nil, target.Groups, openStore(t))
		need := other.Identify(topicconfig.Need{Configs: created, Created: true}, nil, route.TopicID{})
		require.NoError(t, other.Publish(t.Context(), writers.Published{}, map[string]topicconfig.Need{"orders-copy": need}))
	}
}

func openStore(t testing.TB) offsets.Store {
	t.Helper()
	store := openDir(t, t.TempDir())
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	return store
}

func TestFirstRecordWaitsForTheRouteThatHasJustCreatedTheTopic(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		l, publish := newJoinFixture(t)
		listed := make(chan struct{}, 2)
		l.target.ControlKey(int16(kmsg.ListGroups), func(kmsg.Request) (kmsg.Response, error, bool) {
			l.target.KeepControl()
			select {
			case listed <- struct{}{}:
			default:
			}
			return nil, nil, false
		})
		l.mirror(nil)
		testkit.AwaitTrue(t, func() bool { return len(listed) == cap(listed) })
		require.Equal(t, status.StateStarting, l.connector.Shown()[0].State)

		publish()
		started := func() bool { return l.connector.Shown()[0].State != status.StateStarting }
		testkit.AwaitTrue(t, started)
		l.requireCreated("orders-copy", map[string]string{"retention.ms": "-1"})
		require.Empty(t, l.awaitEvents(events.ConfigConflict, 0))
	})
}

func TestRouteThatMayNotRaiseTheRetentionOfASharedTopicShowsTheConflict(t *testing.T) {
	t.Parallel()
	l, publish := newJoinFixture(t)
	publish()
	l.target.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.IncrementalAlterConfigs}, Err: kerr.TopicAuthorizationFailed, Count: -1})
	l.mirror(nil)
	require.Contains(t, l.awaitEvents(events.ConfigConflict, 1)[0].Reason, "retention.ms=5000")
	require.NotEmpty(t, l.risk())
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
