package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/cutover/standby"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// direction is all that a cutover can do with the opposite direction. An undo applies the same operations to its own
// direction. The arguments have the names of that direction's source topics.
//
// One process normally leads both directions of a route (docs/adr/037-state-on-the-target.md), so a failback calls
// these methods directly. A failover and a promote without --reverse never need the opposite direction, whose state is
// on their source.
type direction interface {
	snapshot() *snapshot
	gatewaySide() *gateways.Direction
	// Only the forward direction's results of these three methods may be used.
	newTopics() *newTopics
	listing() *listing
	promoteLock() *backoff.Mutex // keeps promotes from starting in both directions at once
	// store stores those of the states that are newer than the direction's copy.
	store(ctx context.Context, next map[string]topicstate.Transition) error
	// listTopics updates snapshot.mirrored.
	listTopics(ctx context.Context) error

	// requestedTopics holds the manually added topics that a request has allowed the direction to copy; see checkRequested.
	requestedTopics() offsets.Table[bool]

	// A failback and an undo call these methods, in this order.
	stop(ctx context.Context, topics []string) error
	seed(ctx context.Context, seeds []offsets.Checkpoint, inherited map[string][]offsets.Gap, replaced replacedTargets) error
	storeCheckpoints(ctx context.Context, seeds []offsets.Checkpoint, replaced replacedTargets) error
	reclaim(ctx context.Context, topics []string, rebuilt map[string]*topicstate.Rebuild) ([]metasync.Change, error)
	resume(ctx context.Context, partitionCounts map[string]int32, rebuilt map[string]*topicstate.Rebuild) error
	followTopics(ctx context.Context, promoted bool) companion.Outcome
	refreshVerdict(ctx context.Context, resumed map[string]int32)
	importPlans(ctx context.Context, plans []*storedPlan) error

	// retire stops topics, ends their rebuilds, and accepts their gaps.
	retire(ctx context.Context, topics []string) error

	// Only a rebuild calls these.
	seal(ctx context.Context, topics []string, parts []route.Partition) error
	recordForeign(
		ctx context.Context, target *boundary.Cluster, listed *logscan.Snapshot, parts map[route.Partition]route.Partition,
	) (map[route.Partition]error, error)
	topicRecords() offsets.Table[topicconfig.Record]
	recordHandler(topic string) (handle func(*batch.Record) (batch.Verdict, error), fingerprint string)
	findCopies(
		ctx context.Context, target *boundary.Cluster, rebuild *check.Rebuild,
	) (map[route.Partition]copyscan.Mirrored, error)
}

// localDirection is a direction that this process leads.
type localDirection struct {
	readTimeout time.Duration
	poll        time.Duration
	route       route.Route
	state       Store
	source      *boundary.Cluster
	target      *boundary.Cluster
	selection   Selection
	assignment  Assignment
	groups      groupSync
	configs     ConfigSyncer
	inventory   Inventory
	companion   companion.Companion
	targetName  func(topic string) string

	observer  *observe.Observer
	comparer  *standby.Comparer
	records   *topicstate.Store
	gaps      *gaps.Table
	finder    *gaps.Finder
	mirror    observe.Mirror
	plans     *plan.Store[planData]
	admission *gateways.Direction
	created   *newTopics
	listed    *listing
	promoting backoff.Mutex
}

func (d *localDirection) snapshot() *snapshot {
	now := &snapshot{
		direction: d.route.Direction,
		excluded:  func(topic string) bool { return d.selection.Excluded(topic) },
		paused:    func() bool { return d.assignment.Paused() },
		permit:    func(topic, target string) error { return d.selection.Permit(topic, target) },

		targetName:        d.targetName,
		companionProblems: func() []status.Condition { return d.companion.Problems() },
	}
	// The plans must not change in between. A topic could otherwise appear as neither promoted nor part of a plan.
	for now.plans != d.plans.List() {
		now.plans = d.plans.List()
		now.Table = d.records.Table()
	}
	now.gaps = d.gaps.Known() // after the promotions, because a gap is stored before them
	now.mirrored, now.mirroredKnown = d.observer.LastTopics()
	now.copyOnly = d.selection.CopyOnly()
	return now
}

func (d *localDirection) gatewaySide() *gateways.Direction { return d.admission }

func (d *localDirection) newTopics() *newTopics { return d.created }

func (d *localDirection) listing() *listing { return d.listed }

func (d *localDirection) promoteLock() *backoff.Mutex { return &d.promoting }

