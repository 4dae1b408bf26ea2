package observe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/keys"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Mirror reports on the workers of a direction. Its methods fail with route.ErrNotLeader after the term of leadership.
type Mirror interface {
	// Discover adds the topics and partitions that the source has gained. The verdict also reports a failure.
	Discover(ctx context.Context) error
	// Topics returns the mirrored topics, without the copy-only topics. While the source is down, that includes the topics
	// that only have checkpoints.
	Topics(ctx context.Context) (map[string]Topic, error)
	// Status queries the workers, and returns the verdict.
	Status(ctx context.Context) (*status.Status, error)
	// LastStatus returns the verdict for the latest reports of the workers. It does no I/O.
	LastStatus() *status.Status
	// CommitCheckpoints makes the workers store their checkpoints now.
	CommitCheckpoints(ctx context.Context)
}

// Store is the part of the route's checkpoint store that an Observer reads.
type Store interface {
	boundary.CheckpointStore
	Route(ctx context.Context) (offsets.Route, error)
}

// GapTable holds the known gaps of a direction. *gaps.Table implements it and documents the methods.
type GapTable interface {
	Read(ctx context.Context) error
	Known() map[string][]offsets.Gap
}

// Deps are the dependencies of an Observer.
type Deps struct {
	Log            hclog.Logger
	Mirror         Mirror
	Store          Store
	Keys           *keys.Job
	Source, Target *boundary.Cluster
	AddsPartitions bool // see Observation
	Promotions     func() *topicstate.Table
	Gaps           GapTable
	// IntendedReplicas returns Observation.IntendedReplicas for some source topics. It may be nil.
	IntendedReplicas func(ctx context.Context, topics []string) (map[string]int, error)
	// Search returns Observation.Search. It does no I/O.
	Search func(*Observation) Search
	// SearchRevision returns a number that grows whenever Search may have another result for the same observation.
	SearchRevision func() uint64
	// CompareStarts updates the known gaps from the log start offsets of an observation that began at the given time. It
	// returns Observation.StartsNotCompared.
	CompareStarts func(context.Context, *Observation, time.Time) map[route.Partition]error
}

// Observer observes one direction of a route. It is safe for concurrent use.
type Observer struct {
	timeout time.Duration
	deps    Deps

	listing  backoff.Mutex // keeps an older list from replacing a newer one
	mirrored atomic.Pointer[map[string]Topic]
	updated  atomic.Pointer[update]
}

// update is the latest call of Observer.Updated.
type update struct {
	original, result *Observation
	searchRevision   uint64
}

// New returns an Observer. A cluster that does not respond within the timeout counts as unreachable.
func New(timeout time.Duration, deps Deps) *Observer { return &Observer{timeout: timeout, deps: deps} }

// Discover looks for new topics on the source. Most callers ignore the error, because their checks report an
// unreachable source.
func (o *Observer) Discover(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	return o.deps.Mirror.Discover(ctx)
}

// Topics lists the mirrored topics, and keeps the result for LastTopics. The caller must not change the result.
func (o *Observer) Topics(ctx context.Context) (map[string]Topic, error) {
	if err := o.listing.Lock(ctx); err != nil {
		return nil, err
	}
	defer o.listing.Unlock()
	before := o.deps.Promotions() // a rebuild can stop or resume a topic during the listing
	mirrored, err := o.deps.Mirror.Topics(ctx)
	if err != nil {
		return nil, err
	}

	// Until the source has responded, the listing has each topic with checkpoints.
	maps.DeleteFunc(mirrored, func(name string, _ Topic) bool {
		return o.deps.Promotions().Records[name].Phase == topicstate.Deleted
	})
	for _, state := range []*topicstate.Table{before, o.deps.Promotions()} {
		for name, rebuild := range state.Rebuilds {
			if state.StoppedByRebuild(name) {
				mirrored[name] = cmp.Or(mirrored[name], Topic{Target: rebuild.Target, Partitions: int32(len(rebuild.Ends))})
			}
		}
	}
	o.mirrored.Store(&mirrored)
	return mirrored, nil
}

// LastTopics returns the latest result of Topics, and whether there is one. It does no I/O.
func (o *Observer) LastTopics() (map[string]Topic, bool) {
	if mirrored := o.mirrored.Load(); mirrored != nil {
		return *mirrored, true
	}
	return nil, false
}

// Workers queries only the workers.
func (o *Observer) Workers(ctx context.Context) (*status.Status, error) {
	return o.deps.Mirror.Status(ctx)
}

// Clusters decides whether an observation reads the source, and for how long. It returns the context for all requests to
// the source. The observation calls it just before the first such request, and calls done after the last one.
type Clusters func(context.Context) (source context.Context, done context.CancelFunc)

// BothClusters is the Clusters that adds no limit.
func BothClusters(ctx context.Context) (context.Context, context.CancelFunc) { return ctx, func() {} }

// TargetOnly is the Clusters whose context has ended with ErrNotRead.
func TargetOnly(ctx context.Context) (context.Context, context.CancelFunc) {
	source, cancel := context.WithCancelCause(ctx)
	cancel(ErrNotRead)
	return source, func() {}
}

