package cli

// This file defines the flags of the cutover commands, and checks their values.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/status"
)

func newCutover(kind cutover.Kind, stdout, stderr io.Writer) *cobra.Command {
	command := &cutoverCommand{stdout: stdout, stderr: stderr}
	command.request.Kind = kind
	cmd := &cobra.Command{Use: string(kind), Args: argsFromUsage}
	withClient(cmd, func(ctx context.Context, mirror *client.Client, names []string) error {
		for _, name := range names { // only a rebuild has arguments
			if !strings.Contains(name, "*") { // no topic has such a name, so it would be a pattern
				name = regexp.QuoteMeta(name)
			}
			command.topics.texts = append(command.topics.texts, name)
		}
		if cmd.Flags().Changed("timeout") { // otherwise a repeated command keeps the timeout of its running plan
			command.request.TimeoutSeconds = command.timeout.Seconds()
		}
		if err := command.parse(); err != nil {
			return err
		}
		command.route = mirror.Route
		mirror = mirror.Completing(command.addOwnFlags)
		return command.run(ctx, mirror)
	})

	command.out.flag(cmd)
	command.register(cmd)

	set := cmd.Flags()
	switch kind {
	case cutover.Promote:
		cmd.Short = "Move topics to the other cluster in a planned cutover"
		set.BoolVar(&command.request.Reverse, "reverse", false,
			"also mirror the topics back, so that the source becomes the standby")
	case cutover.Failover:
		cmd.Short = "Move topics to the standby after the active cluster is lost"
	case cutover.Failback:
		cmd.Short = "Mirror promoted topics back to the old source, and rebuild those that need it"
		set.BoolVar(&command.request.Rebuild, "rebuild", false,
			"rebuild all selected topics, also those that could continue at their cutover offsets")
		set.StringVar(&command.exportFile, "export-stranded", "",
			"first write the records that only the old source has to `FILE`, as JSON lines")
	case cutover.Rebuild:
		cmd.Use += " TOPIC..."
		cmd.Short = "Delete the copy of topics on the standby, and copy them again"
		set.StringVar(&command.exportFile, "export-stranded", "",
			"first write the records that only the standby has to `FILE`, as JSON lines")
	case cutover.Undo:
		cmd.Short = "End a promotion whose clients have stayed on the source, and resume mirroring"
		set.StringVar(&command.exportFile, "export-stranded", "",
			"first write the records that only the target has to `FILE`, as JSON lines")
	case cutover.Retire:
		cmd.Short = "Give up the cluster that topics have left, also as their standby, and accept their known gaps"
	}

	if kind.HasDestination() {
		set.StringVar(&command.request.To, "to", "",
			"name of the `CLUSTER` that the clients will use; required unless the topics are on the route's source")
	}
	if kind != cutover.Rebuild {
		command.topics.flag(set)
	}
	set.DurationVar(&command.timeout, "timeout", cmdline.DefaultTimeout, "how long to wait for the clients and the mirror")
	set.StringSliceVar(&command.acceptFlag, "accept", nil, "continue despite these risks, as `RISK,...`")
	set.BoolVar(&command.request.DryRun, "dry-run", false, "print the plan and change nothing")
	detailsFlag(set, &command.details)
	set.StringVar(&command.reportFile, "report", "", "also save the report to `FILE`, as JSON")
	cmd.SetUsageTemplate(cmd.UsageTemplate() + risksHelp())
	return cmd
}

// risksHelp returns the part of the help that lists the values of --accept.
func risksHelp() string {
	var text strings.Builder
	text.WriteString("\nRisks, for --accept (--dry-run shows which ones apply):\n")
	for _, risk := range status.Risks() {
		fmt.Fprintf(&text, "  %-22s %s\n", risk.Risk, risk.Consequence)
	}
	return text.String()
}

// parse completes the request. It checks the output files now, because a cutover cannot be undone afterwards.
func (c *cutoverCommand) parse() error {
	errs := []error{checkWritable("--report", c.reportFile), checkWritable("--export-stranded", c.exportFile)}
	c.request.Topics = c.topics.texts
	for _, word := range c.acceptFlag {
		risk := status.Risk(word)
		if err := risk.Validate(); err != nil {
			errs = append(errs, config.InvalidValue("--accept", word, err.Error()))
		}
		c.accept = c.accept.With(risk)
		// The server would also accept the records that were written after the export, so acceptsExported handles these risks.
		if c.exportFile == "" || !concernsRecords(risk) {
			c.request.Accept = c.request.Accept.With(risk)
		}
	}

	if c.timeout <= 0 {
		errs = append(errs, config.InvalidValue("--timeout", c.timeout.String(), "must be more than 0s"))
	}
	if c.reportFile != "" && c.exportFile != "" && sameFile(c.reportFile, c.exportFile) {
		errs = append(errs, config.InvalidValue("--report", c.reportFile, "must differ from --export-stranded"))
	}
	return errors.Join(errs...)
}
