package cutover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/cutover/history"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// rebuild is a failback that deletes the topics on the old source, and copies them again in full. It deletes only the
// records that have a copy on the target, or that the plan lists (docs/adr/043-irreversible-changes.md).
//
// If the leader dies, the next leader repeats the current step. The comments say why that is safe.
func rebuild() *procedure {
	const mayBeDeleted = "the topics may be deleted on {source}, and may not be mirrored until you run " +
		"`causeway failback --rebuild --topics TOPIC --route ROUTE` again"
	return &procedure{
		Steps: []step{
			// Starts the opposite direction without topics. The next leader finds that it exists.
			prepareStep(),
			// Waits until the source has stopped growing, because Kafka has no conditional deletion. It stores only what it
			// measures.
			{
				Name:        "check",
				Description: "Check that {source} is intact and is no longer written",
				IfStopped:   nothingChanged,
				Observe:     anySource(observeForFailback),
				Checks:      []stepFunc{pure(check.Reachable), pure(check.Leaders), checkConsumers, checkRebuild, reportTails},
			},
			// Compares a topic, stores its settings, deletes it, and creates it. Each attempt starts from what the clusters
			// hold. The next leader compares a topic with records again, and creates a missing one from the stored settings.
			// So does the next rebuild if this one ends early.
			{
				Name:        "delete",
				Description: "Compare the topics, delete them on {source}, and create them again",
				IfStopped:   mayBeDeleted,
				Observe:     withOpposite(anySource(observePromoted)),
				Rechecks:    []stepFunc{pure(check.Reachable)},
				Do:          replaceTopics,
				Preview:     previewDeletion,
			},
			// Gives the opposite direction checkpoints at the start of the logs. The topics are not assigned to it yet, so
			// the next leader can replace them. The report keeps the stranded tails that were deleted.
			{
				Name:        "offsets",
				Description: seedDescription,
				IfStopped:   mayBeDeleted,
				Observe:     withOpposite(anySource(observePromoted)),
				Rechecks:    []stepFunc{pure(check.Reachable), pure(check.Leaders), checkRebuild},
				Do:          seedIfEmpty,
			},
			// As in failback: stores the failback, and then assigns the topics. The next leader changes no checkpoint.
			startOppositeStep(),
		},
		Select:           selector{Promoted: chooseForRebuild},
		Observe:          anySource(observeForFailback),
		CheckRoutes:      checkOpposite,
		Reverses:         true,
		AddsTargetTopics: true,
		Texts:            []status.Procedure{status.InRebuild, status.InFailback},
		Next:             (*advice).afterRebuild,
	}
}

// anySource returns a function that accepts a new cluster in place of the source. A full copy needs no old offsets.
func anySource(read observeFunc) observeFunc {
	return func(ctx context.Context, env *environment, try *attempt) (*observe.Observation, error) {
		observed, err := read(ctx, env, try)
		if err != nil {
			return nil, err
		}
		return observed.WithReplacement(), nil
	}
}

// checkRebuild checks that the topics can be copied in full, and that the source is idle.
func checkRebuild(ctx context.Context, env *environment, try *attempt) error {
	mirrored := mirroredBack(env.directions(), try.undelayed())
	measured, err := env.finder.Measure(ctx, try.undelayed().Without(mirrored), gaps.ForSeeding)
	if err != nil {
		return err
	}
	conclusive := checkTailsQuiet(try, measured, env.cfg.Quiet)

	reversal, found := check.Reversible(measured, env.own.snapshot().mirrored, true)
	try.add(found)
	for name := range mirrored {
		reversal.InFull[name] = try.observed.Topics[name]
	}
	try.reversal = reversal
	if err = checkReplaceable(ctx, env, try); err != nil {
		return err
	}
	if !conclusive {
		return errWatching
	}
	return nil
}

func reportTails(_ context.Context, _ *environment, try *attempt) error {
	try.data.setPartitions(try.reversal.Promoted, try.reversal.Observation)
	return nil
}

