package statemodel

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

// recorder implements Partitions and records its calls.
type recorder struct {
	mu      sync.Mutex
	calls   []string
	running map[route.Partition]bool
	busy    map[route.Partition]bool
	overlap bool
	fail    error
	hold    func(ctx context.Context) error // called during each transition
}

func (r *recorder) step(ctx context.Context, p route.Partition, name string, on bool) error {
	r.mu.Lock()
	r.overlap = r.overlap || r.busy[p]
	r.busy[p] = true
	fail, hold := r.fail, r.hold
	r.mu.Unlock()
	err := fail
	if hold != nil {
		err = errors.Join(err, hold(ctx))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.busy[p] = false
	r.calls = append(r.calls, name+" "+p.String())
	if err == nil {
		r.running[p] = on
	}
	return err
}

func (r *recorder) Online(ctx context.Context, p route.Partition) error {
	return r.step(ctx, p, "online", true)
}

func (r *recorder) Offline(ctx context.Context, p route.Partition) error {
	return r.step(ctx, p, "offline", false)
}

func (r *recorder) Suspend() { r.record("suspend") }
func (r *recorder) Resume()  { r.record("resume") }

func (r *recorder) record(call string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, call)
}

func (r *recorder) takeCalls() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	calls := r.calls
	r.calls = nil
	return calls
}

func (r *recorder) failing(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fail = err
}

func newModel() (*Model, *recorder, *events.Log) {
	r := &recorder{running: map[route.Partition]bool{}, busy: map[route.Partition]bool{}}
	log := events.NewLog(route.Route{Source: "a", Target: "b", Instance: "1"}, "w1", 10, hclog.NewNullLogger(), prometheus.NewRegistry())
	return New(Deps{Partitions: r, Events: log, Log: hclog.NewNullLogger()}), r, log
}

var orders = route.Partition{Topic: "orders", Partition: 3}

var errBroken = errors.New("broken")

func TestTransitionsStartAndStopThePartition(t *testing.T) {
	t.Parallel()
	m, r, _ := newModel()
	for _, step := range []struct {
		from, to State
		calls    []string
	}{
		{Offline, Online, []string{"online orders-3"}},
		{Offline, Online, nil}, // repeated, as if the first result was lost
		{Online, Offline, []string{"offline orders-3"}},
		{Online, Offline, []string{"offline orders-3"}},
		{Offline, Online, []string{"online orders-3"}},
		{Online, Offline, []string{"offline orders-3"}},
		{Offline, Dropped, []string{"offline orders-3"}},
	} {
		require.NoError(t, m.Transition(t.Context(), orders, step.from, step.to))
		require.Equal(t, step.calls, r.takeCalls(), "%s to %s", step.from, step.to)
	}
	require.Empty(t, m.States(), "a dropped partition is removed")
}

func TestInvalidTransitionIsRejected(t *testing.T) {
	t.Parallel()
	m, r, _ := newModel()
	require.ErrorIs(t, m.Transition(t.Context(), orders, Online, Dropped), ErrInvalidTransition)
	require.Empty(t, r.takeCalls())
	require.Equal(t, Error, m.States()[orders])
}

func TestCanceledTransitionKeepsTheState(t *testing.T) {
	t.Parallel()
	m, r, _ := newModel()
	ctx, cancel := context.WithCancel(t.Context())
	r.hold = func(ctx context.Context) error { cancel(); <-ctx.Done(); return ctx.Err() }
	require.ErrorIs(t, m.Transition(ctx, orders, Offline, Online), context.Canceled)
	require.Equal(t, Offline, m.States()[orders])
	require.ErrorIs(t, m.Transition(ctx, orders, Offline, Online), context.Canceled, "the context is already canceled")
}

func TestTransitionToOfflineClearsError(t *testing.T) {
	t.Parallel()
	m, r, _ := newModel()
	r.failing(errBroken)
	require.ErrorIs(t, m.Transition(t.Context(), orders, Offline, Online), errBroken)
	require.Equal(t, Error, m.States()[orders])
	require.ErrorIs(t, m.Transition(t.Context(), orders, Error, Offline), errBroken)
	require.Equal(t, Error, m.States()[orders])
	r.failing(nil)
	require.NoError(t, m.Transition(t.Context(), orders, Error, Offline))
	require.Equal(t, Offline, m.States()[orders])
}

