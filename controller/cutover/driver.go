package cutover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

// driver connects the procedures with the engine. It implements plan.Driver.
type driver struct {
	log         hclog.Logger
	readTimeout time.Duration
	readOnly    bool
	steps       *steps
	pair        *directionPair
	registry    *gateways.Registry
	plans       *plan.Store[planData]
	ended       chan struct{} // signals the end of a plan
}

// Begin implements plan.Driver.
func (d *driver) Begin(p *storedPlan) plan.Execution[planData] {
	return &execution{driver: d, id: p.ID, memory: d.steps.newMemory(&p.Data)}
}

// Ending implements plan.Driver. A plan that moves clients may end only after the registry has aborted its hold.
func (d *driver) Ending(ctx context.Context, old, next *storedPlan) error {
	beforeSwitch := func(name string) bool { return old.Data.procedure().step(name).BeforeSwitch }
	if !slices.ContainsFunc(old.ActiveSteps(), beforeSwitch) {
		return nil
	}
	err := d.registry.Abort(ctx, old.Data.Generation, gateways.Abort{
		Plan:     old.ID,
		Reason:   "the cutover has ended early",
		TimedOut: next.Outcome == planstate.TimedOut,
	})
	if errors.Is(err, gateways.ErrCommitted) {
		return fmt.Errorf("%w: %w", plan.ErrCommitted, err)
	}
	if err != nil {
		return err
	}
	holding := old.Data.timeoutPolicy().AwaitResumed(ctx, d.registry, clientswitch.PollTimeout)
	next.Warnings = append(next.Warnings, holding.List(next.Data.Context(), finding.Warns, finding.Warns)...)
	return nil
}

// copyPlans adds the finished plans, and one that is about to finish, to the opposite direction. The history of a route
// then survives the change of its direction.
func (d *driver) copyPlans(ctx context.Context, last *storedPlan) error {
	opposite, _ := d.pair.opposite()
	if opposite == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, d.readTimeout)
	defer cancel()

	copies := []*storedPlan{last}
	var errs []error
	for _, earlier := range d.plans.List().All() {
		if earlier.State != planstate.Running && opposite.snapshot().plans.Get(earlier.ID) == nil {
			complete, err := d.plans.Complete(ctx, earlier)
			copies = append(copies, complete) // after an error, without its report
			errs = append(errs, err)
		}
	}
	errs = append(errs, opposite.importPlans(ctx, copies))
	return errors.Join(errs...)
}

// execution implements plan.Execution.
type execution struct {
	driver *driver
	id     string
	memory *memory
}

var errReadOnly = errors.New("the leader has server.read_only, so it does not execute cutovers")

// Try implements plan.Execution.
func (e *execution) Try(ctx context.Context, at *plan.Attempt[planData]) plan.Result {
	try := e.driver.steps.newAttempt(at, e.memory)
	current := try.procedure.step(at.Step.Name)
	try.enter(&current)
	run := current.run

	// The registry, not the plan, decides whether a switch happens. The plan follows that decision.
	switch view := e.driver.registry.View(); {
	case !current.BeforeSwitch:
	case view.Decided(e.id, try.data.Generation):
		run = try.procedure.AfterCommit
	case view.Aborted.Plan == e.id && view.Aborted.TimedOut:
		return plan.Result{Outcome: planstate.TimedOut, Reason: strings.TrimSuffix(view.Aborted.Reason+": "+try.LastDetail(), ": ")}
	case view.Aborted.Plan == e.id:
		return plan.Result{Outcome: planstate.Failed, Reason: view.Aborted.Reason}
	}

	result := plan.Result{Err: errReadOnly, Context: try.context()}
	if !e.driver.readOnly {
		result.Err = run(ctx, try)
	}
	if current.Texts != nil {
		result.Context.Procedures = current.Texts
	}
	result.Findings = try.found
	result.Extended = e.Urgent() || time.Now().Before(e.memory.replacer.graceUntil) // a hold has its own deadline
	return result
}

// Storing implements plan.Execution.
func (e *execution) Storing(ctx context.Context, next *storedPlan) {
	if len(next.Remaining) < len(next.Topics) {
		next.Data.Next = adviceFor(&next.Data, e.driver.pair.directions(), e.driver.registry.View())
	}
	if next.State == planstate.Running || !next.Data.procedure().Reverses {
		return
	}
	if err := e.driver.copyPlans(ctx, next); err != nil {
		e.driver.log.Warn("failed to copy the cutovers to the opposite direction; `causeway cutovers list` may omit them",
			"error", err)
	}
}

// Urgent implements plan.Execution. It is true while the gateways hold their clients.
func (e *execution) Urgent() bool { return e.driver.registry.View().Phase(e.id) != "" }

// Close implements plan.Execution.
func (e *execution) Close() { backoff.Wake(e.driver.ended) }
