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
	fileSlots chan struct{} // see lockFiles
	pollEvery time.Duration // time between two polls of all partitions

	mu         sync.Mutex // guards the fields below and Partition.sched; no callback runs while it is held
	partitions map[route.Partition]*Partition
	pending    []*Partition
	positions  []Position // the contents of the positions file
	full       bool       // disk_full was emitted, and no write has succeeded since
}

// workers is the number of I/O goroutines. There are several, so that one slow file does not delay other partitions.
const workers = 4

// pollInterval is the interval at which partitions are checked for a stalled target or a newly committed checkpoint.
// Neither change triggers a notification.
const pollInterval = 250 * time.Millisecond

// Open opens the spill directory. It fails if another process is using it. Call Close after Run has returned.
func Open(cfg Config, deps Deps) (*Manager, error) {
	manager := &Manager{
		cfg:        cfg,
		deps:       deps,
		wake:       make(chan struct{}, workers),
		fileSlots:  make(chan struct{}, workers),
		pollEvery:  pollInterval,
		partitions: map[route.Partition]*Partition{},
	}
	disk := cfg.Spill
	if !disk.MemoryFirst {
		disk.Limits.MemoryCapacity = 0
	}
	if most := disk.MaxBytes / minSegments; disk.SegmentBytes > most {
		disk.SegmentBytes = max(most, 1) // space is freed only by deleting whole segments
	}
	var err error
	manager.store, err = queue.Open(disk, queue.Deps{
		Registerer: deps.Registerer,
		Route:      deps.Route,
		Space:      deps.Space,
		Notify:     manager.notify,
		MemoryFull: func() bool { return deps.Pool.Budget().Used() > deps.Pool.Budget().Max()/memoryShare },
		Alloc: func(n int) ([]byte, queue.Holder) {
			held := deps.Pool.Get(n, 0)
			b := held.Bytes()
			return b, held
		},
	})
	if err != nil {
		return nil, fmt.Errorf("open spill directory (worker.spill.dir): %w", err)
	}
	manager.positions, err = readPositions(disk.Dir)
	if err != nil { // the positions matter only while the state is unavailable
		deps.Log.Warn("ignoring the saved spill positions", "error", err)
	}
	return manager, nil
}

// memoryShare limits the memory of the spill queues: they keep new batches in memory only while at most 1/memoryShare
// of the route's memory budget is in use. The queues free no memory during a target outage. The rest of the budget is
// needed by healthy partitions, and for reading the spilled batches after the outage.
const memoryShare = 4

// minSegments is the minimum number of segments that must fit into MaxBytes.
const minSegments = 16

// Run runs the I/O workers, the timer and the file syncs until ctx is done. It may be called again afterwards.
func (m *Manager) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return m.store.Run(ctx) })
	for range workers {
		g.Go(func() error {
			m.work(ctx)
			return nil
		})
	}
	g.Go(func() error {
		m.poll(ctx)
		return nil
	})
	return g.Wait()
}

// Close closes the remaining partitions and the directory. Spilled data stays on disk.
func (m *Manager) Close() error {
	var errs []error
	for _, p := range m.list() {
		errs = append(errs, p.Close())
	}
	return errors.Join(append(errs, m.store.Close())...)
}

// ClosedBytes returns the size of a partition's spill files if its queue is not open. That is the case before the
// partition starts and after a disk error. It does no I/O.
func (m *Manager) ClosedBytes(p route.Partition) int64 { return m.store.ClosedBytes(p) }

// Closed returns the first offset in the spill files of each partition whose queue is not open.
func (m *Manager) Closed() (map[route.Partition]route.Offset, error) { return m.store.Closed() }

// Trim deletes the spill files that a committed checkpoint has passed. The partition's queue must not be open.
func (m *Manager) Trim(p route.Partition, origin string, checkpoint route.Offset) error {
	q, err := m.store.Queue(p, origin, checkpoint)
	if err != nil {
		return err
	}
	if q.Stats().Next > checkpoint {
		return q.Close()
	}
	return q.Discard()
}

