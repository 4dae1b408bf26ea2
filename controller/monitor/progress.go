package monitor

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// ProgressConfig configures a Progress.
type ProgressConfig struct {
	LagInterval time.Duration // controller.lag_interval
	Group       string        // route.progress_group; empty if the progress is not committed
}

// ProgressDeps are the dependencies of a Progress. Source and Store are nil if they are not configured.
type ProgressDeps struct {
	Log     hclog.Logger
	Events  *events.Log
	Route   route.Route
	Term    controller.CurrentTerm
	Leader  *LeaderWatch
	Workers *reports.Poller
	Source  *clients.Set
	Store   controller.Checkpoints
}

// Progress supplies package lag with the acknowledged offsets of a route. It is safe for concurrent use.
type Progress struct {
	cfg      ProgressConfig
	deps     ProgressDeps
	recovery lag.Monitor
}

// NewProgress returns a Progress. It does no I/O.
func NewProgress(cfg ProgressConfig, deps ProgressDeps) *Progress {
	return &Progress{cfg: cfg, deps: deps}
}

// run measures the recovery points and commits to the progress group, until ctx ends.
func (r *Progress) run(ctx context.Context) {
	if r.deps.Source == nil {
		return
	}
	// The interval follows the lag interval, except that uReplicator's default of five minutes would be too long.
	interval := min(cmp.Or(r.cfg.LagInterval, lag.MaxInterval), lag.MaxInterval)

	var measuring sync.WaitGroup
	defer measuring.Wait()
	measuring.Go(func() { r.recovery.Run(ctx, interval, r, lag.NewSource(r.deps.Source.Control), r.deps.Log) })
	measuring.Go(func() { backoff.Every(ctx, interval, func() { r.listTopics(ctx, interval) }) })

	if r.cfg.Group != "" {
		publisher := lag.NewPublisher(r.cfg.Group, r.deps.Source.Groups, r.deps.Events)
		backoff.Every(ctx, interval, func() {
			if state, ok := r.groupState(ctx); ok {
				publisher.Publish(ctx, state)
			}
		})
	}
}

// listTopics advances the times of controller.Listing. Topic discovery does that too, but it is less frequent, and may be
// disabled.
func (r *Progress) listTopics(ctx context.Context, interval time.Duration) {
	term, err := r.deps.Term()
	if err != nil || time.Since(term.Selection.Listing().At) < interval/2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lag.MaxInterval)
	defer cancel()
	if err := term.Selection.List(ctx); err != nil { // the status already reports an unreachable source
		r.deps.Log.Debug("failed to list the topics of the source; retrying", "error", err)
	}
}

// setRecoveryPoint sets RecoveryPointSeconds and CompleteUntil of a partition. A recreated topic also ends the proof that no
// topic was left out: the route's recovery point omits a deleted topic, and the list of topics has only names.
func (r *Progress) setRecoveryPoint(p *status.Expected, progress lag.Progress, listed *status.Listed) {
	point := r.recovery.RecoveryPoint(progress)
	if point.Recreated {
		listed.Topics = time.Time{}
	}
	p.CompleteUntil = point.CompleteUntil
	p.RecoveryPointSeconds = -1
	if point.Age != lag.Unknown {
		p.RecoveryPointSeconds = point.Age.Round(time.Millisecond).Seconds()
	}
}

// PartitionCount implements lag.Route.
func (r *Progress) PartitionCount() int {
	term, err := r.deps.Term()
	if err != nil {
		return len(r.ownProgress())
	}
	return term.State().PartitionCount()
}

// Progress implements lag.Route.
func (r *Progress) Progress(ctx context.Context) []lag.Progress {
	term, err := r.deps.Term()
	if err != nil {
		return r.ownProgress()
	}
	return r.progressOf(ctx, term)
}

// ownProgress returns the progress of the partitions in this process while the route has no leader to measure them.
func (r *Progress) ownProgress() (all []lag.Progress) {
	id, hasWorker := r.deps.Workers.LocalID()
	if !hasWorker || r.deps.Leader.latest.Load().found {
		return nil
	}

	known := r.deps.Workers.Current()
	now := time.Now()
	for _, own := range known.ByWorker[id].Partitions {
		all = append(all, known.Progress(own.Source(), id, own, now))
	}
	return all
}

// progressOf returns the progress of all partitions. It reads only the checkpoints of partitions that no worker reports.
func (r *Progress) progressOf(ctx context.Context, term *controller.Term) []lag.Progress {
	s := term.State()
	known := r.deps.Workers.Current()
	now := time.Now()
	parts := s.Partitions()

	all := make([]lag.Progress, len(parts))
	unreported := map[route.Partition]*lag.Progress{}
	cursor := known.Cursor()
	for i, p := range parts {
		owner := s.Topics[p.Topic].Owner(p.Partition)
		all[i] = known.Progress(p, owner, cursor.Find(owner, p), now)
		if all[i].Acked < 0 {
			unreported[p] = &all[i]
		}
	}
	if len(unreported) == 0 || r.deps.Store == nil {
		return all
	}

	ctx, cancel := context.WithTimeout(ctx, lag.MaxInterval)
	defer cancel()
	stored, err := r.deps.Store.Load(ctx, slices.Collect(maps.Keys(unreported)))
	if err != nil { // the lag measurement reports this failure
		r.deps.Log.Debug("failed to read checkpoints; retrying", "error", err)
	}
	for p, progress := range unreported {
		if checkpoint, ok := stored[p]; ok {
			progress.Acked = checkpoint.SourceOffset
			progress.TopicID = checkpoint.SourceTopicID
		}
		progress.NeverStarted = progress.Acked < 0 && err == nil
	}
	return all
}

// groupState returns the state for the progress group. It returns false if this controller is not the leader,
// and while the route is starting.
// Before the first topic discovery, the offsets of all topics would be deleted as no longer mirrored.
func (r *Progress) groupState(ctx context.Context) (lag.GroupState, bool) {
	term, err := r.deps.Term()
	if err != nil || !term.Selection.Discovered() {
		return lag.GroupState{}, false
	}
	stored, err := r.deps.Store.Route(ctx)
	if err != nil || stored.TargetCluster == "" {
		r.deps.Log.Debug("the target's cluster ID is not known yet; the progress is not committed", "error", err)
		return lag.GroupState{}, false
	}

	state := lag.GroupState{
		Tag:     lag.Tag(r.deps.Route, stored.TargetCluster),
		Offsets: map[route.Partition]route.Offset{},
	}
	for _, p := range r.progressOf(ctx, term) {
		state.Offsets[p.Partition] = p.Acked
	}
	return state, true
}
