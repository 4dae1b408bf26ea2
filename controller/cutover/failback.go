package cutover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// failback mirrors promoted topics from the target to the old source, which becomes the standby. The applications stay
// on the target. A topic continues at its cutover offsets, so that no mirrored record is copied back. If the source would
// then differ from the target, the topic is rebuilt instead (docs/adr/043-irreversible-changes.md).
//
// If the leader dies, the next leader repeats the current step. The comments say why that is safe.
func (s *steps) failback() *procedure {
	const mayBeDeleted = "the topics to rebuild may be deleted on {source}, and the topics may not be mirrored until you run " +
		"the command again"
	return &procedure{
		Steps: []step{
			// Starts the opposite direction without topics. The next leader finds that it exists.
			s.starter.prepareStep(),
			// Compares both logs, decides for each topic, and waits until the stranded tails have stopped growing. It
			// stores only what it measures. The next leader compares the logs again.
			{
				Name:        "check",
				Description: "Check that {source} is intact and is no longer written",
				IfStopped:   NothingChanged,
				Observe:     anySource(s.reader.observePromoted),
				Checks: []stepFunc{
					pure(check.Reachable),
					pure(check.Leaders),
					s.consumerChecker.checkConsumers,
					s.reverser.measureTails,
					s.sourceReplacer.decideTopics,
					s.reverser.checkReversal,
					s.sourceReplacer.checkReplaceable,
					s.reverser.checkTailsQuiet,
				},
			},
			// Compares a topic, stores its settings, deletes it, and creates it. Each attempt starts from what the clusters
			// hold. The next leader compares a topic with records again, and creates a missing one from the stored
			// settings. So does the next failback if this one ends early.
			{
				Name:        "delete",
				Description: "Compare the topics to rebuild, if any, delete them on {source}, and create them again",
				IfStopped:   mayBeDeleted,
				Do:          s.sourceReplacer.replacePromoted,
				Preview:     s.sourceReplacer.previewDeletion,
			},
			// Gives the opposite direction its checkpoints and the known gaps. The topics are not assigned to it yet, so the
			// next leader can replace both. This is the last step that can time out.
			{
				Name:        "offsets",
				Description: seedDescription,
				IfStopped:   mayBeDeleted,
				Observe:     s.starter.withOpposite(anySource(s.reader.observePromoted)),
				Rechecks: []stepFunc{
					pure(check.Reachable),
					pure(check.Leaders),
					s.reverser.measureTails,
					s.reverser.checkReversal,
					s.sourceReplacer.checkReplaceable,
					s.reverser.checkTailsQuiet,
				},
				Do: s.sourceReplacer.seedIfEmpty,
			},
			// Stores the failback, and then assigns the topics to the opposite direction. The next leader changes no
			// checkpoint, and leaves out a topic that the opposite direction has promoted in the meantime.
			s.starter.startOppositeStep(),
		},
		Select:      selector{Promoted: chooseForFailback, KeepsRetired: true, ReadsOpposite: true},
		Observe:     anySource(s.reader.observePromoted),
		CheckRoutes: s.routeChecker.checkOpposite,
		Reverses:    true,
		Texts:       []status.Procedure{status.InFailback},
		Next:        (*advice).afterFailback,
	}
}

// forcedFailback is a failback that rebuilds all its topics. It also applies to topics that were failed back, because the
// state of the opposite direction is lost together with the old source.
func (s *steps) forcedFailback() *procedure {
	forced := s.failback()
	forced.Select.Promoted = chooseForForcedFailback
	return forced
}

const seedDescription = "Set the checkpoints for mirroring from {target} to {source}"

// reverser finds and stores the checkpoints at which the opposite direction starts.
type reverser struct {
	quiet          time.Duration
	purgedOnTarget func(context.Context, map[route.Partition]route.Offset) (map[route.Partition]bool, error)
	own            direction
	finder         *gaps.Finder
	registry       *gateways.Registry
	pair           *directionPair

	reader  topicReader
	starter oppositeStarter
}

