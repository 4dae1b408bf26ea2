package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const simulatedPartitions = 16

// simulation is a controller with three simulated workers that report realistic rates. A partition that has just
// started first reports no traffic, then a high rate while it copies its backlog, and then its steady rate.
type simulation struct {
	*fakeCluster
	fakeLiveness

	rig    *rig
	steady func(partition int32) float64 // bytes per second
	stop   func()

	lock     sync.Mutex
	started  map[int32]time.Time // when each partition last started on a worker
	moves    int
	degraded bool // no worker can reach Kafka
	isolated bool // one worker cannot reach Kafka
	distort  func(partition int32, rate float64) float64
}

func newSimulation(t *testing.T, cfg Config, steady func(int32) float64) *simulation {
	t.Helper()
	r := newRig(t, cfg, "w0", "w1", "w2")
	s := &simulation{fakeCluster: r.cluster, rig: r, steady: steady, started: map[int32]time.Time{}}
	r.deps.Coordinator = s
	r.deps.Workload = s
	r.deps.Liveness = s
	s.startController(t)
	require.NoError(t, r.await(t).Topics.Add(t.Context(), "orders", simulatedPartitions))
	pass(3 * time.Minute)
	s.requireBalanced(t)
	s.takeMoves()
	return s
}

func (s *simulation) startController(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = s.rig.Run(ctx) })
	s.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(s.stop)
}

func (s *simulation) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	return lead(ctx, s)
}

func (s *simulation) Write(ctx context.Context, topics []coordination.Topic) error {
	before := s.State().Topics["orders"]
	s.lock.Lock()
	for p := range before.Partitions {
		if topics[0].Owner(p) != before.Owner(p) {
			s.moves++
			s.started[p] = time.Now()
		}
	}
	s.lock.Unlock()
	return s.fakeCluster.Write(ctx, topics)
}

func (s *simulation) Rates(context.Context) (map[route.Partition]Rate, error) {
	state := s.State()
	s.lock.Lock()
	defer s.lock.Unlock()
	rates := map[route.Partition]Rate{}
	for _, p := range state.Partitions() {
		rate := s.steady(p.Partition)
		switch age := time.Since(s.started[p.Partition]); {
		case !state.Workers[state.Topics[p.Topic].Owner(p.Partition)].Live:
			continue
		case s.distort != nil:
			rate = s.distort(p.Partition, rate)
		case age < 3*time.Second:
			rate = 0
		case age < 6*time.Second:
			rate *= 4
		}
		rates[p] = Rate{Bytes: rate}
	}
	return rates, nil
}

func (s *simulation) Degraded() (some, all bool) {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.degraded || s.isolated, s.degraded
}

func (s *simulation) set(change func()) {
	s.lock.Lock()
	defer s.lock.Unlock()
	change()
}

// takeMoves returns the number of moves since the last call.
func (s *simulation) takeMoves() (moves int) {
	s.set(func() { moves, s.moves = s.moves, 0 })
	return moves
}

func (s *simulation) join(id string) {
	topic := s.State().Topics["orders"]
	s.set(func() {
		for p := range topic.Partitions {
			if topic.Owner(p) == id {
				s.started[p] = time.Now()
			}
		}
	})
	s.live(id, true)
}

// requireMirrored checks that every partition has a live owner.
func (s *simulation) requireMirrored(t *testing.T) {
	t.Helper()
	for id := range s.owners() {
		require.True(t, s.State().Workers[id].Live, "%q owns partitions and is not live", id)
	}
}

// requireBalanced checks that the steady load is balanced across three workers. All idle partitions count as the same
// load. A worker may exceed the threshold only if even its smallest partition is too large to move, because balancing
// does not swap partitions.
func (s *simulation) requireBalanced(t *testing.T) {
	t.Helper()
	s.requireMirrored(t)
	loads := map[string]float64{}
	smallest := map[string]float64{}
	total := 0.0
	for p := range int32(simulatedPartitions) {
		owner, load := s.State().Topics["orders"].Owner(p), max(s.steady(p), 1000)
		loads[owner] += load
		smallest[owner] = min(cmp.Or(smallest[owner], load), load)
		total += load
	}
	require.Len(t, loads, 3)
	lowest := slices.Min(slices.Collect(maps.Values(loads)))
	for id, load := range loads {
		require.LessOrEqual(t, load, max(total/3*DefaultConfig().Rebalance.Threshold, lowest+smallest[id]), loads)
	}
}

