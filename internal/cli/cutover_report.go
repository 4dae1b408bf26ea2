package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// cutoverReport is the output of promote, failover and failback.
type cutoverReport struct {
	failover.Plan

	Readiness *failover.Readiness `json:"readiness,omitempty"` // only for the dry run of a failover
}

// refusal returns why the cutover of a dry run would not succeed, or nil. The readiness view is meant for a source that is
// still up, so that alone is no reason.
func (r *cutoverReport) refusal() error {
	blockers := slices.DeleteFunc(slices.Clone(r.Blockers), func(f failover.Finding) bool { return f.Code == status.SourceReachable })
	switch {
	case r.State != failover.Planned:
	case len(blockers) > 0:
		return errors.Join(fmt.Errorf("the %s would be refused", r.Kind), findingErrors(blockers))
	case r.Kind == failover.Failover && slices.ContainsFunc(r.Warnings, func(f failover.Finding) bool { return f.Code == status.TargetPartitionOffline }):
		return errors.New("the failover would wait for target partitions that have no leader")
	}
	return nil
}

// rows prints the long tables first, so that the result stays visible on a terminal.
func (r *cutoverReport) rows(t *table) {
	if r.State == failover.Planned || r.State == failover.Done { // in other states, the offsets are an outdated forecast
		partitionOffsets(t, &r.Plan)
		groupOffsets(t, r.Groups)
	}
	planSummary(t, &r.Plan)
	if r.State != failover.Done {
		planSteps(t, &r.Plan)
	}
	findingRows(t, "warning", r.Warnings)
	findingRows(t, "blocker", r.Blockers)
	if r.Readiness != nil {
		readinessRows(t, r.Readiness)
	}
	if r.State == failover.Done {
		t.row("")
		nextStep(t, &r.Plan)
	}
}

func planSummary(t *table, p *failover.Plan) {
	from, to, missing := p.Source, p.Target, "Missing on "+p.Target+":"
	if p.Kind == failover.Failback {
		from, to, missing = to, from, "Stranded on "+p.Source+":"
	} else if p.Kind == failover.Promote && p.State != failover.Done {
		missing = "Lag:" // a promote waits for these records
	}
	t.row("Cutover:", withDetail(fmt.Sprintf("%s from %s to %s", p.Kind, from, to), p.ID))
	switch {
	case p.State == failover.Done && !p.Finished.IsZero(): // a report that combines several plans has no times
		t.row("State:", fmt.Sprintf("done at %s, after %s", p.Finished.Local().Format(time.DateTime), seconds(p.Finished.Sub(p.Started).Seconds())))
	case len(p.Blockers) > 0: // the reason repeats the blockers
		t.row("State:", string(p.State))
	default:
		t.row("State:", withDetail(string(p.State), p.Reason))
	}
	if p.ReverseRoute != "" {
		t.row("Reverse route:", p.ReverseRoute)
	}
	t.row("Topics:", fmt.Sprintf("%s (%s)", firstNames(p.Topics), human.Plural(p.Totals.Partitions, "partition")))
	if p.Kind != failover.Failback {
		t.row("Groups:", exactGroups(p.Totals))
	}
	t.row(missing, p.Totals.MissingText())
}

func planSteps(t *table, p *failover.Plan) {
	t.row("")
	t.row("STEP", t.colorize("STATE"), "DESCRIPTION")
	for i, step := range p.Steps {
		if len(p.Blockers) > 0 { // the detail repeats the blockers
			step.Detail = ""
		}
		t.row(strconv.Itoa(i+1), t.colorize(string(step.State)), withDetail(step.Description, step.Detail))
	}
}

func partitionOffsets(t *table, p *failover.Plan) {
	if len(p.Partitions) == 0 {
		return
	}
	if p.Kind == failover.Failback { // its heading names the clusters in the opposite order
		t.row("OLD-SOURCE", "OLD-SOURCE-OFFSET", "OLD-TARGET", "OLD-TARGET-OFFSET", "OLD-SOURCE-END", "STRANDED")
	} else {
		t.row("SOURCE", "SOURCE-OFFSET", "TARGET", "TARGET-OFFSET", "SOURCE-END", "MISSING")
	}
	for _, part := range p.Partitions {
		target := "-"
		if part.TargetPartition >= 0 {
			target = fmt.Sprintf("%s-%d", part.TargetTopic, part.TargetPartition)
		}
		t.row(fmt.Sprintf("%s-%d", part.Topic, part.Partition), human.Count(part.SourceOffset), target, human.Count(part.TargetOffset),
			human.Count(part.SourceEnd), human.Count(part.Missing))
	}
	t.row("")
}

func groupOffsets(t *table, groups []failover.Group) {
	if len(groups) == 0 {
		return
	}
	t.row("GROUP", "SOURCE", "SOURCE-OFFSET", "RESUMES-AT", t.colorize("STATE"), "REASON")
	for _, g := range groups {
		if len(g.Partitions) == 0 {
			t.row(g.Group, "-", "-", "-", t.colorize(g.State), g.Reason)
		}
		for _, p := range g.Partitions {
			t.row(g.Group, fmt.Sprintf("%s-%d", p.Topic, p.Partition), human.Count(p.SourceOffset), human.Count(p.TargetOffset), t.colorize(p.State), p.Reason)
		}
	}
	t.row("")
}

