package metasync

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// configWorld is one topic on two clusters. The route has created it on B, and a user on A.
type configWorld struct {
	t       *testing.T
	rng     *rand.Rand
	sides   [2]*clients.Set
	syncers [2]*Syncer
	topics  []Topic
	active  int
	set     map[string]string // the configs that the user has set on A
}

func newConfigWorld(t *testing.T, seed uint64) *configWorld {
	t.Helper()
	w := &configWorld{t: t, rng: rand.New(rand.NewPCG(seed, 0)), topics: []Topic{{Source: "orders", Target: "orders", Partitions: 1}}}
	w.set = pairs(`segment.ms=600000 min.insync.replicas=2 message.timestamp.type=LogAppendTime max.message.bytes=5000
		message.timestamp.before.max.ms=7000 message.timestamp.after.max.ms=60000`)
	for _, key := range slices.Sorted(maps.Keys(w.set)) {
		if w.rng.IntN(3) == 0 {
			delete(w.set, key)
		}
	}
	defaults := pairs("segment.ms=9 message.timestamp.before.max.ms=" + topicconfig.Unlimited + " message.timestamp.after.max.ms=" + topicconfig.Unlimited)
	_, w.sides[sideA] = connect(t, cluster.RoleTarget, "a", topicconfig.With(defaults, w.set), "orders")
	_, w.sides[sideB] = connect(t, cluster.RoleTarget, "b", defaults, "orders")
	for from := range 2 {
		deps := newDeps(&faultyStore{})
		deps.Source = w.sides[from]
		deps.Target = w.sides[1-from]
		deps.Topics = func() []Topic { return w.topics }
		deps.TargetName = func(name string) string { return name }
		w.syncers[from] = New(Config{Configs: topicconfig.Policy{Enabled: true}, Timeout: time.Minute}, deps)
	}
	require.NoError(t, topicconfig.Records(w.syncers[sideA].deps.Store).Update(t.Context(), []string{"orders"},
		func(_ string, r topicconfig.Record, _ bool) (topicconfig.Record, bool) {
			return r.BeforeCreate([]string{"segment.ms"}), true
		}))
	return w
}

func (w *configWorld) configs(side int) map[string]string {
	all, err := w.sides[side].Admin.TopicConfigs(w.t.Context(), "orders")
	require.NoError(w.t, err)
	return all["orders"]
}

// requireStandby checks that the standby accepts records of any age. The user's topic keeps its timestamp type.
func (w *configWorld) requireStandby() {
	have := w.configs(1 - w.active)
	require.Equal(w.t, topicconfig.Unlimited, have[topicconfig.TimestampBeforeMaxMs])
	require.Equal(w.t, topicconfig.Unlimited, have[topicconfig.TimestampAfterMaxMs])
	require.True(w.t, w.active == sideB || have[topicconfig.TimestampType] == "CreateTime")
}

// cutover runs a promote or a failover, and then an undo or a failback.
func (w *configWorld) cutover() {
	ctx, s := w.t.Context(), w.syncers[w.active]
	_, err := s.Sync(ctx)
	require.NoError(w.t, err)
	w.requireStandby()
	plan, before := s.Plan(ctx).Changes, w.configs(1-w.active)
	request := Request{Topics: w.topics, WithSource: w.rng.IntN(2) == 0, DryRun: true}
	planned, err := s.Release(ctx, request)
	require.NoError(w.t, err)
	require.Equal(w.t, before, w.configs(1-w.active), "a plan has changed configs")
	request.DryRun = false
	released, err := s.Release(ctx, request)
	require.NoError(w.t, err)
	require.Equal(w.t, asApplied(planned), released)
	require.Subset(w.t, descriptions(plan), descriptions(released.Unapplied))
	require.Equal(w.t, descriptions(slices.DeleteFunc(plan, func(c Change) bool { return c.Status != Withheld })), descriptions(released.Changes))

	want := maps.Clone(w.set)
	if w.active == sideA && want[topicconfig.MinInsyncReplicas] != "" { // B has one replica
		require.Empty(w.t, released.Unapplied, "an operator must not set a value with which the topic rejects every record")
		want[topicconfig.MinInsyncReplicas] = "1"
	}
	require.Subset(w.t, w.configs(1-w.active), want)
	repeated, err := s.Release(ctx, request)
	require.NoError(w.t, err)
	require.Empty(w.t, repeated.Changes)

	if w.rng.IntN(2) == 0 { // a failback instead of an undo
		w.active = 1 - w.active
	}
	for range 2 { // a step may be repeated
		unapplied, err := w.syncers[w.active].Reclaim(ctx, w.topics)
		require.NoError(w.t, err)
		require.Empty(w.t, unapplied)
		w.requireStandby()
	}
}

func TestGeneratedCutoversOfConfigs(t *testing.T) {
	t.Parallel()
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			w := newConfigWorld(t, seed)
			for range 8 {
				w.cutover()
			}
		})
	}
}
