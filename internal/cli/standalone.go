package cli

import (
	"context"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/app/standalone"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/worker"
)

func newStandalone(stdout, stderr io.Writer) *cobra.Command {
	var f settingFlags
	cmd := &cobra.Command{
		Use: "standalone", Short: "Run a mirror in a single process, with checkpoints in a local directory", Args: argsFromUsage,
		Example: `  causeway standalone --source kafka-a:9092 --target kafka-b:9092 --topics 'orders,payments\..*'
  causeway standalone --config causeway.yaml --listen 127.0.0.1:8081`,
		RunE: action(func(ctx context.Context) error {
			s, err := f.load()
			if err != nil {
				return program.WithLogFormat(s.Log.Format, err)
			}
			var reload process.Loader
			if f.config != "" {
				reload = func() (*config.File, error) {
					next, err := f.load()
					return &next, err
				}
			}
			return program.WithLogFormat(s.Log.Format, runStandalone(ctx, &s, reload, stdout, stderr))
		}),
	}
	f.registerAll(cmd, "name", "id")
	return cmd
}

// runStandalone mirrors until ctx ends.
func runStandalone(ctx context.Context, f *config.File, reload process.Loader, stdout, stderr io.Writer) error {
	worker.LimitMemory(f)
	screen, logs, finish := openConsole(f.Log.Format, stdout, stderr)
	defer finish()
	m, err := standalone.Open(ctx, standalone.Config{File: f, StateKey: "offsets.dir (--state)"}, f.Logger("causeway", logs))
	if err != nil {
		return err
	}
	m.Host.ReloadOnSIGHUP(reload)
	screen.printf("starting %s, API and UI at %s", describeRoutes(f), m.ListenURL())
	var progress sync.WaitGroup
	defer progress.Wait()
	showing, stop := context.WithCancel(ctx) // stop the progress line before the last log lines are flushed
	defer stop()
	progress.Go(func() { showProgress(showing, screen, m.Host.Progress) })
	return m.Run(ctx)
}

// describeRoutes summarizes the routes of a configuration for the first line of output.
func describeRoutes(f *config.File) string {
	if f.HasRouteSection() && len(f.Routes) == 0 {
		return "mirror " + clusterName(f.Route.Source) + " -> " + clusterName(f.Route.Target)
	}
	return human.Plural(len(f.RouteSpecs()), "route") + " between " + human.Plural(len(f.NamedClusters()), "cluster")
}

func clusterName(c cluster.Config) string {
	return c.Name + " (" + strings.Join(c.Bootstrap, ",") + ")"
}
