package cli

// This file chooses what a cutover command prints. cutover_report.go formats the report.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/status"
)

// wantsReasons reports whether the output has every finding with its reason, instead of a summary.
func (c *cutoverCommand) wantsReasons() bool { return c.details || c.out != "table" }

func (c *cutoverCommand) printBlockers(blockers []finding.Finding) {
	printBlockers(c.stderr, blockers, c.wantsReasons(), c.clusters)
}

func (c *cutoverCommand) newReport(plan *cutover.Plan) cutoverReport {
	return cutoverReport{Plan: *plan, details: c.details, complete: c.complete}
}

// summarize replaces the summary of a plan that the command has changed.
func (c *cutoverCommand) summarize(plan *cutover.Plan) {
	plan.Summary = summary.OfPlan(plan, summary.Outlook{}, summary.Context{Now: time.Now(), Route: c.route, ExportFile: c.exportFile})
	for i := range plan.Summary.Next {
		if next := &plan.Summary.Next[i]; next.Command != "" {
			next.Command = c.complete(next.Command)
		}
	}
}

// showPlan prints what the operator is asked to confirm.
func (c *cutoverCommand) showPlan(plan *cutover.Plan) {
	report := c.newReport(plan)
	report.details = c.wantsReasons()
	if plan.Summary != nil && plan.State == planstate.Planned {
		report.Summary = new(*plan.Summary)
		report.Summary.Next = nil // this command starts the plan
	}

	t := newTable(c.stderr)
	report.rows(t)
	t.row("")
	_ = t.flush() // a failed write to stderr cannot be reported
}

// showFindings prints the decisions and the warnings of a plan that has just started.
func (c *cutoverCommand) showFindings(plan *cutover.Plan) {
	t := newTable(c.stderr)
	decisionRows(t, plan)
	findingRows(t, "warning", plan.Warnings)
	_ = t.flush() // a failed write to stderr cannot be reported
}

// joinedText says that the command follows an earlier plan, and how that plan differs from the command.
func (c *cutoverCommand) joinedText(plan *cutover.Plan, now time.Time) string {
	text := fmt.Sprintf("Joined the %s %s of %s, which is already running.",
		plan.Kind, plan.ID, human.Plural(plan.Totals.Topics, "topic"))
	if left := plan.Deadline.Sub(now).Round(time.Second); left > 0 {
		text += fmt.Sprintf(" Its timeout ends in %s.", left)
	}
	if !slices.Equal(slices.Sorted(slices.Values(plan.Accept)), slices.Sorted(slices.Values(c.request.Accept))) {
		accepted := cmp.Or(strings.Join(plan.Command("").Accept, ","), "none")
		text += " It keeps its own --accept (" + accepted + ")."
	}
	return text
}

// briefReason returns why a plan has ended early. It only names the blockers, because the report has their texts.
func (c *cutoverCommand) briefReason(plan *cutover.Plan) string {
	if len(plan.Blockers) == 0 {
		return plan.Reason
	}
	var codes []status.Code
	for i := range plan.Blockers {
		codes = append(codes, plan.Blockers[i].Code)
	}
	blocked := "blocked by " + causeNames(codes, c.wantsReasons())
	if !c.wantsReasons() { // the summary says what has changed
		return strings.ReplaceAll(string(plan.State), "_", " ") + ": " + blocked
	}
	return strings.Replace(plan.Reason, strings.TrimSuffix(finding.Messages(plan.Blockers), "."), blocked, 1)
}

// report prints the report and saves it if that was requested.
func (c *cutoverCommand) report(r *cutoverReport) error {
	if r.Unchanged && c.out != "table" { // a table says it itself
		fmt.Fprintln(c.stderr, unchangedText(&r.Plan))
		printFindings(c.stderr, "warning", r.Warnings)
	}

	printErr := c.out.print(c.stdout, r, r.rows)
	saveErr := c.saveReport(r) // also if stdout is closed
	return errors.Join(printErr, saveErr)
}

// saveReport writes the file of --report, if the flag is set.
func (c *cutoverCommand) saveReport(r *cutoverReport) error {
	if c.reportFile == "" {
		return nil
	}
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return writeError("--report", c.reportFile, err)
	}
	err = program.ReplaceFile(c.reportFile, append(text, '\n'))
	return writeError("--report", c.reportFile, err)
}
