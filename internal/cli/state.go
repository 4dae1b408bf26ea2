package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/app/migrate"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/program"
)

func newState(stdout, stderr io.Writer) *cobra.Command {
	return group("state", "Manage the stored state of a stopped mirror", newStateMigrate(stdout, stderr))
}

func newStateMigrate(stdout, stderr io.Writer) *cobra.Command {
	var (
		fromPath, toPath string
		timeout          time.Duration
		out              output
	)
	cmd := &cobra.Command{
		Use: "migrate", Short: "Copy the checkpoints and settings of a stopped mirror between a directory, ZooKeeper and Kafka", Args: argsFromUsage,
		Example: `  causeway state migrate --from zookeeper.yaml --to kafka.yaml`,
		RunE: action(func(ctx context.Context) error {
			from, fromErr := loadFile("--from", fromPath)
			to, toErr := loadFile("--to", toPath)
			if err := errors.Join(fromErr, toErr, config.Positive("--timeout", conf.Duration(timeout))); err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			result, err := migrate.Run(ctx, &from, &to, program.NewLogger("causeway", "error", "text", stderr))
			if err != nil {
				return err
			}
			return out.print(stdout, result, func(*table) {
				fmt.Fprintf(stdout, "copied %s, the settings of %s and %s from %s to %s\n", human.Plural(result.Checkpoints, "checkpoint"),
					human.Plural(result.Settings, "topic"), human.Plural(result.Commands, "pending command"), result.From, result.To)
			})
		}),
	}
	cmd.Flags().StringVar(&fromPath, "from", "", "YAML configuration `FILE` with which the mirror has run")
	cmd.Flags().StringVar(&toPath, "to", "", "YAML configuration `FILE` with which the mirror will run")
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "time limit for the whole migration")
	out.flag(cmd)
	return cmd
}

// loadFile reads and validates the configuration file of any program. flag names the flag that holds the path.
func loadFile(flag, path string) (config.File, error) {
	if path == "" {
		return config.File{}, &exitError{exitUsage, errors.New(flag + ": is required")}
	}
	f := settingFlags{set: pflag.NewFlagSet("", pflag.ContinueOnError), config: path}
	file, err := f.loadAny()
	return file, config.PrefixEach(config.StripFlagNames(err), flag+": ")
}
