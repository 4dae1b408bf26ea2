package metasync

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// fixture is a Syncer for the topic "orders", between two in-memory clusters.
type fixture struct {
	*Syncer

	t              *testing.T
	source, target *kfake.Cluster
	store          *faultyStore
}

// faultyStore has a checkpoint for every partition. Its writes can be made to fail.
type faultyStore struct {
	storetest.Documents

	padding, failing atomic.Bool
}

func (*faultyStore) Route(context.Context) (offsets.Route, error) { return offsets.Route{}, nil }

func (s *faultyStore) Load(_ context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	found := map[route.Partition]offsets.Checkpoint{}
	for _, p := range parts {
		found[p] = (offsets.Checkpoint{})
		if s.padding.Load() {
			found[p] = offsets.Checkpoint{SourceOffset: route.NoOffset}
		}
	}
	return found, nil
}

func (s *faultyStore) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	if s.failing.Load() {
		return offsets.ErrUnavailable
	}
	return s.Documents.SwapDocument(ctx, name, old, next)
}

// connect starts an in-memory cluster that has the given topics.
func connect(t *testing.T, role, id string, configs map[string]string, topics ...string) (*kfake.Cluster, *clients.Set) {
	t.Helper()
	fake := kfaketest.NewCluster(t, kfake.ClusterID(id))
	for _, name := range topics {
		require.NoError(t, fake.CreateTopic(name, 1, configs))
	}
	set, err := clients.New(role, cluster.Config{Name: id, Bootstrap: fake.ListenAddrs()}, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(set.Close)
	return fake, set
}

func newDeps(store Store) Deps {
	return Deps{
		Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry(), Store: store,
		Events: events.NewLog(route.Route{}, "", 1000, hclog.NewNullLogger(), prometheus.NewRegistry()),
	}
}

func newFixture(t *testing.T, cfg Config, source, target map[string]string) *fixture {
	t.Helper()
	f := &fixture{t: t, store: &faultyStore{}}
	deps := newDeps(f.store)
	deps.Topics = func() []Topic { return []Topic{{Source: "orders", Target: "orders", Partitions: 1}} }
	deps.TargetName = func(name string) string { return name }
	f.source, deps.Source = connect(t, cluster.RoleSource, "a", source, "orders")
	f.target, deps.Target = connect(t, cluster.RoleTarget, "b", target, "orders")
	cfg.Interval, cfg.Timeout = time.Hour, time.Minute
	f.Syncer = New(cfg, deps)
	return f
}

func (f *fixture) sync() error {
	_, err := f.Sync(f.t.Context())
	return err
}

func (f *fixture) count(kind events.Type) int {
	return len(slices.DeleteFunc(f.deps.Events.Since(0), func(e events.Event) bool { return e.Type != kind }))
}

func (f *fixture) targetConfigs() map[string]string {
	f.t.Helper()
	all, err := f.deps.Target.Admin.TopicConfigs(f.t.Context(), "orders")
	require.NoError(f.t, err)
	return all["orders"]
}

func (f *fixture) grant(on *clients.Set, text string) {
	f.t.Helper()
	require.Empty(f.t, on.Admin.CreateBindings(f.t.Context(), acls(text)))
}

func (f *fixture) revoke(text string) {
	f.t.Helper()
	require.Empty(f.t, f.deps.Source.Admin.DeleteBindings(f.t.Context(), acls(text)))
}

// requireTargetACLs compares the target's ACLs, except for the direction tag.
func (f *fixture) requireTargetACLs(text string) {
	f.t.Helper()
	found, err := f.deps.Target.Admin.Bindings(f.t.Context())
	require.NoError(f.t, err)
	require.ElementsMatch(f.t, acls(text), slices.DeleteFunc(found.All, func(b admin.Binding) bool { return b == directionTag("a") }))
}

// restrict makes the target treat configs as a hosted service does.
func (f *fixture) restrict(rules kfaketest.ConfigRules) *kfaketest.ConfigPolicy {
	return kfaketest.RestrictConfigs(f.target, rules)
}

// failCreations makes the target respond to CreateAcls with an error code until the returned flag is cleared.
func (f *fixture) failCreations(code int16) *atomic.Bool {
	on := &atomic.Bool{}
	on.Store(true)
	f.target.ControlKey(int16(kmsg.CreateACLs), func(r kmsg.Request) (kmsg.Response, error, bool) {
		f.target.KeepControl()
		resp := r.ResponseKind().(*kmsg.CreateACLsResponse)
		for range r.(*kmsg.CreateACLsRequest).Creations {
			resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{ErrorCode: code})
		}
		return resp, nil, on.Load()
	})
	return on
}

