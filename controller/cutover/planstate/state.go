package planstate

import (
	"time"
)

// State is the state of a plan or of a step.
type State string

// The states. A step is Planned, Running, Done or Failed. A plan that is TimedOut, Failed or Canceled has ended early
// for its remaining topics. It has finished the other topics.
const (
	Planned  State = "planned" // not started; the state of a dry run
	Running  State = "running"
	Done     State = "done"
	TimedOut State = "timed_out"
	Failed   State = "failed" // a blocker appeared while the plan was running
	Canceled State = "canceled"
)

// Finished reports whether the state is final.
func (s State) Finished() bool { return s != Planned && s != Running }

// Step is the state of one step of a plan.
type Step struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	State       State  `json:"state"`
	// Detail is what a running step is waiting for, or the error after which it is being retried.
	Detail   string    `json:"detail"`
	Finished time.Time `json:"finished,omitzero"`
}
