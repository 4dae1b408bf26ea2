package queue

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestPutGoesToDiskWhenMemoryIsFull(t *testing.T) {
	t.Parallel()
	r := newRig(t, small(t.TempDir()), 10)
	next := r.fill(10, 4)
	require.Equal(t, Stats{Items: 4, Memory: 4, Fresh: 4, Committed: 10, Next: next, Safe: route.NoOffset, LargestMemory: 4}, r.queue.Stats())
	next = r.fill(next, 1)
	s := r.queue.Stats()
	require.True(t, s.Overflowing)
	require.Equal(t, []int{5, 4, 5, 0}, []int{s.Items, s.Memory, s.Overflow, s.Fresh}, "the items in memory are now also on disk")
	next = r.fill(next, 20)
	require.Equal(t, []Kind{Started}, r.kinds())
	lost, at := r.take()
	require.Empty(t, lost)
	require.Equal(t, next, at)
	require.Equal(t, []Kind{Started, Drained}, r.kinds())
	require.Zero(t, r.queue.Stats().Items)
}

func TestCommittedItemsFreeMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t, small(t.TempDir()), 0)
	next := r.fill(0, 4)
	take, err := r.queue.Take()
	require.NoError(t, err)
	_, err = take.Next()
	require.NoError(t, err)
	require.Equal(t, 4, r.queue.Stats().Memory, "a taken item stays in memory until it is committed")
	require.NoError(t, commitAll(take))
	r.fill(next, 1)
	s := r.queue.Stats()
	require.False(t, s.Overflowing)
	require.Equal(t, []int{4, 0}, []int{s.Memory, s.Overflow})
}

func TestOverflowContinuesWhileItemsAreOnlyOnDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t, small(t.TempDir()), 0)
	next := r.fill(0, 8)
	take, err := r.queue.Take()
	require.NoError(t, err)
	for range 4 {
		_, err := take.Next()
		require.NoError(t, err)
	}
	require.NoError(t, commitAll(take))
	s := r.queue.Stats()
	require.Equal(t, []int{4, 0, 4}, []int{s.Items, s.Memory, s.Overflow})
	require.True(t, s.Overflowing, "the overflow must continue while items are only on disk, or a crash would lose new items")
	next = r.fill(next, 1)
	require.Equal(t, 5, r.queue.Stats().Overflow)
	_, at := r.take()
	require.Equal(t, next, at)
	require.False(t, r.queue.Stats().Overflowing)
	next = r.fill(next, 1)
	require.Equal(t, 1, r.queue.Stats().Fresh, "after the drain, new items go to memory again")
	_, at = r.take()
	require.Equal(t, next, at)
}

func TestOverflowEndsWhenEnoughMemoryIsFree(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		threshold, taken int
		over             bool
	}{{50, 1, true}, {50, 2, false}, {5, 1, false}, {0, 1, false}, {100, 3, true}, {100, 4, false}} {
		cfg := small(t.TempDir())
		cfg.Limits.OverflowDeactivationThreshold, cfg.Limits.OverflowCapacity = tc.threshold, 4
		r := newRig(t, cfg, 0)
		next := r.fill(0, 4)
		require.ErrorIs(t, r.put(source{}.item(next)), ErrFull, "the disk can hold only the items that are already in memory")
		s := r.queue.Stats()
		require.Equal(t, []int{4, 4, 4, 0}, []int{s.Items, s.Memory, s.Overflow, s.Fresh})
		require.True(t, s.Overflowing)
		take, err := r.queue.Take()
		require.NoError(t, err)
		for range tc.taken {
			_, err := take.Next()
			require.NoError(t, err)
		}
		require.NoError(t, commitAll(take))
		require.Equal(t, tc.over, r.queue.Stats().Overflowing, "threshold %d, %d of 4 taken", tc.threshold, tc.taken)
		if !tc.over {
			next = r.fill(next, 1)
			require.Equal(t, 1, r.queue.Stats().Fresh)
		}
		_, at := r.take()
		require.Equal(t, next, at)
	}
}

