package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// cutoverPoll is the interval at which the progress of a cutover is read.
	cutoverPoll = 100 * time.Millisecond
	// leaderChangeTimeout is how long a cutover command retries while no leader responds.
	leaderChangeTimeout = 2 * time.Minute
	// defaultCutoverTimeout is the default of --timeout.
	defaultCutoverTimeout = 5 * time.Minute
)

// cutoverCommand is promote, failover or failback. The plan and the progress go to stderr, and the report goes to
// stdout.
type cutoverCommand struct {
	request    failover.Request
	topics     []string
	timeout    time.Duration
	yes        bool
	reportFile string
	exportFile string
	out        output

	terminal       io.Reader // the standard input, or nil if it is not a terminal
	stdout, stderr io.Writer
}

func newPromote(stdout, stderr io.Writer) *cobra.Command {
	c := &cutoverCommand{request: failover.Request{Kind: failover.Promote}, stdout: stdout, stderr: stderr}
	cmd := c.command("Move topics to the target in a planned cutover (exits with 1 on timeout, with nothing changed)", `  causeway promote --topics 'orders,payments\..*' --dry-run
  causeway promote --topics orders --timeout 10m --report promote.json`)
	cmd.Flags().DurationVar(&c.timeout, "timeout", defaultCutoverTimeout, "how long to wait for the clients to stop and for the mirror to catch up")
	cmd.Flags().BoolVar(&c.request.Force, "force", false, "promote although a consumer group is still active on the source or is not synced")
	return cmd
}

func newFailover(stdout, stderr io.Writer) *cobra.Command {
	c := &cutoverCommand{request: failover.Request{Kind: failover.Failover}, stdout: stdout, stderr: stderr}
	cmd := c.command("Move topics to the target after the source is lost (--dry-run shows what would be lost now)", `  causeway failover --dry-run
  causeway failover --topics orders --report failover.json`)
	cmd.Flags().DurationVar(&c.timeout, "timeout", defaultCutoverTimeout, "how long to wait for the records in memory and on disk to reach the target")
	cmd.Flags().BoolVar(&c.request.Force, "force", false, "fail over although the source is reachable; records that are not mirrored yet stay on the source")
	return cmd
}

func newFailback(stdout, stderr io.Writer) *cobra.Command {
	c := &cutoverCommand{request: failover.Request{Kind: failover.Failback}, stdout: stdout, stderr: stderr}
	cmd := c.command("Mirror promoted topics back to the old source, starting at the cutover offsets", `  causeway failback --topics orders --dry-run
  causeway failback --topics orders --export-stranded stranded.jsonl`)
	cmd.Flags().DurationVar(&c.timeout, "timeout", defaultCutoverTimeout, "how long to wait for the producers on the old source to stop")
	cmd.Flags().BoolVar(&c.request.Force, "force", false, "fail back although producers still write to the old source, or a cluster has lost records")
	cmd.Flags().StringVar(&c.exportFile, "export-stranded", "", "write the records that only the old source has to `FILE`, as JSON lines")
	cmd.Flags().StringVar(&c.request.ReverseRoute, "reverse-route", "", "`NAME` of the reverse route (default: an existing reverse route, or TARGET-SOURCE)")
	return cmd
}

// command returns the command with the flags that all kinds of cutovers have.
func (c *cutoverCommand) command(short, example string) *cobra.Command {
	cmd := &cobra.Command{Use: string(c.request.Kind), Short: short, Example: example, Args: argsFromUsage}
	withClient(cmd, func(ctx context.Context, mirror *client.Client, _ []string) error {
		if isTerminal(os.Stdin) {
			c.terminal = os.Stdin
		}
		if err := c.parse(); err != nil {
			return err
		}
		return c.run(ctx, mirror)
	})
	c.out.flag(cmd)
	set := cmd.Flags()
	set.StringArrayVar(&c.topics, "topics", nil, "source topics, as `REGEX,...` (RE2; must match the whole name; default: the whole route)")
	set.BoolVar(&c.request.DryRun, "dry-run", false, "print the plan and change nothing")
	set.BoolVarP(&c.yes, "yes", "y", false, "do not ask for confirmation on a terminal")
	set.StringVar(&c.reportFile, "report", "", "also save the report to `FILE`, as JSON")
	return cmd
}

