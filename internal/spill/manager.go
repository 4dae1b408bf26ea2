package spill

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/internal/spill/queue"
)

// Config defines where and when partitions spill.
type Config struct {
	Spill queue.Config
	Retry time.Duration // delay before a failed fetch or disk operation is retried
}

// Deps holds the dependencies of a Manager.
type Deps struct {
	Events     *events.Log
	Pool       *slab.Pool   // batches read from disk count against this pool's memory budget
	Space      *slab.Budget // see queue.Deps
	Log        hclog.Logger
	Registerer prometheus.Registerer
	Route      string // value of the route label on all metrics
}

// Manager runs the spilling of all partitions of one route on one worker.
type Manager struct {
	cfg       Config
	deps      Deps
	store     *queue.Store
	wake      chan struct{}
	pollEvery time.Duration // time between two polls of all partitions

	mu         sync.Mutex // guards the fields below and Partition.sched; no callback runs while it is held
	partitions map[route.Partition]*Partition
	pending    []*Partition
	full       bool // disk_full was emitted, and no write has succeeded since
}

// workers is the number of I/O goroutines. There are several, so that one slow file does not delay other partitions.
const workers = 4

// pollInterval is the interval at which partitions are checked for a stalled target or a newly committed checkpoint.
// Neither change triggers a notification.
const pollInterval = 250 * time.Millisecond

// Open opens the spill directory. It fails if another process is using it. Call Run once, and Close after Run has
// returned.
func Open(cfg Config, d Deps) (*Manager, error) {
	s := &Manager{cfg: cfg, deps: d, wake: make(chan struct{}, workers), pollEvery: pollInterval, partitions: map[route.Partition]*Partition{}}
	disk := cfg.Spill
	if !disk.MemoryFirst {
		disk.Limits.MemoryCapacity = 0
	}
	disk.Limits.OverflowTimeout = 0 // the Partition has already waited for this timeout
	if most := disk.MaxBytes / minSegments; disk.SegmentBytes > most {
		disk.SegmentBytes = max(most, 1) // space is freed only by deleting whole segments
	}
	var err error
	s.store, err = queue.Open(disk, queue.Deps{
		Registerer: d.Registerer, Route: d.Route, Space: d.Space, Notify: s.notify, CommitCheckpoint: s.commitCheckpoint,
		MemoryFull: func() bool { return d.Pool.Budget().Used() > d.Pool.Budget().Max()/memoryShare },
		Alloc: func(n int) ([]byte, queue.Holder) {
			held := d.Pool.Get(n, 0)
			b := held.Bytes()
			return b, held
		},
	})
	if err != nil {
		return nil, fmt.Errorf("open spill directory: %w", err)
	}
	return s, nil
}

// memoryShare limits the memory of the spill queues: they keep new batches in memory only while at most 1/memoryShare
// of the route's memory budget is in use. The queues free no memory during a target outage. The rest of the budget is
// needed by healthy partitions, and for reading the spilled batches after the outage.
const memoryShare = 4

// minSegments is the minimum number of segments that must fit into MaxBytes.
const minSegments = 16

// Run runs the I/O workers, the timer and the file syncs until ctx is done.
func (s *Manager) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.store.Run(ctx) })
	for range workers {
		g.Go(func() error { s.work(ctx); return nil })
	}
	g.Go(func() error { s.poll(ctx); return nil })
	return g.Wait()
}

// Close closes the remaining partitions and the directory. Spilled data stays on disk.
func (s *Manager) Close() error {
	var errs []error
	for _, l := range s.list() {
		errs = append(errs, l.Close())
	}
	return errors.Join(append(errs, s.store.Close())...)
}

// ClosedBytes returns the size of a partition's spill files if its queue is not open. That is the case before the
// partition starts and after a disk error. It does no I/O.
func (s *Manager) ClosedBytes(p route.Partition) int64 { return s.store.ClosedBytes(p) }

// SetAside moves a partition's spill files to the set-aside directory, where they are kept but never read. The
// Partition must be closed.
func (s *Manager) SetAside(p route.Partition, reason string) error {
	return s.store.SetAside(p, reason)
}