func TestSuspendedOnceAndResumedOnce(t *testing.T) {
	t.Parallel()
	m, r, log := newModel()
	m.Resume()
	require.Empty(t, r.takeCalls())
	m.Suspend()
	m.Suspend()
	_, suspended := m.Suspended()
	require.True(t, suspended)
	m.Resume()
	m.Resume()
	_, suspended = m.Suspended()
	require.False(t, suspended)
	require.Equal(t, []string{"suspend", "resume"}, r.takeCalls())
	emitted := log.Since(0)
	require.Len(t, emitted, 1)
	require.Equal(t, events.LeaseLost, emitted[0].Type)
}

func TestResetStopsPartitionsConcurrently(t *testing.T) {
	t.Parallel()
	m, r, _ := newModel()
	var parts []route.Partition
	for i := range int32(50) {
		p := route.Partition{Topic: "t", Partition: i}
		parts = append(parts, p)
		require.NoError(t, m.Transition(t.Context(), p, Offline, Online))
	}
	r.takeCalls()
	var together sync.WaitGroup
	together.Add(len(parts)) // the test deadlocks unless all transitions run concurrently
	r.hold = func(context.Context) error { together.Done(); together.Wait(); return errBroken }
	m.Reset(t.Context(), parts)
	require.Len(t, r.takeCalls(), len(parts))
	for p, state := range m.States() {
		require.Equal(t, Offline, state, p.String())
	}
}

// Regression test: a stopping worker must leave the cluster promptly even if a broker is down. It used to wait 26
// seconds for that broker's partitions, and no worker mirrored its other partitions during that time.
func TestResetDoesNotWaitForUndrainablePartition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, r, log := newModel()
		parts := []route.Partition{orders, {Topic: "orders", Partition: 4}, {Topic: "orders", Partition: 5}}
		for _, p := range parts {
			require.NoError(t, m.Transition(t.Context(), p, Offline, Online))
		}
		r.takeCalls()
		var first atomic.Bool
		r.hold = func(ctx context.Context) error {
			if first.Swap(true) {
				return nil
			}
			<-ctx.Done()
			return ctx.Err()
		}
		start := time.Now()
		m.Reset(t.Context(), parts)
		require.Equal(t, resetTimeout, time.Since(start))
		require.Len(t, r.takeCalls(), len(parts), "Offline is called for every partition")
		emitted := log.Since(0)
		require.Len(t, emitted, 1)
		require.Equal(t, events.DrainIncomplete, emitted[0].Type)
		require.Contains(t, emitted[0].Message, "1 of 3 partitions")
		for _, p := range parts {
			require.Equal(t, Offline, m.States()[p])
			require.NoError(t, m.Transition(t.Context(), p, Offline, Online), "the partition can go ONLINE again")
		}
	})
}

// The test runs random transitions concurrently. Two transitions of the same partition must never overlap. The states
// in the model must match the partitions that are actually running.
func TestTransitionsOfOnePartitionNeverOverlap(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		m, r, _ := newModel()
		states := []State{Offline, Online, Dropped, Error}
		steps := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) [3]int {
			return [3]int{rapid.IntRange(0, 2).Draw(t, "partition"), rapid.IntRange(0, 3).Draw(t, "from"), rapid.IntRange(0, 4).Draw(t, "to")}
		}), 1, 60).Draw(t, "steps")
		fail := rapid.Bool().Draw(t, "fail")
		var wg sync.WaitGroup
		for i, step := range steps {
			p := route.Partition{Topic: "t", Partition: int32(step[0])}
			if fail && i == len(steps)/2 {
				r.failing(errBroken)
			}
			wg.Go(func() {
				if step[2] == 4 {
					m.Reset(context.Background(), []route.Partition{p})
					return
				}
				_ = m.Transition(context.Background(), p, states[step[1]], states[step[2]]) // errors are expected
			})
		}
		wg.Wait()
		r.mu.Lock()
		defer r.mu.Unlock()
		require.False(t, r.overlap)
		known := m.States()
		for p, running := range r.running {
			if state := known[p]; state != Error && !fail {
				require.Equal(t, running, state == Online, "%s is %s", p, state)
			}
		}
		for p, state := range known {
			require.NotEqual(t, Dropped, state, "%s is kept although it was dropped", p)
		}
	})
}
