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
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// cutoverReport is the output of a cutover command.
type cutoverReport struct {
	cutover.Plan

	Readiness *cutover.Readiness `json:"readiness,omitempty"` // only for the dry run of a failover
}

// refusal returns why the cutover of a dry run would not succeed, or nil. The readiness view is meant for a source that is
// still up, so that alone is no reason.
func (r *cutoverReport) refusal(out output, stderr io.Writer) error {
	blockers := slices.DeleteFunc(slices.Clone(r.Blockers), func(f finding.Finding) bool { return f.Code == status.SourceReachable })
	_, waiting := r.Obstacles()
	switch {
	case r.State != planstate.Planned:
	case len(blockers) > 0:
		if out != "table" { // a table lists the blockers itself
			printFindings(stderr, "blocker", blockers)
		}
		return fmt.Errorf("the %s would be refused because of %s", r.Kind, human.Plural(len(blockers), "blocker"))
	case len(waiting) > 0:
		return fmt.Errorf("the %s would wait because of %s, and may time out", r.Kind, joinCodes(waiting))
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

// showRefusal prints the blockers of an error response, and returns a short error in its place. It returns any other
// error as it is.
func showRefusal(stderr io.Writer, err error) error {
	rejected, ok := err.(*client.Error) //nolint:errorlint // a wrapped error has more to say than its blockers
	if !ok || len(rejected.Blockers) == 0 {
		return err
	}
	printFindings(stderr, "blocker", rejected.Blockers)
	return refusedBecause(rejected.Blockers)
}

func refusedBecause(blockers []finding.Finding) error {
	return fmt.Errorf("the command was refused because of %s", human.Plural(len(blockers), "blocker"))
}

// printFindings prints findings as a dry run does.
func printFindings(stderr io.Writer, label string, findings []finding.Finding) {
	out := newTable(stderr)
	for i := range findings {
		conditionRows(out, label, &findings[i].Condition)
	}
	_ = out.flush() // a failed write to stderr cannot be reported
}

// rows prints the long tables first, so that the result stays visible on a terminal.
func (r *cutoverReport) rows(out *table) {
	if len(r.Steps) == 0 && r.Unchanged {
		out.row("Topics:", human.FirstNames(r.Topics))
		findingRows(out, "warning", r.Warnings)
		out.row(unchangedText(&r.Plan))
		return
	}
	if len(r.Steps) == 0 && len(r.Blockers) > 0 { // no direction has made a plan
		findingRows(out, "blocker", r.Blockers)
		return
	}

	if r.State == planstate.Planned || r.State == planstate.Done || r.Next != "" { // otherwise the offsets are an outdated forecast
		partitionOffsets(out, &r.Plan)
		uniqueRows(out, &r.Plan)
		decisionRows(out, &r.Plan)
		groupOffsets(out, &r.Plan)
		changeRows(out, &r.Plan)
		moveRows(out, r.Clients)
	}

	planSummary(out, &r.Plan)
	if r.State != planstate.Done {
		planSteps(out, &r.Plan)
	}

	warnings, problems := r.warningsAndProblems()
	findingRows(out, "warning", warnings)
	findingRows(out, "blocker", r.Blockers)
	if r.Readiness != nil {
		readinessRows(out, r.Readiness, problems)
	}

	if r.Unchanged {
		out.row("")
		out.row(unchangedText(&r.Plan))
	}
	if r.Next != "" {
		out.row("")
		if len(r.Remaining) > 0 {
			out.row("The next step does not apply to " + human.FirstNames(r.Remaining) + ".")
		}
		if hasFinding(r.Warnings, status.TopicsOmitted) {
			out.row("The next step does not apply to the omitted topics.")
		}
		out.row(r.Next)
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
	return fmt.Sprintf("%s may lack records (missing: %s); see `causeway gaps list`", p.Target, p.Totals.MissingText())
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

// heading says what a plan does, from which cluster to which.
func heading(plan *cutover.Plan) string {
	switch {
	case plan.Kind == cutover.Rebuild:
		return fmt.Sprintf("rebuild: delete the topics on %s, and copy them from %s again", plan.Target, plan.Source)
	case plan.Rebuild:
		return fmt.Sprintf("failback: delete the topics on %s, and mirror them in full from %s to %[1]s",
			plan.Source, plan.Target)
	case plan.Kind == cutover.Failback:
		return fmt.Sprintf("failback: mirror the topics from %s to %s", plan.Target, plan.Source)
	case plan.Kind == cutover.Undo:
		return fmt.Sprintf("undo: mirror the topics from %s to %s again", plan.Source, plan.Target)
	case plan.Kind == cutover.Retire:
		return fmt.Sprintf("retire: make the move from %s to %s final", plan.Source, plan.Target)
	case plan.Reverse:
		return fmt.Sprintf("promote: move the clients from %s to %s, and mirror the topics from %[2]s to %[1]s",
			plan.Source, plan.Target)
	}
	return fmt.Sprintf("%s: move the clients from %s to %s", plan.Kind, plan.Source, plan.Target)
}

func planSummary(out *table, plan *cutover.Plan) {
	missing := "Missing on " + plan.Target + ":"
	if plan.Kind == cutover.Failback || plan.Kind == cutover.Retire {
		missing = "Not mirrored from " + plan.Source + ":"
	} else if plan.Kind == cutover.Promote && plan.State != planstate.Done && plan.Totals.InGaps == 0 {
		missing = "Lag:" // a promote waits for these records
	}

	out.row("Cutover:", withDetail(heading(plan), plan.ID))
	switch {
	case plan.State == planstate.Done && !plan.Finished.IsZero(): // a report that combines several plans has no times
		out.row("State:", fmt.Sprintf("done at %s, after %s",
			plan.Finished.Local().Format(time.DateTime), seconds(plan.Finished.Sub(plan.Started).Seconds())))
	case len(plan.Blockers) > 0: // the reason repeats the blockers
		out.row("State:", string(plan.State))
	default:
		out.row("State:", withDetail(string(plan.State), plan.Reason))
	}

	partitions := "" // a plan lists none before it has recorded cutover offsets, or if it has none to record
	if plan.Totals.Partitions > 0 {
		partitions = human.Plural(plan.Totals.Partitions, "partition")
	}
	out.row("Topics:", withDetail(human.FirstNames(plan.Topics), partitions))
	if plan.Next != "" && len(plan.Remaining) > 0 {
		out.row("Not finished:", human.FirstNames(plan.Remaining))
	}

	// An unchanged response has not read the clusters, so it does not claim that there is no group or no missing record.
	if plan.Kind.HasDestination() && (!plan.Unchanged || plan.Totals.Groups != 0) {
		out.row("Groups:", exactGroups(plan.Totals))
	}
	if len(plan.Gateways) > 0 {
		out.row("Gateways:", human.FirstNames(plan.Gateways))
		out.row("Clients:", outcomeCounts(plan.Clients))
	}

	notCompared := plan.Unchanged && plan.Totals.Missing == 0
	if !notCompared && (partitions != "" || plan.Kind.HasDestination() || plan.Kind == cutover.Undo) {
		out.row(missing, plan.Totals.MissingText())
	}
	if plan.Rebuilds() {
		out.row("Only on "+plan.Standby()+":", uniqueText(plan))
	}
}

// uniqueText describes the records that a rebuild deletes although the other cluster lacks them.
func uniqueText(p *cutover.Plan) string {
	count := human.Plural(countUnique(p), "record")
	switch {
	case p.Compared && (!p.RebuildsAll() || len(p.RebuiltTopics()) < len(p.Decisions)):
		return count + " in the rebuilt topics"
	case p.Compared:
		return count
	case p.State == planstate.Planned:
		return "unknown"
	}
	return "at most " + count + " that the rebuild may delete"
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
	t.row("")
	t.row("STEP", t.colorize("STATE"), "DESCRIPTION")
	for i, step := range p.Steps {
		if len(p.Blockers) > 0 { // the detail repeats the blockers
			step.Detail = ""
		}
		t.row(strconv.Itoa(i+1), t.colorize(string(step.State)), withDetail(step.Description, step.Detail))
	}
}

func partitionOffsets(out *table, p *cutover.Plan) {
	if len(p.Partitions) == 0 {
		return
	}
	missing := "ONLY ON " + p.Source
	if p.Rebuilds() { // uniqueRows has all such records
		missing = "NOT-MIRRORED"
	}

	out.row("ON "+p.Source, "CUTOVER-OFFSET", "ON "+p.Target, "CUTOVER-OFFSET", "END ON "+p.Source, missing)
	for _, part := range p.Partitions {
		target := "-"
		if part.TargetPartition >= 0 {
			target = fmt.Sprintf("%s-%d", part.TargetTopic, part.TargetPartition)
		}
		out.row(fmt.Sprintf("%s-%d", part.Topic, part.Partition), human.Count(part.SourceOffset), target,
			human.Count(part.TargetOffset), human.Count(part.SourceEnd), human.Count(part.Missing))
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

func readinessRows(out *table, readiness *cutover.Readiness, problems []status.Condition) {
	point := human.Time(readiness.Totals.RecoveryPoint)
	groups := "group sync is off"
	if readiness.GroupSync {
		groups = exactGroups(readiness.Totals)
	}

	out.row("")
	switch verdict := out.colorize(string(readiness.Failover)); {
	case !readiness.FailoverPossible:
		out.row("A failover now:", withDetail("would not succeed", joinCodes(readiness.FailoverBlockers)))
	case readiness.SourceReachable:
		out.row("If the source were lost now:", verdict)
	default:
		out.row("A failover now:", "would succeed; "+verdict)
	}
	out.row("Recovery point:", point)
	out.row("Groups:", groups)

	if read := readiness.InventoryReadAt; !readiness.SourceReachable && read.IsZero() {
		out.row("Inventory:", "not read by this leader")
	} else if !readiness.SourceReachable {
		out.row("Inventory:", fmt.Sprintf("last read at %s, %s ago; later groups, configs and ACLs are unknown",
			read.Local().Format(time.DateTime), human.Duration(readiness.At.Sub(read))))
	}

	for i := range problems {
		conditionRows(out, "problem", &problems[i])
	}
	if len(readiness.Groups) > 0 {
		out.row("")
		out.row("GROUP", out.colorize("STATE"), "EFFECT", "REASON")
		for _, g := range readiness.Groups {
			out.row(g.Group, out.colorize(g.State), effectText(g.Effect), g.Reason)
		}
	}
	if len(readiness.Differences) > 0 {
		out.row("")
		differenceRows(out, "DIFFERENCE", readiness.Differences)
	}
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

func exactGroups(totals cutover.Totals) string {
	if totals.Groups == 0 {
		return "none synced"
	}
	if totals.Groups < 0 {
		return "unknown"
	}
	exact := fmt.Sprintf("%s of %s exact", human.Count(totals.ExactGroups), human.Count(totals.Groups))
	return withDetail(exact, totals.Describe())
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
	topics   int // the number of topics that were printed as finished
	lastNote string
	notedAt  time.Time
}

func (s *stepProgress) show(p *cutover.Plan, now time.Time) {
	if n := len(p.Topics) - len(p.Remaining); n > s.topics && len(p.Remaining) > 0 && p.Next != "" {
		s.topics = n
		fmt.Fprintf(s.w, "%d of %d topics are finished; not finished: %s. For the finished topics: %s\n",
			n, len(p.Topics), human.FirstNames(p.Remaining), p.Next)
	}

	for ; s.finished < len(p.Steps); s.finished++ {
		step := p.Steps[s.finished]
		line := fmt.Sprintf("[%d/%d] %s: ", s.finished+1, len(p.Steps), step.Description)
		if step.State != planstate.Done {
			if step.State == planstate.Running && step.Detail != "" {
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
		s.lastNote = line
		s.notedAt = now
		fmt.Fprintln(s.w, line)
	}
}
