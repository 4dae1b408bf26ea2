package queue

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

// source generates the test items. An item depends only on its offset, so any reader can verify it.
type source struct{}

// item returns the item at an offset. It covers one to three offsets and has up to 200 bytes.
func (source) item(first route.Offset) Item {
	r := rand.New(rand.NewPCG(uint64(first), 7))
	data := make([]byte, 8+r.IntN(193))
	binary.BigEndian.PutUint64(data, uint64(first))
	for i := 8; i < len(data); i++ {
		data[i] = byte(r.Uint32())
	}
	return Item{First: first, Next: first + 1 + route.Offset(r.IntN(3)), Data: data}
}

// items returns n items from an offset on.
func (s source) items(first route.Offset, n int) []Item {
	items := make([]Item, n)
	for i := range items {
		items[i] = s.item(first)
		first = items[i].Next
	}
	return items
}

// same fails the test unless an item equals the generated item for its offset.
func (s source) same(t require.TestingT, got Item) {
	want := s.item(got.First)
	require.Equal(t, want.Next, got.Next)
	require.True(t, bytes.Equal(want.Data, got.Data), "item at %d differs", got.First)
}

// rig is a store with one queue.
type rig struct {
	t     testing.TB
	cfg   Config
	store *Store
	queue *Queue

	mu      sync.Mutex
	notices []Notice
	noSync  bool // skip fsync, because the test simulates no power failure
}

var orders = route.Partition{Topic: "orders", Partition: 3}

const origin = "cluster-1/AQAAAAAAAAAAAAAAAAAAAA"

// small returns limits that tests can reach: 4 items in memory, and plenty of disk.
func small(dir string) Config {
	cfg := DefaultConfig()
	cfg.Dir = dir
	cfg.MaxBytes = 1 << 30
	cfg.SegmentBytes = 600
	cfg.Limits.MemoryCapacity, cfg.Limits.OverflowDeactivationThreshold = 4, 50
	return cfg
}

func newRig(t testing.TB, cfg Config, from route.Offset) *rig {
	t.Helper()
	r := &rig{t: t, cfg: cfg}
	r.open(from)
	t.Cleanup(func() { require.NoError(t, r.store.Close()) })
	return r
}

func (r *rig) open(from route.Offset) {
	r.t.Helper()
	var err error
	r.store, err = Open(r.cfg, Deps{Route: "r", Notify: r.notify})
	require.NoError(r.t, err)
	if r.noSync {
		r.store.disk.sync = func(*os.File) error { return nil }
	}
	r.queue, err = r.store.Queue(orders, origin, from)
	require.NoError(r.t, err)
}

func (r *rig) notify(n Notice) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notices = append(r.notices, n)
}

// kinds returns the kinds of the notices so far.
func (r *rig) kinds() []Kind {
	r.mu.Lock()
	defer r.mu.Unlock()
	var kinds []Kind
	for _, n := range r.notices {
		kinds = append(kinds, n.Kind)
	}
	return kinds
}

// crash simulates kill -9: written data stays, and nothing more is written.
func (r *rig) crash() {
	r.t.Helper()
	for _, q := range r.store.all() {
		q.mu.Lock()
		q.closed = true
		q.mu.Unlock()
		if q.take != nil {
			q.take.Rollback()
		}
		q.log.close()
		r.store.remove(q)
	}
	require.NoError(r.t, r.store.Close())
}

// duringWrites calls f after the log has chosen the file for a write, and before it writes. It does so until stop is called.
func (r *rig) duringWrites(f func()) (stop func()) {
	disk := r.store.disk
	write := disk.writeAt
	disk.writeAt = func(file *os.File, b []byte, at int64) (int, error) {
		f()
		return write(file, b, at)
	}
	return func() { disk.writeAt = write }
}

// put commits one transaction.
func (r *rig) put(items ...Item) error {
	p := r.queue.Put()
	for _, i := range items {
		p.Add(i)
	}
	err := p.Commit()
	if err != nil {
		p.Rollback()
	}
	return err
}

// fill adds n items, one per transaction, and returns the offset after them.
func (r *rig) fill(first route.Offset, n int) route.Offset {
	r.t.Helper()
	for _, i := range (source{}).items(first, n) {
		require.NoError(r.t, r.put(i))
		first = i.Next
	}
	return first
}

// take reads, verifies and removes all items. It returns the corrupt ranges and the offset after the last item.
func (r *rig) take() (lost []Corruption, next route.Offset) {
	r.t.Helper()
	take, err := r.queue.Take()
	require.NoError(r.t, err)
	next = r.queue.Stats().Committed
	for {
		item, err := take.Next()
		var c *Corruption
		switch {
		case errors.As(err, &c):
			require.Equal(r.t, next, c.First)
			require.Greater(r.t, c.Next, c.First)
			lost = append(lost, *c)
			next = c.Next
		case errors.Is(err, ErrEmpty):
			require.NoError(r.t, commitAll(take))
			return lost, next
		default:
			require.NoError(r.t, err)
			require.Equal(r.t, next, item.First)
			source{}.same(r.t, item)
			next = item.Next
		}
	}
}

// taken returns the number of items that a transaction has read but not committed.
func taken(t *Take) int {
	t.q.mu.Lock()
	defer t.q.mu.Unlock()
	return len(t.held)
}

// commitAll commits all taken items and ends the transaction.
func commitAll(t *Take) error {
	defer t.Rollback()
	return t.Commit(taken(t))
}

// count returns the value of a counter.
func count(c prometheus.Counter) int { return int(testutil.ToFloat64(c)) }
