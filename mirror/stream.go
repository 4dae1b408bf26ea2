package mirror

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
	"github.com/causeway-mirror/causeway/offsets"
)

// Saver stores checkpoints; offsets.Store implements it. Save rejects a checkpoint if another worker has stored a newer
// one for the same partition. It lists the rejected checkpoints in an *offsets.ConflictError and stores the others.
type Saver interface {
	Save(ctx context.Context, checkpoints []offsets.Checkpoint) error
}

// Deps holds the dependencies of a Mirror.
type Deps struct {
	Saver      Saver
	Events     *events.Log
	Pool       *slab.Pool // rewritten batches are charged to its budget
	Log        hclog.Logger
	Registerer prometheus.Registerer
	Route      string // the name of the route in metrics and commands
	// Moved is called when the checkpoint of a partition has advanced. The lane's lock is held, so it must not block or
	// call the lane. It may be nil.
	Moved  func(source route.Partition)
	Worker string // the worker's ID, which is stored in each checkpoint
	Now    func() time.Time
	Jitter func(most time.Duration) time.Duration // returns a random duration below most; nil = math/rand
}

// Mirror holds all streams and lanes of one route on one worker. It is safe for concurrent use.
type Mirror struct {
	streams []*Stream
	limits  *limits
	metrics *metrics
}

// New creates a Mirror. The caller must call Run exactly once.
func New(cfg Config, deps Deps) *Mirror {
	if deps.Now == nil {
		deps.Now = time.Now
	}
	if deps.Jitter == nil {
		deps.Jitter = rand.N[time.Duration]
	}
	if deps.Moved == nil {
		deps.Moved = func(route.Partition) {}
	}
	mirror := &Mirror{limits: newLimits()}
	backlogs := &atomic.Int32{}
	largeMaps := &atomic.Int32{}
	output := newOutputBudget(deps.Pool.Budget(), cfg.Streams)
	mirror.metrics = newMetrics(deps.Registerer, deps.Route, mirror.Lanes)
	for range cfg.Streams {
		stream := &Stream{
			cfg:       cfg,
			deps:      deps,
			now:       deps.Now,
			wake:      make(chan struct{}, 1),
			backlogs:  backlogs,
			limits:    mirror.limits,
			lanes:     map[route.Partition]*Lane{},
			active:    map[*Lane]struct{}{},
			commitNow: make(chan chan<- struct{}),
			largeMaps: largeMaps,
			leaseDue:  make(chan struct{}, 1),
			tickDue:   make(chan struct{}, 1),
		}
		stream.preparer.output = output
		mirror.streams = append(mirror.streams, stream)
	}
	return mirror
}

// Run runs all streams until ctx is done or the checkpoint store returns an error other than offsets.ErrUnavailable
// and offsets.ErrRejected. Errors of single partitions never stop it.
func (m *Mirror) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, s := range m.streams {
		g.Go(func() error { return s.run(ctx) })
	}
	return g.Wait()
}

// Add starts a lane at a checkpoint, which must already be stored.
func (m *Mirror) Add(plan Plan, at offsets.Checkpoint, wake Wakers) *Lane {
	s := m.stream(plan.Source)
	lane := newLane(s, plan, at, wake)
	m.metrics.register(plan.Source.Topic, func(c *counts) {
		c.lanes[lane] = true
		s.mu.Lock()
		defer s.mu.Unlock()
		lane.counts = c
		s.lanes[plan.Source] = lane
		s.active[lane] = struct{}{}
		switch skipped := plan.Skipped; {
		case skipped == nil:
		case skipped.Cause == RecordSkipped:
			c.reasons[skipped.Kind] = true
			m.metrics.skipped.WithLabelValues(plan.Source.Topic, skipped.Kind).Inc()
		case skipped.Cause == RecordsDeleted:
			c.truncated.Add(float64(skipped.LostOffsets))
		}
	})
	// Look up the rate limits only after the lane is registered. Otherwise a concurrent change of the limits could be
	// missed.
	lane.updateLimiters(m.limits)
	return lane
}

