package metasync

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// configs returns the effective configs of a topic with the given key=value overrides.
func configs(text string) map[string]string {
	return pairs(`cleanup.policy=delete retention.ms=1000 retention.bytes=-1 max.message.bytes=100
		message.timestamp.type=CreateTime min.insync.replicas=1 segment.ms=50 min.cleanable.dirty.ratio=0.5 ` + text)
}

func pairs(text string) map[string]string {
	all := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		all[key] = value
	}
	return all
}

func createdTopic(source, target string) *topicConfigs {
	ids := map[string]route.TopicID{"orders": {1}}
	return &topicConfigs{
		mirrored:      &mirrored{name: "copy", sources: []Topic{{Source: "orders"}}},
		sourceConfigs: []topicconfig.Source{{Partitions: 1, Configs: configs(source), Set: pairs(source)}}, sourceIDs: ids, replicas: 2,
		target: topicconfig.Target{Partitions: 1, Configs: configs(target)}, targetID: route.TopicID{2},
		record: topicconfig.Record{Created: route.TopicID{2}, Sources: ids},
	}
}

func statuses(changes []Change) (all []string) {
	for i := range changes {
		all = append(all, string(changes[i].Status)+":"+changes[i].Name+"="+changes[i].Desired)
	}
	return all
}

func TestConfigPlan(t *testing.T) {
	t.Parallel()
	const kafka4Bounds = "message.timestamp.before.max.ms=" + topicconfig.Unlimited + " message.timestamp.after.max.ms=3600000"
	const clean, unclean = topicconfig.UncleanElection + "=false", topicconfig.UncleanElection + "=true"
	creating := func(overrides map[string]string) func(*topicConfigs) {
		return func(t *topicConfigs) {
			t.record, t.overrides = topicconfig.Record{Creating: []string{"cleanup.policy", "retention.ms"}}, overrides
		}
	}
	for name, tc := range map[string]struct {
		source, target, want string
		cfg                  Config
		change               func(*topicConfigs)
	}{
		"the target's own configs stay": {target: "min.insync.replicas=2 segment.ms=7"},
		"the remaining configs are withheld": {
			source: "segment.ms=7 message.timestamp.type=LogAppendTime min.insync.replicas=2 leader.replication.throttled.replicas=*",
			want:   "withheld:segment.ms=7 withheld:message.timestamp.type=LogAppendTime withheld:min.insync.replicas=2",
		},
		"a higher min.insync.replicas of the source's brokers counts": {
			source: "min.insync.replicas=2", change: func(t *topicConfigs) { t.sourceConfigs[0].Set = nil }, want: "withheld:min.insync.replicas=2",
		},
		"configs that the target cannot have": {
			source: "min.insync.replicas=3 preallocate=true remote.storage.enable=true", target: "remote.storage.enable=false",
			want: "skipped:min.insync.replicas=3 skipped:preallocate=true skipped:remote.storage.enable=true",
		},
		"an override or an exclusion wins over a remaining config": {
			source: "segment.ms=7 min.insync.replicas=2", want: "pending:segment.ms=9 skipped:segment.ms=7",
			cfg: Config{Configs: topicconfig.Policy{Exclude: []string{"min.insync.replicas"}, Overrides: map[string]string{"segment.ms": "9"}}},
		},
		"the deprecated timestamp limit becomes the two newer ones": {
			source: "message.timestamp.difference.max.ms=5", target: kafka4Bounds,
			want: "pending:message.timestamp.after.max.ms=" + topicconfig.Unlimited +
				" withheld:message.timestamp.after.max.ms=5 withheld:message.timestamp.before.max.ms=5",
		},
		"a forged record deletes no data in a failover": {
			want: "skipped:retention.ms=5", change: func(t *topicConfigs) {
				t.sourceConfigs = nil
				t.sources[0].Promoted = true
				t.record.Withheld = map[string]string{"retention.ms": "5"}
			},
		},
		"a shorter retention is held": {
			source: "retention.ms=5 max.message.bytes=200", want: "pending:max.message.bytes=200 held:retention.ms=5",
		},
		"a shorter retention of a rule is held": {
			cfg: Config{Configs: topicconfig.Policy{Overrides: pairs("retention.ms=5")}}, want: "held:retention.ms=5",
		},
		"a promote leaves a change held": {
			source: "retention.ms=5", change: func(t *topicConfigs) { t.sources[0].Promoted = true }, want: "held:retention.ms=5",
		},
		"a topic with a declared writer is never changed": {
			source: "retention.ms=5000", change: func(t *topicConfigs) { t.declaredWriter = "shared" }, want: "skipped:retention.ms=5000",
		},
		"another spelling is no difference": {
			source: "cleanup.policy=compact,delete", target: "cleanup.policy=delete,compact",
			cfg: Config{Configs: topicconfig.Policy{Overrides: map[string]string{"min.cleanable.dirty.ratio": "0.50"}}},
		},
		"include, exclude and overrides": {
			source: "segment.ms=7 retention.ms=5", want: "pending:min.insync.replicas=2 pending:segment.ms=7",
			cfg: Config{Configs: topicconfig.Policy{
				Include: []string{"segment.ms"}, Exclude: []string{"retention.ms"}, Overrides: map[string]string{"min.insync.replicas": "2"},
			}},
		},
		"a recreated target topic belongs to its owner": {
			source: "retention.ms=5", change: func(t *topicConfigs) { t.targetID = route.TopicID{9} }, want: "skipped:retention.ms=5",
		},
		"a topic is owned after a crash that followed its creation": {
			source: "retention.ms=5", change: creating(configs("")), want: "held:retention.ms=5",
		},
		"a topic that an operator created after a failed creation is not owned": {
			source: "retention.ms=5", change: creating(map[string]string{"retention.ms": "1000"}), want: "skipped:retention.ms=5",
		},
		"an existing topic keeps its timestamp type": {
			source: "retention.ms=5", target: "message.timestamp.type=LogAppendTime", change: creating(nil),
			cfg: Config{Configs: topicconfig.Policy{ExistingTopics: true}}, want: "held:retention.ms=5 withheld:message.timestamp.type=CreateTime",
		},
		"identical topics have no difference, although the mirror prefers other timestamp bounds": {
			source: kafka4Bounds, target: kafka4Bounds, change: creating(nil),
		},
		"a cutover copies unclean leader elections": {
			source: unclean, target: clean, want: "withheld:" + unclean,
		},
		"clean leader elections on an existing topic are no difference": {
			source: unclean, target: clean, change: creating(nil),
		},
		"unclean leader elections on an existing topic are a difference": {
			source: clean, target: unclean, change: creating(nil), want: "skipped:" + clean,
		},
		"a topic that is being padded waits": {
			source: "cleanup.policy=compact", change: func(t *topicConfigs) { t.waiting = "padding" }, want: "waiting:cleanup.policy=compact",
		},
		"the size limit is not lowered": {source: "max.message.bytes=50", want: "withheld:max.message.bytes=50"},
		"a default size limit is no loss on a target without that config": {
			change: func(t *topicConfigs) { delete(t.target.Configs, "max.message.bytes") },
		},
		"a size limit that the source topic sets is a loss on such a target": {
			source: "max.message.bytes=200", want: "skipped:max.message.bytes=200",
			change: func(t *topicConfigs) { delete(t.target.Configs, "max.message.bytes") },
		},
		"promotion applies the rest": {
			source: "max.message.bytes=50 message.timestamp.type=LogAppendTime", change: func(t *topicConfigs) { t.sources[0].Promoted = true },
			want: "pending:max.message.bytes=50 pending:message.timestamp.type=LogAppendTime",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			topic := createdTopic(tc.source, tc.target)
			if tc.change != nil {
				tc.change(topic)
			}
			for range 2 { // storing the record must not change the plan
				var changes []Change
				changes, topic.record = planConfigs(tc.cfg, topic)
				require.ElementsMatch(t, strings.Fields(tc.want), statuses(changes))
			}
		})
	}
}

