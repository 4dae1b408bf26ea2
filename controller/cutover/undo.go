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
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// undo ends a promotion and resumes mirroring, if no application has written to the target. It does not move
// the clients of gateways, so draft.selectGateways refuses it while gateways forward to the target.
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
				Checks:      []stepFunc{pure(check.Reachable), pure(check.Leaders), checkResumable, checkUnwritten},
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
		Select:    selector{Promoted: chooseForUndo, BeforeFailback: true, EndsPromotion: true},
		Observe:   observePromoted,
		Preflight: []stepFunc{checkOtherGateways},
		Move:      gateways.Move{Back: true},
		Texts:     []status.Procedure{status.InUndo},
		Next:      (*advice).afterUndo,
	}
}

// checkResumable compares the logs, checks that the direction can continue, and sets the report.
func checkResumable(ctx context.Context, env *environment, try *attempt) error {
	measured, err := env.finder.Measure(ctx, try.undelayed(), gaps.ForSeeding)
	if err != nil {
		return err
	}
	try.data.setPartitions(measured.Promoted, measured.Observation)
	try.add(check.Boundaries(measured))
	try.measured = measured.Without(try.delayed())

	others := env.Topology.Others()
	if others.Unknown != nil {
		try.found.Add(finding.Waits.On(status.RoutesUnknown), others.Unknown.Error())
	}
	try.add(check.Resumable(try.measured, others.Writers))
	for _, name := range try.measured.Names() {
		// The next step would retry such an error without a limit.
		if err := env.Selection.Permit(name, measured.Topics[name].Target); err != nil {
			try.found.AddTopic(finding.Fails.On(status.TopicNotAllowed), name, err.Error())
		}
	}
	return nil
}

// checkUnwritten checks that no application has written to the target. Nothing would copy its records to the source.
func checkUnwritten(ctx context.Context, env *environment, try *attempt) error {
	ranges := check.AfterCopies(try.measured)
	first, err := logscan.FirstRecords(ctx, env.Target.Client, ranges)
	for _, p := range slices.SortedFunc(maps.Keys(ranges), route.Partition.Compare) {
		record, read := first[p]
		if !read {
			return fmt.Errorf("read partition %s on %s: %w", p, try.data.Target, cmp.Or[error](err, kerr.LeaderNotAvailable))
		}
		if record.Found {
			try.add(check.TargetWritten(p, record.Offset))
		}
	}
	return checkCreatedTopics(ctx, env, try)
}

// checkCreatedTopics blocks an undo that resumes discovery if a topic that matches the route's patterns has records only on
// the target. That includes an undo of some topics, because a later failback of the others no longer adds such a topic. The
// blocker can be accepted, because the target may have had the topic before the cutover.
func checkCreatedTopics(ctx context.Context, env *environment, try *attempt) error {
	state := try.observed.Promotions
	if state.Patterns != topicstate.PatternsPromoted {
		return nil
	}
	found, err := targetTopics(ctx, env, state)
	if err != nil || len(found.created) == 0 {
		return err
	}

	target := env.observer.Target(ctx, observe.TargetsOf(found.created)...)
	try.add(check.CreatedOnTarget(found.created, target))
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
		_, started := measured.Started(partition)
		if !started || measured.Target.Missing(to) || measured.Target.Recreated(to.Topic, record.TargetID) {
			seeds = append(seeds, boundary.FullCopySeed(partition))
			continue
		}

		at := measured.Boundaries[partition]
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
	hadDiscovery := func() bool { return env.promotions.State().Patterns == topicstate.PatternsPromoted }
	if err = env.own.setPatterns(ctx, topicstate.PatternsHere, hadDiscovery); err != nil {
		return err
	}
	followTopics(ctx, env.own, try)
	if err = moveWithoutGateways(ctx, env, try); err != nil {
		return err
	}
	env.own.refreshVerdict(ctx, counts)
	return nil
}