func syncExisting() Config {
	return Config{Configs: topicconfig.Policy{Enabled: true, ExistingTopics: true}}
}

func TestPreferenceThatIsNotAppliedIsReportedOnceAndSettles(t *testing.T) {
	t.Parallel()
	for name, rules := range map[string]kfaketest.ConfigRules{
		"rejected": {Rejected: []string{"compression.type"}},
		"replaced": {Replaced: map[string]string{"compression.type": "producer"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, syncExisting(), map[string]string{"retention.ms": "-1", "compression.type": "zstd"}, nil)
			policy := f.restrict(rules)
			require.NoError(t, f.sync())
			require.Subset(t, f.targetConfigs(), map[string]string{"retention.ms": "-1", "compression.type": "producer"})

			sent := policy.AlterRequests()
			require.NoError(t, f.sync())
			require.Equal(t, sent, policy.AlterRequests())
			require.Equal(t, []string{"skipped:compression.type=zstd"}, statuses(f.Plan(t.Context()).Changes))
			require.Empty(t, f.result(Configs).failure)

			f.clock = func() time.Time { return time.Now().Add(droppedRetryInterval) }
			require.NoError(t, f.sync())
			require.Greater(t, policy.AlterRequests(), sent, "the policy may have been relaxed")
			require.Equal(t, 1, f.count(events.ConfigNotApplied))
			require.Equal(t, 1, f.count(events.ConfigSynced))
			require.Zero(t, f.count(events.ConfigConflict))
		})
	}
}

func TestRejectedConfigWithoutEffectIsNoDifference(t *testing.T) {
	t.Parallel()
	f := newFixture(t, syncExisting(), map[string]string{"delete.retention.ms": "604800000"}, nil)
	f.restrict(kfaketest.ConfigRules{Rejected: []string{"delete.retention.ms"}})
	require.NoError(t, f.sync())
	require.Empty(t, f.Plan(t.Context()).Changes)
	require.Empty(t, f.promote(true).Unapplied)
}

func TestRetentionThatIsNotAppliedNeedsAnOperator(t *testing.T) {
	t.Parallel()
	f := newFixture(t, syncExisting(), map[string]string{"retention.ms": "-1"}, nil)
	policy := f.restrict(kfaketest.ConfigRules{Rejected: []string{"retention.ms"}})
	require.NoError(t, errors.Join(f.sync(), f.sync()))
	require.Equal(t, []string{"blocked:retention.ms=-1"}, statuses(f.Plan(t.Context()).Changes))
	require.Equal(t, 1, f.count(events.ConfigConflict))

	policy.Lift()
	require.NoError(t, f.sync())
	require.Equal(t, "-1", f.targetConfigs()["retention.ms"])
}

func TestChangeIsNeverAppliedWithoutTheRejectedChangeThatItNeeds(t *testing.T) {
	t.Parallel()
	for rejected, configs := range map[string]struct{ source, target map[string]string }{
		"retention.ms":   {source: pairs("retention.ms=-1"), target: pairs("cleanup.policy=compact")},
		"cleanup.policy": {source: pairs("cleanup.policy=compact retention.ms=5"), target: pairs("retention.ms=-1")},
	} {
		t.Run(rejected, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, syncExisting(), configs.source, configs.target)
			f.restrict(kfaketest.ConfigRules{Rejected: []string{rejected}})
			require.NoError(t, errors.Join(f.sync(), f.sync())) // the second round remembers the rejection
			require.Subset(t, f.targetConfigs(), configs.target)
		})
	}
}

func TestPlanChangesNothingAndPaddingDelaysBothKinds(t *testing.T) {
	t.Parallel()
	cfg := syncExisting()
	cfg.ACLs = true
	f := newFixture(t, cfg, pairs("compression.type=zstd"), nil)
	f.grant(f.deps.Source, "allow u read topic orders")
	require.Contains(t, statuses(f.Plan(t.Context()).Changes), "pending:compression.type=zstd")
	f.store.padding.Store(true)
	ready, err := f.Sync(t.Context())
	require.NoError(t, err)
	require.False(t, ready)
	require.Equal(t, "producer", f.targetConfigs()["compression.type"])
	f.requireTargetACLs("")
	f.store.padding.Store(false)
	require.NoError(t, f.sync())
	require.Equal(t, "zstd", f.targetConfigs()["compression.type"])
	f.requireTargetACLs("allow u read topic orders")
}