// reverseOffsetsStep combines the steps "check" and "offsets" for a failback that directly follows a promote. It
// rebuilds no topic.
func (r *reverser) reverseOffsetsStep() step {
	return step{
		Name:        "offsets",
		Description: seedDescription,
		IfStopped:   "the topics are promoted, and are not mirrored until you run `causeway failback --route ROUTE`",
		Texts:       []status.Procedure{status.InFailback},
		Effects:     status.InFailback,
		Observe:     r.starter.withOpposite(r.reader.observePromoted),
		Rechecks: []stepFunc{
			pure(check.SameClusters),
			pure(check.Leaders),
			r.measureTails,
			r.checkReversal,
			r.checkTailsQuiet,
		},
		Do: r.seedOpposite,
	}
}

// oppositeStarter has the steps "prepare" and "start" of a failback.
type oppositeStarter struct {
	addsPartitions bool
	selection      Selection
	lineage        Lineage
	topology       Topology
	own            direction
	observer       *observe.Observer
	records        *topicstate.Store
	registry       *gateways.Registry
	pair           *directionPair
}

func (s *oppositeStarter) prepareStep() step {
	return step{
		Name:        "prepare",
		Description: "Prepare mirroring from {target} to {source}",
		IfStopped:   NothingChanged,
		Do: func(ctx context.Context, try *attempt) error {
			opposite, err := s.prepareOpposite(ctx, try)
			if err != nil {
				return err
			}
			return opposite.listTopics(ctx)
		},
	}
}

// prepareOpposite starts the opposite direction if necessary, and returns it. Each step that uses the direction calls
// it, because a stored plan can start at any step, and must not change more than the configuration allows.
func (s *oppositeStarter) prepareOpposite(ctx context.Context, try *attempt) (direction, error) {
	topics := try.topics()
	if err := s.topology.Others().Unknown; err != nil {
		return nil, err
	}
	if err := s.topology.Check(ctx, topics); err != nil {
		return nil, err
	}
	manual := s.topology.Unselected(topics)
	if !try.data.requested {
		running, _ := s.pair.opposite()
		if err := checkRequested(ctx, running, manual); err != nil {
			return nil, err
		}
	}

	if err := s.own.listing().prepare(ctx, topics); err != nil {
		return nil, err
	}
	opposite, err := s.pair.awaitOpposite(ctx)
	if err != nil {
		return nil, err
	}
	return opposite, opposite.requestedTopics().Update(ctx, manual, func(string, bool, bool) (bool, bool) { return true, true })
}

// checkRequested returns an error unless an operator has requested a failback of some target topics that the file does not
// select. The evidence is on the source. Write access to the state on the target would otherwise be enough to append to
// any topic of the source, or to delete it. opposite may be nil.
func checkRequested(ctx context.Context, opposite direction, targets []string) (err error) {
	var requested map[string]bool
	if opposite != nil {
		if requested, err = opposite.requestedTopics().Get(ctx, targets); err != nil {
			return err
		}
	}
	for _, target := range targets {
		if !requested[target] {
			return fmt.Errorf("route.topics.include does not select topic %s, and no request for it is known; "+
				"cancel the cutover, and run the command again", target)
		}
	}
	return nil
}

// withOpposite returns a function that sets attempt.opposite before it observes.
func (s *oppositeStarter) withOpposite(read observeFunc) observeFunc {
	return func(ctx context.Context, try *attempt) (_ *observe.Observation, err error) {
		if try.opposite, err = s.prepareOpposite(ctx, try); err != nil {
			return nil, err
		}
		return read(ctx, try)
	}
}

// anySource returns a function that accepts a new cluster in place of the source. A full copy needs no old offsets.
func anySource(read observeFunc) observeFunc {
	return func(ctx context.Context, try *attempt) (*observe.Observation, error) {
		observed, err := read(ctx, try)
		if err != nil {
			return nil, err
		}
		return observed.WithReplacement(), nil
	}
}