func checkReplaceable(ctx context.Context, env *environment, try *attempt) (err error) {
	opposite, _ := env.opposite()
	known := check.RebuildFacts{CreatesTopics: env.cfg.CreatesTopics, OppositeKnown: opposite != nil}
	if opposite != nil {
		if known.Unreadable, err = recordForeignOnSource(ctx, env, opposite, try.reversal); err != nil {
			return err
		}
	}

	both := env.directions()
	known.AllPromoted = both.own.mirrorsNothing()
	known.PromotedBack = map[string]bool{}
	for name, topic := range try.reversal.InFull {
		record := try.reversal.Promotions.Promoted[name]
		known.PromotedBack[name] = record != nil && both.promotedBack(topic.Target, record.At)
	}
	try.add(check.Replaceable(try.reversal, known))
	return nil
}

// recordForeignOnSource stores the records that applications have written to the source since a failback, as gaps of
// the opposite direction. That direction may not have found them yet, and a rebuild lists them as stranded. It returns
// the errors of single source partitions.
func recordForeignOnSource(
	ctx context.Context, env *environment, opposite direction, reversal *check.Reversal,
) (map[route.Partition]error, error) {
	both := env.directions()
	back := map[route.Partition]route.Partition{}
	for _, name := range reversal.TopicsToDelete() {
		target := reversal.InFull[name].Target
		record := reversal.Promotions.Promoted[name]
		if record == nil || record.Failback == "" || both.promotedBack(target, record.At) {
			continue
		}
		for _, p := range reversal.Source.Partitions(name) {
			back[route.Partition{Topic: target, Partition: p.Partition}] = p
		}
	}

	failed, err := opposite.recordForeign(ctx, env.Source, reversal.Source, back)
	unreadable := map[route.Partition]error{}
	for p, cause := range failed {
		unreadable[back[p]] = cause
	}
	return unreadable, err
}

// previewDeletion checks that the topics can return with their settings and their records, and lists the records that
// the rebuild would lose.
func previewDeletion(ctx context.Context, env *environment, try *attempt) error {
	definitions, found := try.memory.replacer.definitions(ctx, try.reversal, finding.Refuses)
	try.add(found)
	limited, cancel := context.WithTimeout(ctx, env.cfg.ReadTimeout)
	defer cancel()
	settings, failed := env.TargetAdmin.DescribeTopicSettings(limited, nil, observe.TargetsOf(try.reversal.InFull)...)

	expiredBefore := map[string]int64{}
	for _, name := range try.reversal.TopicsToDelete() {
		if !env.cfg.SyncsConfigs && definitions[name].ChangesTimestamps() {
			try.notes.AddTopic(finding.Refuses.On(status.TimestampsNotKept).UnlessAccepted(), name, "")
		}
		target := try.reversal.InFull[name].Target
		if failed[target] != nil {
			detail := "its configs cannot be read: " + failed[target].Error()
			try.notes.AddTopic(finding.Refuses.On(status.CopiesMayExpire).UnlessAccepted(), name, detail)
			continue
		}
		own := definitions[name].EffectiveConfigs()
		try.note(check.RebuiltConfigs(name, own, settings[target].Effective))
		expiredBefore[name] = check.ExpiredBefore(own, settings[target].Effective, time.Now())
	}
	listUniqueRecords(ctx, env, try, expiredBefore)
	return nil
}

// listUniqueRecords adds the records that only the source has to a new plan.
func listUniqueRecords(ctx context.Context, env *environment, try *attempt, expiredBefore map[string]int64) {
	purpose := copyscan.ForDeletion
	if try.request.DryRun {
		purpose = copyscan.ForDryRun
	}
	discard := try.request.Discard
	if discard != nil { // more copies expire every moment, so the listing would never match the export
		expiredBefore = nil
	}
	results, err := scanTopics(ctx, env, try, purpose, expiredBefore)
	if err != nil {
		try.found.Add(finding.Warns.On(status.ComparingRecords), err.Error())
	}
	delayed := try.delayed()
	try.data.Compared = err == nil && len(delayed) == 0

	var ranges []copyscan.UniqueRange
	for _, result := range results {
		if !delayed[result.Source.Topic] {
			ranges = append(ranges, result.Unique...)
		}
	}
	allowed := check.NewDiscarded(discard, strandedOnSource(env.directions(), try.reversal))
	if discard != nil {
		try.note(check.UnlistedRecords(ranges, allowed))
		ranges = slices.DeleteFunc(slices.Clone(discard), func(r copyscan.UniqueRange) bool {
			return !try.Plan.Active(r.Topic)
		})
	}
	try.data.UniqueRecords = ranges
	try.note(check.UniqueRecords(ranges, allowed))
}

