package summary

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Outlook is what the status of a route adds to the dry run of a failover. The zero value adds nothing.
type Outlook struct {
	Readiness  status.Readiness
	Conditions []status.Condition
}

// OfPlan summarizes a cutover with its report, in any state.
func OfPlan(plan *cutover.Plan, outlook Outlook, c Context) *status.Summary {
	c.Source = plan.Source
	c.Target = plan.Target
	s := &status.Summary{Headline: Headline(plan, c.Now)}
	problems := problemsOfPlan(plan)

	if plan.Kind == cutover.Failover {
		problems = c.addSource(s, plan, outlook, problems)
	}
	problems = slices.DeleteFunc(problems, func(p problem) bool { // the operator has asked for it, and a fact lists the topics
		return p.Code == status.TopicRebuilt && p.label == labelWarning && p.Remedy == ""
	})
	if plan.Unchanged && plan.Kind == cutover.Failback { // the facts have the old result, and Next has what is left to do
		problems = without(problems, status.StrandedRecords, status.TopicRebuilt)
	}
	if c.ExportFile != "" && plan.State == planstate.Done { // a fact has the exported records
		problems = slices.DeleteFunc(problems, func(p problem) bool {
			return p.label == labelWarning && p.Remedy == "" && (p.Code == status.StrandedRecords || p.Code == status.OnlyCopy)
		})
	}
	// A dry run that was refused at once has read no cluster, and its zeros mean nothing.
	refusedAtOnce := plan.State == planstate.Planned && plan.Totals.Partitions == 0 && len(plan.Blockers) > 0
	if len(plan.Topics) > 0 && (!refusedAtOnce || plan.Rebuilds()) {
		c.addResults(s, plan, problems)
	}
	add(s, "Result", resultOf(plan))
	c.setExceptions(s, problems)
	s.Next = c.nextSteps(plan)
	s.Risks = risksOf(plan)
	return s
}

// risksOf returns the risks that a dry run has accepted, or could accept.
func risksOf(plan *cutover.Plan) []status.RiskInfo {
	if plan.State != planstate.Planned || plan.Unchanged {
		return nil
	}
	relevant := slices.Clone(plan.Accept)
	for _, found := range slices.Concat(plan.Blockers, plan.Warnings) {
		relevant = append(relevant, found.Risk)
	}
	return slices.DeleteFunc(status.Risks(), func(info status.RiskInfo) bool { return !slices.Contains(relevant, info.Risk) })
}

// OfRefusal summarizes the blockers of a request that has returned no plan. The context may be empty.
func OfRefusal(blockers []finding.Finding, c Context) *status.Summary {
	s := &status.Summary{Headline: "The request was refused because of " + human.Plural(len(blockers), "blocker") + "."}
	c.setExceptions(s, problemsOfPlan(&cutover.Plan{Blockers: blockers}))
	return s
}

// problemsOfPlan labels the findings of a plan.
func problemsOfPlan(plan *cutover.Plan) (all []problem) {
	for _, blocker := range plan.Blockers {
		label := labelBlocker
		if plan.State == planstate.Running {
			label = labelWaits
		}
		if blocker.Code == status.Lagging && hasFinding(plan.Blockers, status.SourceStillWritten) {
			continue // more time would not help while the producers run
		}
		all = append(all, problem{Condition: blocker.Condition, label: label})
	}
	for _, warning := range plan.Warnings {
		label := labelWarning
		var risk status.Risk
		switch {
		case warning.Effect.AtLeast(finding.Delays):
			label = labelWaits
		case warning.Accepted:
			label = labelAccepted
			risk = warning.Risk
		}
		all = append(all, problem{Condition: warning.Condition, label: label, accepted: risk})
	}
	return all
}

func hasFinding(findings []finding.Finding, codes ...status.Code) bool {
	return slices.ContainsFunc(findings, func(f finding.Finding) bool { return slices.Contains(codes, f.Code) })
}

