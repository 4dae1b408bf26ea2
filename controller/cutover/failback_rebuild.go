package cutover

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file has the part of a failback that decides which topics are rebuilt, and passes them to the rebuilder.

// sourceReplacer rebuilds topics on the old source during a failback.
type sourceReplacer struct {
	source     *boundary.Cluster
	assignment Assignment
	own        direction
	records    *topicstate.Store
	gaps       *gaps.Table
	finder     *gaps.Finder
	pair       *directionPair

	reader   topicReader
	starter  oppositeStarter
	reverser reverser
	tools    rebuildTools
}

// decideTopics decides for each topic whether it continues or is rebuilt. The later steps follow the stored decisions.
func (r *sourceReplacer) decideTopics(ctx context.Context, try *attempt) error {
	measured := try.measured
	try.data.setPartitions(measured.Promoted, measured.Observation)

	var decisions []check.Decision
	if try.data.Rebuild {
		for _, name := range try.undelayed().Names() {
			decisions = append(decisions, check.Forced(try.observed, name))
		}
	} else {
		decisions = r.decideFromClusters(ctx, try)
	}
	texts := try.data.Context()
	for i := range decisions {
		decisions[i].Reason = texts.Fill(decisions[i].Reason, cmdline.Scope{})
	}
	try.data.setDecisions(decisions)
	found := check.Decided(decisions, try.data.Rebuild)
	if try.started() {
		try.add(found)
	} else {
		try.note(found) // it then precedes the blockers for the records, which are only its consequences
	}
	return nil
}

func (r *sourceReplacer) decideFromClusters(ctx context.Context, try *attempt) (decisions []check.Decision) {
	measured := try.measured
	source, target := r.tools.rebuildClusters(false)
	onTarget, failed := target.settings(ctx, observe.TargetsOf(measured.Topics))
	var onSource map[string]admin.TopicSettings
	if measured.Replacement == nil {
		onSource, _ = source.settings(ctx, measured.Names()) // the configs of the target almost always decide alone
	}

	for _, name := range try.undelayed().Names() {
		if !measured.Selects(name) { // see mirroredBack
			if decision, decided := check.DecideMirroredBack(try.observed, name); decided {
				decisions = append(decisions, decision)
			}
			continue
		}

		copyName := measured.Topics[name].Target
		decision := check.Decide(measured, name, check.DecisionFacts{
			SourceConfigs: onSource[name].Effective,
			TargetConfigs: onTarget[copyName].Effective,
			Accepted:      try.data.Accept,
			Now:           time.Now(),
		})
		decisions = append(decisions, decision)

		err := failed[copyName]
		if err == nil || decision.Action != check.Continues || measured.Target.Missing(route.Partition{Topic: copyName}) {
			continue
		}
		reason := check.AfterError(status.KeysNotCompared, err)
		try.found.AddTopic(reason, name, "its cleanup.policy on {target} is unknown: "+err.Error())
	}
	return decisions
}

// topicsForRebuilder returns the topics that a failback passes to the rebuilder. With --rebuild, they include the topics
// that the source keeps, because the opposite direction may mirror them already, and must stop before it gets new checkpoints.
// The rebuilder cannot delete those (check.RebuiltTopic.MayDelete).
func topicsForRebuilder(data *planData) map[string]bool {
	topics := data.RebuiltTopics()
	if data.Rebuild {
		for _, decision := range data.Decisions {
			topics[decision.Topic] = true
		}
	}
	return topics
}

// rebuilderOfPromoted returns the rebuilder for the topics that a failback rebuilds, and that are not delayed.
func (r *sourceReplacer) rebuilderOfPromoted(try *attempt) *rebuilder {
	included := topicsForRebuilder(try.data)
	topics := try.undelayed().Topics
	maps.DeleteFunc(topics, func(name string, _ observe.Topic) bool { return !included[name] })
	described := copiedToSource(r.pair.directions(), try.observed, topics)

	rebuilt := try.data.RebuiltTopics()
	for name, topic := range described.Topics {
		topic.MayDelete = rebuilt[name]
		// A hanging transaction keeps a stranded tail from being measured, so it is no stored gap.
		if record := try.measured.Promoted[name]; record != nil && !try.measured.SourceRecreated(name) {
			topic.Gaps = append(topic.Gaps, record.UnknownTails()...)
		}
		described.Topics[name] = topic
	}
	return &rebuilder{
		Rebuild:      described,
		rebuildTools: &r.tools,
		try:          try,
		owner:        promotedTopics{r, try},
		copying:      try.opposite,
	}
}

