package cutover

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// rebuild deletes the copies of mirrored topics on the target, and copies the topics again. The applications stay on the
// source. rebuilder.go has the code that it shares with a failback.
//
// No step commits, so a failover can cancel the plan at any time. If the leader dies, the next leader repeats the current
// step. The comments say why that is safe.
func (s *steps) rebuild() *procedure {
	const mayBeDeleted = "the topics may be deleted on {target}, and may not be mirrored until you run " +
		"`causeway topics rebuild TOPIC --route ROUTE` again"
	checks := []stepFunc{
		pure(check.Reachable),
		pure(check.Leaders),
		s.copyChecker.checkMirrored,
		s.copyChecker.checkExclusiveTargets,
	}
	return &procedure{
		Steps: []step{
			// Changes nothing.
			{
				Name:        "check",
				Description: "Check that only this route uses the topics on {target}",
				IfStopped:   NothingChanged,
				Observe:     s.copyReplacer.observeAnyTarget,
				Checks:      slices.Concat(checks, []stepFunc{s.reader.awaitTargetTransactions}),
				Do:          s.copyChecker.awaitProducers,
			},
			// Stops a topic, compares it, stores its settings, deletes it, and creates it. Each attempt starts from
			// what the clusters hold. The next leader compares a topic with records again, and creates a missing one
			// from the stored settings. So does the next rebuild if this one ends early.
			{
				Name:        "delete",
				Description: "Stop mirroring the topics, compare them, delete them on {target}, and create them again",
				IfStopped:   mayBeDeleted,
				Observe:     s.copyReplacer.observeAnyTarget,
				Rechecks:    checks,
				Do: func(ctx context.Context, try *attempt) error {
					if try.newTarget {
						return s.copyReplacer.bindNewTarget(ctx, try)
					}
					return s.copyReplacer.rebuilderOfCopies(try).replace(ctx)
				},
				Preview: s.copyChecker.previewRebuild,
			},
			// Replaces the checkpoints and the known gaps. The topics are not assigned, so the next leader can do it again.
			{
				Name:        "offsets",
				Description: "Set the checkpoints to the log start offsets of {source}; route.start does not apply",
				IfStopped:   mayBeDeleted,
				Observe:     s.reader.observeCommitted,
				Rechecks:    checks,
				Do:          s.copyReplacer.seedFullCopy,
			},
			// Assigns the topics. The next leader changes no checkpoint. rebuildWatcher follows the copy from here.
			{
				Name:        "start",
				Description: "Start copying from {source} to {target}, also in paused partitions",
				IfStopped:   mayBeDeleted,
				Observe:     s.reader.observeCommitted,
				Rechecks:    []stepFunc{pure(check.Reachable)},
				Do:          s.copyReplacer.startFullCopy,
			},
		},
		Select:  selector{Mirrored: true, Promoted: chooseForRebuild},
		Observe: s.copyReplacer.observeAnyTarget,
		Texts:   []status.Procedure{status.InRebuild},
		Next:    (*advice).afterRebuild,
	}
}

// copiesToRebuild returns the observation of the topics that the plan rebuilds on the target, and that are not delayed.
func copiesToRebuild(try *attempt) *observe.Observation {
	observed := try.undelayed()
	if try.data.RebuildsAll() {
		return observed
	}
	rebuilt := try.data.RebuiltTopics()
	others := map[string]bool{}
	for name := range observed.Topics {
		others[name] = !rebuilt[name]
	}
	return observed.Without(others)
}

// copyReplacer rebuilds the copies of mirrored topics on the target.
type copyReplacer struct {
	readTimeout   time.Duration
	route         route.Route
	target        *boundary.Cluster
	unboundTarget *wire.Client
	assignment    Assignment
	own           direction
	records       *topicstate.Store
	gaps          *gaps.Table
	pair          *directionPair

	reader topicReader
	tools  rebuildTools
}

// rebuilderOfCopies returns the rebuilder for copiesToRebuild.
func (r *copyReplacer) rebuilderOfCopies(try *attempt) *rebuilder {
	observed := copiesToRebuild(try)
	topics := map[string]check.RebuiltTopic{}
	for name, topic := range observed.Topics {
		topics[name] = check.RebuiltTopic{
			OnStandby: topic.Target,
			OnActive:  name,
			MayDelete: true,
			Saved:     cmp.Or(observed.Promotions.RebuildOf(name), &topicstate.Rebuild{}).Definition,
			Gaps:      gaps.Flipped(observed.Gaps[name]),
		}
	}
	return &rebuilder{
		Rebuild:      &check.Rebuild{Standby: observed.Target, Active: observed.Source, OnTarget: true, Topics: topics},
		rebuildTools: &r.tools,
		try:          try,
		owner:        mirroredTopics{r, observed},
		copying:      r.own,
	}
}

// copyChecker checks that copies on the target may be deleted.
type copyChecker struct {
	quiet     time.Duration
	state     Store
	selection Selection
	topology  Topology
	observer  *observe.Observer
	pair      *directionPair

	routeChecker routeChecker
	copyReplacer copyReplacer
}

// checkMirrored checks that the target is the standby of the topics.
func (c *copyChecker) checkMirrored(ctx context.Context, try *attempt) error {
	mirrored, err := c.observer.Topics(ctx)
	if err != nil {
		return err
	}
	try.add(check.Mirrored(try.undelayed(), mirrored))
	if try.newTarget {
		checkNewTarget(try, mirrored)
	}
	return nil
}

// checkExclusiveTargets checks that no application and no other route uses the target topics.
func (c *copyChecker) checkExclusiveTargets(ctx context.Context, try *attempt) error {
	observed := copiesToRebuild(try)
	writers, err := c.routeChecker.otherWriters(ctx, observed)
	if err != nil && !try.newTarget { // a new target cannot be asked until the direction is bound to it
		try.found.Add(finding.Of(status.RoutesUnknown), err.Error())
	}
	try.add(check.ExclusiveTargets(observed, writers))
	if try.found.Has(status.RebuildImpossible) {
		return nil
	}

	impossible := finding.Of(status.RebuildImpossible)
	opposite := c.pair.directions().opposite
	for _, name := range observed.Names() {
		target := observed.Topics[name].Target
		if err := c.selection.Permit(name, target); err != nil { // a stored plan must not delete other topics
			try.found.AddTopic(impossible, name, err.Error())
		}
		if reason := c.selection.CopyOnlyByConfig(name); reason != "" { // a reload can follow the stop of the topic
			try.found.AddTopic(impossible, name, "it is copy-only, because "+string(reason))
		}
		if opposite != nil && opposite.plans.Busy(target) {
			try.found.AddTopic(finding.Of(status.CutoverInProgress).In(status.CaseOpposite), name, "")
		}
	}
	_, unreadable := boundary.LoadEach(ctx, c.state, observed.Partitions)
	for _, p := range observed.Partitions {
		if err := unreadable[p]; errors.Is(err, offsets.ErrCorrupt) && !errors.Is(err, offsets.ErrMissing) {
			try.found.AddPartition(impossible, p, err.Error()) // the step "offsets" could not replace it
		}
	}
	c.copyReplacer.rebuilderOfCopies(try).checkStandby(ctx)
	return nil
}

