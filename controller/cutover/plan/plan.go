package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/offsets"
)

// Step describes a step to the engine.
type Step struct {
	// Name is stored in the progress of the topics, so it must never change. It is unique within a plan.
	Name        string
	Description string
	// Commits is true for a step that must be finished. It does not time out or fail, and cannot be canceled.
	Commits bool
	// CancelWhenOverdue lets an operator cancel a step that commits, after the plan's deadline.
	CancelWhenOverdue bool
	// Together is true if no topic advances while another one is delayed.
	Together bool
	// IfStopped tells the operator what has changed if the plan ends at this step. See finding.Context.Fill.
	IfStopped string
}

// Blocked reports whether findings keep all topics at the step.
func (s *Step) Blocked(found finding.Set, policy finding.Policy) bool {
	return found.Blocks(policy) || s.Together && len(found.Delayed(policy)) > 0
}

// Progress is the position of a topic in a plan.
type Progress struct {
	Step  string `json:"step,omitempty"`  // the name of the next step, unless Done is set
	Ended bool   `json:"ended,omitempty"` // the plan has ended early for this topic, at Step
	Done  bool   `json:"done,omitempty"`
}

// Data is the part of a plan that only its steps understand. It is stored as JSON.
type Data[D any] interface {
	// Steps returns the steps that this release has for the plan.
	Steps() []Step
	// Context returns what the plan's findings depend on.
	Context() finding.Context
	// Clone returns a copy that a step may change.
	Clone() D
	// Summarized returns a copy whose totals are up to date.
	Summarized() D
	// Brief returns a copy without the lists that grow with the topics.
	Brief() D
	// WithAppendix returns a copy that has the appendix of other data. The appendix is a large part of the data that few
	// steps change. It is stored separately, so that its size does not delay the other steps. The zero value has none.
	WithAppendix(from D) D
	// SameAppendix reports whether both are known to have the same appendix. It must be fast.
	SameAppendix(other D) bool
}

// Plan is a stored plan. A plan that a Store has returned must not be changed.
type Plan[D Data[D]] struct {
	ID       string          `json:"id"`
	Revision int             `json:"revision"` // keeps a former leader from moving the plan back
	State    planstate.State `json:"state"`
	// Outcome is the final state of a plan that has ended early for some topics, while it may still run for others.
	Outcome  planstate.State `json:"outcome,omitempty"`
	Reason   string          `json:"reason"`
	Started  time.Time       `json:"started,omitzero"`
	Deadline time.Time       `json:"deadline,omitzero"`
	Finished time.Time       `json:"finished,omitzero"`

	Steps    []planstate.Step  `json:"steps"`
	Blockers []finding.Finding `json:"blockers"`
	Warnings []finding.Finding `json:"warnings"`
	// Data is only brief once the plan has finished. Store.Complete reads the rest.
	Data D `json:"data"`

	Progress  map[string]Progress `json:"-"` // by topic
	Topics    []string            `json:"-"` // sorted
	Remaining []string            `json:"-"` // the topics that have not finished all steps, sorted

	// Details and Chunks locate the progress and most of the data. Each revision has a new name, so that the stored
	// plan changes atomically.
	Details string `json:"details"`
	Chunks  int    `json:"chunks"`
	// Appendix locates the appendix of the data, if there is one. Revisions share it until it changes.
	Appendix offsets.Blob `json:"appendix,omitzero"`
}

// New returns a plan that has not started, with all topics at the first step.
func New[D Data[D]](data D, topics []string) *Plan[D] {
	created := &Plan[D]{
		State:    planstate.Planned,
		Blockers: []finding.Finding{},
		Warnings: []finding.Finding{},
		Data:     data,
		Progress: map[string]Progress{},
	}
	for _, step := range data.Steps() {
		created.Steps = append(created.Steps, planstate.Step{Name: step.Name, Description: step.Description, State: planstate.Planned})
	}
	for _, name := range topics {
		created.Progress[name] = Progress{Step: created.Steps[0].Name}
	}
	created.listTopics()
	return created
}

