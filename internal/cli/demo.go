package cli

import (
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/cli/demo"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
)

func newDemo(stdout, stderr io.Writer) *cobra.Command {
	var (
		cfg    demo.Config
		listen string
		noAuth bool
		flags  settingFlags // only the log flags are registered
	)
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Try a failover and the return in the browser, with in-memory clusters and applications",
		Args:  argsFromUsage,
		RunE: action(func(ctx context.Context) error {
			file := demoSettings(cfg, listen, &flags)
			file.Server.Auth.Disabled = noAuth
			cfg.KeepRunning = cfg.Duration == 0 && isTerminal(stdout)
			if err := errors.Join(validateRun(&file), cfg.Prepare()); err != nil {
				return program.WithLogFormat(file.Log.Format, err)
			}
			if file.Server.ValidateExposure(ctx) != nil { // its advice is for a configuration file, which the demo lacks
				err := config.InvalidValue("--listen", listen, config.MissingToken+"; listen on 127.0.0.1, or pass --auth-disabled")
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
			}))
		}),
	}

	set := cmd.Flags()
	set.StringVar(&listen, "listen", "127.0.0.1:8080", "`HOST:PORT` to serve the API, metrics and web UI on")
	set.BoolVar(&noAuth, "auth-disabled", false,
		"allow a --listen address that other hosts can reach; any client there can then control the demo")
	set.IntVar(&cfg.Rate, "rate", 150, "records that the applications write per second, in total")
	set.DurationVar(&cfg.Duration, "for", 0,
		"stop after this duration, compare the clusters and exit with 0 if they are equal; 0s runs until interrupted")
	set.StringVar(&cfg.Dir, "dir", "",
		"directory `DIR` that stores cluster data and checkpoints between runs (default: memory and a temporary directory)")
	set.BoolVar(&cfg.Failover, "failover", false,
		"stop the source after --for (default 5s), fail over, "+
			"and exit with 0 if a consumer group has missed no mirrored record")
	set.BoolVar(&cfg.Switch, "switch", false,
		"move running clients to the target and back through a gateway, then keep running; --for starts after that")
	flags.register(cmd, "log-level", "log-format")
	return cmd
}

// demoSettings returns the settings of the demo's mirror.
func demoSettings(cfg demo.Config, listen string, flags *settingFlags) config.File {
	s := cfg.Settings()
	s.Server.Listen = listen
	s.Log.Level = "off"                                       // the expected errors of an outage would hide the steps
	_ = applyKeyFlags(flags.set, s.Keys(), flags.keyFlags...) // only sizes can fail
	return s
}