func (d *localDirection) requestedTopics() offsets.Table[bool] {
	return offsets.Table[bool]{Store: d.state, Name: "requested-topics"}
}

func (d *localDirection) store(ctx context.Context, next map[string]topicstate.Transition) error {
	return d.records.Put(ctx, topicstate.Change{Transitions: next})
}

func (d *localDirection) listTopics(ctx context.Context) error {
	_, err := d.observer.Topics(ctx)
	return err
}

func (d *localDirection) stop(ctx context.Context, topics []string) error {
	return d.assignment.Stop(ctx, topics)
}

// seed replaces the checkpoints of stopped topics. inherited is nil unless the topics come from the opposite direction.
// It then replaces their gaps, and the caller must have verified both cluster IDs.
func (d *localDirection) seed(
	ctx context.Context, seeds []offsets.Checkpoint, inherited map[string][]offsets.Gap, replaced replacedTargets,
) error {
	if inherited != nil {
		// A cluster may have been replaced since this direction last ran.
		if err := d.assignment.Rebind(ctx); err != nil {
			return err
		}
		replace := func(topic string, _ []offsets.Gap) []offsets.Gap { return inherited[topic] }
		if err := d.gaps.Change(ctx, slices.Sorted(maps.Keys(inherited)), replace); err != nil {
			return err
		}
		d.source.SetLeaderEpochs(ctx, seeds)
	}

	topics := map[string]observe.Topic{}
	for i := range seeds {
		name := seeds[i].Partition.Topic
		topics[name] = observe.Topic{Target: d.targetName(name)}
		seeds[i].ProducerStart = offsets.NewProducerStart(seeds[i].TargetOffset)
	}
	listed := d.observer.Target(ctx, observe.TargetsOf(topics)...)
	if err := d.storeCheckpoints(ctx, seeds, replaced); err != nil {
		return err
	}

	return d.records.Put(ctx, topicstate.Change{Returned: returnedAt(seeds, topics, listed)})
}

// returnedAt describes the target topics at the seeds, by source topic. A target partition without a seed starts at its
// log end offset, because the cutover has reported its records.
func returnedAt(
	seeds []offsets.Checkpoint, topics map[string]observe.Topic, listed *logscan.Snapshot,
) map[string]*boundary.Returned {
	returned := map[string]*boundary.Returned{}
	for name, topic := range topics {
		starts := map[int32]route.Offset{}
		for _, p := range listed.Partitions(topic.Target) {
			starts[p.Partition] = max(0, listed.Of(p).End)
		}
		returned[name] = &boundary.Returned{Starts: starts, At: time.Now().UTC()}
	}

	for i := range seeds {
		seed := &seeds[i]
		p := seed.Partition
		topic := returned[p.Topic]
		topic.Starts[p.Partition] = seed.TargetOffset
		topic.TargetID = cmp.Or(topic.TargetID, seed.TargetTopicID)
	}
	return returned
}

// storeCheckpoints gives the seeds a new producer ID, because the target may still have the producer state or the fence
// from the last time that this direction mirrored the topics. A target topic that a rebuild has replaced has neither, so
// its seeds get the next producer epoch. replaced may be nil.
func (d *localDirection) storeCheckpoints(ctx context.Context, seeds []offsets.Checkpoint, replaced replacedTargets) error {
	id, _, err := d.target.Client.InitProducerID(ctx)
	if err != nil {
		return fmt.Errorf("allocate a producer ID on %s: %w", d.route.Target, err)
	}
	parts := make([]route.Partition, len(seeds))
	for i := range seeds {
		parts[i] = seeds[i].Partition
	}

	stored, unreadable := boundary.LoadEach(ctx, d.state, parts)
	requests := make([]offsets.BeginRequest, len(seeds))
	for i, p := range parts {
		err = unreadable[p]
		if err != nil && !errors.Is(err, offsets.ErrMissing) {
			return fmt.Errorf("read the checkpoint of %s: %w", p, err)
		}
		requests[i] = offsets.BeginRequest{Next: seeds[i], ReplacesMissing: err != nil}
		if seeds[i].SourceOffset >= 0 {
			requests[i].Next.ProducerID = id
		}
		if old, exists := stored[p]; exists {
			requests[i].Old = &old
			if _, rebuilt := replaced[p.Topic]; rebuilt {
				requests[i].Next = boundary.InNextEpoch(seeds[i], &old, replaced.covers(&old))
			}
		}
	}
	if err = d.state.BeginAll(ctx, requests); err != nil {
		return fmt.Errorf("store the checkpoints for mirroring to %s: %w", d.route.Target, err)
	}
	return nil
}

