package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// cutoverCommand is a command that starts a cutover of any kind. The plan and the progress go to stderr, and the report goes
// to stdout.
type cutoverCommand struct {
	prompt

	request    cutover.Request
	route      string // the value of --route
	topics     topicPatterns
	acceptFlag []string
	accept     status.Accepted // of the command; the request may have fewer
	timeout    time.Duration
	reportFile string
	exportFile string
	details    bool
	out        output
	stdout     io.Writer
	stderr     io.Writer

	clusters     summary.Context          // has the names of the clusters once a plan has shown them
	complete     func(line string) string // adds the flags of the operator to a command
	exportedGaps []routed[gaps.Gap]       // the gaps whose records are in exportFile
	acceptedGaps bool                     // the command has accepted exported gaps
}

func (c *cutoverCommand) run(ctx context.Context, mirror *client.Client) error {
	c.complete = mirror.Complete
	list, err := retryUnavailable(ctx, c, func() (api.RouteList, error) { return selectedRoutes(ctx, mirror) })
	if err != nil {
		return err
	}

	// The dry run of a failover is the readiness view, so it covers all routes.
	if c.request.DryRun && c.request.Kind == cutover.Failover && c.reportFile == "" && severalRoutes(&list) {
		return c.dryRunOfAll(ctx, mirror, &list)
	}

	if len(list.Routes) > 0 && !severalRoutes(&list) { // otherwise the server responds with the names of the routes
		mirror = mirror.ForRoute(list.Routes[0].Name)
	}
	if len(list.Routes) == 1 && list.Routes[0].Target == c.request.To { // a refusal has no plan that names the clusters
		c.clusters = summary.Context{Source: list.Routes[0].Source, Target: c.request.To}
	}
	if c.request.DryRun {
		return c.dryRun(ctx, mirror)
	}
	if err = c.pinDestination(ctx, mirror); err != nil {
		return err
	}

	shown := false
	if !c.yes || c.exportFile != "" || c.request.MayRebuild() {
		forecast, err := c.forecast(ctx, mirror)
		if err != nil {
			return err
		}
		if forecast.Unchanged && c.exportFile == "" {
			return c.report(&forecast)
		}
		if shown, err = c.prepare(ctx, directionOf(mirror, &forecast.Plan), &forecast.Plan); err != nil {
			return err
		}
		if forecast.State == planstate.Planned && !c.request.Kind.HasDestination() {
			// The operator has confirmed this direction. In the other one, a rebuild would delete on the other cluster.
			mirror = directionOf(mirror, &forecast.Plan)
			c.request.Topics = forecast.Patterns
		}
	}
	return c.execute(ctx, mirror, shown)
}

// pinDestination sets the destination if --to is omitted. The server may start the plan although its response is lost,
// and would refuse a retry without a destination once the topics have moved.
func (c *cutoverCommand) pinDestination(ctx context.Context, mirror *client.Client) error {
	if !c.request.Kind.HasDestination() || c.request.To != "" {
		return nil
	}

	request := c.request
	request.DryRun = true
	request.ResolveOnly = true
	plan, err := retryUnavailable(ctx, c, func() (cutover.Plan, error) { return mirror.StartCutover(ctx, request) })
	if err != nil {
		return err
	}

	if hasFinding(plan.Blockers, status.DestinationRequired) {
		c.printBlockers(plan.Blockers)
		return refusedBecause(plan.Blockers)
	}
	c.request.To = plan.To
	return nil
}