// SetAside moves a partition's spill files to the set-aside directory, where they are kept but never read. The
// Partition must be closed.
func (m *Manager) SetAside(p route.Partition, reason string) error {
	return m.store.SetAside(p, reason)
}

// poll periodically schedules every partition for processing by an I/O goroutine.
func (m *Manager) poll(ctx context.Context) {
	backoff.Every(ctx, m.pollEvery, func() {
		for _, p := range m.list() {
			m.enqueue(p)
		}
	})
}

// work is the loop of one I/O goroutine: it calls step for each scheduled partition. Two goroutines never process the
// same partition at once.
func (m *Manager) work(ctx context.Context) {
	for ctx.Err() == nil {
		m.mu.Lock()
		if len(m.pending) == 0 {
			m.mu.Unlock()
			select {
			case <-m.wake:
			case <-ctx.Done():
			}
			continue
		}
		p := m.pending[0]
		m.pending = m.pending[1:]
		p.sched = running
		m.mu.Unlock()
		p.step(ctx)
		m.mu.Lock()
		again := p.sched == runningAgain
		p.sched = idle
		m.mu.Unlock()
		if again {
			m.enqueue(p)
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
func (m *Manager) enqueue(p *Partition) {
	m.mu.Lock()
	switch p.sched {
	case idle:
		p.sched = queued
		m.pending = append(m.pending, p)
	case running:
		p.sched = runningAgain
	case queued, runningAgain:
	}
	m.mu.Unlock()
	backoff.Wake(m.wake)
}

func (m *Manager) list() []*Partition {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make([]*Partition, 0, len(m.partitions))
	for _, p := range m.partitions {
		all = append(all, p)
	}
	return all
}

// setFull records whether the disk is full. It emits the disk_full event once, and does not repeat the event until a
// write has succeeded.
func (m *Manager) setFull(full bool, why string) {
	m.mu.Lock()
	changed := m.full != full
	m.full = full
	m.mu.Unlock()
	if changed && full {
		m.deps.Events.Emit(events.Event{
			Type:     events.DiskFull,
			Severity: events.Warning,
			Reason:   why,
			Message: "no space left for spilling batches to disk, " +
				"so fetching has stopped for partitions whose target is stalled; " +
				"free disk space or raise the worker.spill limit that was reached",
		})
	}
}

// admitWait is how long an I/O goroutine waits for memory. The wait must be short, because the memory may become free
// only when this same goroutine writes batches to disk.
const admitWait = 20 * time.Millisecond

// admit returns for how many of the given bytes there is memory to read them from disk. If it returns 0, the caller
// retries later.
func (m *Manager) admit(ctx context.Context, bytes int64) int64 {
	ctx, cancel := context.WithTimeout(ctx, admitWait)
	defer cancel()
	budget := m.deps.Pool.Budget()
	bytes, err := budget.ReserveUpTo(ctx, bytes, 0)
	if err != nil {
		return 0
	}
	budget.Return(bytes) // the disk read reserves this memory again when it allocates its buffers
	return bytes
}

// notify converts a notice from a queue into an event.
func (m *Manager) notify(notice queue.Notice) {
	var event events.Event
	switch notice.Kind {
	case queue.Started:
		event = events.Of(notice.Partition, events.SpillStarted, events.Warning,
			"the target is not accepting records; spilling fetched batches to disk")
	case queue.Drained:
		event = events.Of(notice.Partition, events.SpillDrained, events.Info,
			"all spilled batches have been copied to the target")
	case queue.SetAside:
		event = events.Of(notice.Partition, events.SpillSetAside, events.Error,
			"the spilled batches cannot be used and were moved to the set-aside directory; original path: "+notice.Path)
	case queue.Corrupt:
		event = events.Of(notice.Partition, events.SpillCorrupt, events.Error,
			"spilled batches are corrupt and will be fetched again; file: "+notice.Path)
	}

	first := notice.First
	next := notice.Next
	if first < 0 {
		first = next
	}
	last := first
	if next > first {
		last = next - 1
	}
	if notice.Reason != "" {
		event = event.Because(notice.Reason)
	}
	m.deps.Events.Emit(event.Range(first, last))
}
