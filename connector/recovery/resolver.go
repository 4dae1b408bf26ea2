package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// Config is the part of a route's configuration that decides where partitions resume.
type Config struct {
	Route         string // the name of the route, for the commands that errors suggest
	Worker        string
	SourceCluster string // the cluster name, for the headers of dead letters
	// StartAt is the start position, as a ListOffsets timestamp. It applies to the partitions that exist when the route
	// first runs.
	StartAt int64
	// StartAtTarget lets a partition without a checkpoint resume after the last record of its target partition.
	StartAtTarget bool
	// StartGroup is the source group at whose committed offsets new partitions start, or "". StartAt must be wire.AtStart.
	StartGroup string
	// PreserveOffsets pads an unused target partition up to the source offset at which copying starts.
	PreserveOffsets bool
	ReadCommitted   bool
	AtLeastOnce     bool // partitions are written without a producer ID
	DropLoops       bool // the route drops the source records that came from its target
	On              mirror.Policies
	DeadLetter      string // the pattern for deadletter.Topic
	// SearchValidity is the minimum time for which the result of a log search is reused. SearchRetry is the time after
	// which a failed search is repeated.
	SearchValidity, SearchRetry time.Duration
}

// Deps are the dependencies of a Resolver.
type Deps struct {
	Log            hclog.Logger
	Events         *events.Log
	Store          offsets.Store
	Source, Target *wire.Client
	SourceGroups   GroupReader
	Topics         *topics.Manager // writes dead letters
	Padder         Padder
	// LineageProducers returns the producer IDs in the route's lineage record for a source topic, without I/O.
	// known is false until the lineage record has been read.
	LineageProducers func(topic string) (ids []int64, known bool)
	// DiscardSource discards a source partition's spill files. It also clears the data that detects a recreated source
	// topic.
	DiscardSource func(p route.Partition, reason string) error
	// Wake requests another call of Resolve, because a background log search or read has finished. It must not block.
	Wake func()
}

// Partition is a partition that is waiting to start. Pass the same value to each Resolve until the partition runs.
type Partition struct {
	Source route.Partition
	// Removed is closed when the partition is removed from this worker. That cancels the partition's background log
	// searches.
	Removed <-chan struct{}
	// Restart is the reason why the partition had to be restarted in a new producer epoch. It is nil if no new
	// epoch is needed.
	Restart *mirror.EpochBump
	// HasRun is set if the partition has run on this worker, so that it must have a checkpoint.
	HasRun bool
	// Reset is the pending reset, which may be set or withdrawn at any time. Resolve clears it when it has finished.
	Reset atomic.Pointer[ResetRequest]
	// NotPadded is the reason why the padding of the target partition ended early, or "". Resolve sets it.
	NotPadded string

	searches    [searchKinds]*search
	leaderEpoch *leaderEpochState // nil until the checkpoint needs a leader epoch
}

// restart returns Restart, or the zero value.
func (p *Partition) restart() mirror.EpochBump {
	if p.Restart == nil {
		return mirror.EpochBump{}
	}
	return *p.Restart
}

// Result is the outcome of Resolve.
type Result struct {
	// Checkpoints has the checkpoints of the partitions that can start.
	Checkpoints map[route.Partition]offsets.Checkpoint
	// Failures has the partitions that cannot start, with their errors. A *status.HaltError means that an operator must
	// act.
	Failures []Failure
	// ProducerIDs are the producer IDs of the checkpoints, before and after Resolve.
	ProducerIDs []int64
	// NewProducerID is set if a new producer ID was allocated and must still be added to the topic's lineage record.
	NewProducerID bool
}

// Failure is the reason why some partitions cannot start.
type Failure struct {
	Partitions []route.Partition
	Err        error
}

// Resolver decides where the partitions of one route resume on one worker. Different topics may be resolved concurrently.
type Resolver struct {
	cfg         Config
	deps        Deps
	searchSlots chan struct{} // a semaphore that limits the number of concurrent log searches
	searching   sync.WaitGroup

	leaderEpochs *leaderEpochReader
	startGroup   groupCache

	mu        sync.Mutex // guards the maps
	replaced  map[route.TopicID]bool
	histories map[route.Partition]*history
}

