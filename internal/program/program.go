package program

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/printable"
	"github.com/causeway-mirror/causeway/internal/redact"
)

// Exit codes. See docs/reference/commands.md.
const (
	OK            = 0
	Failure       = 1
	Usage         = 2
	InternalError = 70
)

var (
	// ErrUsage means that the command line is invalid.
	ErrUsage = errors.New("try -help")
	// ErrInternal means that the process failed because of an internal error, and not because of its input.
	ErrInternal = errors.New("internal error")
)

// LogFlushTimeout is how long an exiting process waits for its remaining log output to be written.
const LogFlushTimeout = 2 * time.Second

// Program is a command that accepts uReplicator's options.
type Program struct {
	Name  string
	Usage string // the help text
}

// Run calls the function work and returns the exit code. If the arguments request the version or the usage text, Run
// prints that instead. A panic in work is reported as an internal error.
func (p Program) Run(args []string, stdout, stderr io.Writer, work func() error) (code int) {
	defer func() {
		if panicked := recover(); panicked != nil {
			fmt.Fprintf(stderr, "%s: internal error: %v\n%s", p.Name, panicked, debug.Stack())
			code = InternalError
		}
	}()
	if len(args) == 1 && (args[0] == "-version" || args[0] == "--version") {
		fmt.Fprintln(stdout, p.Name, Version(), Revision(), runtime.Version())
		return OK
	}
	asksForHelp := func(arg string) bool { return arg == "-help" || arg == "--help" || arg == "-h" }
	if len(args) == 0 || slices.ContainsFunc(args, asksForHelp) {
		fmt.Fprint(stdout, p.Usage)
		return OK
	}
	return p.Report(work(), stderr)
}

// Report prints err, one line per error, and returns the exit code.
func (p Program) Report(err error, stderr io.Writer) int {
	if err == nil {
		return OK
	}
	PrintError(stderr, p.Name, err)
	switch {
	case errors.Is(err, ErrUsage):
		return Usage
	case errors.Is(err, ErrInternal):
		return InternalError
	}
	return Failure
}

// UnlessStopped returns err, or nil if err only reports that a signal has ended ctx.
func UnlessStopped(ctx context.Context, err error) error {
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil
	}
	return err
}

// logFormatError wraps an error together with the log format in which it must be printed.
type logFormatError struct {
	format string
	err    error
}

func (e *logFormatError) Error() string { return e.err.Error() }
func (e *logFormatError) Unwrap() error { return e.err }

// WithLogFormat attaches the value of log.format to a fatal error, so that PrintError uses the same format as the log.
// It returns nil if err is nil.
func WithLogFormat(format string, err error) error {
	if err == nil {
		return nil
	}
	return &logFormatError{format, err}
}

// LogFormat returns the format that WithLogFormat attached to err, or "" if there is none.
func LogFormat(err error) string {
	if e, ok := errors.AsType[*logFormatError](err); ok {
		return e.format
	}
	return ""
}

// PrintError prints each line of err after the program's name, with secrets masked. If the error's log format is json,
// it prints each line as a JSON log entry. If stderr blocks, PrintError waits at most LogFlushTimeout, so that a failed
// process always exits.
func PrintError(stderr io.Writer, name string, err error) {
	queue := NewOutputQueue()
	flush := queue.Serve()
	defer flush(LogFlushTimeout)
	stderr = printable.Raw(stderr)
	for _, line := range printable.ErrorLines(err) {
		line = redact.Text(line)
		if LogFormat(err) == "json" { // a new logger for each line, so that no line is rate-limited
			NewLogger(name, "error", "json", queue.To(stderr)).Error("exiting because of an error", "error", line)
		} else {
			fmt.Fprintln(queue.To(stderr), name+": "+line)
		}
	}
}

// version is the version of the source code. The Makefile reads it from this line. Builds set both variables with the
// linker's -X flag.
var version, revision = "0.1.0", ""

// Version returns the release that this program was built as.
func Version() string { return version }

// Revision returns the commit that this program was built from, or "unknown".
func Revision() string {
	if revision != "" {
		return revision
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return s.Value
			}
		}
	}
	return "unknown"
}