// copiedToSource describes topics that a failback copies in full.
func copiedToSource(both directions, observed *observe.Observation, topics map[string]observe.Topic) *check.Rebuild {
	described := &check.Rebuild{Standby: observed.Source, Active: observed.Target, Topics: map[string]check.RebuiltTopic{}}
	for name, topic := range topics {
		described.Topics[name] = check.RebuiltTopic{
			OnStandby: name,
			OnActive:  topic.Target,
			Saved:     observed.Promotions.Rebuilt(name),
			Gaps:      both.gapsOf(name, topic.Target),
		}
	}
	return described
}

// checkReplaceable checks that the topics to rebuild can be deleted on the source.
func (r *sourceReplacer) checkReplaceable(ctx context.Context, try *attempt) (err error) {
	rebuilt := r.rebuilderOfPromoted(try)
	if len(rebuilt.Topics) == 0 {
		return nil
	}
	opposite, _ := r.pair.opposite()
	known := check.OldSourceFacts{OppositeKnown: opposite != nil, PromotedBack: map[string]bool{}}
	if opposite != nil {
		if known.Unreadable, err = r.recordForeignOnSource(ctx, opposite, rebuilt.Rebuild); err != nil {
			return err
		}
	}

	both := r.pair.directions()
	known.AllPromoted = both.own.mirrorsNothing()
	// A source that was replaced or has returned empty has no state to read.
	unread := both.oppositeExists && both.opposite == nil && try.observed.Replacement == nil
	for name, topic := range rebuilt.Topics {
		known.PromotedBack[name] = both.movedBack(name)
		if unread && rebuilt.Deletes(name) {
			try.found.AddTopic(finding.Of(status.PromotionsUnknown), name, "the opposite direction has not read its state")
		}
		if both.opposite != nil && both.opposite.StoppedByRebuild(topic.OnActive) { // that direction has the settings
			try.found.AddTopic(finding.Of(status.RebuildInterrupted), name, "")
		}
	}
	try.add(check.OldSource(try.measured, rebuilt.Rebuild, known))
	rebuilt.checkStandby(ctx)
	return nil
}

// recordForeignOnSource stores the records that applications have written to the source since a failback, as gaps of
// the opposite direction. That direction may not have found them yet, and a rebuild lists them as stranded. It returns
// the errors of single source partitions.
func (r *sourceReplacer) recordForeignOnSource(
	ctx context.Context, opposite direction, rebuild *check.Rebuild,
) (map[route.Partition]error, error) {
	both := r.pair.directions()
	back := map[route.Partition]route.Partition{}
	for _, name := range rebuild.ToDelete() {
		target := rebuild.Topics[name].OnActive
		record := both.own.Promoted[name]
		if record == nil || !record.FailedBack() || both.movedBack(name) {
			continue
		}
		for _, p := range rebuild.Standby.Partitions(name) {
			back[route.Partition{Topic: target, Partition: p.Partition}] = p
		}
	}

	failed, err := opposite.recordForeign(ctx, r.source, rebuild.Standby, back)
	unreadable := map[route.Partition]error{}
	for p, cause := range failed {
		unreadable[back[p]] = cause
	}
	return unreadable, err
}

func (r *sourceReplacer) previewDeletion(ctx context.Context, try *attempt) error {
	if len(topicsForRebuilder(try.data)) > 0 {
		r.rebuilderOfPromoted(try).preview(ctx)
	}
	return nil
}

// replacePromoted deletes the topics to rebuild on the source, and creates them again. The other topics advance first, so
// that a long comparison does not leave them without a second copy.
func (r *sourceReplacer) replacePromoted(ctx context.Context, try *attempt) (err error) {
	decided := topicsForRebuilder(try.data)
	names := slices.DeleteFunc(try.Names(), func(name string) bool { return !decided[name] })
	if len(names) < len(try.Names()) {
		postpone(try, names)
		return nil
	}

	if try.observed, err = r.starter.withOpposite(anySource(r.reader.observePromoted))(ctx, try); err != nil {
		return err
	}
	try.add(check.Reachable(try.observed))
	if try.blocked() {
		return nil
	}
	if try.measured, err = r.finder.Measure(ctx, try.observed, gaps.ForGrowth); err != nil {
		return err
	}
	if err = r.checkReplaceable(ctx, try); err != nil {
		return err
	}
	return r.rebuilderOfPromoted(try).replace(ctx)
}

