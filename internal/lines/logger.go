package lines

import (
	"io"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"
)

// NewLogger returns the logger of a program. format is text or json. SetLevel changes the level of all subloggers too.
// A sublogger named audit writes at every level except off, so a quiet log still shows who changed what. Repeated
// warnings and errors are omitted and counted.
func NewLogger(name, level, format string, w io.Writer) hclog.Logger {
	seen := &repeats{counts: map[kind]int{}}
	options := hclog.LoggerOptions{
		Name: name, Level: hclog.LevelFromString(level), JSONFormat: format == "json", Output: w, Mutex: &sync.Mutex{},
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

// eventPrefix starts the log message of every event. Events are never suppressed, because an event may be the only evidence
// of lost records.
const eventPrefix = "event: "

// Log writes a line, unless the same message has already been logged too many times in the current interval.
func (l limited) Log(level hclog.Level, msg string, args ...any) {
	if level < l.GetLevel() {
		return
	}
	if level < hclog.Warn || strings.HasPrefix(msg, eventPrefix) || l.seen.allow(kind{level, l.Name(), msg}) {
		l.Logger.Log(level, msg, args...)
	}
}

// Warn calls Log with the level Warn.
func (l limited) Warn(msg string, args ...any) { l.Log(hclog.Warn, msg, args...) }

// Error calls Log with the level Error.
func (l limited) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }
