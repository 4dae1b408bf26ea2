package metasync

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/internal/writers"
)

// fanIn is a target cluster whose topic "orders" several deployments write. All of them have the same route name and the
// same source cluster ID.
type fanIn struct {
	t      *testing.T
	fake   *kfake.Cluster
	target *clients.Set
	routes []*fixture
}

func newFanIn(t *testing.T, configs string) *fanIn {
	t.Helper()
	f := &fanIn{t: t}
	f.fake, f.target = connect(t, cluster.RoleTarget, "c", pairs(configs), "orders")
	return f
}

// add adds a deployment. The first one has created the topic.
func (f *fanIn) add(policy topicconfig.Policy, source string) *fixture {
	f.t.Helper()
	added := &fixture{t: f.t, store: &faultyStore{}, target: f.fake}
	deps := newDeps(added.store)
	deps.Topics = func() []Topic { return []Topic{{Source: "orders", Target: "orders", Partitions: 1}} }
	deps.Target = f.target
	added.source, deps.Source = connect(f.t, cluster.RoleSource, "a", pairs(source), "orders")
	added.Syncer = New(Config{Configs: policy, Interval: time.Hour, Timeout: time.Minute}, deps)
	added.Lead(f.t.Context())

	if len(f.routes) == 0 {
		created := topicconfig.Record{Created: route.TopicID(f.fake.TopicInfo("orders").TopicID)}
		store := func(string, topicconfig.Record, bool) (topicconfig.Record, bool) { return created, true }
		require.NoError(f.t, topicconfig.Records(added.store).Update(f.t.Context(), []string{"orders"}, store))
	}
	f.routes = append(f.routes, added)
	return added
}

// settle runs rounds of the given deployments, and requires that a further round of each changes nothing.
func (f *fanIn) settle(want string, running ...*fixture) {
	f.t.Helper()
	for range 2 {
		for _, r := range running {
			require.NoError(f.t, r.sync())
		}
	}
	settled := running[0].targetConfigs()
	require.Subset(f.t, settled, pairs(want))
	for _, r := range running {
		require.NoError(f.t, r.sync())
		require.Equal(f.t, settled, r.targetConfigs())
	}
}

// expire removes all needs, as the brokers do after offsets.retention.minutes.
func (f *fanIn) expire() {
	f.t.Helper()
	groups, err := f.target.Groups.Groups(f.t.Context(), writers.GroupPrefix)
	require.NoError(f.t, err)
	for _, group := range groups {
		require.NoError(f.t, f.target.Groups.SaveGroupMetadata(f.t.Context(), group, map[string]string{"orders": ""}))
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

func TestSharedTopicKeepsWhatAnySourceKeeps(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		first, second string
		policy        topicconfig.Policy // of the second route
		want          string
	}{
		"the longer retention":  {"retention.ms=5000", "retention.ms=-1", enabled(), "retention.ms=-1"},
		"the sum of the sizes":  {"retention.bytes=100", "retention.bytes=50", enabled(), "retention.bytes=150"},
		"one compacted source":  {"retention.ms=5000", "cleanup.policy=compact", enabled(), "cleanup.policy=delete retention.ms=-1"},
		"different compression": {"compression.type=zstd", "compression.type=lz4", enabled(), "compression.type=producer"},
		"an override is for the route's own records": {
			"retention.ms=9000", "retention.ms=-1", overriding("retention.ms=5000"), "retention.ms=9000",
		},
		"a route without config sync": {"retention.ms=5000", "retention.ms=-1", topicconfig.Policy{}, "retention.ms=-1"},
		"an excluded cleanup.policy": {
			"cleanup.policy=compact retention.ms=5000", "", excluding("cleanup.policy"), "cleanup.policy=compact retention.ms=-1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFanIn(t, tc.first)
			first := f.add(enabled(), tc.first)
			second := f.add(tc.policy, tc.second)
			f.settle(tc.want, second, first)
			require.Empty(t, append(first.Conditions(), second.Conditions()...))
			require.Zero(t, first.count(events.ConfigConflict)+second.count(events.ConfigConflict))
		})
	}
}

func TestSharedTopicFollowsOnlyIfAllSourcesShortenTheirRetention(t *testing.T) {
	t.Parallel()
	f := newFanIn(t, "retention.ms=9000")
	first := f.add(enabled(), "retention.ms=9000")
	second := f.add(enabled(), "retention.ms=9000")
	f.settle("retention.ms=9000", first, second)

	first.alterSource("retention.ms=5000")
	f.settle("retention.ms=9000", first) // the second route is stopped
	second.alterSource("retention.ms=6000")
	f.settle("retention.ms=6000", second, first)
}

