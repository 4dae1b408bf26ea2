package queue

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// Several goroutines put, take, commit, sync and trim concurrently, and released buffers are overwritten.
// All items must arrive in order, and all memory must be freed.
func TestConcurrentOperations(t *testing.T) {
	t.Parallel()
	const items = 3000
	budget := slab.NewBudget(1 << 30)
	pool := slab.NewPool(budget, 1<<20).Poison()
	alloc := func(n int) ([]byte, Holder) {
		budget.Force(int64(n))
		s := pool.Get(n, int64(n))
		data := s.Bytes()
		return data, s
	}
	cfg := small(t.TempDir())
	cfg.SyncInterval = time.Millisecond
	s, err := Open(cfg, Deps{Alloc: alloc})
	require.NoError(t, err)
	s.disk.sync = func(*os.File) error { return nil }
	q, err := s.Queue(orders, origin, 0)
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var helpers, ends sync.WaitGroup
	helpers.Go(func() { _ = s.Run(ctx) })
	helpers.Go(func() {
		for ctx.Err() == nil {
			_ = q.Trim(q.Stats().Committed)
			_, _ = s.Partitions()
		}
	})
	ends.Go(func() { putAll(t, q, alloc, items) })
	ends.Go(func() { takeAll(t, q, items) })
	ends.Wait()
	cancel()
	helpers.Wait()
	require.Equal(t, items, count(s.metrics.takenItems))
	require.NoError(t, s.Close())
	require.Zero(t, budget.Used())
}

// While a put writes to the last segment, other goroutines read that segment to its end, and then trim or sync the log.
// The segment must stay open until the write has ended.
func TestAppendSurvivesOtherOperationsOnItsSegment(t *testing.T) {
	t.Parallel()
	for name, during := range map[string]func(r *rig){
		"trim": func(r *rig) {
			_, next := r.take()
			require.NoError(r.t, r.queue.Trim(next))
		},
		"corruption and sync": func(r *rig) {
			path := r.queue.log.path(0)
			data, err := os.ReadFile(path)
			require.NoError(r.t, err)
			data[bytes.Index(data, source{}.item(0).Data)] ^= 1
			require.NoError(r.t, os.WriteFile(path, data, 0o600))
			lost, _ := r.take()
			require.Len(r.t, lost, 1)
			require.NoError(r.t, r.queue.log.sync())
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := small(t.TempDir())
			cfg.Limits.MemoryCapacity, cfg.SegmentBytes = 0, 1<<20
			r := newRig(t, cfg, 0)
			end := r.fill(0, 2)

			defer r.duringWrites(sync.OnceFunc(func() { during(r) }))()
			end = r.fill(end, 2)

			lost, next := r.take()
			require.Empty(t, lost)
			require.Equal(t, end, next)
			require.NoError(t, r.queue.Trim(end))
			require.Zero(t, r.queue.Stats().DiskBytes)
		})
	}
}

func putAll(t *testing.T, q *Queue, alloc func(int) ([]byte, Holder), items int) {
	t.Helper()
	at := route.Offset(0)
	for n := 0; n < items; {
		p := q.Put()
		group := source{}.items(at, min(items-n, 1+rand.IntN(4)))
		for _, i := range group {
			data, hold := alloc(len(i.Data))
			copy(data, i.Data)
			p.Add(Item{First: i.First, Next: i.Next, Data: data, Hold: hold})
		}
		if rand.IntN(10) == 0 {
			p.Rollback()
			continue
		}
		if err := p.Commit(); err != nil {
			t.Error(err)
			return
		}
		n += len(group)
		at = group[len(group)-1].Next
	}
}

// takeAll reads items in one goroutine and commits them in another, and sometimes rolls back.
func takeAll(t *testing.T, q *Queue, items int) {
	t.Helper()
	for count(q.store.metrics.takenItems) < items {
		take, err := q.Take()
		if err != nil {
			t.Error(err)
			return
		}
		acks := make(chan int, 64)
		var acking sync.WaitGroup
		acking.Go(func() {
			for n := range acks {
				if err := take.Commit(n); err != nil {
					t.Error(err)
				}
			}
		})
		for range 1 + rand.IntN(200) {
			item, err := take.Next()
			if errors.Is(err, ErrEmpty) {
				runtime.Gosched()
				continue
			}
			if err != nil {
				t.Error(err)
				break
			}
			source{}.same(t, item) // verify the item before a commit can free its buffer
			if rand.IntN(3) > 0 && len(acks) < cap(acks) {
				acks <- 1
			}
		}
		close(acks)
		acking.Wait()
		take.Rollback()
	}
}
