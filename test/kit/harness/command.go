package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Command is a program that runs to its end.
type Command struct {
	// Line is the program and its arguments. The programs causeway, causeway-worker, causeway-controller,
	// causeway-manager and testkit.ShortTimers are built from this module. Other programs are searched in the PATH.
	Line  []string
	Dir   string   // the working directory; the default is the directory of the test's package
	Env   []string // additional environment variables, as NAME=value
	Stdin string
	// Timeout replaces testkit.Timeout for a command that needs minutes even on an idle machine.
	Timeout time.Duration
}

// Result is the outcome of a command.
type Result struct {
	Line           []string
	Code           int // the exit code
	Stdout, Stderr string
}

// Run runs the command. It fails the test if the program cannot be started, or does not exit within its timeout.
func (c Command) Run(t testing.TB) Result {
	t.Helper()
	program := resolve(t, c.Line[0])
	// The command must also run in a cleanup function, when the test's context is already canceled.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), cmp.Or(c.Timeout, testkit.Timeout))
	defer cancel()

	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(ctx, program, c.Line[1:]...)
	cmd.Dir = c.Dir
	cmd.Env = append(os.Environ(), c.Env...)
	cmd.Stdin = strings.NewReader(c.Stdin)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.WaitDelay = 10 * time.Second // the timeout kills a shell, but not its children, which keep the output open
	err := cmd.Run()

	result := Result{Line: c.Line, Code: cmd.ProcessState.ExitCode(), Stdout: stdout.String(), Stderr: stderr.String()}
	require.NoError(t, ctx.Err(), "%s", result)
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		require.NoError(t, err, "%s", result)
	}
	return result
}

// Run runs a command line with the defaults of Command.
func Run(t testing.TB, line ...string) Result {
	t.Helper()
	return Command{Line: line}.Run(t)
}

// BrowserScript returns the command for a script of test/real/ui. chromium is the result of testkit.Browser. Each step of a
// script has its own timeout, whose error names the step, so the timeout of the command is longer.
func BrowserScript(chromium, script string, args ...string) Command {
	return Command{
		Line:    append([]string{"node", "../../real/ui/" + script}, args...),
		Env:     []string{"CHROMIUM=" + chromium},
		Timeout: 5 * testkit.Timeout,
	}
}

// Needs skips the test unless the programs are installed.
func Needs(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("needs %s: %v", program, err)
		}
	}
}

// Err returns an error with the command's output, or nil if the exit code is 0.
func (r Result) Err() error {
	if r.Code == 0 {
		return nil
	}
	return errors.New(r.String())
}

// OK requires the exit code 0, and returns the standard output.
func (r Result) OK(t testing.TB) string {
	t.Helper()
	require.NoError(t, r.Err())
	return r.Stdout
}

// String returns the command line, the exit code and all output.
func (r Result) String() string {
	return fmt.Sprintf("%s: exit code %d\n%s%s", strings.Join(r.Line, " "), r.Code, r.Stdout, r.Stderr)
}

// resolve returns the path of one of this module's programs, and any other name unchanged.
func resolve(t testing.TB, program string) string {
	t.Helper()
	switch program {
	case "causeway", "causeway-worker", "causeway-controller", "causeway-manager", testkit.ShortTimers:
		return testkit.Program(t, program)
	default:
		return program
	}
}
