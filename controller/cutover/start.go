package cutover

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// maxTimeout limits Request.TimeoutSeconds.
const maxTimeout = 24 * time.Hour

func (r *Request) validate() error {
	unknown := slices.IndexFunc(r.Accept, func(c status.Code) bool { return c.Entry().Code != c })
	switch {
	case r.steps() == nil:
		return &route.InvalidError{
			Key:    "kind",
			Value:  r.Kind,
			Reason: "must be promote, failover, failback, undo or retire",
		}
	case r.TimeoutSeconds < 0 || r.TimeoutSeconds > maxTimeout.Seconds():
		return &route.InvalidError{Key: "timeout_seconds", Value: r.TimeoutSeconds, Reason: "must be from 0 to 86400"}
	case r.Reverse && r.Kind != Promote:
		return &route.InvalidError{Key: "reverse", Value: r.Reverse, Reason: "applies only to a promote"}
	case r.Rebuild && r.Kind != Failback:
		return &route.InvalidError{Key: "rebuild", Value: r.Rebuild, Reason: "applies only to a failback"}
	case len(r.Discard) > 0 && !r.Rebuild:
		return &route.InvalidError{
			Key:    "discard",
			Value:  human.Plural(len(r.Discard), "range"),
			Reason: "applies only to a rebuild",
		}
	case slices.ContainsFunc(r.Discard, func(u UniqueRange) bool { return !u.valid() }):
		return &route.InvalidError{
			Key:    "discard",
			Value:  human.Plural(len(r.Discard), "range"),
			Reason: "must be unique_records of a dry run",
		}
	case unknown >= 0:
		return &route.InvalidError{
			Key:    "accept",
			Value:  r.Accept[unknown],
			Reason: "is not the code of a blocker; a dry run lists the codes",
		}
	}
	return nil
}

// match returns the sorted names that the patterns select. A pattern that selects nothing is probably a typo, and the
// topics that it was meant for would stay on the source.
func match(patterns, names []string) ([]string, error) {
	if len(patterns) == 0 {
		return slices.Compact(slices.Sorted(slices.Values(names))), nil
	}
	var selected []string
	for _, pattern := range patterns {
		re, err := selection.Compile(pattern)
		if err != nil {
			return nil, &route.InvalidError{Key: "topics", Value: pattern, Reason: err.Error()}
		}
		found := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !re.MatchString(name) })
		if len(found) == 0 {
			return nil, &route.InvalidError{
				Key:    "topics",
				Value:  pattern,
				Reason: "matches no mirrored or promoted topic of this route",
			}
		}
		selected = append(selected, found...)
	}
	return match(nil, selected)
}

// selected is the result of matching the patterns of a request.
type selected struct {
	names    []string // the mirrored and promoted topics that match, sorted
	mirrored map[string]Topic
	state    *state
}

// selectBy matches patterns. Without patterns it selects all topics, or all promoted topics if the kind applies to those.
func (t *term) selectBy(ctx context.Context, patterns []string, kind Kind) (s selected, err error) {
	if s.mirrored, err = t.topics(ctx); err != nil {
		return s, err
	}
	if kind == Failover { // it can record a lost promotion again, because it needs only the checkpoints
		all, err := t.deps.Mirror.OnlyMarked(ctx)
		if err != nil {
			return s, err
		}
		maps.Copy(all, s.mirrored)
		s.mirrored = all
	}
	s.state = t.state.Load()
	names := slices.Collect(maps.Keys(s.state.promoted))
	if kind.promotes() || len(patterns) > 0 {
		names = slices.AppendSeq(names, maps.Keys(s.mirrored))
	}
	s.names, err = match(patterns, names)
	return s, err
}

