package convert

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	plansTable   = "cutover-plans"
	reportsTable = "cutover-reports"
)

// runningPlans reports for the ID of each plan whether it is running.
func runningPlans(ctx context.Context, t *tables) (map[string]bool, error) {
	plans, err := t.load(ctx, plansTable)
	running := map[string]bool{}
	for id, plan := range plans {
		running[id] = field[string](plan, "state") == "running"
	}
	return running, err
}

// convertPlans converts the plans and their reports.
func convertPlans(ctx context.Context, t *tables, rule runningRule) error {
	plans, err := t.load(ctx, plansTable)
	if err != nil {
		return err
	}
	changed := map[string]object{}
	for id, plan := range plans {
		inReport, err := convertReport(ctx, t, id, plan)
		if err != nil {
			return err
		}
		inData := convertFieldData(plan)
		inBlockers := addConditions(plan, "blockers")
		inWarnings := addConditions(plan, "warnings")
		ended := rule == endRunning && end(plan)
		if inReport || inData || inBlockers || inWarnings || ended {
			changed[id] = plan
		}
	}
	return put(ctx, t, plansTable, changed)
}

// convertReport converts the two blobs of a plan. It stores them under new names, so that the plan changes atomically. The
// old chunks are deleted together with the plan.
func convertReport(ctx context.Context, t *tables, id string, plan object) (changed bool, err error) {
	details := offsets.Blob{Name: id + "/" + field[string](plan, "details"), Chunks: field[int](plan, "chunks")}
	newDetails, err := convertBlob(ctx, t, details, convertFieldData)
	if err != nil {
		return false, err
	}
	if newDetails != details {
		plan.set("details", strings.TrimPrefix(newDetails.Name, id+"/"))
		plan.set("chunks", newDetails.Chunks)
	}

	appendix := field[offsets.Blob](plan, "appendix")
	newAppendix, err := convertBlob(ctx, t, appendix, convertData)
	if err != nil {
		return false, err
	}
	if newAppendix != appendix {
		plan.set("appendix", newAppendix)
	}
	return newDetails != details || newAppendix != appendix, nil
}

// convertBlob returns the location of the converted value, which is old if change returns false.
func convertBlob(ctx context.Context, t *tables, old offsets.Blob, change func(object) bool) (offsets.Blob, error) {
	reports := offsets.Blobs{Store: t, Name: reportsTable}
	var value object
	err := reports.Load(ctx, old, &value)
	if errors.Is(err, offsets.ErrCorrupt) { // the plan has no such blob, or the leader reports the damage
		return old, nil
	}
	if err != nil || !change(value) {
		return old, err
	}
	return reports.Save(ctx, old.Name+"2", value)
}

// convertFieldData calls convertData for the field "data" of a plan or of its details.
func convertFieldData(parent object) bool {
	data := field[object](parent, "data")
	if !convertData(data) {
		return false
	}
	parent.set("data", data)
	return true
}

// convertData converts the data of a plan, and reports whether that has changed it.
func convertData(data object) bool {
	changed := data.remove("with_source", "accepted_gaps", "created")

	// Format 1 lists the accepted reasons, and format 2 the risks that they belong to.
	accepted := field[[]status.Risk](data, "accept")
	isReason := func(word status.Risk) bool { return word.Validate() != nil }
	if !slices.ContainsFunc(accepted, isReason) {
		return changed
	}
	risks := slices.DeleteFunc(accepted, isReason)
	data.set("accept", status.RisksOf(field[[]status.Code](data, "accept")...).With(risks...))
	return true
}

// addConditions gives each finding in a list of a plan the condition of its reason.
func addConditions(plan object, list string) (changed bool) {
	findings := field[[]object](plan, list)
	for _, found := range findings {
		if found["condition"] == nil {
			found.set("condition", field[status.Code](found, "code").Type())
			changed = true
		}
	}
	if changed {
		plan.set(list, findings)
	}
	return changed
}

// end ends a plan, and reports whether it was running. Its steps and the reasons that it accepts have another meaning in
// format 2, so the operator must decide again.
func end(plan object) bool {
	if field[string](plan, "state") != "running" {
		return false
	}
	steps := field[[]object](plan, "steps")
	for _, step := range steps {
		if field[string](step, "state") == "running" {
			step.set("state", "failed")
		}
	}
	plan.set("steps", steps)
	plan.set("state", "failed")
	plan.set("outcome", "failed")
	plan.set("reason", "an upgrade has interrupted the cutover; run its command again")
	plan.set("finished", time.Now().UTC())
	return true
}