// ErrNotRead is the error of the source in an observation with TargetOnly.
var ErrNotRead = errors.New("the cluster has not responded in time, and is no longer read")

// All reads the workers, the checkpoints and the clusters, in that order. A checkpoint beyond a log end offset is
// therefore never the result of a race.
func (o *Observer) All(ctx context.Context, topics map[string]Topic, clusters Clusters) (*Observation, error) {
	start := time.Now()
	verdict, err := o.Workers(ctx)
	if err != nil {
		return nil, err
	}
	topics = maps.Clone(topics)
	for name, topic := range topics { // a topic may have grown since the plan started
		topics[name] = Topic{Target: topic.Target, Partitions: max(topic.Partitions, int32(len(verdict.Of(name))))}
	}

	observed, err := o.Logs(ctx, topics, clusters)
	if err != nil {
		return nil, err
	}
	return observed.WithStatus(verdict, start), nil
}

// Background is like All, but it uses the latest reports of the workers, and does not wait for a source that is known to
// be unreachable. Without topics it reads nothing. It reads no record, and takes Fillers from previous, which may be nil.
func (o *Observer) Background(ctx context.Context, topics map[string]Topic, previous *Observation) (*Observation, error) {
	start := time.Now()
	verdict := o.deps.Mirror.LastStatus()
	if len(topics) == 0 {
		nothing := &Observation{Target: &logscan.Snapshot{}, Promotions: o.deps.Promotions()}
		return nothing.WithoutSource().WithStatus(verdict, start), nil
	}

	clusters := BothClusters
	if verdict.Route.CutOffFrom() == "source" {
		clusters = TargetOnly
	}
	observed, err := o.Logs(ctx, topics, clusters)
	if err == nil && differsPastCheckpoint(observed, verdict) {
		o.commitCheckpoints(ctx)
		observed, err = o.Logs(ctx, topics, clusters)
	}
	if err != nil {
		return nil, err
	}
	if previous != nil {
		observed.Fillers = previous.Fillers
	}
	return observed.WithStatus(verdict, start), nil
}

// commitCheckpoints makes the workers store their checkpoints now. It ignores the workers that do not respond in time.
func (o *Observer) commitCheckpoints(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	o.deps.Mirror.CommitCheckpoints(ctx)
}

// differsPastCheckpoint reports whether the target has deleted copies that no stored offset map has yet, or has other
// records between them. No comparison would notice that before the next worker.commit_interval.
func differsPastCheckpoint(observed *Observation, verdict *status.Status) bool {
	return slices.ContainsFunc(observed.Partitions, func(p route.Partition) bool {
		checkpoint, started := observed.Started(p)
		reported := StatusOf(verdict, p)
		copied := reported.Acked - checkpoint.SourceOffset
		if !started || copied <= 0 {
			return false
		}

		stored := max(0, checkpoint.TargetOffset)
		deleted := observed.Target.Of(observed.TargetOf(p)).Start > stored
		// The lengths show surplus markers, but filtered, compacted or aborted source records can outnumber the records of
		// other producers. Only the worker knows how many records it has copied.
		hasOthers := reported.TargetEnd-stored > copied || reported.UnexpectedEnd > stored
		return deleted || hasOthers
	})
}

// Updated returns a copy of an observation that has the current state of this leader, and lacks the topics that are
// promoted now. While that state stays the same, it returns the same copy, so the caller can reuse its findings. It does
// no I/O.
func (o *Observer) Updated(observed *Observation) *Observation {
	state := o.deps.Promotions()
	gaps := o.deps.Gaps.Known()
	revision := o.deps.SearchRevision()
	last := o.updated.Load()
	sameSearch := last != nil && last.original == observed && last.searchRevision == revision &&
		last.result.Promotions == state && reflect.DeepEqual(last.result.Gaps, gaps)

	var next *Observation
	if sameSearch {
		next = new(*last.result)
	} else {
		promoted := map[string]bool{}
		for name := range state.Promoted {
			promoted[name] = true
		}
		next = observed.Without(promoted)
		next.Promotions = state
		next.Gaps = gaps
		next.Search = o.deps.Search(next)
	}

	o.assessKeys(next) // a verdict on keys also changes with time
	if sameSearch && sameKeys(next, last.result) {
		return last.result
	}
	o.updated.Store(&update{original: observed, result: next, searchRevision: revision})
	return next
}

// WithKnownGaps returns a copy of an observation that has the current gaps, and the verdicts on the keys that follow.
func (o *Observer) WithKnownGaps(ctx context.Context, observed *Observation) *Observation {
	next := observed.WithGaps(o.deps.Gaps.Known())
	next.Search = o.deps.Search(next)
	o.readKeys(ctx, ctx, next)
	return next
}

// WithLastStatus returns a copy of an observation that has the current verdict. It does no I/O.
func (o *Observer) WithLastStatus(observed *Observation) *Observation {
	return observed.WithStatus(o.deps.Mirror.LastStatus(), time.Now())
}

