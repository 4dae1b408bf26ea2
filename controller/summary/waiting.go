package summary

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Activity says what a running plan is waiting for, or else what it is doing. The text has no amount that changes all the
// time, such as the lag. It needs no report.
func Activity(plan *cutover.Plan) string {
	c := Context{Source: plan.Source, Target: plan.Target}
	if len(plan.Blockers) > 0 {
		// The other waits usually follow from producers that still run.
		first := slices.IndexFunc(plan.Blockers, func(f finding.Finding) bool { return f.Code == status.SourceStillWritten })
		return WaitingFor(&plan.Blockers[max(0, first)], c)
	}

	running := slices.IndexFunc(plan.Steps, func(step planstate.Step) bool { return step.State == planstate.Running })
	if running < 0 {
		return "running"
	}
	step := &plan.Steps[running]
	description := cmp.Or(step.Description, "An unnamed step") // a stored plan may have no texts
	description = strings.ToLower(description[:1]) + description[1:]
	return "running: " + shorten(cmp.Or(step.Detail, description), maxMessage)
}

// WaitingFor describes a wait for the end of a finding. The context may be empty.
func WaitingFor(found *finding.Finding, c Context) string {
	subjects := subjectsOf(&found.Condition)
	switch {
	case subjects == "":
		return "waiting: " + c.withNames(found.Summary)
	case found.Code == status.SourceStillWritten:
		return "waiting for producers of " + subjects + " to stop"
	case found.Code == status.Lagging:
		return "waiting for the mirror to catch up with " + subjects
	case found.Code == status.OpenTransaction:
		return "waiting for transactions in " + subjects + " to end"
	}
	return "waiting: " + c.withNames(found.Summary) + ": " + subjects
}

// subjectsOf returns a text such as "orders and 2 more topics", or "" if a condition has no subjects.
func subjectsOf(condition *status.Condition) string {
	if len(condition.Subjects) == 0 {
		return ""
	}
	first := condition.Subjects[0]
	more := condition.Count - 1
	noun := string(condition.Scope)
	if condition.Scope == status.ScopePartition && condition.Count == len(condition.Subjects) {
		topics := slices.Compact(slices.Sorted(slices.Values(condition.SourceTopics())))
		first = topics[0]
		more = len(topics) - 1
		noun = string(status.ScopeTopic)
	}

	first = shorten(first, maxName)
	if more <= 0 {
		return first
	}
	return first + " and " + human.Plural(more, "more "+noun)
}

// TimeLeft returns a text such as " (4m12s left)", or "" without a deadline.
func TimeLeft(deadline, now time.Time) string {
	switch left := deadline.Sub(now).Truncate(time.Second); {
	case deadline.IsZero():
		return ""
	case left < 0:
		return " (overdue)"
	default:
		return " (" + left.String() + " left)"
	}
}
