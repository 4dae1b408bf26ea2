package metasync

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// Config configures a Syncer.
type Config struct {
	Configs topicconfig.Policy
	ACLs    bool // whether ACL sync is enabled
	// Interval is the time between two rounds. A round starts earlier if the mirrored topics have changed.
	Interval time.Duration
	// Timeout limits the reads and the writes of one kind in one round.
	Timeout time.Duration
	// RaisesSizeLimit is true if workers raise max.message.bytes for oversized records.
	RaisesSizeLimit bool
	// DropLoops is true if another route may mirror the same topics in the opposite direction.
	DropLoops bool
	// DeadLetterTopic returns the name of a source topic's dead-letter topic. It may be nil.
	DeadLetterTopic func(source string) string

	// The following fields are for the commands in messages.
	targetBootstrap []string
	routeName       string
}

// Topic is a mirrored source topic.
type Topic struct {
	Source, Target string
	Partitions     int32 // the number of mirrored partitions
	Rewritten      bool  // a filter or a transform re-encodes the records
	Shared         bool  // the configuration declares that the target topic has other writers
	// Promoted is true if applications move to the target topic. Only Release sets it.
	Promoted bool
	// Rebuilt is true if all records are about to be copied to the target topic again. Only Reclaim reads it.
	Rebuilt bool
}

// Store is the route's checkpoint store. offsets.Store implements it.
type Store interface {
	offsets.DocumentStore
	Route(ctx context.Context) (offsets.Route, error)
	Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error)
}

// Deps are the dependencies of a Syncer. The caller closes them. A Syncer that is only used for Plan needs no Log,
// Events, Registerer or Store. Without a Store, it plans for a route that has not created anything yet.
type Deps struct {
	Log            hclog.Logger
	Events         *events.Log
	Registerer     prometheus.Registerer
	Route          route.Route
	Source, Target *clients.Set
	Store          Store
	// MirroredBack reports whether the opposite direction of the route mirrors a target topic. It may be nil.
	MirroredBack func(target string) bool
	// MayMirror returns a function that reports whether a route may write to a target topic with a prefix after a
	// Release, now or after a discovery. It need not consider what Topics lists. If MayMirror is nil, there is no such
	// topic.
	MayMirror func(ctx context.Context, req *Request) func(prefix string) bool
	// Forward is set only if this Syncer mirrors topics back to the cluster that they came from. It is the Store of the
	// Syncer that has released them, and it is read only together with the source.
	Forward offsets.DocumentStore
	// Topics lists the mirrored topics, sorted by source topic. It does no I/O.
	Topics func() []Topic
	// TargetName returns the name that a source topic would have on the target, or "" if it is unknown.
	TargetName func(source string) string
	// Ambiguous reports whether the route would give the target name of a source topic to another source topic as well.
	// It may be nil.
	Ambiguous func(source string) bool
	// Promoted lists the topics that a cutover has moved to the target. Only ApplyHeld needs it.
	Promoted func(ctx context.Context) ([]Topic, error)
	// OwnRecords returns why the copy of a source topic may have a record that the source never had. It omits a topic only
	// if it has evidence that there is none. It may be nil without a Store.
	OwnRecords func(ctx context.Context, sources []string) (map[string]string, error)
}

// Syncer syncs the topic configs and the ACLs of one route. It is safe for concurrent use.
type Syncer struct {
	cfg     Config
	deps    Deps
	metrics *metrics

	clock func() time.Time

	syncing backoff.Mutex // allows one round at a time; lock it before applying and mu
	// applying is held while the target is changed. It is never held during a request to the source, which may hang.
	applying sync.Mutex
	releases atomic.Int64 // counts the calls of Release and ApplyHeld that have ended; it changes only while applying is held
	readers  atomic.Pointer[Readers]
	dropped  droppedChanges

	recreated recreatedACLs

	mu      sync.Mutex
	results map[Kind]result // by enabled kind
	term    <-chan struct{} // closed when the last term of leadership has ended; nil before the first term
}

// round is the plan for one kind, ready to be applied.
type round interface {
	// plan returns the changes. apply updates their statuses.
	plan() []Change
	// apply applies the pending changes. An error means that some of them have an unknown result or were not tried.
	apply(ctx context.Context) error
}

// result is the outcome of the rounds of one kind in the current term of leadership.
type result struct {
	termStart time.Time
	lastSync  time.Time          // zero if no round has succeeded
	counts    map[Status]int     // the changes that remained after the last round that could be planned
	warnings  map[string]string  // the reported problems of that round: reasons by Change.ID
	problem   string             // the reported error of the last round
	failing   bool               // the last round had an error
	failure   string             // the message of the condition sync_failed, or ""
	notes     []status.Condition // the other conditions of the last round that could be planned
}

// New returns a Syncer. It does no I/O.
func New(cfg Config, deps Deps) *Syncer {
	s := &Syncer{cfg: cfg, deps: deps, clock: time.Now, results: map[Kind]result{}}
	s.metrics = newMetrics(s)
	s.SetReaders(nil)
	s.cfg.routeName = deps.Route.ID().Name
	if deps.Target != nil {
		s.cfg.targetBootstrap = deps.Target.Config.Bootstrap
	}
	return s
}

// SetReaders replaces the groups that read the mirrored topics. The caller must not change them afterwards.
func (s *Syncer) SetReaders(readers Readers) { s.readers.Store(&readers) }

func (s *Syncer) enabled(kind Kind) bool {
	return kind == Configs && s.cfg.Configs.Enabled || kind == ACLs && s.cfg.ACLs
}