// history records the side effects of a partition's earlier start attempts, which failed before storing a checkpoint.
// The next attempt must not repeat them. Only the goroutine that resolves the partition's topic uses it.
type history struct {
	eventKey   string // identifies the events that were emitted last, so that they are not repeated
	deadLetter string // identifies the last record that was written to the dead-letter topic
}

// New returns a Resolver. It does no I/O.
func New(cfg Config, deps Deps) *Resolver {
	return &Resolver{
		cfg:         cfg,
		deps:        deps,
		searchSlots: make(chan struct{}, concurrentSearches),
		replaced:    map[route.TopicID]bool{},
		histories:   map[route.Partition]*history{},

		leaderEpochs: &leaderEpochReader{source: deps.Source, wake: deps.Wake, slots: map[int32]chan struct{}{}},
	}
}

// Wait waits for the background log searches and leader epoch reads to exit. They are canceled when the context that was
// passed to Resolve ends.
func (r *Resolver) Wait() {
	r.searching.Wait()
	r.leaderEpochs.running.Wait()
}

// Replaced reports whether a topic ID belongs to a topic that has since been recreated. A topic never gets an old ID
// back, so a broker that returns such an ID has stale metadata.
func (r *Resolver) Replaced(id route.TopicID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.replaced[id]
}

// attempt holds the state of one call of Resolve.
type attempt struct {
	*Resolver

	pair   *topics.Pair
	parts  []*Partition // the partitions that have not failed
	stored map[route.Partition]offsets.Checkpoint
	// missing maps each partition with a lost checkpoint to the evidence for the loss. They start only after a reset,
	// or with StartAtTarget. A partition for which route.start gives no offset has a *status.HaltError instead.
	missing map[route.Partition]error
	// fullCopies holds the seeds with which a cutover asks for a copy from the log start offset. Such a partition is new.
	fullCopies map[route.Partition]*offsets.Checkpoint
	result     Result

	topicProducerID  *int64                           // see firstProducerID
	fillerProducerID *int64                           // see withPadding
	sourceEnds       map[route.Partition]route.Offset // see mayHaveManyHoles
	producers        func() (knownProducers, error)   // loads the route's producer IDs on the first call
	searchDeadline   time.Time                        // when Resolve stops waiting for log searches; zero before the first wait

	earlier func() (logscan.EarlierRecords, error) // calls loadEarlierRecords once
}

// Resolve returns the checkpoints from which partitions of one topic start. The failure of one partition does not
// delay the others. The error applies to all partitions that are not in Result.Failures.
func (r *Resolver) Resolve(ctx context.Context, pair *topics.Pair, parts []*Partition) (Result, error) {
	a := &attempt{Resolver: r, pair: pair, parts: slices.Clone(parts), missing: map[route.Partition]error{}}
	a.producers = sync.OnceValues(func() (knownProducers, error) { return a.loadProducers(ctx) })
	a.earlier = sync.OnceValues(func() (logscan.EarlierRecords, error) { return a.loadEarlierRecords(ctx) })
	err := a.resolve(ctx)
	return a.result, err
}

func (a *attempt) resolve(ctx context.Context) error {
	a.excludeFailed(func(p *Partition) error {
		if _, err := topics.Leader(a.pair.Source, p.Source); status.IsHalt(err) { // the source has no such partition
			return fmt.Errorf("source: %w; if the topic was recreated with fewer partitions, add the missing ones, or run %s",
				err, route.CommandLine(a.cfg.Route, "topics rebuild "+p.Source.Topic))
		}
		return nil
	})
	if err := a.load(ctx); err != nil {
		return err
	}

	a.excludeFailed(a.checkSeal)
	if err := a.confirmTopicIDs(ctx); err != nil {
		return err
	}
	var storeFailure *offsets.StorageError
	if err := a.storeFirstCheckpoints(ctx); errors.As(err, &storeFailure) {
		return err
	} else if failed := a.newPartitions(); err != nil && len(failed) > 0 { // they start together, so they fail together
		a.result.Failures = append(a.result.Failures, Failure{sourcesOf(failed), err})
		a.parts = slices.DeleteFunc(a.parts, a.isNew)
	}
	for _, p := range a.parts { // start all log searches before waiting for any of them
		if a.cfg.StartAtTarget && a.missing[p.Source] != nil {
			a.startResumeSearch(ctx, p, -1)
		}
	}

	a.result.Checkpoints = map[route.Partition]offsets.Checkpoint{}
	a.excludeFailed(func(p *Partition) error {
		d := a.newDecision(p, a.stored[p.Source])
		err := d.start(ctx)
		if err == nil {
			a.result.Checkpoints[p.Source] = d.next
			if d.next.HasProducerID() {
				a.result.ProducerIDs = append(a.result.ProducerIDs, d.next.ProducerID)
			}
		} else if storeFailure == nil {
			errors.As(err, &storeFailure)
		}
		return err
	})
	if storeFailure != nil {
		return storeFailure
	}
	a.addLeaderEpochs(ctx)

	for _, at := range a.stored {
		if at.ProducerID >= 0 {
			a.result.ProducerIDs = append(a.result.ProducerIDs, at.ProducerID)
			a.result.NewProducerID = a.result.NewProducerID || at.IsSeed() // the leader allocated it
		}
	}
	return nil
}

