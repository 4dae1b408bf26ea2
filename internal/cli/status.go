package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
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

const recentEvents = 5

// exitUnanswered is the exit code of `status` if it has no verdict. A script can then distinguish an unhealthy route from
// a wrong address.
const exitUnanswered = 2

// errUnhealthy means that `status` has printed a verdict that is not good.
var errUnhealthy = errors.New("not healthy")

// statusView is the output of `status`: the selected routes with their verdicts, and their most recent events.
type statusView struct {
	api.RouteList

	RecentEvents []routed[events.Counted] `json:"recent_events"`
}

func newStatus() *cobra.Command {
	cmd := query[*statusView]{
		use:     "status",
		short:   "Show the health and the failover readiness of all routes",
		get:     getStatus,
		table:   statusRows,
		verdict: (*statusView).verdict,
	}.command()
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		if err != nil && !errors.Is(err, errUnhealthy) {
			return &exitError{exitUnanswered, err}
		}
		return err
	}
	cmd.SuggestFor = []string{"stats"}
	return coversAllRoutes(cmd)
}

func getStatus(ctx context.Context, c *client.Client, _ []string) (*statusView, error) {
	list, err := selectedRoutes(ctx, c)
	if err != nil {
		return nil, err
	}
	// The events are optional. A route that cannot list them has the reason in its status.
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	newest, _ := readEach(c, &list, func(c *client.Client) ([]events.Counted, error) {
		var page api.List[events.Counted]
		err := c.Get(ctx, eventsPath, url.Values{"sort": {"-id"}, "limit": {strconv.Itoa(recentEvents)}}, &page)
		return page.Items, err
	})
	sortEvents(newest.items)
	return &statusView{list, newest.items[max(0, len(newest.items)-recentEvents):]}, nil
}

// verdict returns nil if the API reports that all routes are healthy. The verdict on a part of a route is not enough.
func (v *statusView) verdict() error {
	var names []string
	for i := range v.Routes {
		if r := &v.Routes[i].Status.Route; !r.Healthy {
			names = append(names, v.Title(i))
		} else if r.Partial {
			names = append(names, v.Title(i)+" (the view is partial)")
		}
	}
	switch {
	case len(names) > 0:
		return errors.Join(fmt.Errorf("%w: %s", errUnhealthy, strings.Join(names, ", ")), incomplete(&v.RouteList))
	case v.Healthy:
		return nil
	}
	return fmt.Errorf("%w: %w", errUnhealthy, cmp.Or(incomplete(&v.RouteList), errNoRoutes))
}

// statusRows shows the unhealthy routes first, so that the first line of the output names a problem if there is one.
func statusRows(out *table, view *statusView) {
	for _, healthy := range []bool{false, true} {
		for i := range view.Routes {
			if view.Routes[i].Status.Route.Healthy == healthy {
				verdictRows(out, &view.Routes[i])
				out.row("")
			}
		}
	}

	if len(view.Routes) > 0 {
		process := &view.Routes[0].Status
		out.row("process",
			fmt.Sprintf("%s %s, version %s, up for %s",
				process.Role, process.ID, process.Version, seconds(process.UptimeSeconds)))
	}

	for i := range view.RecentEvents {
		e := &view.RecentEvents[i].item
		out.row("event",
			e.Time.Format(time.RFC3339)+" "+string(e.Severity)+" "+string(e.Type)+" "+eventSubject(e)+" "+eventText(e))
	}
}

