package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

const routesPath = "/api/v1/routes"

func routePath(name string) string { return routesPath + "/" + url.PathEscape(name) }

func newRoutes() *cobra.Command {
	cmd := group("routes", "List, add, remove, pause and resume the routes of a deployment",
		newRoutesList(), newRoutesDescribe(), newRoutesAdd(), newRoutesRemove(),
		mutation{
			use:   "pause NAME",
			short: "Stop mirroring all topics of a route until it is resumed",
			do:    plainPost("/api/v1/routes/%s/pause", "paused"),
		}.command(),
		mutation{
			use:   "resume NAME",
			short: "Resume a paused route",
			do:    plainPost("/api/v1/routes/%s/resume", "resumed"),
		}.command(),
	)

	for _, child := range cmd.Commands() {
		child.Flag("route").Hidden = true
		child.PreRunE = func(child *cobra.Command, _ []string) error {
			if child.Flag("route").Changed {
				return fmt.Errorf("--route: is not a flag of this command; usage: %s", child.UseLine())
			}
			return nil
		}
	}
	return cmd
}

func newRoutesList() (cmd *cobra.Command) {
	cmd = query[[]api.RouteInfo]{
		use:   "list",
		short: "List the routes with their state, failover readiness, lag and recovery point",
		get: func(ctx context.Context, c *client.Client, _ []string) ([]api.RouteInfo, error) {
			list, err := selectedRoutes(ctx, c)
			if problem := incomplete(&list); problem != nil {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", problem)
			}
			return list.Routes, err
		},
		table: routeRows,
	}.command()
	return cmd
}

func routeRows(t *table, routes []api.RouteInfo) {
	t.optional = []string{"BYTE-RATE", "PARTITIONS", "LAG"}
	t.row("ROUTE", "SOURCE", "TARGET", t.colorize("STATE"), "FAILOVER", "PARTITIONS", "LAG", "RECOVERY-POINT",
		"BYTE-RATE", "PROBLEM")
	for i := range routes {
		info := &routes[i]
		r := &routes[i].Status.Route
		t.row(info.Name, info.Source, info.Target, t.colorize(string(r.State)), cmp.Or(string(r.Failover), "-"),
			human.Count(partitionCount(r)),
			countText(r.LagRecords), recoveryPointText(r.RecoveryPointSeconds),
			human.Throughput(r.BytesPerSecond), problemOf(r))
	}
}

// problemOf returns why a route is not healthy, or else the most important reason why it is not ready for a failover.
func problemOf(r *status.Route) string {
	limit := slices.IndexFunc(r.Conditions, func(c status.Condition) bool { return c.Failover != "" })
	if r.Reason != "" || limit < 0 {
		return r.Reason
	}
	return r.Conditions[limit].Summary
}

func partitionCount(r *status.Route) (n int) {
	for _, count := range r.Partitions {
		n += count
	}
	return n
}

func newRoutesDescribe() *cobra.Command {
	return query[routeResults[api.RouteInfo]]{
		use:   "describe NAME",
		short: "Show the definition and the state of a route",
		get: func(ctx context.Context, c *client.Client, args []string) (routeResults[api.RouteInfo], error) {
			list, err := selectedRoutes(ctx, c.ForRoute(args[0]))
			return routeResults[api.RouteInfo]{items: withRoute(routed[api.RouteInfo]{}, list.Routes), objects: true}, err
		},
		table: func(t *table, directions routeResults[api.RouteInfo]) { directions.rows(t, sections(describeRoute)) },
	}.command()
}

func describeRoute(out *table, info *api.RouteInfo) {
	verdictRows(out, info)
	out.row("")
	var mapping []string
	for _, from := range slices.Sorted(maps.Keys(info.Mapping)) {
		mapping = append(mapping, from+" -> "+info.Mapping[from])
	}

	on := map[bool]string{true: "on"}
	for _, row := range [][2]string{
		{"origin", info.Origin},
		{"topics", strings.Join(info.Topics, ", ")},
		{"exclude", strings.Join(info.ExcludeTopics, ", ")},
		{"rename", info.Rename},
		{"mapping", strings.Join(mapping, ", ")},
		{"groups", strings.Join(info.Groups, ", ")},
		{"start", info.Start},
		{"sync ACLs", on[info.SyncACLs]},
		{"preserve offsets", on[info.PreserveOffsets]},
		{"like", info.Like},
		{"offsets group", info.OffsetsGroup},
	} {
		if row[1] != "" {
			out.row(row[0], row[1])
		}
	}
}

