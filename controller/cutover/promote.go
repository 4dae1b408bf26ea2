package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/cutover/standby"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// promote is a planned cutover. The operator stops the applications, runs it, and starts them on the target. No record
// stays on the source, and each group continues at its next record. switch.go has the variant for running clients.
//
// If the leader dies, the next leader repeats the current step. The comments say why that is safe. procedure.go
// describes the fields of a procedure and of a step.
func (s *steps) promote() *procedure {
	return &procedure{
		Steps: []step{
			// Waits until the source is idle and completely mirrored. It changes nothing. The next leader watches the
			// source for a whole quiet period again.
			s.drainer.drainStep(),
			// Commits the translated offsets on the target, and checks that the source is still idle. Group sync does the
			// same all the time, so a repetition is harmless. This is the last step that can time out or be canceled.
			s.drainer.groupsStep(),
			// Marks each topic as promoted in the state, and then removes it from the assignment. If the leader dies in
			// between, the workers continue until the next leader stops them. That leader keeps the stored promotions.
			s.stopper.stopStep(),
			// Fences the workers: seals the checkpoints, so that no worker starts, and raises the producer epoch of each
			// worker that has not confirmed its stop. It then stores the target offsets at which the copies end. The next
			// leader finds the fence in place, and reads the same offsets.
			s.fencer.recordStep(s.fencer.recordAndReport),
			// Applies the write ACLs and the topic configs that a standby must not have. An error that persists becomes a
			// warning (attemptRelease). The next leader applies what still differs, and may emit the events a second time.
			s.releaser.releaseStep(),
		},
		Select:       selector{Mirrored: true, Promoted: chooseForPromote},
		Observe:      s.drainer.observeForPromote,
		Preflight:    []stepFunc{s.routeChecker.checkOtherGateways, s.limitChecker.checkPromoteLimits},
		CheckRoutes:  s.routeChecker.checkWayBack,
		Move:         gateways.Move{Drained: true},
		WithGateways: s.promoteWithSwitch,
		Texts:        []status.Procedure{status.InPromote},
		Next:         (*advice).afterPromotion,
	}
}

// promoteAndReverse is a promote, followed by a failback that makes the source the standby.
func (s *steps) promoteAndReverse() *procedure {
	return &procedure{
		Steps: []step{
			// Starts the opposite direction without topics. It comes first, so that its failure leaves nothing promoted.
			// The next leader finds that the direction exists.
			s.starter.prepareStep(),

			// The steps of promote.
			s.drainer.drainStep(),
			s.drainer.groupsStep(),
			s.stopper.stopStep(),
			s.fencer.recordStep(s.fencer.recordAndReport),
			s.releaser.releaseStep(),

			// Gives the opposite direction its checkpoints. The topics are not assigned to it yet, so the next leader can
			// replace them. If this step ends early, the result is that of a plain promote.
			s.reverser.reverseOffsetsStep(),
			// Stores the failback, and then assigns the topics to the opposite direction. The next leader changes no
			// checkpoint.
			s.starter.startOppositeStep(),
		},
		Select:       selector{Mirrored: true, Promoted: chooseForPromote},
		Observe:      s.drainer.observeForPromote,
		Preflight:    []stepFunc{s.routeChecker.checkOtherGateways, s.limitChecker.checkPromoteLimits},
		CheckRoutes:  s.routeChecker.checkOpposite,
		Move:         gateways.Move{Drained: true},
		WithGateways: s.promoteAndReverseWithSwitch,
		Reverses:     true,
		Texts:        []status.Procedure{status.InReverse, status.InPromote},
		Next:         (*advice).afterReverse,
	}
}

// drainer has the steps of a promote that wait for the source to be idle and completely mirrored.
type drainer struct {
	readTimeout time.Duration
	quiet       time.Duration
	groups      groupSync
	observer    *observe.Observer
	comparer    *standby.Comparer
	watcher     *gaps.Watcher

	reader           topicReader
	selector         topicSelector
	limitChecker     limitChecker
	companionChecker companionChecker
}

