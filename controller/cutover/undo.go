package cutover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// undo ends a promotion and resumes mirroring. If applications have written to the target, it needs the variant
// undoAndDiscard. It changes nothing on the source. It does not move the clients of gateways, so draft.selectGateways
// refuses it while gateways forward to the target.
//
// If the leader dies, the next leader repeats the current step. The comments say why that is safe.
func (s *steps) undo() *procedure {
	return &procedure{
		Steps: []step{
			// Replaces the sealed checkpoints. The topics are still promoted, so no worker uses the new ones yet. The next
			// leader checks the target again, and replaces them again.
			{
				Name:        "offsets",
				Description: "Check that no application has written to {target}, and set the checkpoints",
				IfStopped:   NothingChanged,
				Observe:     s.reader.observePromoted,
				Checks: []stepFunc{
					pure(check.Reachable),
					pure(check.Leaders),
					s.undoChecker.measureCopies,
					s.undoChecker.checkResumable,
					s.undoChecker.checkCreatedTopics,
					s.reader.awaitTargetTransactions,
				},
				Do: s.resumer.seedOwn,
			},
			// Ends the promotions, and then assigns the topics. The next leader takes the partitions from the plan's
			// report, so it does not need the promotions. It changes no checkpoint.
			{
				Name:              "start",
				Description:       "Resume mirroring from {source} to {target}",
				IfStopped:         neitherDirection,
				Commits:           true,
				CancelWhenOverdue: true,
				Do:                s.resumer.resumeOwn,
			},
		},
		Select:      selector{Promoted: chooseForUndo, KeepsRetired: true, SkipsDiscovery: true, BeforeFailback: true, EndsPromotion: true},
		Observe:     s.reader.observePromoted,
		Preflight:   []stepFunc{s.routeChecker.checkOtherGateways},
		CheckRoutes: s.routeChecker.checkOwnDirection,
		Move:        gateways.Move{Back: true},
		Texts:       []status.Procedure{status.InUndo},
		Next:        (*advice).afterUndo,
	}
}

// undoAndDiscard is an undo that rebuilds the topics to which applications have written on the target. Their promotions end
// first, so the target is their standby before anything is deleted. From then on, the plan is a rebuild, which
// `causeway topics rebuild` can complete.
func (s *steps) undoAndDiscard() *procedure {
	discarding := s.undo()
	first := &discarding.Steps[0]
	first.Description = "Find the topics that applications have written on {target}, and set the checkpoints of the others"
	first.Checks = append(first.Checks, s.undoChecker.checkDiscardable)
	first.Preview = s.undoChecker.previewDiscard

	for _, s := range s.rebuild().Steps[1:] { // the first step only checks
		discarding.Steps = append(discarding.Steps, onlyForRebuilt(s))
	}
	return discarding
}

// onlyForRebuilt returns a step of a rebuild that the other topics of an undo skip.
func onlyForRebuilt(inRebuild step) step {
	return step{
		Name:        "rebuild-" + inRebuild.Name,
		Description: "Rebuilt topics: " + inRebuild.Description,
		IfStopped:   "the promotion has ended; " + inRebuild.IfStopped,
		Texts:       []status.Procedure{status.InRebuild},
		Do: func(ctx context.Context, try *attempt) error {
			rebuilt := try.data.RebuiltTopics()
			names := slices.DeleteFunc(try.Names(), func(name string) bool { return !rebuilt[name] })
			if len(names) < len(try.Names()) {
				postpone(try, names)
				return nil
			}
			return inRebuild.run(ctx, try)
		},
	}
}

// undoChecker checks that the direction can mirror promoted topics again.
type undoChecker struct {
	target    *boundary.Cluster
	selection Selection
	topology  Topology
	own       direction
	observer  *observe.Observer
	finder    *gaps.Finder

	tools       rebuildTools
	copyChecker copyChecker
}

// measureCopies compares the logs, and sets the report and attempt.measured.
func (c *undoChecker) measureCopies(ctx context.Context, try *attempt) error {
	measured, err := c.finder.Measure(ctx, try.undelayed(), gaps.ForSeeding)
	if err != nil {
		return err
	}
	try.data.setPartitions(measured.Promoted, measured.Observation)
	recreated := map[string]bool{} // these topics have no boundaries, and checkResumable decides about them
	for name := range measured.Promoted {
		recreated[name] = measured.SourceRecreated(name)
	}
	try.add(check.Boundaries(measured.Without(recreated)))
	try.measured = measured.Without(try.delayed())
	return nil
}