// Start starts a cutover and returns its plan, without waiting for it. If the cutover is running or done already, Start
// returns that plan. Errors: *RefusedError and *route.InvalidError.
func (m *Manager) Start(ctx context.Context, req Request) (Plan, error) {
	if err := req.validate(); err != nil {
		return Plan{}, err
	}
	t, err := m.leading(ctx)
	if err != nil {
		return Plan{}, err
	}
	if !req.DryRun {
		if err := t.starting.Lock(ctx); err != nil {
			return Plan{}, err
		}
		defer t.starting.Unlock()
	}
	d := &draft{term: t, req: req, plan: &attempt{storedPlan: t.newPlan(&req)}}
	if err := d.selectTopics(ctx); err != nil {
		return Plan{}, err
	}
	if same := d.repeated(); same != nil {
		return t.report(ctx, same)
	}
	d.checkRunning()
	if len(d.plan.Progress) == 0 && len(d.finished) > 0 && !d.notes.blocks(&d.plan.Plan) {
		return d.earlierReport(ctx)
	}
	if err := d.check(ctx); err != nil {
		return Plan{}, err
	}
	if req.DryRun {
		return d.plan.Plan, nil
	}
	if len(d.plan.Blockers) > 0 {
		return Plan{}, &RefusedError{d.plan.Blockers}
	}
	return d.submit(ctx)
}

// draft is a plan that is being checked and has not been stored yet.
type draft struct {
	*term

	req      Request
	now      selected
	plan     *attempt
	finished map[string]*promotion // the selected topics for which the cutover is done
	replaced []string              // the IDs of the running plans that this plan cancels
	notes    findings              // the findings about the request, which no step repeats
}

func (t *term) newPlan(req *Request) *storedPlan {
	p := &storedPlan{
		Patterns: req.Topics,
		Progress: map[string]progress{},
		activity: new(activity),
		Plan: Plan{
			Options:  req.Options,
			State:    Planned,
			Source:   t.deps.Route.Source,
			Target:   t.deps.Route.Target,
			Blockers: []Finding{},
			Warnings: []Finding{},
		},
	}
	p.setSteps()
	return p
}

func (p *Plan) setSteps() {
	names := strings.NewReplacer("{source}", p.Source, "{target}", p.Target)
	p.Steps = nil
	for _, s := range p.steps() {
		p.Steps = append(p.Steps, Step{Name: s.name, Description: names.Replace(s.description), State: Planned})
	}
}

// discover looks for new topics on the source. Most callers ignore the error, because their checks report an unreachable source.
func (t *term) discover(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	return t.deps.Mirror.Discover(ctx)
}

// selectTopics sets the topics of the plan.
func (d *draft) selectTopics(ctx context.Context) (err error) {
	kind := d.req.Kind
	if kind != Failover && d.state.Load().patterns == patternsPromoted {
		err = d.findUnmirrored(ctx)
	} else if kind != Failover {
		_ = d.discover(ctx)
	}
	d.finished = map[string]*promotion{}
	if err == nil {
		d.now, err = d.selectBy(ctx, d.req.Topics, kind)
	}
	if err != nil {
		return err
	}
	var returned findings // the topics that the opposite direction has
	for _, name := range d.now.names {
		switch one := d.now.state.promoted[name]; {
		case one == nil && kind.promotes():
			d.plan.include(name, d.now.mirrored[name])
		case one == nil:
			d.notes.addTopic(rule{code: status.NotPromoted, effect: refuses}, name, "")
		case kind == Failover && !one.Recorded && !d.now.state.busy(name): // its plan was lost, for example with a restored backup
			d.plan.include(name, Topic{Target: one.Target, Partitions: int32(len(one.Partitions))})
		case one.Failback != "" && !d.repeatsFailback(name, one):
			returned.addTopic(d.returnedRule(), name, "")
		case kind.promotes() && !d.req.Reverse, kind == Retire && !one.Retired.IsZero(), kind == Failback && one.Failback != "" && !d.req.Rebuild:
			d.finished[name] = one
			d.notes.addTopic(rule{code: status.AlreadyDone, effect: warns}, name, "")
		case d.req.Reverse:
			d.notes.addTopic(rule{
				code:    status.AlreadyDone,
				effect:  refuses,
				summary: "topics are promoted already",
				remedy:  "Run `causeway failback` for them.",
			}, name, "")
		default:
			d.plan.include(name, Topic{Target: one.Target, Partitions: int32(len(one.Partitions))})
		}
	}
	switch nothing := len(d.plan.Progress)+len(d.finished)+len(d.notes) == 0; {
	case len(returned) > 0 && (nothing || len(d.req.Topics) > 0):
		d.notes = append(d.notes, returned...)
	case nothing && kind.promotes():
		d.notes.add(rule{code: status.NothingMirrored, effect: refuses}, "")
	case nothing:
		d.notes.add(rule{code: status.NotPromoted, effect: refuses, summary: "no topic of this route is promoted"}, "")
	}
	d.plan.WholeRoute = kind.promotes() && d.coversPatterns()
	return nil
}

