package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/schemasync"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// cutoverReport is the output of a cutover command.
type cutoverReport struct {
	cutover.Plan

	Readiness *cutover.Readiness `json:"readiness,omitempty"` // only for the dry run of a failover

	details  bool
	complete func(line string) string // adds the flags of the operator to a command
}

// refusal returns why the cutover of a dry run would not succeed, or nil. The readiness view is meant for a source that is
// still up, so that alone is no reason.
func (r *cutoverReport) refusal(out output, stderr io.Writer) error {
	blockers := slices.DeleteFunc(slices.Clone(r.Blockers), func(f finding.Finding) bool { return f.Code == status.SourceReachable })
	_, waiting := r.Obstacles()
	reasons := r.details || out != "table"
	switch {
	case r.State != planstate.Planned:
	case len(blockers) > 0:
		if out != "table" { // a table lists the blockers itself
			printFindings(stderr, "blocker", blockers)
		}
		return fmt.Errorf("the %s would be refused because of %s", r.Kind, human.Plural(len(blockers), "blocker"))
	case len(waiting) > 0:
		return fmt.Errorf("the %s would wait because of %s, and may time out", r.Kind, causeNames(waiting, reasons))
	case r.Rebuilds() && !r.Compared:
		return errors.New("the rebuild would wait for the topics that could not be compared")
	}
	return nil
}

// setReadiness adds the readiness to the dry run of a failover. The plan decides whether the failover is possible, because
// the readiness was read a moment later, and knows neither --topics nor --accept.
func (r *cutoverReport) setReadiness(readiness *cutover.Readiness) {
	refusing, waiting := r.Obstacles()
	blockers := append([]status.Code{}, slices.Concat(refusing, waiting)...)
	slices.Sort(blockers)
	readiness.FailoverBlockers = slices.Compact(blockers)
	readiness.FailoverPossible = len(blockers) == 0
	readiness.SourceReachable = readiness.SourceReachable || hasFinding(r.Blockers, status.SourceReachable)
	readiness.Problems = slices.DeleteFunc(readiness.Problems, func(c status.Condition) bool {
		return c.Code == status.FailoverBlocked // the plan lists its own blockers
	})
	r.Readiness = readiness
}

func joinCodes(codes []status.Code) string {
	names := make([]string, len(codes))
	for i, code := range codes {
		names[i] = string(code)
	}
	return strings.Join(names, ", ")
}

