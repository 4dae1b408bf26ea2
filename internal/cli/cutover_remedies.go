package cli

// This file builds the command lines with which an operator repeats a cutover command.

import (
	"fmt"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/cmdline"
)

// command returns the operator's command.
func (c *cutoverCommand) command() cmdline.Cutover {
	command := c.request.CommandFor(c.route, c.request.Topics).Accepting(c.acceptFlag...)
	command.ExportFile = c.exportFile
	return command
}

// withAcceptingCommand adds the command that continues despite all blockers, if there is one. The operator can neither
// repair nor stop a hostile client or gateway, so the remedies of the blockers may not help.
func (c *cutoverCommand) withAcceptingCommand(err error, blockers []finding.Finding) error {
	if err == nil || c.request.To == "" || len(blockers) == 0 {
		return err
	}
	command := c.command()
	for i := range blockers {
		if !blockers[i].Acceptable {
			return err
		}
		for _, risk := range summary.RisksToAccept(&blockers[i]) {
			command = command.Accepting(string(risk))
		}
	}
	return fmt.Errorf("%w; to accept these risks, run `%s`", err, c.addReportFlag(command.String()))
}

// withoutExport returns the command line that gives up the records of a plan, instead of exporting them.
func (c *cutoverCommand) withoutExport(plan *cutover.Plan) string {
	command := c.command()
	command.ExportFile = ""
	for i := range plan.UniqueRecords {
		command = command.Accepting(string(plan.UniqueRecords[i].Code.Risk()))
	}
	return c.addReportFlag(command.String())
}

// addOwnFlags adds the flags that the server does not know to a command line that repeats the operator's command.
func (c *cutoverCommand) addOwnFlags(line string) string {
	if !c.command().IsRepeatedBy(line) {
		return line
	}
	if c.exportFile != "" {
		for _, accepted := range c.command().Accept { // see parse
			line = cmdline.WithAccepted(line, accepted)
		}
		line = cmdline.WithFlag(line, "export-stranded", c.exportFile)
	}
	return c.addReportFlag(line)
}

// addReportFlag adds --report to a command line, unless that would overwrite the report of a dry run.
func (c *cutoverCommand) addReportFlag(line string) string {
	if c.reportFile == "" || c.request.DryRun {
		return line
	}
	return cmdline.WithFlag(line, "report", c.reportFile)
}