// repeatsFailback reports whether the request applies to a topic that was failed back. An operator moves applications after
// a cutover that is done, so an earlier report must not be the response if the opposite direction has changed since.
func (d *draft) repeatsFailback(name string, one *promotion) bool {
	_, exists := d.deps.Opposite.Manager()
	switch d.req.Kind {
	case Failback:
		// A rebuild that has ended early leaves the topic stopped in the opposite direction.
		return d.mirrorsBack(one.Target) || d.req.Rebuild && (!exists || d.oppositeTerm() != nil && !d.promotedBack(one.Target, one.At))
	case Retire:
		return !exists || d.dropped(name, d.now.state)
	default:
		return false
	}
}

func (d *draft) returnedRule() rule {
	r := rule{
		code:    status.RouteConflict,
		effect:  refuses,
		summary: "topics were failed back, so they belong to the direction from {target} to {source}",
		remedy:  "Use `--route " + d.deps.Route.ID().Name + "`.",
	}
	if _, exists := d.deps.Opposite.Manager(); !exists {
		r.remedy = "That direction keeps its state on {source}, so repair that cluster. If it was replaced, run `causeway failback --rebuild --topics TOPIC`."
	}
	return r
}

// coversPatterns reports whether a promotion applies to all topics that the route's patterns can select.
func (d *draft) coversPatterns() bool {
	if len(d.req.Topics) == 0 || slices.Contains(d.req.Topics, ".*") {
		return true
	}
	for name := range d.now.mirrored {
		if !d.plan.active(name) && d.now.state.promoted[name] == nil {
			return false
		}
	}
	return !slices.ContainsFunc(d.deps.Mirror.Patterns(), func(pattern string) bool {
		return !slices.Contains(d.req.Topics, pattern) && len(selection.Literals([]string{pattern})) == 0
	})
}

// repeated returns a running plan that the request repeats, or nil. An undo leaves no promotion that would lead to its plan,
// so it is also repeated if it is the latest plan.
func (d *draft) repeated() *storedPlan {
	if plans := d.now.state.plans; len(plans) > 0 && d.req.Kind == Undo && len(d.plan.Progress) == 0 {
		if p := plans[slices.Max(slices.Collect(maps.Keys(plans)))]; p.Kind == Undo && p.Outcome == "" && slices.Equal(p.Patterns, d.req.Topics) {
			return p
		}
	}
	for _, p := range d.now.state.running() {
		same := p.Kind == d.req.Kind && p.Reverse == d.req.Reverse && p.Rebuild == d.req.Rebuild &&
			!slices.ContainsFunc(d.req.Accept, func(c status.Code) bool { return !slices.Contains(p.Accept, c) })
		covers := !slices.ContainsFunc(d.plan.names(), func(name string) bool { return !p.active(name) })
		if same && covers && slices.ContainsFunc(d.now.names, p.active) {
			return p
		}
	}
	return nil
}

// checkRunning checks the running plans that have topics of the request. The source may be lost while another plan is
// waiting, and an operator may decide to accept a blocker. The request then replaces that plan.
func (d *draft) checkRunning() {
	for _, p := range d.now.state.running() {
		steps := p.steps()
		shared := false
		committed := false
		for _, name := range d.now.names {
			// A failover is done for a promoted topic, unless an undo is about to mirror the topic again.
			if p.active(name) && (d.plan.active(name) || p.Kind == Undo) {
				shared = true
				committed = committed || steps[p.Progress[name].Step].commits
			}
		}
		switch {
		case !shared:
		case !committed && (d.req.Kind == Failover || d.req.Kind == p.Kind):
			d.replaced = append(d.replaced, p.ID)
		default:
			d.notes.add(rule{code: status.CutoverInProgress, effect: refuses}, p.ID)
		}
	}
}

