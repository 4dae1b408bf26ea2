package spill

import (
	"context"
	"encoding/binary"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	perBatch   = 3 // number of offsets in each batch
	batchBytes = 1000
)

// batchAt returns the source's batch with the given base offset.
func batchAt(at route.Offset) batch.Batch {
	b := make([]byte, batchBytes)
	binary.BigEndian.PutUint64(b, uint64(at))
	binary.BigEndian.PutUint32(b[8:], batchBytes-12)
	binary.BigEndian.PutUint32(b[12:], uint32(at/30)) // leader epoch
	b[16] = 2
	binary.BigEndian.PutUint32(b[23:], perBatch-1)
	binary.BigEndian.PutUint32(b[57:], perBatch)
	for i := batch.HeaderSize; i < len(b); i++ {
		b[i] = byte(int(at) * i >> 2)
	}
	return b
}

// fakeLane is a lane whose target the test controls.
type fakeLane struct {
	t    *testing.T
	wake func()

	mu          sync.Mutex
	at          route.Position
	generation  uint32
	capacity    int32 // 0 while the target is unavailable
	stopAndWait bool  // accept no more batches until the earlier ones are acknowledged
	acked       route.Position
	found       route.Offset // the target has stored all records below this source offset; some may be unacknowledged
	stored      route.Offset
	stalled     time.Time
	faulted     bool
	hasHoles    bool // the source has offsets without a batch to forward
	compacted   bool // a delivery has reported a compacted range
	charged     int64
	throttled   bool                  // a rate limit blocks fetching
	got         map[route.Offset]bool // base offsets of the received batches
	errs        []*route.PartitionError
}

func (l *fakeLane) Want() (at route.Position, generation uint32, maxBytes int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopAndWait && l.at.Offset > l.acked.Offset {
		return l.at, l.generation, 0
	}
	return l.at, l.generation, l.capacity
}

func (l *fakeLane) Append(generation uint32, _ *slab.Slab, batches []batch.Batch, next route.Position, x route.LogOffsets) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if generation != l.generation {
		return
	}
	l.compacted = l.compacted || x.Compacted
	for _, b := range batches {
		if b.NextOffset() <= l.at.Offset {
			continue
		}
		if b.BaseOffset() > l.at.Offset && !l.hasHoles || string(b) != string(batchAt(b.BaseOffset())) {
			l.t.Errorf("at offset %d, received batch %d to %d, which has the wrong offsets or contents", l.at.Offset, b.BaseOffset(), b.LastOffset())
		}
		l.got[b.BaseOffset()] = true
		l.charged += int64(len(b))
		l.at = route.Position{Offset: b.NextOffset(), LeaderEpoch: b.LeaderEpoch()}
		b[batch.HeaderSize-5]++ // a real lane patches the base sequence in place
	}
	if next.Offset > l.at.Offset {
		l.at = next
	}
}

func (*fakeLane) Extent(route.LogOffsets) {}

func (l *fakeLane) Fail(generation uint32, f *route.PartitionError) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if generation != l.generation {
		return
	}
	l.errs = append(l.errs, f)
	l.at = route.Position{Offset: f.LogOffsets.Start, LeaderEpoch: -1} // like a real lane that skips a deleted range
	l.acked, l.stored = l.at, l.at.Offset
	l.generation++
}

func (l *fakeLane) Flow() mirror.Flow {
	l.mu.Lock()
	defer l.mu.Unlock()
	return mirror.Flow{Acked: l.acked, Found: max(l.found, l.acked.Offset), Stored: l.stored, StoredEpoch: -1, Faulted: l.faulted, Stalled: l.stalled, Free: 100}
}

func (l *fakeLane) Charge(_, bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.charged += bytes
}

func (l *fakeLane) Due() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.throttled
}

// throttle turns the rate limit on or off.
func (l *fakeLane) throttle(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.throttled = on
}

// setSourceError halts the lane with a source error, or lets it retry.
func (l *fakeLane) setSourceError(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faulted = on
}

// targetDown makes the target unavailable. The lane discards its unacknowledged batches.
func (l *fakeLane) targetDown() {
	l.mu.Lock()
	l.capacity = 0
	l.at = l.acked
	l.stalled = time.Now().Add(-time.Hour)
	l.generation++
	l.mu.Unlock()
	l.wake()
}

func (l *fakeLane) targetUp() {
	l.mu.Lock()
	l.capacity, l.stalled = 10*batchBytes, time.Time{}
	l.mu.Unlock()
	l.wake()
}

// ack acknowledges and commits all received batches.
func (l *fakeLane) ack() {
	l.mu.Lock()
	l.acked, l.stored = l.at, l.at.Offset
	l.mu.Unlock()
	l.wake()
}

// ackWithoutCommit acknowledges all received batches while the state is unavailable.
func (l *fakeLane) ackWithoutCommit() {
	l.mu.Lock()
	l.acked = l.at
	l.mu.Unlock()
	l.wake()
}

func (l *fakeLane) position() route.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.at.Offset
}

// rig is a manager with one partition, between a source and a lane that the test controls.
type rig struct {
	t       *testing.T
	dir     string
	change  func(*Config)
	events  *events.Log
	pool    *slab.Pool
	manager *Manager
	part    *Partition
	lane    *fakeLane
	start   route.Offset // the source's log start offset
	end     route.Offset
	read    map[route.Offset]int // how often each batch was fetched
	stop    func()
}