// Close stops a lane's fetches and starts its drain, which may resend batches with an unknown outcome. Use Drain to wait.
func (*Mirror) Close(l *Lane) { l.close() }

// Drain closes a lane, waits until no batch is in flight or to resend, and commits the checkpoint. If ctx ends the wait,
// the commit uses a fallback context, the argument late. A caller that drains many lanes should pass the same fallback
// context for all of them. Drain returns an error if the outcome of a batch is unknown or the commit failed.
func (*Mirror) Drain(ctx, late context.Context, lane *Lane) error {
	drained := lane.close()
	select {
	case <-drained:
	case <-ctx.Done():
	}
	incomplete := lane.drainError()
	if ctx.Err() == nil {
		err := lane.stream.commitLane(ctx, lane)
		return errors.Join(incomplete, err)
	}
	// The acknowledged offsets are committed after a timeout too.
	err := lane.stream.commitLane(late, lane)
	return errors.Join(incomplete, err)
}

// Remove removes a lane and frees its memory. The fetcher and the producer must have stopped using it. If the lane could
// not be drained, responses to its batches may still arrive, but they are not committed. The partition's next owner
// finds those records when it queries the target.
func (m *Mirror) Remove(l *Lane) {
	s := l.stream
	s.mu.Lock()
	if s.lanes[l.plan.Source] == l {
		delete(s.lanes, l.plan.Source)
	}
	delete(s.active, l)
	s.mu.Unlock()
	m.metrics.forget(l)
	l.discard()
}

// ActiveLanes returns the lanes that may have pending work, in no particular order. Callers need to check only these
// lanes with PendingEpochBump, RejectedForSize, TakeReloadRequest and SourceExhausted.
func (m *Mirror) ActiveLanes() []*Lane {
	var all []*Lane
	for _, s := range m.streams {
		all = append(all, s.listActive()...)
	}
	return all
}

// Commit stores every changed checkpoint now.
func (m *Mirror) Commit(ctx context.Context) error {
	var errs []error
	for _, s := range m.streams {
		errs = append(errs, s.commit(ctx))
	}
	return errors.Join(errs...)
}

// CommitCheckpoints makes every stream commit its changed checkpoints now, and waits until the attempts have finished
// or ctx ends. The streams' own goroutines do the commits, so ctx never interrupts a write to the store.
func (m *Mirror) CommitCheckpoints(ctx context.Context) {
	attempted := make(chan struct{}, len(m.streams))
	for _, s := range m.streams {
		select {
		case s.commitNow <- attempted:
		case <-ctx.Done():
			return
		}
	}
	for range m.streams {
		select {
		case <-attempted:
		case <-ctx.Done():
			return
		}
	}
}

// Lanes returns all lanes, in no particular order.
func (m *Mirror) Lanes() []*Lane {
	var all []*Lane
	for _, s := range m.streams {
		all = append(all, s.list()...)
	}
	return all
}

func (m *Mirror) stream(p route.Partition) *Stream {
	h := uint32(2166136261)
	for _, c := range []byte(p.Topic) {
		h = (h ^ uint32(c)) * 16777619
	}
	return m.streams[(h+uint32(p.Partition))%uint32(len(m.streams))]
}

