package lines

import (
	"io"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// NewLogger is the log of a program; format is text or json. What is named audit below it is written at every level but off: who wants a quiet
// log has not asked to forget who changed what. Warnings and errors that repeat are left out, and counted.
func NewLogger(name, level, format string, w io.Writer) hclog.Logger {
	least := hclog.LevelFromString(level)
	seen := &repeats{counts: map[kind]int{}}
	seen.log = hclog.New(&hclog.LoggerOptions{
		Name: name, Level: least, JSONFormat: format == "json", Output: w, IndependentLevels: true,
		SubloggerHook: func(sub hclog.Logger) hclog.Logger {
			if strings.HasSuffix(sub.Name(), ".audit") && least != hclog.Off {
				sub.SetLevel(hclog.Info)
			}
			return limited{sub, seen}
		},
	})
	return limited{seen.log, seen}
}

// limited is a logger that does not repeat itself without end. Info is for changes of state and the audit, of which each counts, and who asks for
// debug wants it all.
type limited struct {
	hclog.Logger

	seen *repeats
}

// eventMessage is the message of all events. Each is a fact of its own, and may be the only trace of records that were lost.
const eventMessage = "event"

// Log writes a line unless there were too many of its kind.
func (l limited) Log(level hclog.Level, msg string, args ...any) {
	if level < l.GetLevel() {
		return
	}
	if level < hclog.Warn || msg == eventMessage || l.seen.takes(kind{level, l.Name(), msg}) {
		l.Logger.Log(level, msg, args...)
	}
}

// Warn is Log at that level.
func (l limited) Warn(msg string, args ...any) { l.Log(hclog.Warn, msg, args...) }

// Error is Log at that level.
func (l limited) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }
