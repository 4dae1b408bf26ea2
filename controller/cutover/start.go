package cutover

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// start implements Manager.Start for a valid request.
func start(ctx context.Context, current *leader, req *Request) (Plan, error) {
	if !req.DryRun {
		if err := current.starting.Lock(ctx); err != nil {
			return Plan{}, err
		}
		defer current.starting.Unlock()
		current.scanner.StopViewerScan()
	}

	by := outlines.procedureFor(req.Options).Select
	chosen, err := current.steps.selector.selectTopics(ctx, req.Topics, by)
	if err != nil {
		return Plan{}, err
	}
	if same := chosen.repeated(req, by); same != nil {
		return current.join(ctx, same.ID, req)
	}
	replaced, conflicts := chosen.overlapping(req, by)

	next := &draft{
		leader:   current,
		req:      req,
		chosen:   chosen,
		replaced: replaced,
		notes:    slices.Concat(chosen.found, conflicts, req.omissions(chosen)),
		data: planData{
			Options:    req.Options,
			Route:      current.route.ID().Name,
			Direction:  current.route.Direction,
			Source:     current.route.Source,
			Target:     current.route.Target,
			WholeRoute: chosen.wholeRoute,
			Patterns:   req.Topics,
			Skipped:    slices.Sorted(maps.Keys(chosen.finished)),
			Topics:     maps.Clone(chosen.topics),
			growth:     &observe.Growth{},
			requested:  true,

			sourceBudget: &sourceBudget{remaining: current.cfg.ReadTimeout},
		},
	}
	if len(chosen.topics) == 0 && len(chosen.finished) > 0 && !next.notes.Blocks(req.Policy()) {
		return next.repeat(ctx, chosen.earlierPlan(by))
	}
	next.notes = append(next.notes, opposingPromotes(current.pair.directions(), req)...)
	if err = next.selectGateways(ctx); err != nil {
		return Plan{}, err
	}

	planned, err := next.dryRun(ctx)
	switch {
	case err != nil:
		return Plan{}, err
	case req.DryRun:
		return describe(planned), nil
	case len(planned.Blockers) > 0:
		return Plan{}, &finding.RefusedError{Blockers: planned.Blockers}
	}
	return next.submit(ctx, planned)
}

// join responds to a request that repeats a plan. If the request has a new timeout, that starts now. The same timeout keeps
// the deadline, so that a retry changes nothing.
func (l *leader) join(ctx context.Context, id string, req *Request) (Plan, error) {
	stored := l.plans.List().Get(id)
	newTimeout := stored != nil && req.TimeoutSeconds != 0 && req.TimeoutSeconds != stored.Data.TimeoutSeconds
	if newTimeout && !req.DryRun {
		err := l.engine.Revise(ctx, id, func(next *storedPlan) {
			next.Data.TimeoutSeconds = req.TimeoutSeconds
			next.Deadline = time.Now().UTC().Add(req.timeout())
		})
		if err != nil {
			return Plan{}, err
		}
	}

	report, err := l.report(ctx, id)
	report.Joined = report.State == planstate.Running
	return report, err
}

// opposingPromotes refuses a promote while one is running in the opposite direction. Each would report that the clients can
// start on its destination, although the other one is taking topics away from there.
func opposingPromotes(both directions, req *Request) (found finding.Set) {
	if req.Kind != Promote || both.opposite == nil {
		return nil
	}
	for _, running := range both.opposite.plans.Running() {
		if running.Data.Kind == Promote {
			found.Add(finding.Of(status.CutoverInProgress), running.ID)
		}
	}
	return found
}

// draft is a plan that has not been stored yet.
type draft struct {
	leader   *leader
	req      *Request
	chosen   *selected
	data     planData
	replaced []string       // the IDs of the running plans that this plan cancels
	notes    finding.Set    // see attempt.notes
	policy   finding.Policy // of the dry run
}

