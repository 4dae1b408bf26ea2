package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// exitUnanswered is the exit code of `status` if it has no verdict. A script can then distinguish an unhealthy route from
// a wrong address.
const exitUnanswered = 2

// errUnhealthy means that `status` has printed a verdict that is not good.
var errUnhealthy = errors.New("not healthy")

// statusView is the output of `status`: the selected routes with their verdicts.
type statusView struct {
	api.RouteList

	// Details has an entry for each route, except in a table without --details.
	Details []routeDetails `json:"details,omitempty"`
}

// routeDetails has the lists of one direction. A list that cannot be read is missing, and Problem says why.
type routeDetails struct {
	Topics     []api.Topic        `json:"topics,omitempty"`
	Partitions []status.Partition `json:"partitions,omitempty"`
	Groups     []groupsync.Group  `json:"groups,omitempty"`
	Problem    string             `json:"problem,omitempty"`
}

func newStatus() *cobra.Command {
	var details bool
	var cmd *cobra.Command
	cmd = query[*statusView]{
		use:   "status",
		short: "Show the health and the failover readiness of all routes",
		flags: func(set *pflag.FlagSet) { detailsFlag(set, &details) },
		get: func(ctx context.Context, c *client.Client, _ []string) (*statusView, error) {
			return getStatus(ctx, c, details || flagText(cmd, "output") != "table")
		},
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

func getStatus(ctx context.Context, c *client.Client, details bool) (*statusView, error) {
	list, err := selectedRoutes(ctx, c)
	if err != nil {
		return nil, err
	}

	view := &statusView{RouteList: list}
	for i := 0; details && i < len(list.Routes); i++ {
		view.Details = append(view.Details, getDetails(ctx, c.ForDirection(list.Routes[i].ID()), &list.Routes[i].Status.Route))
	}
	return view, nil
}

// getDetails does not fail, because a route that cannot list its partitions has the reason in its status.
func getDetails(ctx context.Context, c *client.Client, verdict *status.Route) (details routeDetails) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	var err error
	details.Topics, err = client.All[api.Topic](ctx, c, "/api/v1/topics", url.Values{})
	if err == nil {
		details.Partitions, err = partitionsOf(ctx, c, "")
	}
	if err == nil && verdict.Groups != nil && verdict.Groups.Count > 0 {
		details.Groups, err = client.All[groupsync.Group](ctx, c, "/api/v1/groups", url.Values{})
	}
	if err != nil {
		details.Problem = err.Error()
	}
	return details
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
	order := make([]int, len(view.Routes))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Compare(urgency(&view.Routes[b].Status.Route), urgency(&view.Routes[a].Status.Route))
	})

	if len(view.Details) > 0 {
		for _, i := range order {
			verdictRows(out, &view.Routes[i])
			detailRows(out, &view.Details[i])
			out.row("")
		}
		process := &view.Routes[0].Status
		out.row("process",
			fmt.Sprintf("%s %s, version %s, up for %s", process.Role, process.ID, process.Version, seconds(process.UptimeSeconds)))
		return
	}

	const maxInFull = 2 // the directions of one route
	summaries := make([]routeSummary, len(order))
	for at, i := range order {
		info := &view.Routes[i]
		verdict := &info.Status.Route
		summaries[at].brief = "route " + info.NameWithClusters() + ": " + summaryOf(info).Headline
		if verdict.Failover != "" {
			summaries[at].brief += "; failover " + string(verdict.Failover)
		}
		if len(order) <= maxInFull || urgency(verdict) > 0 {
			summaries[at].lines = routeLines(info)
		}
	}
	if len(summaries) == 1 {
		summaries[0].lines[0] = routeHeadline(out, &view.Routes[0])
	}
	routeSummaryRows(out, summaries)
}

// urgency is 0 for a route that needs no attention.
func urgency(verdict *status.Route) int {
	switch {
	case !verdict.Healthy:
		return 2
	case verdict.Failover == status.NotReady:
		return 1
	}
	return 0
}

// summaryOf also works with a response that has no summary.
func summaryOf(info *api.RouteInfo) *status.Summary {
	if info.Summary != nil {
		return info.Summary
	}
	texts := summary.Context{Now: time.Now(), Route: info.Name, Source: info.Source, Target: info.Target}
	return summary.OfRoute(&info.Status.Route, texts)
}

func routeHeadline(out *table, info *api.RouteInfo) string {
	color := red
	if info.Status.Route.Healthy {
		color = green
	}
	return "route " + info.NameWithClusters() + ": " + out.paint(color, summaryOf(info).Headline)
}

// routeLines returns the summary of a route. It mentions --details only if there is something to look up.
func routeLines(info *api.RouteInfo) []string {
	shown := *summaryOf(info)
	shown.Headline = "route " + info.NameWithClusters() + ": " + shown.Headline
	if len(shown.Exceptions) == 0 && len(shown.Next) == 0 {
		return summary.Lines(&shown)
	}
	return summaryLines(&shown, addDetails)
}

// verdictRows shows the summary of a route, and each of its conditions in full.
func verdictRows(out *table, info *api.RouteInfo) {
	verdict := &info.Status.Route
	out.row(routeHeadline(out, info))
	out.lines(summaryLines(summaryOf(info), "")[1:])

	out.row("")
	out.row("partitions", out.colorize(states(verdict.Partitions)))
	out.row("throughput", rate(verdict.RecordsPerSecond)+", "+human.Throughput(verdict.BytesPerSecond))
	out.row("workers", countText(int64(info.Status.Workers)))
	if verdict.Partial {
		out.row("note", "the view is partial: it covers only the partitions of process "+info.Status.ID)
	}
	if verdict.CutOffFrom() != "" && !verdict.FailoverPossible {
		out.row("failover blockers", joinCodes(verdict.FailoverBlockers))
	}

	for i := range verdict.Conditions {
		c := &verdict.Conditions[i]
		text := string(c.Code) + ": " + c.String()
		if len(c.Subjects) > 1 { // the summary and the message are about the first subject
			text += "; also " + human.FirstNames(c.Subjects[1:])
		}
		out.row(string(c.Severity), text)
		if c.Remedy != "" {
			out.row("", c.Remedy)
		}
	}
}

func detailRows(out *table, details *routeDetails) {
	out.oneRoute = true
	if topics, _ := asAny(details.Topics, nil); len(topics) > 0 {
		out.row("")
		topicRows(out, withRoute(routed[any]{}, topics), false)
	}
	if len(details.Partitions) > 0 {
		out.row("")
		partitionRows(out, withRoute(routed[status.Partition]{}, details.Partitions))
	}
	if len(details.Groups) > 0 {
		out.row("")
		groupListRows(out, withRoute(routed[groupsync.Group]{}, details.Groups))
	}
	if details.Problem != "" {
		out.row("")
		out.row("failed to list the details: " + details.Problem)
	}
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
