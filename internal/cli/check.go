package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/cli/check"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/human"
)

// checkCommand is the pre-flight of a mirror. It changes nothing anywhere.
type checkCommand struct {
	flags   settingFlags
	out     output
	timeout time.Duration
	stdout  io.Writer
}

func newCheck(stdout io.Writer) *cobra.Command {
	c := &checkCommand{stdout: stdout}
	cmd := &cobra.Command{
		Use: "check", Short: "Look at both clusters for what would stop a mirror, changing nothing: exit 0 when nothing would", Args: asUsed,
		Example: `  causeway check --config causeway.yaml`,
		RunE:    action(c.run),
	}
	c.flags.all(cmd) // what is told to standalone may be checked as it is
	c.out.flag(cmd)
	cmd.Flags().DurationVar(&c.timeout, "timeout", time.Minute, "how long the whole check may take")
	return cmd
}

func (c *checkCommand) run(ctx context.Context) error {
	s, err := c.flags.loadAny()
	if err = errors.Join(err, config.Positive("--timeout", conf.Duration(c.timeout))); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	// Open transactions get 3 s to end, and less if that would use up a short timeout.
	report, err := check.Run(limited, check.Config{File: &s, TransactionWait: min(3*time.Second, c.timeout/20)})
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	err = c.out.print(c.stdout, report.Findings, func(*table) {
		for _, f := range report.Findings {
			fmt.Fprintln(c.stdout, f)
		}
		fmt.Fprintf(c.stdout, "%s, %s\n", human.Plural(report.Count(check.Error), "error"), human.Plural(report.Count(check.Warning), "warning"))
	})
	if err == nil && report.Count(check.Error) > 0 {
		err = &exitError{exitFailure, nil}
	}
	return err
}
