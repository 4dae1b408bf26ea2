package groupsync

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Config configures group sync for one route. Start from DefaultConfig.
type Config struct {
	Groups   selection.Groups // until Syncer.Select replaces it
	Interval time.Duration    // between the starts of two rounds
	// Refresh is the age at which an unchanged offset is committed again, in case the target lets it expire (expiry.go).
	// A third of the target's offsets.retention.minutes is used if that is shorter.
	Refresh time.Duration
	// Grace is how long a problem that is normal during a restart or a leader election may last before it is reported
	// as an event.
	Grace time.Duration
	// CheckpointTimeout limits the wait for the workers to commit their checkpoints, and LoadTimeout limits reading them.
	CheckpointTimeout, LoadTimeout time.Duration
	// RefineTimeout limits reading the logs for one offset.
	RefineTimeout time.Duration
}

// DefaultConfig returns the defaults, which select no group.
func DefaultConfig() Config {
	return Config{
		Interval:          5 * time.Second,
		Refresh:           time.Hour,
		Grace:             30 * time.Second,
		CheckpointTimeout: time.Second,
		LoadTimeout:       10 * time.Second,
		RefineTimeout:     30 * time.Second,
	}
}

// Cluster accesses the consumer groups of a Kafka cluster. *groups.Client implements it and documents the methods.
type Cluster interface {
	List(ctx context.Context) (groups.Listing, error)
	Assigned(ctx context.Context, listing groups.Listing) (map[string][]string, error)
	Members(ctx context.Context, listing groups.Listing) (map[string][]groups.Member, error)
	Fetch(ctx context.Context, names []string) map[string]groups.Fetched
	FetchStable(ctx context.Context, partitions map[string][]route.Partition) map[string]groups.Fetched
	Commit(ctx context.Context, commits map[string]groups.Offsets) map[string]groups.Failures
	CommitLasting(ctx context.Context, commits map[string]groups.Offsets) map[string]groups.Failures
	Topics(ctx context.Context, names []string) (map[string]groups.Topic, error)
	TopicNames(ctx context.Context) ([]string, error)
	Producers(ctx context.Context, topics []string) (map[string][]int64, map[string]error)
	Retention(ctx context.Context) (time.Duration, error)
}

// Mirror describes what the route has copied.
type Mirror interface {
	// Topics returns those of the named source topics that are mirrored or in stopped. It does no I/O. Group sync does
	// not change the offsets of a topic that is omitted.
	Topics(names []string, stopped map[string]bool) map[string]Topic
	// Selected returns the source topics that the route mirrors, or will mirror after its next discovery. The values
	// are the names on the target, or empty if unknown. It does no I/O.
	Selected(names []string) map[string]string
	// Copied returns all mirrored source topics, with only their targets and partition counts. It does no I/O. The
	// result must not be changed.
	Copied() map[string]Topic
	// Started lists the partitions that have a checkpoint. It returns nil after an error.
	Started(ctx context.Context) []route.Partition
	// Viewer reads the stored checkpoints. It may return some checkpoints together with an error.
	offsets.Viewer
	// CommitCheckpoints asks the workers to store their checkpoints now, and waits until they have or ctx ends.
	CommitCheckpoints(ctx context.Context)
	// Refine finds the exact target offset by reading both logs. It returns route.NoOffset if the logs do not show
	// that offset, and an error if they cannot be read.
	Refine(ctx context.Context, p route.Partition, offset route.Offset) (route.Offset, error)
}

// Topic describes a mirrored source topic.
type Topic struct {
	Target     string // the name on the target; empty if it is not known yet
	Partitions int32  // 0 if the topic is promoted, or if the process has started while the source is down
	// Suspended holds the partitions whose offsets must not be synced now, with the reasons.
	Suspended map[int32]string
	// Shared is why the target topic has other writers, or "". Such a topic is never synced.
	Shared route.CopyOnly
	// Modulo is true if the route merges partitions when the target topic has fewer than the source topic.
	Modulo bool
	// CopyOnly is true if the topic has no standby. A group that reads only such topics does not affect the readiness.
	CopyOnly bool

	reversed bool // the topic is a copy of its target; see copies.go
}

