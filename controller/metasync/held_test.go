package metasync

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

const testDelay = 40 * time.Minute

// heldFixture is a route whose target topic version 0.1.0 has created. It has run one round.
type heldFixture struct {
	*fixture

	now        time.Time
	ownRecords string
	searchErr  error
}

func newHeldFixture(t *testing.T, configs string) *heldFixture {
	t.Helper()
	cfg := Config{Configs: topicconfig.Policy{Enabled: true, DeletionDelay: yamlconf.Duration(testDelay)}}
	f := &heldFixture{fixture: newFixture(t, cfg, pairs(configs), pairs(configs)), now: time.Now()}
	f.deps.OwnRecords = func(context.Context, []string) (map[string]string, error) {
		return map[string]string{"orders": f.ownRecords}, f.searchErr
	}
	f.changeLeader()

	created := topicconfig.Record{Created: route.TopicID(f.target.TopicInfo("orders").TopicID)}
	store := func(string, topicconfig.Record, bool) (topicconfig.Record, bool) { return created, true }
	require.NoError(t, topicconfig.Records(f.store).Update(t.Context(), []string{"orders"}, store))
	f.requireAfter(0, configs)
	return f
}

func (f *heldFixture) changeLeader() {
	f.deps.Registerer = prometheus.NewRegistry()
	f.Syncer = New(f.cfg, f.deps)
	f.clock = func() time.Time { return f.now }
	f.Lead(f.t.Context())
}

// requireAfter advances the clock, runs a round, and checks some configs of the target topic.
func (f *heldFixture) requireAfter(wait time.Duration, want string) {
	f.t.Helper()
	f.now = f.now.Add(wait)
	require.NoError(f.t, f.sync())
	require.Subset(f.t, f.targetConfigs(), pairs(want))
}

func codesOf(conditions []status.Condition) (codes []status.Code) {
	for i := range conditions {
		codes = append(codes, conditions[i].Code)
	}
	return codes
}

func TestPurgeDoesNotReachTheStandby(t *testing.T) {
	t.Parallel()
	f := newHeldFixture(t, "retention.ms=9000")
	for range 2 {
		f.alterSource("retention.ms=1")
		f.requireAfter(0, "retention.ms=9000")
		require.Equal(t, []status.Code{status.ConfigHeld}, codesOf(f.Conditions()))
		require.Equal(t, []string{"held:retention.ms=1"}, statuses(f.Plan(t.Context()).Changes))

		f.alterSource("retention.ms=9000")
		f.requireAfter(testDelay, "retention.ms=9000")
		require.Empty(t, f.Conditions())
	}
	require.Zero(t, f.count(events.ConfigConflict))
}

func TestLastingChangeIsAppliedAfterTheDelayOfItsLatestValue(t *testing.T) {
	t.Parallel()
	f := newHeldFixture(t, "retention.ms=9000")
	f.alterSource("retention.ms=6000")
	f.requireAfter(0, "retention.ms=9000")
	f.alterSource("retention.ms=5000")
	f.requireAfter(testDelay/2, "retention.ms=9000")
	f.requireAfter(testDelay/2, "retention.ms=9000")
	f.changeLeader()
	f.requireAfter(testDelay/2, "retention.ms=5000")
	require.Empty(t, f.Conditions())

	f.alterSource("retention.ms=4000")
	f.requireAfter(0, "retention.ms=5000")
	f.requireAfter(testDelay, "retention.ms=4000")
}

func TestTopicDeletesNothingWhileItsCleanupPolicyChanges(t *testing.T) {
	t.Parallel()
	const keepsAll = "cleanup.policy=delete retention.ms=-1 retention.bytes=-1"
	f := newHeldFixture(t, "retention.ms=9000 retention.bytes=5000")
	for _, policy := range []string{"cleanup.policy=compact", "cleanup.policy=delete"} {
		f.alterSource(policy)
		f.requireAfter(0, keepsAll)
		f.requireAfter(testDelay/2, keepsAll)
		f.requireAfter(testDelay/2, policy+" retention.ms=9000 retention.bytes=5000")
	}
}

func TestCompactedTopicStaysCompactedIfTheTargetCapsTheRetention(t *testing.T) {
	t.Parallel()
	f := newHeldFixture(t, "cleanup.policy=compact retention.ms=9000")
	f.restrict(kfaketest.ConfigRules{Replaced: pairs("retention.ms=9000")})
	f.alterSource("cleanup.policy=delete")
	f.requireAfter(0, "cleanup.policy=compact")
	require.True(t, status.Has(f.Conditions(), status.SyncFailed))
}

