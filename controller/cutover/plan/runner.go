package plan

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/backoff"
)

// urgentPoll is the first pause between the attempts of an urgent execution.
const urgentPoll = 10 * time.Millisecond

// runner retries the steps of one plan.
type runner[D Data[D]] struct {
	engine    *Engine[D]
	id        string
	execution Execution[D]
	waiting   map[string]*wait // by the name of a step
}

// wait describes the failed attempts at a step.
type wait struct {
	since    time.Time
	failures int
	blockers []finding.Finding
	logged   string
}

func newRunner[D Data[D]](engine *Engine[D], p *Plan[D]) *runner[D] {
	return &runner[D]{engine: engine, id: p.ID, execution: engine.driver.Begin(p), waiting: map[string]*wait{}}
}

// run runs the plan until it is finished or ctx ends. The topics that are furthest come first, so a topic that is
// delayed costs the others at most one attempt.
func (r *runner[D]) run(ctx context.Context) {
	defer r.execution.Close()
	defer r.engine.setAttempt(r.id, nil)
	if err := r.adopt(); err != nil {
		r.engine.log.Error("cannot run a stored cutover plan", "plan", r.id, "error", err)
		return
	}

	for idle := 0; ctx.Err() == nil; idle++ {
		current := r.engine.store.List().Get(r.id)
		if current == nil || current.State != planstate.Running {
			return
		}
		began := time.Now()
		if r.tryUntilChanged(ctx, current.ActiveSteps()) {
			idle = 0
			continue
		}
		backoff.Sleep(ctx, r.pause(idle, time.Since(began)))
	}
}

// adopt gives the plan the steps of this release, or shows why that is impossible.
func (r *runner[D]) adopt() error {
	for {
		stored := r.engine.store.List().Get(r.id)
		if stored == nil || stored.State != planstate.Running {
			return nil
		}
		next := stored.clone()
		err := stored.checkSteps()
		if err != nil {
			next.Reason = err.Error()
		} else {
			next.Steps = stored.currentSteps()
		}
		if r.engine.store.show(stored, next) {
			return err
		}
	}
}

// pause returns the time until the next round of attempts. It grows after a few seconds, so that a long wait causes
// little load.
func (r *runner[D]) pause(idleRounds int, lastRound time.Duration) time.Duration {
	if r.execution.Urgent() {
		return min(urgentPoll*time.Duration(1+idleRounds/10), r.engine.poll)
	}
	return max(r.engine.poll*time.Duration(min(1+idleRounds/30, 5)), min(lastRound, time.Second))
}

func (r *runner[D]) tryUntilChanged(ctx context.Context, steps []string) bool {
	for _, step := range steps {
		if r.try(ctx, step) {
			return true
		}
	}
	return false
}

// try makes one attempt at a step, and reports whether the stored plan has changed.
func (r *runner[D]) try(ctx context.Context, step string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.engine.setAttempt(r.id, cancel) // before the plan is read, so that Cancel cannot miss the attempt
	old := r.engine.store.List().Get(r.id)
	if old == nil || !slices.Contains(old.ActiveSteps(), step) { // it was canceled
		return true
	}
	if r.waiting[step] == nil {
		r.waiting[step] = &wait{since: time.Now()}
	}

	next, moved, err := r.attempt(ctx, old, step)
	if ctx.Err() != nil {
		return true
	}
	if moved {
		if err = r.replace(ctx, old, next); err == nil {
			r.finished(next, step)
			return true
		}
		next = old.clone()
		next.Steps[old.index(step)].Detail = err.Error()
	}

	r.engine.store.show(old, next)
	waiting := r.waiting[step]
	waiting.failures++
	if err != nil && !IsProgress(err) && err.Error() != waiting.logged {
		waiting.logged = err.Error()
		r.engine.log.Info("cutover step is not finished; retrying", "plan", r.id, "step", step, "reason", err)
	}
	return false
}

// finished records that topics have left a step.
func (r *runner[D]) finished(p *Plan[D], step string) {
	r.waiting[step].failures = 0
	if i := p.index(step) + 1; i < len(p.Steps) && r.waiting[p.Steps[i].Name] != nil {
		r.waiting[p.Steps[i].Name].since = time.Now() // more topics have arrived there
	}
	r.engine.log.Info("cutover step finished", "plan", r.id, "step", step, "state", p.State, "reason", p.Reason)
}

// attempt runs a step once, and returns the next state of the plan. moved is true if topics have advanced or ended.
func (r *runner[D]) attempt(ctx context.Context, old *Plan[D], step string) (next *Plan[D], moved bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, AttemptTimeout)
	defer cancel()
	waiting := r.waiting[step]
	attempt := &Attempt[D]{Plan: old.clone(), Step: old.Step(step), Since: waiting.since, Failures: waiting.failures}
	result := r.execution.Try(ctx, attempt)
	now := time.Now()
	if result.Outcome != "" {
		next = old.clone()
		moved = next.end(step, result.Outcome, result.Reason)
		next.setStates(now)
		return next, moved, nil
	}

	found := result.Findings
	waiting.blockers = found.List(result.Context, finding.Delays, finding.Fails)
	detail := finding.Messages(waiting.blockers)
	if detail == "" && result.Err != nil {
		detail = result.Err.Error()
	}
	if result.Err == nil && !attempt.Step.Blocked(found, result.Context.Policy) {
		next = attempt.Plan
		moved = next.advance(step, found.Delayed(result.Context.Policy))
		next.addWarnings(result.Context, found.List(result.Context, finding.Warns, finding.Warns))
	}
	if !moved {
		next = old.clone()
		fails := slices.ContainsFunc(waiting.blockers, func(f finding.Finding) bool { return f.Effect == finding.Fails })
		stalled := len(waiting.blockers) > 0 || !IsProgress(result.Err)
		if fails {
			moved = next.end(step, planstate.Failed, detail)
		} else if stalled && now.After(old.Deadline) && !result.Extended {
			moved = next.end(step, planstate.TimedOut, "timed out: "+detail)
		}
	}

	next.Steps[next.index(step)].Detail = detail
	next.Blockers = []finding.Finding{}
	for _, other := range next.Steps {
		if known := r.waiting[other.Name]; known != nil {
			next.Blockers = append(next.Blockers, known.blockers...)
		}
	}
	next.setStates(now)
	return next, moved, result.Err
}

var errReplaced = errors.New("the plan was canceled or revised")

// replace stores the next state of a plan, unless the plan has been canceled or revised in the meantime.
func (r *runner[D]) replace(ctx context.Context, old, next *Plan[D]) error {
	if next.Outcome != "" {
		if err := r.engine.driver.Ending(ctx, old, next); err != nil {
			return err
		}
	}
	next.Revision++
	r.execution.Storing(ctx, next)
	return r.engine.store.update(ctx, func(list *List[D]) (map[string]*Plan[D], error) {
		if list.Get(r.id) != old {
			return nil, errReplaced
		}
		return map[string]*Plan[D]{r.id: next}, nil
	})
}
