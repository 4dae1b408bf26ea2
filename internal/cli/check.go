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

// checkCommand implements `causeway check`, the read-only preflight check of a mirror.
type checkCommand struct {
	flags   settingFlags
	out     output
	timeout time.Duration
	stdout  io.Writer
}

func newCheck(stdout io.Writer) *cobra.Command {
	c := &checkCommand{stdout: stdout}
	cmd := &cobra.Command{
		Use: "check", Short: "Check both clusters for problems that would stop a mirror (read-only; exits with 1 on errors)", Args: argsFromUsage,
		Example: `  causeway check --config causeway.yaml`,
		RunE:    action(c.run),
	}
	c.flags.registerAll(cmd) // `causeway check` accepts the same flags as `causeway standalone`
	c.out.flag(cmd)
	cmd.Flags().DurationVar(&c.timeout, "timeout", time.Minute, "time limit for the whole check")
	return cmd
}

func (c *checkCommand) run(ctx context.Context) error {
	s, err := c.flags.loadAny()
	if err = errors.Join(err, config.Positive("--timeout", conf.Duration(c.timeout))); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	// Wait up to 3 s for open transactions to end, or less if the timeout is short.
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