// earlierReport returns the report of the plan that has done the cutover. If several plans have done it, or if the plan
// was deleted, the report is built from the stored promotions.
func (d *draft) earlierReport(ctx context.Context) (plan Plan, err error) {
	ids := map[string]bool{}
	for _, one := range d.finished {
		ids[cmp.Or(one.Failback, one.Plan)] = d.req.Kind != Retire
	}
	if !d.req.DryRun {
		err = errors.Join(d.cancelReplaced(ctx), d.acceptCodes(ctx, &d.req.Options, d.now.names), d.promotePatterns(ctx, &d.plan.Plan))
	}
	p := d.plan.storedPlan
	for name, one := range d.finished {
		p.Progress[name] = progress{Topic: Topic{Target: one.Target}, Step: len(p.Steps)}
	}
	p.setPartitions(d.finished)
	p.setStates(time.Time{})
	plan, plan.Next = p.Plan, d.nextStep(p)
	for id, applies := range ids {
		if earlier := d.now.state.plans[id]; err == nil && applies && earlier != nil && (len(ids) == 1 && earlier.State == Done || earlier.State == Running) {
			plan, err = d.report(ctx, earlier)
		}
	}
	var later findings
	for _, name := range p.Topics {
		if n := d.finished[name].written(); n > 0 {
			later.addTopic(rule{code: status.SourceWrittenAfterCutover}, name, human.Plural(n, "offset"))
		}
	}
	plan.Warnings = append(slices.Clip(plan.Warnings), later.list(&plan, warns, warns)...)
	return plan, err
}

// check sets the blockers, the warnings and the forecast of the plan.
func (d *draft) check(ctx context.Context) (err error) {
	if err = d.selectGateways(ctx); err != nil {
		return err
	}
	a := d.plan
	switch {
	case len(a.Progress) == 0 || d.notes.blocks(&a.Plan):
	case a.Kind.promotes():
		err = d.checkPromotion(ctx)
	case a.Kind == Failback:
		err = d.checkNewFailback(ctx)
	case a.Kind == Undo:
		var m *measurement
		if m, err = d.checkUndo(ctx, a); m != nil {
			d.checkOtherGateways(ctx, m.observation)
			if a.movesClients() {
				d.surveyClients(ctx, a, m.observation, nil)
			}
		}
	default:
		err = d.checkRetire(ctx, a)
	}
	if err != nil && !isProgress(err) {
		return err
	}
	d.checkOtherDirections(ctx) // after the other findings, because an unreachable cluster may be the cause
	all := slices.Concat(d.notes, a.findings)
	a.Blockers, a.Warnings = all.list(&a.Plan, refuses, fails), all.list(&a.Plan, warns, waits)
	a.summarize()
	return nil
}

func (d *draft) cancelReplaced(ctx context.Context) error {
	for _, id := range d.replaced {
		if _, err := d.cancel(ctx, id, "a new "+string(d.req.Kind)+" has replaced it"); err != nil {
			return err
		}
	}
	return nil
}

// acceptCodes accepts the gaps of topics whose codes the options accept.
func (t *term) acceptCodes(ctx context.Context, o *Options, topics []string) error {
	if !slices.Contains(o.Accept, status.StrandedRecords) && !slices.Contains(o.Accept, status.KnownGaps) {
		return nil
	}
	return t.acceptGaps(ctx, topics, func(g *offsets.Gap) bool { return slices.Contains(o.Accept, codeOf(g)) })
}

