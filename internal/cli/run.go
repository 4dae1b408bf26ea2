package cli

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/printable"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// Exit codes, as docs/reference/commands.md lists them.
const (
	exitOK       = 0
	exitFailure  = 1
	exitUsage    = 2
	exitInternal = 70
)

// exitError carries an exit code. If err is nil, nothing is printed, because the command has already printed its
// result.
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

// Run runs the causeway program with the given arguments and returns its exit code.
func Run(ctx context.Context, args []string, stdout, stderr io.Writer) (code int) {
	defer func() {
		if p := recover(); p != nil {
			fmt.Fprintln(stderr, "causeway: internal error:", p)
			_, _ = printable.Raw(stderr).Write(debug.Stack())
			code = exitInternal
		}
	}()
	// Cobra's own commands write several lines at once. Of these, only a completion has names, and it omits unusual ones.
	ofCobra := []string{"help", "completion", cobra.ShellCompRequestCmd, cobra.ShellCompNoDescRequestCmd}
	if len(args) == 0 || !slices.Contains(ofCobra, args[0]) {
		stdout = printable.Writer{To: stdout}
		stderr = printable.Writer{To: stderr}
	}

	root := newRoot(stdout, stderr)           //nolint:contextcheck // cobra carries ctx to the commands
	root.SetArgs(append([]string{}, args...)) // with nil, cobra would read os.Args
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		registerCompletions(root) //nolint:contextcheck // a completion gets ctx from its command
	}
	return report(root.ExecuteContext(ctx), stderr)
}

// report prints an error and returns its exit code. Commands always return an exitError, so any other error comes from
// cobra's parsing and is a usage error.
func report(err error, stderr io.Writer) int {
	if err == nil {
		return exitOK
	}
	exit, ours := errors.AsType[*exitError](err)
	if !ours {
		program.PrintError(stderr, "causeway", errors.Join(err, errors.New("try --help")))
		return exitUsage
	}
	if exit.err != nil {
		program.PrintError(stderr, "causeway", err)
	}
	return exit.code
}

// action adapts a function to cobra's RunE. An error results in exit code 1 unless it carries another code.
func action(f func(ctx context.Context) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error { return withExitCode(cmd.Context(), f(cmd.Context())) }
}

// withExitCode attaches an exit code to a command's error. An error that was caused by an interrupt is replaced with
// "interrupted".
func withExitCode(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	exit := &exitError{exitFailure, err}
	if errors.Is(err, program.ErrInternal) {
		exit.code = exitInternal
	}
	errors.As(err, &exit) // a command may choose another code
	if ctx.Err() != nil && (errors.Is(exit, context.Canceled) || errors.Is(exit, context.Cause(ctx))) {
		return &exitError{exit.code, program.WithLogFormat(program.LogFormat(err), errors.New("interrupted"))}
	}
	return exit
}

func newRoot(stdout, stderr io.Writer) *cobra.Command {
	root := &cobra.Command{
		Use:           "causeway",
		Short:         "Mirror Kafka topics from one cluster to another, exactly once",
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          knownCommand,
		RunE:          help,
		Version:       program.Version(), // enables --version
	}
	root.SetVersionTemplate("causeway " + program.Version() + "  " + program.Revision() + "  " + runtime.Version() + "\n")
	root.SetFlagErrorFunc(flagError)
	root.SetOut(stdout)
	root.SetErr(stderr)
	section := func(title string, commands ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, cmd := range commands {
			cmd.GroupID = title
		}
		root.AddCommand(commands...)
	}
	section("Start a mirror", newDemo(stdout, stderr), newCheck(stdout, stderr), newConfig(stdout), newRun(stdout, stderr))
	section("Inspect a mirror", newStatus(), newEvents(), newWait(), newVerify(stdout, stderr), newSync(), newSchemas())
	section("Choose what is mirrored", newRoutes(), newTopics(stdout, stderr), newPartitions(), newGroups(stderr))
	section("Move clients to the other cluster",
		newCutover(cutover.Promote, stdout, stderr), newCutover(cutover.Failover, stdout, stderr),
		newCutover(cutover.Failback, stdout, stderr),
		newCutovers(stdout, stderr), newGaps(stderr), newGateway(stdout, stderr), newGateways())
	section("Maintain and repair", newWorkers(), newDeadLetters(), newOffsets(), newBackup(), newRestore(),
		newState(stdout, stderr), newZooKeeper(stdout), newPing(), newLogLevel(), newSupportBundle(), newVersion(stdout))
	printHelp := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		addHelp(cmd)
		cmd.SetOut(printable.Raw(cmd.OutOrStdout()))
		printHelp(cmd, args)
	})
	return root
}

//go:embed help.yaml
var helpFile []byte

// helpTexts returns the entries of help.yaml by command path.
var helpTexts = sync.OnceValue(func() (texts map[string]struct{ Text, Examples string }) {
	if err := yaml.Unmarshal(helpFile, &texts); err != nil {
		panic("BUG: " + err.Error())
	}
	return texts
})

// addHelp completes the long help of a command, and sets its examples. A group shows the examples of its commands.
func addHelp(cmd *cobra.Command) {
	entry, found := helpTexts()[cmd.CommandPath()]
	if found {
		cmd.Long = cmd.Short + "\n\n" + strings.TrimSpace(cmd.Long+"\n"+entry.Text)
	} else {
		for _, child := range cmd.Commands() {
			entry.Examples = strings.TrimSpace(entry.Examples) + "\n" + helpTexts()[child.CommandPath()].Examples
		}
	}
	for line := range strings.Lines(strings.TrimSpace(entry.Examples)) {
		cmd.Example += "  " + line
	}
}

// group returns a command that only has subcommands.
func group(use, short string, children ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: knownCommand, RunE: help}
	cmd.AddCommand(children...)
	return cmd
}

// knownCommand rejects an unknown subcommand and suggests the closest name.
func knownCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if args[0] == "standalone" && !cmd.HasParent() {
		return errors.New(`unknown command "standalone"; use "causeway run --state DIR" for one process with a state directory`)
	}
	var names []string
	for _, child := range cmd.Commands() {
		if slices.Contains(child.SuggestFor, args[0]) { // the word is equally close to another command
			names = []string{child.Name()}
			break
		}
		if child.IsAvailableCommand() {
			names = append(names, child.Name())
		}
	}
	return fmt.Errorf("unknown command %q%s", args[0], yamlconf.DidYouMean(args[0], names, ""))
}

func help(cmd *cobra.Command, _ []string) error { return cmd.Help() }