func TestACLIsNotCreatedBeforeItIsRecorded(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.grant(f.deps.Source, "allow u read topic orders")
	f.store.failing.Store(true)
	require.ErrorIs(t, f.sync(), offsets.ErrUnavailable)
	f.requireTargetACLs("")
}

func TestACLIsOwnedAfterATimeoutButNotAfterARejection(t *testing.T) {
	t.Parallel()
	const granted = "allow u read topic orders"
	for code, remains := range map[*kerr.Error]string{kerr.RequestTimedOut: "", kerr.ClusterAuthorizationFailed: granted} {
		f := newFixture(t, Config{ACLs: true}, nil, nil)
		f.grant(f.deps.Source, granted+"; allow admin alter cluster kafka-cluster")
		failing := f.failCreations(code.Code)
		require.Equal(t, code.Retriable, f.sync() != nil)
		failing.Store(false)
		f.grant(f.deps.Target, granted) // the request took effect late, or an operator created the ACL
		f.revoke(granted)
		require.NoError(t, f.sync())
		f.requireTargetACLs(remains)
	}
}

func (f *fixture) removeAuthorizer() {
	f.source.ControlKey(int16(kmsg.DescribeACLs), func(r kmsg.Request) (kmsg.Response, error, bool) {
		f.source.KeepControl()
		resp := r.ResponseKind().(*kmsg.DescribeACLsResponse)
		resp.ErrorCode = kerr.SecurityDisabled.Code
		return resp, nil, true
	})
}

func TestSourceThatNeverHadAnAuthorizerIsNoFailure(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.removeAuthorizer()
	require.NoError(t, f.sync())
	require.Empty(t, f.Conditions())
	require.Zero(t, f.count(events.ACLSyncFailed))
	require.NotEmpty(t, f.Plan(t.Context()).ACLs.Error)
}

func TestSourceWithoutAuthorizerDeletesNothingAndIsReportedOnce(t *testing.T) {
	t.Parallel()
	cfg := syncExisting()
	cfg.ACLs = true
	f := newFixture(t, cfg, nil, nil)
	term, resign := context.WithCancel(t.Context())
	defer resign()
	f.grant(f.deps.Source, "allow u read topic ord+")
	require.NoError(t, f.Lead(term)(term))
	require.Empty(t, f.Conditions())
	f.removeAuthorizer()
	require.NoError(t, f.deps.Source.Admin.SetTopicConfig(t.Context(), "orders", "retention.ms", "-1"))
	require.ErrorIs(t, f.sync(), admin.ErrNoAuthorizer)
	require.ErrorIs(t, f.sync(), admin.ErrNoAuthorizer)
	f.requireTargetACLs("allow u read topic ord+")
	require.Equal(t, "-1", f.targetConfigs()["retention.ms"], "config sync must continue")
	require.Equal(t, 1, f.count(events.ACLSyncFailed))
	require.NotEmpty(t, f.Plan(t.Context()).ACLs.Error)
	require.True(t, status.Has(f.Conditions(), status.SyncFailed))
	require.InDelta(t, 2, testutil.ToFloat64(f.metrics.failures.WithLabelValues("acls")), 0)
	require.Equal(t, 2, testutil.CollectAndCount(f.gauges(nil), "causeway_sync_age_seconds"))
	resign()
	require.Zero(t, testutil.CollectAndCount(f.gauges(nil)), "a former leader must not report a growing age")
}

func TestPrefixedACLSurvivesTheRemovalOfOneTopicWithoutConfigSync(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	require.NoError(t, f.target.CreateTopic("orders2", 1, nil))
	topics := append(f.deps.Topics(), Topic{Source: "orders2", Target: "orders2", Partitions: 1})
	f.deps.Topics = func() []Topic { return topics }
	f.grant(f.deps.Source, "allow u read topic ord+")
	require.NoError(t, f.sync())
	topics = topics[1:] // the consumers of orders have moved to the target
	require.NoError(t, f.sync())
	f.requireTargetACLs("allow u read topic ord+")
}