// Cutovers describes how cutovers and known gaps change the sync. The keys are source topics.
type Cutovers struct {
	// Promoted holds the topics whose consumers have moved to the target. Only a Request can change their offsets.
	Promoted map[string]bool
	// Settled holds the promoted topics that were failed back or retired. A group no longer waits for such an output.
	Settled map[string]bool
	// Resuming holds the topics that a rebuild or a failback will start. It is normal that they are not mirrored.
	Resuming map[string]bool
	// Ended is true if the whole route was cut over, so the source may be gone. A round then contacts no cluster, unless
	// its Request names a group or topics, and there are no conditions. Promoted must still hold the topics.
	Ended bool
	// FailedBack holds the topics that the route mirrors because of a failback.
	FailedBack map[string]bool
	// Returned returns the offset of a target topic at which the copy of a source partition began after a failback, or
	// 0. It may be nil.
	Returned func(source route.Partition, target route.TopicID) route.Offset
	// Gaps holds the known gaps, including the accepted ones. A gap on the target must be listed before the route's
	// checkpoint passes it.
	Gaps map[string][]offsets.Gap
}

// Deps are the dependencies of a Syncer. It never commits on the source.
type Deps struct {
	Log            hclog.Logger
	Registerer     prometheus.Registerer
	Route          route.Route
	Events         *events.Log
	Source, Target Cluster
	Mirror         Mirror
	// Cutovers is called at the start of each round. It may be nil.
	Cutovers func(ctx context.Context) (Cutovers, error)
	// WorkerReachesSource reports whether the source responds to a worker, or rejects the leader's login, while the leader
	// cannot read it. It may be nil.
	WorkerReachesSource func() bool
	// PurgeCopies is groups.Client.PurgeCopies for the target.
	PurgeCopies func(ctx context.Context, purges map[route.Partition]groups.Purge) error
}

// Syncer syncs the consumer groups of one route. Its methods are safe for concurrent use.
type Syncer struct {
	cfg     Config
	deps    Deps
	metrics *metrics
	status  atomic.Pointer[Status] // nil outside a term

	selected atomic.Pointer[selection.Groups]
	wake     chan struct{} // starts the next periodic round early

	turn chan struct{} // a lock that allows one round at a time; it guards term
	term *syncState    // nil outside a term

	mu        sync.Mutex              // guards the fields below
	urgent    int                     // the number of calls with Request.WithoutSource
	interrupt context.CancelCauseFunc // ends the requests of the latest round to the source; nil before the first round
	restart   context.CancelFunc      // ends the latest periodic round; nil before the first round
}

// syncState is what the syncer remembers during one term of leadership.
type syncState struct {
	atEnd   func(do func()) (stop func() bool) // calls do when the term ends
	groups  map[string]*memory
	listed  time.Time // when the source groups were last listed completely
	refiner *refiner
	// staying is Status.Staying. It is replaced, and never changed.
	staying  map[string][]string
	examined map[string]examination // by group; see recordStaying
	// sourceStarts holds the last known log start offsets of the source.
	sourceStarts map[route.Partition]route.Offset
	digests      digestCache

	loops     map[string]lineage.Record // the last known lineage records on the source, by topic
	returned  map[string]bool           // see returnedRoutes
	surveyed  time.Time                 // see surveyInterval
	producers map[string][]int64        // the last known producer IDs, by source topic

	// targetSources holds the sources of each target topic that has several. It is nil until it has been read.
	targetSources map[string][]lineage.Hop
	// singleSources holds the lineage records that were read last, if they have left targetSources empty.
	singleSources map[string]groups.Fetched

	published   groups.Offsets // what this leader has stored in the mapsGroup since publishedAt
	publishedAt time.Time

	refresh      time.Duration
	refreshKnown time.Time // when the target's retention was last requested

	listing   reported // the failures to list the groups
	unmatched []selection.Problem
	purgeErr  error // of the latest attempt to purge copies

	tracker      status.Tracker
	failingSince time.Time // the start of the first of the consecutive rounds with a transient failure
}

