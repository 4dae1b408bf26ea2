package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

const recentEvents = "5"

// problemStates lists the partition states that mean mirroring has a problem, most severe first. A pause by an operator
// is not a problem.
var problemStates = []status.State{status.StateHalted, status.StateDegraded, status.StateUnassigned, status.StateSuspended}

// statusView is the output of `status`: the API's status response and the most recent events.
type statusView struct {
	api.Status

	RecentEvents []events.Counted `json:"recent_events"`

	problems []status.Partition // one example partition for each problem state; shown only in table output
}

func newStatus(stdout io.Writer) *cobra.Command {
	cmd := query[statusReport]{
		use: "status", short: "Show the state, lag and recent events of a route, or a summary of all routes (exits with 1 if one of several is not healthy)",
		get: getStatusReport, table: func(t *table, report statusReport) { report.rows(t) }, verdict: statusReport.verdict,
	}.command(stdout)
	cmd.Flag("route").Usage = "`NAME` of the route to show (default: all routes)"
	cmd.SuggestFor = []string{"stats"}
	return cmd
}

func getStatus(ctx context.Context, c *client.Client, _ []string) (view statusView, err error) {
	if err = c.Get(ctx, "/api/v1/status", nil, &view.Status); err != nil {
		return view, err
	}
	if view.problems, err = sampleProblems(ctx, c, view.Route.Partitions); err != nil {
		return view, err
	}
	var newest api.List[events.Counted]
	err = c.Get(ctx, "/api/v1/events", url.Values{"sort": {"-id"}, "limit": {recentEvents}}, &newest)
	view.RecentEvents = newest.Items
	return view, err
}

// sampleProblems returns one example partition for each problem state, such as halted or degraded. It reads only one
// page of partitions per state, so that the status command stays fast for a large route.
func sampleProblems(ctx context.Context, c *client.Client, counts map[status.State]int) ([]status.Partition, error) {
	var samples []status.Partition
	for _, state := range problemStates {
		if counts[state] == 0 {
			continue
		}
		var page api.List[status.Partition]
		if err := c.Get(ctx, "/api/v1/partitions", filterQuery(string(state)), &page); err != nil {
			return nil, err
		}
		for i := range page.Items {
			p := &page.Items[i]
			p.Reason = cmp.Or(p.Reason, p.LastError)
			if p.State == state && p.Reason != "" { // check the state, because the API's text filter also matches topic names
				samples = append(samples, *p)
				break
			}
		}
	}
	return samples, nil
}

func statusRows(t *table, view statusView) {
	r := view.Route
	t.row("route", routeText(r.Name))
	healthRows(t, &r, view.problems)
	t.row("workers", human.Count(view.Workers))
	t.row("uptime", seconds(view.UptimeSeconds))
	t.row("version", view.Role+" "+view.Version)
	for i := range view.RecentEvents {
		e := &view.RecentEvents[i]
		t.row("event", e.Time.Format(time.RFC3339)+" "+string(e.Severity)+" "+string(e.Type)+" "+eventSubject(e)+" "+eventText(e))
	}
}

// healthRows adds the rows for the state and the totals of a route. problems holds example partitions, and may be empty.
func healthRows(t *table, r *status.Route, problems []status.Partition) {
	t.row("state", t.colorize(withProblems(strings.TrimSuffix(string(r.State)+": "+r.Reason, ": "), problems)))
	t.row("partitions", t.colorize(states(r.Partitions)))
	if r.Delivery == route.AtLeastOnce {
		t.row("delivery", "at-least-once: records can be stored twice after a failure")
	}
	for _, warning := range r.Warnings {
		t.row("warning", warning)
	}
	offsetRows(t, r)
	t.row("lag", lagText(r.LagRecords, 0))
	t.row("recovery point", recoveryPointText(r.RecoveryPointSeconds))
	if r.Throttled != "" {
		t.row("quota", r.Throttled)
	}
	if r.HeldBackRecords > 0 {
		t.row("held back", human.Plural(r.HeldBackRecords, "record")+" blocked by open transactions on the source")
	}
	if r.SpilledBytes > 0 {
		t.row("spilled", formatBytes(r.SpilledBytes)+" on disk, waiting for the target")
	}
	t.row("throughput", rate(r.RecordsPerSecond)+", "+human.Throughput(r.BytesPerSecond))
}