// parse completes the request. It checks the output files now, because a cutover cannot be undone afterwards.
func (c *cutoverCommand) parse() error {
	errs := []error{checkPatterns(c.topics), checkWritable("--report", c.reportFile), checkWritable("--export-stranded", c.exportFile)}
	c.request.Topics, c.request.TimeoutSeconds = splitAll(c.topics), c.timeout.Seconds()
	if c.timeout <= 0 {
		errs = append(errs, config.InvalidValue("--timeout", c.timeout.String(), "must be more than 0s"))
	}
	if c.reportFile != "" && c.reportFile == c.exportFile {
		errs = append(errs, config.InvalidValue("--report", c.reportFile, "must differ from --export-stranded"))
	}
	return errors.Join(errs...)
}

// checkPatterns rejects an empty pattern in --topics, because an unset shell variable must not select the whole route.
func checkPatterns(flags []string) error {
	if slices.Contains(splitAll(flags), "") {
		return config.InvalidValue("--topics", strings.Join(flags, ","), "has an empty pattern; omit the flag to select the whole route")
	}
	return nil
}

func (c *cutoverCommand) run(ctx context.Context, mirror *client.Client) error {
	if c.request.DryRun {
		return c.dryRun(ctx, mirror)
	}
	mirror = withRouteName(ctx, mirror)
	shown, err := c.confirm(ctx, mirror)
	if err != nil {
		return err
	}
	plan, err := c.start(ctx, mirror, c.request)
	if err != nil {
		return err
	}
	if !plan.State.Finished() {
		if !shown {
			c.showPlan(&plan)
		}
		if plan, err = c.follow(ctx, mirror, &plan); err != nil {
			return err
		}
	}
	err = c.report(ctx, mirror, &cutoverReport{Plan: plan})
	if plan.State != failover.Done {
		return errors.Join(fmt.Errorf("%s: %s", plan.Kind, plan.Reason), err)
	}
	return err
}

// withRouteName returns a client that adds the route's name to every request, also if --route was omitted because there
// is only one route. A failback adds a second route, after which the server rejects requests without a name. If the
// routes cannot be listed, the client is returned unchanged, and its next request reports the error.
func withRouteName(ctx context.Context, mirror *client.Client) *client.Client {
	if mirror.Route != "" {
		return mirror
	}
	if list, err := selectedRoutes(ctx, mirror); err == nil && list.Problem == "" && len(list.Routes) == 1 {
		return mirror.ForRoute(list.Routes[0].Name)
	}
	return mirror
}

// dryRun prints the plan, and returns an error if the cutover would be refused. The dry run of a failover is the readiness
// view, so it covers all routes.
func (c *cutoverCommand) dryRun(ctx context.Context, mirror *client.Client) error {
	if c.request.Kind == failover.Failover && mirror.Route == "" && c.reportFile == "" {
		if list, err := selectedRoutes(ctx, mirror); err == nil && len(list.Routes) > 1 {
			return c.dryRunOfAll(ctx, mirror, &list)
		}
	}
	r, err := c.forecast(ctx, mirror)
	if err != nil {
		return err
	}
	return errors.Join(r.refusal(), c.report(ctx, mirror, &r))
}

// dryRunOfAll omits the routes that have ended, and those that have none of the selected topics.
func (c *cutoverCommand) dryRunOfAll(ctx context.Context, all *client.Client, list *api.RouteList) error {
	list.Routes = slices.DeleteFunc(list.Routes, func(r api.RouteInfo) bool { return r.Status.Route.Failover == "" })
	if len(list.Routes) == 0 {
		return errors.New("all routes have ended, so there is nothing to fail over")
	}
	found, err := readEach(all, list, func(one *client.Client) ([]cutoverReport, error) {
		r, err := c.forecast(ctx, one)
		if invalid, ok := errors.AsType[*client.Error](err); ok && invalid.Status == http.StatusUnprocessableEntity {
			return nil, nil // the patterns select the topics of another route
		}
		return []cutoverReport{r}, err
	})
	if err == nil && found.err == nil && len(found.items) == 0 {
		err = config.InvalidValue("--topics", strings.Join(c.topics, ","), "no route has a topic for each pattern")
	}
	if err != nil {
		return err
	}
	found.objects, found.several = true, true
	errs := []error{found.finish(c.stderr), c.out.print(c.stdout, found, func(t *table) {
		found.rows(t, sections(func(t *table, r *cutoverReport) { r.rows(t) }))
	})}
	for i := range found.items {
		if err := found.items[i].item.refusal(); err != nil {
			errs = append(errs, fmt.Errorf("route %s: %w", found.items[i].route, err))
		}
	}
	return errors.Join(errs...)
}

