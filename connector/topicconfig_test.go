package connector_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// configFixture is a source and a target cluster in memory, and a connector that compares their configs often.
type configFixture struct {
	t              testing.TB
	source, target *kfake.Cluster
	store          offsets.EventReader
	connector      *connector.Connector
	events         *events.Log
}

func newConfigFixture(t testing.TB) *configFixture {
	t.Helper()
	return &configFixture{t: t, source: kfaketest.NewCluster(t), target: kfaketest.NewCluster(t)}
}

// mirror starts the connector with partition 0 of the topic "orders".
func (l *configFixture) mirror(change func(*connector.Config, *handler.Config)) {
	l.t.Helper()
	store := openDir(l.t, l.t.TempDir())
	l.store = store
	l.connector, l.events, _ = startAs(l.t, l.source.ListenAddrs(), l.target.ListenAddrs(), store,
		func(cfg *connector.Config, h *handler.Config) {
			cfg.LoopInterval = 50 * time.Millisecond
			if change != nil {
				change(cfg, h)
			}
		})
	l.connector.Assignment.Add(parts("orders", 1)...)
}

func (l *configFixture) admin(c *kfake.Cluster) *kadm.Client {
	l.t.Helper()
	cl := kfaketest.NewClient(l.t, c)
	return kadm.NewClient(cl)
}

func (l *configFixture) alter(c *kfake.Cluster, topic, key, value string) {
	l.t.Helper()
	_, err := l.admin(c).AlterTopicConfigs(l.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	require.NoError(l.t, err)
}

// requireCreated waits for a target topic and checks some of its configs.
func (l *configFixture) requireCreated(topic string, want map[string]string) {
	l.t.Helper()
	testkit.AwaitTrue(l.t, func() bool { return l.target.TopicInfo(topic) != nil })
	described, err := l.admin(l.target).DescribeTopicConfigs(l.t.Context(), topic)
	require.NoError(l.t, err)
	got := map[string]string{}
	for _, c := range described[0].Configs {
		if _, wanted := want[c.Key]; wanted {
			got[c.Key] = c.MaybeValue()
		}
	}
	require.Equal(l.t, want, got)
}

// awaitEvents waits until there are at least n events of a type, and returns all of them.
func (l *configFixture) awaitEvents(kind events.Type, n int) (found []events.Event) {
	l.t.Helper()
	require.True(l.t, l.events.Await(l.t.Context(), testkit.Timeout, kind, func() bool {
		found = nil
		for _, e := range l.events.Since(0) {
			if e.Type == kind {
				found = append(found, e)
			}
		}
		return len(found) >= n
	}), "fewer than %d %s events", n, kind)
	return found
}

// denySourceConfigs makes the source reject DescribeConfigs.
func (l *configFixture) denySourceConfigs() {
	l.source.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
		l.source.KeepControl()
		req := r.(*kmsg.DescribeConfigsRequest)
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		for _, requests := range req.Resources {
			one := kmsg.NewDescribeConfigsResponseResource()
			one.ResourceType, one.ResourceName = requests.ResourceType, requests.ResourceName
			one.ErrorCode = kerr.TopicAuthorizationFailed.Code
			resp.Resources = append(resp.Resources, one)
		}
		return resp, nil, true
	})
}

func TestCreatedTopicKeepsTheDataOfEveryMergedSourceTopic(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, map[string]string{"retention.ms": "1000", "retention.bytes": "100"}))
	require.NoError(t, l.source.CreateTopic("bills", 1, map[string]string{"retention.ms": "5000", "retention.bytes": "200"}))
	l.mirror(func(_ *connector.Config, h *handler.Config) { // another worker mirrors "bills"
		h.Rules = []handler.Rule{{Match: "orders|bills|absent", Rename: "all"}}
	})
	l.requireCreated("all", map[string]string{"retention.ms": "5000", "retention.bytes": "300"})
}