func TestCapacities(t *testing.T) {
	t.Parallel()
	data := func(first route.Offset, n int) Item {
		return Item{First: first, Next: first + 1, Data: make([]byte, n)}
	}
	for _, tc := range []struct {
		name                   string
		change                 func(*Config)
		sizes                  []int // item sizes; each item is a separate put
		memory, overflow, full int   // expected counts; full is the number of rejected puts
	}{
		{"disk only", func(c *Config) { c.Limits.MemoryCapacity = 0 }, []int{1, 1, 1}, 0, 3, 0},
		{"items on disk", func(c *Config) { c.Limits.OverflowCapacity = 6 }, []int{1, 1, 1, 1, 1, 1, 1, 1}, 4, 6, 2},
		{"bytes, by slots", func(c *Config) { c.Limits.ByteCapacity, c.Limits.AvgItemSize = 500, 100 }, []int{100, 101, 1, 1}, 3, 4, 0},
		{"the buffer is kept free", func(c *Config) {
			c.Limits.ByteCapacity = 500
			c.Limits.AvgItemSize = 100
			c.Limits.ByteCapacityBufferPercentage = 60
		}, []int{1, 1, 1}, 2, 3, 0},
		{"larger than memory", func(c *Config) { c.Limits.ByteCapacity, c.Limits.AvgItemSize = 500, 100 }, []int{401, 1}, 0, 2, 0},
		{"max_bytes", func(c *Config) { c.MaxBytes = 700 }, []int{100, 100, 100, 100, 100, 100}, 4, 4, 2},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			cfg := small(t.TempDir())
			tc.change(&cfg)
			r := newRig(t, cfg, 0)
			next, full := route.Offset(0), 0
			for _, n := range tc.sizes {
				switch err := r.put(data(next, n)); {
				case errors.Is(err, ErrFull):
					full++
				default:
					require.NoError(t, err)
					next++
				}
			}
			s := r.queue.Stats()
			require.Equal(t, []int{tc.memory, tc.overflow, tc.full}, []int{s.Memory, s.Overflow, full})
			require.LessOrEqual(t, r.store.Bytes(), cfg.MaxBytes)
			take, err := r.queue.Take()
			require.NoError(t, err)
			for i := range next {
				item, err := take.Next()
				require.NoError(t, err)
				require.Equal(t, i, item.First)
			}
			require.NoError(t, commitAll(take))
			require.NoError(t, r.queue.Trim(next))
			require.NoError(t, r.put(data(next, 100)), "space was freed")
		})
	}
}

func TestValidateReportsAllErrors(t *testing.T) {
	t.Parallel()
	require.NoError(t, small("d").Validate())
	err := Config{Limits: Limits{
		MemoryCapacity: 0, ByteCapacity: -1, ByteCapacityBufferPercentage: 100, OverflowTimeout: -1, OverflowDeactivationThreshold: 101,
	}}.Validate()
	for _, want := range []string{
		`dir ""`, `max_bytes "0"`, `segment_bytes "0"`, `sync_interval "0s"`, `byte_capacity "-1"`,
		`byte_capacity_buffer_percentage "100"`, `overflow_deactivation_threshold "101"`, `avg_item_size "0"`,
		`overflow_timeout "-1ns"`, `memory_capacity "0"`,
	} {
		require.ErrorContains(t, err, want)
	}
	_, err = Open(Config{}, Deps{})
	require.Error(t, err)
}

func TestRolledBackTakesComeAgainInOrder(t *testing.T) {
	t.Parallel()
	r := newRig(t, small(t.TempDir()), 0)
	next := r.fill(0, 12)
	for n := range 13 {
		take, err := r.queue.Take()
		require.NoError(t, err)
		_, err = r.queue.Take()
		require.ErrorIs(t, err, ErrBusy)
		for _, want := range (source{}).items(0, n) {
			item, err := take.Next()
			require.NoError(t, err)
			require.Equal(t, want, item)
		}
		require.Equal(t, n, taken(take))
		take.Rollback()
		take.Rollback()
		require.ErrorIs(t, take.Commit(0), ErrEnded)
		_, err = take.Next()
		require.ErrorIs(t, err, ErrEnded)
	}
	require.Equal(t, 13, count(r.store.metrics.takeRollbacks))
	_, at := r.take()
	require.Equal(t, next, at)
	require.Equal(t, 12, count(r.store.metrics.takenItems))
}