// reclaim prepares the target topics for mirrored records, and returns the changes that are blocked.
func (d *localDirection) reclaim(
	ctx context.Context, names []string, rebuilt map[string]*topicstate.Rebuild,
) ([]metasync.Change, error) {
	if d.configs == nil {
		return nil, nil
	}
	var topics []metasync.Topic
	for _, name := range names {
		if target := d.targetName(name); target != "" && d.selection.Permit(name, target) == nil {
			topics = append(topics, metasync.Topic{Source: name, Target: target, Rebuilt: rebuilt[name] != nil})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, d.readTimeout)
	defer cancel()
	return d.configs.Reclaim(ctx, topics)
}

// resume mirrors topics from the checkpoints that seed has stored. Their new state must be stored.
func (d *localDirection) resume(
	ctx context.Context, partitionCounts map[string]int32, rebuilt map[string]*topicstate.Rebuild,
) error {
	if err := d.assignment.Resume(ctx, partitionCounts); err != nil {
		return err
	}
	if err := d.records.Put(ctx, topicstate.Change{Rebuilds: rebuilt}); err != nil {
		return err
	}
	return d.listTopics(ctx)
}

// followTopics limits the wait for the companion, because the clients of gateways may be paused.
func (d *localDirection) followTopics(ctx context.Context, promoted bool) companion.Outcome {
	ctx, cancel := context.WithTimeout(ctx, d.readTimeout)
	defer cancel()
	return d.companion.Follow(ctx, promoted)
}

func (d *localDirection) retire(ctx context.Context, topics []string) error {
	if err := d.stop(ctx, topics); err != nil {
		return err
	}
	if err := d.endRebuilds(ctx, topics); err != nil {
		return err
	}
	if err := d.gaps.Accept(ctx, topics, func(*offsets.Gap) bool { return true }); err != nil {
		return err
	}
	return d.listTopics(ctx)
}

// endRebuilds removes the stored rebuilds of some topics. A topic with an interrupted rebuild counts as mirrored.
func (d *localDirection) endRebuilds(ctx context.Context, topics []string) error {
	return d.records.Update(ctx, func(now *topicstate.Table) (topicstate.Change, error) {
		ended := map[string]*topicstate.Rebuild{}
		for _, name := range topics {
			if now.RebuildOf(name) != nil {
				ended[name] = nil
			}
		}
		return topicstate.Change{Rebuilds: ended}, nil
	})
}

// refreshVerdict repeats the checks whose latest results lack the topics that have just been resumed. The verdict
// reports a failure of these checks. resumed holds the partition counts of those topics, and may be nil.
func (d *localDirection) refreshVerdict(ctx context.Context, resumed map[string]int32) {
	d.awaitStarted(ctx, resumed)

	ctx, cancel := context.WithTimeout(ctx, d.readTimeout)
	defer cancel()
	_ = d.mirror.Discover(ctx)
	if d.groups.enabled() {
		_, _ = d.groups.SyncNow(ctx, groupsync.Request{})
	}
	if d.inventory != nil {
		_ = d.inventory.Refresh(ctx)
	}
	d.comparer.Refresh(ctx)
	if len(d.companion.Problems()) == 0 { // otherwise the plan has already waited for it without success
		d.companion.CatchUp(ctx, nil, false)
	}
}

// awaitStarted waits at most Config.ReadTimeout until the workers have started some topics. `causeway status` would otherwise
// exit with 1 directly after a successful plan.
func (d *localDirection) awaitStarted(ctx context.Context, partitionCounts map[string]int32) {
	if len(partitionCounts) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, d.readTimeout)
	defer cancel()
	starting := func(p *status.Partition) bool { return partitionCounts[p.Topic] > 0 && p.State == status.StateStarting }
	for ctx.Err() == nil {
		began := time.Now()
		verdict, err := d.mirror.Status(ctx)
		if err != nil || !slices.ContainsFunc(verdict.Partitions, starting) {
			return
		}
		backoff.Sleep(ctx, max(d.poll, 4*time.Since(began))) // the verdict on many partitions must not slow their start
	}
}

func (d *localDirection) importPlans(ctx context.Context, plans []*storedPlan) error {
	return d.plans.Put(ctx, plans...)
}