// offsetRows adds the rows of a route that preserves offsets.
func offsetRows(t *table, r *status.Route) {
	if p := r.Padding; p != nil {
		text := fmt.Sprintf("%s of %s offsets", human.Count(p.Offsets-p.RemainingOffsets), human.Count(p.Offsets))
		if p.SecondsRemaining >= 0 {
			text += ", about " + seconds(p.SecondsRemaining) + " left"
		}
		t.row("padding", text)
	}
	var counts []string
	for _, alignment := range []string{"identical", "different", "unknown"} {
		if n := r.Offsets[alignment]; n > 0 {
			counts = append(counts, alignment+" in "+human.Plural(n, "partition"))
		}
	}
	if len(counts) == 0 {
		return
	}
	if len(counts) > 1 || r.Offsets["identical"] == 0 {
		counts[len(counts)-1] += "; `causeway partitions list` shows the reasons"
	}
	t.row("offsets", strings.Join(counts, ", "))
}

// withProblems appends the reason for each partition's problem to the line that shows the route's state. It skips
// reasons that the line already contains.
func withProblems(line string, problems []status.Partition) string {
	for i := range problems {
		if p := &problems[i]; !strings.Contains(line, p.Reason) {
			line += fmt.Sprintf("; %s-%d is %s: %s", p.Topic, p.Partition, p.State, p.Reason)
		}
	}
	return line
}

// lagText formats a lag in records, and its age if it has one. -1 means unknown.
func lagText(records int64, age float64) string {
	switch {
	case records < 0:
		return "unknown"
	case age > 0:
		return human.Plural(records, "record") + ", " + seconds(age)
	}
	return human.Plural(records, "record")
}

// recoveryPointText formats a recovery point in seconds. -1 means unknown.
func recoveryPointText(s float64) string {
	switch {
	case s < 0:
		return "unknown"
	case s == 0:
		return "0s"
	case s < 0.1: // rounding to 0 would mean that no record is missing
		return "<0.1s"
	}
	return seconds(s)
}

// routeText formats a route as "source -> target", followed by its name in metrics and logs.
func routeText(name string) string {
	parts := strings.Split(name, "@") // @source@target@id
	if len(parts) != 4 {
		return name
	}
	return fmt.Sprintf("%s -> %s (%s)", parts[1], parts[2], name)
}

// statusReport is the output of `status`, for one route or for all routes.
type statusReport interface {
	rows(t *table)
	// verdict returns the error with which the command exits after it has printed the report.
	verdict() error
}

// getStatusReport returns the status of the selected route or the only route, and otherwise that of all routes.
func getStatusReport(ctx context.Context, c *client.Client, args []string) (statusReport, error) {
	one, err := getStatus(ctx, c, args)
	if !routeRequired(err) {
		return one, err
	}
	var all routesView
	err = c.Get(ctx, routesPath, nil, &all.RouteList)
	return all, err
}

func (v statusView) rows(t *table) { statusRows(t, v) }

// The status of one route exits with 0, so that scripts can use it to check that the process responds.
func (statusView) verdict() error { return nil }

// routesView is the status of all routes.
type routesView struct{ api.RouteList }

func (v routesView) rows(t *table) {
	routeRows(t, v.Routes)
	if v.verdict() == nil {
		t.row(fmt.Sprintf("all %d routes are healthy", len(v.Routes)))
	}
}

func (v routesView) verdict() error {
	var unhealthy []string
	for i := range v.Routes {
		if !v.Routes[i].Status.Route.Healthy {
			unhealthy = append(unhealthy, v.Routes[i].Name)
		}
	}
	switch {
	case v.Problem != "":
		return fmt.Errorf("the list of routes may be incomplete: %s", v.Problem)
	case len(v.Routes) == 0:
		return errNoRoutes
	case len(unhealthy) > 0:
		return fmt.Errorf("%d of %d routes are not healthy: %s; `causeway status --route NAME` shows the details",
			len(unhealthy), len(v.Routes), strings.Join(unhealthy, ", "))
	}
	return nil
}