func TestRouteThatReliesOnTheTopicsRetentionKeepsIt(t *testing.T) {
	t.Parallel()
	for _, policy := range []topicconfig.Policy{excluding("retention.ms"), {Enabled: false}} {
		f := newFanIn(t, "retention.ms=9000")
		first := f.add(enabled(), "retention.ms=5000")
		second := f.add(policy, "retention.ms=5000")
		f.settle("retention.ms=9000", second, first)
		require.Empty(t, first.Conditions())
	}
}

func TestRecordsOfARemovedRouteOutliveItsNeed(t *testing.T) {
	t.Parallel()
	f := newFanIn(t, "retention.ms=5000")
	first := f.add(enabled(), "retention.ms=5000")
	removed := f.add(enabled(), "retention.ms=-1")
	f.settle("retention.ms=-1", removed, first)

	f.expire()
	f.settle("retention.ms=-1", first)
	require.Equal(t, 1, first.count(events.ConfigConflict))
	late := f.add(enabled(), "retention.ms=6000")
	f.settle("retention.ms=-1", late, first)

	require.NoError(t, f.target.Admin.SetTopicConfig(t.Context(), "orders", "retention.ms", "6000"))
	f.settle("retention.ms=6000", first, late)
}

func TestOtherRouteKeepsTheRecordsOfARecreatedSource(t *testing.T) {
	t.Parallel()
	f := newFanIn(t, "retention.ms=-1")
	first := f.add(enabled(), "retention.ms=5000")
	second := f.add(enabled(), "retention.ms=-1")
	f.settle("retention.ms=-1", second, first)

	require.NoError(t, second.source.DeleteTopic("orders"))
	require.NoError(t, second.source.CreateTopic("orders", 1, pairs("retention.ms=5000")))
	f.settle("retention.ms=-1", second, first)
}

func TestOldNeedOfARouteThatHasLostItsStateIsNotAddedToItsOwn(t *testing.T) {
	t.Parallel()
	f := newFanIn(t, "retention.bytes=100")
	only := f.add(topicconfig.Policy{Enabled: true, ExistingTopics: true}, "retention.bytes=100")
	f.settle("retention.bytes=100", only)

	deps := newDeps(&faultyStore{})
	deps.Source = only.deps.Source
	deps.Target = only.deps.Target
	deps.Topics = only.deps.Topics
	only.Syncer = New(only.cfg, deps)
	f.settle("retention.bytes=100", only)
	only.alterSource("retention.bytes=150")
	f.settle("retention.bytes=150", only)
}

func TestSecondDeploymentOfTheSameSourceTopicDoesNotShortenTheRetention(t *testing.T) {
	t.Parallel()
	f := newFanIn(t, "retention.ms=-1")
	first := f.add(enabled(), "retention.ms=-1")
	f.settle("retention.ms=-1", first)

	policy := overriding("retention.ms=5000")
	policy.ExistingTopics = true
	second := f.add(policy, "")
	deps := second.deps
	deps.Source = first.deps.Source
	deps.Registerer = nil
	second.Syncer = New(second.cfg, deps)
	f.settle("retention.ms=-1", first, second)
}

func TestRetentionIsNotShortenedWhileTheWritersAreUnknown(t *testing.T) {
	t.Parallel()
	f := newFanIn(t, "retention.ms=9000")
	only := f.add(enabled(), "retention.ms=5000 compression.type=zstd")
	var allowed atomic.Bool
	f.fake.ControlKey(int16(kmsg.ListGroups), func(r kmsg.Request) (kmsg.Response, error, bool) {
		f.fake.KeepControl()
		response := r.ResponseKind().(*kmsg.ListGroupsResponse)
		response.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return response, nil, !allowed.Load()
	})
	f.settle("retention.ms=9000 compression.type=zstd", only)
	require.True(t, status.Has(only.Conditions(), status.SyncFailed))

	allowed.Store(true)
	f.settle("retention.ms=5000", only)
	require.Empty(t, only.Conditions())
}

