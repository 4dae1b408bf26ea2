package cli

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/cli/demo"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

func newDemo(stdout, stderr io.Writer) *cobra.Command {
	var (
		cfg    demo.Config
		listen string
		flags  settingFlags // only the log flags are registered
	)
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a self-contained demo: two small clusters, a record generator and a mirror",
		Args:  argsFromUsage,
		RunE: action(func(ctx context.Context) error {
			file := demoSettings(listen, &flags)
			// Expected errors and the audit log would hide the steps.
			if (cfg.Failover || cfg.Switch) && !flags.set.Changed("log-level") {
				file.Log.Level = "off"
			}
			cfg.KeepRunning = cfg.Duration == 0 && isTerminal(stdout)
			if err := errors.Join(validateRun(&file), cfg.Prepare()); err != nil {
				return program.WithLogFormat(file.Log.Format, err)
			}

			screen, logs, finish := openConsole(file.Log.Format, stdout, stderr)
			defer finish()
			cfg.Gateway = func(ctx context.Context, args ...string) error {
				gateway := newGateway(io.Discard, logs) //nolint:contextcheck // ExecuteContext passes ctx
				gateway.SilenceErrors = true
				gateway.SilenceUsage = true
				gateway.SetArgs(append(args, "--log-level", file.Log.Level, "--log-format", file.Log.Format))
				return gateway.ExecuteContext(ctx)
			}

			return program.WithLogFormat(file.Log.Format, demo.Run(ctx, cfg, &file, demo.Console{
				Log:    file.Log.Logger("causeway", logs),
				Printf: screen.printf,
				Progress: func(ctx context.Context, snapshot func() []status.Route) {
					showProgress(ctx, screen, snapshot)
				},
			}))
		}),
	}

	set := cmd.Flags()
	set.StringVar(&listen, "listen", "127.0.0.1:8080", "`HOST:PORT` to serve the API, metrics and web UI on")
	set.IntVar(&cfg.Rate, "rate", 2000, "records to generate per second")
	set.DurationVar(&cfg.Duration, "for", 0,
		"stop after this duration, compare the clusters and exit with 0 if they are equal; 0s runs until interrupted")
	set.StringVar(&cfg.Dir, "dir", "",
		"directory `DIR` that stores cluster data and checkpoints between runs (default: memory and a temporary directory)")
	set.BoolVar(&cfg.Failover, "failover", false,
		"kill the source after --for (default 5s), fail over, "+
			"and exit with 0 if a consumer group has missed no mirrored record")
	set.BoolVar(&cfg.Switch, "switch", false,
		"move running clients to the target and back through a gateway, then keep running; --for starts after that")
	flags.register(cmd, "log-level", "log-format")
	return cmd
}

// demoSettings returns the settings of the demo's mirror. The addresses are placeholders until the clusters have started.
func demoSettings(listen string, flags *settingFlags) config.File {
	s := config.DefaultForRun()
	s.Coordination.Backend = config.BackendLocal
	s.SelectBackend()
	s.Route.Source.Bootstrap, s.Route.Target.Bootstrap = []string{"127.0.0.1:1"}, []string{"127.0.0.1:2"}
	for _, t := range demo.Topics() {
		s.Route.Topics.Include = append(s.Route.Topics.Include, t.Name)
	}
	s.Route.Topics.DiscoverInterval = yamlconf.Duration(5 * time.Second)
	s.Worker.CommitInterval = yamlconf.Duration(time.Second)
	s.Server.Listen = listen
	s.Log.Level = "warn"
	_ = applyKeyFlags(flags.set, s.Keys(), flags.keyFlags...) // only sizes can fail
	return s
}