// applyRepeated makes the changes that a request can still make although its cutover is done.
func (d *draft) applyRepeated(ctx context.Context) error {
	if err := d.cancelReplaced(ctx); err != nil {
		return err
	}
	return d.acceptGaps(ctx, d.chosen.names)
}

// repeat responds to a request for a cutover that is done. Without an earlier plan, it builds the report from the
// stored promotions.
func (d *draft) repeat(ctx context.Context, earlier *storedPlan) (report Plan, err error) {
	changes := len(d.replaced) > 0 || d.req.acceptsGaps()
	if !d.req.DryRun {
		if err = d.applyRepeated(ctx); err != nil {
			return Plan{}, err
		}
	}

	names := slices.Sorted(maps.Keys(d.chosen.finished))
	warnings := d.warningsOfRepetition(names)
	texts := d.data.Context()
	for _, name := range names {
		d.data.Topics[name] = observe.TopicOf(d.chosen.finished[name])
	}
	if earlier != nil && (earlier.State == planstate.Running || !d.req.NarrowerThan(earlier.Topics, names)) {
		report, err = d.leader.join(ctx, earlier.ID, d.req)
		if report.Kind == Failback && report.State == planstate.Done { // its gaps may have been accepted since
			d.data.CompanionAdvice = earlier.Data.CompanionAdvice
			report.Next = adviceFor(&d.data, d.leader.pair.directions(), d.leader.registry.View())
		}
	} else {
		d.data.Reverse = false
		d.data.setPartitions(d.chosen.finished, nil)
		if d.req.Kind.HasDestination() {
			d.data.setRecoveryPoints(d.chosen.finished)
		}
		d.data.Next = adviceFor(&d.data, d.leader.pair.directions(), d.leader.registry.View())
		report = describe(plan.NewDone(d.data, names))
	}
	// The topics of both directions may have changed, and the other direction may respond now.
	report.Warnings = slices.DeleteFunc(slices.Clone(report.Warnings), func(f finding.Finding) bool {
		return f.Code == status.TopicsOmitted || f.Code == status.CopyOnly
	})
	report.Warnings = append(report.Warnings, warnings.List(texts, finding.Warns, finding.Warns)...)
	report.Unchanged = report.State == planstate.Done && !changes
	return report, err
}

// warningsOfRepetition returns the warnings of a request whose cutover is done for the named topics.
func (d *draft) warningsOfRepetition(names []string) finding.Set {
	warnings := slices.Concat(d.req.omissions(d.chosen), d.chosen.copyOnlyFacts(d.chosen.copyOnly, ""))
	if err := d.chosen.discoveryErr; err != nil && d.req.Kind == Promote {
		warnings.Add(finding.Of(status.TopicsOmitted), "{source} may have new topics: "+err.Error())
	}
	if d.req.DryRun {
		for _, id := range d.replaced { // an undo is moving the topics away
			warnings.Add(finding.Of(status.CutoverInProgress).In(status.CaseReplaced), id+", which this request would cancel")
		}
	}
	for _, name := range names {
		if d.req.Reverse && !d.chosen.both.own.plans.Busy(name) { // the text says that the topic is not mirrored back
			warnings.AddTopic(finding.Of(status.AlreadyDone), name, "")
		}
		if n := d.chosen.finished[name].Written(); n > 0 {
			warnings.AddTopic(finding.Of(status.SourceWrittenAfterCutover).In(status.CaseLaterWave), name, human.Plural(n, "offset"))
		}
	}
	return warnings
}