// observeForPromote reads what the dry run needs.
func (d *drainer) observeForPromote(ctx context.Context, try *attempt) (*observe.Observation, error) {
	d.limitChecker.refreshInventory(ctx, try)
	observed, err := d.reader.observeWithForecast(ctx, try, observe.BothClusters)
	if err != nil {
		return nil, err
	}
	observed = d.withForeignRecords(ctx, try, observed)
	d.comparer.Record(observed)
	if observed.Source.Err != nil || observed.Target.Err != nil {
		return observed, nil //nolint:nilerr // the checks report an unreachable cluster as a blocker
	}
	if !try.data.movesClients() { // the time of the group sync then counts towards the quiet period
		try.memory.growth.Track(observed, time.Now(), d.quiet)
	}
	synced, err := d.groups.sync(ctx, groupsync.Request{})
	return observed.WithGroups(synced), err
}

// withForeignRecords adds the records that producers have written to the target since the periodic search.
func (d *drainer) withForeignRecords(
	ctx context.Context, try *attempt, observed *observe.Observation,
) *observe.Observation {
	if observed.Source.Err != nil || observed.Target.Err != nil {
		return observed
	}
	limited, cancel := context.WithTimeout(ctx, d.readTimeout)
	defer cancel()
	if err := d.watcher.Foreign.Examine(limited, observed); err != nil {
		try.notes.Add(finding.Of(status.ClustersNotCompared), "search {target} for foreign records: "+err.Error())
	}
	observed = d.observer.WithKnownGaps(ctx, observed)
	try.data.setPartitions(observed.IfPromoted(), observed)
	return observed
}

func (d *drainer) drainStep() step {
	return step{
		Name:        "drain",
		Description: "Wait until the producers have stopped and {target} has every record",
		IfStopped:   NothingChanged,
		Observe:     d.reader.observeCommitted,
		Checks:      []stepFunc{pure(check.Drained), d.checkQuiet},
	}
}

// stillWatching returns the error of a step that has not observed the source for long enough.
func stillWatching(try *attempt) error {
	return plan.ProgressError("checking that the topics on " + try.data.Source + " have stopped growing")
}

// checkQuiet waits until the source has not grown for the quiet period, and has no open transaction. The producers may
// still run during the dry run, which therefore only refuses a transaction that does not end.
func (d *drainer) checkQuiet(ctx context.Context, try *attempt) error {
	observed := try.undelayed()
	if !try.started() {
		stalled := d.reader.stalledTransactions(ctx, observed, d.quiet)
		try.add(check.OpenTransactions(stalled, finding.Of(status.OpenTransaction).In(status.CaseStalled)))
		return nil
	}

	growing, conclusive := try.memory.growth.Track(observed, time.Now(), d.quiet)
	// The producers come first, because they are the cause of the other findings.
	try.found = append(check.Quiet(observed, growing), try.found...)
	if !conclusive {
		return stillWatching(try)
	}
	if try.blocked() { // running producers always have open transactions
		return nil
	}
	return d.reader.awaitSourceTransactions(ctx, try, observed)
}

func (d *drainer) groupsStep() step {
	return step{
		Name:        "groups",
		Description: "Sync the consumer groups a last time",
		IfStopped:   NothingChanged,
		Observe:     d.syncAndObserve,
		Rechecks:    []stepFunc{pure(check.Drained), d.checkQuiet}, // a producer may have started again
		Checks: []stepFunc{
			checkDiscovered,
			d.checkGroups,
			d.companionChecker.checkCompanion,
			d.limitChecker.recheckLimits,
		},
		Do:      reportGroups,
		Preview: reportGroups,
	}
}

// syncAndObserve reads the logs after the last round of group sync, so that the checks notice a write during that round.
func (d *drainer) syncAndObserve(ctx context.Context, try *attempt) (*observe.Observation, error) {
	if err := d.selector.addNewTopics(ctx, try); err != nil {
		return nil, err
	}
	synced, err := d.groups.sync(ctx, groupsync.Request{})
	if err != nil {
		return nil, err
	}
	observed, err := d.reader.observeCommitted(ctx, try)
	if err != nil {
		return nil, err
	}
	return observed.WithGroups(synced), nil
}

func (d *drainer) checkGroups(ctx context.Context, try *attempt) error {
	try.add(check.WholeApplications(try.undelayed(), try.Pending, try.policy))
	observed := try.undelayed()
	try.add(check.Groups(observed, d.observer.RecordEnds(ctx, observed)))
	if try.procedure.Reverses {
		try.add(check.GroupsLeftRunning(observed))
	}
	return nil
}