// planKind plans one kind. The two kinds read the clusters separately, so that they fail separately.
func (s *Syncer) planKind(ctx context.Context, kind Kind) (round, error) {
	if kind == Configs {
		r, err := s.planConfigRound(ctx, s.deps.Topics, true)
		if err != nil {
			return nil, err
		}
		r.reviewHeld(ctx)
		return r, nil
	}
	now, err := s.read(ctx, s.deps.Topics, true)
	if err != nil {
		return nil, err
	}
	return s.planAllACLs(ctx, now)
}

// Plan reads both clusters and returns their differences. It changes nothing. A change that the target rejected in the
// last round is listed as Blocked. The Withheld changes are those of a Release of the whole route.
func (s *Syncer) Plan(ctx context.Context) Plan {
	plan := Plan{Changes: []Change{}}
	for _, kind := range []Kind{Configs, ACLs} {
		last := s.result(kind)
		state := State{Enabled: s.enabled(kind)}
		if !last.lastSync.IsZero() {
			state.LastSync = &last.lastSync
		}
		if r, err := s.planKind(ctx, kind); err != nil {
			state.Error = err.Error()
		} else {
			if configs, ok := r.(*configRound); ok {
				configs.validate(ctx, Withheld)
			}
			for _, c := range r.plan() {
				if reason := last.warnings[c.ID()]; c.Status == Pending && reason != "" {
					c.block(reason)
				}
				if !c.dropped || c.lost { // a config that no application misses would fill one row for every topic
					plan.Changes = append(plan.Changes, c)
				}
			}
		}
		if kind == Configs {
			plan.Configs = state
		} else {
			plan.ACLs = state
		}
	}
	return plan
}

func (s *Syncer) result(kind Kind) result {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.results[kind]
}

// Sync runs one round now, for each enabled kind. It reports changes and problems as events. It returns whether all
// topics were ready, and the errors that the next round may not have. Changes that are Blocked are not errors.
func (s *Syncer) Sync(ctx context.Context) (ready bool, err error) {
	if err = s.syncing.Lock(ctx); err != nil { // the running round may be waiting for an unreachable source
		return false, err
	}
	defer s.syncing.Unlock()
	ready = true
	for _, kind := range []Kind{Configs, ACLs} {
		if s.enabled(kind) {
			changes, kindErr := s.syncKind(ctx, kind)
			ready = ready && !slices.ContainsFunc(changes, func(c Change) bool { return c.Status == Waiting })
			err = errors.Join(err, kindErr)
		}
	}
	if !s.enabled(Configs) && !s.observeConfigs(ctx) {
		ready = false
	}
	return ready, err
}

// SyncNow is like Sync for one kind, and reports whether a round has succeeded. Only the leader may call it. It does not
// wait for a running round, which may be waiting for an unreachable source.
func (s *Syncer) SyncNow(ctx context.Context, kind Kind) bool {
	if !s.enabled(kind) || !s.syncing.TryLock() {
		return false
	}
	defer s.syncing.Unlock()
	_, err := s.syncKind(ctx, kind)
	return err == nil
}

func (s *Syncer) syncKind(ctx context.Context, kind Kind) (changes []Change, err error) {
	limited, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	next := s.result(kind)
	r, err := s.planAndApply(limited, kind)
	if errors.Is(err, errNoACLs) {
		err = nil
	} else if r != nil {
		changes = r.plan()
		next.counts, next.warnings = s.reportChanges(kind, s.recreated.withoutRepeated(changes), next.warnings)
	}
	if configs, planned := r.(*configRound); planned {
		next.notes = heldNotes(configs.changes)
	}
	if ctx.Err() != nil { // the term has ended, or a failover no longer waits
		return changes, err
	}
	next.problem = s.reportError(kind, err, next.problem)
	if err == nil {
		next.lastSync = time.Now()
	}
	next.setFailure(changes, err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.results[kind] = next
	return changes, err
}

// planAndApply runs a round, and returns it unless the planning has failed. It plans again if a Release has ended in the
// meantime, because the old plan may treat the released topics as mirrored, and withdraw their ACLs.
func (s *Syncer) planAndApply(ctx context.Context, kind Kind) (round, error) {
	for {
		releases := s.releases.Load()
		r, err := s.planKind(ctx, kind)
		if err != nil {
			return nil, err
		}
		s.applying.Lock()
		current := releases == s.releases.Load()
		if current {
			err = r.apply(ctx)
		}
		s.applying.Unlock()
		if current {
			return r, err
		}
	}
}

// CheckInterval returns how often the function that Lead returns must be called.
func (s *Syncer) CheckInterval() time.Duration {
	const longest = 2 * time.Second
	return min(s.cfg.Interval, longest)
}

// Lead starts a term of leadership, which ends with ctx. The returned function runs a round if one is due. It returns
// only the error of its context, because Sync reports each problem only once.
//
// New topics should not wait a whole interval for their ACLs. A round is therefore also due when the topics have
// changed, and a round that failed or found topics that were not ready is repeated with exponential backoff.
func (s *Syncer) Lead(ctx context.Context) func(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term = ctx.Done()
	for _, kind := range []Kind{Configs, ACLs} {
		if s.enabled(kind) {
			s.results[kind] = result{termStart: time.Now()}
		}
	}
	var due time.Time
	var synced []Topic
	delay := s.CheckInterval()
	return func(ctx context.Context) error {
		if topics := s.deps.Topics(); !slices.Equal(topics, synced) {
			synced = topics
			delay = s.CheckInterval()
		} else if time.Now().Before(due) {
			return nil
		}
		if ready, err := s.Sync(ctx); ready && err == nil {
			delay = s.cfg.Interval
		}
		due = time.Now().Add(delay)
		delay = min(2*delay, s.cfg.Interval)
		return ctx.Err()
	}
}