// submit stores the plan, and thereby starts it.
func (d *draft) submit(ctx context.Context) (Plan, error) {
	p := d.plan.storedPlan
	if err := errors.Join(d.cancelReplaced(ctx), d.prune(ctx)); err != nil {
		return Plan{}, err
	}
	if err := d.acceptCodes(ctx, &p.Options, p.Topics); err != nil {
		return Plan{}, err
	}
	if err := d.removeUnresponsive(ctx); err != nil {
		return Plan{}, err
	}
	now := time.Now().UTC()
	p.ID = now.Format("20060102-150405.000-") + string(p.Kind)
	p.State = Running
	p.Started = now
	for stamp := now; d.state.Load().plans[p.ID] != nil; stamp = stamp.Add(time.Millisecond) { // plans for other topics run concurrently
		p.ID = stamp.Format("20060102-150405.000-") + string(p.Kind)
	}
	p.Deadline = now.Add(cmp.Or(time.Duration(d.req.TimeoutSeconds*float64(time.Second)), d.cfg.Timeout))
	if p.Kind != Retire { // the steps of the other kinds repeat the checks
		p.Report = Report{Clients: p.Clients, UniqueRecords: p.UniqueRecords}
		p.Warnings = d.notes.list(&p.Plan, warns, waits)
	}
	forecast := p.Totals // the response shows it, because the steps have no results yet
	p.setStates(now)
	p.Totals = forecast
	// The write is finished even if the client has disconnected. Otherwise it is unknown whether the plan is stored.
	writing, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptTimeout)
	defer cancel()
	if err := d.put(writing, map[string]row{keyPlan + p.ID: {Plan: p}}); err != nil {
		return Plan{}, err
	}
	d.deps.Log.Info("cutover started", "plan", p.ID, "topics", len(p.Topics), "accept", p.Accept)
	backoff.Wake(d.wake)
	return p.Plan, nil
}

// Cancel ends a plan for the topics that are at a step that does not commit. It continues for the other topics. Errors:
// *route.NotFoundError and *RefusedError.
func (m *Manager) Cancel(ctx context.Context, id string) (Plan, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return Plan{}, err
	}
	return t.cancel(ctx, id, "an operator canceled it")
}

func (t *term) cancel(ctx context.Context, id, reason string) (plan Plan, err error) {
	err = t.update(ctx, func(s *state) (map[string]row, error) {
		p := s.plans[id]
		if p == nil {
			return nil, &route.NotFoundError{What: "cutover", Name: id}
		}
		next := p.clone()
		ended := false
		for _, position := range p.activeSteps() {
			ended = next.end(position, Canceled, reason) || ended
		}
		if err := t.abortHold(ctx, p, next); errors.Is(err, gateways.ErrCommitted) {
			ended = false
		} else if err != nil {
			return nil, err
		}
		plan = p.Plan
		if !ended && p.Outcome != "" {
			return map[string]row{}, nil
		} else if !ended {
			return nil, refusal(rule{
				code:    status.CutoverInProgress,
				summary: "the cutover has made changes, so it cannot be canceled",
				remedy:  "Let it finish. `causeway cutovers undo` ends a promotion.",
			}, id)
		}
		next.setStates(time.Now())
		next.Revision++
		plan = next.Plan
		return map[string]row{keyPlan + id: {Plan: next}}, nil
	})
	// An attempt that continued could replace the checkpoints of a topic that the next plan has started.
	if err == nil {
		t.interrupt(id)
	}
	return plan, err
}

// interrupt ends the current attempt of a plan.
func (t *term) interrupt(id string) {
	if stop, running := t.attempts.Load(id); running {
		stop.(context.CancelFunc)() //nolint:errcheck,forcetypeassert // see term.attempts
	}
}

// Plans lists the stored plans, oldest first, without their reports. After a failback, they include the plans of the
// opposite direction.
func (m *Manager) Plans(ctx context.Context) ([]Plan, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}
	plans := t.state.Load().plans
	all := make([]Plan, len(plans))
	for i, id := range slices.Sorted(maps.Keys(plans)) {
		all[i], all[i].Report = plans[id].Plan, Report{}
	}
	return all, nil
}

// Plan returns the progress and the report of a plan. It returns *route.NotFoundError for an unknown ID.
func (m *Manager) Plan(ctx context.Context, id string) (Plan, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return Plan{}, err
	}
	p := t.state.Load().plans[id]
	if opposite := t.oppositeTerm(); p == nil && opposite != nil { // the route's name selects this direction before a failback has ended
		t = opposite
		p = opposite.state.Load().plans[id]
	}
	if p == nil {
		return Plan{}, &route.NotFoundError{What: "cutover", Name: id}
	}
	return t.report(ctx, p)
}

// report returns a plan with its report, which only a running plan has in memory.
func (t *term) report(ctx context.Context, p *storedPlan) (Plan, error) {
	out := p.Plan
	if p.State == Running {
		return out, nil
	}
	stored, err := t.loadDetails(ctx, p)
	out.Report = stored.Report
	return out, err
}