// CheckSeals does only the check of Resolve for sealed checkpoints. It returns the errors of the sealed partitions.
func (r *Resolver) CheckSeals(ctx context.Context, parts []*Partition) (map[route.Partition]error, error) {
	stored, _, err := r.loadReadable(ctx, sourcesOf(parts)) // Resolve reports the unreadable checkpoints
	if err != nil {
		return nil, err
	}

	a := &attempt{Resolver: r, stored: stored}
	sealed := map[route.Partition]error{}
	for _, p := range parts {
		if reason := a.checkSeal(p); reason != nil {
			sealed[p.Source] = reason
		}
	}
	return sealed, nil
}

// checkSeal returns offsets.ErrSealed for a partition of a promoted topic. It also rejects a pending reset, which would
// otherwise be applied when the promotion ends.
func (a *attempt) checkSeal(p *Partition) error {
	if !a.stored[p.Source].Sealed {
		return nil
	}
	a.deps.Padder.Stop(p.Source)
	sealed := fmt.Errorf("%w; %s or %s ends the promotion", offsets.ErrSealed,
		route.CommandLine(a.cfg.Route, "cutovers undo"), route.CommandLine(a.cfg.Route, "failback"))
	if request := p.Reset.Swap(nil); request != nil {
		request.Result <- sealed
	}
	return sealed
}

// excludeFailed calls try for each partition. If try returns an error, the partition is removed from a.parts and
// recorded as failed.
func (a *attempt) excludeFailed(try func(*Partition) error) {
	a.parts = slices.DeleteFunc(a.parts, func(p *Partition) bool {
		err := try(p)
		if err != nil {
			a.result.Failures = append(a.result.Failures, Failure{[]route.Partition{p.Source}, err})
		}
		return err != nil
	})
}

// exclude removes one partition from a.parts, and records it as failed.
func (a *attempt) exclude(source route.Partition, err error) {
	a.result.Failures = append(a.result.Failures, Failure{[]route.Partition{source}, err})
	a.parts = slices.DeleteFunc(a.parts, func(p *Partition) bool { return p.Source == source })
}

func sourcesOf(parts []*Partition) []route.Partition {
	sources := make([]route.Partition, len(parts))
	for i, p := range parts {
		sources[i] = p.Source
	}
	return sources
}

// loadReadable returns the checkpoints of some partitions, and the errors of the checkpoints that cannot be read.
//
// The error of a Load for many partitions does not say which checkpoint is unreadable. Unless the whole store has failed,
// the checkpoints are therefore loaded again one at a time.
func (r *Resolver) loadReadable(
	ctx context.Context, parts []route.Partition,
) (stored map[route.Partition]offsets.Checkpoint, unreadable map[route.Partition]error, err error) {
	storeFailed := func(err error) bool {
		_, failed := errors.AsType[*offsets.StorageError](err)
		return failed || errors.Is(err, offsets.ErrUnavailable) || ctx.Err() != nil
	}
	stored, err = r.deps.Store.Load(ctx, parts)
	if err == nil {
		return stored, nil, nil
	}
	if storeFailed(err) {
		return nil, nil, offsets.WrapError("load checkpoints", err)
	}

	stored = map[route.Partition]offsets.Checkpoint{}
	unreadable = map[route.Partition]error{}
	for _, p := range parts {
		switch one, err := r.deps.Store.Load(ctx, []route.Partition{p}); {
		case err == nil:
			maps.Copy(stored, one)
		case storeFailed(err):
			return nil, nil, offsets.WrapError("load checkpoint", err)
		default:
			unreadable[p] = err
		}
	}
	return stored, unreadable, nil
}