func TestChangeStaysHeldWithoutEvidence(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		prepare func(*heldFixture)
		want    string
	}{
		"records of another producer": {func(f *heldFixture) { f.ownRecords = "a gap" }, "retention.ms=9000"},
		"a failed search":             {func(f *heldFixture) { f.searchErr = errors.New("timeout") }, "retention.ms=9000"},
		"an operator's value": {func(f *heldFixture) {
			require.NoError(t, f.deps.Target.Admin.SetTopicConfig(t.Context(), "orders", "retention.ms", "-1"))
		}, "retention.ms=-1"},
		"an existing topic": {func(f *heldFixture) {
			f.deps.Store = &faultyStore{}
			f.cfg.Configs.ExistingTopics = true
			f.changeLeader()
			f.requireAfter(0, "retention.ms=9000")
		}, "retention.ms=9000"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newHeldFixture(t, "retention.ms=9000")
			tc.prepare(f)
			f.alterSource("retention.ms=5")
			f.requireAfter(0, tc.want)
			f.requireAfter(testDelay, tc.want)
			require.Equal(t, []status.Code{status.ConfigHeld}, codesOf(f.Conditions()))
		})
	}
}

func TestCutoverLeavesADueChangeHeld(t *testing.T) {
	t.Parallel()
	for _, withSource := range []bool{true, false} {
		f := newHeldFixture(t, "retention.ms=9000")
		f.alterSource("retention.ms=5")
		f.requireAfter(0, "retention.ms=9000")
		f.now = f.now.Add(testDelay)

		released, err := f.Release(t.Context(), Request{Topics: f.deps.Topics(), WithSource: withSource})
		require.NoError(t, err)
		require.Empty(t, released.Unapplied)
		require.Equal(t, []status.Code{status.ConfigHeld}, codesOf(released.Warnings))
		require.Equal(t, "9000", f.targetConfigs()["retention.ms"])
	}
}

func TestOldSourceKeepsWhatTheActiveClusterKeepsAfterAHold(t *testing.T) {
	t.Parallel()
	for change, kept := range map[string]string{
		"retention.ms=5":         "cleanup.policy=delete retention.ms=9000",
		"cleanup.policy=compact": "cleanup.policy=delete retention.ms=-1",
	} {
		f := newHeldFixture(t, "retention.ms=9000")
		f.alterSource(change)
		f.requireAfter(0, kept)

		reverse := f.failBack(enabled())
		reverse.Lead(t.Context())
		require.NoError(t, reverse.sync())
		require.Subset(t, reverse.targetConfigs(), pairs(kept))
		require.Subset(t, f.targetConfigs(), pairs(kept))
		require.Empty(t, reverse.Conditions())

		originals, err := topicconfig.Originals(reverse.store).Load(t.Context())
		require.NoError(t, err)
		recreated, _ := enabled().Reverse().Restored(topicconfig.Source{Configs: f.targetConfigs()}, originals["orders"])
		require.Empty(t, topicconfig.Destructive(f.targetConfigs(), recreated), "a replaced cluster must not get the mistake")
	}
}

func TestOperatorAppliesOnlyTheChangesThatWereListed(t *testing.T) {
	t.Parallel()
	f := newHeldFixture(t, "retention.ms=9000")
	f.deps.Promoted = func(context.Context) ([]Topic, error) { return nil, nil }
	producer, err := kgo.NewClient(kgo.SeedBrokers(f.target.ListenAddrs()...), kgo.DefaultProduceTopic("orders"))
	require.NoError(t, err)
	defer producer.Close()
	for _, age := range []time.Duration{time.Hour, time.Hour, 0} {
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Timestamp: f.now.Add(-age)}).FirstErr())
	}
	dryRun := func() HeldTopics {
		listed, err := f.ApplyHeld(t.Context(), ApplyRequest{Topics: []string{"orders", "nosuch"}, DryRun: true})
		require.NoError(t, err)
		require.Equal(t, []string{"nosuch"}, listed.Unknown)
		return listed
	}
	apply := func(confirmation string) error {
		_, err := f.ApplyHeld(t.Context(), ApplyRequest{Topics: []string{"orders"}, Confirmation: confirmation})
		return err
	}
	require.Empty(t, dryRun().Topics)

	f.alterSource("retention.ms=6000")
	listed := dryRun()
	require.Equal(t, []string{"held:retention.ms=6000"}, statuses(listed.Topics[0].Changes))
	require.EqualValues(t, 3, listed.Topics[0].Records)
	require.EqualValues(t, 2, listed.Topics[0].Expired)
	require.ErrorIs(t, apply(""), route.ErrInvalid)
	f.ownRecords = "a gap"
	require.ErrorIs(t, apply(listed.Confirmation), route.ErrInvalid, "the dry run had no warning")
	f.ownRecords = ""
	f.alterSource("retention.ms=5000")
	require.ErrorIs(t, apply(listed.Confirmation), route.ErrInvalid)
	f.requireAfter(0, "retention.ms=9000")

	require.NoError(t, apply(dryRun().Confirmation))
	require.Equal(t, "5000", f.targetConfigs()["retention.ms"])
	require.Empty(t, f.Conditions())

	f.alterSource("retention.ms=4000")
	f.requireAfter(0, "retention.ms=5000")
	f.requireAfter(testDelay, "retention.ms=4000")
}
