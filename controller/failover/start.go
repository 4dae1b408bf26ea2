package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/status"
)

// RefusedError means that a request to start or cancel a cutover, or to read a stranded tail, was rejected.
type RefusedError struct {
	Blockers []Finding // at least one
}

func (e *RefusedError) Error() string { return messages(e.Blockers) }

func refusal(r rule, detail string) error {
	f := findings{}
	f.add(r, detail)
	return &RefusedError{f.list(warns, fails, false)}
}

func messages(all []Finding) string {
	texts := make([]string, len(all))
	for i := range all {
		texts[i] = all[i].String()
	}
	return strings.Join(texts, " ")
}

// maxTimeout limits Request.TimeoutSeconds.
const maxTimeout = 24 * time.Hour

func (r *Request) validate() error {
	switch {
	case stepsOf(r.Kind) == nil:
		return &control.InvalidError{Key: "kind", Value: r.Kind, Reason: "must be promote, failover or failback"}
	case r.TimeoutSeconds < 0 || r.TimeoutSeconds > maxTimeout.Seconds():
		return &control.InvalidError{Key: "timeout_seconds", Value: r.TimeoutSeconds, Reason: "must be from 0 to 86400"}
	case r.ReverseRoute != "" && r.Kind != Failback:
		return &control.InvalidError{Key: "reverse_route", Value: r.ReverseRoute, Reason: "applies only to a failback"}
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
		re, err := regexp.Compile(pattern) // on its own, so that the pattern cannot close the group below
		if err == nil {
			re, err = regexp.Compile(`^(?:` + pattern + `)$`)
		}
		if err != nil {
			return nil, &control.InvalidError{Key: "topics", Value: pattern, Reason: err.Error()}
		}
		found := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !re.MatchString(name) })
		if len(found) == 0 {
			return nil, &control.InvalidError{Key: "topics", Value: pattern, Reason: "matches no mirrored or promoted topic of this route"}
		}
		selected = append(selected, found...)
	}
	return match(nil, selected)
}

// selection is the result of matching the patterns of a request.
type selection struct {
	names    []string // the mirrored and promoted topics that match, sorted
	mirrored map[string]Topic
	state    *state
}

// selectBy matches patterns. Without patterns it selects all topics, or for a failback all promoted topics.
func (t *term) selectBy(ctx context.Context, patterns []string, kind Kind) (s selection, err error) {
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
	if kind != Failback || len(patterns) > 0 {
		names = slices.AppendSeq(names, maps.Keys(s.mirrored))
	}
	s.names, err = match(patterns, names)
	return s, err
}

// Start starts a cutover and returns its plan, without waiting for it. If the cutover is running or done already, Start
// returns that plan. Errors: *RefusedError and *control.InvalidError.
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
	d := &draft{term: t, req: req}
	if err := d.selectTopics(ctx); err != nil {
		return Plan{}, err
	}
	if running := d.now.running(); running != nil && running.Kind == req.Kind && d.coveredBy(running) {
		return running.Plan, nil
	}
	undone, err := d.checkOutdated(ctx)
	if err != nil {
		return Plan{}, err
	}
	if len(d.plan.Topics) == 0 && len(d.finished) > 0 && !undone {
		plan, err := d.earlierReport(ctx)
		plan.Warnings = append(slices.Clip(plan.Warnings), d.laterWrites()...)
		return plan, err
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
	now      *state // the stored state when the topics were selected
	plan     storedPlan
	finished map[string]*promotion // the selected topics for which the cutover is done
	notes    findings              // the findings about the request, which no step repeats
}

// discover adds the new topics of the source to the route. checkPromote reports an unreachable source.
func (t *term) discover(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	t.deps.Mirror.Discover(ctx)
}

// selectTopics sets the topics of the plan.
func (d *draft) selectTopics(ctx context.Context) error {
	if d.req.Kind == Promote {
		d.discover(ctx)
	}
	selected, err := d.selectBy(ctx, d.req.Topics, d.req.Kind)
	if err != nil {
		return err
	}
	d.now, d.finished = selected.state, map[string]*promotion{}
	d.plan = d.newPlan()
	for _, name := range selected.names {
		topic, promoted := selected.mirrored[name], d.now.promoted[name]
		switch {
		case promoted == nil && d.req.Kind == Failback:
			d.notes.addTopic(rule{code: status.NotPromoted, effect: refuses}, name, "")
			continue
		case promoted != nil && (d.req.Kind != Failback || promoted.ReverseRoute != ""):
			d.finished[name] = promoted
			d.notes.addTopic(rule{code: status.AlreadyDone, effect: warns}, name, "")
			continue
		case promoted != nil:
			topic = Topic{Target: promoted.Target, Partitions: int32(len(promoted.Partitions))}
		}
		d.plan.Topics, d.plan.Mapping[name] = append(d.plan.Topics, name), topic
	}
	d.plan.Totals.Topics = len(d.plan.Topics)
	switch {
	case len(selected.names) > 0:
	case d.req.Kind == Failback:
		d.notes.add(rule{code: status.NotPromoted, effect: refuses, summary: "no topic of this route is promoted"}, "")
	default:
		d.notes.add(rule{code: status.NothingMirrored, effect: refuses}, "")
	}
	return nil
}

