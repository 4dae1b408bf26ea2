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

// undo ends a promotion and resumes mirroring, if no application has written to the target. It changes nothing on the
// source. It does not move the clients of gateways, so draft.selectGateways refuses it while gateways forward to the target.
//
// If the leader dies, the next leader repeats the current step. The comments say why that is safe.
func undo() *procedure {
	return &procedure{
		Steps: []step{
			// Replaces the sealed checkpoints. The topics are still promoted, so no worker uses the new ones yet. The next
			// leader checks the target again, and replaces them again.
			{
				Name:        "offsets",
				Description: "Check that no application has written to {target}, and set the checkpoints",
				IfStopped:   NothingChanged,
				Observe:     observePromoted,
				Checks:      []stepFunc{pure(check.Reachable), pure(check.Leaders), measureCopies, checkResumable, checkCreatedTopics},
				Do:          seedOwn,
			},
			// Deletes the promotions, and then assigns the topics. The next leader takes the partitions from the plan's
			// report, so it does not need the promotions. It changes no checkpoint.
			{
				Name:              "start",
				Description:       "Resume mirroring from {source} to {target}",
				IfStopped:         neitherDirection,
				Commits:           true,
				CancelWhenOverdue: true,
				Do:                resumeOwn,
			},
		},
		Select:      selector{Promoted: chooseForUndo, KeepsRetired: true, SkipsDiscovery: true, BeforeFailback: true, EndsPromotion: true},
		Observe:     observePromoted,
		Preflight:   []stepFunc{checkOtherGateways},
		CheckRoutes: checkOwnDirection,
		Move:        gateways.Move{Back: true},
		Texts:       []status.Procedure{status.InUndo},
		Next:        (*advice).afterUndo,
	}
}

// undoAndDiscard is an undo that rebuilds the topics to which applications have written on the target. Their promotions end
// first, so the target is their standby before anything is deleted. From then on, the plan is a rebuild, which
// `causeway topics rebuild` can complete.
func undoAndDiscard() *procedure {
	discarding := undo()
	first := &discarding.Steps[0]
	first.Description = "Find the topics that applications have written on {target}, and set the checkpoints of the others"
	first.Checks = append(first.Checks, checkDiscardable)
	first.Preview = previewDiscard

	for _, s := range rebuild().Steps[1:] { // the first step only checks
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
		Do: func(ctx context.Context, env *environment, try *attempt) error {
			rebuilt := try.data.RebuiltTopics()
			names := slices.DeleteFunc(try.Names(), func(name string) bool { return !rebuilt[name] })
			if len(names) < len(try.Names()) {
				postpone(try, names)
				return nil
			}
			return inRebuild.run(ctx, env, try)
		},
	}
}

