package destination

import (
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Route is a route as the process that has received a request sees it.
type Route struct {
	Name           string
	Source, Target string // the configured clusters
	// Forward and Reverse are the zero value if the direction does not exist.
	Forward, Reverse Direction
	// ReverseUnknown is true if the process has not found a reverse direction, but is still looking for a stored one.
	ReverseUnknown bool
}

// Direction is one direction of a Route.
type Direction struct {
	// Listed is false if the catalog says that the direction has no work, or if its promotions are lost.
	Listed bool
	// Placement returns the response of the direction's leader, and the same result for each call. It is a function so
	// that a direction on a lost cluster delays only the decisions that depend on it.
	Placement func() (cutover.Placement, error)
}

func (d Direction) exists() bool { return d.Placement != nil }

func (d Direction) topics() (topicList, error) {
	if !d.exists() {
		return nil, nil
	}
	placement, err := d.Placement()
	return placement.Topics, err
}

// known returns the placement, which is empty if the direction does not exist. The caller must have read the topics.
func (d Direction) known() (placement cutover.Placement) {
	if d.exists() {
		placement, _ = d.Placement()
	}
	return placement
}

// side is a direction with its identity.
type side struct {
	Direction

	id             route.Direction
	source, target string
}

// Decision says how to respond to a request. Unless it has Blockers or Unchanged, Direction runs Request.
type Decision struct {
	Direction      route.Direction
	Source, Target string // the clusters of Direction
	// Request has its destination, and only the patterns that concern Direction.
	Request cutover.Request

	// Blockers are the reasons why the request is refused.
	Blockers []finding.Finding
	// Unchanged lists the selected topics if all of them are in the requested state already.
	Unchanged []string
	// Warnings say why Unchanged omits selected topics, or may omit some.
	Warnings []finding.Finding
	// Earlier is the ID of the plan that such a request repeats, if there is one. EarlierIn has that plan.
	Earlier   string
	EarlierIn route.Direction
}

// Plan returns the response for a decision that no direction runs.
func (d *Decision) Plan() cutover.Plan {
	plan := cutover.Plan{
		Options:   d.Request.Options,
		State:     planstate.Planned,
		Direction: d.Direction,
		Source:    d.Source,
		Target:    d.Target,
		Topics:    append([]string{}, d.Unchanged...),
		Remaining: []string{},
		Steps:     []planstate.Step{},
		Blockers:  append([]finding.Finding{}, d.Blockers...),
		Warnings:  append([]finding.Finding{}, d.Warnings...),
		Totals:    cutover.Totals{Topics: len(d.Unchanged), Missing: -1}, // no cluster was read
	}
	if len(d.Unchanged) > 0 {
		plan.State = planstate.Done
		plan.Unchanged = true
	}
	return plan
}

// ErrBothDirections means that a failback, an undo or a retirement applies to topics of both directions.
var ErrBothDirections = errors.New("the request selects topics of both directions")

// Resolve decides about a valid request. It returns *route.InvalidError, ErrBothDirections, or the error of a placement
// that the decision needs. The client can retry after the last kind of error.
func Resolve(of Route, req cutover.Request) (Decision, error) {
	selected, err := compile(req.Topics)
	if err != nil {
		return Decision{}, err
	}
	req.Omitted = nil
	asked := query{route: of, req: req, patterns: selected}
	forward := side{Direction: of.Forward, id: route.Forward, source: of.Source, target: of.Target}
	reverse := side{Direction: of.Reverse, id: route.Reverse, source: of.Target, target: of.Source}

	switch {
	case req.Kind == cutover.Retire:
		return retire(asked, forward, reverse)
	case !req.Kind.HasDestination():
		return findPromoted(asked, forward, reverse)
	case req.To == "":
		return moveByDefault(asked, forward, reverse)
	case req.To == of.Target: // if both clusters have the same name, it means the target, so it is no toggle either
		return move(asked, forward, reverse)
	case req.To == of.Source:
		return move(asked, reverse, forward)
	}
	return Decision{}, &route.InvalidError{
		Key:    "to",
		Value:  req.To,
		Reason: fmt.Sprintf("must be %s or %s, the clusters of route %s", of.Source, of.Target, of.Name),
	}
}

// query is the input of a decision. Its methods build the results.
type query struct {
	route    Route
	req      cutover.Request
	patterns patternList
}

// run lets a direction run the request with the given patterns.
func (q query) run(in side, patterns []string) Decision {
	q.req.Topics = patterns
	return Decision{Direction: in.id, Source: in.source, Target: in.target, Request: q.req}
}

// unchanged responds that a direction need not run the request. holder has reported the topics.
func (q query) unchanged(in, holder side, topics topicList) Decision {
	decision := q.run(in, q.req.Topics)
	decision.Unchanged = topics.names()

	latest := topics[0].Latest
	onePlan := len(topics.where(func(t placed) bool { return t.Latest != latest })) == 0
	if onePlan && q.repeats(latest) && latest.Direction == in.id {
		decision.Earlier = latest.ID
		decision.EarlierIn = holder.id
	}
	return decision
}

// refuse returns a refusal whose texts name the clusters of a direction.
func (q query) refuse(in side, found finding.Set) Decision {
	decision := q.run(in, q.req.Topics)
	decision.Blockers = found.List(q.texts(in), finding.Refuses, finding.Fails)
	return decision
}

func (q query) texts(in side) finding.Context {
	return finding.Context{
		Policy:  q.req.Policy(),
		Source:  in.source,
		Target:  in.target,
		Command: q.req.CommandFor(q.route.Name, q.req.Topics),
	}
}

func (q query) reason(code status.Code) finding.Reason {
	return finding.Of(code).AboutRoute(route.ID{Name: q.route.Name})
}

// repeats reports whether a plan has the procedure of the request.
func (q query) repeats(plan cutover.PlanRef) bool {
	return plan.Kind == q.req.Kind && plan.Reverse == q.req.Reverse
}

// command returns the command line for the request with a destination. It is never a dry run.
func (q query) command(to string) string {
	options := q.req.Options
	options.To = to
	return options.CommandFor(q.route.Name, q.req.Topics).String()
}
