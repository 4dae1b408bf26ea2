package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
)

func newGroups(stderr io.Writer) *cobra.Command {
	return group("groups", "Show the consumer groups whose offsets are synced to the target",
		newGroupsList(stderr), newGroupsDescribe(), newGroupsSync())
}

func newGroupsList(stderr io.Writer) *cobra.Command {
	var filter string
	var printing sync.Mutex
	return routeQuery[groupsync.Group]{
		use:   "list",
		short: "List the selected consumer groups with their sync state",
		flags: func(set *pflag.FlagSet) {
			set.StringVar(&filter, "filter", "",
				"show only groups whose name, state, problem or topics contain this `TEXT`")
		},
		get: func(ctx context.Context, c *client.Client, _ []string) ([]groupsync.Group, error) {
			var first api.GroupList
			if err := c.Get(ctx, "/api/v1/groups", url.Values{"limit": {"1"}}, &first); err != nil {
				return nil, c.ExplainRole(ctx, err)
			}
			if !first.Sync.Enabled {
				return nil, client.NotFound(api.GroupSyncOff)
			}
			for _, problem := range first.Sync.Problems {
				printing.Lock()
				fmt.Fprintf(stderr, "warning: route %s: %s\n", c.RouteID(), problem)
				printing.Unlock()
			}
			return client.All[groupsync.Group](ctx, c, "/api/v1/groups", url.Values{"filter": {filter}})
		},
		table: groupListRows,
	}.command()
}

func groupListRows(t *table, groups []routed[groupsync.Group]) {
	t.row("ROUTE", "GROUP", t.colorize("STATE"), "TOPICS", "PARTITIONS", "EXACT", "EFFECT", "LAST-SYNC", "REASON")
	for i := range groups {
		g := &groups[i].item
		t.row(groups[i].route, g.Group, t.colorize(string(g.State)), strings.Join(g.Topics, ","),
			human.Count(g.PartitionCount), human.Count(g.ExactCount),
			g.Describe(), sinceSync(g.LastSync), g.Reason)
	}
}

func newGroupsDescribe() *cobra.Command {
	return routeQuery[groupsync.Group]{
		use:   "describe GROUP",
		short: "Show the source and target offsets of a consumer group in each partition",
		get: func(ctx context.Context, c *client.Client, args []string) ([]groupsync.Group, error) {
			found := make([]groupsync.Group, 1)
			err := c.Get(ctx, groupPath(args[0]), nil, &found[0])
			return found, c.ExplainRole(ctx, err)
		},
		object: groupRows,
	}.command()
}

func groupRows(out *table, g *groupsync.Group) {
	out.row("Group:", g.Group)
	out.row("State:", withDetail(string(g.State), g.Reason))
	if g.Stale() && g.SourceFailure != g.Result {
		out.row("Source:", "cannot be read: "+g.SourceFailure.Reason)
	}
	out.row("Effect:", cmp.Or(g.Describe(), "skips 0, repeats 0"))
	if len(g.Outputs) > 0 {
		out.row("Outputs:", strings.Join(g.Outputs, ", "))
	}
	if len(g.TranslatedBack) > 0 {
		out.row("Translated back:", strings.Join(g.TranslatedBack, ", "))
		out.row("  A commit in these copies moves the group in the original topics, as in a two-way mirror.")
		out.row("  If the copies are a standby, add the group to route.sync.groups.exclude of this route.")
	}

	out.row("")
	out.row("SOURCE", "SOURCE-OFFSET", "TARGET", "TARGET-OFFSET", out.colorize("STATE"), "EFFECT", "LAST-SYNC", "REASON")
	for i := range g.Partitions {
		p := &g.Partitions[i]
		target := "-"
		if p.TargetPartition >= 0 {
			target = fmt.Sprintf("%s-%d", p.TargetTopic, p.TargetPartition)
		}
		out.row(fmt.Sprintf("%s-%d", p.Topic, p.Partition), human.Count(p.SourceOffset), target,
			human.Count(p.TargetOffset),
			out.colorize(string(p.State)), p.Describe(), sinceSync(p.LastSync), p.Reason)
	}
}

func newGroupsSync() *cobra.Command {
	var force bool
	var topics []string
	return mutation{
		use:   "sync GROUP",
		short: "Sync a consumer group now",
		flags: func(cmd *cobra.Command) {
			cmd.Flags().BoolVar(&force, "force", false,
				"replace offsets that a consumer or another route has committed on the target, also in promoted topics")
			cmd.Flags().StringSliceVar(&topics, "topics", nil,
				"limit --force to the source topics with these names, as `TOPIC,...`")
		},
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			var g groupsync.Group
			path := groupPath(args[0]) + "/sync?" + url.Values{
				"force":  {strconv.FormatBool(force)},
				"topics": topics,
			}.Encode()
			if err := c.Waiting(time.Minute).Send(ctx, http.MethodPost, path, nil, &g); err != nil {
				return "", err
			}
			result := fmt.Sprintf("%s: %s",
				g.Group, withDetail(strings.TrimSuffix(string(g.State)+", "+g.Describe(), ", "), g.Reason))
			if g.Stale() {
				return "", fmt.Errorf("failed to read group %s on the source: %s", g.Group, g.SourceFailure.Reason)
			}
			if !g.Synced() {
				return "", errors.New(result)
			}
			return result, nil
		},
	}.command()
}

func groupPath(name string) string { return "/api/v1/groups/" + url.PathEscape(name) }

// sinceSync formats the time of a sync as an age.
func sinceSync(at time.Time) string {
	if at.IsZero() {
		return "-"
	}
	return seconds(max(0, time.Since(at).Seconds())) + " ago"
}