// measureCopies compares the logs, and sets the report and attempt.measured.
func measureCopies(ctx context.Context, env *environment, try *attempt) error {
	measured, err := env.finder.Measure(ctx, try.undelayed(), gaps.ForSeeding)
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
func checkResumable(ctx context.Context, env *environment, try *attempt) error {
	written, err := firstWrites(ctx, env, try)
	if err != nil {
		return err
	}
	if try.data.MayRebuild() && !try.started() {
		try.data.setDecisions(check.DecideUndo(try.measured, written, try.data.Context()))
	}
	try.measured = try.measured.Without(try.data.RebuiltTopics())
	try.add(check.Unwritten(try.measured, written))

	others := env.Topology.Others()
	if others.Unknown != nil {
		try.found.Add(finding.Waits.On(status.RoutesUnknown), others.Unknown.Error())
	}
	try.add(check.Resumable(try.measured, others.Writers))
	for _, name := range try.measured.Names() {
		// The next step would retry such an error without a limit.
		if err := env.Selection.Permit(name, try.measured.Topics[name].Target); err != nil {
			try.found.AddTopic(finding.Fails.On(status.TopicNotAllowed), name, err.Error())
		}
	}
	return nil
}

// firstWrites returns the offset of the first record that an application has written since the cutover, by target partition.
func firstWrites(ctx context.Context, env *environment, try *attempt) (map[route.Partition]route.Offset, error) {
	ranges := check.AfterCopies(try.measured)
	first, err := logscan.FirstRecords(ctx, env.Target.Client, ranges)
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
func checkDiscardable(ctx context.Context, env *environment, try *attempt) error {
	if len(try.data.RebuiltTopics()) == 0 {
		return nil
	}
	if err := checkExclusiveTargets(ctx, env, try); err != nil || try.blocked() {
		return err
	}
	return awaitProducers(ctx, env, try)
}

func previewDiscard(ctx context.Context, env *environment, try *attempt) error {
	if len(try.data.RebuiltTopics()) > 0 && !try.found.Has(status.RebuildImpossible) {
		try.note(check.Decided(try.data.Decisions, true))
		previewCopies(ctx, env, try)
	}
	return nil
}

// checkCreatedTopics blocks the undo of a whole route if applications have created and written a topic on the target. The
// blocker can be accepted, because the topic may belong to another team.
func checkCreatedTopics(ctx context.Context, env *environment, try *attempt) error {
	if !env.own.snapshot().mirrorsNothing() {
		return nil
	}
	created, err := env.own.newTopics().createdOnTarget(ctx)
	if err != nil || len(created) == 0 {
		return err
	}
	target := env.observer.Target(ctx, observe.TargetsOf(created)...)
	try.add(check.CreatedOnTarget(created, target))
	return target.Err
}

// seedOwn stores the checkpoints at which the direction continues.
func seedOwn(ctx context.Context, env *environment, try *attempt) error {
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

	err := env.gaps.Change(ctx, slices.Sorted(maps.Keys(orphans)), func(topic string, known []offsets.Gap) []offsets.Gap {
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
	if err := env.gaps.Add(ctx, orphans); err != nil {
		return err
	}
	return env.own.seed(ctx, seeds, nil, nil)
}

// resumeOwn ends the promotions. The stranded tails are then mirrored, so they are no longer gaps.
func resumeOwn(ctx context.Context, env *environment, try *attempt) error {
	topics := try.topics()
	counts := map[string]int32{}
	starts := map[route.Partition]route.Offset{}
	for _, p := range try.data.Partitions {
		if _, atStep := topics[p.Topic]; !atStep {
			continue
		}
		if err := env.Selection.Permit(p.Topic, p.TargetTopic); err != nil {
			return err
		}
		counts[p.Topic] = max(counts[p.Topic], p.Partition+1)
		starts[p.source()] = p.SourceOffset
	}
	if err := endPromotions(ctx, env, try); err != nil {
		return err
	}
	rebuilt := try.data.RebuiltTopics()
	maps.DeleteFunc(counts, func(name string, _ int32) bool { return rebuilt[name] })
	if err := startMirroring(ctx, env.own, try, counts, nil); err != nil {
		return err
	}

	err := env.gaps.Change(ctx, try.Names(), func(topic string, known []offsets.Gap) []offsets.Gap {
		return slices.DeleteFunc(known, func(g offsets.Gap) bool {
			mirrored := g.To < 0 || g.To > starts[route.Partition{Topic: topic, Partition: g.Partition}]
			return g.Kind == offsets.GapStranded && !g.OnTarget && mirrored
		})
	})
	if err != nil {
		return err
	}
	followTopics(ctx, env.own, try)
	if err = moveWithoutGateways(ctx, env, try); err != nil {
		return err
	}
	env.own.refreshVerdict(ctx, counts)
	discardCommits(ctx, env, slices.Sorted(maps.Keys(counts)))
	return env.publish(ctx)
}

// endPromotions makes the source the active cluster again. The topics to rebuild stay stopped, as by any other rebuild.
func endPromotions(ctx context.Context, env *environment, try *attempt) error {
	next, err := env.directions().after(topicstate.Undo, try.topics())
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
	return env.promotions.Put(ctx, change)
}

// discardCommits replaces the offsets that the consumers of a drill have committed on the target. Group sync never moves such
// an offset back by itself, so the group would skip records after the next failover. The status names a group that remains.
func discardCommits(ctx context.Context, env *environment, topics []string) {
	synced := env.lastSync()
	if synced == nil {
		return
	}
	committedOnTarget := func(row groupsync.Partition) bool {
		return row.Problem == groupsync.TargetOffsetWins && slices.Contains(topics, row.Topic)
	}
	for i := range synced.Groups {
		if group := &synced.Groups[i]; slices.ContainsFunc(group.Partitions, committedOnTarget) {
			_, _ = env.Groups.SyncNow(ctx, groupsync.Request{Force: group.Group, Topics: topics})
		}
	}
}
