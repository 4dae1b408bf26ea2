package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// cutoverPoll is the interval at which the progress of a cutover is read.
	cutoverPoll = 100 * time.Millisecond
	// exportPoll is the pause between the dry runs of a command that waits before its export.
	exportPoll = 2 * time.Second
	// leaderChangeTimeout is how long a cutover command retries while no leader responds.
	leaderChangeTimeout = 2 * time.Minute
	// zooKeeperRestartTimeout replaces leaderChangeTimeout before the start of a plan, while ZooKeeper is unreachable. The
	// server reports that only after some seconds, and a longer outage needs the operator.
	zooKeeperRestartTimeout = 6 * time.Second
	// deadlineGracePeriod is how long a command follows a plan after its deadline. A step that makes changes never times out.
	deadlineGracePeriod = 10 * time.Second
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
	acceptedGaps bool                     // the command has accepted exported gaps
}

func newCutover(kind cutover.Kind, stdout, stderr io.Writer) *cobra.Command {
	command := &cutoverCommand{stdout: stdout, stderr: stderr}
	command.request.Kind = kind
	cmd := &cobra.Command{Use: string(kind), Args: argsFromUsage}
	withClient(cmd, func(ctx context.Context, mirror *client.Client, names []string) error {
		for _, name := range names { // only a rebuild has arguments
			if !strings.Contains(name, "*") { // no topic has such a name, so it would be a pattern
				name = regexp.QuoteMeta(name)
			}
			command.topics.texts = append(command.topics.texts, name)
		}
		if cmd.Flags().Changed("timeout") { // otherwise a repeated command keeps the timeout of its running plan
			command.request.TimeoutSeconds = command.timeout.Seconds()
		}
		if err := command.parse(); err != nil {
			return err
		}
		command.route = mirror.Route
		mirror = mirror.Completing(command.addOwnFlags)
		return command.run(ctx, mirror)
	})

	command.out.flag(cmd)
	command.register(cmd)

	set := cmd.Flags()
	switch kind {
	case cutover.Promote:
		cmd.Short = "Move topics to the other cluster in a planned cutover"
		set.BoolVar(&command.request.Reverse, "reverse", false,
			"also mirror the topics back, so that the source becomes the standby")
	case cutover.Failover:
		cmd.Short = "Move topics to the standby after the active cluster is lost"
	case cutover.Failback:
		cmd.Short = "Mirror promoted topics back to the old source, and rebuild those that need it"
		set.BoolVar(&command.request.Rebuild, "rebuild", false,
			"rebuild all selected topics, also those that could continue at their cutover offsets")
		set.StringVar(&command.exportFile, "export-stranded", "",
			"first write the records that only the old source has to `FILE`, as JSON lines")
	case cutover.Rebuild:
		cmd.Use += " TOPIC..."
		cmd.Short = "Delete the copy of topics on the standby, and copy them again"
		set.StringVar(&command.exportFile, "export-stranded", "",
			"first write the records that only the standby has to `FILE`, as JSON lines")
	case cutover.Undo:
		cmd.Short = "End a promotion whose clients have stayed on the source, and resume mirroring"
		set.StringVar(&command.exportFile, "export-stranded", "",
			"first write the records that only the target has to `FILE`, as JSON lines")
	case cutover.Retire:
		cmd.Short = "Give up the cluster that topics have left, also as their standby, and accept their known gaps"
	}

	if kind.HasDestination() {
		set.StringVar(&command.request.To, "to", "",
			"name of the `CLUSTER` that the clients will use; required unless the topics are on the route's source")
	}
	if kind != cutover.Rebuild {
		command.topics.flag(set)
	}
	set.DurationVar(&command.timeout, "timeout", cmdline.DefaultTimeout, "how long to wait for the clients and the mirror")
	set.StringSliceVar(&command.acceptFlag, "accept", nil, "continue despite these risks, as `RISK,...`")
	set.BoolVar(&command.request.DryRun, "dry-run", false, "print the plan and change nothing")
	detailsFlag(set, &command.details)
	set.StringVar(&command.reportFile, "report", "", "also save the report to `FILE`, as JSON")
	cmd.SetUsageTemplate(cmd.UsageTemplate() + risksHelp())
	return cmd
}