// forecast returns the result of a dry run.
func (c *cutoverCommand) forecast(ctx context.Context, mirror *client.Client) (r cutoverReport, err error) {
	if r.Plan, err = c.start(ctx, mirror, c.request); err == nil && r.Kind == failover.Failover && r.State == failover.Planned {
		r.Readiness = new(failover.Readiness)
		*r.Readiness, err = mirror.Readiness(ctx, c.request.Topics)
	}
	return r, err
}

// confirm shows the plan on a terminal and waits for the confirmation. It reports whether it has shown the plan.
func (c *cutoverCommand) confirm(ctx context.Context, mirror *client.Client) (shown bool, err error) {
	if c.yes || c.terminal == nil {
		return false, nil
	}
	request := c.request
	request.DryRun = true
	plan, err := c.start(ctx, mirror, request)
	if err != nil || plan.State != failover.Planned {
		return false, err
	}
	if len(plan.Blockers) > 0 {
		return false, findingErrors(plan.Blockers)
	}
	c.showPlan(&plan)
	return true, ask(ctx, c.terminal, c.stderr, fmt.Sprintf("Start the %s of %s?", plan.Kind, human.Plural(plan.Totals.Topics, "topic")))
}

// ask prints a question, and returns an error unless the user types y or yes.
func ask(ctx context.Context, terminal io.Reader, stderr io.Writer, question string) error {
	fmt.Fprint(stderr, question, " [y/N] ")
	typed := make(chan string, 1)
	go func() { // a read from a terminal cannot be interrupted, so this goroutine may last until the process exits
		line, _ := bufio.NewReader(terminal).ReadString('\n')
		typed <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case text := <-typed:
		if text != "y" && text != "yes" {
			return errors.New("the command was not confirmed; nothing was changed")
		}
		return nil
	}
}

func (c *cutoverCommand) showPlan(plan *failover.Plan) {
	t := newTable(c.stderr)
	planSummary(t, plan)
	planSteps(t, plan)
	findingRows(t, "warning", plan.Warnings)
	t.row("")
	_ = t.flush() // a failed write to stderr cannot be reported
}

// start sends the request, and repeats it during a leader change. The server returns the same plan if it has already
// received the request. The reason for the wait is printed, because no leader is elected while the state is unavailable.
func (c *cutoverCommand) start(ctx context.Context, mirror *client.Client, request failover.Request) (failover.Plan, error) {
	progress := stepProgress{w: c.stderr}
	for deadline := time.Now().Add(leaderChangeTimeout); ; {
		plan, err := mirror.StartCutover(ctx, request)
		rejected, ok := errors.AsType[*client.Error](err)
		if !ok || rejected.Status != http.StatusServiceUnavailable || time.Now().After(deadline) || !backoff.Sleep(ctx, retryPause) {
			return plan, err
		}
		progress.note("retrying: "+err.Error(), time.Now())
	}
}

// follow prints the progress of a plan until it has finished, and returns its report.
func (c *cutoverCommand) follow(ctx context.Context, mirror *client.Client, started *failover.Plan) (failover.Plan, error) {
	progress := stepProgress{w: c.stderr}
	progress.show(started, time.Now())
	for responded := time.Now(); backoff.Sleep(ctx, cutoverPoll); {
		plan, err := readProgress(ctx, mirror, started.ID)
		if err == nil {
			responded = time.Now()
			if progress.show(&plan, responded); plan.State.Finished() {
				return plan, nil
			}
			continue
		}
		// A process that is killed can break the connection at any point, so every error without a response is retried.
		rejected, ok := errors.AsType[*client.Error](err)
		permanent := ok && rejected.Status < http.StatusInternalServerError && !client.Retriable(err)
		if permanent || time.Since(responded) > leaderChangeTimeout {
			return plan, fmt.Errorf("failed to read the progress of %s %s, which may still be running; run the command again to follow it: %w", started.Kind, started.ID, err)
		}
		if ctx.Err() == nil {
			progress.note("retrying: "+err.Error(), time.Now())
		}
	}
	fmt.Fprintf(c.stderr, "The %s continues on the server. Run the command again to follow it, or stop it with: causeway cutovers cancel %s\n", started.Kind, started.ID)
	return failover.Plan{}, ctx.Err()
}