func equalLoad(int32) float64 { return 1e6 }

func steadyLoads() map[string]func(int32) float64 {
	return map[string]func(int32) float64{
		"equal":  equalLoad,
		"skewed": func(p int32) float64 { return []float64{8e6, 1e6, 1e6, 2e6, 1e6, 5e5}[p%6] },
		// The rate of an idle partition decays towards 0, so two idle partitions can differ by orders of magnitude.
		"idle": func(p int32) float64 { return math.Pow(10, float64(2-p)) },
	}
}

// rollout is one way to restart all workers. Its function replace replaces worker i, and returns when the next worker
// may be replaced. The callback left is called after the old process has left the cluster.
type rollout struct {
	replace func(s *simulation, i int, left func())
	// Every partition is expected to move once. extra is the number of additional moves, in multiples of one worker's
	// share (a third of the partitions).
	extra int
}

func rollouts() map[string]rollout {
	restart := func(prefix string) func(*simulation, int, func()) {
		return func(s *simulation, i int, left func()) {
			s.live(fmt.Sprint("w", i), false)
			pass(time.Second)
			left()
			pass(5 * time.Second)
			s.join(fmt.Sprint(prefix, i))
			pass(6 * time.Second)
		}
	}
	surge := func(s *simulation, i int, left func()) {
		s.join(fmt.Sprint("new", i))
		pass(6 * time.Second)
		s.live(fmt.Sprint("w", i), false)
		pass(time.Second)
		left()
		pass(5 * time.Second)
	}
	// Both restart orders cause extra partition moves. If each worker stops before its replacement starts, the first
	// worker's partitions move to workers that restart later. The last worker then needs new partitions at the end. If
	// the replacement starts first (a surge), the controller treats the first new worker as added capacity and gives it
	// partitions immediately.
	return map[string]rollout{"same names": {restart("w"), 2}, "new names": {restart("new"), 2}, "surge": {surge, 1}}
}

func TestRollingRestartMovesNoMoreThanNeeded(t *testing.T) {
	testkit.NotShort(t)
	for loadName, load := range steadyLoads() {
		for rolloutName, r := range rollouts() {
			for _, failover := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s load, %s, controller restart %t", loadName, rolloutName, failover), func(t *testing.T) {
					for phase := range 6 { // The result must not depend on when the periodic jobs run.
						synctest.Test(t, func(t *testing.T) {
							s := newSimulation(t, DefaultConfig(), load)
							pass(time.Duration(phase) * 11700 * time.Millisecond)
							checkRollout(t, s, r, failover)
						})
					}
				})
			}
		}
	}
}

func checkRollout(t *testing.T, s *simulation, r rollout, failover bool) {
	t.Helper()
	share := slices.Max(slices.Collect(maps.Values(s.owners())))
	for i := range 3 {
		r.replace(s, i, func() {
			s.requireMirrored(t)
			if failover && i == 1 {
				s.stop()
				s.startController(t)
			}
		})
	}
	pass(45 * time.Second) // the last worker was restarted at most 12 s ago
	s.requireBalanced(t)
	require.LessOrEqual(t, s.takeMoves(), simulatedPartitions+r.extra*share)
	pass(3 * time.Minute)
	require.Zero(t, s.takeMoves(), "moves after the load was balanced")
}

