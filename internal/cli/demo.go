package cli

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/cli/demo"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/conf"
)

func newDemo(stdout, stderr io.Writer) *cobra.Command {
	var (
		cfg    demo.Config
		listen string
		flags  settingFlags // only those for logging
	)
	cmd := &cobra.Command{
		Use: "demo", Short: "Run two small clusters, a generator and a mirror between them", Args: asUsed,
		Example: `  causeway demo
  causeway demo --for 10s --rate 20000
  causeway demo --kafka --for 10s`,
		RunE: action(func(ctx context.Context) error {
			s := demoSettings(listen, &flags)
			if err := errors.Join(validateStandalone(&s), cfg.Prepare()); err != nil {
				return err
			}
			screen, logs, finish := openConsole(stdout, stderr)
			defer finish()
			return demo.Run(ctx, cfg, &s, demo.Console{
				Log: s.Logger("causeway", logs), Printf: screen.say,
				Progress: func(ctx context.Context, snapshot func() api.Snapshot) { showProgress(ctx, screen, snapshot) },
			})
		}),
	}
	set := cmd.Flags()
	flags.set = set
	set.StringVar(&listen, "listen", "127.0.0.1:8080", "`HOST:PORT` of API, metrics and UI")
	set.IntVar(&cfg.Rate, "rate", 2000, "records per second")
	set.DurationVar(&cfg.Duration, "for", 0, "end after this time, compare both clusters and exit 0 when they are equal; 0s runs until interrupted")
	set.StringVar(&cfg.Dir, "dir", "", "`DIR` for the demo's data: clusters and positions are kept there; without it in memory and a temporary folder")
	set.BoolVar(&cfg.Kafka, "kafka", false, "use real Kafka brokers: of the installation that KAFKA_HOME names, or those that 'make kafka' fetched")
	flags.logFlags(cmd)
	return cmd
}

// demoSettings returns the settings of the demo's mirror. The addresses are placeholders until the clusters have started.
func demoSettings(listen string, flags *settingFlags) config.File {
	s := standaloneDefaults()
	s.Route.Source.Bootstrap, s.Route.Target.Bootstrap = []string{"127.0.0.1:1"}, []string{"127.0.0.1:2"}
	for _, t := range demo.Topics() {
		s.Route.Topics.Include = append(s.Route.Topics.Include, t.Name)
	}
	s.Route.Topics.DiscoverInterval, s.Worker.CommitInterval = conf.Duration(5*time.Second), conf.Duration(time.Second)
	s.Server.Listen, s.Log.Level = listen, "warn"
	over(flags, "log-level", flags.logLevel, &s.Log.Level)
	over(flags, "log-format", flags.logFormat, &s.Log.Format)
	return s
}
