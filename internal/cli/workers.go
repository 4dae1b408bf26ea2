package cli

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
)

func newWorkers() *cobra.Command {
	return group("workers", "List, drain and enable the workers of a deployment",
		newWorkersList(), newWorkersDrain(),
		mutation{
			use:   "enable ID",
			short: "Allow a drained worker to receive partitions again",
			do:    plainPost("/api/v1/workers/%s/enable", "enabled; it can receive partitions again"),
		}.command(),
	)
}

func newWorkersList() *cobra.Command {
	var filter string
	return routeQuery[api.Worker]{
		use:   "list",
		short: "List workers with their state, partition count and throughput",
		flags: func(set *pflag.FlagSet) {
			set.StringVar(&filter, "filter", "", "show only workers whose name or state contains this `TEXT`")
		},
		get: func(ctx context.Context, c *client.Client, _ []string) ([]api.Worker, error) {
			workers, err := client.All[api.Worker](ctx, c, "/api/v1/workers", nil)
			return workers, c.ExplainRole(ctx, err)
		},
		// The API cannot apply the filter, because a worker may have a different state in each route.
		merge: func(workers []routed[api.Worker]) []routed[api.Worker] {
			return slices.DeleteFunc(mergeWorkers(workers), func(w routed[api.Worker]) bool {
				return !strings.Contains(strings.ToLower(w.item.ID+"\n"+w.item.State), strings.ToLower(filter))
			})
		},
		table: func(t *table, workers []routed[api.Worker]) {
			t.row("WORKER", t.colorize("STATE"), "PARTITIONS", "RECORD-RATE", "BYTE-RATE")
			for i := range workers {
				w := &workers[i].item
				t.row(w.ID, t.colorize(w.State), human.Count(w.Partitions), rate(w.RecordsPerSecond),
					human.Throughput(w.BytesPerSecond))
			}
		},
	}.command()
}

// mergeWorkers lists each worker once, with the totals of all routes. Of a worker's states, the first of this list is
// shown: a problem in one route must stay visible, and a worker is on standby only if it is on standby in all routes.
func mergeWorkers(workers []routed[api.Worker]) []routed[api.Worker] {
	order := []string{api.WorkerGone, api.WorkerDraining, api.WorkerSilent, api.WorkerActive, api.WorkerStandby}
	slices.SortStableFunc(workers, func(a, b routed[api.Worker]) int {
		return cmp.Or(cmp.Compare(a.item.ID, b.item.ID),
			slices.Index(order, a.item.State)-slices.Index(order, b.item.State))
	})
	merged := workers[:0]
	for _, w := range workers {
		if len(merged) == 0 || merged[len(merged)-1].item.ID != w.item.ID {
			merged = append(merged, routed[api.Worker]{partial: w.partial, item: w.item})
			continue
		}
		total := &merged[len(merged)-1].item
		total.Partitions += w.item.Partitions
		total.RecordsPerSecond += w.item.RecordsPerSecond
		total.BytesPerSecond += w.item.BytesPerSecond
	}
	return merged
}

func newWorkersDrain() *cobra.Command {
	return mutation{
		use:   "drain ID",
		short: "Move the partitions of all routes off a worker and assign no new ones to it",
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			err := c.Send(ctx, http.MethodPost, "/api/v1/workers/"+url.PathEscape(args[0])+"/drain", nil, nil)
			if err != nil {
				return "", err
			}
			return args[0] + ": draining; " + drainOutcome(ctx, c, args[0]), nil
		},
	}.command()
}

// drainOutcome describes what happens to the partitions of a draining worker. If no other worker is available, the
// draining worker keeps mirroring them.
func drainOutcome(ctx context.Context, c *client.Client, drained string) string {
	workers, err := readRoutes(ctx, c, func(c *client.Client) ([]api.Worker, error) {
		return client.All[api.Worker](ctx, c, "/api/v1/workers", nil)
	})
	other := func(w routed[api.Worker]) bool {
		return w.item.ID != drained && (w.item.State == api.WorkerActive || w.item.State == api.WorkerStandby)
	}
	if err != nil || !slices.ContainsFunc(workers.items, other) {
		return "it keeps its partitions until another worker is available"
	}
	return "its partitions are moving to other workers"
}
