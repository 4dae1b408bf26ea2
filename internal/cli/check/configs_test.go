package check

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

// problems runs the check and returns the severity of each warning and error. The map key is the topic name and the
// config key, separated by a space.
func (l *fixture) problems(t *testing.T, file *config.Route) map[string]Severity {
	t.Helper()
	problems := map[string]Severity{}
	for _, f := range l.check(t, file).Findings {
		for _, topic := range f.Topics {
			if f.Severity != OK {
				problems[topic+" "+f.Key] = f.Severity
			}
		}
	}
	return problems
}

func TestCheckReportsTargetTopicsThatDeleteEarlierOrRejectRecords(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, nil)
	for topic, configs := range map[string][2]map[string]string{
		"table":   {{"cleanup.policy": "compact"}, nil},
		"forever": {{"retention.ms": "-1"}, nil},
		"legacy":  {nil, {"message.format.version": "0.10.2"}},
		"recent":  {nil, {"message.timestamp.before.max.ms": "1000"}},
	} {
		require.NoError(t, l.source.CreateTopic(topic, 1, configs[0]))
		require.NoError(t, l.target.CreateTopic(topic, 1, configs[1]))
	}
	require.NoError(t, l.source.CreateTopic("new", 1, map[string]string{"cleanup.policy": "compact", "max.message.bytes": "9000000"}))
	require.NoError(t, l.source.CreateTopic("brief", 1, map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "5000"}))
	require.Equal(t, map[string]Severity{
		"table target cleanup.policy": Error, "forever target retention.ms": Error, "legacy target message.format.version": Error,
		"recent target message.timestamp.before.max.ms": Warning, "brief source delete.retention.ms": Warning,
	}, l.problems(t, l.file(t, `include: [".*"]`, "", "")))

	const intended = `include: [table, forever, new], rules: [{match: ".*", configs: {retention.ms: 604800000}}]`
	require.Empty(t, l.problems(t, l.file(t, intended, "", "  sync: {configs: {exclude: [cleanup.policy]}}\n")))
}

func TestCheckJudgesARejectedConfigByTheTargetsOwnValue(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, []kfake.Opt{kfake.BrokerConfigs(map[string]string{"log.retention.ms": "86400000"})})
	kfaketest.RestrictConfigs(l.target, kfaketest.ConfigRules{Rejected: []string{"retention.ms", "compression.type", "segment.bytes"}})
	require.NoError(t, l.source.CreateTopic("brief", 1, map[string]string{"retention.ms": "5000", "compression.type": "zstd"}))
	require.NoError(t, l.source.CreateTopic("forever", 1, map[string]string{"retention.ms": "-1"}))
	require.Equal(t, map[string]Severity{"forever target retention.ms": Error}, l.problems(t, l.file(t, `include: [".*"]`, "", "")))
}

func TestCheckValidatesTheReplicationFactor(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders")}, nil)
	require.Empty(t, l.problems(t, l.file(t, `include: [orders], replication_factor: 2`, "", "")))
	require.Equal(t, map[string]Severity{"orders route.topics.create (--create-topics)": Error},
		l.problems(t, l.file(t, `include: [orders], replication_factor: 3`, "", "")), "the target has two brokers")
}

func TestCheckReportsACopyWithFewerReplicas(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.NumBrokers(3), kfake.SeedTopics(1, "orders")}, nil)
	fewer := map[string]Severity{"orders " + readinessKey: Warning}
	require.Equal(t, fewer, l.problems(t, l.file(t, `include: [orders]`, "", "")), "the target has two brokers")
	require.Empty(t, l.problems(t, l.file(t, `include: [orders], replication_factor: 2`, "", "")), "the difference is intended")
}

// A broker before Kafka 0.11 creates every topic that a Metadata request names.
func TestCheckDoesNotTriggerTopicAutoCreation(t *testing.T) {
	t.Parallel()
	l := newFixture(t, []kfake.Opt{kfake.SeedTopics(1, "orders")}, []kfake.Opt{kfake.MaxVersions(kversion.V0_10_2())})
	l.target.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		l.target.KeepControl()
		if len(req.(*kmsg.MetadataRequest).Topics) > 0 {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.changes = append(l.changes, "Metadata")
		}
		return nil, nil, false
	})
	r := l.check(t, l.file(t, `include: [orders]`, "", ""))
	require.NotZero(t, r.Count(Error), r.Findings)
}
