package plan

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Driver does the work of plans.
type Driver[D Data[D]] interface {
	// Begin is called when this leader starts or continues a plan.
	Begin(p *Plan[D]) Execution[D]
	// Ending is called before each revision of a plan with an Outcome is stored, and may add warnings to it. After an
	// error, the revision is not stored. ErrCommitted means that the plan must continue.
	Ending(ctx context.Context, old, next *Plan[D]) error
}

// Execution is the work of one leader on one plan. One goroutine calls its methods.
type Execution[D Data[D]] interface {
	// Try makes one attempt at a step.
	Try(ctx context.Context, attempt *Attempt[D]) Result
	// Storing is called before the result of an attempt is stored, and may change its Data.
	Storing(ctx context.Context, next *Plan[D])
	// Urgent reports whether the next attempt must follow almost at once.
	Urgent() bool
	// Close is called when the plan or the term of leadership has ended.
	Close()
}

// ErrCommitted means that it is too late to end a plan early.
var ErrCommitted = errors.New("the plan has made changes that must be finished")

// Engine runs the plans of a Store during one term of leadership. It is safe for concurrent use.
type Engine[D Data[D]] struct {
	poll   time.Duration
	log    hclog.Logger
	store  *Store[D]
	driver Driver[D]
	wake   chan struct{} // signals a new plan

	mu       sync.Mutex
	attempts map[string]context.CancelFunc // of the latest attempt of each running plan, by ID
}

// NewEngine returns an Engine. poll is the minimum pause between two attempts at a step.
func NewEngine[D Data[D]](poll time.Duration, log hclog.Logger, store *Store[D], driver Driver[D]) *Engine[D] {
	return &Engine[D]{
		poll:     poll,
		log:      log,
		store:    store,
		driver:   driver,
		wake:     make(chan struct{}, 1),
		attempts: map[string]context.CancelFunc{},
	}
}

// Run runs each running plan in its own goroutine, until ctx ends. The store must be loaded.
func (e *Engine[D]) Run(ctx context.Context) error {
	var runners sync.WaitGroup
	defer runners.Wait()
	started := map[string]bool{}
	for {
		for _, p := range e.store.List().Running() {
			if !started[p.ID] {
				started[p.ID] = true
				runners.Go(func() { newRunner(e, p).run(ctx) })
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-e.wake:
		}
	}
}

// idLayout is the start of the ID of a plan.
const idLayout = "20060102-150405.000"

// Start gives a new plan an ID that ends with a label, stores the plan, and thereby starts it. The calls must not be
// concurrent. The plan keeps its totals until the first attempt.
func (e *Engine[D]) Start(ctx context.Context, planned *Plan[D], label string, timeout time.Duration) error {
	now := time.Now().UTC()
	// The order of the IDs shows which plan is the latest, so it must not depend on the clock of an earlier leader.
	stamp := now.Truncate(time.Millisecond)
	for _, earlier := range e.store.List().All() {
		started, err := time.Parse(idLayout, earlier.ID[:min(len(earlier.ID), len(idLayout))])
		if err == nil && !started.Before(stamp) {
			stamp = started.Add(time.Millisecond)
		}
	}
	planned.ID = stamp.Format(idLayout) + "-" + label
	planned.State = planstate.Running
	planned.Steps[0].State = planstate.Running
	planned.Started = now
	planned.Deadline = now.Add(timeout)

	// The write is finished even if the client has disconnected. Otherwise it is unknown whether the plan is stored.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), AttemptTimeout)
	defer cancel()
	if err := e.store.Put(ctx, planned); err != nil {
		return err
	}
	backoff.Wake(e.wake)
	return nil
}

// Revise stores a change to a running plan, such as a new deadline. The engine then discards the result of the current
// attempt, and repeats it. Revise does nothing if the plan has finished.
func (e *Engine[D]) Revise(ctx context.Context, id string, change func(next *Plan[D])) error {
	return e.store.update(ctx, func(list *List[D]) (map[string]*Plan[D], error) {
		old := list.Get(id)
		if old == nil || old.State != planstate.Running {
			return map[string]*Plan[D]{}, nil
		}
		next := old.clone()
		change(next)
		next.Revision++
		return map[string]*Plan[D]{id: next}, nil
	})
}

// Cancel ends a plan for the topics that are at a step that does not commit. It continues for the other topics.
// Errors: *route.NotFoundError and ErrCommitted.
func (e *Engine[D]) Cancel(ctx context.Context, id, reason string) (*Plan[D], error) {
	var result *Plan[D]
	err := e.store.update(ctx, func(list *List[D]) (map[string]*Plan[D], error) {
		old := list.Get(id)
		if old == nil {
			return nil, &route.NotFoundError{What: "cutover", Name: id}
		}
		next, err := e.canceled(ctx, old, reason)
		if errors.Is(err, ErrCommitted) && old.Outcome != "" { // the request is a repetition
			result = old
			return map[string]*Plan[D]{}, nil
		}
		result = next
		return map[string]*Plan[D]{id: next}, err
	})
	if err != nil {
		return nil, err
	}
	// An attempt that continued could change a topic that the next plan has started.
	e.Interrupt(id)
	return result, nil
}

// canceled returns the revision that cancels a plan.
func (e *Engine[D]) canceled(ctx context.Context, old *Plan[D], reason string) (*Plan[D], error) {
	next := old.clone()
	ended := false
	for _, step := range old.ActiveSteps() {
		if next.end(step, planstate.Canceled, reason) {
			ended = true
		}
	}
	if !ended {
		return nil, ErrCommitted
	}
	if err := e.driver.Ending(ctx, old, next); err != nil {
		return nil, err
	}
	next.setStates(time.Now())
	next.Revision++
	return next, nil
}

// Interrupt ends the current attempt of a plan.
func (e *Engine[D]) Interrupt(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if cancel := e.attempts[id]; cancel != nil {
		cancel()
	}
}

// setAttempt registers the current attempt of a plan, or nil.
func (e *Engine[D]) setAttempt(id string, cancel context.CancelFunc) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if cancel == nil {
		delete(e.attempts, id)
	} else {
		e.attempts[id] = cancel
	}
}
