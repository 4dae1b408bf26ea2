package cli

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/term"

	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/printable"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/status"
)

const clearLine = "\r\x1b[K"

// screen shares a terminal between log lines and a status line that is redrawn in place. If the output is not a
// terminal, each update of the status line is printed as a new line.
type screen struct {
	out      io.Writer // the underlying output, used to query the terminal
	to       io.Writer // receives the output: either out itself, or a queue that writes to out
	terminal bool
	// json is a logger that is set only with --log-format json. Every line is then written through this logger, and the
	// status line is not redrawn.
	json hclog.Logger

	mu sync.Mutex // guards line and serializes writes
	// line is the current status line. Log lines are written above it.
	line string
}

func newScreen(out io.Writer) *screen {
	return &screen{out: out, to: printable.Raw(out), terminal: isTerminal(out)}
}

// openConsole returns the screen and the log writer of a long-running command. Both write through a queue, so a blocked
// stdout or stderr cannot block the process. Call finish to flush the queues.
func openConsole(logFormat string, stdout, stderr io.Writer) (console *screen, log io.Writer, finish func()) {
	stdout = printable.Raw(stdout) // the screen and the logger escape their lines
	stderr = printable.Raw(stderr)
	shown := program.NewOutputQueue()
	logged := program.NewOutputQueue()
	finishShown := shown.Serve()
	finishLogged := logged.Serve()
	finish = func() {
		var both sync.WaitGroup // flush concurrently, so that the two timeouts do not add up
		both.Go(func() { finishShown(program.LogFlushTimeout) })
		finishLogged(program.LogFlushTimeout)
		both.Wait()
	}

	console = newScreen(stdout)
	console.to = shown.To(stdout)
	// As in text format, progress messages are printed regardless of the configured log level.
	if logFormat == "json" {
		console.terminal = false
		console.json = program.NewLogger("causeway", "info", logFormat, console.to)
	}
	if console.terminal && isTerminal(stderr) { // stdout and stderr are almost certainly the same terminal
		return console, &logWriter{screen: console, w: shown.To(stderr)}, finish
	}
	return console, logged.To(stderr), finish
}