func newRoutesAdd() *cobra.Command {
	var spec route.Spec
	return mutation{
		use:   "add NAME",
		short: "Start a route between two clusters of the configuration",
		args:  requireFlags(argsFromUsage, "source", "target"),
		flags: func(cmd *cobra.Command) {
			set := cmd.Flags()
			set.StringVar(&spec.Source, "source", "", "name of the `CLUSTER` to read from (required)")
			set.StringVar(&spec.Target, "target", "", "name of the `CLUSTER` to write to (required)")
			set.StringArrayVar(&spec.Topics, "topics", nil,
				"topics to mirror, as `REGEX,...` (RE2; must match the whole name)")
			set.StringArrayVar(&spec.ExcludeTopics, "exclude", nil, "topics to exclude, as `REGEX,...`")
			set.StringArrayVar(&spec.Groups, "groups", nil,
				"consumer groups whose offsets are synced to the target, as `REGEX,...`")
			set.StringVar(&spec.Rename, "rename", "",
				"`TEMPLATE` for target topic names; can contain {source}, {target} and {topic}")
			set.StringToStringVar(&spec.Mapping, "mapping", nil, "target names of single topics, as `SOURCE=TARGET,...`")
			set.StringVar(&spec.Start, "start", "",
				"start `POSITION`: earliest (the default), latest, target, group:NAME, a time (RFC 3339) or a duration ago (24h)")
			set.BoolVar(&spec.SyncACLs, "sync-acls", false,
				"copy topic and group ACLs to the target; write permissions are withheld")
			set.BoolVar(&spec.PreserveOffsets, "preserve-offsets", false,
				"give records the same offsets on the target as on the source")
			set.StringVar(&spec.Like, "like", "",
				"`ROUTE` of the configuration file whose isolation, delivery, policies and sync settings are copied")
			set.StringVar(&spec.OffsetsGroup, "offsets-group", "",
				"`GROUP` under which ZooKeeper stores the checkpoints (default: causeway-SOURCE-TARGET-NAME)")
			cmd.Flag("mapping").DefValue = ""
		},
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			spec.Name = args[0]
			spec.Topics = splitAll(spec.Topics)
			spec.ExcludeTopics = splitAll(spec.ExcludeTopics)
			spec.Groups = splitAll(spec.Groups)

			var added api.RouteInfo
			if err := c.Send(ctx, http.MethodPost, routesPath, spec, &added); err != nil {
				return "", err
			}
			if added.State == status.StateFailed {
				return "", fmt.Errorf("route %s was added, but failed to start: %s", spec.Name, added.Reason)
			}
			done := fmt.Sprintf("%s: added from %s to %s", spec.Name, spec.Source, spec.Target)
			if len(spec.Topics) == 0 {
				done += "; it mirrors nothing until you run `causeway topics add TOPIC --route " + spec.Name + "`"
			}
			return done, nil
		},
	}.command()
}

func newRoutesRemove() *cobra.Command {
	var direction *route.Direction
	return mutation{
		use:     "remove NAME",
		short:   "Stop and remove a route that was added at run time",
		warning: "New records of the route's topics are no longer copied. The checkpoints are kept.",
		flags: func(cmd *cobra.Command) {
			cmd.Flags().Func("direction", "remove only this `DIRECTION`, which must be reverse", func(text string) error {
				direction = new(route.Direction)
				return direction.UnmarshalText([]byte(text))
			})
			choices(cmd, "direction", route.Reverse.String())
		},
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			id := route.ID{Name: args[0]}
			if direction != nil {
				id.Direction = *direction
				c = c.ForDirection(id)
			}
			err := c.Send(ctx, http.MethodDelete, routePath(id.Name), nil, nil)
			return id.String() + ": removed; its checkpoints are kept", err
		},
	}.command()
}
