package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

// step is the definition of a step. Stored plans refer to the steps by position, so the lists must not change.
type step struct {
	name, description string // the description may have the placeholders of a rule
	// commits is true for a step that must be finished, because it changes which topics are mirrored or follows such a step.
	// Only the other steps can time out, fail or be canceled.
	commits bool
	// do makes one attempt for the topics that are at the step. If there is no error and no finding blocks, its changes to
	// the plan are stored, and the topics that no finding delays advance.
	do func(r *run, ctx context.Context, a *attempt) error
}

// steps returns the steps of a cutover, or nil for an unknown kind.
func (o *Options) steps() []step {
	promote := []step{
		{"stop", "Mark the topics as promoted, and stop mirroring them", true, (*run).stop},
		{"record", "Fence the workers, and record the cutover offsets", true, (*run).record},
		{"release", "Apply the topic configs and the ACLs that were withheld", true, (*run).release},
	}
	prepare := step{"prepare", "Prepare mirroring from {target} to {source}", false, (*run).prepareOpposite}
	check := step{"check", "Check that {source} is intact and is no longer written", false, (*run).awaitSource}
	reverse := []step{
		{"offsets", "Set the checkpoints for mirroring from {target} to {source}", false, (*run).seedOpposite},
		{"start", "Start mirroring from {target} to {source}", true, (*run).startOpposite},
	}
	switch o.Kind {
	case Promote:
		promote = append([]step{
			{"drain", "Wait until the producers have stopped and {target} has every record", false, (*run).drain},
			{"groups", "Sync the consumer groups a last time", false, (*run).syncGroups},
		}, promote...)
		if o.Reverse {
			return slices.Concat([]step{prepare}, promote, reverse)
		}
		return promote
	case Failover:
		return append([]step{
			{"drain", "Write the records that are in memory or spilled to {target}", false, (*run).flush},
			{"groups", "Sync the consumer groups from their last known commits", false, (*run).syncGroups},
		}, promote...)
	case Failback:
		if o.Rebuild {
			replace := step{"delete", "Compare the topics, delete them on {source}, and create them again", false, (*run).replaceTopics}
			return append([]step{prepare, check, replace}, reverse...)
		}
		return append([]step{prepare, check}, reverse...)
	case Undo:
		return []step{
			{"offsets", "Check that no application has written to {target}, and set the checkpoints", false, (*run).seedOwn},
			{"start", "Resume mirroring from {source} to {target}", true, (*run).resume},
		}
	case Retire:
		return []step{{"retire", "Stop watching the topics on {source}", true, (*run).retire}}
	}
	return nil
}

func (p *storedPlan) valid() bool {
	n := len(p.steps())
	return len(p.Steps) == n && (p.State != Running || len(p.activeSteps()) > 0) &&
		!slices.ContainsFunc(slices.Collect(maps.Values(p.Progress)), func(at progress) bool { return at.Step < 0 || at.Step > n || at.Ended && at.Step == n })
}

// active reports whether the plan still has work to do for a topic.
func (p *storedPlan) active(topic string) bool {
	at, included := p.Progress[topic]
	return included && !at.Ended && at.Step < len(p.Steps)
}

// activeSteps returns the positions of the topics that are active, in descending order.
func (p *storedPlan) activeSteps() []int {
	found := map[int]bool{}
	for name, at := range p.Progress {
		if p.active(name) {
			found[at.Step] = true
		}
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b int) int { return b - a })
}

// listTopics sets the lists of topics from the progress.
func (p *storedPlan) listTopics() {
	p.Topics = append([]string{}, slices.Sorted(maps.Keys(p.Progress))...)
	p.Remaining = slices.DeleteFunc(slices.Clone(p.Topics), func(name string) bool { return p.Progress[name].Step == len(p.Steps) })
}

// summarize sets the fields that follow from the report.
func (p *storedPlan) summarize() {
	p.listTopics()
	p.Totals.Topics = len(p.Topics)
	p.Totals.setPartitions(p.Partitions)
	p.Totals.setGroups(p.Groups)
}