// checkResumable checks that the direction can continue at the cutover offsets. If the plan may rebuild topics, its dry run
// decides that for the others. A later write then ends the plan, because the operator has not seen that topic listed.
func (c *undoChecker) checkResumable(ctx context.Context, try *attempt) error {
	written, err := c.firstWrites(ctx, try)
	if err != nil {
		return err
	}
	var lostOffsets finding.Set
	if !try.started() {
		lostOffsets = c.decideTopics(ctx, try, written)
	}
	try.measured = try.measured.Without(try.data.RebuiltTopics())
	try.add(check.Unwritten(try.measured, written))

	others := c.topology.Others()
	if others.Unknown != nil {
		try.found.Add(finding.Of(status.RoutesUnknown), others.Unknown.Error())
	}
	try.add(check.Resumable(try.measured, others.Writers))
	try.add(lostOffsets) // after the blockers that offer the rebuild
	for _, name := range try.measured.Names() {
		// The next step would retry such an error without a limit.
		if err := c.selection.Permit(name, try.measured.Topics[name].Target); err != nil {
			try.found.AddTopic(finding.Of(status.TopicNotAllowed), name, err.Error())
		}
	}
	return nil
}

// decideTopics decides which topics the plan rebuilds. If it may rebuild none, its refusal offers the rebuild. The result
// then has the groups that would lose their offsets, because the offered command deletes them without a further question.
func (c *undoChecker) decideTopics(ctx context.Context, try *attempt, written map[route.Partition]route.Offset) finding.Set {
	decisions := check.DecideUndo(try.measured, written, try.data.Context())
	if try.data.MayRebuild() {
		try.data.setDecisions(decisions)
		return nil // previewDiscard names the groups
	}

	offered := map[string]string{}
	for _, decision := range decisions {
		target := try.measured.Topics[decision.Topic].Target
		if decision.Action == check.Rebuilt && !try.measured.Target.Empty(target) {
			offered[decision.Topic] = target
		}
	}
	return c.tools.lostOffsets(ctx, true, offered)
}

// firstWrites returns the offset of the first record that an application has written since the cutover, by target partition.
func (c *undoChecker) firstWrites(ctx context.Context, try *attempt) (map[route.Partition]route.Offset, error) {
	ranges := check.AfterCopies(try.measured)
	first, err := logscan.FirstRecords(ctx, c.target.Client, ranges)
	written := map[route.Partition]route.Offset{}
	for _, p := range slices.SortedFunc(maps.Keys(ranges), route.Partition.Compare) {
		record, read := first[p]
		if !read {
			return nil, fmt.Errorf("read partition %s on %s: %w", p, try.data.Target, cmp.Or[error](err, kerr.LeaderNotAvailable))
		}
		if record.Found {
			written[p] = record.Offset
		}
	}
	return written, nil
}

// checkDiscardable is the step "check" of a rebuild.
func (c *undoChecker) checkDiscardable(ctx context.Context, try *attempt) error {
	if len(try.data.RebuiltTopics()) == 0 {
		return nil
	}
	if err := c.copyChecker.checkExclusiveTargets(ctx, try); err != nil || try.blocked() {
		return err
	}
	return c.copyChecker.awaitProducers(ctx, try)
}

func (c *undoChecker) previewDiscard(ctx context.Context, try *attempt) error {
	if len(try.data.RebuiltTopics()) > 0 && !try.found.Has(status.RebuildImpossible) {
		try.note(check.Decided(try.data.Decisions, true))
		c.copyChecker.previewCopies(ctx, try)
	}
	return nil
}

// checkCreatedTopics blocks the undo of a whole route if applications have created and written a topic on the target. The
// blocker can be accepted, because the topic may belong to another team.
func (c *undoChecker) checkCreatedTopics(ctx context.Context, try *attempt) error {
	if !c.own.snapshot().mirrorsNothing() {
		return nil
	}
	created, err := c.own.newTopics().createdOnTarget(ctx)
	if err != nil || len(created) == 0 {
		return err
	}
	target := c.observer.Target(ctx, observe.TargetsOf(created)...)
	try.add(check.CreatedOnTarget(created, target))
	return target.Err
}

// resumer makes the changes of an undo.
type resumer struct {
	selection Selection
	groups    groupSync
	own       direction
	records   *topicstate.Store
	gaps      *gaps.Table
	pair      *directionPair

	mover gatewayMover
}

