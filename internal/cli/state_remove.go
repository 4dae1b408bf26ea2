package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/cli/remove"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// stateRemoveCommand implements `causeway state remove`.
type stateRemoveCommand struct {
	flags           settingFlags
	prompt          prompt
	out             output
	dryRun, details bool
	timeout         time.Duration
	stdout, stderr  io.Writer
}

func newStateRemove(stdout, stderr io.Writer) *cobra.Command {
	c := &stateRemoveCommand{stdout: stdout, stderr: stderr}
	cmd := &cobra.Command{
		Use:   "remove",
		Short: "Remove what a stopped mirror has left on the clusters, but no mirrored topic",
		Args:  argsFromUsage,
		RunE:  action(c.run),
	}
	c.flags.registerAll(cmd) // the command accepts the same flags as `causeway run`
	c.prompt.register(cmd)
	c.out.flag(cmd)
	cmd.Flags().BoolVar(&c.dryRun, "dry-run", false, "print the plan and change nothing")
	cmd.Flags().BoolVar(&c.details, "details", false, "also print every group, ACL and topic")
	cmd.Flags().DurationVar(&c.timeout, "timeout", 5*time.Minute,
		"time limit for the removal, after the state topics have been read")
	return cmd
}

func (c *stateRemoveCommand) run(ctx context.Context) error {
	file, err := c.flags.loadAny()
	if err != nil && c.flags.config == "" {
		err = errors.Join(err, errors.New("pass the file (--config) or all flags with which the mirror has run; "+
			"its clusters and topics distinguish its state from that of another mirror"))
	}
	if err = errors.Join(err, config.Positive("--timeout", yamlconf.Duration(c.timeout))); err != nil {
		return err
	}
	options := remove.Options{
		File:    &file,
		DryRun:  c.dryRun,
		Timeout: c.timeout,
		Log:     program.NewLogger("causeway", "error", "text", c.stderr),
	}
	if !c.prompt.yes {
		options.Confirm = func(plan *remove.Report) error {
			c.printLines(c.stderr, plan)
			return c.prompt.ask(ctx, c.stderr, "Remove the deployment?")
		}
	}

	report, err := remove.Run(ctx, options)
	if err != nil {
		return err
	}
	if err = c.out.print(c.stdout, report, func(*table) { c.printLines(c.stdout, report) }); err != nil {
		return err
	}
	if report.Incomplete() {
		return &exitError{exitFailure, nil}
	}
	return nil
}

func (c *stateRemoveCommand) printLines(w io.Writer, report *remove.Report) {
	for _, line := range report.Lines(c.details, c.dryRun) {
		fmt.Fprintln(w, line)
	}
}