// selectGateways decides whether the plan moves the clients. They move if the plan leaves no topic on their cluster.
// Any other plan must not take a topic away from them. An undo never moves them.
func (d *draft) selectGateways(ctx context.Context) error {
	plain := d.data.procedure()
	movesApplications := plain.WithGateways != nil || plain.Move.Back
	if !movesApplications || len(d.data.Topics) == 0 {
		return nil
	}
	if err := d.leader.registry.Load(ctx); err != nil {
		return err
	}
	if err := d.leader.own.gatewaySide().ReadClusterIDs(ctx); err != nil {
		return err
	}

	owner := d.leader.registry
	if opposite, _ := d.leader.pair.opposite(); opposite != nil && !owner.View().Owned() {
		owner = opposite.gatewaySide().Registry
	}
	view := owner.View()
	onTarget := view.Moved() == (owner == d.leader.registry)
	if view.Owned() {
		d.notes = append(d.notes, gateways.CheckMissing(view, view.Generation)...)
	}
	if len(view.IDs()) == 0 || !view.Owned() || onTarget != plain.Move.Back {
		return nil
	}

	own := d.chosen.both.own
	staying := d.chosen.stillMirrored()
	switch {
	case plain.Move.Back:
		d.notes.Add(finding.Of(status.TopicUsedByGateway), "gateways "+human.FirstNames(view.IDs()))
	case owner == d.leader.registry && len(staying) == 0:
		d.data.Gateways = gateways.Named(view.IDs())
		d.data.Generation = view.Generation
		d.data.WholeRoute = true // the topics that the clients create in the meantime must move too
		d.data.Patterns = nil
	case slices.ContainsFunc(staying, own.plans.Busy): // together, the plans could leave no topic
		d.notes.Add(finding.Of(status.CutoverInProgress), "a route with gateways runs one cutover at a time")
	default:
		observed, err := d.leader.observer.Logs(ctx, d.chosen.topics, observe.TargetOnly)
		if err != nil {
			return err
		}
		owner.RequestSurvey()
		d.notes = append(d.notes, gateways.CheckUnused(d.data.timeoutPolicy().AwaitSurvey(ctx, owner), observed)...)
	}
	return nil
}

// dryRun returns the plan with its blockers, its warnings and its forecast.
func (d *draft) dryRun(ctx context.Context) (*storedPlan, error) {
	planned := plan.New(d.data, slices.Collect(maps.Keys(d.data.Topics)))
	steps := d.leader.steps
	try := steps.newAttempt(&plan.Attempt[planData]{Plan: planned, Step: d.data.Steps()[0]}, steps.newMemory(&d.data))
	try.request = d.req
	try.discoveryErr = d.chosen.discoveryErr
	try.notes = d.notes

	if len(planned.Topics) > 0 && !d.notes.Blocks(try.policy) {
		if err := try.procedure.dryRun(ctx, try); err != nil {
			return nil, err
		}
	}
	if len(planned.Topics) > 0 && try.procedure.CheckRoutes != nil {
		try.procedure.CheckRoutes(ctx, try)
	}
	if len(planned.Topics) > 0 {
		steps.companionChecker.previewCompanion(ctx, try)
	}

	d.notes = try.notes.Distinct(try.policy, try.found) // the steps report their own facts again
	d.policy = try.policy
	all := slices.Concat(try.notes, try.found)
	texts := try.context()
	texts.Forecast = true
	planned.Blockers = all.List(texts, finding.Refuses, finding.Fails)
	planned.Warnings = all.List(texts, finding.Warns, finding.Waits)
	if len(planned.Blockers) > 0 && d.data.movesClients() {
		for i := range planned.Warnings {
			if waitsForClient(planned.Warnings[i]) {
				planned.Blockers = append(planned.Blockers, planned.Warnings[i])
			}
		}
		planned.Warnings = slices.DeleteFunc(planned.Warnings, waitsForClient)
	}
	planned.Summarize()
	return planned, nil
}

// waitsForClient reports whether a switch would wait for a client that may never react. A refusal lists such a finding
// too, because the next command would otherwise time out. It omits the other waits, which usually end by themselves, so
// that the operator accepts no risk without need.
func waitsForClient(f finding.Finding) bool {
	ofClient := f.Code == status.OpenTransaction || f.Code == status.GroupBypassesGateway
	return ofClient && f.Acceptable && f.Effect != finding.Warns
}

