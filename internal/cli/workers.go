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
	return group("workers", "List, drain and enable the workers of a deployment",
		newWorkersList(stdout), newWorkersDrain(stdout), newWorkersEnable(stdout))
}

func newWorkersList(stdout io.Writer) *cobra.Command {
	var filter string
	return query[[]api.Worker]{
		use: "list", short: "List workers with their state, partition count and throughput",
		flags: func(set *pflag.FlagSet) {
			set.StringVar(&filter, "filter", "", "show only workers whose name or state contains this text")
		},
		get: func(ctx context.Context, c *client.Client, _ []string) ([]api.Worker, error) {
			workers, err := client.All[api.Worker](ctx, c, "/api/v1/workers", filterQuery(filter))
			return workers, c.ExplainRole(ctx, err)
		},
		table: func(t *table, workers []api.Worker) {
			t.row("WORKER", t.colorize("STATE"), "PARTITIONS", "RECORD-RATE", "BYTE-RATE")
			for i := range workers {
				w := &workers[i]
				t.row(w.ID, t.colorize(w.State), human.Count(w.Partitions), rate(w.RecordsPerSecond), human.Throughput(w.BytesPerSecond))
			}
		},
	}.command(stdout)
}

func newWorkersDrain(stdout io.Writer) *cobra.Command {
	return mutation{
		use: "drain ID", short: "Move the partitions of all routes off a worker and assign no new ones to it",
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			if err := c.Send(ctx, http.MethodPost, workerPath(args[0], "drain"), nil, nil); err != nil {
				return "", err
			}
			return args[0] + ": draining; " + drainOutcome(ctx, c, args[0]), nil
		},
	}.command(stdout)
}

// drainOutcome describes what happens to the partitions of a draining worker. If no other worker is available, the
// draining worker keeps mirroring them.
func drainOutcome(ctx context.Context, c *client.Client, drained string) string {
	workers, err := client.All[api.Worker](ctx, c, "/api/v1/workers", nil)
	other := func(w api.Worker) bool {
		return w.ID != drained && (w.State == api.WorkerActive || w.State == api.WorkerStandby)
	}
	if err != nil { // for example, because the workers are listed by route
		return "its partitions move as soon as another worker is available"
	}
	if !slices.ContainsFunc(workers, other) {
		return "it keeps its partitions until another worker is available"
	}
	return "its partitions are moving to other workers"
}

func newWorkersEnable(stdout io.Writer) *cobra.Command {
	return mutation{
		use: "enable ID", short: "Allow a drained worker to receive partitions again",
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			return args[0] + ": enabled; it can receive partitions again", c.Send(ctx, http.MethodPost, workerPath(args[0], "enable"), nil, nil)
		},
	}.command(stdout)
}

func workerPath(id, subpath string) string {
	return "/api/v1/workers/" + url.PathEscape(id) + "/" + subpath
}