// seal fails until the workers have stopped some topics, and then seals their checkpoints. A fence would be useless,
// because Kafka forgets it together with a deleted topic. The seal at least keeps a late worker from starting again.
func (d *localDirection) seal(ctx context.Context, topics []string, parts []route.Partition) error {
	if err := d.assignment.Rebind(ctx); err != nil {
		return err
	}
	if err := d.assignment.Stopped(ctx, topics); err != nil {
		return err
	}
	sealed, _ := boundary.Seal(ctx, d.state, parts)
	if err := d.listTopics(ctx); err != nil {
		return err
	}
	for _, result := range sealed {
		if result.Err != nil {
			return result.Err
		}
	}
	return nil
}

// recordForeign stores the gaps that gaps.Finder.FindForeign finds, and returns the errors of single partitions.
func (d *localDirection) recordForeign(
	ctx context.Context, target *boundary.Cluster, listed *logscan.Snapshot, parts map[route.Partition]route.Partition,
) (map[route.Partition]error, error) {
	found, failed, err := d.finder.FindForeign(ctx, target, listed, parts)
	if err != nil {
		return nil, err
	}
	return failed, d.gaps.Add(ctx, found)
}

// topicRecords returns what config sync has stored about the target topics.
func (d *localDirection) topicRecords() offsets.Table[topicconfig.Record] {
	return topicconfig.Records(d.state)
}

// recordHandler returns the filter and the transform of a source topic, or nil.
func (d *localDirection) recordHandler(topic string) (handle func(*batch.Record) (batch.Verdict, error), fingerprint string) {
	if d.source.Records == nil {
		return nil, ""
	}
	return d.source.Records(topic), d.source.Fingerprint(topic)
}

// findCopies implements rebuildOwner.mirrored for topics that the direction mirrors. It omits a partition whose checkpoint
// does not describe the present logs.
func (d *localDirection) findCopies(
	ctx context.Context, target *boundary.Cluster, rebuild *check.Rebuild,
) (map[route.Partition]copyscan.Mirrored, error) {
	parts := map[route.Partition]route.Partition{}
	for _, topic := range rebuild.Topics {
		for _, p := range rebuild.Standby.Partitions(topic.OnStandby) {
			parts[route.Partition{Topic: topic.OnActive, Partition: p.Partition}] = p
		}
	}
	all := map[route.Partition]copyscan.Mirrored{}
	foreign, failed, err := d.finder.FindForeign(ctx, target, rebuild.Standby, parts)
	if err != nil || len(parts) == 0 {
		return all, err
	}

	// The logs are listed after the checkpoints, so that a running worker does not look like a truncation.
	stored, _ := boundary.LoadEach(ctx, d.state, slices.Collect(maps.Keys(parts)))
	active := d.observer.Source(ctx, rebuild.ActiveNames(rebuild.Names())...)
	copies := logscan.Describe(ctx, target.Client, rebuild.StandbyNames(rebuild.Names()), d.readTimeout)
	intact, unread := d.source.IntactUntil(ctx, stored) // the worker of a paused partition notices no divergence
	for p, checkpoint := range stored {
		to := parts[p]
		if err = cmp.Or(failed[p], unread[p], active.Err, active.Offline(p), copies.Err, copies.Offline(to)); err != nil {
			return nil, fmt.Errorf("find the copies of partition %s: %w", p, err)
		}
		fit := checkpoint.Fit(active.StateOf(p), copies.StateOf(to))
		// After a loss on the standby, the offset map still has the lost offsets, and any record can be stored there now.
		// LostOffsets does not show where the loss starts, because an application may have written before the worker.
		// Without a producer ID, nothing identifies the copies.
		if fit != (offsets.Fit{}) || checkpoint.LostOffsets > 0 || !checkpoint.HasProducerID() {
			continue
		}

		// The source offsets of the copies after the checkpoint are unknown. If the active cluster has had an election since,
		// it may have lost their originals.
		elected := active.LeaderEpoch(p) > max(0, checkpoint.LeaderEpoch)

		// FindForeign cannot read beyond an open transaction.
		end := rebuild.Standby.Of(to).LastStable
		if elected || intact[p] < checkpoint.SourceOffset {
			end = min(end, checkpoint.Translate(intact[p]).Offset)
		}
		copies := copyscan.NewMirrored(&checkpoint, active.Of(p).Start, active.Of(p).End, end)
		part := boundary.CutPartition{Checkpoint: checkpoint, Target: to, Returned: d.records.Table().Returned[p.Topic]}
		isForeign := part.UnreportedForeign(rebuild.Standby.Of(to).Start)
		copies.ExceptBatch = func(b batch.Batch) bool { return isForeign(b) || elected && part.FollowsCheckpoint(b) }
		copies.Except = append(copies.Except, foreign[p.Topic]...)
		all[to] = copies
	}
	return all, nil
}
