package plan

import (
	"errors"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
)

// AttemptTimeout limits one attempt at a step.
const AttemptTimeout = 2 * time.Minute

// Attempt is one attempt at a step.
type Attempt[D Data[D]] struct {
	// Plan is a copy whose Data the step may change. The changes are stored only if topics advance.
	Plan *Plan[D]
	Step Step
	// Since is when this leader first attempted the step, or when more topics arrived at it.
	Since time.Time
	// Failures is the number of this leader's attempts since topics last left the step.
	Failures int
}

// Names returns the topics that are at the step, sorted.
func (a *Attempt[D]) Names() []string { return a.Plan.topicsAt(a.Step.Name) }

// Include adds a topic to the plan, at the step.
func (a *Attempt[D]) Include(topic string) { a.Plan.Progress[topic] = Progress{Step: a.Step.Name} }

// Pending reports whether a topic of the plan has not finished the step.
func (a *Attempt[D]) Pending(topic string) bool {
	at, included := a.Plan.Progress[topic]
	return included && !at.Done && a.Plan.index(at.Step) <= a.Plan.index(a.Step.Name)
}

// LastDetail returns why the previous attempt did not finish the step.
func (a *Attempt[D]) LastDetail() string { return a.Plan.Steps[a.Plan.index(a.Step.Name)].Detail }

// Result is the result of an attempt.
type Result struct {
	Err      error
	Findings finding.Set
	Context  finding.Context // of the findings
	// Extended keeps the plan from timing out after this attempt.
	Extended bool
	// Outcome, if set, ends the plan at the step for Reason. The plan keeps the blockers of the previous attempt.
	Outcome planstate.State
	Reason  string
}

// ProgressError means that a step has found no problem, but is not finished. It does not make a plan time out.
type ProgressError string

func (e ProgressError) Error() string { return string(e) }

// IsProgress reports whether an error is a ProgressError.
func IsProgress(err error) bool {
	_, found := errors.AsType[ProgressError](err)
	return found
}