// strandedOnSource returns the gaps with the code stranded_records that the topics to delete have, by topic.
func strandedOnSource(both directions, reversal *check.Reversal) map[string][]offsets.Gap {
	stranded := map[string][]offsets.Gap{}
	for _, name := range reversal.TopicsToDelete() {
		stranded[name] = slices.DeleteFunc(both.gapsOf(name, reversal.InFull[name].Target), func(g offsets.Gap) bool {
			return gaps.CodeOf(&g) != status.StrandedRecords || reversal.Source.Recreated(name, g.TopicID)
		})
	}
	return stranded
}

// scanTopics compares the topics to delete with the target. It returns a plan.ProgressError if that takes longer than
// Config.ReadTimeout, and the next call continues the scan. A topic that cannot be read gets a finding that delays it.
// expiredBefore holds the results of check.ExpiredBefore by topic, and may be nil.
func scanTopics(
	ctx context.Context, env *environment, try *attempt, purpose string, expiredBefore map[string]int64,
) ([]copyscan.Result, error) {
	stranded := strandedOnSource(env.directions(), try.reversal)
	var inputs []copyscan.Input
	for _, name := range try.reversal.TopicsToDelete() {
		target := try.reversal.InFull[name].Target
		for _, p := range try.reversal.Source.Partitions(name) {
			elsewhere := func(g offsets.Gap) bool { return g.Partition != p.Partition }
			inputs = append(inputs, copyscan.Input{
				Source:        p,
				Target:        route.Partition{Topic: target, Partition: p.Partition},
				ExpiredBefore: expiredBefore[name],
				AddedHeaders:  env.addedHeaders(name, target),
				Stranded:      slices.DeleteFunc(slices.Clone(stranded[name]), elsewhere),
			})
		}
	}
	if len(inputs) == 0 {
		return nil, nil
	}

	ctx, cancel := context.WithTimeout(ctx, env.cfg.ReadTimeout)
	defer cancel()
	results, err := env.scanner.Poll(ctx, purpose, inputs)
	for _, result := range results {
		if result.Err != nil {
			try.found.AddPartition(finding.Delays.On(status.LogsNotCompared), result.Source, result.Err.Error())
		}
	}
	return results, err
}

var (
	errReplacing = errors.New("waiting until the topics are deleted and created again")
	errChanged   = errors.New("comparing the topics again, because one of them has changed during the comparison")
)

// replaceTopics deletes the topics on the source, and creates them again. A topic advances when it is empty and has
// its own settings.
func replaceTopics(ctx context.Context, env *environment, try *attempt) error {
	measured, err := env.finder.Measure(ctx, try.observed, gaps.ForGrowth)
	if err != nil {
		return err
	}
	try.reversal = &check.Reversal{Measurement: measured, InFull: measured.Topics}
	if err = checkReplaceable(ctx, env, try); err != nil {
		return err
	}
	definitions, found := try.memory.replacer.definitions(ctx, try.reversal, finding.Delays)
	try.add(found)
	if try.blocked() {
		return nil
	}

	// The source must not grow during the comparison.
	try.reversal = try.reversal.Without(try.delayed())
	if err = stopOpposite(ctx, env, try.opposite, try.reversal.Observation); err != nil {
		return err
	}
	found, err = try.memory.replacer.finish(ctx, try.reversal, try.opposite.topicRecords(), try.accepts(status.TopicSettingsLost))
	try.add(found)
	if err != nil {
		return err
	}

	// The empty topics advance first, because a blocker of another topic would end the plan for them too.
	try.reversal = try.reversal.Without(try.delayed())
	if remaining := try.reversal.TopicsToDelete(); len(remaining) < len(try.reversal.InFull) {
		for _, name := range remaining {
			try.found.AddTopic(finding.Delays.On(status.ComparingRecords), name, "")
		}
		return nil
	}
	return deleteCompared(ctx, env, try, definitions)
}