// verdictRows shows what has happened to a route, what to do about it, and the route's totals.
func verdictRows(out *table, info *api.RouteInfo) {
	routeStatus := &info.Status.Route
	color := red
	if routeStatus.Healthy {
		color = green
	}
	out.row("route " + info.NameWithClusters() + ": " + out.paint(color, headline(routeStatus)))
	if routeStatus.Remedy != "" {
		out.row("remedy", routeStatus.Remedy)
	}
	if routeStatus.Failover != "" {
		out.row("failover", readinessText(routeStatus, info.Target))
	}

	for i := range routeStatus.Conditions {
		c := &routeStatus.Conditions[i]
		text := string(c.Code) + ": " + c.String()
		if len(c.Subjects) > 1 { // the summary and the message are about the first subject
			text += "; also " + human.FirstNames(c.Subjects[1:])
		}
		out.row(string(c.Severity), text)
	}

	if routeStatus.Partial {
		out.row("note", "the view is partial: it covers only the partitions of process "+info.Status.ID)
	}
	out.row("partitions", out.colorize(states(routeStatus.Partitions)))
	if routeStatus.Delivery == route.AtLeastOnce {
		out.row("delivery", "at-least-once: records can be stored twice after a failure")
	}

	offsetRows(out, &routeStatus.Totals)
	if !routeStatus.Promoted {
		out.row("lag", lagText(routeStatus.LagRecords, 0))
		out.row("recovery point", recoveryPointText(routeStatus.RecoveryPointSeconds))
	}
	if routeStatus.HeldBackRecords > 0 {
		out.row("held back",
			human.Plural(routeStatus.HeldBackRecords, "record")+" blocked by open transactions on the source")
	}
	if routeStatus.SpilledBytes > 0 {
		out.row("spilled", human.Bytes(routeStatus.SpilledBytes)+" on disk, waiting for the target")
	}
	out.row("throughput", rate(routeStatus.RecordsPerSecond)+", "+human.Throughput(routeStatus.BytesPerSecond))
	out.row("workers", countText(int64(info.Status.Workers)))
}

// headline returns the verdict on a route in a few words.
func headline(r *status.Route) string {
	switch {
	case strings.HasPrefix(r.Summary, string(r.State)): // such as "paused by an operator"
		return r.Summary
	case strings.HasPrefix(r.Summary, string(status.StateHalted)):
		return string(r.State) + ": some partitions are " + r.Summary
	case r.Summary != "":
		return string(r.State) + ": " + r.Summary
	case r.Partial:
		return string(r.State) + " in this process"
	}
	return "healthy, " + string(r.State)
}

// readinessText returns the failover readiness with the codes of the conditions that limit it.
func readinessText(verdict *status.Route, target string) string {
	var limits []string
	for i := range verdict.Conditions {
		if c := &verdict.Conditions[i]; c.Failover != "" {
			limits = append(limits, string(c.Code))
		}
	}

	text := string(verdict.Failover)
	if len(limits) > 0 {
		text += " (" + strings.Join(slices.Compact(limits), ", ") + ")"
	}
	switch {
	case verdict.Failover == status.NotAssessed:
		text += ": this direction has only copy-only topics"
	case verdict.Unreachable == "":
	case verdict.FailoverPossible:
		text += "; " + route.CommandLine(verdict.Name, "failover --to "+target) + " would succeed now"
	default:
		text += "; " + route.CommandLine(verdict.Name, "failover --to "+target) +
			withDetail(" would fail now", joinCodes(verdict.FailoverBlockers))
	}
	return text
}

// offsetRows adds the rows of a route that preserves offsets.
func offsetRows(out *table, totals *status.Totals) {
	if p := totals.Padding; p != nil {
		text := fmt.Sprintf("%s of %s offsets", human.Count(p.Offsets-p.RemainingOffsets), human.Count(p.Offsets))
		if p.SecondsRemaining >= 0 {
			text += ", about " + seconds(p.SecondsRemaining) + " left"
		}
		out.row("padding", text)
	}

	var counts []string
	for _, alignment := range []string{"identical", "different", "unknown"} {
		if n := totals.Offsets[alignment]; n > 0 {
			counts = append(counts, alignment+" in "+human.Plural(n, "partition"))
		}
	}

	if len(counts) == 0 {
		return
	}
	if len(counts) > 1 || totals.Offsets["identical"] == 0 {
		counts[len(counts)-1] += "; `causeway partitions list` shows the reasons"
	}
	out.row("offsets", strings.Join(counts, ", "))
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