// risksHelp returns the part of the help that lists the values of --accept.
func risksHelp() string {
	var text strings.Builder
	text.WriteString("\nRisks, for --accept (--dry-run shows which ones apply):\n")
	for _, risk := range status.Risks() {
		fmt.Fprintf(&text, "  %-22s %s\n", risk.Risk, risk.Consequence)
	}
	return text.String()
}

// parse completes the request. It checks the output files now, because a cutover cannot be undone afterwards.
func (c *cutoverCommand) parse() error {
	errs := []error{checkWritable("--report", c.reportFile), checkWritable("--export-stranded", c.exportFile)}
	c.request.Topics = c.topics.texts
	for _, word := range c.acceptFlag {
		risk := status.Risk(word)
		if err := risk.Validate(); err != nil {
			errs = append(errs, config.InvalidValue("--accept", word, err.Error()))
		}
		c.accept = c.accept.With(risk)
		// The server would also accept the records that were written after the export, so acceptsExported handles these risks.
		if c.exportFile == "" || !concernsRecords(risk) {
			c.request.Accept = c.request.Accept.With(risk)
		}
	}

	if c.timeout <= 0 {
		errs = append(errs, config.InvalidValue("--timeout", c.timeout.String(), "must be more than 0s"))
	}
	if c.reportFile != "" && c.exportFile != "" && sameFile(c.reportFile, c.exportFile) {
		errs = append(errs, config.InvalidValue("--report", c.reportFile, "must differ from --export-stranded"))
	}
	return errors.Join(errs...)
}