// NewDone returns a plan without an ID and without times, which is done for all topics.
func NewDone[D Data[D]](data D, topics []string) *Plan[D] {
	done := New(data, topics)
	for _, name := range topics {
		done.Progress[name] = Progress{Done: true}
	}
	done.setStates(time.Time{})
	return done
}

func (p *Plan[D]) clone() *Plan[D] {
	next := *p
	next.Steps = slices.Clone(p.Steps)
	next.Warnings = slices.Clone(p.Warnings)
	next.Progress = maps.Clone(p.Progress)
	next.Data = p.Data.Clone()
	return &next
}

// Includes reports whether a topic is part of the plan, whatever its progress.
func (p *Plan[D]) Includes(topic string) bool {
	_, included := p.Progress[topic]
	return included
}

// Active reports whether the plan still has work to do for a topic.
func (p *Plan[D]) Active(topic string) bool {
	at, included := p.Progress[topic]
	return included && !at.Ended && !at.Done
}

// ActiveSteps returns the names of the steps that have active topics, the last step first.
func (p *Plan[D]) ActiveSteps() (names []string) {
	active := map[string]bool{}
	for topic, at := range p.Progress {
		active[at.Step] = active[at.Step] || p.Active(topic)
	}
	for _, step := range slices.Backward(p.Steps) {
		if active[step.Name] {
			names = append(names, step.Name)
		}
	}
	return names
}

// Step returns the definition of one of the plan's steps. No step of a plan that this release cannot run commits, so
// that such a plan can always be canceled.
func (p *Plan[D]) Step(name string) Step {
	steps := p.Data.Steps()
	i := slices.IndexFunc(steps, func(s Step) bool { return s.Name == name })
	if i < 0 || p.checkSteps() != nil {
		return Step{Name: name, IfStopped: "the changes of the finished steps remain"}
	}
	return steps[i]
}

// index returns the position of a step in Steps, or -1.
func (p *Plan[D]) index(name string) int {
	return slices.IndexFunc(p.Steps, func(s planstate.Step) bool { return s.Name == name })
}

// validate returns an error for a stored plan that contradicts itself.
func (p *Plan[D]) validate() error {
	for topic, at := range p.Progress {
		i := p.index(at.Step)
		if !at.Done && (i < 0 || p.Steps[i].State == planstate.Done) {
			return fmt.Errorf("topic %s is at the step %q, which is not among the unfinished steps", topic, at.Step)
		}
	}
	if p.State == planstate.Running && len(p.ActiveSteps()) == 0 {
		return errors.New("the plan is running, but has no active topic")
	}
	return nil
}

// checkSteps returns an error if the plan has an unfinished step that this release does not know.
func (p *Plan[D]) checkSteps() error {
	known := p.Data.Steps()
	for _, stored := range p.Steps {
		if stored.State != planstate.Done && !slices.ContainsFunc(known, func(s Step) bool { return s.Name == stored.Name }) {
			return fmt.Errorf("this release cannot run the plan, because it has no step %q; "+
				"let the release that has started the plan lead the route, or cancel the plan", stored.Name)
		}
	}
	return nil
}

// currentSteps returns the stored steps of a running plan, with those that this release has inserted after the earliest
// active step. A step that is inserted directly before a topic's step does not run for that topic, because a former
// leader may have begun the topic's step.
func (p *Plan[D]) currentSteps() (steps []planstate.Step) {
	active := p.ActiveSteps()
	reachable := false
	for _, step := range p.Data.Steps() {
		if i := p.index(step.Name); i >= 0 {
			steps = append(steps, p.Steps[i])
		} else if reachable {
			steps = append(steps, planstate.Step{Name: step.Name, Description: step.Description, State: planstate.Planned})
		}
		reachable = reachable || slices.Contains(active, step.Name)
	}
	return steps
}