// submit stores the plan, and thereby starts it.
func (d *draft) submit(ctx context.Context, planned *storedPlan) (Plan, error) {
	if forward := d.leader.pair.forward(); d.req.Kind == Promote && forward != nil {
		// Both directions may have passed the first check at the same time.
		if err := forward.promoteLock().Lock(ctx); err != nil {
			return Plan{}, err
		}
		defer forward.promoteLock().Unlock()
		if found := opposingPromotes(d.leader.pair.directions(), d.req); len(found) > 0 {
			return Plan{}, &finding.RefusedError{Blockers: found.List(d.data.Context(), finding.Refuses, finding.Fails)}
		}
	}
	if d.req.Kind.HasDestination() && d.leader.route.Direction == route.Forward {
		if err := d.leader.own.newTopics().beforeMove(ctx); err != nil {
			return Plan{}, err
		}
	}

	if err := d.cancelReplaced(ctx); err != nil {
		return Plan{}, err
	}
	if err := d.leader.plans.Prune(ctx); err != nil {
		return Plan{}, err
	}
	if err := d.acceptGaps(ctx, planned.Topics); err != nil {
		return Plan{}, err
	}
	if err := d.removeUnresponsive(ctx, &planned.Data); err != nil {
		return Plan{}, err
	}

	if data := &planned.Data; !data.procedure().KeepsForecast {
		data.Report = Report{
			RecoveryPoints: data.RecoveryPoints,
			Clients:        data.Clients,
			Decisions:      data.Decisions,
			UniqueRecords:  data.UniqueRecords,
		}
		data.GroupCount = 0
		in := data.Context()
		in.Policy = d.policy
		planned.Warnings = d.notes.List(in, finding.Warns, finding.Waits)
	}
	timeout := cmp.Or(d.req.timeout(), d.leader.cfg.Timeout)
	if err := d.leader.engine.Start(ctx, planned, string(d.req.Kind), timeout); err != nil {
		return Plan{}, err
	}
	d.leader.log.Info("cutover started", "plan", planned.ID, "topics", len(planned.Topics), "accept", d.req.Accept)
	return describe(planned), nil
}

func (d *draft) cancelReplaced(ctx context.Context) error {
	for _, id := range d.replaced {
		if _, err := d.leader.cancel(ctx, id, "a new "+string(d.req.Kind)+" has replaced it"); err != nil {
			return err
		}
	}
	return nil
}

func (o Options) acceptsGaps() bool {
	if o.Kind == Rebuild || o.Kind == Undo { // their risks concern the records of the target, and the plan lists those
		return false
	}
	return slices.ContainsFunc(gaps.Codes(), o.Accept.Covers)
}

// acceptGaps accepts those gaps of some topics whose risks the request accepts. It omits the records that only the target
// has from its time as the active cluster, because a later rebuild would delete them, and the risk does not say so.
func (d *draft) acceptGaps(ctx context.Context, topics []string) error {
	if !d.req.acceptsGaps() {
		return nil
	}
	return d.leader.gaps.Accept(ctx, topics, func(g *offsets.Gap) bool {
		return !gaps.HasOriginalsOnTarget(g) && d.req.Accept.Covers(gaps.CodeOf(g))
	})
}

// removeUnresponsive removes the gateways that the operator has declared as stopped. The switch still needs a gateway
// that becomes unresponsive later. The removal outlasts the plan: a failover that replaces the plan has been checked
// without these gateways, and must not wait for them.
func (d *draft) removeUnresponsive(ctx context.Context, data *planData) error {
	if !d.data.movesClients() || !d.req.Accept.Covers(status.GatewayUnresponsive) {
		return nil
	}
	ids, err := d.leader.registry.RemoveUnresponsive(ctx)
	if err != nil {
		return err
	}
	data.RemovedGateways = gateways.Named(ids)
	removed := finding.Reason{Code: status.GatewayUnresponsive, Resolved: true}
	d.notes.AddResources(removed, ids, "it was removed, and must not start again with its old `--state`")
	return nil
}