// setStates sets the states of a running plan and of its steps from the progress of the topics.
func (p *storedPlan) setStates(now time.Time) {
	p.summarize()
	first := len(p.Steps)
	active := p.activeSteps()
	for _, at := range p.Progress {
		first = min(first, at.Step)
		if at.Ended {
			p.Steps[at.Step].State = Failed
		}
	}
	for i := range p.Steps {
		switch s := &p.Steps[i]; {
		case slices.Contains(active, i):
			s.State = Running
		case i < first && s.State != Done:
			s.State = Done
			s.Detail = ""
			s.Finished = now.UTC()
		case s.State == Running: // the step is done for some topics, and the others have not reached it
			s.State = Planned
			s.Detail = ""
		}
	}
	if len(active) == 0 {
		p.State = cmp.Or(p.Outcome, Done)
		p.Finished = now.UTC()
	}
}

// end ends the plan for the topics at a step that does not commit. It reports whether there are such topics. An operator can
// also cancel an overdue step "start", which would otherwise wait for ever for a cluster that is lost.
func (p *storedPlan) end(position int, outcome State, reason string) bool {
	steps := p.steps()
	var ended []string
	givenUp := steps[position].name == "start" && outcome == Canceled && time.Now().After(p.Deadline) && (p.Kind != Undo || !p.movesClients())
	for name, at := range p.Progress {
		if p.active(name) && at.Step == position && (!steps[position].commits || givenUp) {
			at.Ended = true
			p.Progress[name] = at
			ended = append(ended, name)
		}
	}
	changes := "nothing was changed"
	switch {
	case p.beforeSwitch(position):
		changes += ", and the clients of the gateways stay on their cluster"
	case givenUp:
		changes = "the topics may be mirrored in neither direction; `causeway topics add` starts such a topic"
	case slices.ContainsFunc(steps[:position], func(s step) bool { return s.commits }):
		changes = "the topics are promoted, and are not mirrored until you run `causeway failback`"
	case p.Rebuild && position >= slices.IndexFunc(steps, func(s step) bool { return s.name == "delete" }):
		changes = "the topics may be deleted on " + p.Source + ", and may not be mirrored until you run `" + RebuildCommand(ended) + "` again"
	}
	if len(ended) < len(p.Progress) {
		changes = fmt.Sprintf("for %s of %d, %s", human.Plural(len(ended), "topic"), len(p.Progress), changes)
	}
	if len(ended) > 0 {
		p.Outcome = outcome
		p.Reason = strings.TrimSuffix(reason, ".") + "; " + changes
	}
	return len(ended) > 0
}

// attempt is one attempt at a step of a plan, or the check before a plan starts.
type attempt struct {
	*storedPlan // a copy that the step may change
	findings

	position int
}

// topics returns the topics that are at the step.
func (a *attempt) topics() map[string]Topic {
	topics := map[string]Topic{}
	for name, at := range a.Progress {
		if a.active(name) && at.Step == a.position {
			topics[name] = at.Topic
		}
	}
	return topics
}

func (a *attempt) names() []string { return slices.Sorted(maps.Keys(a.topics())) }

// include adds a topic to the step, or changes its description.
func (a *attempt) include(name string, topic Topic) {
	a.Progress[name] = progress{Topic: topic, Step: a.position}
}

// progressError means that a step has found no problem, but is not finished. It does not make a plan time out.
type progressError string

func (e progressError) Error() string { return string(e) }

func isProgress(err error) bool {
	_, found := errors.AsType[progressError](err)
	return found
}

// errWatching means that a step has not observed the source for long enough.
const errWatching progressError = "checking that the source topics have stopped growing"

var errReadOnly = errors.New("the leader has server.read_only, so it does not execute cutovers")

// attemptTimeout limits one attempt at a step.
const attemptTimeout = 2 * time.Minute

// run is the execution of a plan by one leader.
type run struct {
	*term

	id       string
	waiting  map[int]*wait                    // by the position of a step
	fetched  map[route.Partition]route.Offset // see flush
	complete map[route.Partition]time.Time    // the recovery points of a failover, from before the workers were stopped

	open     map[route.Partition]route.Offset // the first result of openTransactions in awaitReady
	surveyed bool                             // the surveys were requested during HoldAll
	heldEnds map[route.Partition]route.Offset // the first log end offsets of the source during HoldAll

	replaced   map[string]int // has the topics that a rebuild has created, with the number of replacements; see createAgain
	graceUntil time.Time      // the plan does not time out earlier; see creationGrace
}

// wait describes the failed attempts at a step.
type wait struct {
	since    time.Time
	attempts int
	blockers []Finding
	logged   string
}

func (t *term) newRun(id string) *run {
	return &run{
		term:     t,
		id:       id,
		waiting:  map[int]*wait{},
		heldEnds: map[route.Partition]route.Offset{},
		replaced: map[string]int{},
	}
}