func (d *draft) newPlan() storedPlan {
	p := storedPlan{Patterns: d.req.Topics, Mapping: map[string]Topic{}, Plan: Plan{
		Kind: d.req.Kind, State: Planned, Source: d.deps.Route.Source, Target: d.deps.Route.Target, Force: d.req.Force,
		Topics: []string{}, Blockers: []Finding{}, Warnings: []Finding{},
	}}
	for _, s := range stepsOf(d.req.Kind) {
		p.Steps = append(p.Steps, Step{Name: s.name, Description: s.description, State: Planned})
	}
	return p
}

// coveredBy reports whether a running plan includes all topics that the request still has to handle.
func (d *draft) coveredBy(running *storedPlan) bool {
	includes := func(name string) bool { _, ok := running.Mapping[name]; return ok }
	if d.req.Force && !running.Force && running.cancelable() {
		return false // the new plan replaces it
	}
	if len(d.plan.Topics) == 0 {
		return slices.ContainsFunc(slices.Collect(maps.Keys(d.finished)), includes)
	}
	return !slices.ContainsFunc(d.plan.Topics, func(name string) bool { return !includes(name) })
}

// earlierReport returns the report of the plan that has done the cutover. If several plans have done it, or if the plan
// was deleted, the report is built from the stored promotions.
func (d *draft) earlierReport(ctx context.Context) (Plan, error) {
	ids := map[string]bool{}
	for _, one := range d.finished {
		if d.req.Kind == Failback {
			ids[one.FailbackPlan], d.plan.ReverseRoute = true, one.ReverseRoute
		} else {
			ids[one.Plan] = true
		}
	}
	for id := range ids {
		if p := d.now.plans[id]; p != nil && (len(ids) == 1 || p.State == Running) {
			return d.report(ctx, p)
		}
	}
	p := d.plan.Plan
	p.State, p.Topics, p.Partitions = Done, slices.Sorted(maps.Keys(d.finished)), partitionsOf(d.finished)
	for i := range p.Steps {
		p.Steps[i].State = Done
	}
	p.Totals.Topics = len(p.Topics)
	p.Totals.setPartitions(p.Partitions)
	return p, nil
}

// replaces reports whether the request cancels a running plan. The source may be lost while another plan is waiting, and
// an operator may decide to force a plan that is waiting.
func (d *draft) replaces(running *storedPlan) bool {
	return running.cancelable() && (d.req.Kind == Failover && running.Kind != Failover || d.req.Kind == running.Kind && d.req.Force && !running.Force)
}

// check sets the blockers, the warnings and the forecast of the plan.
func (d *draft) check(ctx context.Context) (err error) {
	if running := d.now.running(); running != nil && !d.replaces(running) {
		d.notes.add(rule{code: status.CutoverInProgress, effect: refuses}, running.ID)
	}
	f := &findings{}
	switch {
	case len(d.plan.Topics) == 0:
	case d.req.Kind == Failback:
		f, err = d.checkFailback(ctx)
	default:
		f, err = d.checkPromotion(ctx)
	}
	if err != nil {
		return err
	}
	p := &d.plan
	p.Blockers = append(d.notes.list(refuses, fails, p.Force), f.list(refuses, fails, p.Force)...)
	p.Warnings = append(d.notes.list(warns, waits, p.Force), f.list(warns, waits, p.Force)...)
	p.Totals.setPartitions(p.Partitions)
	p.Totals.setGroups(p.Groups)
	return nil
}

// submit stores the plan, and thereby starts it.
func (d *draft) submit(ctx context.Context) (Plan, error) {
	if running := d.now.running(); running != nil {
		if _, err := d.cancel(ctx, running.ID, "a new "+string(d.req.Kind)+" has replaced it"); err != nil {
			return Plan{}, err
		}
	}
	if err := d.prune(ctx); err != nil {
		return Plan{}, err
	}
	p, now := &d.plan, time.Now().UTC()
	p.ID = now.Format("20060102-150405.000-") + string(p.Kind)
	p.State, p.Steps[0].State, p.Started = Running, Running, now
	p.Deadline = now.Add(cmp.Or(time.Duration(d.req.TimeoutSeconds*float64(time.Second)), d.cfg.Timeout))
	p.Partitions, p.Groups, p.Warnings = nil, nil, d.notes.list(warns, waits, p.Force)
	// The write is finished even if the client has disconnected. Otherwise it is unknown whether the plan is stored.
	writing, cancel := context.WithTimeout(context.WithoutCancel(ctx), attemptTimeout)
	defer cancel()
	if err := d.put(writing, map[string]row{keyPlan + p.ID: {Plan: p}}); err != nil {
		return Plan{}, err
	}
	d.deps.Log.Info("cutover started", "plan", p.ID, "topics", len(p.Topics), "force", p.Force)
	backoff.Wake(d.wake)
	return p.Plan, nil
}