// concernsRecords reports whether accepting a risk gives up records that only the old source has.
func concernsRecords(risk status.Risk) bool {
	return risk == status.RiskStrandedRecords || risk == status.RiskRecordsDeleted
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

func (c *cutoverCommand) dryRun(ctx context.Context, mirror *client.Client) error {
	forecast, err := c.forecast(ctx, mirror)
	if err != nil {
		return err
	}
	// The report is printed even if the export fails, or if the cutover would be refused.
	_, exportErr := c.exportStranded(ctx, directionOf(mirror, &forecast.Plan), &forecast.Plan)
	refusal := forecast.refusal(c.out, c.stderr)
	reportErr := c.report(&forecast)
	return errors.Join(refusal, exportErr, reportErr)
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

	exported := c.exportFile != "" && c.request.Discard != nil
	if exported || plan.Unchanged && c.acceptedGaps {
		plan.Unchanged = plan.Unchanged && !c.acceptedGaps
		c.summarize(&plan)
	}
	report := c.newReport(&plan)
	reportErr := c.report(&report) // also for a plan that has ended early
	return errors.Join(c.withAcceptingCommand(c.outcome(&report.Plan), plan.Blockers), reportErr)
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

// withAcceptingCommand adds the command that continues despite all blockers, if there is one. The operator can neither
// repair nor stop a hostile client or gateway, so the remedies of the blockers may not help.
func (c *cutoverCommand) withAcceptingCommand(err error, blockers []finding.Finding) error {
	if err == nil || c.request.To == "" || len(blockers) == 0 {
		return err
	}
	command := c.command()
	for i := range blockers {
		if !blockers[i].Acceptable {
			return err
		}
		for _, risk := range summary.RisksToAccept(&blockers[i]) {
			command = command.Accepting(string(risk))
		}
	}
	return fmt.Errorf("%w; to accept these risks, run `%s`", err, c.addReportFlag(command.String()))
}

// command returns the operator's command.
func (c *cutoverCommand) command() cmdline.Cutover {
	command := c.request.CommandFor(c.route, c.request.Topics).Accepting(c.acceptFlag...)
	command.ExportFile = c.exportFile
	return command
}

// addOwnFlags adds the flags that the server does not know to a command line that repeats the operator's command.
func (c *cutoverCommand) addOwnFlags(line string) string {
	if !c.command().IsRepeatedBy(line) {
		return line
	}
	if c.exportFile != "" {
		for _, accepted := range c.command().Accept { // see parse
			line = cmdline.WithAccepted(line, accepted)
		}
		line = cmdline.WithFlag(line, "export-stranded", c.exportFile)
	}
	return c.addReportFlag(line)
}

// addReportFlag adds --report to a command line, unless that would overwrite the report of a dry run.
func (c *cutoverCommand) addReportFlag(line string) string {
	if c.reportFile == "" || c.request.DryRun {
		return line
	}
	return cmdline.WithFlag(line, "report", c.reportFile)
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

func hasStatus(err error, code int) bool {
	rejected, ok := errors.AsType[*client.Error](err)
	return ok && rejected.Status == code
}

func hasFinding(findings []finding.Finding, codes ...status.Code) bool {
	return slices.ContainsFunc(findings, func(f finding.Finding) bool { return slices.Contains(codes, f.Code) })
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
		if warning.Code == status.StrandedRecords && c.acceptsExported(warning.Code) {
			report.Warnings[i] = finding.Exported(warning, c.exportFile)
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

// acceptsExported reports whether the command accepts the gaps with a code after it has exported them.
func (c *cutoverCommand) acceptsExported(code status.Code) bool {
	return c.exportFile != "" && slices.Contains(gaps.Codes(), code) && c.accept.Covers(code)
}

// withoutExport returns the command line that gives up the records of a plan, instead of exporting them.
func (c *cutoverCommand) withoutExport(plan *cutover.Plan) string {
	command := c.command()
	command.ExportFile = ""
	for i := range plan.UniqueRecords {
		command = command.Accepting(string(plan.UniqueRecords[i].Code.Risk()))
	}
	return c.addReportFlag(command.String())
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

	exported, err := c.exportStranded(ctx, mirror, plan)
	if err != nil {
		return shown, fmt.Errorf("%w; nothing was changed. To continue without a complete export, omit --export-stranded: `%s`",
			err, c.withoutExport(plan))
	}
	if c.request.MayRebuild() && planned {
		// No blocker is left, so each listed record is exported or accepted. An empty list also excludes later records.
		c.request.Discard = append([]copyscan.UniqueRange{}, plan.UniqueRecords...)
	}
	return shown, c.acceptExported(ctx, mirror, exported)
}

// acceptExported accepts the exported gaps whose risks are in --accept. It prints that at once, because the plan may still be
// refused or end early.
func (c *cutoverCommand) acceptExported(ctx context.Context, mirror *client.Client, exported []routed[gaps.Gap]) error {
	exported = slices.DeleteFunc(exported, func(g routed[gaps.Gap]) bool {
		return !g.item.Accepted.IsZero() || !c.acceptsExported(g.item.Code)
	})
	if len(exported) == 0 {
		return nil
	}
	if err := acceptGaps(ctx, mirror, exported); err != nil {
		return err
	}
	c.acceptedGaps = true
	fmt.Fprintf(c.stderr, "%s accepted\n", human.Plural(len(exported), "exported gap"))
	return nil
}

// exportStranded exports the gaps that the source of a plan has in its topics, and returns them. It does nothing without
// --export-stranded. It also writes no file if the plan is refused before the records are read, because an empty file would
// claim that no record is stranded. For a rebuilt topic, it exports the unique records instead of the gaps.
func (c *cutoverCommand) exportStranded(ctx context.Context, mirror *client.Client, plan *cutover.Plan) ([]routed[gaps.Gap], error) {
	unread := hasFinding(plan.Blockers, status.SourceUnreachable, status.SourceReplaced)
	unread = unread || plan.Kind == cutover.Undo && len(plan.Blockers) > 0 && !plan.Rebuilds()
	if c.exportFile == "" || len(plan.Topics) == 0 || unread {
		return nil, nil
	}

	var export recordExport
	if plan.Rebuilds() {
		if proceed, err := uniqueRecordsReadable(plan, c.exportFile, c.stderr); !proceed {
			return nil, err
		}
		export = append(export, uniqueRecordsPart(mirror.RouteID(), plan, c.stderr))
	}
	knownGaps, err := strandedGaps(ctx, mirror, plan)
	if err != nil {
		return nil, err
	}
	part := gapsPart(knownGaps, c.stderr)
	if err = append(export, part).write(ctx, mirror, c.exportFile, c.stderr); err != nil {
		return nil, err
	}
	return part.gaps, nil
}

// strandedGaps returns the gaps that the source of a plan has in the topics that are not rebuilt.
func strandedGaps(ctx context.Context, mirror *client.Client, plan *cutover.Plan) ([]routed[gaps.Gap], error) {
	rebuilt := plan.RebuiltTopics()
	continuing := slices.DeleteFunc(slices.Clone(plan.Topics), func(name string) bool { return rebuilt[name] })
	undecided := plan.RebuildsAll() && len(plan.Decisions) < len(plan.Topics)
	if undecided || len(continuing) == 0 || plan.Kind == cutover.Undo { // an undo mirrors those records
		return nil, nil
	}

	directions := []route.ID{mirror.RouteID()}
	// A failback hands the gaps to the opposite direction, and --rebuild also selects the topics of an earlier failback.
	if plan.State != planstate.Planned || plan.Rebuild {
		list, err := selectedRoutes(ctx, mirror.ForRoute(mirror.Route))
		if err != nil {
			return nil, err
		}
		if len(list.Routes) == 1 && !list.Routes[0].HasOpposite { // a round trip has removed the direction of the plan
			directions = nil
		}
		addUnlistedDirections(&list) // a direction is not listed if its source lacks all its topics
		directions = append(directions, directionsOf(&list)...)
		directions = slices.Compact(slices.SortedFunc(slices.Values(directions), route.ID.Compare))
	}

	tails := map[route.Partition]route.Offset{}
	for _, p := range plan.Partitions {
		if p.Missing != p.InGaps { // otherwise a gap at these offsets belongs to an earlier topic with this name
			tails[route.Partition{Topic: p.Topic, Partition: p.Partition}] = p.SourceOffset
		}
	}

	return readGaps(ctx, mirror, directions, func(g *gaps.Gap) bool {
		// The tail of this cutover is included although it is accepted, so that a repeated command writes the same file.
		start, known := tails[route.Partition{Topic: g.ClusterTopic, Partition: g.Partition}]
		tail := g.Kind == offsets.GapStranded && known && g.To > start
		// The tail of a topic that no longer exists is never read.
		lost := g.To < 0 && slices.ContainsFunc(plan.Warnings, func(f finding.Finding) bool {
			return f.Code == status.TopicMissing && slices.Contains(f.Subjects, g.ClusterTopic)
		})
		ofPlan := g.Cluster == plan.Source && slices.Contains(continuing, g.ClusterTopic)
		return ofPlan && (g.Accepted.IsZero() || tail) && !lost
	})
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

// start sends the request. The server returns the same plan if it has already received the request.
func (c *cutoverCommand) start(ctx context.Context, mirror *client.Client, dryRun bool) (cutover.Plan, error) {
	request := c.request
	request.DryRun = dryRun
	plan, err := retryUnavailable(ctx, c, func() (cutover.Plan, error) { return mirror.StartCutover(ctx, request) })
	if err == nil {
		c.clusters = summary.Context{Source: plan.Source, Target: plan.Target}
	}
	return plan, err
}

// retryUnavailable repeats a request during a leader change or a restart of ZooKeeper, but not beyond --timeout. It prints
// the reason for the wait.
func retryUnavailable[T any](ctx context.Context, c *cutoverCommand, send func() (T, error)) (T, error) {
	progress := newWaitLine(c.stderr, time.Now())
	deadline := time.Now().Add(min(c.timeout, leaderChangeTimeout))
	var outageBegan time.Time
	for {
		response, err := send()
		now := time.Now()
		if !lacksZooKeeper(err) {
			outageBegan = now
		}
		outageBegan = cmp.Or(outageBegan, now)

		exhausted := now.After(deadline) || now.Sub(outageBegan) >= zooKeeperRestartTimeout
		if !hasStatus(err, http.StatusServiceUnavailable) || exhausted || !backoff.Sleep(ctx, retryPause) {
			return response, err
		}
		progress.report("retrying: "+err.Error(), time.Now())
	}
}

// lacksZooKeeper reports whether a request has failed because ZooKeeper is unreachable.
func lacksZooKeeper(err error) bool {
	rejected, ok := errors.AsType[*client.Error](err)
	return ok && rejected.Status == http.StatusServiceUnavailable && rejected.Code == api.CodeStateUnavailable
}

// follow prints the progress of a plan until it has finished or is overdue, and returns its report.
func (c *cutoverCommand) follow(ctx context.Context, mirror *client.Client, started *cutover.Plan) (cutover.Plan, error) {
	progress := planProgress{waitLine: newWaitLine(c.stderr, time.Now()), details: c.details}
	defer progress.clear()
	progress.update(started, time.Now())

	deadline := started.Deadline
	for responded := time.Now(); backoff.Sleep(ctx, cutoverPoll); {
		overdue := !deadline.IsZero() && time.Since(deadline) > deadlineGracePeriod
		plan, err := readProgress(ctx, mirror, started.ID, overdue)
		if client.IsNotFound(err) { // a reverse direction is removed after it has returned its topics and copied its plans
			plan, err = readProgress(ctx, mirror.ForRoute(mirror.Route), started.ID, overdue)
		}
		if err == nil {
			responded = time.Now()
			deadline = plan.Deadline // a repeated command can change it
			progress.update(&plan, responded)
			if plan.State.Finished() || overdue {
				return plan, nil
			}
			continue
		}

		// A process that is killed can break the connection at any point, so every error without a response is retried.
		rejected, ok := errors.AsType[*client.Error](err)
		permanent := ok && rejected.Status < http.StatusInternalServerError && !client.Retriable(err)
		if permanent || overdue && lacksZooKeeper(err) || time.Since(responded) > leaderChangeTimeout {
			return plan, fmt.Errorf("failed to read the progress of %s %s, which may still be running; see `causeway cutovers list`: %w", started.Kind, started.ID, err)
		}
		if ctx.Err() == nil {
			progress.report("retrying: "+err.Error(), time.Now())
		}
	}

	progress.clear()
	cancel := cmdline.Scope{Route: c.route}.Line("cutovers cancel " + started.ID)
	fmt.Fprintf(c.stderr, "The %s continues on the server. Follow it with `%s`, or stop it with `%s`.\n",
		started.Kind, mirror.Complete("causeway cutovers list"), mirror.Complete(cancel))
	return cutover.Plan{}, ctx.Err()
}

// readProgress returns a running plan from the list of plans, which is small, and a finished or overdue plan with
// all details.
func readProgress(ctx context.Context, mirror *client.Client, id string, overdue bool) (cutover.Plan, error) {
	plans, err := mirror.Cutovers(ctx)
	if err != nil {
		return cutover.Plan{}, err
	}
	for i := range plans {
		if plans[i].ID == id && !plans[i].State.Finished() && !overdue {
			return plans[i], nil
		}
	}
	return mirror.Cutover(ctx, id)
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

func newCutovers(stdout, stderr io.Writer) *cobra.Command {
	list := routeQuery[cutover.Plan]{
		use:   "list",
		short: "List the recent cutovers",
		get: func(ctx context.Context, c *client.Client, _ []string) ([]cutover.Plan, error) {
			return c.Cutovers(ctx)
		},
		table: func(t *table, plans []routed[cutover.Plan]) {
			t.row("ROUTE", "ID", "KIND", t.colorize("STATE"), "STARTED", "TOPICS")
			for i := range plans {
				p := &plans[i].item
				t.row(plans[i].route, p.ID, string(p.Kind), t.colorize(string(p.State)), human.Time(p.Started),
					human.FirstNames(p.Topics))
			}
		},
	}

	var details bool
	describe := routeQuery[cutoverReport]{
		use:   "describe ID",
		short: "Show the progress or the report of a cutover",
		flags: func(set *pflag.FlagSet) { detailsFlag(set, &details) },
		get: func(ctx context.Context, c *client.Client, args []string) ([]cutoverReport, error) {
			plan, err := c.Cutover(ctx, args[0])
			return []cutoverReport{{Plan: plan, details: details, complete: c.Complete}}, err
		},
		object: func(t *table, report *cutoverReport) { report.rows(t) },
	}

	cancel := mutation{
		use:      "cancel ID",
		short:    "Cancel a cutover that has changed nothing yet",
		takesYes: true,
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			plan, err := c.CancelCutover(ctx, args[0])
			return fmt.Sprintf("%s: %s", plan.ID, plan.State), err
		},
	}

	return group("cutovers", "Show, cancel, undo or retire cutovers", list.command(), describe.command(),
		cancel.command(), newCutover(cutover.Undo, stdout, stderr), newCutover(cutover.Retire, stdout, stderr))
}
