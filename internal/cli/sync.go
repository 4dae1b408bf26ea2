package cli

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/app/controlplane"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

func newSync() *cobra.Command {
	return group("sync", "Show what config sync and ACL sync change, and apply held changes", newSyncPlan(), newSyncApply())
}

func newSyncPlan() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "List the config and ACL changes that sync would make",
		Args:  argsFromUsage,
	}
	var out output
	out.flag(cmd)
	offline := cmd.Flags().Bool("offline", false,
		"plan for a mirror that has not run yet: read the clusters in --config instead of calling the API")
	withClient(cmd, func(ctx context.Context, c *client.Client, _ []string) (err error) {
		var plans routeResults[metasync.Plan]
		if *offline {
			plans, err = planOffline(ctx, c, flagText(cmd, "config"))
		} else {
			plans, err = readRoutes(ctx, c, func(c *client.Client) ([]metasync.Plan, error) {
				return fetchSyncPlan(ctx, c)
			})
		}
		if err != nil {
			return err
		}
		plans.objects = true
		if err = plans.print(cmd, out, sections(syncPlanTable)); err != nil {
			return err
		}

		failed := slices.ContainsFunc(plans.items, func(p routed[metasync.Plan]) bool {
			return p.item.Configs.Enabled && p.item.Configs.Error != "" || p.item.ACLs.Enabled && p.item.ACLs.Error != ""
		})
		if failed {
			return &exitError{exitFailure, nil} // a script must not take an incomplete plan for an empty one
		}
		return nil
	})
	return coversAllRoutes(cmd)
}

// planOffline plans the selected routes of a configuration file. It sends no request to the API.
func planOffline(
	ctx context.Context, apiClient *client.Client, path string,
) (none routeResults[metasync.Plan], err error) {
	if path == "" {
		return none, &exitError{exitUsage, errors.New("--offline needs the mirror's configuration file; set --config")}
	}
	file, err := loadFile(path)
	if err != nil {
		return none, err
	}

	var selected api.RouteList
	for _, spec := range file.RouteSpecs() {
		if apiClient.Route == "" || apiClient.Route == spec.Name {
			selected.Routes = append(selected.Routes, api.RouteInfo{Spec: spec})
		}
	}

	if len(selected.Routes) == 0 {
		return none, config.InvalidValue("--route", apiClient.Route,
			"must be one of the routes of the file: "+specNames(file.RouteSpecs()))
	}
	ctx, cancel := context.WithTimeout(ctx, api.SyncPlanTimeout)
	defer cancel()

	return readEach(apiClient, &selected, func(c *client.Client) ([]metasync.Plan, error) {
		one, err := file.ForRoute(&route.Spec{Name: c.Route})
		if err != nil {
			return nil, err
		}
		plan, err := controlplane.PlanSync(ctx, one)
		return []metasync.Plan{plan}, err
	})
}

// fetchSyncPlan requests the largest page size, because the server reads both clusters again for every page.
func fetchSyncPlan(ctx context.Context, c *client.Client) ([]metasync.Plan, error) {
	plan := metasync.Plan{Changes: []metasync.Change{}}
	err := client.Pages(ctx, c.Waiting(api.SyncPlanTimeout), "/api/v1/sync/plan", url.Values{"limit": {"100000"}}, func(page *api.SyncPlan) string {
		plan.Configs = page.Configs
		plan.ACLs = page.ACLs
		plan.Changes = append(plan.Changes, page.Items...)
		return page.Next
	})
	return []metasync.Plan{plan}, c.ExplainRole(ctx, err)
}

func syncPlanTable(out *table, plan *metasync.Plan) {
	var configs, acls []*metasync.Change
	for i := range plan.Changes {
		if c := &plan.Changes[i]; c.Kind == metasync.Configs {
			configs = append(configs, c)
		} else {
			acls = append(acls, c)
		}
	}

	out.row("Topic configs: " + syncSummary(plan.Configs, len(configs), "route.sync.configs.enabled"))
	if len(configs) > 0 {
		out.row("STATUS", "TOPIC", "CONFIG", "CURRENT", "DESIRED", "REASON")
	}
	for _, c := range configs {
		out.row(string(c.Status), c.Topic, c.Name, cmp.Or(c.Current, "-"), cmp.Or(c.Desired, "-"), c.Reason)
	}

	out.row("")
	out.row("ACLs: " + syncSummary(plan.ACLs, len(acls), "route.sync.acls.enabled or --sync-acls"))
	if len(acls) > 0 {
		out.row("STATUS", "ACTION", "ACL")
	}
	for _, c := range acls {
		out.row(string(c.Status), string(c.Action), withDetail(c.Name, c.Reason)) // the last column is never shortened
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