// Committed is like All, but first makes the workers store their checkpoints.
func (o *Observer) Committed(ctx context.Context, topics map[string]Topic, clusters Clusters) (*Observation, error) {
	o.deps.Mirror.CommitCheckpoints(ctx)
	return o.All(ctx, topics, clusters)
}

// Logs is like All, but does not query the workers.
func (o *Observer) Logs(ctx context.Context, topics map[string]Topic, clusters Clusters) (*Observation, error) {
	began := time.Now()
	observed := &Observation{
		Topics:     topics,
		Status:     &status.Status{},
		Source:     &logscan.Snapshot{Err: ErrNotRead},
		Filled:     o.deps.Target.Filled,
		Promotions: o.deps.Promotions(),

		AddsPartitions: o.deps.AddsPartitions,
	}
	names := observed.Names()
	for _, name := range names {
		for n := range topics[name].Partitions {
			observed.Partitions = append(observed.Partitions, route.Partition{Topic: name, Partition: n})
		}
	}

	checkpoints, unreadable := boundary.ViewEach(ctx, o.deps.Store, observed.Partitions)
	for _, err := range unreadable {
		// A corrupt checkpoint must not prevent the failover of the other partitions.
		if !errors.Is(err, offsets.ErrCorrupt) {
			return nil, fmt.Errorf("read the checkpoints: %w", err)
		}
	}
	// A worker stores a gap before the checkpoint that passes it. With older gaps, a record that was skipped during the
	// drain would count as copied, and the opposite direction would not inherit its gap.
	if err := o.deps.Gaps.Read(ctx); err != nil {
		return nil, err
	}
	stored, err := o.deps.Store.Route(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the route's state: %w", err)
	}
	observed.Checkpoints = checkpoints
	observed.Gaps = o.deps.Gaps.Known()
	observed.Route = stored

	source, done := clusters(ctx)
	defer done()
	var reading sync.WaitGroup
	if source.Err() == nil {
		reading.Go(func() { observed.Source = o.Source(source, names...) })
	}
	observed.Target = o.Target(ctx, TargetsOf(topics)...)
	reading.Wait()

	if id := observed.Source.ClusterID; coordination.IsReplaced(stored.SourceCluster, id) {
		observed.Replacement = observed.Source
		observed.Source = &logscan.Snapshot{
			Err: fmt.Errorf("its cluster ID is %s, but the route has copied from cluster %s", id, stored.SourceCluster),
		}
	}

	if observed.Source.Err == nil && observed.Target.Err == nil {
		limited, cancel := context.WithTimeout(source, o.timeout)
		defer cancel()
		observed.StartsNotCompared = o.deps.CompareStarts(limited, observed, began)
		observed.Gaps = o.deps.Gaps.Known()
	}
	if err := o.readIntendedReplicas(ctx, observed); err != nil {
		return nil, fmt.Errorf("read the intended replication factors: %w", err)
	}
	observed.Search = o.deps.Search(observed)
	o.readKeys(ctx, source, observed)
	return observed, ctx.Err()
}

// readIntendedReplicas sets Observation.IntendedReplicas. Normally no copy has fewer replicas, and it reads nothing.
func (o *Observer) readIntendedReplicas(ctx context.Context, observed *Observation) (err error) {
	var smaller []string
	for name, topic := range observed.Topics {
		source := observed.Source.Topics[name]
		copied := observed.Target.Topics[topic.Target]
		if len(source.Partitions) > 0 && len(copied.Partitions) > 0 && copied.ReplicationFactor() < source.ReplicationFactor() {
			smaller = append(smaller, name)
		}
	}
	if len(smaller) > 0 && o.deps.IntendedReplicas != nil {
		observed.IntendedReplicas, err = o.deps.IntendedReplicas(ctx, smaller)
	}
	return err
}

// Source reads only the offsets of source topics.
func (o *Observer) Source(ctx context.Context, topics ...string) *logscan.Snapshot {
	return logscan.Describe(ctx, o.deps.Source.Client, topics, o.timeout)
}

// Target reads only the offsets of target topics.
func (o *Observer) Target(ctx context.Context, topics ...string) *logscan.Snapshot {
	return logscan.Describe(ctx, o.deps.Target.Client, topics, o.timeout)
}

// WithFillers returns a copy of an observation that has Fillers.
func (o *Observer) WithFillers(ctx context.Context, observed *Observation) *Observation {
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	var parts []boundary.CutPartition
	for _, p := range observed.Partitions {
		parts = append(parts, observed.Cut(p))
	}
	next := *observed
	next.Fillers = boundary.FindFillers(ctx, o.deps.Target, observed.Target, parts)
	return &next
}

// RecordEnds reads where the mirrored records end if markers fill the holes of the source. The checkpoints do not show
// that, because they count filled offsets as records. The result omits the partitions that cannot be read.
func (o *Observer) RecordEnds(ctx context.Context, observed *Observation) map[route.Partition]boundary.Ending {
	if !observed.Filled || len(observed.Partitions) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	var parts []boundary.CutPartition
	for _, p := range observed.Partitions {
		if _, started := observed.Started(p); started {
			parts = append(parts, observed.Cut(p))
		}
	}
	ends, _ := boundary.FindEndings(ctx, o.deps.Target, parts)
	return ends
}