func readinessRows(t *table, r *failover.Readiness) {
	point, groups := "unknown", "group sync is off"
	if r.RecoveryPointSeconds >= 0 {
		point = seconds(r.RecoveryPointSeconds)
	}
	if r.RecoveryPointRecords >= 0 {
		point += ", " + human.Plural(r.RecoveryPointRecords, "record")
	}
	if r.GroupSync {
		groups = exactGroups(r.Totals)
	}
	t.row("")
	switch verdict := t.colorize(string(r.Failover)); {
	case !r.FailoverPossible:
		t.row("A failover now:", "would not succeed")
	case r.SourceReachable:
		t.row("If the source were lost now:", verdict)
	default:
		t.row("A failover now:", "would succeed; "+verdict)
	}
	t.row("Recovery point:", point)
	t.row("Groups:", groups)
	if read := r.InventoryReadAt; !r.SourceReachable && read.IsZero() {
		t.row("Inventory:", "not read by this leader")
	} else if !r.SourceReachable {
		t.row("Inventory:", fmt.Sprintf("last read at %s, %s ago; later groups, configs and ACLs are unknown",
			read.Local().Format(time.DateTime), human.Duration(r.At.Sub(read))))
	}
	for i := range r.Problems {
		conditionRows(t, "problem", &r.Problems[i])
	}
	if len(r.Groups) > 0 {
		t.row("")
		t.row("GROUP", t.colorize("STATE"), "REASON")
		for _, g := range r.Groups {
			t.row(g.Group, t.colorize(g.State), g.Reason)
		}
	}
	if len(r.Differences) > 0 {
		t.row("")
		t.row("KIND", "STATUS", "DIFFERENCE")
		for _, d := range r.Differences {
			t.row(d.Kind, d.Status, withDetail(d.Description, d.Reason))
		}
	}
}

func retirementRows(t *table, r *failover.Retirement, dryRun bool) {
	label := "Retired:"
	if dryRun {
		label = "To retire:"
	}
	t.row(label, fmt.Sprintf("%s (%s)", firstNames(r.Topics), human.Plural(r.Totals.Partitions, "partition")))
	t.row("Stranded on the old source:", r.Totals.MissingText())
	if r.WholeRoute {
		t.row("Route:", "has no other topic, so it discovers no new topics and syncs no groups, configs or ACLs")
	}
	findingRows(t, "warning", r.Warnings)
}

func findingRows(t *table, label string, findings []failover.Finding) {
	if len(findings) > 0 {
		t.row("")
	}
	for i := range findings {
		conditionRows(t, label, &findings[i].Condition)
	}
}

func conditionRows(t *table, label string, c *status.Condition) {
	t.row(fmt.Sprintf("%s: %s (%s)", label, c, c.Code))
	if c.Remedy != "" {
		t.row("  " + c.Remedy)
	}
}

// nextStep says what the operator does after a finished cutover.
func nextStep(t *table, p *failover.Plan) {
	if p.Kind == failover.Failback {
		t.row(fmt.Sprintf("Route %s now mirrors the topics from %s to %s. To move the clients back, stop them and run: causeway promote --route %[1]s",
			p.ReverseRoute, p.Target, p.Source))
		return
	}
	t.row(fmt.Sprintf("The topics are no longer mirrored. Start their consumers and producers on %s.", p.Target))
	t.row("New records have no second copy until you run `causeway failback`. If the move is final, run `causeway cutovers retire`.")
}

func exactGroups(totals failover.Totals) string {
	if totals.Groups == 0 {
		return "none synced"
	}
	return fmt.Sprintf("%s of %s exact", human.Count(totals.ExactGroups), human.Count(totals.Groups))
}

// firstNames joins the first names of a list, and counts the others.
func firstNames(names []string) string {
	const shown = 10
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %s more", strings.Join(names[:shown], ", "), human.Count(len(names)-shown))
}

// withDetail returns text followed by detail in parentheses, unless detail is empty.
func withDetail(text, detail string) string {
	if detail == "" {
		return text
	}
	return text + " (" + detail + ")"
}

// stepProgress prints one line for each finished step, and what the running step is waiting for.
type stepProgress struct {
	w        io.Writer
	finished int // the number of steps that were printed as done
	lastNote string
	notedAt  time.Time
}

func (s *stepProgress) show(p *failover.Plan, now time.Time) {
	for ; s.finished < len(p.Steps); s.finished++ {
		step := p.Steps[s.finished]
		line := fmt.Sprintf("[%d/%d] %s: ", s.finished+1, len(p.Steps), step.Description)
		if step.State != failover.Done {
			if step.State == failover.Running && step.Detail != "" {
				s.note(line+step.Detail, now)
			}
			return
		}
		fmt.Fprintln(s.w, line+"done")
	}
}

// note prints a changed line, but at most one in each interval, because the details contain the current lag.
func (s *stepProgress) note(line string, now time.Time) {
	if line != s.lastNote && now.Sub(s.notedAt) >= progressPlain {
		s.lastNote, s.notedAt = line, now
		fmt.Fprintln(s.w, line)
	}
}