func newRig(t *testing.T, change func(*Config)) *rig {
	t.Helper()
	r := &rig{t: t, dir: t.TempDir(), change: change, read: map[route.Offset]int{}}
	r.lane = &fakeLane{t: t, got: map[route.Offset]bool{}, at: route.Position{LeaderEpoch: -1}, acked: route.Position{LeaderEpoch: -1}}
	r.events = events.NewLog(route.Route{Source: "a", Target: "b", Instance: "1"}, "w", 100, hclog.NewNullLogger(), prometheus.NewRegistry())
	r.open("log")
	t.Cleanup(func() { r.stop() })
	return r
}

var partition = route.Partition{Topic: "orders", Partition: 3}

// open opens the existing directory, as a restarted process does.
func (r *rig) open(origin string) {
	r.t.Helper()
	cfg := Config{Spill: queue.DefaultConfig(), Retry: 10 * time.Millisecond}
	cfg.Spill.Dir = r.dir
	cfg.Spill.MaxBytes = 1 << 30
	cfg.Spill.SegmentBytes = 20 * batchBytes
	cfg.Spill.Limits.OverflowTimeout = time.Millisecond
	if r.change != nil {
		r.change(&cfg)
	}
	r.pool = slab.NewPool(slab.NewBudget(1<<24), 0).Poison()
	reg := prometheus.NewPedanticRegistry()
	var err error
	r.manager, err = Open(cfg, Deps{Events: r.events, Pool: r.pool, Log: hclog.NewNullLogger(), Registerer: reg, Route: "r"})
	require.NoError(r.t, err)
	r.manager.pollEvery = 2 * time.Millisecond
	ctx, cancel := context.WithCancel(context.WithoutCancel(r.t.Context()))
	done := make(chan error, 1)
	go func() { done <- r.manager.Run(ctx) }() // stop cancels it and waits for it
	r.part, err = r.manager.NewPartition(partition, origin, r.lane, func() {})
	require.NoError(r.t, err)
	r.lane.wake = r.part.Wake
	r.lane.mu.Lock()
	if r.lane.stored < r.lane.acked.Offset { // a process knows only the committed checkpoint
		r.lane.acked = route.Position{Offset: r.lane.stored, LeaderEpoch: -1}
	}
	r.lane.at = r.lane.acked
	r.lane.generation++
	r.lane.mu.Unlock()
	pool := r.pool
	r.stop = func() {
		r.stop = func() {}
		cancel()
		require.NoError(r.t, <-done)
		require.NoError(r.t, r.manager.Close())
		require.Zero(r.t, pool.Budget().Used(), "memory was leaked")
	}
}

// join attaches the lane at its checkpoint.
func (r *rig) join() {
	r.part.Open(r.lane.Flow().Acked)
	r.part.Attach(r.lane)
}

// fetch performs one fetch, as a fetcher does. It reports whether the partition requested data.
func (r *rig) fetch() bool {
	at, generation, capacity := r.part.Want()
	x := route.LogOffsets{Start: r.start, LastStable: r.end, End: r.end}
	switch {
	case capacity == 0:
		return false
	case at.Offset < r.start:
		r.part.Fail(generation, &route.PartitionError{Class: route.SourceChanged, Code: mirror.CodeOutOfRange, LogOffsets: x})
		return true
	case at.Offset >= r.end:
		r.part.Extent(x)
		return true
	}
	first := at.Offset / perBatch * perBatch
	n := min(5, int(r.end-first)/perBatch)
	s := r.pool.Get(n*batchBytes, 0)
	var batches []batch.Batch
	for i := range n {
		offset := first + route.Offset(i*perBatch)
		r.read[offset]++
		b := s.Bytes()[i*batchBytes : (i+1)*batchBytes]
		copy(b, batchAt(offset))
		batches = append(batches, b)
	}
	next := batches[n-1].NextOffset()
	r.part.Append(generation, s, batches, route.Position{Offset: next, LeaderEpoch: batches[n-1].LeaderEpoch()}, x)
	s.Release()
	return true
}

// until keeps fetching until the condition holds.
func (r *rig) until(what string, holds func() bool) {
	r.t.Helper()
	testkit.AwaitTrue(r.t, func() bool {
		r.fetch()
		return holds()
	}, what)
}

// onDisk returns the offset at which the queue ends, or NoOffset if there is no queue.
func (r *rig) onDisk() route.Offset { return r.stats().Next }

func (r *rig) stats() queue.Stats {
	r.part.stepMu.Lock()
	defer r.part.stepMu.Unlock()
	if r.part.queue == nil {
		return queue.Stats{Next: route.NoOffset}
	}
	return r.part.queue.Stats()
}

// grow appends batches to the source's log.
func (r *rig) grow(batches int) { r.end += route.Offset(batches * perBatch) }

// spill keeps the target down until all source records are on disk, and then deletes them from the source.
func (r *rig) spill(batches int) {
	r.t.Helper()
	r.grow(batches)
	r.lane.targetDown()
	r.until("not on disk", func() bool { return r.onDisk() == r.end })
	r.start = r.end
}

// drain lets the target accept batches again, and waits until the target has acknowledged the whole source log. It is
// not enough to wait until the lane has received all batches. The last batches can arrive just after a simulated
// acknowledgement, and they stay on disk until the next acknowledgement.
func (r *rig) drain() {
	r.t.Helper()
	r.lane.targetUp()
	r.until("not all arrived", func() bool {
		r.lane.ack()
		return r.lane.Flow().Acked.Offset == r.end
	})
}

// requireComplete fails unless the lane has received every batch from an offset on.
func (r *rig) requireComplete(from route.Offset) {
	r.t.Helper()
	for at := from; at < r.end; at += perBatch {
		require.True(r.t, r.lane.got[at], "%d is missing", at)
	}
}

func (r *rig) eventsOf(kind events.Type) (all []events.Event) {
	for _, e := range r.events.Since(0) {
		if e.Type == kind {
			all = append(all, e)
		}
	}
	return all
}