// readProgress returns a running plan from the list of plans, which is small, and a finished plan with all details.
func readProgress(ctx context.Context, mirror *client.Client, id string) (failover.Plan, error) {
	plans, err := mirror.Cutovers(ctx)
	if err != nil {
		return failover.Plan{}, err
	}
	for i := range plans {
		if plans[i].ID == id && !plans[i].State.Finished() {
			return plans[i], nil
		}
	}
	return mirror.Cutover(ctx, id)
}

// report prints the report and writes the requested files.
func (c *cutoverCommand) report(ctx context.Context, mirror *client.Client, r *cutoverReport) error {
	errs := []error{c.out.print(c.stdout, r, r.rows)}
	if c.reportFile != "" {
		text, err := json.MarshalIndent(r, "", "  ")
		if err == nil {
			err = program.ReplaceFile(c.reportFile, append(text, '\n'))
		}
		errs = append(errs, writeError("--report", c.reportFile, err))
	}
	// A refused failback has not measured the stranded tail. An empty file would claim that there is none.
	if c.exportFile != "" && (r.State == failover.Done || r.State == failover.Planned && len(r.Blockers) == 0) {
		errs = append(errs, exportStranded(ctx, mirror, r.Partitions, c.exportFile, c.stderr))
	}
	return errors.Join(errs...)
}

// findingErrors returns one error for each finding.
func findingErrors(findings []failover.Finding) error {
	var errs []error
	for _, f := range findings {
		errs = append(errs, fmt.Errorf("%s (%s)", f, f.Code))
	}
	return errors.Join(errs...)
}

func newCutovers(stdout, stderr io.Writer) *cobra.Command {
	list := routeQuery[failover.Plan]{
		use: "list", short: "List the recent promotions, failovers and failbacks",
		get: func(ctx context.Context, c *client.Client, _ []string) ([]failover.Plan, error) {
			return c.Cutovers(ctx)
		},
		table: func(t *table, plans []routed[failover.Plan]) {
			t.row("ROUTE", "ID", "KIND", t.colorize("STATE"), "STARTED", "TOPICS")
			for i := range plans {
				p := &plans[i].item
				t.row(plans[i].route, p.ID, string(p.Kind), t.colorize(string(p.State)), p.Started.Local().Format(time.DateTime), firstNames(p.Topics))
			}
		},
	}
	describe := routeQuery[failover.Plan]{
		use: "describe ID", short: "Show the progress or the report of a cutover",
		get: func(ctx context.Context, c *client.Client, args []string) ([]failover.Plan, error) {
			plan, err := c.Cutover(ctx, args[0])
			return []failover.Plan{plan}, err
		},
		object: func(t *table, plan *failover.Plan) { (&cutoverReport{Plan: *plan}).rows(t) },
	}
	cancel := mutation{
		use: "cancel ID", short: "Cancel a cutover that has changed nothing yet",
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			plan, err := c.CancelCutover(ctx, args[0])
			return fmt.Sprintf("%s: %s", plan.ID, plan.State), err
		},
	}
	return group("cutovers", "Show, cancel or retire promotions, failovers and failbacks",
		list.command(stdout), describe.command(stdout), cancel.command(stdout), newRetire(stdout, stderr))
}