// load sets a.stored. An unreadable checkpoint halts only its own partition.
//
// A partition that has run on this worker must have a checkpoint. If the store returns none, the checkpoint was deleted,
// and the partition must not start as a new one.
func (a *attempt) load(ctx context.Context) error {
	stored, unreadable, err := a.loadReadable(ctx, sourcesOf(a.parts))
	if err != nil {
		return err
	}
	a.stored = stored
	a.excludeFailed(func(p *Partition) error {
		switch err := unreadable[p.Source]; {
		case errors.Is(err, offsets.ErrMissing):
			a.markMissing(p.Source, err)
		case err != nil:
			return offsets.WrapError("load checkpoint", err)
		}
		return nil
	})

	a.fullCopies = map[route.Partition]*offsets.Checkpoint{}
	for _, p := range a.parts {
		if c := a.stored[p.Source]; c.IsSeed() && c.SourceOffset < 0 && !c.Sealed {
			a.fullCopies[p.Source] = &c
			delete(a.stored, p.Source)
		} else if p.HasRun && a.isNew(p) {
			a.markMissing(p.Source, fmt.Errorf("load checkpoint of %s: %w", p.Source, offsets.ErrMissing))
		}
	}
	return nil
}

// confirmTopicIDs requests the metadata again if a checkpoint has another topic ID than a.pair, and returns a retriable
// error if a.pair is out of date. The pair was read before the checkpoints, and the store may have been unreachable for
// a long time in between. If another owner has already moved on to a recreated topic, the old ID would look like one
// more recreation. The checkpoint would go back to the old topic, and the new topic would then be copied twice.
func (a *attempt) confirmTopicIDs(ctx context.Context) error {
	var sourceDiffers, targetDiffers bool
	for _, at := range a.stored {
		sourceDiffers = sourceDiffers || at.SourceTopicID.Differs(a.pair.Source.ID)
		targetDiffers = targetDiffers || at.TargetTopicID.Differs(a.pair.Target.ID)
	}

	confirm := func(side string, client *wire.Client, topic string, id route.TopicID) error {
		metadata, err := client.Metadata(ctx, topic)
		if err != nil {
			return fmt.Errorf("%s: %w", side, err)
		}
		if metadata.Topics[topic].ID != id {
			return fmt.Errorf("%s: topic %s was deleted or recreated while its partitions were starting", side, topic)
		}
		return nil
	}
	if sourceDiffers {
		if err := confirm("source", a.deps.Source, a.pair.Mapping.Source, a.pair.Source.ID); err != nil {
			return err
		}
	}
	if targetDiffers {
		return confirm("target", a.deps.Target, a.pair.Mapping.Target, a.pair.Target.ID)
	}
	return nil
}

// CheckClusters returns a *status.HaltError if the checkpoints belong to other clusters. That happens when a bootstrap
// address is changed to another cluster, where the stored offsets are meaningless. CheckClusters also stores any
// cluster ID that is not stored yet, and returns the route. An empty cluster ID means unknown.
func (r *Resolver) CheckClusters(ctx context.Context, source, target string) (offsets.Route, error) {
	stored, err := r.deps.Store.Route(ctx)
	if err != nil {
		return stored, offsets.WrapError("load route", err)
	}
	next := stored
	next.SourceCluster = cmp.Or(source, stored.SourceCluster)
	next.TargetCluster = cmp.Or(target, stored.TargetCluster)
	const mismatch = "%s: the checkpoints belong to cluster %s, but the brokers belong to cluster %s; check the bootstrap servers"
	switch {
	case stored.SourceCluster != "" && stored.SourceCluster != next.SourceCluster:
		return stored, status.CheckpointUnusable.Haltf(mismatch, "source", stored.SourceCluster, source)
	case stored.TargetCluster != "" && stored.TargetCluster != next.TargetCluster:
		return stored, status.CheckpointUnusable.Haltf(mismatch, "target", stored.TargetCluster, target)
	case stored.SourceCluster == next.SourceCluster && stored.TargetCluster == next.TargetCluster:
		return stored, nil
	}
	if err := r.deps.Store.SaveRoute(ctx, next); err != nil && !errors.Is(err, offsets.ErrConflict) {
		return stored, fmt.Errorf("store cluster IDs: %w", err)
	}
	return next, nil
}
