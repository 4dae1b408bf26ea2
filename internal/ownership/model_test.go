package ownership_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const topic = "orders"

// world is a deployment whose routes all copy one topic to the same target topic. It implements ownership.Store.
type world struct {
	kv.Store // only the methods of world are called

	values  map[string][]byte
	before  func() error // called before each access to the store
	routes  map[string]*modelRoute
	workers []*worker

	promoted  bool
	producers int64
	sequences map[[2]int64]int32 // the next sequence number, by partition and producer ID
	copied    [2][]route.Offset  // the source offsets in each target partition
}

type modelRoute struct{ exists, assigned bool }

// worker copies one partition. A worker that is cut off continues to copy, but the other routes do not see it.
type worker struct {
	route           string
	at              offsets.Checkpoint
	started, cutOff bool
}

func newWorld() *world {
	return &world{
		values: map[string][]byte{}, before: func() error { return nil }, sequences: map[[2]int64]int32{},
		routes: map[string]*modelRoute{"a": {}, "b": {}, "c": {}},
	}
}

func (w *world) Get(_ context.Context, keys ...string) (map[string]kv.Entry, error) {
	err, found := w.before(), map[string]kv.Entry{}
	for _, key := range keys {
		if value := w.values[key]; value != nil {
			found[key] = kv.Entry{Value: value}
		}
	}
	return found, err
}

func (w *world) Keys(_ context.Context, prefix string) (keys []string, _ error) {
	for key, value := range w.values {
		if name, found := strings.CutPrefix(key, prefix); found && value != nil {
			keys = append(keys, name)
		}
	}
	return keys, nil
}

func (w *world) Update(_ context.Context, keys []string, change kv.Change) error {
	for _, key := range slices.Sorted(slices.Values(keys)) {
		if err := w.before(); err != nil {
			return err
		}
		next, err := change(key, w.values[key])
		if err != nil {
			return err
		}
		w.values[key] = next
	}
	return nil
}

func (w *world) Inspect(_ context.Context, name string) (ownership.Activity, error) {
	err := w.before()
	running := slices.ContainsFunc(w.workers, func(k *worker) bool { return k.route == name && !k.cutOff })
	r := w.routes[name]
	return ownership.Activity{Stored: r.exists, Assigned: map[string]bool{topic: r.assigned}, Running: map[string]bool{topic: running}}, err
}

func (w *world) Checkpoints(_ context.Context, name string) (offsets.Store, error) {
	return kvstore.New(w, name), nil
}

func (w *world) table(name string) *ownership.Table {
	ids := func(context.Context, []string) (map[string]route.TopicID, error) {
		return map[string]route.TopicID{topic: {1}}, nil
	}
	return &ownership.Table{
		Route: name, Store: w, Checkpoints: kvstore.New(w, name), Source: ids, Target: ids, InFile: func(string) bool { return false },
		Deselected: func(string) func(string) bool { return func(string) bool { return false } },
		Follows:    []ownership.Follow{offsets.FollowGaps},
		Scope: func(context.Context) (ownership.Scope, error) {
			return ownership.Scope{Source: "s", Target: "t", Record: "token", Confirmed: true}, nil
		},
	}
}

func claimOf(sourceID, targetID byte) map[string]ownership.Claim {
	pair := ownership.Pair{Target: topic, SourceID: route.TopicID{sourceID}, TargetID: route.TopicID{targetID}}
	return map[string]ownership.Claim{topic: {Pair: pair, Partitions: 2}}
}

// start does what the connector does, except that a partition without a checkpoint does not search its target.
func (w *world) start(ctx context.Context, name string, n int32) (k *worker, err error) {
	k = &worker{route: name}
	w.workers = append(w.workers, k)
	defer func() {
		if k.started = err == nil; !k.started {
			w.stop(k)
		}
	}()
	table := w.table(name)
	claims := claimOf(1, 1)
	p := route.Partition{Topic: topic, Partition: n}
	rejected, err := table.Claim(ctx, claims)
	if err = errors.Join(err, rejected[topic]); err != nil {
		return k, err
	}
	stored, err := table.Checkpoints.Load(ctx, []route.Partition{p})
	var found bool
	if k.at, found = stored[p]; err == nil && !found {
		w.producers++
		k.at = offsets.Checkpoint{Partition: p, ProducerID: w.producers, LeaderEpoch: -1}
		err = table.Checkpoints.Begin(ctx, nil, k.at)
	}
	if err != nil {
		return k, err
	}
	return k, table.Confirm(ctx, topic, claims[topic])
}

func (w *world) stop(k *worker) {
	w.workers = slices.DeleteFunc(w.workers, func(other *worker) bool { return other == k })
}

