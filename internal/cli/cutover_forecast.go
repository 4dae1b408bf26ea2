package cli

// This file runs the dry runs of a cutover, for one route or for all.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/status"
)

// exportPoll is the pause between the dry runs of a command that waits before its export.
const exportPoll = 2 * time.Second

func (c *cutoverCommand) dryRun(ctx context.Context, mirror *client.Client) error {
	forecast, err := c.forecast(ctx, mirror)
	if err != nil {
		return err
	}
	// The report is printed even if the export fails, or if the cutover would be refused.
	mirror = directionOf(mirror, &forecast.Plan)
	var exportErr error
	c.exportedGaps, exportErr = c.exportStranded(ctx, mirror, &forecast.Plan)
	if c.hasExportedAllGaps(ctx, mirror, &forecast.Plan) {
		forecast.NoteExport(c.exportFile)
		c.summarize(&forecast.Plan)
	}
	refusal := forecast.refusal(c.out, c.stderr)
	reportErr := c.report(&forecast)
	return errors.Join(refusal, exportErr, reportErr)
}

// forecast returns the result of a dry run.
func (c *cutoverCommand) forecast(ctx context.Context, mirror *client.Client) (cutoverReport, error) {
	plan, err := c.completeDryRun(ctx, mirror)
	if err != nil {
		return cutoverReport{}, err
	}

	report := c.newReport(&plan)
	exported := func(f finding.Finding) bool {
		deleted := c.exportFile != "" && plan.Rebuilds() && concernsRecords(f.Code.Risk())
		return f.Acceptable && (deleted || c.acceptsExported(f.Code))
	}
	for i, warning := range report.Warnings {
		if warning.Code == status.StrandedRecords && c.exportFile != "" {
			report.Warnings[i] = c.exportedWarning(&plan, warning)
		}
	}
	for _, blocker := range report.Blockers {
		if exported(blocker) {
			report.Warnings = append(report.Warnings, finding.Exported(blocker, c.exportFile))
		}
	}
	report.Blockers = slices.DeleteFunc(report.Blockers, exported)
	if c.exportFile != "" && plan.State == planstate.Planned {
		c.summarize(&report.Plan)
	}

	plansFailover := plan.Kind == cutover.Failover && plan.State == planstate.Planned && len(plan.Steps) > 0
	onlySummary := !c.wantsReasons() && c.reportFile == ""
	if !c.request.DryRun || !plansFailover || onlySummary {
		return report, nil
	}
	readiness, err := directionOf(mirror, &plan).Readiness(ctx, plan.Patterns)
	if err != nil {
		return cutoverReport{}, err
	}
	report.setReadiness(&readiness)
	return report, nil
}

// completeDryRun repeats a dry run until the server has compared the records of a rebuild. Each request waits for a while.
// Before an export, it also waits until the stranded tails can be read.
func (c *cutoverCommand) completeDryRun(ctx context.Context, mirror *client.Client) (cutover.Plan, error) {
	progress := newWaitLine(c.stderr, time.Now())
	defer progress.clear()
	for deadline := time.Now().Add(c.timeout); ; {
		plan, err := c.start(ctx, mirror, true)
		if err != nil || plan.State != planstate.Planned {
			return plan, err
		}

		comparing := slices.IndexFunc(plan.Warnings, func(f finding.Finding) bool {
			return f.Code == status.ComparingRecords
		})
		unreadable := slices.IndexFunc(plan.Warnings, hidesRecords)
		refused := slices.ContainsFunc(plan.Blockers, func(f finding.Finding) bool { return !concernsRecords(f.Code.Risk()) })
		switch {
		case comparing >= 0:
			progress.show(plan.Warnings[comparing].Message, time.Time{}, time.Now())
		case unreadable < 0 || refused || c.exportFile == "" || c.request.DryRun || time.Now().After(deadline):
			return plan, nil
		default:
			progress.report("waiting before the export: "+plan.Warnings[unreadable].Condition.String(), time.Now())
			backoff.Sleep(ctx, exportPoll) // the next request reports the end of ctx
		}
	}
}

// hidesRecords reports whether a plan would wait for something that also prevents a complete export. That is normal
// directly after the restart of a cluster.
func hidesRecords(f finding.Finding) bool {
	codes := []status.Code{status.OpenTransaction, status.SourcePartitionOffline, status.TargetPartitionOffline}
	return f.Effect != finding.Warns && slices.Contains(codes, f.Code)
}