// seedIfEmpty is seedOpposite, unless a producer has written to one of the rebuilt topics.
func (r *sourceReplacer) seedIfEmpty(ctx context.Context, try *attempt) error {
	rebuilt := r.rebuilderOfPromoted(try)
	rebuilt.checkEmpty()
	if try.blocked() {
		return nil
	}
	if err := r.reverser.seedOpposite(ctx, try); err != nil || len(rebuilt.Topics) == 0 {
		return err
	}
	// These gaps would apply again if the opposite direction lost its state.
	return r.gaps.Change(ctx, rebuilt.Names(), func(name string, known []offsets.Gap) []offsets.Gap {
		return rebuilt.Topics[name].Saved.WithoutDeleted(known)
	})
}

// promotedTopics implements rebuildOwner for the topics of a failback.
type promotedTopics struct {
	*sourceReplacer

	try *attempt
}

func (o promotedTopics) stop(ctx context.Context, rebuild *check.Rebuild) error {
	err := o.records.Update(ctx, func(state *topicstate.Table) (topicstate.Change, error) {
		begun := map[string]*topicstate.Promotion{}
		for name := range rebuild.Topics {
			if record := state.Promoted[name]; record != nil && record.FailedBack() && record.Rebuilt == nil {
				begun[name] = record.Clone()
				begun[name].Rebuilt = &topicstate.Definition{ID: rebuild.Standby.Topics[name].ID}
			}
		}
		return topicstate.Change{Promoted: begun}, nil
	})
	if err != nil {
		return err
	}

	// If the plan ends early, this direction must report that these topics are no longer mirrored.
	if err = o.pair.publish(ctx); err != nil {
		return err
	}

	targets := rebuild.ActiveNames(rebuild.Names())
	var parts []route.Partition
	for _, target := range targets {
		parts = append(parts, rebuild.Active.Partitions(target)...)
	}
	if err = o.try.opposite.stop(ctx, targets); err != nil {
		return err
	}
	if err = o.assignment.Rebind(ctx); err != nil {
		return err
	}
	return o.try.opposite.seal(ctx, targets, parts)
}

func (o promotedTopics) withDefinitions(
	state *topicstate.Table, definitions map[string]*topicstate.Definition,
) (topicstate.Change, error) {
	changed := map[string]*topicstate.Promotion{}
	for name, definition := range definitions {
		if state.Promoted[name] == nil {
			return topicstate.Change{}, finding.Refusal(o.try.data.Route, status.NotPromoted, name)
		}
		changed[name] = state.Promoted[name].Clone()
		changed[name].Rebuilt = definition
	}
	return topicstate.Change{Promoted: changed}, nil
}

func (o promotedTopics) mirrored(
	ctx context.Context, rebuild *check.Rebuild,
) (map[route.Partition]copyscan.Mirrored, error) {
	measured := o.try.measured
	all := map[route.Partition]copyscan.Mirrored{}
	notFailedBack := map[string]bool{}
	for p, cut := range topicstate.Partitions(measured.Promoted) {
		notFailedBack[p.Topic] = true
		_, selected := rebuild.Topics[p.Topic]
		checkpoint, started := measured.Started(p)
		if !selected || !started || !cut.Proven || measured.SourceRecreated(p.Topic) || measured.TargetLost(p) {
			continue
		}
		to := measured.TargetOf(p)
		reversed := (&boundary.Boundary{Checkpoint: checkpoint}).ReverseSeed(to, 0, checkpoint.SourceOffset)
		reversed.Continuity = checkpoint.Continuity.Reversed(route.OffsetPair{}, false)
		all[p] = copyscan.NewMirrored(&reversed, rebuild.Active.Of(to).Start, cut.Target, cut.Source)
	}

	opposite, _ := o.pair.opposite()
	if opposite == nil {
		return all, nil
	}
	copies, err := opposite.findCopies(ctx, o.source, rebuild.Without(notFailedBack))
	maps.Copy(all, copies)
	return all, err
}