func TestTopicIsNotCreatedWhenTheSourceConfigsCannotBeRead(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	l.denySourceConfigs()
	l.mirror(nil)
	require.Contains(t, l.awaitEvents(events.PartitionHalted, 1)[0].Reason, "DescribeConfigs")
	require.Nil(t, l.target.TopicInfo("orders-copy"))
}

func TestExistingTopicIsMirroredWhenTheSourceConfigsCannotBeRead(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	require.NoError(t, l.target.CreateTopic("orders-copy", 1, nil))
	l.denySourceConfigs()
	l.mirror(nil)
	require.Contains(t, l.awaitEvents(events.ConfigConflict, 1)[0].Reason, "DescribeConfigs")
	caughtUp(t, l.connector, "orders")
}

func TestRejectedConfigIsReportedAndTheOthersAreApplied(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, map[string]string{"retention.ms": "-1", "compression.type": "zstd"}))
	kfaketest.RestrictConfigs(l.target, kfaketest.ConfigRules{Rejected: []string{"compression.type"}})
	l.mirror(nil)
	l.requireCreated("orders-copy", map[string]string{"retention.ms": "-1", "compression.type": "producer"})
	require.Contains(t, l.awaitEvents(events.ConfigNotApplied, 1)[0].Reason, "compression.type=zstd")
	caughtUp(t, l.connector, "orders")
}

func TestOnlyEffectiveConfigsThatLoseRecordsStopANewTopic(t *testing.T) {
	t.Parallel()
	const compact = "compact"
	for name, test := range map[string]struct {
		source      map[string]string
		rules       kfaketest.ConfigRules
		withoutSync bool
		halts       bool
	}{
		"the target's default is enough": {
			source: map[string]string{"cleanup.policy": compact, "delete.retention.ms": "1000"},
			rules:  kfaketest.ConfigRules{Rejected: []string{"delete.retention.ms"}},
		},
		"the retention is capped at 292 years": {
			source: map[string]string{"retention.ms": "-1"},
			rules:  kfaketest.ConfigRules{Replaced: map[string]string{"retention.ms": "9223372036854"}},
		},
		"the retention is rejected": {
			source: map[string]string{"retention.ms": "-1"},
			rules:  kfaketest.ConfigRules{Rejected: []string{"retention.ms"}},
			halts:  true,
		},
		"the retention is rejected without config sync": {
			source:      map[string]string{"retention.ms": "-1"},
			rules:       kfaketest.ConfigRules{Rejected: []string{"retention.ms"}},
			withoutSync: true,
			halts:       true,
		},
		"the retention is capped at a day": {
			source: map[string]string{"retention.ms": "-1"},
			rules:  kfaketest.ConfigRules{Replaced: map[string]string{"retention.ms": "86400000"}},
			halts:  true,
		},
		"the retention is capped at a day without config sync": {
			source:      map[string]string{"retention.ms": "-1"},
			rules:       kfaketest.ConfigRules{Replaced: map[string]string{"retention.ms": "86400000"}},
			withoutSync: true,
			halts:       true,
		},
		"the retention is ignored": {
			source: map[string]string{"retention.ms": "-1"},
			rules:  kfaketest.ConfigRules{Ignored: []string{"retention.ms"}},
			halts:  true,
		},
		"compaction is rejected": {
			source: map[string]string{"cleanup.policy": compact},
			rules:  kfaketest.ConfigRules{Rejected: []string{"cleanup.policy"}},
			halts:  true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kfaketest.Simulate(t, func(t *kfaketest.T) {
				l := newConfigFixture(t)
				require.NoError(t, l.source.CreateTopic("orders", 1, test.source))
				policy := kfaketest.RestrictConfigs(l.target, test.rules)
				l.mirror(func(cfg *connector.Config, _ *handler.Config) { cfg.TopicConfigs.Enabled = !test.withoutSync })
				if test.halts {
					l.awaitEvents(events.ConfigConflict, 1)
					require.NotNil(t, l.connector.Shown()[0].Halt())
					policy.Lift()
					for key, value := range test.source {
						l.alter(l.target, "orders-copy", key, value)
					}
				}
				l.awaitCopying()
			})
		})
	}
}