// poll periodically schedules every partition for processing by an I/O goroutine.
func (s *Manager) poll(ctx context.Context) {
	backoff.Every(ctx, s.pollEvery, func() {
		for _, l := range s.list() {
			s.enqueue(l)
		}
	})
}

// work is the loop of one I/O goroutine: it calls step for each scheduled partition. Two goroutines never process the
// same partition at once.
func (s *Manager) work(ctx context.Context) {
	for ctx.Err() == nil {
		s.mu.Lock()
		if len(s.pending) == 0 {
			s.mu.Unlock()
			select {
			case <-s.wake:
			case <-ctx.Done():
			}
			continue
		}
		l := s.pending[0]
		s.pending = s.pending[1:]
		l.sched = running
		s.mu.Unlock()
		l.step(ctx)
		s.mu.Lock()
		again := l.sched == runningAgain
		l.sched = idle
		s.mu.Unlock()
		if again {
			s.enqueue(l)
		}
	}
}

// schedState is the scheduling state of a partition.
type schedState int8

const (
	idle schedState = iota
	queued
	running
	runningAgain
)

// enqueue schedules a partition for processing by an I/O goroutine. It does not block or make callbacks.
func (s *Manager) enqueue(l *Partition) {
	s.mu.Lock()
	switch l.sched {
	case idle:
		l.sched = queued
		s.pending = append(s.pending, l)
	case running:
		l.sched = runningAgain
	case queued, runningAgain:
	}
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *Manager) list() []*Partition {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]*Partition, 0, len(s.partitions))
	for _, l := range s.partitions {
		all = append(all, l)
	}
	return all
}

// commitCheckpoint commits the checkpoint of a partition that is about to spill.
func (s *Manager) commitCheckpoint(ctx context.Context, p route.Partition, at route.Offset) error {
	s.mu.Lock()
	l := s.partitions[p]
	s.mu.Unlock()
	if l == nil {
		return nil
	}
	return l.commitCheckpoint(ctx, at)
}

// setFull records whether the disk is full. It emits the disk_full event once, and does not repeat the event until a
// write has succeeded.
func (s *Manager) setFull(full bool, why string) {
	s.mu.Lock()
	changed := s.full != full
	s.full = full
	s.mu.Unlock()
	if changed && full {
		s.deps.Events.Emit(events.Event{
			Type: events.DiskFull, Severity: events.Warning, Reason: why,
			Message: "no space left for spilling batches to disk, so fetching has stopped for partitions whose target is stalled; free disk space or raise the worker.spill limit that was reached",
		})
	}
}

// admitWait is how long an I/O goroutine waits for memory. The wait must be short, because the memory may become free
// only when this same goroutine writes batches to disk.
const admitWait = 20 * time.Millisecond

// admit returns for how many of the given bytes there is memory to read them from disk. If it returns 0, the caller
// retries later.
func (s *Manager) admit(ctx context.Context, bytes int64) int64 {
	ctx, cancel := context.WithTimeout(ctx, admitWait)
	defer cancel()
	budget := s.deps.Pool.Budget()
	bytes, err := budget.ReserveUpTo(ctx, bytes, 0)
	if err != nil {
		return 0
	}
	budget.Return(bytes) // the disk read reserves this memory again when it allocates its buffers
	return bytes
}

// notify converts a notice from a queue into an event.
func (s *Manager) notify(n queue.Notice) {
	var e events.Event
	switch n.Kind {
	case queue.Started:
		e = events.Of(n.Partition, events.SpillStarted, events.Warning, "the target is not accepting records; spilling fetched batches to disk")
	case queue.Drained:
		e = events.Of(n.Partition, events.SpillDrained, events.Info, "all spilled batches have been copied to the target")
	case queue.SetAside:
		e = events.Of(n.Partition, events.SpillSetAside, events.Error, "the spilled batches cannot be used and were moved to the set-aside directory; original path: "+n.Path)
	case queue.Corrupt:
		e = events.Of(n.Partition, events.SpillCorrupt, events.Error, "spilled batches are corrupt and will be fetched again; file: "+n.Path)
	}
	first, next := n.First, n.Next
	if first < 0 {
		first = next
	}
	last := first
	if next > first {
		last = next - 1
	}
	if n.Reason != "" {
		e = e.Because(n.Reason)
	}
	s.deps.Events.Emit(e.Range(first, last))
}