// title names a cutover with its clusters.
func (c *Context) title(options cutover.Options) string {
	switch {
	case c.Source == "" || c.Target == "":
		return "The " + string(options.Kind)
	case options.Kind == cutover.Promote:
		return "Promote from " + c.Source + " to " + c.Target
	case options.Kind == cutover.Failover:
		return "Failover from " + c.Source + " to " + c.Target
	case options.Kind == cutover.Failback:
		return "Failback, to mirror from " + c.Target + " to " + c.Source
	case options.Kind == cutover.Undo:
		return "Undo, to mirror from " + c.Source + " to " + c.Target + " again"
	case options.Kind == cutover.Rebuild:
		return "Rebuild of the copy on " + cluster(c.Target)
	}
	return "Retirement of " + cluster(c.Source)
}

// Headline returns the first line of OfPlan. It needs no report.
func Headline(plan *cutover.Plan, now time.Time) string {
	c := Context{Now: now, Source: plan.Source, Target: plan.Target}
	return c.title(plan.Options) + ": " + c.outcome(plan) + "."
}

func (c *Context) outcome(plan *cutover.Plan) string {
	switch {
	case plan.Unchanged && plan.Kind.HasDestination() && !hasFinding(plan.Warnings, status.TopicsOmitted):
		return "the topics are already on " + cluster(c.Target) + "; nothing was changed"
	case plan.Unchanged:
		return "already done for " + firstNames(plan.Topics, maxTopics) + "; nothing was changed"
	case plan.State == planstate.Planned:
		return c.forecast(plan)
	case plan.State == planstate.Running:
		return Activity(plan) + TimeLeft(plan.Deadline, c.Now)
	}

	text := strings.ReplaceAll(string(plan.State), "_", " ")
	if plan.Finished.IsZero() { // a report that combines several plans has no times
		return text
	}
	return fmt.Sprintf("%s at %s, after %s", text, Clock(plan.Finished, c.Now), duration(plan.Finished.Sub(plan.Started)))
}

func duration(d time.Duration) string {
	if d < time.Minute {
		return fmt.Sprintf("%.1fs", d.Seconds())
	}
	return d.Round(time.Second).String()
}

// forecast answers a dry run.
func (c *Context) forecast(plan *cutover.Plan) string {
	refusing, waiting := plan.Obstacles()
	waits := slices.ContainsFunc(plan.Warnings, func(f finding.Finding) bool { return f.Effect.AtLeast(finding.Delays) })
	switch {
	case len(refusing) > 0:
		return "would be refused"
	case len(waiting) > 0 || plan.Rebuilds() && !plan.Compared:
		return "would wait, and may time out"
	case sourceWorks(plan) && hasFinding(plan.Warnings, status.StateOnSource):
		return "would be impossible if the site of " + cluster(c.Source) + " were lost now"
	case sourceWorks(plan):
		return "would succeed if " + cluster(c.Source) + " were lost now"
	case hasFinding(plan.Blockers, status.SourceReachable):
		return "would succeed with `--accept " + string(status.RiskSourceReachable) + "`"
	case waits:
		return "would succeed after the waits below"
	}
	return "would succeed"
}

// sourceWorks reports whether a failover is refused because of a source from which a promote could move the topics. The
// blocker has a message only if the source has a problem.
func sourceWorks(plan *cutover.Plan) bool {
	return slices.ContainsFunc(plan.Blockers, func(f finding.Finding) bool {
		return f.Code == status.SourceReachable && f.Message == ""
	})
}

// waitsForSource reports whether a plan waits for a fault of a source that responds.
func waitsForSource(plan *cutover.Plan) bool {
	return slices.ContainsFunc(plan.Warnings, func(f finding.Finding) bool {
		return f.Code.DegradesSource() && f.Effect.AtLeast(finding.Delays)
	})
}