func TestExistingTopicGetsItsTimestampLimitsBackAlsoIfItIsSynced(t *testing.T) {
	t.Parallel()
	const before, after = topicconfig.TimestampBeforeMaxMs, topicconfig.TimestampAfterMaxMs
	cfg := Config{Configs: topicconfig.Policy{ExistingTopics: true}}
	for sourceLimit, want := range map[string]string{topicconfig.Unlimited: "3600000", "5": "5"} {
		topic := createdTopic(after+"="+sourceLimit, before+"=7000 "+after+"=3600000")
		topic.record = topicconfig.Record{}
		topic.overrides = map[string]string{}
		apply := func(changes []Change, next topicconfig.Record) {
			topic.record = next
			for i := range changes {
				if change := &changes[i]; change.Status == Pending {
					topic.target.Configs[change.Name] = change.Desired
					topic.overrides[change.Name] = change.Desired
				}
			}
		}

		apply(planStandby(cfg, topic))
		apply(planConfigs(cfg, topic))
		require.Equal(t, map[string]string{before: topicconfig.Unlimited, after: topicconfig.Unlimited}, topic.overrides)

		topic.sources[0].Promoted = true
		for range 2 { // a repeated step must not lift the limits again
			apply(planConfigs(cfg, topic))
			require.Equal(t, map[string]string{before: "7000", after: want}, topic.overrides)
		}
	}
}