// Summarize updates the lists of topics and the totals.
func (p *Plan[D]) Summarize() {
	p.listTopics()
	p.Data = p.Data.Summarized()
}

func (p *Plan[D]) listTopics() {
	p.Topics = append([]string{}, slices.Sorted(maps.Keys(p.Progress))...)
	p.Remaining = slices.DeleteFunc(slices.Clone(p.Topics), func(name string) bool { return p.Progress[name].Done })
}

// setStates sets the states of a running plan and of its steps from the progress of the topics.
func (p *Plan[D]) setStates(now time.Time) {
	p.Summarize()

	earliest := len(p.Steps)
	for _, topic := range p.Remaining {
		i := p.index(p.Progress[topic].Step)
		earliest = min(earliest, i)
		if p.Progress[topic].Ended {
			p.Steps[i].State = planstate.Failed
		}
	}
	active := p.ActiveSteps()
	for i := range p.Steps {
		switch step := &p.Steps[i]; {
		case slices.Contains(active, step.Name):
			step.State = planstate.Running
		case i < earliest && step.State != planstate.Done:
			step.State = planstate.Done
			step.Detail = ""
			step.Finished = now.UTC()
		case step.State == planstate.Running: // the step is done for some topics, and the others have not reached it
			step.State = planstate.Planned
			step.Detail = ""
		}
	}
	if len(active) == 0 {
		p.State = cmp.Or(p.Outcome, planstate.Done)
		p.Finished = now.UTC()
	}
}

// topicsAt returns the active topics at a step, sorted.
func (p *Plan[D]) topicsAt(step string) (topics []string) {
	for name, at := range p.Progress {
		if at.Step == step && p.Active(name) {
			topics = append(topics, name)
		}
	}
	slices.Sort(topics)
	return topics
}

// advance moves the topics at a step to the next one, unless they are delayed. It reports whether any has moved.
func (p *Plan[D]) advance(step string, delayed map[string]bool) (moved bool) {
	next := Progress{Done: true}
	if i := p.index(step) + 1; i < len(p.Steps) {
		next = Progress{Step: p.Steps[i].Name}
	}
	for _, name := range p.topicsAt(step) {
		if !delayed[name] {
			p.Progress[name] = next
			moved = true
		}
	}
	return moved
}

// addWarnings adds the warnings of a step. If it has repeated a check, its details replace the earlier ones.
func (p *Plan[D]) addWarnings(in finding.Context, warnings []finding.Finding) {
	earlier := len(p.Warnings)
	for _, warning := range warnings {
		i := slices.IndexFunc(p.Warnings[:earlier], func(known finding.Finding) bool {
			sameSubjects := len(warning.Subjects) > 0 && slices.Equal(known.Subjects, warning.Subjects)
			repeated := known.Summary == warning.Summary && (sameSubjects || reflect.DeepEqual(known, warning))
			return repeated || known.Summary != warning.Summary && in.Supersedes(&warning, &known)
		})
		if i >= 0 {
			p.Warnings[i] = warning
		} else {
			p.Warnings = append(p.Warnings, warning)
		}
	}
}

// end ends the plan for the topics at a step, if the step allows that. It reports whether it has ended any.
func (p *Plan[D]) end(name string, outcome planstate.State, reason string) bool {
	step := p.Step(name)
	givenUp := step.CancelWhenOverdue && outcome == planstate.Canceled && time.Now().After(p.Deadline)
	topics := p.topicsAt(name)
	if step.Commits && !givenUp || len(topics) == 0 {
		return false
	}
	for _, topic := range topics {
		p.Progress[topic] = Progress{Step: name, Ended: true}
	}

	changes := p.Data.Context().Fill(step.IfStopped, cmdline.Scope{Topics: topics})
	if len(topics) < len(p.Progress) {
		changes = fmt.Sprintf("for %s of %d, %s", human.Plural(len(topics), "topic"), len(p.Progress), changes)
	}
	p.Outcome = outcome
	p.Reason = strings.TrimSuffix(reason, ".") + "; " + changes
	return true
}