func TestClosedQueueRejectsTransactions(t *testing.T) {
	t.Parallel()
	r := newRig(t, small(t.TempDir()), 0)
	next := r.fill(0, 2)
	take, err := r.queue.Take()
	require.NoError(t, err)
	require.NoError(t, r.queue.Close())
	require.ErrorIs(t, r.put(source{}.item(next)), ErrClosed)
	_, err = take.Next()
	require.ErrorIs(t, err, ErrClosed)
	_, err = r.queue.Take()
	require.ErrorIs(t, err, ErrClosed)
}

func TestFailedPutCanBeTriedAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, small(t.TempDir()), 0)
	next := r.fill(0, 4)
	p := r.queue.Put()
	p.Add(source{}.item(next))
	r.store.disk.writeAt = func(*os.File, []byte, int64) (int, error) { return 0, os.ErrPermission }
	require.ErrorIs(t, p.Commit(), os.ErrPermission)
	_, at := r.take()
	require.Equal(t, next, at)
	require.NoError(t, p.Commit())
	require.ErrorIs(t, p.Commit(), ErrEnded)
	p.Rollback()
	require.Zero(t, count(r.store.metrics.putRollbacks))
}

func TestOffsetsMustBeContiguous(t *testing.T) {
	t.Parallel()
	r := newRig(t, small(t.TempDir()), 5)
	for _, items := range [][]Item{
		{{First: 4, Next: 6}},
		{{First: 6, Next: 7}},
		{{First: 5, Next: 5}},
		{{First: 5, Next: 6}, {First: 7, Next: 8}},
	} {
		require.ErrorIs(t, r.put(items...), ErrNotContiguous)
	}
	require.NoError(t, r.put())
	require.Equal(t, 4, count(r.store.metrics.putRollbacks))
	require.NoError(t, r.put(Item{First: 5, Next: 9}), "an item may be empty")
}

func TestFilesRestartAfterItemsThatWereOnlyInMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t, small(t.TempDir()), 0)
	next := r.fill(0, 5)
	_, at := r.take()
	require.Equal(t, next, at)
	next = r.fill(next, 4) // these items stay in memory, so their offsets are missing from the files
	begins := next
	r.take()
	next = r.fill(next, 5)
	first, _ := r.queue.log.extent()
	require.Equal(t, begins, first)
	_, at = r.take()
	require.Equal(t, next, at)
}

func TestTrimDeletesOnlyCommittedSegments(t *testing.T) {
	t.Parallel()
	r := newRig(t, small(t.TempDir()), 0)
	next := r.fill(0, 40)
	dir := filepath.Join(r.cfg.Dir, "orders-3")
	bases, err := segments(dir)
	require.NoError(t, err)
	require.Greater(t, len(bases), 5)
	require.NoError(t, r.queue.Trim(next))
	left, err := segments(dir)
	require.NoError(t, err)
	require.Equal(t, bases, left, "nothing was taken, so nothing may be deleted")
	take, err := r.queue.Take()
	require.NoError(t, err)
	for range 20 {
		_, err := take.Next()
		require.NoError(t, err)
	}
	require.NoError(t, take.Commit(20))
	require.NoError(t, r.queue.Trim(next))
	left, err = segments(dir)
	require.NoError(t, err)
	require.Less(t, len(left), len(bases))
	require.LessOrEqual(t, left[0], r.queue.Stats().Committed)
	used, err := dirBytes(r.cfg.Dir)
	require.NoError(t, err)
	require.Equal(t, used, r.store.Bytes())
	require.NoError(t, commitAll(take))
	_, at := r.take()
	require.Equal(t, next, at)
	require.NoError(t, r.queue.Trim(next))
	require.Zero(t, r.store.Bytes())
	r.fill(next, 10)
}

func TestRunSyncsPeriodically(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, small(t.TempDir()), 0)
		synced := 0
		r.store.disk.sync = func(f *os.File) error { synced++; return f.Sync() }
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- r.store.Run(ctx) }() // the test waits for this goroutine
		synctest.Wait()                          // Run syncs once at its start
		next := r.fill(0, 5)
		require.Equal(t, route.NoOffset, r.queue.Stats().Safe)
		time.Sleep(time.Second)
		synctest.Wait()
		require.Equal(t, next, r.queue.Stats().Safe)
		before := synced
		time.Sleep(10 * time.Second)
		synctest.Wait()
		require.Equal(t, before, synced, "no sync is needed without new writes")
		next = r.fill(next, 30)
		time.Sleep(time.Second)
		synctest.Wait()
		require.Equal(t, next, r.queue.Stats().Safe)
		cancel()
		require.NoError(t, <-done)
	})
}