// send copies the next record. The broker drops it if it has seen the sequence number.
func (w *world) send(k *worker) {
	n := k.at.Partition.Partition
	if key := [2]int64{int64(n), k.at.ProducerID}; k.at.Sequence >= w.sequences[key] {
		w.copied[n], w.sequences[key] = append(w.copied[n], k.at.SourceOffset), k.at.Sequence+1
	}
	k.at.SourceOffset++
	k.at.TargetOffset++
	k.at.Sequence++
}

// cutOver promotes the topic if the route owns it, or fails it back through the route. Both wait until no worker is left.
// The failback stores checkpoints that continue after the promotion, with a new producer ID.
func (w *world) cutOver(ctx context.Context, name string) {
	before := w.before
	w.before, w.workers = func() error { return nil }, nil
	defer func() { w.before = before }()
	table := w.table(name)
	if !w.promoted {
		if _, err := w.start(ctx, name, 0); err == nil {
			w.promoted = table.Release(ctx, []string{topic}, true) == nil
			w.routes[name].assigned = false
			w.workers = nil
		}
		return
	}
	for n, copied := range w.copied {
		w.producers++
		p := route.Partition{Topic: topic, Partition: int32(n)}
		seed := offsets.BeginRequest{Next: offsets.Checkpoint{Partition: p, SourceOffset: route.Offset(len(copied)), ProducerID: w.producers}}
		if stored, _ := table.Checkpoints.Load(ctx, []route.Partition{p}); len(stored) > 0 {
			seed.Old = new(stored[p])
		}
		_ = table.Checkpoints.BeginAll(ctx, []offsets.BeginRequest{seed})
	}
	w.promoted = table.ClaimReturned(ctx, map[string]string{topic: topic}) != nil
}

func (w *world) step(ctx context.Context, random *rand.Rand) {
	name := slices.Sorted(maps.Keys(w.routes))[random.IntN(len(w.routes))]
	r, k := w.routes[name], &worker{}
	if len(w.workers) > 0 {
		k = w.workers[random.IntN(len(w.workers))]
	}
	switch action := random.IntN(16); { // every error is one that a real process retries
	case action < 1:
		r.exists, r.assigned = true, true
	case action < 3:
		r.exists = false
	case action < 4:
		r.assigned = r.assigned && w.table(name).Release(ctx, []string{topic}, false) != nil
	case w.promoted && action < 8: // the controller of the owner does not assign the topic, and the others are rejected
	case action < 8: // also for a removed route, because a process may have an old file
		_, _ = w.start(ctx, name, random.Int32N(2))
	case action < 11:
		k.cutOff = true
	case !k.started:
	case action < 14:
		w.send(k)
	case action < 15:
		_ = kvstore.New(w, k.route).Save(ctx, []offsets.Checkpoint{k.at})
	default:
		w.stop(k)
	}
}

// Any number of other steps can run before each access to the store, and each access can fail.
func TestNoInterleavingOfRoutesCopiesARecordTwice(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	seeds := uint64(1500)
	if testkit.Long() {
		seeds = 50_000
	}
	for seed := range seeds {
		w := newWorld()
		random := rand.New(rand.NewPCG(seed, 0))
		depth := 0
		steps := 0
		run := func(n int) {
			for depth++; n > 0 && steps < 80; n, steps = n-1, steps+1 {
				w.step(t.Context(), random)
			}
			depth--
		}
		w.before = func() error {
			if depth < 4 && random.IntN(4) == 0 {
				run(random.IntN(25))
			}
			return map[int]error{0: kv.ErrUnavailable}[random.IntN(30)]
		}
		for steps < 80 {
			run(10)
			if random.IntN(3) == 0 {
				w.cutOver(t.Context(), string(rune('a'+random.IntN(3))))
			}
		}

		// When everything else has stopped, any route must get the topic. All workers that have started then send.
		w.before = func() error { return nil }
		for _, k := range w.workers {
			k.cutOff = true
		}
		for _, r := range w.routes {
			r.exists = false
		}
		if w.promoted {
			w.cutOver(t.Context(), "b")
		}
		for n := range int32(2) {
			_, err := w.start(t.Context(), "a", n)
			require.NoError(t, err, "seed %d", seed)
		}
		for _, k := range w.workers {
			w.send(k)
		}
		for _, copied := range w.copied {
			for i, offset := range copied {
				require.EqualValues(t, i, offset, "seed %d copied %v", seed, copied)
			}
		}
	}
}

// running returns a world in which route a copies the topic.
func running(t *testing.T) (*world, *worker) {
	t.Helper()
	w := newWorld()
	*w.routes["a"] = modelRoute{exists: true, assigned: true}
	k, err := w.start(t.Context(), "a", 0)
	require.NoError(t, err)
	return w, k
}

func requireConflict(t *testing.T, err error, command string) {
	t.Helper()
	code, _ := status.HaltCode(err)
	require.Equal(t, status.RouteConflict, code, err)
	require.ErrorContains(t, err, command)
}