// otherWriters names another route that writes a target topic, by that topic. With an error, the result is incomplete.
func (c *routeChecker) otherWriters(ctx context.Context, observed *observe.Observation) (map[string]string, error) {
	others := c.topology.Others()
	writers := map[string]string{}
	for target, id := range others.Writers {
		writers[target] = id.Name
	}
	if c.configs == nil || others.Unknown != nil {
		return writers, others.Unknown
	}

	var topics []metasync.Topic
	for name, topic := range observed.Topics {
		if writers[topic.Target] == "" {
			topics = append(topics, metasync.Topic{Source: name, Target: topic.Target})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, c.readTimeout)
	defer cancel()
	published, err := c.configs.OtherWriters(ctx, topics)
	maps.Copy(writers, published)
	return writers, err
}

// awaitProducers lets the quiet period pass between the listing and the last comparison. A producer that still writes to
// the target then ends the plan with a record that is not listed. The growth of the target would not show that producer,
// because the workers write too.
func (c *copyChecker) awaitProducers(_ context.Context, try *attempt) error {
	if time.Since(try.Since) < c.quiet {
		return plan.ProgressError("checking that no producer writes to the topics on " + try.data.Target)
	}
	return nil
}

func (c *copyChecker) previewRebuild(ctx context.Context, try *attempt) error {
	try.data.WholeRoute = false // the plan never covers future topics
	if try.found.Has(status.RebuildImpossible) {
		return nil
	}
	topics := try.topics()
	for _, name := range try.Names() {
		decision := check.Requested(name)
		if target := topics[name].Target; target != name {
			decision.Reason += "; its copy is named " + target
		}
		try.data.Decisions = append(try.data.Decisions, decision)
	}
	try.note(check.Decided(try.data.Decisions, true))

	for _, p := range try.observed.Partitions { // the new copy does not use the spill files
		reported := try.observed.Reported(p)
		if reported.SpilledBytes > 0 && reported.Acked < try.observed.Source.Of(p).Start {
			try.notes.AddPartition(finding.Of(status.SpillNotWritten), p, "")
		}
	}
	c.previewCopies(ctx, try)
	return nil
}

// previewCopies reports what the deletion of the topics on the target would lose.
func (c *copyChecker) previewCopies(ctx context.Context, try *attempt) {
	rebuilt := c.copyReplacer.rebuilderOfCopies(try)
	read := c.topology.Others().ReadFromTarget
	for _, name := range rebuilt.ToDelete() {
		if read[rebuilt.Topics[name].OnStandby] {
			inUse := finding.Of(status.StandbyInUse).In(status.CaseOtherRoute)
			try.notes.AddTopic(inUse, name, "another route mirrors it from {target}")
		}
	}
	rebuilt.preview(ctx)
}

// seedFullCopy replaces the checkpoints and the gaps of the topics, unless a producer has written to the new target topics.
func (r *copyReplacer) seedFullCopy(ctx context.Context, try *attempt) error {
	rebuilt := r.rebuilderOfCopies(try)
	rebuilt.checkEmpty()
	if try.blocked() || len(rebuilt.Topics) == 0 {
		return nil
	}
	if err := rebuilt.stopWorkers(ctx); err != nil { // an operator may have added a topic again
		return err
	}

	var seeds []offsets.Checkpoint
	returned := map[string]*boundary.Returned{}
	for name := range rebuilt.Topics {
		seeds = append(seeds, fullCopySeeds(rebuilt.Active, name, int(try.observed.Topics[name].Partitions))...)
		if try.observed.Promotions.Returned[name] != nil { // its offsets are those of the deleted topic
			returned[name] = &boundary.Returned{}
		}
	}
	if err := r.own.storeCheckpoints(ctx, seeds, replacedTargetsOf(rebuilt.Rebuild)); err != nil {
		return err
	}
	if err := r.records.Put(ctx, topicstate.Change{Returned: returned}); err != nil {
		return err
	}
	return r.gaps.Change(ctx, rebuilt.Names(), func(name string, _ []offsets.Gap) []offsets.Gap {
		return rebuilt.RemainingGaps(name)
	})
}

// startFullCopy resumes the topics.
func (r *copyReplacer) startFullCopy(ctx context.Context, try *attempt) error {
	counts := map[string]int32{}
	rebuilt := map[string]*topicstate.Rebuild{}
	for name, topic := range try.topics() {
		if !try.observed.Promotions.StoppedByRebuild(name) { // the step is repeated
			continue
		}
		rebuilt[name] = progressOf(try.observed.Source, name, topic.Target)
		counts[name] = cmp.Or(int32(len(rebuilt[name].Ends)), topic.Partitions)
	}
	if err := startMirroring(ctx, r.own, try, counts, rebuilt); err != nil {
		return err
	}
	r.own.refreshVerdict(ctx, counts)
	return nil
}

// mirroredTopics implements rebuildOwner for the topics that the direction mirrors.
type mirroredTopics struct {
	*copyReplacer

	observed *observe.Observation
}

// stop does not seal the checkpoints, so that an operator can continue the old copy if the plan ends before the deletion.
func (m mirroredTopics) stop(ctx context.Context, rebuild *check.Rebuild) error {
	err := m.records.Update(ctx, func(state *topicstate.Table) (topicstate.Change, error) {
		begun := map[string]*topicstate.Rebuild{}
		for name, topic := range rebuild.Topics {
			if !state.StoppedByRebuild(name) {
				begun[name] = progressOf(rebuild.Active, name, topic.OnStandby)
				begun[name].Stopped = true
			}
		}
		return topicstate.Change{Rebuilds: begun}, nil
	})
	if err != nil {
		return err
	}
	if err = m.assignment.Stop(ctx, rebuild.Names()); err != nil {
		return err
	}
	return m.assignment.Stopped(ctx, rebuild.Names())
}

func (mirroredTopics) withDefinitions(
	state *topicstate.Table, definitions map[string]*topicstate.Definition,
) (topicstate.Change, error) {
	changed := map[string]*topicstate.Rebuild{}
	for name, definition := range definitions {
		if !state.StoppedByRebuild(name) {
			return topicstate.Change{}, errChanged
		}
		changed[name] = new(*state.Rebuilds[name])
		changed[name].Definition = definition
	}
	return topicstate.Change{Rebuilds: changed}, nil
}

func (m mirroredTopics) mirrored(
	ctx context.Context, rebuild *check.Rebuild,
) (map[route.Partition]copyscan.Mirrored, error) {
	// A source that has lost records and has grown again fits the checkpoint. Only the worker knows of that loss.
	diverged := map[string]bool{}
	for _, p := range m.observed.Partitions {
		conditions := m.observed.Reported(p).Conditions
		if status.Has(conditions, status.SourceDiverged) || status.Has(conditions, status.SourceTopicRecreated) {
			diverged[p.Topic] = true
		}
	}
	return m.own.findCopies(ctx, m.target, rebuild.Without(diverged))
}
