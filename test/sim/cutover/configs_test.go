package cutover

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// pairs converts a text such as "retention.ms=5 segment.ms=7".
func pairs(text string) map[string]string {
	all := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		all[key] = value
	}
	return all
}

func (s *site) createWith(topic, configs string) {
	s.t.Helper()
	require.NoError(s.t, s.fake.CreateTopic(topic, 1, pairs(configs)))
}

func (s *site) alter(topic, key, value string) {
	s.t.Helper()
	_, err := s.Admin.AlterTopicConfigs(s.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	require.NoError(s.t, err)
}

// checkConfigs returns an error unless a topic has the given configs.
func (s *site) checkConfigs(topic, configs string) error {
	described, err := s.Admin.DescribeTopicConfigs(s.t.Context(), topic)
	if err != nil {
		return err
	}
	have := map[string]string{}
	for _, c := range described[0].Configs {
		have[c.Key] = c.MaybeValue()
	}
	for key, want := range pairs(configs) {
		if have[key] != want {
			return fmt.Errorf("topic %s on site %s has %s=%s instead of %s", topic, s.name, key, have[key], want)
		}
	}
	return nil
}

func (s *site) awaitConfigs(topic, configs string) {
	s.t.Helper()
	testkit.Await(s.t, func() error { return s.checkConfigs(topic, configs) })
}

// syncConfigs sets route.sync.configs for the next process.
func (w *world) syncConfigs(section string) {
	w.file = fmt.Sprintf(`route:
  source: {name: a, bootstrap: [%s]}
  target: {name: b, bootstrap: [%s]}
  topics: {discover_interval: 300ms, %s}
  sync: {groups: {include: [billing], interval: 200ms}, configs: {%s}}
worker: {memory: %s}
%s
`, w.a.address, w.b.address, w.topics, section, memory, w.extra)
}

// The deployments have the same route name and the same source cluster ID, and share only the target.
func TestSecondDeploymentWaitsUntilTheOperatorRaisesTheRetention(t *testing.T) {
	simulate(t, func(t *testing.T, short *world) {
		long := *short
		long.a = long.newSite("a")
		long.extra = "offsets: {dir: $DIR/long}"
		short.a.createWith("sales", "retention.ms=86400000 compression.type=zstd")
		long.a.createWith("sales", "cleanup.policy=compact")
		short.syncConfigs("")
		long.syncConfigs("")
		first := short.run()
		first.caughtUp()

		var raised, writtenEarly atomic.Bool
		short.b.fake.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			short.b.fake.KeepControl()
			writtenEarly.CompareAndSwap(false, !raised.Load())
			return nil, nil, false
		})
		values := long.a.produce("sales", 3)
		second := long.run()
		testkit.AwaitTrue(t, func() bool { return second.count(events.ConfigConflict) > 0 })

		raised.Store(true)
		short.b.alter("sales", "retention.ms", "-1")
		short.b.AwaitValues("sales", values)
		require.False(t, writtenEarly.Load())

		const settled = "cleanup.policy=delete retention.ms=-1 compression.type=zstd"
		second.caughtUp()
		first.caughtUp()
		require.Zero(t, first.count(events.ConfigConflict))
		require.NoError(t, short.b.checkConfigs("sales", settled))
	})
}

func TestOverridesStayOnTheStandbyThroughRoundTrips(t *testing.T) {
	const own = "retention.ms=-1 delete.retention.ms=1000 segment.ms=600000 max.message.bytes=500000"
	const overridden = "retention.ms=86400000 delete.retention.ms=9000 segment.ms=60000 max.message.bytes=900000"
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith("orders", own)
		w.a.produce("orders", 3)
		w.topics += `, rules: [{match: ".*", configs: {retention.ms: "86400000", delete.retention.ms: "9000",
    segment.ms: "60000", max.message.bytes: "900000"}}]`
		w.syncConfigs("existing_topics: true")
		p := w.run()

		for range 2 {
			for range 2 {
				p.caughtUp()
				p.awaitProblems()
				p.promoteAndReverse()
				require.NoError(t, w.a.checkConfigs("orders", own))
				require.NoError(t, w.b.checkConfigs("orders", overridden))
			}
		}
		require.Zero(t, p.count(events.ConfigConflict))
	})
}

func TestReplacedSourceGetsItsOwnConfigsBack(t *testing.T) {
	const own = "retention.ms=-1 segment.ms=600000 compression.type=zstd"
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith("orders", own)
		values := w.a.produce("orders", 3)
		withoutRules := w.topics
		w.topics += `, rules: [{match: ".*", configs: {retention.ms: "86400000", segment.ms: "60000"}}]`
		w.syncConfigs("exclude: [compression.type]")
		p := w.run()
		p.caughtUp()
		p.awaitProblems()
		p.do(cutover.Promote)
		w.b.createWith("born", "retention.ms=5000000")
		w.b.produce("born", 1)

		p.Kill()
		w.replace(w.a)
		w.topics = withoutRules
		w.syncConfigs("")
		p = w.run()
		p.complete(request{Kind: cutover.Failback, Rebuild: true})
		w.a.AwaitValues("orders", values)
		require.NoError(t, w.a.checkConfigs("orders", own))
		w.a.awaitConfigs("born", "retention.ms=5000000")

		p.caughtUp()
		p.promoteAndReverse()
		require.NoError(t, w.a.checkConfigs("orders", own))
	})
}

func TestCutoverWarnsOnceOfAConfigThatTheTargetRejects(t *testing.T) {
	for _, kind := range []cutover.Kind{cutover.Promote, cutover.Failover} {
		t.Run(string(kind), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.a.createWith("orders", "segment.bytes=7000000")
				w.a.produce("orders", 3)
				kfaketest.RestrictConfigs(w.b.fake, kfaketest.ConfigRules{Rejected: []string{"segment.bytes"}})
				w.syncConfigs("")
				p := w.run()
				p.caughtUp()
				p.awaitCondition(status.ConfigDiffers, true)

				warnings := p.complete(request{Kind: kind, Accept: status.Accepted{status.RiskSourceReachable}}).Warnings
				warnings = slices.DeleteFunc(warnings, func(f finding.Finding) bool { return f.Code != status.ConfigDiffers })
				require.Len(t, warnings, 1)
				require.Contains(t, warnings[0].Message, "POLICY_VIOLATION")
			})
		})
	}
}

func TestDryRunListsARejectedConfigOnceAndHidesNoOtherTopic(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.createWith("orders", "segment.bytes=7000000")
		w.a.createWith("payments", "retention.ms=7200000")
		w.b.createWith("payments", "retention.ms=-1") // config sync does not change an existing topic
		kfaketest.RestrictConfigs(w.b.fake, kfaketest.ConfigRules{Rejected: []string{"segment.bytes"}})
		w.syncConfigs("")
		p := w.run()
		p.caughtUp()
		p.awaitCondition(status.ConfigDiffers, true)

		for _, kind := range []cutover.Kind{cutover.Promote, cutover.Failover} {
			plan, err := p.request(request{Kind: kind, DryRun: true})
			require.NoError(t, err)
			var listed []string
			for _, warning := range plan.Warnings {
				if warning.Code == status.ConfigDiffers {
					listed = append(listed, warning.Subjects...)
				}
			}
			require.ElementsMatch(t, []string{"orders", "payments"}, listed, kind)
		}
	})
}