func TestConfigConflictIsReportedOncePerChangeOnEitherSide(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, map[string]string{"retention.ms": "9000"}))
	require.NoError(t, l.target.CreateTopic("orders-copy", 1, map[string]string{"retention.ms": "1000"}))
	l.mirror(nil)
	l.awaitEvents(events.ConfigConflict, 1)
	l.alter(l.target, "orders-copy", "retention.ms", "2000")
	l.awaitEvents(events.ConfigConflict, 2)
	l.alter(l.source, "orders", "max.message.bytes", "5000000")
	found := l.awaitEvents(events.ConfigConflict, 3)
	require.Len(t, found, 3)
	for i, want := range []string{"retention.ms=1000", "retention.ms=2000", "max.message.bytes"} {
		require.Equal(t, events.Warning, found[i].Severity)
		require.Equal(t, "orders", found[i].Topic)
		require.Contains(t, found[i].Reason, want)
	}
	// The events must be in the store, because the controller lists only stored events.
	testkit.AwaitTrue(t, func() bool {
		stored, err := l.store.Events(t.Context())
		return err == nil && len(stored) == 3
	})
}

func (l *configFixture) risk() string {
	conflict, _ := status.Find(l.connector.Shown()[0].Conditions, status.ConfigConflict)
	return conflict.Message
}

func TestPartitionIsAtRiskWhileTheTargetDeletesEarlier(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, map[string]string{"cleanup.policy": "compact"}))
	require.NoError(t, l.target.CreateTopic("orders-copy", 1, map[string]string{"max.message.bytes": "1000"}))
	l.mirror(nil)
	var shown status.Partition
	testkit.AwaitTrue(t, func() bool {
		shown = l.connector.Shown()[0]
		return shown.State != status.StateStarting
	})
	require.Equal(t, status.StateDegraded, shown.State, "the partition must never appear healthy")
	require.Contains(t, l.risk(), "cleanup.policy")
	l.alter(l.target, "orders-copy", "cleanup.policy", "compact")
	testkit.AwaitTrue(t, func() bool { return l.risk() == "" },
		"a lower max.message.bytes is a conflict, but it deletes nothing")
}

func TestLongerRetentionOnTheSourceIsARiskOnlyIfTheRouteCannotFollow(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		rules                        kfaketest.ConfigRules
		withoutSync, existing, risky bool
	}{
		"the route has created the topic": {},
		"config sync is off":              {withoutSync: true, risky: true},
		"the topic is not synced":         {existing: true, risky: true},
		"the target rejects the value":    {rules: kfaketest.ConfigRules{Maximum: map[string]int{"retention.ms": 5000}}, risky: true},
		"the target ignores the value":    {rules: kfaketest.ConfigRules{Ignored: []string{"retention.ms"}}, risky: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kfaketest.Simulate(t, func(t *kfaketest.T) {
				l := newConfigFixture(t)
				short := map[string]string{"retention.ms": "1000"}
				require.NoError(t, l.source.CreateTopic("orders", 1, short))
				if test.existing {
					require.NoError(t, l.target.CreateTopic("orders-copy", 1, short))
				}
				l.mirror(func(cfg *connector.Config, _ *handler.Config) { cfg.TopicConfigs.Enabled = !test.withoutSync })
				l.awaitCopying()
				kfaketest.RestrictConfigs(l.target, test.rules)

				l.alter(l.source, "orders", "retention.ms", "9000")
				testkit.AwaitTrue(t, func() bool { return l.risk() != "" || len(l.awaitEvents(events.ConfigSynced, 0)) > 0 })
				require.Equal(t, test.risky, l.risk() != "")
				if test.risky {
					require.Empty(t, l.awaitEvents(events.ConfigSynced, 0))
				} else {
					l.requireCreated("orders-copy", map[string]string{"retention.ms": "9000"})
				}
			})
		})
	}
}

