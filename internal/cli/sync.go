package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/controller/fleet"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/human"
)

func newSync(stdout io.Writer) *cobra.Command {
	return group("sync", "Show what topic config sync and ACL sync change", newSyncPlan(stdout))
}

func newSyncPlan(stdout io.Writer) *cobra.Command {
	cmd := &cobra.Command{
		Use: "plan", Short: "List the config and ACL changes that sync would make (read-only; works even if sync is disabled)", Args: argsFromUsage,
		Example: "  causeway sync plan\n  causeway sync plan --offline --config causeway.yaml",
	}
	var out output
	out.flag(cmd)
	offline := cmd.Flags().Bool("offline", false, "plan for a mirror that has not run yet: read the clusters in --config instead of calling the API")
	withClient(cmd, func(ctx context.Context, c *client.Client, _ []string) (err error) {
		var plan metasync.Plan
		if *offline {
			plan, err = planOffline(ctx, cmd.Flag("config").Value.String(), c.Route)
		} else {
			plan, err = fetchSyncPlan(ctx, c)
		}
		if err != nil {
			return err
		}
		if err = out.print(stdout, plan, func(t *table) { syncPlanTable(t, plan) }); err != nil {
			return err
		}
		if plan.Configs.Enabled && plan.Configs.Error != "" || plan.ACLs.Enabled && plan.ACLs.Error != "" {
			return &exitError{exitFailure, nil} // a script must not take an incomplete plan for an empty one
		}
		return nil
	})
	return cmd
}

func planOffline(ctx context.Context, path, route string) (metasync.Plan, error) {
	if path == "" {
		return metasync.Plan{}, &exitError{exitUsage, errors.New("--offline needs the mirror's configuration file; set --config")}
	}
	f, err := loadFile(path)
	if err != nil {
		return metasync.Plan{}, err
	}
	specs := f.RouteSpecs()
	if route == "" && len(specs) == 1 {
		route = specs[0].Name
	}
	if !f.HasRoute(route) {
		return metasync.Plan{}, config.InvalidValue("--route", route, "must be one of the routes of the file: "+specNames(specs))
	}
	one, err := f.ForRoute(&control.RouteSpec{Name: route})
	if err != nil {
		return metasync.Plan{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, api.SyncPlanTimeout)
	defer cancel()
	return fleet.PlanSync(ctx, one)
}

// fetchSyncPlan requests the largest page size, because the server reads both clusters again for every page.
func fetchSyncPlan(ctx context.Context, c *client.Client) (metasync.Plan, error) {
	plan := metasync.Plan{Changes: []metasync.Change{}}
	err := client.Pages(ctx, c.Waiting(api.SyncPlanTimeout), "/api/v1/sync/plan", url.Values{"limit": {"100000"}}, func(page *api.SyncPlan) string {
		plan.Configs, plan.ACLs, plan.Changes = page.Configs, page.ACLs, append(plan.Changes, page.Items...)
		return page.Next
	})
	return plan, c.ExplainRole(ctx, err)
}

func syncPlanTable(t *table, plan metasync.Plan) {
	var configs, acls []*metasync.Change
	for i := range plan.Changes {
		if c := &plan.Changes[i]; c.Kind == metasync.Configs {
			configs = append(configs, c)
		} else {
			acls = append(acls, c)
		}
	}
	t.row("Topic configs: " + syncSummary(plan.Configs, len(configs), "route.sync.configs.enabled"))
	if len(configs) > 0 {
		t.row("STATUS", "TOPIC", "CONFIG", "CURRENT", "DESIRED", "REASON")
	}
	for _, c := range configs {
		t.row(string(c.Status), c.Topic, c.Name, cmp.Or(c.Current, "-"), cmp.Or(c.Desired, "-"), c.Reason)
	}
	t.row("")
	t.row("ACLs: " + syncSummary(plan.ACLs, len(acls), "route.sync.acls.enabled or --sync-acls"))
	if len(acls) > 0 {
		t.row("STATUS", "ACTION", "ACL")
	}
	for _, c := range acls {
		text := c.Name // the ACL is in the last column, which is never shortened
		if c.Reason != "" {
			text += " (" + c.Reason + ")"
		}
		t.row(string(c.Status), string(c.Action), text)
	}
}

func syncSummary(state metasync.State, changes int, setting string) string {
	text := "sync is enabled"
	switch {
	case !state.Enabled:
		text = "sync is disabled (" + setting + ")"
	case state.LastSync != nil:
		text = "last synced at " + state.LastSync.UTC().Format(time.RFC3339)
	}
	if state.Error != "" {
		return text + "; the differences are unknown: " + state.Error
	}
	return text + "; " + human.Plural(changes, "difference")
}
