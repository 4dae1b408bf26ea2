package program

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/config/legacyflags"
	"github.com/causeway-mirror/causeway/internal/lines"
	"github.com/causeway-mirror/causeway/internal/redact"
)

// Exit codes, as docs/cli.md lists them.
const (
	OK      = 0
	Failure = 1
	Usage   = 2
	Fault   = 70
)

var (
	// ErrUsage says that the command line itself is wrong.
	ErrUsage = errors.New("try -help")
	// ErrFault says that the process itself is at fault.
	ErrFault = errors.New("internal fault")
)

// LastWords is how long a process that ends waits for the reader of its log.
const LastWords = 2 * time.Second

// Program is one that takes uReplicator's options.
type Program struct {
	Name    string
	Options func() []legacyflags.Option
}

// Run is the program without its process: arguments in, exit code out. Where the arguments ask for no more than the version or the usage, work is not
// called.
func (p Program) Run(args []string, stdout, stderr io.Writer, work func() error) (code int) {
	defer func() {
		if fault := recover(); fault != nil {
			fmt.Fprintf(stderr, "%s: internal fault: %v\n%s", p.Name, fault, debug.Stack())
			code = Fault
		}
	}()
	if legacyflags.AsksVersion(args) {
		fmt.Fprintln(stdout, p.Name, Version(), Revision(), runtime.Version())
		return OK
	}
	if legacyflags.AsksUsage(args) {
		fmt.Fprint(stdout, legacyflags.Usage(p.Name, p.Options()))
		return OK
	}
	return p.Report(work(), stderr)
}

// Report prints an error, one line a fault, and gives the exit code.
func (p Program) Report(err error, stderr io.Writer) int {
	if err == nil {
		return OK
	}
	PrintError(stderr, p.Name, err.Error())
	switch {
	case errors.Is(err, ErrUsage):
		return Usage
	case errors.Is(err, ErrFault):
		return Fault
	}
	return Failure
}

// PrintError prints each line of text after the program's name, with secrets masked. It waits at most LastWords for
// the reader, so that a failed process always exits.
func PrintError(stderr io.Writer, name, text string) {
	queue := lines.NewQueue()
	defer queue.Serve()(LastWords)
	for line := range strings.SplitSeq(redact.Text(text), "\n") {
		fmt.Fprintln(queue.To(stderr), name+": "+line)
	}
}

// The Makefile sets both with the linker's -X flag.
var version, revision = "dev", ""

// Version returns the release that this program was built as, or "dev".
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