func TestQuietRoundsDoNotReadTheNeeds(t *testing.T) {
	t.Parallel()
	f := newFanIn(t, "")
	only := f.add(enabled(), "")
	f.settle("", only)
	var lists atomic.Int64
	f.fake.ControlKey(int16(kmsg.ListGroups), func(kmsg.Request) (kmsg.Response, error, bool) {
		f.fake.KeepControl()
		lists.Add(1)
		return nil, nil, false
	})
	for range quietRounds {
		require.NoError(t, only.sync())
	}
	require.EqualValues(t, 1, lists.Load())
}

func TestCutoverLeavesASharedTopicWritableForTheOtherRoute(t *testing.T) {
	t.Parallel()
	const limited = "message.timestamp.type=LogAppendTime max.message.bytes=5000 retention.ms=5000"
	for _, withSource := range []bool{true, false} {
		f := newFanIn(t, "retention.ms=5000")
		first := f.add(enabled(), limited)
		second := f.add(enabled(), "message.timestamp.type=LogAppendTime max.message.bytes=2000000 retention.ms=-1")
		const shared = "message.timestamp.type=CreateTime max.message.bytes=2000000 retention.ms=-1"
		f.settle(shared, first, second)

		release := func(r *fixture) Released {
			released, err := r.Release(t.Context(), Request{Topics: r.deps.Topics(), WithSource: withSource})
			require.NoError(t, err)
			return released
		}
		require.Equal(t, []string{"skipped:message.timestamp.type=LogAppendTime"}, statuses(release(first).Unapplied))
		require.Subset(t, first.targetConfigs(), pairs(shared))

		second.alterSource("retention.ms=6000")
		f.settle(shared, second)
		require.Empty(t, release(second).Unapplied)
		require.Subset(t, first.targetConfigs(), pairs("message.timestamp.type=LogAppendTime retention.ms=-1"))
	}
}

func oneOf[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func randomConfigs(rng *rand.Rand) string {
	return strings.Join([]string{
		"cleanup.policy=" + oneOf(rng, "delete", "delete", "compact", "compact,delete"),
		"retention.ms=" + oneOf(rng, "-1", "5000", "9000"),
		"retention.bytes=" + oneOf(rng, "-1", "100", "300"),
		"delete.retention.ms=" + oneOf(rng, "1000", "2000"),
		"compression.type=" + oneOf(rng, "producer", "zstd"),
		"segment.ms=" + oneOf(rng, "1000", "2000"),
	}, " ")
}

func randomPolicy(rng *rand.Rand) topicconfig.Policy {
	policy := oneOf(rng, enabled(), enabled(), topicconfig.Policy{},
		overriding("retention.ms=7000 segment.ms=3000 max.message.bytes=5000"),
		overriding("cleanup.policy=delete unclean.leader.election.enable=true"),
		overriding("compression.type=lz4 unclean.leader.election.enable=false"),
		excluding("retention.ms", "compression.type"), topicconfig.Policy{Enabled: true, Include: []string{"segment.ms"}})
	policy.ExistingTopics = policy.Enabled && rng.IntN(3) == 0
	return policy
}

// requireNoConflict requires that the topic keeps what a route would keep as its only writer.
func (f *fixture) requireNoConflict() {
	f.t.Helper()
	source, err := f.deps.Source.Admin.TopicConfigs(f.t.Context(), "orders")
	require.NoError(f.t, err)
	alone := []topicconfig.Source{{Partitions: 1, Configs: source["orders"]}}
	wanted := f.cfg.Configs.Desired(alone, topicconfig.Target{Partitions: 1})
	target := topicconfig.Target{Partitions: 1, Configs: f.targetConfigs()}
	policy := topicconfig.Policy{Exclude: f.cfg.Configs.Exclude}
	sources := []topicconfig.Source{{Partitions: 1, Configs: topicconfig.With(source["orders"], wanted)}}
	require.Empty(f.t, topicconfig.Deleting(policy.Conflicts(sources, target)))
}

func TestGeneratedSharedTopicsSettle(t *testing.T) {
	t.Parallel()
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			rng := rand.New(rand.NewPCG(seed, 0))
			configs := randomConfigs(rng)
			f := newFanIn(t, configs)
			f.add(enabled(), configs)
			f.add(randomPolicy(rng), randomConfigs(rng))
			f.add(randomPolicy(rng), randomConfigs(rng))
			for range 4 {
				f.settle("", f.routes[1], f.routes[2], f.routes[0])
				for _, r := range f.routes {
					r.requireNoConflict()
				}
				oneOf(rng, f.routes...).alterSource(randomConfigs(rng))
			}
		})
	}
}