// Regression test: a worker raised the retention after a failover, because the source had hung during the comparison.
func TestTopicThatHasLeftDuringAComparisonIsNotChanged(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		l := newConfigFixture(t)
		require.NoError(t, l.source.CreateTopic("orders", 1, map[string]string{"retention.ms": "1000"}))
		l.mirror(func(cfg *connector.Config, _ *handler.Config) { cfg.TopicConfigs.Enabled = true })
		l.awaitCopying()

		hanging, respond := context.WithCancel(t.Context())
		defer respond()
		var requested atomic.Bool
		l.source.ControlKey(int16(kmsg.DescribeConfigs), func(kmsg.Request) (kmsg.Response, error, bool) {
			l.source.DropControl()
			requested.Store(true)
			l.source.SleepControl(func() { <-hanging.Done() })
			return nil, nil, false
		})
		testkit.AwaitTrue(t, requested.Load)
		l.alter(l.source, "orders", "retention.ms", "9000")
		require.NoError(t, l.connector.Assignment.Offline(t.Context(), parts("orders", 1)[0]))
		respond()

		require.Never(t, func() bool { return len(l.awaitEvents(events.ConfigSynced, 0)) > 0 }, 10*time.Second, time.Second)
		l.requireCreated("orders-copy", map[string]string{"retention.ms": "1000"})
	})
}

// A promote changes the configs of a topic, and an undo can give the topic back to the worker before its next check.
func TestChangeOfATopicThatIsNotMirroredIsNotReported(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		l := newConfigFixture(t)
		require.NoError(t, l.source.CreateTopic("orders", 1, nil))
		l.mirror(func(cfg *connector.Config, _ *handler.Config) { cfg.LoopInterval = 5 * time.Second })
		l.awaitCopying()

		require.NoError(t, l.connector.Assignment.Offline(t.Context(), parts("orders", 1)[0]))
		l.alter(l.target, "orders-copy", "segment.bytes", "70000000")
		l.connector.Assignment.Add(parts("orders", 1)...)
		l.awaitCopying()

		l.alter(l.target, "orders-copy", "compression.type", "gzip")
		reason := l.awaitEvents(events.TargetChanged, 1)[0].Reason
		require.Contains(t, reason, "compression.type")
		require.NotContains(t, reason, "segment.bytes")
	})
}

func TestPartitionIsAtRiskUntilTheConfigsHaveBeenCompared(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	require.NoError(t, l.target.CreateTopic("orders-copy", 1, nil))
	var recovered atomic.Bool
	l.source.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
		l.source.KeepControl()
		return r.ResponseKind(), nil, !recovered.Load()
	})
	l.mirror(func(cfg *connector.Config, _ *handler.Config) { cfg.LoopInterval = time.Hour })
	testkit.AwaitTrue(t, func() bool { return l.risk() != "" })
	recovered.Store(true)
	testkit.AwaitTrue(t, func() bool { return l.risk() == "" })
}

func TestOnlyTheOwnerOfPartitionZeroReportsAConflict(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	require.NoError(t, l.source.CreateTopic("stock", 2, nil))
	require.NoError(t, l.target.CreateTopic("stock-copy", 2, map[string]string{"retention.ms": "1000"}))
	l.mirror(nil)
	l.connector.Assignment.Add(parts("stock", 2)[1])
	testkit.AwaitTrue(t, func() bool { return l.connector.Shown()[1].State == status.StateDegraded })
	require.Empty(t, l.awaitEvents(events.ConfigConflict, 0))
	l.connector.Assignment.Add(parts("stock", 2)[0])
	require.Len(t, l.awaitEvents(events.ConfigConflict, 1), 1)
}