func TestDirectoryIsExclusiveToOneProcess(t *testing.T) {
	t.Parallel()
	r := newRig(t, small(t.TempDir()), 0)
	_, err := Open(r.cfg, Deps{})
	require.ErrorIs(t, err, errInUse)
	_, err = r.store.Queue(orders, origin, 0)
	require.ErrorIs(t, err, ErrBusy)
	_, err = r.store.Queue(route.Partition{Topic: "../x", Partition: 1}, origin, 0)
	require.ErrorContains(t, err, "../x")
	_, err = r.store.Queue(route.Partition{Topic: "x"}, origin, -1)
	require.ErrorContains(t, err, "offset -1")
	r.fill(0, 6)
	found, err := r.store.Partitions()
	require.NoError(t, err)
	require.Equal(t, []route.Partition{orders}, found)
	require.NoError(t, r.queue.Discard())
	require.Zero(t, r.store.Bytes())
	found, err = r.store.Partitions()
	require.NoError(t, err)
	require.Empty(t, found)
}

func TestCloseUnregistersMetrics(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewPedanticRegistry()
	s, err := Open(small(t.TempDir()), Deps{Registerer: reg, Route: "r"})
	require.NoError(t, err)
	q, err := s.Queue(orders, origin, 0)
	require.NoError(t, err)
	p := q.Put()
	for _, i := range (source{}).items(0, 6) {
		p.Add(i)
	}
	require.NoError(t, p.Commit())
	errs, err := testutil.GatherAndLint(reg)
	require.NoError(t, err)
	require.Empty(t, errs)
	families, err := reg.Gather()
	require.NoError(t, err)
	require.Len(t, families, 6)
	require.InDelta(t, 6, testutil.ToFloat64(s.metrics.putItems), 0)
	require.NoError(t, s.Close())
	families, err = reg.Gather()
	require.NoError(t, err)
	require.Empty(t, families)
}

func TestDroppedItemsStayTakenAndCanBeReadAgain(t *testing.T) {
	t.Parallel()
	cfg := small(t.TempDir())
	cfg.Limits.MemoryCapacity = 0
	r := newRig(t, cfg, 10)
	first, err := r.store.First(orders)
	require.NoError(t, err)
	require.Equal(t, route.NoOffset, first)
	_, err = r.queue.Last()
	require.ErrorIs(t, err, ErrEmpty)
	next := r.fill(10, 8)
	first, err = r.store.First(orders)
	require.NoError(t, err)
	require.NotEqual(t, route.NoOffset, first)
	last, err := r.queue.Last()
	require.NoError(t, err)
	require.Equal(t, next, last.Next)
	source{}.same(t, last)
	take, err := r.queue.Take()
	require.NoError(t, err)
	for range 3 {
		_, err = take.Next()
		require.NoError(t, err)
		take.Drop()
	}
	require.Equal(t, 3, taken(take))
	require.NoError(t, take.Commit(1))
	take.Rollback()
	require.Equal(t, 7, r.queue.Stats().Items)
	lost, at := r.take()
	require.Empty(t, lost)
	require.Equal(t, next, at)
}

// Regression test: each queue kept a file open for writing and one for reading, so many partitions used up the open files.
func TestQueuesKeepNoFileOpen(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("the test reads /proc")
	}
	cfg := small(t.TempDir())
	cfg.Limits.MemoryCapacity = 0
	r := newRig(t, cfg, 0)
	r.fill(0, 20)
	take, err := r.queue.Take()
	require.NoError(t, err)
	_, err = take.Next()
	require.NoError(t, err)

	descriptors, err := filepath.Glob("/proc/self/fd/*")
	require.NoError(t, err)
	var open []string
	for _, descriptor := range descriptors {
		path, _ := os.Readlink(descriptor) // another test may have closed it
		if strings.HasPrefix(path, cfg.Dir+"/") {
			open = append(open, filepath.Base(path))
		}
	}
	require.Equal(t, []string{"lock"}, open)
}