// stopOpposite stops the mirroring of the observed topics to the source.
func stopOpposite(ctx context.Context, env *environment, opposite direction, observed *observe.Observation) error {
	// If the plan ends early, the status must show that these topics are no longer mirrored.
	err := env.promotions.Update(ctx, func(state *history.State) (history.Change, error) {
		begun := map[string]*history.Promotion{}
		for name, record := range state.Select(observed.Selects) {
			if record.Failback != "" && record.Rebuilt == nil {
				begun[name] = record.Clone()
				begun[name].Rebuilt = &history.Definition{ID: observed.Source.Topics[name].ID}
			}
		}
		return history.Change{Promoted: begun}, nil
	})
	if err != nil {
		return err
	}

	targets := observe.TargetsOf(observed.Topics)
	var parts []route.Partition
	for _, target := range targets {
		parts = append(parts, observed.Target.Partitions(target)...)
	}
	if err = opposite.stop(ctx, targets); err != nil {
		return err
	}
	if err = env.Assignment.Rebind(ctx); err != nil {
		return err
	}
	if err = opposite.seal(ctx, targets, parts); err != nil {
		return err
	}

	stopped := env.observer.Source(ctx, observed.Names()...)
	for name := range observed.Topics {
		if stopped.Empty(name) != observed.Source.Empty(name) { // a worker has written its first records before it stopped
			return errChanged
		}
	}
	return nil
}

// deleteCompared compares the topics that have records, and deletes them. No other function deletes such a topic.
func deleteCompared(
	ctx context.Context, env *environment, try *attempt, definitions map[string]*history.Definition,
) error {
	results, err := scanTopics(ctx, env, try, copyscan.ForDeletion, nil)
	if err != nil {
		return err
	}
	allowed := check.NewDiscarded(try.data.UniqueRecords, strandedOnSource(env.directions(), try.reversal))
	byTopic := map[string][]copyscan.Result{}
	for _, result := range results {
		try.add(check.UnlistedRecords(result.Unique, allowed))
		byTopic[result.Source.Topic] = append(byTopic[result.Source.Topic], result)
	}
	if try.blocked() {
		return nil
	}

	try.reversal = try.reversal.Without(try.delayed())
	names := try.reversal.TopicsToDelete()
	if len(names) == 0 {
		return nil
	}
	if err = saveDefinitions(ctx, env.promotions, try, definitions, byTopic); err != nil {
		return err
	}
	unfinished := errReplacing // the next attempt checks the result
	for _, name := range names {
		if unchangedSince(ctx, env.observer, byTopic[name]) {
			try.add(try.memory.replacer.replace(ctx, name, definitions[name]))
		} else {
			unfinished = errChanged
		}
	}
	return unfinished
}

// unchangedSince reads the offsets of a topic on both clusters, and reports whether the results of its partitions are
// still valid.
func unchangedSince(ctx context.Context, observer *observe.Observer, results []copyscan.Result) bool {
	if len(results) == 0 {
		return false
	}
	name := results[0].Source.Topic
	target := observer.Target(ctx, results[0].Target.Topic)
	source := observer.Source(ctx, name)
	for i := range results {
		if !results[i].StillValid(source, target) {
			return false
		}
	}
	return len(source.Partitions(name)) == len(results)
}

// saveDefinitions stores the definitions of the topics to delete with their promotions.
func saveDefinitions(ctx context.Context, store *history.Store, try *attempt,
	definitions map[string]*history.Definition, results map[string][]copyscan.Result,
) error {
	names := try.reversal.TopicsToDelete()
	records, err := try.opposite.topicRecords().Get(ctx, names)
	if err != nil {
		return fmt.Errorf("read which topics the route has created on %s: %w", try.data.Source, err)
	}
	return store.Update(ctx, func(state *history.State) (history.Change, error) {
		changed := map[string]*history.Promotion{}
		for _, name := range names {
			if state.Promoted[name] == nil {
				return history.Change{}, finding.Refusal(try.data.Route, status.NotPromoted, name)
			}
			saved := *definitions[name]
			if definitions[name] != state.Rebuilt(name) { // otherwise it describes the topic that was deleted earlier
				saved.Record = records[name]
				for _, result := range results[name] {
					saved.Copies = append(saved.Copies, result.Copies)
				}
			}
			changed[name] = state.Promoted[name].Clone()
			changed[name].Rebuilt = &saved
		}
		return history.Change{Promoted: changed}, nil
	})
}

// seedIfEmpty is seedOpposite, unless a producer has written to one of the new topics.
func seedIfEmpty(ctx context.Context, env *environment, try *attempt) error {
	for _, name := range try.reversal.Without(try.delayed()).TopicsToDelete() {
		try.found.AddTopic(finding.Fails.On(status.WrittenDuringRebuild), name, "")
	}
	if try.blocked() {
		return nil
	}
	return seedOpposite(ctx, env, try)
}