// addSource describes the source of a failover. It returns the problems that are not the normal state of that cluster.
func (c *Context) addSource(s *status.Summary, plan *cutover.Plan, outlook Outlook, problems []problem) []problem {
	// These faults are the reason for the failover, and their remedy is the failover. The finding source_reachable names them.
	problems = slices.DeleteFunc(problems, func(p problem) bool { return p.Code.DegradesSource() && !p.stops() })
	reachable := slices.IndexFunc(problems, func(p problem) bool { return p.Code == status.SourceReachable })
	outage, down := outageOf(outlook.Conditions)
	switch {
	case reachable < 0:
		problems = c.inOutage(problems)
		if down && plan.State == planstate.Planned {
			c.addOutage(s, &outage)
		}
	case sourceWorks(plan) && plan.State == planstate.Planned:
		problems = slices.Delete(problems, reachable, reachable+1) // the headline and the commands explain it
	}
	if plan.State != planstate.Planned || len(plan.Steps) == 0 || outlook.Readiness == "" {
		return problems
	}

	add(s, "Readiness", explained(outlook.Readiness))
	if down && reachable < 0 {
		c.addAdvice(s)
	}
	for _, limit := range problemsOf(outlook.Conditions) { // the plan has the limits that concern its topics
		known := hasFinding(plan.Blockers, limit.Code) || hasFinding(plan.Warnings, limit.Code) ||
			limit.Code == status.SourceAuthenticationFailed && reachable >= 0
		expected := limit.Code == status.FailoverBlocked || down && slices.Contains(expectedInOutage(), limit.Code)
		if limit.Failover != "" && !known && !expected && !limit.Code.DegradesSource() {
			limit.label = labelLimit
			problems = append(problems, limit)
		}
	}
	return problems
}

// resultOf returns what a plan that has ended early has changed. It omits the blockers, because they are exceptions.
func resultOf(plan *cutover.Plan) string {
	text := plan.Reason
	for _, blocker := range plan.Blockers {
		text = strings.Replace(text, strings.TrimSuffix(blocker.String(), "."), "", 1)
	}
	return strings.TrimLeft(strings.TrimPrefix(text, "timed out:"), " .;")
}

// nextSteps returns the command that starts the cutover of a dry run, or the advice of a plan that has finished topics.
func (c *Context) nextSteps(plan *cutover.Plan) (steps []status.NextStep) {
	if plan.Next != "" {
		if len(plan.Remaining) > 0 {
			steps = append(steps, status.NextStep{Label: "The next step does not apply to " + firstNames(plan.Remaining, maxTopics) + "."})
		}
		if hasFinding(plan.Warnings, status.TopicsOmitted) {
			steps = append(steps, status.NextStep{Label: "The next step does not apply to the omitted topics."})
		}
		return append(steps, status.NextStep{Label: plan.Next})
	}
	if plan.StartClients != "" {
		return []status.NextStep{{Label: plan.StartClients}}
	}
	if plan.State != planstate.Planned || len(plan.Steps) == 0 {
		return nil
	}
	if plan.Kind == cutover.Promote && waitsForSource(plan) { // the remedy of the fault has the command that works
		return nil
	}

	options := plan.Options
	if options.Kind.HasDestination() {
		options.To = plan.Target
	}
	label := "To start it"
	if plan.Kind == cutover.Failover {
		label = labelFailOver
	}
	if sourceWorks(plan) {
		planned := cutover.Options{Kind: cutover.Promote, To: plan.Target, Reverse: true}
		steps = append(steps, status.NextStep{Label: "For a planned move", Command: c.command(planned, plan.Patterns)})
	}
	for _, blocker := range plan.Blockers {
		// A blocker of the other cutovers protects records. Its remedy says how to save them first.
		if !blocker.Acceptable || !plan.Kind.HasDestination() {
			return steps
		}
		options.Accept = options.Accept.With(RisksToAccept(&blocker)...)
	}
	if len(plan.Blockers) > 0 {
		label += " anyway"
	}
	return append(steps, status.NextStep{Label: label, Command: c.command(options, plan.Patterns)})
}

// RisksToAccept returns the risks with which a cutover continues despite an acceptable blocker.
func RisksToAccept(blocker *finding.Finding) status.Accepted {
	if blocker.Code == status.GroupBypassesGateway { // no gateway can make such a member release its partitions
		return status.RisksOf(blocker.Code, status.GroupKeepsPartitions)
	}
	return status.RisksOf(blocker.Code)
}