func TestDeadLetterTopicIsCreatedWithoutRetention(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	require.NoError(t, l.target.CreateTopic("orders-copy", 1, map[string]string{"max.message.bytes": "500"}))
	cl := kfaketest.NewClient(t, l.source, kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce(t, cl, &kgo.Record{Topic: "orders", Value: make([]byte, 5000)})
	l.mirror(func(cfg *connector.Config, _ *handler.Config) {
		cfg.DeadLetter, cfg.On = "dead", mirror.PoliciesOf(map[string]string{"oversized": "dead-letter"})
	})
	l.requireCreated("dead", map[string]string{"retention.ms": "-1", "cleanup.policy": "delete"})
}

func TestDeadLetterTopicIsNotCreatedWithALimitedRetention(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	require.NoError(t, l.target.CreateTopic("orders-copy", 1, map[string]string{"max.message.bytes": "500"}))
	kfaketest.RestrictConfigs(l.target, kfaketest.ConfigRules{Rejected: []string{"retention.ms"}})
	cl := kfaketest.NewClient(t, l.source, kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce(t, cl, &kgo.Record{Topic: "orders", Value: make([]byte, 5000)})
	l.mirror(func(cfg *connector.Config, _ *handler.Config) {
		cfg.DeadLetter = "dead"
		cfg.On = mirror.PoliciesOf(map[string]string{"oversized": "dead-letter"})
	})
	l.awaitEvents(events.PartitionHalted, 1)
	require.Nil(t, l.target.TopicInfo("dead"))
}

func TestDeadLetterIsNotWrittenToTheTopicOfAnotherApplication(t *testing.T) {
	t.Parallel()
	l := newConfigFixture(t)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	require.NoError(t, l.target.CreateTopic("orders-copy", 1, map[string]string{"max.message.bytes": "500"}))
	require.NoError(t, l.target.CreateTopic("dead", 1, nil))
	produce(t, kfaketest.NewClient(t, l.target), &kgo.Record{Topic: "dead", Value: []byte("a failed order")})
	cl := kfaketest.NewClient(t, l.source, kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce(t, cl, &kgo.Record{Topic: "orders", Value: make([]byte, 5000)})
	l.mirror(func(cfg *connector.Config, _ *handler.Config) {
		cfg.DeadLetter, cfg.On = "dead", mirror.PoliciesOf(map[string]string{"oversized": "dead-letter"})
	})
	written := func() bool { return l.target.PartitionInfo("dead", 0).HighWatermark > 1 }
	testkit.AwaitTrue(t, func() bool { return written() || l.connector.Shown()[0].State == status.StateHalted })
	require.False(t, written())
}

func TestSlowDescribeConfigsDoesNotDelayTheStart(t *testing.T) {
	t.Parallel()
	kfaketest.Simulate(t, func(t *kfaketest.T) {
		l := newConfigFixture(t)
		require.NoError(t, l.source.CreateTopic("orders", 1, nil))
		require.NoError(t, l.target.CreateTopic("orders-copy", 1, nil))
		slow, respond := context.WithCancel(t.Context())
		defer respond()
		l.source.ControlKey(int16(kmsg.DescribeConfigs), func(kmsg.Request) (kmsg.Response, error, bool) {
			l.source.KeepControl()
			l.source.SleepControl(func() { <-slow.Done() })
			return nil, nil, false
		})
		l.mirror(func(cfg *connector.Config, _ *handler.Config) { cfg.LoopInterval = time.Hour })
		started := time.Now()
		testkit.AwaitTrue(t, func() bool { return l.connector.Shown()[0].Acked == 0 })
		require.Less(t, time.Since(started), clients.DataTimeout, "the start has waited for the request timeout")
		require.NotEmpty(t, l.risk())
		require.Equal(t, route.TopicID(l.source.TopicInfo("orders").TopicID), l.connector.Shown()[0].SourceTopicID)
		respond()
		testkit.AwaitTrue(t, func() bool { return l.risk() == "" })
	})
}