// causeNames joins the conditions of some codes, or else the codes themselves.
func causeNames(codes []status.Code, reasons bool) string {
	if reasons {
		return joinCodes(slices.Compact(codes))
	}
	var names []string
	for _, code := range codes {
		if name := string(code.Type()); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return human.FirstNames(names)
}

// showRefusal prints the blockers of an error response, and returns a short error in its place. It returns any other
// error as it is.
func showRefusal(stderr io.Writer, err error, reasons bool, clusters summary.Context) error {
	rejected, ok := err.(*client.Error) //nolint:errorlint // a wrapped error has more to say than its blockers
	if !ok || len(rejected.Blockers) == 0 {
		return err
	}
	printBlockers(stderr, rejected.Blockers, reasons, clusters)
	return refusedBecause(rejected.Blockers)
}

func refusedBecause(blockers []finding.Finding) error {
	return fmt.Errorf("the command was refused because of %s", human.Plural(len(blockers), "blocker"))
}

// printFindings prints findings in full, with their reasons.
func printFindings(stderr io.Writer, label string, findings []finding.Finding) {
	out := newTable(stderr)
	for i := range findings {
		conditionRows(out, label, &findings[i].Condition)
	}
	_ = out.flush() // a failed write to stderr cannot be reported
}

// rows prints the details first, so that the summary stays visible on a terminal.
func (r *cutoverReport) rows(out *table) {
	if r.details {
		r.detailRows(out)
	}
	out.lines(r.summaryLines())
}

func (r *cutoverReport) summaryLines() []string {
	if r.Summary == nil {
		r.Summary = summary.OfPlan(&r.Plan, summary.Outlook{}, summary.Context{Now: time.Now()})
	}
	switch {
	case r.details:
		return summaryLines(r.Summary, "")
	case r.ID != "":
		return summaryLines(r.Summary, r.complete("causeway cutovers describe "+r.ID+" --details"))
	}
	return summaryLines(r.Summary, addDetails)
}

func (r *cutoverReport) detailRows(out *table) {
	if r.State == planstate.Planned || r.State == planstate.Done || r.Next != "" { // otherwise the offsets are an outdated forecast
		partitionOffsets(out, &r.Plan)
		recoveryPointRows(out, &r.Plan)
		uniqueRows(out, &r.Plan)
		decisionRows(out, &r.Plan)
		groupOffsets(out, &r.Plan)
		changeRows(out, &r.Plan)
		moveRows(out, r.Clients)
	}
	if r.Readiness != nil {
		differenceRows(out, "DIFFERENCE", r.Readiness.Differences)
	}
	planSteps(out, &r.Plan)

	if r.ID != "" {
		out.row("Cutover:", r.ID)
	}
	if len(r.Gateways) > 0 {
		out.row("Gateways:", human.FirstNames(r.Gateways))
	}
	if len(r.Totals.NotCounted) > 0 {
		out.row("Not counted:", strings.Join(r.Totals.NotCounted, ", "))
	}
	if r.Readiness != nil && !r.Readiness.SourceReachable {
		out.row("Groups, configs and ACLs:", "last read on "+r.Source+": "+human.Time(r.Readiness.InventoryReadAt))
	}

	warnings, problems := r.warningsAndProblems()
	findingRows(out, "warning", warnings)
	findingRows(out, "blocker", r.Blockers)
	for i := range problems {
		conditionRows(out, "problem", &problems[i])
	}
	if len(out.blocks) > 0 {
		out.row("")
	}
}

// unchangedText says why a request has changed nothing.
func unchangedText(p *cutover.Plan) string {
	if !p.Kind.HasDestination() {
		return "The " + string(p.Kind) + " is already done; nothing was changed."
	}

	text := "The topics are already on " + p.Target + "; nothing was changed."
	if hasFinding(p.Warnings, status.TopicsOmitted) {
		text = "The " + string(p.Kind) + " is already done for " + human.FirstNames(p.Topics) + "; nothing was changed."
	}
	// A repetition exits with 0, but the operator may not have seen the result of the first command.
	if p.Totals.Partitions > 0 && p.Totals.Missing != 0 {
		text += " Cluster " + missingRecordsText(p) + "."
	}
	return text
}

func missingRecordsText(p *cutover.Plan) string {
	return p.Target + " may lack records; see `causeway gaps list`"
}

// warningsAndProblems lists a limit of the readiness only as a problem, although the plan also warns of
// it. The warning takes the place of the problem, because it names more subjects.
func (r *cutoverReport) warningsAndProblems() (warnings []finding.Finding, problems []status.Condition) {
	if r.Readiness != nil {
		problems = slices.Clone(r.Readiness.Problems)
	}
	replaced := map[int]bool{}
	for _, w := range r.Warnings {
		at := slices.IndexFunc(problems, func(p status.Condition) bool { return p.Code == w.Code && p.Scope == w.Scope })
		if at >= 0 && !w.Effect.AtLeast(finding.Delays) && !replaced[at] {
			replaced[at] = true
			problems[at] = w.Condition
		} else {
			warnings = append(warnings, w)
		}
	}
	return warnings, problems
}

func recoveryPointRows(t *table, p *cutover.Plan) {
	if !p.Kind.HasDestination() || len(p.Partitions) == 0 {
		return
	}
	t.row("TOPIC", p.Target+" HAS EVERY RECORD WRITTEN BEFORE")
	for _, topic := range p.Topics {
		t.row(topic, human.Time(p.RecoveryPoints[topic]))
	}
	t.row("")
}

func decisionRows(t *table, p *cutover.Plan) {
	if len(p.Decisions) == 0 {
		return
	}
	t.row("TOPIC", "ACTION", "REASON")
	for _, decision := range p.Decisions {
		t.row(decision.Topic, string(decision.Action), decision.Reason)
	}
	t.row("")
}

func uniqueRows(t *table, p *cutover.Plan) {
	if len(p.UniqueRecords) == 0 {
		return
	}
	t.row("ONLY ON "+p.Standby(), "FIRST", "LAST", "RECORDS", "CODE")
	for _, r := range p.UniqueRecords {
		t.row(fmt.Sprintf("%s-%d", r.Topic, r.Partition), human.Count(r.From), human.Count(r.To-1), human.Count(r.Records),
			string(r.Code))
	}
	t.row("")
}

func planSteps(t *table, p *cutover.Plan) {
	if len(p.Steps) == 0 {
		return
	}
	t.row("STEP", t.colorize("STATE"), "DESCRIPTION")
	for i, step := range p.Steps {
		if len(p.Blockers) > 0 { // the detail repeats the blockers
			step.Detail = ""
		}
		t.row(strconv.Itoa(i+1), t.colorize(string(step.State)), withDetail(step.Description, step.Detail))
	}
	t.row("")
}

func partitionOffsets(out *table, p *cutover.Plan) {
	if len(p.Partitions) == 0 {
		return
	}
	missing := "ONLY ON " + p.Source
	if p.Rebuilds() || p.Kind == cutover.Undo { // uniqueRows has all records that a rebuild deletes
		missing = "NOT-MIRRORED"
	}

	out.row("ON "+p.Source, "CUTOVER-OFFSET", "ON "+p.Target, "CUTOVER-OFFSET", "END ON "+p.Source, missing)
	for _, part := range p.Partitions {
		target := "-"
		if part.TargetPartition >= 0 {
			target = fmt.Sprintf("%s-%d", part.TargetTopic, part.TargetPartition)
		}
		end := countText(part.SourceEnd)
		if part.Missing < 0 && part.SourceEnd >= 0 { // the log may have grown since it was last read
			end = "at least " + end
		}
		out.row(fmt.Sprintf("%s-%d", part.Topic, part.Partition), human.Count(part.SourceOffset), target,
			human.Count(part.TargetOffset), end, countText(part.Missing))
	}
	out.row("")
}

func groupOffsets(out *table, plan *cutover.Plan) {
	if len(plan.Groups) == 0 {
		return
	}
	out.row("GROUP", "PARTITION", "COMMITTED ON "+plan.Source, "RESUMES ON "+plan.Target,
		out.colorize("STATE"), "EFFECT", "REASON")
	for _, g := range plan.Groups {
		if len(g.Partitions) == 0 {
			out.row(g.Group, "-", "-", "-", out.colorize(g.State), effectText(g.Effect), g.Reason)
		}
		for _, p := range g.Partitions {
			out.row(g.Group, fmt.Sprintf("%s-%d", p.Topic, p.Partition), human.Count(p.SourceOffset),
				human.Count(p.TargetOffset), out.colorize(p.State), effectText(p.Effect), p.Reason)
		}
	}
	out.row("")
}

func effectText(e groupsync.Effect) string { return cmp.Or(e.Describe(), "-") }

// changeRows lists the changes of the schema registries separately, because they can concern either cluster.
func changeRows(out *table, plan *cutover.Plan) {
	var onTarget, ofRegistries []cutover.Difference
	for _, change := range plan.Changes {
		if change.Kind == schemasync.ChangeKind {
			ofRegistries = append(ofRegistries, change)
		} else {
			onTarget = append(onTarget, change)
		}
	}
	differenceRows(out, "CHANGE ON "+plan.Target, onTarget)
	differenceRows(out, "CHANGE", ofRegistries)
}

func differenceRows(t *table, heading string, differences []cutover.Difference) {
	if len(differences) == 0 {
		return
	}
	t.row("KIND", "STATUS", heading)
	for _, d := range differences {
		t.row(d.Kind, d.Status, withDetail(d.Description, d.Reason))
	}
	t.row("")
}

func findingRows(t *table, label string, findings []finding.Finding) {
	if len(findings) > 0 {
		t.row("")
	}
	for i := range findings {
		if effect := findings[i].Effect; label == "warning" && effect.AtLeast(finding.Delays) {
			conditionRows(t, "waits", &findings[i].Condition)
		} else {
			conditionRows(t, label, &findings[i].Condition)
		}
	}
}

func conditionRows(t *table, label string, c *status.Condition) {
	t.row(fmt.Sprintf("%s: %s (%s)", label, c, c.Code))
	if c.Remedy != "" {
		t.row("  " + c.Remedy)
	}
}

// withDetail returns text followed by detail in parentheses, unless detail is empty.
func withDetail(text, detail string) string {
	if detail == "" {
		return text
	}
	return text + " (" + detail + ")"
}