// Cancel ends a plan that has changed nothing yet. Errors: *control.NotFoundError and *RefusedError.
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
		switch {
		case p == nil:
			return nil, &control.NotFoundError{What: "cutover", Name: id}
		case p.State.Finished() && p.State != Done:
			plan = p.Plan
			return map[string]row{}, nil
		case !p.cancelable():
			return nil, refusal(rule{
				code: status.CutoverInProgress, summary: "the cutover has made changes, so it cannot be canceled",
				remedy: "Let it finish. `causeway failback` mirrors promoted topics back to the old source.",
			}, id)
		}
		next := p.clone()
		next.end(Canceled, reason, time.Now())
		next.Revision++
		plan = next.Plan
		return map[string]row{keyPlan + id: {Plan: next}}, nil
	})
	return plan, err
}

// Plans lists the stored plans, oldest first, without their partitions and groups.
func (m *Manager) Plans(ctx context.Context) ([]Plan, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}
	plans := t.state.Load().plans
	all := make([]Plan, 0, len(plans))
	for _, id := range slices.Sorted(maps.Keys(plans)) {
		all = append(all, plans[id].Plan)
	}
	return all, nil
}

// Plan returns the progress or the report of a plan. It returns *control.NotFoundError for an unknown ID.
func (m *Manager) Plan(ctx context.Context, id string) (Plan, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return Plan{}, err
	}
	p := t.state.Load().plans[id]
	if p == nil {
		return Plan{}, &control.NotFoundError{What: "cutover", Name: id}
	}
	return t.report(ctx, p)
}

// report adds the partitions and the groups to a plan that is done.
func (t *term) report(ctx context.Context, p *storedPlan) (Plan, error) {
	out := p.Plan
	if p.State != Done {
		return out, nil
	}
	err := errors.Join(
		t.loadReport(ctx, chunkKeys(p.ID, partPartitions, p.PartitionChunks), &out.Partitions),
		t.loadReport(ctx, chunkKeys(p.ID, partGroups, p.GroupChunks), &out.Groups),
	)
	return out, err
}

// checkOutdated adds the topics whose cutover is done, but has since been undone by the reverse route. An operator moves
// the applications after a cutover that is done, so the earlier report must not be the response. It returns false if
// there are no such topics.
func (d *draft) checkOutdated(ctx context.Context) (found bool, err error) {
	e := refuses
	if len(d.plan.Topics) > 0 { // the other topics of the request may need a failover now
		e = warns
	}
	byRoute := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(d.finished)) {
		if reverse := d.finished[name].ReverseRoute; reverse != "" {
			byRoute[reverse] = append(byRoute[reverse], name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byRoute)) {
		mirrored, promoted, err := d.topicsOf(ctx, name)
		if err != nil && e == refuses {
			return false, fmt.Errorf("route %s: %w", name, err)
		}
		for _, topic := range byRoute[name] {
			target := d.finished[topic].Target
			_, running := mirrored[target]
			if summary, remedy := outdated(d.req.Kind, name, running, promoted[target] != nil); summary != "" && err == nil {
				d.notes.addTopic(rule{code: status.RouteConflict, effect: e, summary: summary, remedy: remedy}, topic, "")
				found = true
			}
		}
	}
	return found, nil
}

// topicsOf returns the topics of another route. A route that does not exist has none.
func (t *term) topicsOf(ctx context.Context, name string) (mirrored map[string]Topic, promoted map[string]*promotion, err error) {
	m := t.deps.Routes.Manager(name)
	if m == nil {
		return nil, nil, nil
	}
	other, err := m.leading(ctx)
	if err != nil {
		return nil, nil, err
	}
	mirrored, err = other.topics(ctx)
	return mirrored, other.state.Load().promoted, err
}

// outdated explains why a cutover of a topic that was failed back to a reverse route is not done, or returns "".
func outdated(kind Kind, reverse string, mirrored, promoted bool) (summary, remedy string) {
	switch {
	case promoted:
		return "no route mirrors the topics, because route " + reverse + " has promoted them",
			"`causeway failback --route " + reverse + "` lets this route mirror them again."
	case !mirrored:
		return "topics were failed back, but route " + reverse + " does not mirror them",
			"Start that route, or add it and the topics again under the same name. It continues at its checkpoints."
	case kind != Failback:
		return "topics were failed back, so route " + reverse + " mirrors them in the opposite direction",
			"Use `causeway " + string(kind) + " --route " + reverse + "` to move the applications back."
	}
	return "", ""
}

// laterWrites returns a warning if the old source of finished topics has grown since their report was made.
func (d *draft) laterWrites() []Finding {
	f := &findings{}
	all, _ := d.Promotions()
	for i := range all {
		if one := &all[i]; d.finished[one.Topic] != nil && one.written > 0 {
			f.addTopic(rule{
				code: status.StrandedRecords, effect: warns, summary: "the source has grown since this report, and the target lacks these records",
				remedy: "Move the producers to the target.",
			}, one.Topic, fmt.Sprintf("%d offsets", one.written))
		}
	}
	return f.list(warns, warns, false)
}