func TestRollingRestartWithinTheDelayMovesNothing(t *testing.T) {
	for name, load := range steadyLoads() {
		t.Run(name, func(t *testing.T) {
			for phase := range 6 {
				synctest.Test(t, func(t *testing.T) {
					cfg := DefaultConfig()
					cfg.Rebalance.Delay = 30 * time.Second
					s := newSimulation(t, cfg, load)
					pass(time.Duration(phase) * 11700 * time.Millisecond)
					for i := range 3 {
						rollouts()["same names"].replace(s, i, func() {})
					}
					s.stop()
					s.startController(t)
					pass(3 * time.Minute)
					require.Zero(t, s.takeMoves())
				})
			}
		})
	}
}

func TestCrashLoopDoesNotPauseBalancingForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t, DefaultConfig(), equalLoad)
		s.live("w2", false)
		pass(time.Second)
		s.join("w3")
		s.live("looping", false)
		require.NoError(t, s.Drain(t.Context(), "looping", true)) // This worker never owns a partition, so its exits cause no moves.
		for range 40 {
			s.join("looping")
			pass(5 * time.Second)
			s.live("looping", false)
			pass(5 * time.Second)
		}
		s.requireBalanced(t)
	})
}

func TestBalancingFollowsALastingChangeAndIgnoresABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t, DefaultConfig(), equalLoad)
		before := s.State().Topics["orders"]
		double := func(p int32, rate float64) float64 {
			if before.Owner(p) == "w1" {
				return 2 * rate
			}
			return rate
		}
		pass(45 * time.Second)
		s.set(func() { s.distort = double })
		pass(10 * time.Second)
		_, err := s.rig.await(t).Rebalancer.Rebalance(t.Context())
		require.NoError(t, err)
		require.Zero(t, s.takeMoves(), "after one sample")
		pass(3 * time.Minute)
		require.Positive(t, s.takeMoves())
	})
}

// lagging makes every partition lag without progress.
func (s *simulation) lagging() {
	for _, p := range s.State().Partitions() {
		s.rig.source.set(func() { s.rig.source.ends[p] = 100 })
		s.rig.checkpoints.set(p, 10)
	}
}

func TestBalancingPausesWhileTheRouteIsDegraded(t *testing.T) {
	for name, load := range steadyLoads() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSimulation(t, DefaultConfig(), load)
				s.lagging()
				s.set(func() { s.distort = func(int32, float64) float64 { return 0 } })
				pass(25 * time.Second) // wait until the workers notice the outage
				s.set(func() { s.degraded = true })
				pass(time.Hour)
				require.Zero(t, s.takeMoves(), "during the outage")

				before := s.State().Topics["orders"]
				catchUp := func(p int32, rate float64) float64 {
					if before.Owner(p) == "w0" { // The first worker to reconnect catches up while the others still back off.
						return 20 * rate
					}
					return 0
				}
				s.set(func() { s.degraded, s.distort = false, catchUp })
				pass(25 * time.Second)
				s.set(func() { s.distort = nil })
				pass(10 * time.Minute)
				require.Zero(t, s.takeMoves(), "after the outage")
				pass(11 * time.Minute)
				require.Positive(t, s.takeMoves(), "the partitions are still stuck, and the outage no longer explains it")
			})
		})
	}
}

func TestDeadWorkerIsReplacedWhileTheRouteIsDegraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t, DefaultConfig(), equalLoad)
		s.set(func() { s.degraded = true })
		pass(time.Minute)
		owned := s.owners()["w0"]
		s.live("w0", false)
		pass(time.Second)
		s.requireMirrored(t)
		s.join("w0")
		pass(10 * time.Minute)
		require.Equal(t, owned, s.takeMoves())

		s.set(func() { s.degraded = false })
		pass(70 * time.Second)
		s.requireBalanced(t)
	})
}

// If only some workers cannot reach Kafka, their partitions must move to another worker.
func TestStuckPartitionLeavesAnIsolatedWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t, DefaultConfig(), equalLoad)
		p := part("orders", 0)
		s.rig.source.set(func() { s.rig.source.ends[p] = 100 })
		s.rig.checkpoints.set(p, 10)
		s.set(func() { s.isolated = true })
		pass(25 * time.Minute)
		require.Equal(t, 1, s.takeMoves())
	})
}