// reportGroups adds where the groups resume to the report, and updates the partition counts of the plan. This is the last
// observation that a promote makes of the source, so it also sets the recovery points.
func reportGroups(_ context.Context, try *attempt) error {
	observed := try.undelayed()
	selected := observed.Selects
	if !try.started() { // the forecast covers the delayed topics too, or their groups would seem not to be synced
		selected = try.observed.Selects
	}
	try.addGroups(observed.Groups, selected)
	maps.Copy(try.data.Topics, observed.Topics)
	records := observed.IfPromoted()
	for name, record := range records { // only the dry run of a failover reads the source
		record.RecoveryPoint = observed.RecoveryPoint(name, try.data.RecoveryPoints[name])
	}
	try.data.setRecoveryPoints(records)
	try.data.AllTopicsUntil = observed.Status.AllTopicsUntil()
	return nil
}

// stopper has the step "stop".
type stopper struct {
	assignment Assignment
	groups     groupSync
	observer   *observe.Observer
	records    *topicstate.Store
	pair       *directionPair
}

func (s *stopper) stopStep() step {
	return step{
		Name:        "stop",
		Description: "Mark the topics as promoted, and stop mirroring them",
		Commits:     true,
		Do:          s.stopTopics,
	}
}

// stopTopics stores the promotions before it stops the topics, so that a stopped topic cannot be added again.
func (s *stopper) stopTopics(ctx context.Context, try *attempt) error {
	promoted := s.records.Table().Promoted
	topics := try.topics()
	maps.DeleteFunc(topics, func(name string, _ observe.Topic) bool { return promoted[name] != nil })
	if len(topics) > 0 {
		// This is the last chance to get the source's log end offsets from the workers.
		observed, err := s.observer.All(ctx, topics, observe.TargetOnly)
		if err != nil {
			return err
		}
		records := observed.IfPromoted()
		now := time.Now().UTC()
		for name, record := range records {
			record.RecoveryPoint = observed.RecoveryPoint(name, try.data.RecoveryPoints[name])
			record.Kind = string(try.data.Kind)
			record.Plan = try.Plan.ID
			record.At = now
		}
		next, err := s.pair.directions().after(topicstate.Promote, observed.Topics)
		if err != nil {
			return err
		}
		if err := s.records.Put(ctx, topicstate.Change{Transitions: next, Promoted: records}); err != nil {
			return err
		}
	}
	if s.groups.enabled() && !try.data.knowsGroups() { // a long round would continue to commit offsets in the promoted topics
		s.groups.Restart()
	}
	return s.assignment.Stop(ctx, try.Names())
}

// fencer has the step "record".
type fencer struct {
	readTimeout time.Duration
	stopTimeout time.Duration
	state       Store
	target      *boundary.Cluster
	selection   Selection
	assignment  Assignment
	lineage     Lineage
	observer    *observe.Observer
	records     *topicstate.Store
	gaps        *gaps.Table
	finder      *gaps.Finder
}

// recordStep returns the step for recordOffsets or recordAndReport.
func (f *fencer) recordStep(do stepFunc) step {
	return step{
		Name:        "record",
		Description: "Block late writes of the workers (until a topic is recreated), and record the cutover offsets",
		Commits:     true,
		Observe:     f.observeStopped,
		Rechecks:    []stepFunc{pure(check.Target)},
		Do:          do,
		Preview:     previewOffsets,
	}
}

// observeStopped gives the workers time to confirm their stop. Such a worker needs no fence, which would take a target
// offset.
func (f *fencer) observeStopped(ctx context.Context, try *attempt) (*observe.Observation, error) {
	if remaining := f.stopTimeout - time.Since(try.Since); remaining > 0 {
		limited, cancel := context.WithTimeout(ctx, remaining)
		defer cancel()
		if err := f.assignment.Stopped(limited, try.Names()); err != nil && limited.Err() == nil {
			return nil, err
		}
	}

	promoted := f.records.Table().Promoted
	topics := try.topics()
	for name, topic := range topics {
		if promoted[name] == nil || promoted[name].Target != topic.Target { // a stored plan must not touch other topics
			return nil, finding.Refusal(try.data.Route, status.NotPromoted, name)
		}
		topics[name] = observe.TopicOf(promoted[name])
	}
	return f.observer.Logs(ctx, topics, observe.TargetOnly)
}

func (f *fencer) recordAndReport(ctx context.Context, try *attempt) error {
	if err := f.recordOffsets(ctx, try); err != nil {
		return err
	}
	return f.reportOffsets(ctx, try, try.undelayed())
}