// dryRunOfAll omits the routes that have none of the selected topics.
func (c *cutoverCommand) dryRunOfAll(ctx context.Context, all *client.Client, list *api.RouteList) error {
	if err := c.keepRoutesToFailOver(list); err != nil {
		return err
	}

	found, err := readEach(all, list, func(one *client.Client) ([]cutoverReport, error) {
		own := *c
		if c.request.To != "" { // the server chooses the direction
			one = one.ForRoute(one.Route)
		} else {
			index := slices.IndexFunc(list.Routes, func(r api.RouteInfo) bool { return r.ID() == one.RouteID() })
			own.request.To = list.Routes[index].Target
		}
		r, err := own.forecast(ctx, one)
		if hasStatus(err, http.StatusUnprocessableEntity) {
			return nil, nil // the patterns select the topics of another route
		}
		return []cutoverReport{r}, err
	})
	if err == nil && found.err == nil && len(found.items) == 0 {
		err = config.InvalidValue("--topics", c.topics.String(), "no route has a topic for each pattern")
	}
	if err != nil {
		return err
	}

	found.objects = true
	found.several = true
	errs := []error{found.finish(c.stderr), c.out.print(c.stdout, found, func(t *table) {
		if c.details {
			found.rows(t, sections(func(t *table, r *cutoverReport) { r.rows(t) }))
		} else {
			routeSummaryRows(t, summariesOfAll(found.items))
		}
	})}
	for i := range found.items {
		if err := found.items[i].item.refusal(c.out, c.stderr); err != nil {
			errs = append(errs, fmt.Errorf("route %s: %w", found.items[i].route, err))
		}
	}
	return errors.Join(errs...)
}

// summariesOfAll returns the summaries of some dry runs. Those that would not succeed are first.
func summariesOfAll(reports []routed[cutoverReport]) []routeSummary {
	var blocked, others []routeSummary
	for i := range reports {
		report := &reports[i].item
		lines := report.summaryLines()
		lines[0] = "Route " + reports[i].route + ": " + lines[0]
		if refusing, waiting := report.Obstacles(); len(refusing)+len(waiting) > 0 {
			blocked = append(blocked, routeSummary{lines: lines, brief: lines[0]})
		} else {
			others = append(others, routeSummary{lines: lines, brief: lines[0]})
		}
	}
	return slices.Concat(blocked, others)
}

// keepRoutesToFailOver reduces a list to the directions that mirror to the cluster of --to. Without --to, it
// keeps each direction that mirrors topics, whichever cluster is its standby.
func (c *cutoverCommand) keepRoutesToFailOver(list *api.RouteList) error {
	to := c.request.To
	if to == "" {
		list.Routes = slices.DeleteFunc(list.Routes, func(r api.RouteInfo) bool { return r.Status.Route.Failover == "" })
		if len(list.Routes) == 0 {
			return errors.New("all routes have ended, so there is nothing to fail over")
		}
		return nil
	}

	var clusters []string
	var inbound, outbound []api.RouteInfo
	for i := range list.Routes {
		listed := &list.Routes[i]
		clusters = append(clusters, listed.Source, listed.Target)
		switch to {
		case listed.Target:
			inbound = append(inbound, *listed)
		case listed.Source:
			outbound = append(outbound, *listed)
		}
	}

	switch {
	case len(inbound) > 0:
		list.Routes = inbound
		c.reportOmitted(inbound, outbound)
	case len(outbound) > 0:
		list.Routes = outbound
	default:
		slices.Sort(clusters)
		return config.InvalidValue("--to", to,
			"must be a cluster of a route: "+strings.Join(slices.Compact(clusters), ", "))
	}
	return nil
}

// reportOmitted names the routes that only mirror from the cluster of --to. The dry run does not wait for them, because
// their state may be on the lost cluster.
func (c *cutoverCommand) reportOmitted(inbound, outbound []api.RouteInfo) {
	for i := range outbound {
		name := outbound[i].Name
		if slices.ContainsFunc(inbound, func(r api.RouteInfo) bool { return r.Name == name }) {
			continue
		}
		fmt.Fprintf(c.stderr, "Route %s mirrors from %s, so it is omitted. To check where its topics are, add `--route %s`.\n",
			name, c.request.To, name)
	}
}