func newRetire(stdout, stderr io.Writer) *cobra.Command {
	var topics []string
	var yes, dryRun bool
	var out output
	cmd := &cobra.Command{
		Use: "retire", Short: "Declare the move of promoted topics final, so that they no longer make the route unhealthy", Args: argsFromUsage,
		Example: "  causeway cutovers retire --dry-run\n  causeway cutovers retire --topics orders --yes",
	}
	withClient(cmd, func(ctx context.Context, c *client.Client, _ []string) error {
		if err := checkPatterns(topics); err != nil {
			return err
		}
		request := failover.RetireRequest{Topics: splitAll(topics), DryRun: dryRun || !yes}
		result, err := c.Retire(ctx, request)
		if err == nil && !dryRun && !yes {
			if err = confirmRetirement(ctx, &result, stderr); err == nil {
				request.DryRun = false
				result, err = c.Retire(ctx, request)
			}
		}
		if err != nil {
			return err
		}
		return out.print(stdout, result, func(t *table) { retirementRows(t, &result, request.DryRun) })
	})
	out.flag(cmd)
	cmd.Flags().StringArrayVar(&topics, "topics", nil, "source topics, as `REGEX,...` (RE2; must match the whole name; default: all promoted topics)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print what is stranded and change nothing")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation; required without a terminal")
	return cmd
}

func confirmRetirement(ctx context.Context, forecast *failover.Retirement, stderr io.Writer) error {
	t := newTable(stderr)
	retirementRows(t, forecast, true)
	_ = t.flush() // a failed write to stderr cannot be reported
	if !isTerminal(os.Stdin) {
		return errors.New("the standard input is not a terminal, so add --yes to retire the topics; nothing was changed")
	}
	return ask(ctx, os.Stdin, stderr, "Retire "+human.Plural(len(forecast.Topics), "topic")+"?")
}

// exportStranded writes the stranded tails of the partitions to a file, with one JSON object for each record. The file
// appears only after all pages have been read.
func exportStranded(ctx context.Context, mirror *client.Client, partitions []failover.Partition, path string, messages io.Writer) error {
	file, err := createBeside(path)
	if err != nil {
		return writeError("--export-stranded", path, err)
	}
	defer func() { _ = os.Remove(file.Name()) }() // fails after the rename
	buffer := bufio.NewWriter(file)
	records, deleted, err := copyStranded(ctx, mirror, partitions, json.NewEncoder(buffer))
	if err = errors.Join(err, buffer.Flush(), file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("failed to export the stranded records to %s; run the command again: %w", path, err)
	}
	var incomplete error
	if deleted > 0 {
		incomplete = fmt.Errorf("the export is incomplete: the old source has already deleted %s of the stranded tail", human.Plural(deleted, "offset"))
		if _, err = os.Stat(path); err == nil { // an earlier export may have the only copy of the deleted records
			return fmt.Errorf("%w; the existing file %s was kept, so choose another file name", incomplete, path)
		}
	}
	if err = os.Rename(file.Name(), path); err != nil {
		return writeError("--export-stranded", path, err)
	}
	fmt.Fprintf(messages, "%s: %s written\n", path, human.Plural(records, "stranded record"))
	return incomplete
}

// copyStranded returns the number of written records, and the number of offsets that the source no longer has.
func copyStranded(ctx context.Context, mirror *client.Client, partitions []failover.Partition, to *json.Encoder) (records, deleted int64, err error) {
	write := func(page failover.StrandedPage) error {
		records, deleted = records+int64(len(page.Records)), deleted+page.Deleted
		for i := range page.Records {
			if err := to.Encode(&page.Records[i]); err != nil {
				return err
			}
		}
		return nil
	}
	for _, p := range partitions {
		if p.Missing == 0 { // a partition with an unknown number is read too
			continue
		}
		if err = mirror.Stranded(ctx, route.Partition{Topic: p.Topic, Partition: p.Partition}, write); err != nil {
			return records, deleted, fmt.Errorf("partition %s-%d: %w", p.Topic, p.Partition, err)
		}
	}
	return records, deleted, nil
}

// createBeside creates a temporary file that only the user can read, in the directory of path.
func createBeside(path string) (*os.File, error) {
	return os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
}

// checkWritable returns an error if a flag names a file that cannot be created or replaced.
func checkWritable(flag, path string) error {
	if path == "" {
		return nil
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return config.InvalidValue(flag, path, "is not a regular file")
	}
	file, err := createBeside(path)
	if err == nil {
		err = errors.Join(file.Close(), os.Remove(file.Name()))
	}
	return writeError(flag, path, err)
}

// writeError describes a failure to write the file that a flag names. It returns nil if err is nil.
func writeError(flag, path string, err error) error {
	if err == nil {
		return nil
	}
	return config.InvalidValue(flag, path, "cannot be written: "+causeOf(err).Error())
}