// execute starts the cutover, follows it, and prints its report. shown is true if the plan has been printed.
func (c *cutoverCommand) execute(ctx context.Context, mirror *client.Client, shown bool) error {
	plan, err := c.start(ctx, mirror, false)
	if rejected, ok := errors.AsType[*client.Error](err); ok {
		return c.withAcceptingCommand(showRefusal(c.stderr, err, c.wantsReasons(), c.clusters), rejected.Blockers)
	}
	if err != nil {
		return err
	}

	if plan.Joined {
		fmt.Fprintln(c.stderr, c.joinedText(&plan, time.Now()))
	}
	if !plan.State.Finished() {
		if !shown && c.wantsReasons() { // the report has the summary
			c.showFindings(&plan)
		}
		if plan, err = c.follow(ctx, directionOf(mirror, &plan), &plan); err != nil {
			return err
		}
	}

	savedGaps := c.hasExportedAllGaps(ctx, directionOf(mirror, &plan), &plan)
	if savedGaps {
		plan.NoteExport(c.exportFile)
	}
	exported := savedGaps || c.exportFile != "" && c.request.Discard != nil
	if exported || plan.Unchanged && c.acceptedGaps {
		plan.Unchanged = plan.Unchanged && !c.acceptedGaps
		c.summarize(&plan)
	}
	report := c.newReport(&plan)
	reportErr := c.report(&report) // also for a plan that has ended early
	return errors.Join(c.withAcceptingCommand(c.outcome(&report.Plan), plan.Blockers), reportErr)
}

// directionOf returns a client for the direction that the server has chosen for a plan. Its requests do not depend on
// the other direction, whose cluster may be lost.
func directionOf(mirror *client.Client, plan *cutover.Plan) *client.Client {
	return mirror.ForDirection(route.ID{Name: mirror.Route, Direction: plan.Direction})
}

// outcome returns an error unless a plan has done all that the command stands for.
func (c *cutoverCommand) outcome(p *cutover.Plan) error {
	switch {
	case !p.State.Finished():
		return fmt.Errorf("the %s is not finished for %s after its timeout, and continues on the server; see `causeway cutovers describe %s`",
			p.Kind, human.FirstNames(p.Remaining), p.ID)
	case p.State != planstate.Done:
		return fmt.Errorf("%s: %s", p.Kind, c.briefReason(p))
	case c.request.Kind == cutover.Promote && p.Totals.Missing != p.Totals.InGaps && !p.Unchanged:
		return fmt.Errorf("the topics are promoted, but %s", missingRecordsText(p))
	}
	return nil
}

func hasStatus(err error, code int) bool {
	rejected, ok := errors.AsType[*client.Error](err)
	return ok && rejected.Status == code
}

func hasFinding(findings []finding.Finding, codes ...status.Code) bool {
	return slices.ContainsFunc(findings, func(f finding.Finding) bool { return slices.Contains(codes, f.Code) })
}

// prepare does what precedes the start: the confirmation, the export, and the acceptance of the exported gaps. It reports
// whether it has shown the plan.
func (c *cutoverCommand) prepare(ctx context.Context, mirror *client.Client, plan *cutover.Plan) (shown bool, err error) {
	planned := plan.State == planstate.Planned
	if planned && len(plan.Blockers) > 0 {
		// The log cleaner may remove records before the next command, which could then not replace the file.
		if !hasFinding(plan.Blockers, status.TopicRebuilt) {
			_, err = c.exportStranded(ctx, mirror, plan)
		}
		c.printBlockers(plan.Blockers)
		return false, errors.Join(c.withAcceptingCommand(refusedBecause(plan.Blockers), plan.Blockers), err)
	}

	// The request for a plan that is running or done can still accept gaps, or end discovery.
	shown = !c.yes
	if shown {
		c.showPlan(plan)
		verb := "Repeat"
		if planned {
			verb = "Start"
		}
		question := fmt.Sprintf("%s the %s of %s", verb, plan.Kind, human.Plural(plan.Totals.Topics, "topic"))
		if planned && len(plan.Gateways) > 0 {
			question += ", and move the running clients of " + human.Plural(len(plan.Gateways), "gateway")
		}
		if err = c.ask(ctx, c.stderr, question+"?"); err != nil {
			return shown, err
		}
	}

	c.exportedGaps, err = c.exportStranded(ctx, mirror, plan)
	if err != nil {
		return shown, fmt.Errorf("%w; nothing was changed. To continue without a complete export, omit --export-stranded: `%s`",
			err, c.withoutExport(plan))
	}
	if c.request.MayRebuild() && planned {
		// No blocker is left, so each listed record is exported or accepted. An empty list also excludes later records.
		c.request.Discard = append([]copyscan.UniqueRange{}, plan.UniqueRecords...)
	}
	return shown, c.acceptExported(ctx, mirror)
}