// execute runs the plan until it is finished or ctx ends. The topics that are furthest come first, so a topic that is
// delayed costs the others at most one attempt.
func (r *run) execute(ctx context.Context) {
	defer backoff.Wake(r.watch.wake)
	defer r.attempts.Delete(r.id)
	for idle := 0; ctx.Err() == nil; idle++ {
		p := r.state.Load().plans[r.id]
		if p == nil || p.State != Running {
			return
		}
		began := time.Now()
		if slices.ContainsFunc(p.activeSteps(), func(position int) bool { return r.try(ctx, position) }) {
			idle = 0
			continue
		}
		if r.gateways.View().Phase(r.id) != "" { // clients are waiting
			backoff.Sleep(ctx, min(holdPoll*time.Duration(1+idle/10), r.cfg.Poll))
			continue
		}
		// The pause grows after a few seconds, so that a long wait puts little load on the clusters.
		backoff.Sleep(ctx, max(r.cfg.Poll*time.Duration(min(1+idle/30, 5)), min(time.Since(began), time.Second)))
	}
}

// try makes one attempt at a step, and reports whether the stored plan has changed.
func (r *run) try(ctx context.Context, position int) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.attempts.Store(r.id, cancel) // before the plan is read, so that term.cancel cannot miss the attempt
	p := r.state.Load().plans[r.id]
	if p == nil || !slices.Contains(p.activeSteps(), position) { // it was canceled
		return true
	}
	if r.waiting[position] == nil {
		r.waiting[position] = &wait{since: time.Now()}
	}
	next, moved, err := r.attempt(ctx, p, position)
	if ctx.Err() != nil {
		return true
	}
	w := r.waiting[position]
	name := p.Steps[position].Name
	if moved {
		if err = r.replace(ctx, p, next); err == nil {
			w.attempts = 0
			if following := r.waiting[position+1]; following != nil { // more topics have arrived there
				following.since = time.Now()
			}
			r.deps.Log.Info("cutover step finished", "plan", r.id, "step", name, "state", next.State, "reason", next.Reason)
			return true
		}
		next = p.clone()
		next.Steps[position].Detail = err.Error()
	}
	r.show(p, next)
	w.attempts++
	if err != nil && !isProgress(err) && err.Error() != w.logged {
		w.logged = err.Error()
		r.deps.Log.Info("cutover step is not finished; retrying", "plan", r.id, "step", name, "reason", err)
	}
	return false
}

// attempt runs a step once, and returns the next state of the plan. moved is true if topics have advanced or ended.
func (r *run) attempt(ctx context.Context, p *storedPlan, position int) (next *storedPlan, moved bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	s := p.steps()[position]
	a := &attempt{storedPlan: p.clone(), position: position}
	if v := r.gateways.View(); p.beforeSwitch(position) && v.Decided(p.ID, p.Generation) {
		s.do = (*run).resumeCommitted
	} else if p.beforeSwitch(position) && v.Aborted.Plan == p.ID {
		return p.aborted(position, v.Aborted), true, nil
	}
	err = errReadOnly
	if !r.cfg.ReadOnly {
		err = s.do(r, ctx, a)
	}
	now := time.Now()
	blockers := a.list(&p.Plan, delays, fails)
	next = a.storedPlan
	if err == nil && !a.blocks(&p.Plan) {
		moved = a.advance()
	}
	detail := messages(blockers)
	if detail == "" && err != nil {
		detail = err.Error()
	}
	if !moved {
		next = p.clone()
		held := r.gateways.View().Phase(p.ID) != "" // a hold has its own deadline
		overdue := now.After(p.Deadline) && now.After(r.graceUntil)
		if len(a.list(&p.Plan, fails, fails)) > 0 {
			moved = next.end(position, Failed, detail)
		} else if overdue && !held && (len(blockers) > 0 || !isProgress(err)) {
			moved = next.end(position, TimedOut, "timed out: "+detail)
		}
	}
	r.waiting[position].blockers = blockers
	next.Steps[position].Detail = detail
	next.Blockers = []Finding{}
	for _, i := range slices.Sorted(maps.Keys(r.waiting)) {
		next.Blockers = append(next.Blockers, r.waiting[i].blockers...)
	}
	next.setStates(now)
	if moved && len(next.Remaining) < len(next.Topics) {
		next.Next = r.nextStep(next)
	}
	return next, moved, err
}

