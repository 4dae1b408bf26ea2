package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/app/program"
	"github.com/causeway-mirror/causeway/internal/config/conf"
)

// Exit codes, as docs/cli.md lists them.
const (
	exitOK      = 0
	exitFailure = 1
	exitUsage   = 2
	exitFault   = 70
)

// exitError carries an exit code. Without a message nothing is printed: the command has said what there is to say.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func (e *exitError) Unwrap() error { return e.err }

// Run is the program without its process: arguments in, exit code out.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) (code int) {
	defer func() {
		if p := recover(); p != nil {
			fmt.Fprintf(stderr, "causeway: internal fault: %v\n%s", p, debug.Stack())
			code = exitFault
		}
	}()
	root := newRoot(stdout, stderr)           //nolint:contextcheck // cobra carries ctx to the commands
	root.SetArgs(append([]string{}, args...)) // nil would make cobra look at the process's own arguments
	return report(root.ExecuteContext(ctx), stderr)
}

// report prints an error, one line a fault, and returns its exit code. What cobra itself says against is wrong usage; what our commands
// return is an exitError.
func report(err error, stderr io.Writer) int {
	if err == nil {
		return exitOK
	}
	exit, ours := errors.AsType[*exitError](err)
	if !ours {
		program.PrintError(stderr, "causeway", err.Error()+"\ntry --help")
		return exitUsage
	}
	if exit.err != nil {
		program.PrintError(stderr, "causeway", err.Error())
	}
	return exit.code
}

// action turns a command's function into cobra's, and its errors into exit code 1 unless they carry another one.
func action(f func(ctx context.Context) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error { return ended(cmd.Context(), f(cmd.Context())) }
}

// ended gives the error of a command an exit code. An error that only an interrupt has caused becomes "interrupted".
func ended(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	exit := &exitError{exitFailure, err}
	if errors.Is(err, program.ErrFault) {
		exit.code = exitFault
	}
	errors.As(err, &exit) // a command may choose another code
	if ctx.Err() != nil && (errors.Is(exit, context.Canceled) || errors.Is(exit, context.Cause(ctx))) {
		return &exitError{exit.code, errors.New("interrupted")}
	}
	return exit
}

func newRoot(stdout, stderr io.Writer) *cobra.Command {
	root := &cobra.Command{
		Use:           "causeway",
		Short:         "Copy Kafka topics from one cluster to another, batch by batch, each record once",
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          knownCommand,
		RunE:          help,
		Version:       program.Version(), // makes --version
	}
	root.SetVersionTemplate("causeway " + program.Version() + "  " + program.Revision() + "  " + runtime.Version() + "\n")
	root.SetFlagErrorFunc(flagError)
	root.SetOut(stdout)
	root.SetErr(stderr)
	root.AddCommand(
		newDemo(stdout, stderr), newStandalone(stdout, stderr), newGateway(stdout, stderr), newStatus(stdout), newTopics(stdout), newPartitions(stdout),
		newWorkers(stdout), newDeadLetters(stdout), newOffsets(stdout), newBackup(stdout), newRestore(stdout), newEvents(stdout), newWait(stdout),
		newVerify(stdout, stderr), newCheck(stdout), newConfig(stdout), newZooKeeper(stdout), newVersion(stdout),
	)
	return root
}

// group is a command that only holds others.
func group(use, short string, children ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: knownCommand, RunE: help}
	cmd.AddCommand(children...)
	return cmd
}

// knownCommand refuses what stands where the name of a command should.
func knownCommand(cmd *cobra.Command, given []string) error {
	if len(given) == 0 {
		return nil
	}
	var names []string
	for _, child := range cmd.Commands() {
		if child.IsAvailableCommand() {
			names = append(names, child.Name())
		}
	}
	return fmt.Errorf("unknown command %q%s", given[0], conf.DidYouMean(given[0], names, ""))
}

func help(cmd *cobra.Command, _ []string) error { return cmd.Help() }