// measureTails compares the logs, and sets attempt.measured.
func (r *reverser) measureTails(ctx context.Context, try *attempt) (err error) {
	observed := try.undelayed()
	try.measured, err = r.finder.Measure(ctx, observed.Without(mirroredBack(r.pair.directions(), observed)), gaps.ForSeeding)
	return err
}

// checkReversal checks that the opposite direction can start without losing or duplicating a record, and sets the
// report. The report keeps the stranded tails that a rebuild has deleted.
func (r *reverser) checkReversal(ctx context.Context, try *attempt) error {
	measured := try.measured
	inFull := topicsForRebuilder(try.data)
	reversal, found := check.Reversible(measured, inFull)
	for _, name := range try.undelayed().Names() {
		switch {
		case measured.Selects(name):
		case inFull[name]:
			reversal.InFull[name] = try.observed.Topics[name]
		default:
			try.found.AddTopic(finding.Of(status.AlreadyMirroredBack), name, "")
		}
	}

	rebuilt := try.data.RebuiltTopics()
	kept := maps.Clone(measured.Promoted)
	maps.DeleteFunc(kept, func(name string, _ *topicstate.Promotion) bool { return rebuilt[name] })
	try.data.setPartitions(kept, measured.Observation)
	try.add(check.GapsLeftBehind(measured.Observation.Without(rebuilt)))
	try.add(found)
	try.add(check.Boundaries(reversal.Measurement))
	try.reversal = reversal.Without(try.delayed())

	purged, err := r.purgedOnTarget(ctx, try.reversal.LateStarts())
	if err != nil {
		return fmt.Errorf("read the committed offsets on %s: %w", try.data.Target, err)
	}
	try.deleted, found = check.Seeds(try.reversal, purged, time.Now().UTC())
	if len(r.registry.View().Instances) > 0 {
		try.add(check.SwitchBack(try.reversal)) // first, so that a partition that both checks list gets this remedy
	}
	try.add(found)
	return nil
}

// mirroredBack returns the topics that the opposite direction mirrors already. They must not be measured, because
// their source grows, and its records are no gaps.
func mirroredBack(both directions, observed *observe.Observation) map[string]bool {
	mirrored := map[string]bool{}
	for name, topic := range observed.Topics {
		if both.mirrorsBack(topic.Target) {
			mirrored[name] = true
		}
	}
	return mirrored
}

// checkTailsQuiet waits for the producers that still write to the old source, because their records would stay there, or
// be deleted by a rebuild. A source that has not grown since the cutover needs no further observation.
func (r *reverser) checkTailsQuiet(ctx context.Context, try *attempt) error {
	measured := try.measured
	growing, conclusive := try.memory.growth.Track(measured.Observation, time.Now(), r.quiet)
	try.add(check.Abandoned(measured.Observation, growing))
	if err := r.reader.awaitSourceTransactions(ctx, try, measured.Observation); err != nil {
		return err
	}
	for p, cut := range topicstate.Partitions(measured.Promoted) {
		if !conclusive && cut.Missing() != 0 && !measured.Source.Empty(p.Topic) {
			return stillWatching(try)
		}
	}
	return nil
}

