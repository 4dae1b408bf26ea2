package failover

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

// step is the definition of a step. Stored plans refer to the steps by position, so the lists must not change.
type step struct {
	name, description string
	// commits is true for the first step that changes which topics are mirrored, and for all later steps. Only the
	// earlier steps can time out, fail or be canceled.
	commits bool
	// do makes one attempt. The step is done if the attempt has no error and no findings other than warnings. Only then
	// are its changes to p stored.
	do func(r *run, ctx context.Context, p *storedPlan) (*findings, error)
}

func stepsOf(kind Kind) []step {
	promote := []step{
		{"stop", "Mark the topics as promoted, and stop mirroring them", true, (*run).stop},
		{"record", "Record the cutover offsets", true, (*run).record},
		{"release", "Apply the topic configs and the ACLs that were withheld", true, (*run).release},
	}
	switch kind {
	case Promote:
		return append([]step{
			{"drain", "Wait until the producers have stopped and the target has every record", false, (*run).drain},
			{"groups", "Sync the consumer groups a last time", false, (*run).syncGroups},
		}, promote...)
	case Failover:
		return append([]step{
			{"drain", "Write the records that are in memory or spilled to the target", false, (*run).flush},
			{"groups", "Sync the consumer groups from their last known commits", false, (*run).syncGroups},
		}, promote...)
	case Failback:
		return []step{
			{"check", "Check that the old source is intact and is no longer written", false, (*run).awaitOldSource},
			{"route", "Create or extend the reverse route", false, (*run).prepareReverse},
			{"offsets", "Set the reverse route's checkpoints to the cutover offsets", false, (*run).seedReverse},
			{"start", "Start mirroring in the reverse direction", true, (*run).startReverse},
		}
	}
	return nil
}

// current returns the position of the running step.
func (p *storedPlan) current() int {
	return slices.IndexFunc(p.Steps, func(s Step) bool { return s.State == Running })
}

func (p *storedPlan) cancelable() bool {
	return p.State == Running && !stepsOf(p.Kind)[p.current()].commits
}

// advance marks the running step as done.
func (p *storedPlan) advance(now time.Time) {
	i := p.current()
	p.Steps[i].State, p.Steps[i].Detail, p.Steps[i].Finished, p.Blockers = Done, "", now.UTC(), []Finding{}
	if i+1 < len(p.Steps) {
		p.Steps[i+1].State = Running
	} else {
		p.State, p.Finished = Done, now.UTC()
	}
}

// end ends a plan before its first step that commits.
func (p *storedPlan) end(state State, reason string, now time.Time) {
	effect := "; nothing was changed"
	if p.Kind == Failback && p.current() > 0 {
		effect = "; route " + p.ReverseRoute + " does not mirror the topics"
	}
	p.Steps[p.current()].State = Failed
	p.State, p.Reason, p.Finished = state, strings.TrimSuffix(reason, ".")+effect, now.UTC()
}

// errWatching means that a step has found no problem yet, but has not observed the source for long enough.
var errWatching = errors.New("checking that the source topics have stopped growing")

var errReadOnly = errors.New("the leader has server.read_only, so it does not execute cutovers")

// attemptTimeout limits one attempt at a step.
const attemptTimeout = 2 * time.Minute

// run is the execution of a plan by one leader.
type run struct {
	*term

	id       string
	attempts int // the failed attempts at the current step
	activity activity
	fetched  map[route.Partition]route.Offset // see flush
}

// execute runs the plan until it is finished or ctx ends.
func (r *run) execute(ctx context.Context) {
	logged := ""
	for {
		p := r.state.Load().plans[r.id]
		if p == nil || p.State != Running {
			return
		}
		began := time.Now()
		next, finished, err := r.attempt(ctx, p)
		if ctx.Err() != nil {
			return
		}
		if finished {
			if err = r.replace(ctx, p, next); err == nil {
				r.attempts = 0
				r.deps.Log.Info("cutover step finished", "plan", r.id, "step", p.Steps[p.current()].Name, "state", next.State, "reason", next.Reason)
				continue
			}
			next = p.clone()
			next.Steps[p.current()].Detail = err.Error()
		}
		r.show(p, next)
		if err != nil && !errors.Is(err, errWatching) && err.Error() != logged {
			logged = err.Error()
			r.deps.Log.Info("cutover step is not finished; retrying", "plan", r.id, "step", p.Steps[p.current()].Name, "reason", err)
		}
		// The pause grows after a few seconds, so that a long wait puts little load on the clusters.
		r.attempts++
		if !backoff.Sleep(ctx, max(r.cfg.Poll*time.Duration(min(1+r.attempts/30, 5)), min(time.Since(began), time.Second))) {
			return
		}
	}
}

// attempt runs the current step once, and returns the next state of the plan. finished is true if the step has ended.
func (r *run) attempt(ctx context.Context, p *storedPlan) (next *storedPlan, finished bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	s := stepsOf(p.Kind)[p.current()]
	if next = p.clone(); r.cfg.ReadOnly {
		s.do = func(*run, context.Context, *storedPlan) (*findings, error) { return nil, errReadOnly }
	}
	f, err := s.do(r, ctx, next)
	if f == nil {
		f = &findings{}
	}
	now, blockers := time.Now(), f.list(waits, fails, p.Force)
	if err == nil && len(blockers) == 0 {
		for _, w := range f.list(warns, warns, p.Force) {
			if !slices.ContainsFunc(next.Warnings, func(known Finding) bool { return reflect.DeepEqual(known, w) }) {
				next.Warnings = append(next.Warnings, w)
			}
		}
		next.advance(now)
		return next, true, nil
	}
	detail := messages(blockers)
	if detail == "" {
		detail = err.Error()
	}
	next = p.clone()
	next.Blockers, next.Steps[p.current()].Detail = blockers, detail
	switch {
	case s.commits:
	case len(f.list(fails, fails, p.Force)) > 0:
		next.end(Failed, detail, now)
	case now.After(p.Deadline) && !errors.Is(err, errWatching):
		next.end(TimedOut, "timed out: "+detail, now)
	}
	return next, next.State != Running, err
}

var errReplaced = errors.New("the plan was canceled")

// replace stores the next state of a plan, unless the plan has been canceled in the meantime.
func (r *run) replace(ctx context.Context, old, next *storedPlan) error {
	next.Revision++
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