// Stream is a set of lanes whose batches are prepared by one goroutine.
type Stream struct {
	cfg      Config
	deps     Deps
	now      func() time.Time
	preparer preparer // used only by the goroutine that prepares batches
	wake     chan struct{}
	// backlogs counts the lanes of the whole route that have a backlog and slow Produce requests (see smallBytes).
	backlogs *atomic.Int32
	limits   *limits     // shared by all streams
	urgent   atomic.Bool // a lane is blocked until its checkpoint is committed
	// largeMaps counts the lanes of the whole route that share mapBudget.
	largeMaps *atomic.Int32
	// leaseDue starts a commit before the next tick, to renew the lease of a lane.
	leaseDue chan struct{}
	// tickDue ends the long sleep of a stream that had no periodic work (see startTicking).
	tickDue chan struct{}
	// postponed is set when a partition has stopped re-encoding batches until memory is free.
	postponed atomic.Bool
	// commitNow receives requests for an immediate commit. Each is a buffered channel that gets a value afterwards.
	commitNow chan chan<- struct{}

	mu      sync.Mutex // guards lanes, active and pending; nothing is called while it is held
	lanes   map[route.Partition]*Lane
	active  map[*Lane]struct{}
	pending []*Lane
	spare   []*Lane

	saving backoff.Mutex // serializes commits
}

func (s *Stream) budget() *slab.Budget { return s.preparer.output.rewritten }

// notify adds a lane to the stream's work queue and wakes the stream's goroutine. The caller holds the lane's lock.
func (s *Stream) notify(l *Lane) {
	s.mu.Lock()
	s.pending = append(s.pending, l)
	s.mu.Unlock()
	backoff.Wake(s.wake)
}

func (s *Stream) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		s.loop(ctx)
		return nil
	})
	g.Go(func() error { return s.commitLoop(ctx) })
	return g.Wait()
}

// loop prepares the fetched batches of the pending lanes, one lane at a time.
func (s *Stream) loop(ctx context.Context) {
	for {
		s.mu.Lock()
		lanes := s.pending
		s.pending = s.spare[:0]
		s.mu.Unlock()
		for _, l := range lanes {
			l.handle(&s.preparer)
		}
		clear(lanes)
		s.spare = lanes
		if len(lanes) > 0 {
			continue
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
			return
		}
	}
}

// tickInterval is the time between two runs of a stream's periodic work. That work includes retrying halted partitions,
// and waking the fetchers of throttled partitions.
const tickInterval = 50 * time.Millisecond

// startTicking makes the periodic work run within tickInterval. Call it after changing a condition of needsTicks.
func (s *Stream) startTicking() {
	backoff.Wake(s.tickDue)
}

// needsTicks reports whether the stream has periodic work besides commits and retries. Without such work the stream
// sleeps, because the ticks of many idle routes would add up to a noticeable part of a core.
func (s *Stream) needsTicks() bool {
	return s.postponed.Load() || s.urgent.Load() || s.limits.any.Load()
}

// sleep waits for the next tick, or for the time due if the stream needs no ticks. If a caller has requested a commit,
// sleep returns the channel on which that caller waits.
func (s *Stream) sleep(ctx context.Context, due time.Duration) (requester chan<- struct{}) {
	wait := due
	tickDue := s.tickDue
	if due <= tickInterval || s.needsTicks() {
		wait = tickInterval
		tickDue = nil
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	case <-tickDue:
		return s.sleep(ctx, 0) // lanes that need a commit at about the same time then share it
	case requester = <-s.commitNow:
		s.urgent.Store(true)
	case <-s.leaseDue:
		s.urgent.Store(true)
	}
	return requester
}

func (s *Stream) commitLoop(ctx context.Context) error {
	next := s.now().Add(s.cfg.CommitInterval)
	retry := s.now().Add(s.cfg.RetryInterval)
	unavailable := false
	for {
		requester := s.sleep(ctx, min(next.Sub(s.now()), retry.Sub(s.now())))
		if requester == nil && ctx.Err() != nil {
			return nil //nolint:nilerr // the end of ctx is a normal stop
		}
		now := s.now()
		if s.postponed.Swap(false) {
			each(s.listActive(), (*Lane).resumeRewrite)
		}
		if s.limits.any.Load() {
			each(s.listActive(), (*Lane).recheckCapacity)
		}
		if !now.Before(retry) {
			retry = now.Add(s.cfg.RetryInterval)
			each(s.listActive(), (*Lane).retryOnTimer)
		}
		if !s.urgent.Swap(false) && now.Before(next) {
			continue
		}
		err := s.commit(ctx)
		if requester != nil {
			requester <- struct{}{}
		}
		switch {
		case err == nil, ctx.Err() != nil:
			unavailable = false
		case errors.Is(err, offsets.ErrRejected): // a condition of this route; returning it would stop all routes
		case !errors.Is(err, offsets.ErrUnavailable):
			return err
		case !unavailable: // log only once per outage
			unavailable = true
			s.deps.Log.Warn("failed to commit checkpoints because the store is unavailable; retrying", "error", err)
		}
		next = s.now().Add(s.cfg.commitDelay(s.now().Sub(now)))
	}
}

