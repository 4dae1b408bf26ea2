package purgatory

import (
	"context"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// model is a reference implementation of a purgatory that scans all operations on every call.
type model struct {
	waiting []*modelOperation // in arrival order
	now     time.Duration
}

type modelOperation struct {
	keys    map[int]bool
	due     time.Duration // 0 means no timeout
	open    bool
	outcome Outcome
	at      time.Duration
}

func (s *model) end(o *modelOperation, outcome Outcome, at time.Duration) {
	o.outcome, o.at = outcome, at
	for i := range s.waiting {
		if s.waiting[i] == o {
			s.waiting = append(s.waiting[:i:i], s.waiting[i+1:]...)
			return
		}
	}
}

// each calls the given function for every operation that watches the key. It returns how many of those operations
// ended.
func (s *model) each(key int, do func(*modelOperation)) (n int) {
	for _, o := range append([]*modelOperation(nil), s.waiting...) {
		if o.keys[key] {
			before := len(s.waiting)
			do(o)
			n += before - len(s.waiting)
		}
	}
	return n
}

func (s *model) check(key int) int {
	return s.each(key, func(o *modelOperation) {
		if o.open {
			s.end(o, Completed, s.now)
		}
	})
}

func (s *model) cancel(key int) int {
	return s.each(key, func(o *modelOperation) { s.end(o, Cancelled, s.now) })
}

func (s *model) sleep(d time.Duration) {
	s.now += d
	for _, o := range append([]*modelOperation(nil), s.waiting...) {
		if o.due > 0 && o.due <= s.now {
			s.end(o, Expired, o.due)
		}
	}
}

func TestPurgatoryMatchesModel(t *testing.T) {
	t.Parallel()
	seeds := uint64(30)
	if testkit.Long() {
		seeds = 1000
	}
	for seed := range seeds {
		synctest.Test(t, func(t *testing.T) { compare(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

// compare applies the same random steps to a purgatory and to the model.
func compare(t *testing.T, random *rand.Rand) {
	t.Helper()
	const keys = 5
	p, s := newPurgatory(), &model{}
	var probes []*probe
	var twins []*modelOperation
	for range 300 {
		key := random.IntN(keys)
		switch random.IntN(6) {
		case 0, 1:
			o, twin := &probe{}, &modelOperation{keys: map[int]bool{}}
			limit := time.Duration(random.IntN(4)) * time.Second
			if limit > 0 {
				twin.due = s.now + limit
			}
			var watched []int
			for k := range keys {
				if random.IntN(3) == 0 {
					watched, twin.keys[k] = append(watched, k), true
				}
			}
			if random.IntN(10) == 0 {
				o.open.Store(true)
				twin.outcome = Completed
				twin.at = s.now
				twin.open = true
			} else {
				s.waiting = append(s.waiting, twin)
			}
			probes, twins = append(probes, o), append(twins, twin)
			require.Equal(t, twin.open, p.TryCompleteElseWatch(o.operation(limit), watched...))
		case 2:
			if len(probes) > 0 {
				i := random.IntN(len(probes))
				probes[i].open.Store(true)
				twins[i].open = true
			}
		case 3:
			require.Equal(t, s.check(key), p.CheckAndComplete(key))
		case 4:
			p.Signal(key)
			synctest.Wait()
			s.check(key)
		case 5:
			if random.IntN(4) == 0 {
				require.Equal(t, s.cancel(key), p.Cancel(key))
				continue
			}
			d := time.Duration(random.IntN(1500)) * time.Millisecond
			time.Sleep(d)
			synctest.Wait()
			s.sleep(d)
		}
		require.Equal(t, len(s.waiting), p.Pending())
	}
	for i := range probes {
		require.Equal(t, twins[i].outcome, probes[i].ended())
		require.Zero(t, probes[i].violations.Load())
		if twins[i].outcome != "" {
			require.Equal(t, twins[i].at, probes[i].began.Add(probes[i].took).Sub(start()))
		}
	}
	p.Close()
	requireEmpty(t, p)
}

// start is the initial time of the synctest clock.
func start() time.Time { return time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC) }

// The test adds, signals and cancels operations concurrently, while other operations time out. An operation must
// complete once it is ready and signalled. The exceptions are operations that the test allows to expire or be
// cancelled.
func TestEachOperationEndsExactlyOnce(t *testing.T) {
	t.Parallel()
	const keys, adders = 8, 4
	each := 500
	if testkit.Long() {
		each = 10_000 // each signal checks all waiting operations, so the run time is quadratic
	}
	p := newPurgatory()
	probes := make([][]probe, adders)
	var added [adders]atomic.Int64 // per goroutine: how many operations it has started to add; the test may make these ready
	var wg, cancellers sync.WaitGroup
	for a := range adders {
		probes[a] = make([]probe, each)
		wg.Go(func() {
			random := rand.New(rand.NewPCG(uint64(a), 1))
			for i := range each {
				limit := time.Duration(0) // operations with an even index have no timeout
				if i%2 == 1 {
					limit = time.Duration(1 + random.IntN(int(5*time.Millisecond)))
				}
				added[a].Store(int64(i + 1)) // the operation may become ready before, while or after it is added
				p.TryCompleteElseWatch(probes[a][i].operation(limit), keys+i%2, random.IntN(keys))
			}
		})
		wg.Go(func() { // makes each operation ready, then calls CheckAndComplete or Signal
			for i := 0; i < each; {
				if int64(i) >= added[a].Load() {
					runtime.Gosched()
					continue
				}
				probes[a][i].open.Store(true)
				if i%3 == 0 {
					p.CheckAndComplete(keys + i%2)
				} else {
					p.Signal(keys + i%2)
				}
				i++
			}
		})
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	cancellers.Go(func() { // cancels the operations that have a timeout; no other operation watches this key
		for ctx.Err() == nil {
			p.Cancel(keys + 1)
			runtime.Gosched()
		}
	})
	wg.Wait()
	testkit.AwaitTrue(t, func() bool { return p.Pending() == 0 }, "lost signal: a ready operation is still waiting")
	stop()
	cancellers.Wait()
	p.Close()
	counts := map[Outcome]int{}
	for a := range probes {
		for i := range probes[a] {
			o := &probes[a][i]
			counts[o.ended()]++
			require.Zero(t, o.violations.Load())
			if i%2 == 0 {
				require.Equal(t, Completed, o.ended())
			}
		}
	}
	t.Log(counts)
	require.Zero(t, counts[""])
	requireEmpty(t, p)
}
