package cli

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
)

func newWorkers(stdout io.Writer) *cobra.Command {
	return group("workers", "Show the workers of the cluster, and take one out or back in",
		newWorkersList(stdout), newWorkersDrain(stdout), newWorkersEnable(stdout))
}

func newWorkersList(stdout io.Writer) *cobra.Command {
	var filter string
	return query[[]api.Worker]{
		use: "list", short: "List workers with state, partitions and throughput",
		flags: func(set *pflag.FlagSet) {
			set.StringVar(&filter, "filter", "", "only workers whose name or state contains this text")
		},
		get: func(ctx context.Context, c *client.Client, _ []string) ([]api.Worker, error) {
			workers, err := client.All[api.Worker](ctx, c, "/api/v1/workers", filterQuery(filter))
			return workers, c.ExplainRole(ctx, err)
		},
		table: func(t *table, workers []api.Worker) {
			t.row("WORKER", t.painted("STATE"), "PARTITIONS", "RECORDS", "BYTES")
			for i := range workers {
				w := &workers[i]
				t.row(w.ID, t.painted(w.State), human.Count(w.Partitions), rate(w.RecordsPerSecond), human.Throughput(w.BytesPerSecond))
			}
		},
	}.command(stdout)
}

func newWorkersDrain(stdout io.Writer) *cobra.Command {
	return verb{
		use: "drain ID", short: "Give all partitions of a worker to the others, and no new ones to it", args: asUsed,
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			if err := c.Send(ctx, http.MethodPost, workerPath(args[0], "drain"), nil, nil); err != nil {
				return "", err
			}
			return args[0] + ": draining; " + whereTo(ctx, c, args[0]), nil
		},
	}.command(stdout)
}

// whereTo says what becomes of the partitions of a worker that drains. While there is no other one they stay, and are mirrored.
func whereTo(ctx context.Context, c *client.Client, drained string) string {
	workers, err := client.All[api.Worker](ctx, c, "/api/v1/workers", nil)
	other := func(w api.Worker) bool {
		return w.ID != drained && (w.State == api.WorkerActive || w.State == api.WorkerStandby)
	}
	if err == nil && !slices.ContainsFunc(workers, other) {
		return "it keeps its partitions until there is another worker that can take them"
	}
	return "its partitions go to other workers"
}

func newWorkersEnable(stdout io.Writer) *cobra.Command {
	return verb{
		use: "enable ID", short: "Let a drained worker have its share again", args: asUsed,
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			return args[0] + ": enabled; it gets its share again", c.Send(ctx, http.MethodPost, workerPath(args[0], "enable"), nil, nil)
		},
	}.command(stdout)
}

func workerPath(id, below string) string {
	return "/api/v1/workers/" + url.PathEscape(id) + "/" + below
}