// seedOpposite replaces the checkpoints and the gaps of the opposite direction.
func (r *reverser) seedOpposite(ctx context.Context, try *attempt) error {
	reversal := try.reversal.Without(try.delayed())
	both := directions{own: r.own.snapshot(), opposite: try.opposite.snapshot(), oppositeExists: true}
	var seeds []offsets.Checkpoint
	inherited := map[string][]offsets.Gap{} // by target topic

	for name, topic := range reversal.Topics {
		inherited[topic.Target] = gaps.Flipped(offsets.WithGaps(both.gapsOf(name, topic.Target), try.deleted[name]...))
		for _, p := range reversal.Target.Partitions(topic.Target) {
			if int(p.Partition) >= len(reversal.Promoted[name].Partitions) { // it is copied in full
				start := offsets.Checkpoint{Partition: p, SourceOffset: reversal.Target.Of(p).Start}
				inherited[topic.Target] = gaps.WithoutCopied(inherited[topic.Target], &start)
			}
		}
	}
	for _, p := range reversal.Partitions {
		if seed, exists := reversal.SeedOf(p); exists {
			seeds = append(seeds, seed)
			remaining := gaps.WithoutCopied(inherited[seed.Partition.Topic], &seed)
			inherited[seed.Partition.Topic] = gaps.WithReusedOffsets(remaining, &seed)
		}
	}

	inFull := copiedToSource(both, reversal.Observation, reversal.InFull)
	for name, topic := range inFull.Topics {
		sealed := cmp.Or(both.opposite.Promoted[topic.OnActive], &topicstate.Promotion{}).Partitions
		seeds = append(seeds, fullCopySeeds(reversal.Target, topic.OnActive, len(sealed))...)
		abandoned := topic.Saved.WithoutDeleted(cmp.Or(reversal.Promoted[name], &topicstate.Promotion{}).AbandonedTails())
		inherited[topic.OnActive] = offsets.WithGaps(inFull.RemainingGaps(name), gaps.Flipped(abandoned)...)
	}

	if err := try.opposite.stop(ctx, slices.Sorted(maps.Keys(inherited))); err != nil {
		return err
	}
	if err := try.opposite.seed(ctx, seeds, inherited, replacedTargetsOf(inFull)); err != nil {
		return err
	}
	if extra := extraPartitionSeeds(reversal, both.opposite.Table); len(extra) > 0 {
		return try.opposite.storeCheckpoints(ctx, extra, nil)
	}
	return nil
}

// extraPartitionSeeds returns the checkpoints for those partitions of the continuing topics that only one cluster has.
// They start like new partitions. An interrupted rebuild or a promotion in the opposite direction may have sealed their
// checkpoints, and only a seed removes a seal.
func extraPartitionSeeds(reversal *check.Reversal, opposite *topicstate.Table) (seeds []offsets.Checkpoint) {
	continuing := map[route.Partition]bool{}
	for _, p := range reversal.Partitions {
		to := reversal.TargetOf(p)
		continuing[to] = !reversal.Target.Missing(to)
	}
	for _, topic := range reversal.Topics {
		sealed := cmp.Or(opposite.Promoted[topic.Target], &topicstate.Promotion{}).Partitions
		seeds = append(seeds, fullCopySeeds(reversal.Target, topic.Target, len(sealed))...)
	}
	return slices.DeleteFunc(seeds, func(seed offsets.Checkpoint) bool { return continuing[seed.Partition] })
}

// neitherDirection is step.IfStopped for a step that starts mirroring. An operator can cancel such a step when it is
// overdue, because it would otherwise wait for ever for a cluster that is lost.
const neitherDirection = "the topics may be mirrored in neither direction; " +
	"`causeway topics add TOPIC --route ROUTE` starts such a topic"

func (s *oppositeStarter) startOppositeStep() step {
	return step{
		Name:              "start",
		Description:       "Start mirroring from {target} to {source}",
		IfStopped:         neitherDirection,
		Commits:           true,
		CancelWhenOverdue: true,
		Do:                s.startOpposite,
		Preview:           s.previewStart,
	}
}

// previewStart announces the partitions that the opposite direction adds, and the topics that its discovery will find.
func (s *oppositeStarter) previewStart(ctx context.Context, try *attempt) error {
	try.note(check.PartitionsToAdd(try.observed, s.addsPartitions))
	created, err := s.own.newTopics().createdOnTarget(ctx)
	if err != nil {
		try.notes.Add(finding.Of(status.TopicsUnknown).In(status.CasePreview), err.Error())
	}
	for _, name := range slices.Sorted(maps.Keys(created)) {
		try.notes.AddTopic(finding.Of(status.TopicCreatedOnTarget), name, "")
	}
	return nil
}