// New returns a syncer. It opens no connections.
func New(cfg Config, deps Deps) *Syncer {
	s := &Syncer{cfg: cfg, deps: deps, turn: make(chan struct{}, 1), wake: make(chan struct{}, 1)}
	s.selected.Store(&cfg.Groups)
	s.metrics = newMetrics(deps.Registerer, deps.Route.ID().Name, func() *Status {
		if !s.Enabled() {
			return nil
		}
		return s.status.Load()
	})
	return s
}

// Select replaces the selection of groups, and starts a round. A group that is no longer selected keeps its offsets on the
// target.
func (s *Syncer) Select(selected selection.Groups) {
	s.selected.Store(&selected)
	backoff.Wake(s.wake)
}

// Selects reports whether a group is synced.
func (s *Syncer) Selects(group string) bool {
	return s.selected.Load().Selects(group) && !s.Stays(group)
}

// Stays reports whether a group is a staying group: it is excluded, or it has a stay record. It does no I/O.
func (s *Syncer) Stays(group string) bool {
	latest := s.status.Load()
	return s.selected.Load().Excludes(group) || latest != nil && latest.Staying[group] != nil
}

// Enabled reports whether the selection has an include pattern. Otherwise a round contacts no cluster.
func (s *Syncer) Enabled() bool { return s.selected.Load().Enabled() }

// Start implements controller.Job. The Syncer accepts requests when it has returned.
func (s *Syncer) Start(ctx context.Context, _ func(error)) (run func()) {
	t := s.begin(ctx)
	return func() { s.run(ctx, t) }
}

// run syncs the groups at every interval until ctx ends.
func (s *Syncer) run(ctx context.Context, t *syncState) {
	defer s.end()
	var refining sync.WaitGroup
	defer refining.Wait()
	refining.Go(func() { t.refiner.run(ctx) })
	for retry := firstRetry; ; {
		result, err := s.syncScheduled(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil { // see Restart
			continue
		}
		wait := s.cfg.Interval
		if !result.Round.IsZero() {
			wait = time.Until(result.Round.Add(s.cfg.Interval))
		}
		if result.unsettled {
			wait = min(wait, retry)
			retry = min(2*retry, s.cfg.Interval)
		} else {
			retry = firstRetry
		}
		backoff.SleepOrWake(ctx, wait, s.wake)
	}
}

func (s *Syncer) syncScheduled(ctx context.Context) (*Status, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.mu.Lock()
	s.restart = cancel
	s.mu.Unlock()
	return s.SyncNow(ctx, Request{scheduled: true})
}

// Restart ends the periodic round that is in progress, if there is one, and starts the next one. It does not wait. A round
// reads Deps.Cutovers only at its start, so a long round would miss a promotion.
func (s *Syncer) Restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restart != nil {
		s.restart()
	}
}

// firstRetry is the first delay after a round that found a partition starting or a coordinator moving. Without an early
// retry, a route that has just started would not be ready for a whole interval.
const firstRetry = 200 * time.Millisecond

func (s *Syncer) begin(ctx context.Context) *syncState {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	now := time.Now()
	s.term = &syncState{
		groups:       map[string]*memory{},
		digests:      digestCache{},
		examined:     map[string]examination{},
		listed:       now,
		listing:      reported{},
		sourceStarts: map[route.Partition]route.Offset{},
		producers:    map[string][]int64{},
		refiner:      newRefiner(s.deps.Mirror, s.cfg.RefineTimeout),
		atEnd:        func(do func()) func() bool { return context.AfterFunc(ctx, do) },
	}
	s.status.Store(&Status{Interval: s.cfg.Interval, Current: now})
	return s.term
}

func (s *Syncer) end() {
	s.turn <- struct{}{}
	defer func() { <-s.turn }()
	s.term = nil
	s.status.Store(nil)
}