// recordOffsets fences the workers, and stores where the mirrored records end. It needs only the target. A partition
// that cannot be fenced or read delays only its own topic.
func (f *fencer) recordOffsets(ctx context.Context, try *attempt) error {
	try.add(check.TargetLeaders(try.observed))
	parts, err := f.fenceWorkers(ctx, try)
	if err != nil {
		return err
	}
	parts = withoutTopics(parts, try.delayed())
	try.add(readEndings(ctx, f.target, parts, f.selection.Permit))
	parts = withoutTopics(parts, try.delayed())

	try.observed = try.undelayed().WithSealed(parts)
	if len(try.observed.Topics) == 0 {
		return nil
	}
	if err = storeEndings(ctx, f.records, f.gaps, try.observed, parts); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, f.readTimeout)
	defer cancel()
	if err := f.lineage.Record(ctx); err != nil { // a failover must not wait for a group coordinator
		try.found.Add(finding.Of(status.PromotionNotMarked), err.Error())
	}
	return nil
}

func withoutTopics(parts []boundary.CutPartition, topics map[string]bool) []boundary.CutPartition {
	return slices.DeleteFunc(parts, func(p boundary.CutPartition) bool { return topics[p.Checkpoint.Partition.Topic] })
}

// fenceWorkers fences the partitions, and returns them with their sealed checkpoints.
func (f *fencer) fenceWorkers(ctx context.Context, try *attempt) (parts []boundary.CutPartition, err error) {
	observed := try.undelayed()
	targets := map[route.Partition]route.Partition{}
	for _, p := range observed.Partitions {
		// Stored state must not fence the producers of other topics.
		if to := observed.TargetOf(p); f.selection.Permit(p.Topic, to.Topic) == nil {
			targets[p] = to
		}
	}
	results := boundary.Fence(ctx, f.state, f.target, targets)

	unfenced := map[string]string{} // the reasons, by worker
	for _, p := range observed.Partitions {
		part := observed.Cut(p)
		result, permitted := results[p]
		if !permitted || errors.Is(result.Err, offsets.ErrCorrupt) {
			// No retry can help, and no worker can start the partition.
			unfenced["of partition "+p.String()] = cmp.Or(result.Err, route.ErrNotAllowed).Error()
			parts = append(parts, part)
			continue
		}
		for _, worker := range result.Unfenced {
			unfenced[worker] = result.Reason
		}
		if result.Err != nil { // the result may have no checkpoint
			try.found.AddPartition(finding.Of(status.TargetPartitionOffline), p, result.Err.Error())
			continue
		}
		part.Checkpoint = result.Checkpoint
		parts = append(parts, part)
	}

	if len(unfenced) > 0 { // the end of a worker's session is then the best evidence that it has stopped
		if err = f.assignment.Stopped(ctx, try.Names()); err != nil {
			return nil, err
		}
	}
	for _, worker := range slices.Sorted(maps.Keys(unfenced)) {
		try.found.Add(finding.Of(status.FenceUnavailable), "worker "+worker+" ("+unfenced[worker]+")")
	}
	return parts, nil
}

// readEndings reads where the copies end in fenced partitions, and deletes the fillers of an interrupted padding.
func readEndings(
	ctx context.Context, target *boundary.Cluster, parts []boundary.CutPartition, permit func(topic, target string) error,
) (found finding.Set) {
	// A long search for fillers must not fail the other topics.
	ctx, cancel := context.WithTimeout(ctx, plan.AttemptTimeout*3/4)
	defer cancel()
	endings, failed := boundary.FindEndings(ctx, target, parts)
	for i := range parts {
		parts[i].Ending = endings[parts[i].Checkpoint.Partition]
	}
	_, readable := boundary.EachPartition(parts, func(p *boundary.CutPartition) (struct{}, error) {
		return struct{}{}, target.DeleteFillers(ctx, p, permit)
	})

	for _, part := range parts {
		if p := part.Checkpoint.Partition; failed[p] != nil {
			found.AddPartition(finding.Of(status.TargetPartitionOffline), p, failed[p].Error())
		} else if readable[p] != nil {
			found = append(found, check.ReadableFillers(p, part.Checkpoint.Padding, part.Ending.End, readable[p])...)
		}
	}
	return found
}

