package cli

import (
	"context"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/app/node"
	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/worker"
)

func newRun(stdout, stderr io.Writer) *cobra.Command {
	var f settingFlags
	cmd := &cobra.Command{
		Use: "run", Short: "Run a mirror, with its state in Kafka or in a local directory", Args: argsFromUsage,
		Example: `  causeway run --source kafka-a:9092 --target kafka-b:9092 --topics 'orders,payments\..*'
  causeway run --source kafka-a:9092 --target kafka-b:9092 --topics orders --state /var/lib/causeway
  causeway run --config causeway.yaml --name sjc1-dca1 --listen 10.0.0.5:8080`,
		RunE: action(func(ctx context.Context) error {
			load := func() (*config.File, error) {
				s, err := f.load()
				return &s, err
			}
			s, err := load()
			if err == nil {
				var reload process.Loader
				if f.config != "" {
					reload = load
				}
				anyPort := !f.isSet("listen") && s.Server.Listen == config.DefaultForRun().Server.Listen
				err = runNode(ctx, node.Config{File: s, AnyPort: anyPort}, reload, stdout, stderr)
			}
			return program.WithLogFormat(s.Log.Format, err)
		}),
	}
	f.registerAll(cmd)
	cmd.Flags().Lookup("listen").Usage += "; without this flag, a free port is used if the same deployment uses the default port"
	return cmd
}

// runNode takes part in a deployment until ctx ends.
func runNode(ctx context.Context, cfg node.Config, reload process.Loader, stdout, stderr io.Writer) error {
	f := cfg.File
	worker.LimitMemory(f)
	screen, logs, finish := openConsole(f.Log.Format, stdout, stderr)
	defer finish()
	n, err := node.Open(ctx, cfg, f.Logger("causeway", logs))
	if err != nil {
		return err
	}
	n.Host.ReloadOnSIGHUP(reload)
	screen.printf("starting %s, API and UI at %s", describeRoutes(f), n.ListenURL())
	n.Log.Info("joining the deployment", "api", n.Address(), "name", f.Coordination.Name, "id", n.ID(), "version", program.Version())
	var progress sync.WaitGroup
	defer progress.Wait()
	showing, stop := context.WithCancel(ctx) // stop the progress line before the last log lines are flushed
	defer stop()
	progress.Go(func() { showProgress(showing, screen, n.Host.Progress) })
	return n.Run(ctx)
}

// describeRoutes summarizes the routes of a configuration for the first line of output.
func describeRoutes(f *config.File) string {
	if specs := f.RouteSpecs(); len(specs) == 1 {
		if one, err := f.ForRoute(&specs[0]); err == nil {
			return "mirror " + clusterName(one.Route.Source) + " -> " + clusterName(one.Route.Target)
		}
	}
	return human.Plural(len(f.RouteSpecs()), "route") + " between " + human.Plural(len(f.NamedClusters()), "cluster")
}

func clusterName(c cluster.Config) string {
	return c.Name + " (" + strings.Join(c.Bootstrap, ",") + ")"
}