// isTerminal reports whether w is a terminal.
func isTerminal(w io.Writer) bool {
	f, ok := printable.Raw(w).(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// terminalWidth returns the width of w in characters, or 0 if w is not a terminal or its size is unknown.
func terminalWidth(w io.Writer) int {
	if f, ok := printable.Raw(w).(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil {
			return width
		}
	}
	return 0
}

// show replaces the status line.
func (s *screen) show(line string) {
	if s.json != nil {
		s.json.Info("mirror progress", "summary", line)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	line = printable.Text(line)
	if !s.terminal {
		fmt.Fprintln(s.to, line)
		return
	}
	s.line = s.fit(line)
	fmt.Fprint(s.to, clearLine+s.line)
}

// fit truncates a line to the terminal's width, because a wrapped line cannot be redrawn in place.
func (s *screen) fit(line string) string {
	width := terminalWidth(s.out)
	if runes := []rune(line); width > 1 && len(runes) >= width {
		return string(runes[:width-1])
	}
	return line
}

// printf prints a permanent line above the status line.
func (s *screen) printf(format string, args ...any) {
	if s.json != nil {
		s.json.Info(fmt.Sprintf(format, args...))
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.aboveLocked(s.to, []byte(printable.Text(fmt.Sprintf(format, args...))+"\n"))
}

func (s *screen) aboveLocked(w io.Writer, text []byte) {
	if s.line != "" {
		fmt.Fprint(s.to, clearLine)
	}
	_, _ = w.Write(text) // a failed write to the console cannot be reported anywhere
	if s.line != "" {
		fmt.Fprint(s.to, s.line)
	}
}

// finish keeps the last status line on the screen and moves the cursor below it.
func (s *screen) finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.line != "" {
		fmt.Fprintln(s.to)
		s.line = ""
	}
}

// logWriter writes to w above the status line.
type logWriter struct {
	screen *screen
	w      io.Writer
}

// Write implements io.Writer. text must consist of whole lines.
func (a *logWriter) Write(text []byte) (int, error) {
	a.screen.mu.Lock()
	defer a.screen.mu.Unlock()
	a.screen.aboveLocked(a.w, text)
	return len(text), nil
}

// Intervals of the progress line. On a terminal the line is redrawn in place. Elsewhere each update adds a line to a
// log, so updates are less frequent.
const (
	progressTerminal = 500 * time.Millisecond
	progressPlain    = 5 * time.Second
	// progressPerPartition lengthens the interval for thousands of partitions, because each update evaluates all of them.
	progressPerPartition = time.Millisecond
)

// progress formats the verdicts on the routes as a one-line summary.
type progress struct {
	lastLag int64
	lastAt  time.Time
	// catchUpRate is the smoothed rate at which the lag shrinks, in records per second.
	catchUpRate float64
}

// line describes the routes as of now. It starts with the verdict on the first unhealthy route, because the terminal may
// cut off the end of the line.
func (p *progress) line(routes []status.Route, now time.Time) string {
	if len(routes) == 0 {
		return errNoRoutes.Error()
	}
	shown := &routes[max(0, slices.IndexFunc(routes, func(r status.Route) bool { return !r.Healthy }))]
	var total status.Totals
	partitions := 0
	caughtUp := true
	for i := range routes {
		r := &routes[i]
		if r.Healthy && (r.Promoted || len(r.Partitions) == 0) {
			continue // the route has ended, or other processes have its partitions
		}
		if total.LagRecords >= 0 && r.LagRecords >= 0 {
			total.LagRecords += r.LagRecords
		} else {
			total.LagRecords = -1
		}
		total.RecordsPerSecond += r.RecordsPerSecond
		total.BytesPerSecond += r.BytesPerSecond
		partitions += partitionCount(r)
		caughtUp = caughtUp && r.CaughtUp
	}

	if partitions == 0 {
		total.LagRecords = -1
		caughtUp = false
	}
	verdict := summary.Verdict(shown, summary.Context{})
	text := fmt.Sprintf("%s  %s  lag %s  %s records/s  %s", verdict, human.Plural(partitions, "partition"),
		countText(total.LagRecords), compactNumber(total.RecordsPerSecond), human.Throughput(total.BytesPerSecond))
	if len(routes) > 1 && shown.Summary != "" {
		text = "route " + shown.Name + ": " + text
	}

	p.observe(max(total.LagRecords, 0), now)
	switch lag := float64(total.LagRecords); {
	case !shown.Healthy:
		if details, found := strings.CutPrefix(shown.Reason, shown.Summary+": "); found {
			text += "  (" + details + ")"
		}
		return text
	case caughtUp:
		return text + "  caught up"
	case lag <= total.RecordsPerSecond: // the lag is unknown, or its records are in flight
		return text
	case p.catchUpRate < 1:
		return text + "  not catching up"
	default:
		return text + "  caught up in " + seconds(lag/p.catchUpRate)
	}
}

func (p *progress) observe(lag int64, now time.Time) {
	if elapsed := now.Sub(p.lastAt).Seconds(); !p.lastAt.IsZero() && elapsed > 0 {
		weight := 1 - math.Exp(-elapsed/5) // average over about five seconds
		p.catchUpRate += weight * (float64(p.lastLag-lag)/elapsed - p.catchUpRate)
	}
	p.lastLag = lag
	p.lastAt = now
}

// showProgress updates the progress line until ctx ends.
func showProgress(ctx context.Context, console *screen, routes func() []status.Route) {
	every := progressPlain
	if console.terminal {
		every = progressTerminal
	}
	var p progress
	for pause := every; backoff.Sleep(ctx, pause); {
		all := routes()
		partitions := 0
		console.show(p.line(all, time.Now()))
		for i := range all {
			partitions += partitionCount(&all[i])
		}
		pause = max(every, time.Duration(partitions)*progressPerPartition)
	}
	console.finish()
}