// storeEndings stores where the copies end. It first stores the records of other producers between the copies as known
// gaps, so that a crash cannot leave them unreported.
func storeEndings(
	ctx context.Context, store *topicstate.Store, known *gaps.Table, observed *observe.Observation,
	parts []boundary.CutPartition,
) error {
	records := map[string]*topicstate.Promotion{}
	for _, name := range observed.Names() {
		records[name] = store.Table().Promoted[name].Clone()
		records[name].Recorded = true
	}
	foreign := map[string][]offsets.Gap{}
	for _, part := range parts {
		p := part.Checkpoint.Partition
		cut := &records[p.Topic].Partitions[p.Partition]
		*cut = topicstate.Offsets{
			Source:   part.FirstUnmirrored(),
			Target:   part.Ending.Next,
			End:      cut.End,
			Reported: cut.End,
			Ending:   part.Ending,
		}
		foreign[p.Topic] = slices.Concat(foreign[p.Topic], part.Ending.Gaps, part.Ending.Undecided, part.LostRecords())
	}

	gaps.SetLeaderEpochs(observed, foreign)
	if err := known.Add(ctx, foreign); err != nil {
		return err
	}
	return store.Put(ctx, topicstate.Change{Promoted: records})
}

// reportOffsets compares both logs of recorded topics, and adds their cutover offsets to the report. The watcher repeats
// the comparison of a partition that has failed, or for which a failover had no time left.
func (f *fencer) reportOffsets(ctx context.Context, try *attempt, observed *observe.Observation) error {
	if len(observed.Topics) == 0 {
		return nil
	}
	var proven map[route.Partition]boundary.Boundary
	compare := func(ctx context.Context) error {
		both, err := f.observer.Logs(ctx, observed.Topics, observe.BothClusters)
		if err != nil {
			return err
		}
		measured, err := f.finder.Measure(ctx, both, gaps.ForReport)
		if err != nil {
			return err
		}
		observed = both
		proven = measured.Boundaries
		return nil
	}
	if try.procedure.Move.Forced {
		_ = try.memory.source.read(ctx, compare) // after an error, the report says that the missing records are unknown
	} else if err := compare(ctx); err != nil {
		return err
	}

	promoted := f.records.Table().Select(observed.Selects)
	try.data.setPartitions(promoted, observed.WithGaps(f.gaps.Known()))
	try.data.setRecoveryPoints(promoted)
	if try.procedure.Move.Forced {
		try.data.boundRepeats(promoted, try.memory.source.usedUp())
	}
	try.add(check.GapsLeftBehind(observed.WithGaps(f.gaps.Known())))
	measured := &gaps.Measurement{Observation: observed, Promoted: promoted, Boundaries: proven}
	try.add(check.IdenticalOffsets(measured))
	try.add(check.StoredOffsets(measured)) // a producer that was left behind can also strand records in a promote
	try.add(check.UnknownTails(promoted, try.procedure.Move.Forced))
	return nil
}

// previewOffsets warns the applications that store offsets outside Kafka.
func previewOffsets(_ context.Context, try *attempt) error {
	observed := try.undelayed()
	measured := &gaps.Measurement{Observation: observed, Promoted: observed.IfPromoted()}
	try.add(check.IdenticalOffsets(measured))
	if !try.procedure.Move.Drained { // otherwise the present lag will be copied
		try.add(check.StoredOffsets(measured))
	}
	return nil
}

// releaser has the step "release".
type releaser struct {
	readTimeout time.Duration
	events      *events.Log
	selection   Selection
	configs     ConfigSyncer
	inventory   Inventory
	ignored     func() []status.Ignore
	own         direction

	mover gatewayMover
}

const releaseStepName = "release"

func (r *releaser) releaseStep() step {
	return step{
		Name:        releaseStepName,
		Description: "Apply the topic configs and the ACLs that were withheld",
		Commits:     true,
		Do:          r.release,
		Preview:     r.previewRelease,
	}
}

// releaseAttempts limits the attempts of the release step, because its error may be permanent and may concern a topic
// outside the plan.
const releaseAttempts = 5

// release applies the topic configs and ACLs that were withheld, lets the companion follow, and emits a topic_promoted
// event for each topic. It follows the fence, so that the records of applications come after all mirrored records.
func (r *releaser) release(ctx context.Context, try *attempt) error {
	if err := r.attemptRelease(ctx, try); err != nil {
		return err
	}
	followTopics(ctx, r.own, try, true)
	if err := r.mover.moveWithoutGateways(ctx, try); err != nil {
		return err
	}

	for i, name := range try.Names() {
		emitForTopic(r.events, i, events.Event{
			Type:     events.TopicPromoted,
			Severity: events.Info,
			Topic:    name,
			Reason:   "cutover " + try.Plan.ID,
			Message: fmt.Sprintf("topic %s is no longer mirrored; applications may now write to topic %s on %s",
				name, try.data.Topics[name].Target, try.data.Target),
		})
	}
	return nil
}

// attemptRelease calls applyWithheld, and turns the error of the last attempt into a warning.
//
// An attempt does not count if the store is unavailable. The plan cannot advance without the store anyway, and it would
// otherwise finish without the write ACLs as soon as the store returns.
func (r *releaser) attemptRelease(ctx context.Context, try *attempt) error {
	if try.Failures == 0 { // the topics that reach the step later get their own attempts
		try.memory.releaseErrors = nil
	}
	earlier := try.memory.releaseErrors
	last := len(earlier) >= releaseAttempts-1

	// The last attempt of a promote does not read the source, which may have been lost since the plan started.
	drained := try.procedure.Move.Drained
	err := r.applyWithheld(ctx, try, metasync.Request{Cutover: try.Plan.ID, WithSource: drained && !last})
	switch {
	case errors.Is(err, offsets.ErrUnavailable):
		return err
	case err != nil && !last:
		try.memory.releaseErrors = append(try.memory.releaseErrors, err)
		return err
	case err != nil:
		try.found.Add(finding.Of(status.ConfigDiffers), err.Error())
	case last && drained:
		try.found.Add(finding.Of(status.ConfigDiffers), earlier[len(earlier)-1].Error())
	}
	return nil
}

func (r *releaser) previewRelease(ctx context.Context, try *attempt) error {
	if !try.request.DryRun { // the result cannot block the start
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.readTimeout)
	defer cancel()
	if err := r.applyWithheld(ctx, try, metasync.Request{WithSource: try.procedure.Move.Drained, DryRun: true}); err != nil {
		try.found.Add(finding.Of(status.SyncFailed), err.Error())
	}
	return nil
}

// applyWithheld calls ConfigSyncer.Release for the topics of a step, and adds the result to the plan.
func (r *releaser) applyWithheld(ctx context.Context, try *attempt, req metasync.Request) error {
	if r.configs == nil {
		return nil
	}
	req.WholeRoute = try.data.WholeRoute
	for _, name := range try.Names() {
		topic := try.data.Topics[name]
		if err := r.selection.Permit(name, topic.Target); err != nil {
			try.found.Add(finding.Of(status.ConfigDiffers), err.Error())
			continue
		}
		req.Topics = append(req.Topics, metasync.Topic{Source: name, Target: topic.Target, Partitions: topic.Partitions})
	}

	released, err := r.configs.Release(ctx, req) // the result also lists what has changed before an error
	for i := range released.Changes {
		try.data.Changes = append(try.data.Changes, differenceOf(&released.Changes[i]))
	}
	try.add(unapplied(status.ConfigDiffers, released.Unapplied))
	for _, warning := range released.Warnings {
		try.found.AddCondition(finding.Of(warning.Code), &warning)
	}
	return err
}

// unapplied returns one fact for each topic with config changes, and one for each ACL.
func unapplied(code status.Code, changes []metasync.Change) (found finding.Set) {
	byTopic := map[string][]string{}
	for i := range changes {
		change := &changes[i]
		text := change.String() + " (" + change.Reason + ")"
		if change.Kind == metasync.Configs {
			byTopic[change.SourceTopic()] = append(byTopic[change.SourceTopic()], text)
		} else {
			found.Add(finding.Of(code), text)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byTopic)) {
		found.AddSubject(finding.Of(code), status.ScopeTopic, name, strings.Join(byTopic[name], "; "))
	}
	return found
}

// maxStoredTopicEvents limits the events that one cutover stores, so that they do not displace the stored errors.
const maxStoredTopicEvents = 20

// emitForTopic emits the event of the topic with the given index in a cutover. A stored event survives a leader change.
func emitForTopic(log *events.Log, index int, e events.Event) {
	if index < maxStoredTopicEvents {
		log.EmitStored(e)
	} else {
		log.Emit(e)
	}
}