// Status returns the result of the latest round, or route.ErrNotLeader.
func (s *Syncer) Status() (*Status, error) {
	if latest := s.status.Load(); latest != nil {
		return latest, nil
	}
	return nil, route.ErrNotLeader
}

// Request holds the options of one round.
type Request struct {
	// Force names a group whose target offsets are replaced even if a consumer or another route has committed them, and
	// even in promoted topics. A group with members on the target is still not changed.
	Force string
	// Topics limits Force to these source topics. Without Force, these topics are synced even if they are promoted,
	// which the last round of a cutover may need.
	Topics []string
	// WithoutSource makes the round use the last known source offsets instead of contacting the source. It also ends the
	// requests of earlier rounds to the source, so a source that hangs causes no delay. All groups are then Stale.
	WithoutSource bool

	scheduled bool // the round is a periodic one
}

func (req Request) forces(group, topic string) bool {
	return group == req.Force && (len(req.Topics) == 0 || slices.Contains(req.Topics, topic))
}

var errWithoutSource = errors.New("the failover no longer waits for the source")

// SyncNow runs a round that starts after the call, and returns its result. Any earlier round has finished by then. To
// stop syncing a topic, omit it from Mirror.Topics and call SyncNow.
//
// The error is route.ErrNotLeader or the error of ctx. All other failures are part of the result.
func (s *Syncer) SyncNow(ctx context.Context, req Request) (result *Status, err error) {
	if req.WithoutSource {
		s.changeUrgent(func() { s.urgent++ })
		defer s.changeUrgent(func() { s.urgent-- })
	}
	err = s.inTurn(ctx, func(ctx context.Context) {
		selected := s.selected.Load()
		maps.DeleteFunc(s.term.groups, func(name string, _ *memory) bool { return !selected.Selects(name) })
		if !selected.Enabled() { // the result is that of a new term, so the groups are unknown when they are selected again
			s.term.listed = time.Now()
			result = &Status{Interval: s.cfg.Interval, Current: s.term.listed}
			s.status.Store(result)
			return
		}

		sourceCtx, interrupt := context.WithCancelCause(ctx)
		defer interrupt(nil)
		s.changeUrgent(func() { s.interrupt = interrupt })
		r := &round{Syncer: s, selection: selected, req: req, start: time.Now()}
		r.run(ctx, sourceCtx)
		if ctx.Err() == nil {
			result = r.publish()
			s.status.Store(result)
			s.metrics.roundSeconds.Observe(time.Since(r.start).Seconds())
		}
	})
	return result, err
}

// changeUrgent calls change with the lock held. It then interrupts the running round if a failover is waiting.
func (s *Syncer) changeUrgent(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	if s.urgent > 0 && s.interrupt != nil {
		s.interrupt(errWithoutSource)
	}
}

// inTurn calls do while no round is running. The context of do also ends with the term, because a former leader must stop
// committing.
func (s *Syncer) inTurn(ctx context.Context, do func(context.Context)) error {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.term == nil {
		return route.ErrNotLeader
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer s.term.atEnd(cancel)()
	do(ctx)
	return ctx.Err()
}

// LastKnown returns the last known source offsets of a group, also in promoted topics. It reads only the target. The
// result is empty if this leader has never read the group, and the group has no sync records.
func (s *Syncer) LastKnown(ctx context.Context, group string) (groups.Offsets, error) {
	known := groups.Offsets{}
	return known, s.inTurn(ctx, func(ctx context.Context) {
		r := &round{Syncer: s, source: side{err: errWithoutSource}}
		m := &memory{}
		if remembered := s.term.groups[group]; remembered != nil {
			m.commits = maps.Clone(remembered.commits)
		}
		r.fetchTarget(ctx, []string{group})
		r.restore(group, m, true)
		for p, c := range m.commits {
			if c.offset >= 0 {
				known[p] = groups.Committed{Offset: c.offset}
			}
		}
	})
}