// startOpposite lets the opposite direction mirror the topics. If it has promoted them before, that promotion ends.
func (s *oppositeStarter) startOpposite(ctx context.Context, try *attempt) error {
	opposite, err := s.prepareOpposite(ctx, try)
	if err != nil {
		return err
	}
	targets := observe.TargetsOf(try.topics())
	listed := s.observer.Target(ctx, targets...)
	counts := map[string]int32{}
	for _, name := range targets {
		counts[name] = int32(len(listed.Partitions(name)))
		if counts[name] == 0 && !listed.Empty(name) {
			return fmt.Errorf("describe topic %s on %s: %w", name, try.data.Target, listed.Of(route.Partition{Topic: name}).Err)
		}
	}
	if err = s.handOver(ctx, try, opposite); err != nil {
		return err
	}

	// The step is repeated after an outage of the target, during which the opposite direction may have failed over.
	both := s.pair.directions()
	for name, topic := range try.topics() {
		if both.movedBack(name) {
			delete(counts, topic.Target)
		}
	}
	rebuilt := map[string]*topicstate.Rebuild{}
	for name := range topicsForRebuilder(try.data) {
		if target := try.data.Topics[name].Target; counts[target] > 0 {
			rebuilt[target] = progressOf(listed, target, name)
		}
	}
	if len(counts) > 0 {
		if err = startMirroring(ctx, opposite, try, counts, rebuilt); err != nil {
			return err
		}
		followTopics(ctx, opposite, try, false)
		opposite.refreshVerdict(ctx, counts)
	}
	return s.pair.publish(ctx)
}

// handOver gives the topics to the opposite direction, before that direction writes to them.
func (s *oppositeStarter) handOver(ctx context.Context, try *attempt, opposite direction) error {
	both := s.pair.directions()
	failedBack := map[string]*topicstate.Promotion{}
	for _, name := range try.Names() {
		if both.own.Promoted[name] == nil {
			return finding.Refusal(try.data.Route, status.NotPromoted, name)
		}
		record := both.own.Promoted[name].Clone()
		record.Failback = try.Plan.ID
		record.RetiredAt = time.Time{}
		record.Rebuilt = nil
		failedBack[name] = record
	}
	next, err := both.after(topicstate.Failback, try.topics())
	if err != nil {
		return err
	}

	targets := map[string]string{}
	for name, topic := range try.topics() {
		targets[name] = topic.Target
	}
	// An operator may add the copy of a deleted topic to the opposite direction, which must not take it for a loop.
	for name := range both.deletedOn(topicstate.Source) {
		if target := both.own.targetName(name); target != "" && s.selection.CopyOnlyByConfig(name) == "" {
			targets[name] = target
		}
	}
	if err = s.lineage.DeleteHops(ctx, targets); err != nil {
		return err
	}
	if err = s.own.stop(ctx, try.Names()); err != nil {
		return err
	}
	// The opposite direction needs the gateways before it has topics, because its failover cannot read this state.
	if err = s.registry.HandOver(ctx, opposite.gatewaySide().Registry, (*gateways.View).Moved); err != nil {
		return err
	}

	// The opposite direction's copy comes first. If its cluster is lost now, the topics are still promoted here.
	if err = opposite.store(ctx, topicstate.Copies(next)); err != nil {
		return err
	}
	// Without this change, the records that the opposite direction writes would count as stranded.
	if err = s.records.Put(ctx, topicstate.Change{Transitions: next, Promoted: failedBack}); err != nil {
		return err
	}
	return s.pair.publish(ctx) // a direction is listed before it writes
}

// startMirroring prepares the target topics of a direction, and assigns its source topics with the given partition
// counts. Like release, it continues with a warning if the configs cannot be changed in several attempts. rebuilt has
// those of the topics that are copied again.
func startMirroring(
	ctx context.Context, in direction, try *attempt, counts map[string]int32, rebuilt map[string]*topicstate.Rebuild,
) error {
	blocked, err := in.reclaim(ctx, slices.Collect(maps.Keys(counts)), rebuilt)
	if err != nil && try.Failures < releaseAttempts-1 {
		return err
	}
	try.add(unapplied(status.TimestampsNotKept, blocked))
	if err != nil {
		try.found.Add(finding.Of(status.TimestampsNotKept), err.Error())
	}
	return in.resume(ctx, counts, rebuilt)
}