// advance moves the topics that no finding delays to the next step, and reports whether there are any.
func (a *attempt) advance() (moved bool) {
	delayed := a.delayed(&a.Plan)
	for name, topic := range a.topics() {
		if !delayed[name] {
			a.Progress[name] = progress{Topic: topic, Step: a.position + 1}
			moved = true
		}
	}
	for _, w := range a.list(&a.Plan, warns, warns) { // a later step repeats a check, with newer details
		i := slices.IndexFunc(a.Warnings, func(known Finding) bool {
			return known.Summary == w.Summary && (len(w.Subjects) > 0 && slices.Equal(known.Subjects, w.Subjects) || reflect.DeepEqual(known, w))
		})
		a.Warnings = slices.Clone(a.Warnings)
		if i >= 0 {
			a.Warnings[i] = w
		} else {
			a.Warnings = append(a.Warnings, w)
		}
	}
	return moved
}

var errReplaced = errors.New("the plan was canceled")

// replace stores the next state of a plan, unless the plan has been canceled in the meantime.
func (r *run) replace(ctx context.Context, old, next *storedPlan) error {
	if err := r.abortHold(ctx, old, next); err != nil {
		return err
	}
	next.Revision++
	if next.State != Running && (next.Kind == Failback || next.Reverse) {
		if err := r.copyPlans(ctx, next); err != nil {
			r.deps.Log.Warn("failed to copy the cutovers to the opposite direction; `causeway cutovers list` may omit them", "error", err)
		}
	}
	return r.update(ctx, func(s *state) (map[string]row, error) {
		if s.plans[r.id] != old {
			return nil, errReplaced
		}
		return map[string]row{keyPlan + r.id: {Plan: next}}, nil
	})
}

// show updates the progress of a plan in memory only, unless the plan has been canceled in the meantime.
func (r *run) show(old, next *storedPlan) {
	r.writing.Lock()
	defer r.writing.Unlock()
	if s := r.state.Load(); s.plans[r.id] == old {
		r.state.Store(s.with(map[string]row{keyPlan + r.id: {Plan: next}}))
	}
}

// nextStep returns Plan.Next.
func (t *term) nextStep(p *storedPlan) string {
	key := t.deps.Route.ID()
	options := " --route " + key.Name
	renamed := false // the patterns then select other names in the opposite direction
	paused := p.Kind == Undo && t.deps.Mirror.Paused()
	if p.Kind == Failback || p.Reverse {
		opposite := t.oppositeTerm()
		key = key.Opposite()
		paused = opposite != nil && opposite.deps.Mirror.Paused()
		renamed = slices.ContainsFunc(p.Topics, func(name string) bool { return p.Progress[name].Target != name })
	}
	if !p.WholeRoute && len(p.Patterns) > 0 && !renamed {
		options += " --topics '" + strings.Join(p.Patterns, ",") + "'"
	}
	stranded := !p.Rebuild && slices.ContainsFunc(p.Topics, func(name string) bool { return hasStranded(t.knownGaps()[name]) })
	clients := "Start the clients on " + p.Target
	stop := "stop them and "
	switch _, active := t.sides(p.Kind); {
	case p.movesClients():
		clients = "The clients of the gateways now use " + active.Name
	case p.Kind == Undo:
		clients = "Keep the clients on " + p.Source
	case paused:
		clients = "Run the clients on " + p.Target
	}
	if len(t.gateways.View().Instances) > 0 {
		stop = ""
	}
	switch {
	case paused:
		return fmt.Sprintf("%s. The route is paused, so new records have no second copy until you run `causeway routes resume %s`.", clients, key.Name)
	case p.Reverse:
		return fmt.Sprintf("%s. Cluster %s is now their standby.", clients, p.Source)
	case p.Kind.promotes():
		return fmt.Sprintf("%s. New records have no second copy until you run `causeway failback%s`.", clients, options)
	case p.Kind == Undo:
		return fmt.Sprintf("%s. Cluster %s is their standby again.", clients, p.Target)
	case p.Kind == Retire:
		return fmt.Sprintf("Nothing more is needed. The topics are no longer checked on %s.", p.Source)
	case stranded:
		return fmt.Sprintf("Save the records that only %s has with `causeway gaps export FILE%s`, and then run `causeway gaps accept%[2]s`.", p.Source, options)
	case key.Direction == route.Reverse:
		return fmt.Sprintf("To move the clients back to %s, %srun `causeway promote --reverse%s`.", p.Source, stop, options)
	}
	return fmt.Sprintf("Nothing more is needed. The route mirrors from %s to %s again.", p.Target, p.Source)
}
