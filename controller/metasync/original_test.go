package metasync

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// failBack returns the reverse direction of a route whose topic has moved to the target. policy is the route's policy now.
func (f *fixture) failBack(policy topicconfig.Policy) *fixture {
	f.t.Helper()
	_, err := f.Release(f.t.Context(), Request{Topics: f.deps.Topics()})
	require.NoError(f.t, err)

	reverse := &fixture{t: f.t, store: &faultyStore{}, source: f.target, target: f.source}
	deps := newDeps(reverse.store)
	deps.Source = f.deps.Target
	deps.Target = f.deps.Source
	deps.Topics = f.deps.Topics
	deps.Forward = f.store
	policy.ExistingTopics = true
	reverse.Syncer = New(Config{Configs: policy.Reverse(), Timeout: f.cfg.Timeout}, deps)
	_, err = reverse.Reclaim(f.t.Context(), deps.Topics())
	require.NoError(f.t, err)
	return reverse
}

func TestSettingsForTheStandbyDoNotReachTheOtherCluster(t *testing.T) {
	t.Parallel()
	const own = "retention.ms=9000 segment.ms=600000 max.message.bytes=5000 message.timestamp.before.max.ms=7000"
	const overrides = "retention.ms=5000 segment.ms=1000 max.message.bytes=8000 message.timestamp.before.max.ms=99000"
	for name, tc := range map[string]struct {
		standby  string               // the configs of the target topic at first
		policies []topicconfig.Policy // the versions of the configuration before the cutover
		later    topicconfig.Policy   // the configuration at the failback
		changed  string               // what applications set on the standby after the cutover
		want     string               // the differences from the own configs
	}{
		"overrides":                   {policies: []topicconfig.Policy{overriding(overrides)}, later: overriding(overrides)},
		"an override that keeps more": {policies: []topicconfig.Policy{overriding("retention.ms=-1")}, later: enabled()},
		"removed after the cutover":   {policies: []topicconfig.Policy{overriding(overrides)}, later: enabled()},
		"removed before the cutover": {
			policies: []topicconfig.Policy{overriding("flush.ms=5"), enabled()}, later: enabled(),
		},
		"a removed exclusion": {
			standby: "retention.ms=5000", policies: []topicconfig.Policy{excluding("retention.ms")}, later: enabled(),
		},
		"set at the creation, without config sync": {
			standby: "retention.ms=5000", policies: []topicconfig.Policy{{Overrides: pairs("retention.ms=5000")}}, later: enabled(),
		},
		"a new value that keeps less": {
			policies: []topicconfig.Policy{overriding(overrides)}, later: enabled(), changed: "retention.ms=6000",
		},
		"a new value that keeps more": {
			policies: []topicconfig.Policy{overriding(overrides)}, later: enabled(), changed: "retention.ms=-1", want: "retention.ms=-1",
		},
		"other configs still follow": {
			policies: []topicconfig.Policy{overriding("segment.ms=1000")}, later: enabled(),
			changed: "compression.type=zstd", want: "compression.type=zstd",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const defaults = "flush.ms=9 message.timestamp.after.max.ms=" + topicconfig.Unlimited
			standby := topicconfig.With(pairs(defaults+" message.timestamp.before.max.ms=1 segment.ms=1 retention.ms=10"), pairs(tc.standby))
			forward := newFixture(t, Config{}, pairs(own+" "+defaults), standby)
			all, err := forward.deps.Source.Admin.TopicConfigs(t.Context(), "orders")
			require.NoError(t, err)
			for _, policy := range tc.policies {
				forward.cfg.Configs = policy
				forward.cfg.Configs.ExistingTopics = policy.Enabled
				require.NoError(t, forward.sync())
			}

			reverse := forward.failBack(tc.later)
			if tc.changed != "" {
				reverse.alterSource(tc.changed)
			}
			require.NoError(t, reverse.sync())
			released, err := reverse.Release(t.Context(), Request{Topics: reverse.deps.Topics()})
			require.NoError(t, err)
			require.Empty(t, released.Unapplied)
			require.Equal(t, topicconfig.With(all["orders"], pairs(tc.want)), reverse.targetConfigs())
		})
	}
}

func (f *fixture) alterSource(configs string) {
	f.t.Helper()
	changes := map[string]map[string]string{"orders": pairs(configs)}
	require.Empty(f.t, f.deps.Source.Admin.AlterTopicConfigs(f.t.Context(), changes, false))
}

func enabled() topicconfig.Policy { return topicconfig.Policy{Enabled: true} }

func overriding(configs string) topicconfig.Policy {
	return topicconfig.Policy{Enabled: true, Overrides: pairs(configs)}
}

func excluding(keys ...string) topicconfig.Policy {
	return topicconfig.Policy{Enabled: true, Exclude: keys}
}
