package summary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// The values of status.Exception.Label.
const (
	labelBlocker  = "blocker"
	labelWaits    = "waits"
	labelError    = "error"
	labelWarning  = "warning"
	labelAccepted = "accepted"
	labelLimit    = "limit" // the condition only limits the readiness
	labelNote     = "note"
)

func importance(label string) int {
	order := []string{labelBlocker, labelWaits, labelError, labelWarning, labelAccepted, labelLimit, labelNote}
	return slices.Index(order, label)
}

const (
	// maxExceptionLines leaves room for the facts and the commands on two screens.
	maxExceptionLines = 40
	// remedyLines is the number of lines after which only the blockers still get their remedies.
	remedyLines = 14
	// maxMessage and maxOthers limit the characters for the details of an exception, and for its other reasons.
	maxMessage = 180
	maxOthers  = 120
)

// problem is a condition or a finding that may become an exception.
type problem struct {
	status.Condition

	label    string
	accepted status.Risk
}

func (p *problem) stops() bool { return p.label == labelBlocker || p.label == labelWaits }

// groupProblems returns the problems of each exception. Those of a group have the same condition. They also have the same
// remedy unless brief is true. The operator must resolve each blocker, so none ever hides the remedy of another.
func groupProblems(problems []problem, brief bool) (groups [][]*problem) {
	for i := range problems {
		p := &problems[i]
		at := slices.IndexFunc(groups, func(group []*problem) bool {
			first := group[0]
			same := p.label == first.label && p.accepted == first.accepted && p.Code.Type() == first.Code.Type()
			return same && (p.Remedy == first.Remedy || brief && !p.stops())
		})
		if at < 0 {
			at = len(groups)
			groups = append(groups, nil)
		}
		groups[at] = append(groups[at], p)
	}
	return groups
}

// problemsOf returns the problems for conditions of the status.
func problemsOf(conditions []status.Condition) (all []problem) {
	for _, condition := range conditions {
		label := labelNote
		switch {
		case condition.Severity == status.Error:
			label = labelError
		case condition.Severity == status.Warning, condition.Failover == status.NotReady:
			label = labelWarning
		case condition.Failover != "":
			label = labelLimit
		}
		if label == labelNote { // a note needs no action
			condition.Remedy = ""
		}
		all = append(all, problem{Condition: condition, label: label})
	}
	return all
}

// without removes the problems that a fact describes. It keeps those that stop a cutover.
func without(problems []problem, codes ...status.Code) []problem {
	return slices.DeleteFunc(problems, func(p problem) bool { return !p.stops() && slices.Contains(codes, p.Code) })
}

// expectedInOutage returns what every loss of the source causes.
func expectedInOutage() []status.Code {
	return []status.Code{status.SourceUnreachable, status.GroupRepeatsRecords, status.StrandedUnknown}
}

// inOutage returns the problems that deserve attention while the source is lost. A leader that has started during the outage
// cannot check or start anything. That is one problem, and waiting does not end it.
func (c *Context) inOutage(problems []problem) []problem {
	unchecked := slices.ContainsFunc(problems, func(p problem) bool {
		return !p.stops() && (p.Code == status.InventoryUnknown || p.Code == status.ClustersNotCompared)
	})
	problems = without(problems, expectedInOutage()...)
	if !unchecked {
		return problems
	}

	unknown := status.InventoryUnknown.OfRoute("")
	unknown.Summary = cluster(c.Source) + " was not checked recently, so it may have groups, ACLs or configs that " +
		cluster(c.Target) + " lacks"
	problems = without(problems, status.InventoryUnknown, status.ClustersNotCompared, status.PartitionNotStarted)
	return append(problems, problem{Condition: unknown, label: labelWarning})
}

// setExceptions groups problems by their conditions, and lists as many as fit. Problems with the same label keep their order.
func (c *Context) setExceptions(s *status.Summary, problems []problem) {
	slices.SortStableFunc(problems, func(a, b problem) int { return cmp.Compare(importance(a.label), importance(b.label)) })
	groups := groupProblems(problems, false)
	if c.heightOfAll(groups) > remedyLines {
		groups = groupProblems(problems, true)
	}

	used := 0
	remedies := 0 // the number of those that are not shown
	for i, group := range groups {
		exception := c.exceptionOf(group)
		if used >= remedyLines && !group[0].stops() {
			exception.Remedy = ""
		}
		used += heightOf(&exception)
		if used > maxExceptionLines && i > 0 {
			s.Omitted = omitted(groups[i:], remedies)
			return
		}

		s.Exceptions = append(s.Exceptions, exception)
		remedies += hiddenRemedies(group, exception.Remedy != "")
	}
	s.Omitted = omitted(nil, remedies)
}

func (c *Context) heightOfAll(groups [][]*problem) (height int) {
	for _, group := range groups {
		height += heightOf(new(c.exceptionOf(group)))
	}
	return height
}

func heightOf(exception *status.Exception) int {
	padded := *exception
	padded.Label = labelAccepted // the longest label sets the width of the column
	return Height(aligned(exceptionRows(&padded)))
}

func hiddenRemedies(group []*problem, showsFirst bool) (hidden int) {
	for _, p := range group {
		if p.Remedy != "" && (!showsFirst || p.Remedy != group[0].Remedy) {
			hidden++
		}
	}
	return hidden
}

// exceptionOf describes the first problem of a group, and mentions the others.
func (c *Context) exceptionOf(group []*problem) status.Exception {
	first := group[0]
	text := c.withNames(cmp.Or(first.Summary, first.Code.Entry().Summary))
	message := shorten(c.withNames(first.Message), maxMessage)
	if first.Count > 1 && strings.HasSuffix(message, "…") && !strings.HasSuffix(text, " more)") {
		message += " (" + human.Count(first.Count) + " in all)"
	}
	if message != "" {
		text += ": " + message
	}

	var others []string
	for _, other := range group[1:] {
		summary := cmp.Or(other.Summary, other.Code.Entry().Summary)
		if summary == cmp.Or(first.Summary, first.Code.Entry().Summary) { // only the subjects differ
			summary = cmp.Or(other.Message, summary)
		}
		others = append(others, c.withNames(summary))
	}
	if len(others) > 0 {
		text += ". Also: " + shorten(others[0], maxOthers)
	}
	if len(others) > 1 {
		text += "; and " + human.Plural(len(others)-1, "similar problem")
	}
	if first.accepted != "" {
		text = "`--accept " + string(first.accepted) + "`: " + text
	}
	return status.Exception{Label: first.label, Condition: first.Code.Type(), Text: text, Remedy: c.withNames(first.Remedy)}
}

// omitted returns status.Summary.Omitted.
func omitted(groups [][]*problem, remedies int) string {
	var parts, conditions []string
	problems, blockers := 0, 0
	for _, group := range groups {
		problems += len(group)
		if group[0].label == labelBlocker {
			blockers += len(group)
		}
		if name := string(group[0].Code.Type()); !slices.Contains(conditions, name) {
			conditions = append(conditions, name)
		}
	}

	if problems > 0 {
		text := human.Plural(problems, "more problem")
		if blockers > 0 {
			text += ", with " + human.Plural(blockers, "blocker")
		}
		parts = append(parts, text+" ("+firstNames(conditions, len(conditions))+")")
	}
	if remedies > 0 {
		parts = append(parts, fmt.Sprintf("the remedy for %d of the problems above", remedies))
	}
	if len(parts) == 0 {
		return ""
	}
	return "Not shown: " + strings.Join(parts, ", and ") + "."
}
