package convert

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	plansTable   = "cutover-plans"
	reportsTable = "cutover-reports"
)

// runningPlans returns the IDs of the plans that are running.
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
		inData := convertPlanData(plan)
		inBlockers := addConditions(plan, "blockers")
		inWarnings := addConditions(plan, "warnings")
		ended := rule == endRunning && end(plan)
		if inReport || inData || inBlockers || inWarnings || ended {
			changed[id] = plan
		}
	}
	return put(ctx, t, plansTable, changed)
}

// convertReport stores the converted details of a plan under a new name, so that the plan changes atomically. The old chunks
// are deleted together with the plan.
func convertReport(ctx context.Context, t *tables, id string, plan object) (changed bool, err error) {
	reports := offsets.Blobs{Store: t, Name: reportsTable}
	name := field[string](plan, "details")
	var details object
	err = reports.Load(ctx, offsets.Blob{Name: id + "/" + name, Chunks: field[int](plan, "chunks")}, &details)
	if errors.Is(err, offsets.ErrCorrupt) { // the leader reports that for this plan alone
		return false, nil
	}
	if err != nil || !convertPlanData(details) {
		return false, err
	}

	name += "2"
	saved, err := reports.Save(ctx, id+"/"+name, details)
	plan.set("details", name)
	plan.set("chunks", saved.Chunks)
	return true, err
}

// convertPlanData converts the field "data" of a plan or of its details, and reports whether that has changed it.
func convertPlanData(parent object) bool {
	data := field[object](parent, "data")
	changed := data.remove("with_source", "accepted_gaps", "created")

	// Format 1 lists the accepted reasons, and format 2 the risks that they belong to.
	accepted := field[[]status.Risk](data, "accept")
	if slices.ContainsFunc(accepted, func(word status.Risk) bool { return word.Validate() != nil }) {
		known := slices.DeleteFunc(accepted, func(word status.Risk) bool { return word.Validate() != nil })
		data.set("accept", status.RisksOf(field[[]status.Code](data, "accept")...).With(known...))
		changed = true
	}

	if changed {
		parent.set("data", data)
	}
	return changed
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