func each(lanes []*Lane, f func(*Lane)) {
	for _, l := range lanes {
		f(l)
	}
}

func (s *Stream) list() []*Lane {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.AppendSeq(make([]*Lane, 0, len(s.lanes)), maps.Values(s.lanes))
}

// addActive adds a lane to the active set. It returns false if the lane has been removed from the stream.
func (s *Stream) addActive(l *Lane) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lanes[l.plan.Source] != l {
		return false
	}
	s.active[l] = struct{}{}
	return true
}

func (s *Stream) removeActive(l *Lane) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.active, l)
}

func (s *Stream) listActive() []*Lane {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.AppendSeq(make([]*Lane, 0, len(s.active)), maps.Keys(s.active))
}

// commitLane returns when the lane's checkpoint is stored. Lanes that stop at the same time share commits: while one
// commit is in progress the other callers wait, and the next commit stores the checkpoints of all waiting lanes.
func (s *Stream) commitLane(ctx context.Context, l *Lane) error {
	if err := s.saving.Lock(ctx); err != nil {
		return err
	}
	defer s.saving.Unlock()
	l.mu.Lock()
	changed := l.pos.dirty
	l.mu.Unlock()
	if !changed {
		return nil
	}
	return s.commitLocked(ctx)
}

// commit stores the checkpoints that changed.
func (s *Stream) commit(ctx context.Context) error {
	if err := s.saving.Lock(ctx); err != nil {
		return err
	}
	defer s.saving.Unlock()
	return s.commitLocked(ctx)
}

// commitLocked is the only function in this package that commits checkpoints. The caller holds s.saving.
func (s *Stream) commitLocked(ctx context.Context) error {
	active := s.listActive()
	checkpoints := make([]offsets.Checkpoint, 0, len(active))
	var lanes []*Lane
	for _, l := range active {
		if c, changed := l.takeCheckpoint(); changed {
			checkpoints = append(checkpoints, c)
			lanes = append(lanes, l)
		}
	}

	if len(checkpoints) == 0 {
		return nil
	}
	err := s.flushAndSave(ctx, checkpoints)
	var conflict *offsets.ConflictError
	if errors.As(err, &conflict) {
		// Another owner has progressed further or has started a newer epoch. The rejected checkpoint is correct but
		// older, so nothing is lost.
		err = nil
	}
	for i, l := range lanes {
		c := checkpoints[i]
		overtaken := conflict != nil && slices.ContainsFunc(conflict.Rejected, func(r offsets.Rejection) bool {
			return r.Checkpoint.Partition == c.Partition
		})
		l.handleCommitResult(c, overtaken, err)
	}

	if conflict != nil {
		s.deps.Log.Warn("checkpoints not committed because another owner has stored newer ones", "error", conflict)
	}
	return err
}

// flushAndSave does the I/O of commitLocked. It stores the events first, so that a skipped offset is never committed
// without its event and its known gap.
func (s *Stream) flushAndSave(ctx context.Context, checkpoints []offsets.Checkpoint) error {
	if err := s.deps.Events.Flush(ctx); err != nil {
		return err
	}
	return s.deps.Saver.Save(ctx, checkpoints)
}