func TestRouteKeepsItsTopicWhileItExistsOrDrains(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, k := running(t)
		claim := func() error { _, err := w.start(t.Context(), "b", 0); return err }
		command := route.RemoveTopicCommand("a", topic)
		k.cutOff = true
		requireConflict(t, claim(), command)

		k.cutOff, w.routes["a"].exists = false, false
		require.Error(t, claim())
		require.False(t, status.IsHalt(claim()), "a drain is not a conflict")
		<-time.After(2 * time.Minute) // the route is in the file of another process
		requireConflict(t, claim(), command)

		k.cutOff = true
		require.NoError(t, claim())
		lost, err := w.table("a").Lost(t.Context(), claimOf(1, 1))
		require.NoError(t, err)
		require.True(t, lost[topic])
	})
}

func TestHandoverFencesAWorkerWithoutAProducerID(t *testing.T) {
	t.Parallel()
	w, k := running(t)
	store, at := kvstore.New(w, "a"), k.at
	at.ProducerID = -1
	require.NoError(t, store.Begin(t.Context(), &k.at, at))
	k.cutOff, w.routes["a"].exists = true, false
	_, err := w.start(t.Context(), "b", 0)
	require.NoError(t, err)
	require.ErrorIs(t, store.Save(t.Context(), []offsets.Checkpoint{at}), offsets.ErrConflict)
}

func TestOtherTopicsWithTheSameNamesAndClusterIDsAreNoConflict(t *testing.T) {
	t.Parallel()
	w, _ := running(t)
	for name, claims := range map[string]map[string]ownership.Claim{"b": claimOf(2, 1), "c": claimOf(1, 2)} {
		rejected, err := w.table(name).Claim(t.Context(), claims)
		require.NoError(t, err)
		require.Empty(t, rejected)
	}
	rejected, err := w.table("d").Claim(t.Context(), claimOf(0, 0)) // old brokers
	require.NoError(t, err)
	require.Len(t, rejected, 1)
}

func TestOnlyAFailbackTakesOverAPromotedTopic(t *testing.T) {
	t.Parallel()
	w, k := running(t)
	require.NoError(t, w.table("a").Release(t.Context(), []string{topic}, true))
	_, err := w.start(t.Context(), "a", 1) // it was starting during the promotion
	require.NoError(t, err)
	w.workers, *w.routes["a"] = nil, modelRoute{}
	_, err = w.start(t.Context(), "b", 0)
	requireConflict(t, err, "`causeway topics remove orders --route ")

	seed := offsets.Checkpoint{Partition: k.at.Partition, SourceOffset: 99, ProducerID: 77, LeaderEpoch: -1}
	require.NoError(t, kvstore.New(w, "b").Begin(t.Context(), nil, seed))
	require.NoError(t, w.table("b").ClaimReturned(t.Context(), map[string]string{topic: topic}))
	k, err = w.start(t.Context(), "b", 0)
	require.NoError(t, err)
	require.Equal(t, seed.SourceOffset, k.at.SourceOffset)
}

func TestDeletedTopicLeavesNoRecordAfterItHasLeftItsRoute(t *testing.T) {
	t.Parallel()
	w, _ := running(t)
	forget := func(name string) []string {
		require.NoError(t, w.table(name).Forget(t.Context(), func(string) bool { return true }))
		keys, err := w.Keys(t.Context(), ownership.KeyPrefix)
		require.NoError(t, err)
		return keys
	}
	require.Len(t, forget("a"), 1)
	require.NoError(t, w.table("a").Release(t.Context(), []string{topic}, false))
	require.Len(t, forget("b"), 1)
	require.Empty(t, forget("a"))
}

func TestUnreadableRecordHaltsOnlyItsTopic(t *testing.T) {
	t.Parallel()
	w, claims := newWorld(), claimOf(1, 1)
	w.values[fmt.Sprint(ownership.KeyPrefix, "t/s/", topic)] = []byte("{")
	claims["clicks"] = ownership.Claim{Target: "clicks"}
	rejected, err := w.table("a").Claim(t.Context(), claims)
	require.NoError(t, err)
	require.Len(t, rejected, 1)
	require.True(t, status.IsHalt(rejected[topic]))
}

func TestKnownGapsPassWithTheCheckpoints(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(), t.Context()
	k, err := w.start(ctx, "a", 0)
	require.NoError(t, err)
	w.stop(k)
	gaps := map[string][]offsets.Gap{topic: {{Kind: offsets.GapSkipped, From: 1, To: 2}}}
	require.NoError(t, offsets.AddGaps(ctx, w.table("a").Checkpoints, gaps))
	_, err = w.start(ctx, "b", 0)
	require.NoError(t, err)
	inherited, err := offsets.Gaps(w.table("b").Checkpoints).Load(ctx)
	require.NoError(t, err)
	require.Equal(t, gaps, inherited)
}
