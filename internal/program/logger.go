package program

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/printable"
)

// NewLogger returns the logger of a program. format is text or json. SetLevel changes the level of all subloggers too.
// A sublogger named audit writes at every level except off, so a quiet log still shows who changed what. Repeated
// warnings and errors are omitted and counted.
func NewLogger(name, level, format string, w io.Writer) hclog.Logger {
	seen := &repeats{counts: map[kind]int{}}
	options := hclog.LoggerOptions{
		Name:       name,
		Level:      hclog.LevelFromString(level),
		JSONFormat: format == "json",
		Output:     printable.Writer{To: w}, // hclog writes each entry with one call
		Mutex:      &sync.Mutex{},
	}

	audit := options
	audit.Level = hclog.Info
	audit.Exclude = func(hclog.Level, string, ...any) bool { return seen.log.GetLevel() == hclog.Off }
	options.SubloggerHook = func(sub hclog.Logger) hclog.Logger {
		if strings.HasSuffix(sub.Name(), ".audit") {
			sub = hclog.New(&audit).ResetNamed(sub.Name()).With(sub.ImpliedArgs()...)
		}
		return limited{sub, seen}
	}
	seen.log = hclog.New(&options)
	return limited{seen.log, seen}
}

// limited is a logger that rate-limits repeated warnings and errors. Info lines are not limited, because each one
// records a state change or an audit entry. Debug lines are not limited either.
type limited struct {
	hclog.Logger

	seen *repeats
}

// eventPrefix starts the log message of every event. Events are never suppressed, because an event may be the only
// evidence of lost records.
const eventPrefix = "event: "

// Log writes a line, unless the same message has already been logged too many times in the current interval.
func (l limited) Log(level hclog.Level, msg string, args ...any) {
	if level < l.GetLevel() {
		return
	}
	if level < hclog.Warn || strings.HasPrefix(msg, eventPrefix) || l.seen.allow(kind{level, l.Name(), msg}) {
		l.Logger.Log(level, msg, quoteJoinedErrors(args)...)
	}
}

// quoteJoinedErrors keeps an error with several lines in the form key="value". hclog would format it as an indented
// block, which is hard to read after its newlines have been escaped.
func quoteJoinedErrors(args []any) []any {
	args = slices.Clone(args)
	for i, arg := range args {
		if _, isError := arg.(error); !isError {
			continue
		}
		if text := fmt.Sprint(arg); strings.Contains(text, "\n") {
			args[i] = hclog.Quote(text)
		}
	}
	return args
}

// Warn calls Log with the level Warn.
func (l limited) Warn(msg string, args ...any) { l.Log(hclog.Warn, msg, args...) }

// Error calls Log with the level Error.
func (l limited) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }

const (
	repeatWindow = time.Minute
	maxRepeats   = 10   // maximum log lines with the same message per repeatWindow
	maxKinds     = 1000 // maximum distinct messages counted per interval; further messages share one counter
)

// repeats counts how many times each message is logged in an interval. Its timer runs only while a summary of
// suppressed lines is pending, so it does not need to be closed.
type repeats struct {
	log hclog.Logger // not rate-limited

	mu         sync.Mutex // guards the fields below
	counts     map[kind]int
	ends       time.Time
	summaryDue bool // lines were suppressed, and a call to summarize is scheduled
}

// kind is the key by which log lines are recognized as repetitions. It excludes the structured log fields, because they
// vary. For example, each connection has a different port.
type kind struct {
	level         hclog.Level
	name, message string
}

// allow counts a line and reports whether it should be written.
func (r *repeats) allow(k kind) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); !r.summaryDue && !now.Before(r.ends) {
		clear(r.counts)
		r.ends = now.Add(repeatWindow)
	}
	if r.counts[k] == 0 && len(r.counts) >= maxKinds {
		k = kind{level: k.level, message: "others"}
	}

	r.counts[k]++
	if r.counts[k] <= maxRepeats {
		return true
	}
	if !r.summaryDue {
		r.summaryDue = true
		time.AfterFunc(time.Until(r.ends), r.summarize)
	}
	return false
}

// summarize ends the current rate-limiting interval and logs how many times each message was suppressed.
func (r *repeats) summarize() {
	r.mu.Lock()
	counts := r.counts
	r.counts = map[kind]int{}
	r.summaryDue = false
	r.mu.Unlock()
	for k, n := range counts {
		if n > maxRepeats {
			r.log.Log(k.level, "suppressed repeated log lines", "logger", k.name, "line", k.message,
				"suppressed", n-maxRepeats)
		}
	}
}