// seedOwn stores the checkpoints at which the direction continues.
func (r *resumer) seedOwn(ctx context.Context, try *attempt) error {
	measured := try.measured
	var seeds []offsets.Checkpoint
	orphans := map[string][]offsets.Gap{} // the copies of the records that the source has lost
	for _, partition := range measured.Partitions {
		to := measured.TargetOf(partition)
		record := measured.Promoted[partition.Topic]
		checkpoint, started := measured.Started(partition)
		if !started || measured.Target.Missing(to) || measured.Target.Recreated(to.Topic, record.TargetID) {
			seeds = append(seeds, boundary.FullCopySeed(partition))
			continue
		}

		at, compared := measured.Boundaries[partition]
		if !compared { // the source has deleted the topic, which discovery then records
			at.Checkpoint = checkpoint
		}
		end := measured.Target.Of(to).End
		seeds = append(seeds, at.UndoSeed(end))
		orphans[partition.Topic] = append(orphans[partition.Topic], offsets.Gap{
			Kind:      offsets.GapStranded,
			OnTarget:  true,
			TopicID:   measured.Target.Topics[to.Topic].ID,
			Partition: to.Partition,
			From:      at.Checkpoint.TargetOffset,
			To:        min(end, record.Partitions[partition.Partition].Ending.End),
			Inexact:   at.Inexact,
		})
	}

	err := r.gaps.Change(ctx, slices.Sorted(maps.Keys(orphans)), func(topic string, known []offsets.Gap) []offsets.Gap {
		for i := 0; i < len(seeds) && len(known) > 0; i++ {
			if seeds[i].Partition.Topic == topic {
				known = gaps.WithReusedOffsets(known, &seeds[i])
			}
		}
		return known
	})
	if err != nil {
		return err
	}
	gaps.SetLeaderEpochs(measured.Observation, orphans)
	if err := r.gaps.Add(ctx, orphans); err != nil {
		return err
	}
	return r.own.seed(ctx, seeds, nil, nil)
}

// resumeOwn ends the promotions. The stranded tails are then mirrored, so they are no longer gaps.
func (r *resumer) resumeOwn(ctx context.Context, try *attempt) error {
	topics := try.topics()
	counts := map[string]int32{}
	starts := map[route.Partition]route.Offset{}
	for _, p := range try.data.Partitions {
		if _, atStep := topics[p.Topic]; !atStep {
			continue
		}
		if err := r.selection.Permit(p.Topic, p.TargetTopic); err != nil {
			return err
		}
		counts[p.Topic] = max(counts[p.Topic], p.Partition+1)
		starts[p.source()] = p.SourceOffset
	}
	if err := r.endPromotions(ctx, try); err != nil {
		return err
	}
	rebuilt := try.data.RebuiltTopics()
	maps.DeleteFunc(counts, func(name string, _ int32) bool { return rebuilt[name] })
	if err := startMirroring(ctx, r.own, try, counts, nil); err != nil {
		return err
	}

	err := r.gaps.Change(ctx, try.Names(), func(topic string, known []offsets.Gap) []offsets.Gap {
		return slices.DeleteFunc(known, func(g offsets.Gap) bool {
			mirrored := g.To < 0 || g.To > starts[route.Partition{Topic: topic, Partition: g.Partition}]
			return g.Kind == offsets.GapStranded && !g.OnTarget && mirrored
		})
	})
	if err != nil {
		return err
	}
	followTopics(ctx, r.own, try, false)
	if err = r.mover.moveWithoutGateways(ctx, try); err != nil {
		return err
	}
	r.own.refreshVerdict(ctx, counts)
	r.discardCommits(ctx, slices.Sorted(maps.Keys(counts)))
	return r.pair.publish(ctx)
}

// endPromotions makes the source the active cluster again. The topics to rebuild stay stopped, as by any other rebuild.
func (r *resumer) endPromotions(ctx context.Context, try *attempt) error {
	next, err := r.pair.directions().after(topicstate.Undo, try.topics())
	if err != nil {
		return err
	}
	change := topicstate.Change{Transitions: next, Rebuilds: map[string]*topicstate.Rebuild{}}
	rebuilt := try.data.RebuiltTopics()
	for name, topic := range try.topics() {
		if rebuilt[name] {
			change.Rebuilds[name] = &topicstate.Rebuild{Target: topic.Target, Stopped: true}
		}
	}
	return r.records.Put(ctx, change)
}

// discardCommits replaces the offsets that the consumers of a drill have committed on the target. Group sync never moves such
// an offset back by itself, so the group would skip records after the next failover. The status names a group that remains.
func (r *resumer) discardCommits(ctx context.Context, topics []string) {
	synced := r.groups.last()
	if synced == nil {
		return
	}
	committedOnTarget := func(row groupsync.Partition) bool {
		return row.Problem == groupsync.TargetOffsetWins && slices.Contains(topics, row.Topic)
	}
	for i := range synced.Groups {
		if group := &synced.Groups[i]; slices.ContainsFunc(group.Partitions, committedOnTarget) {
			_, _ = r.groups.SyncNow(ctx, groupsync.Request{Force: group.Group, Topics: topics})
		}
	}
}
