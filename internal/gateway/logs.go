package gateway

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// logInterval is the minimum time between two warnings or errors with the same message.
const logInterval = 5 * time.Second

// limitedLogger limits the rate of the warnings and errors that clients can cause. The messages must be constants.
type limitedLogger struct {
	hclog.Logger

	history *logHistory
}

type logHistory struct {
	mu         sync.Mutex // guards the fields below, whose keys are messages
	logged     map[string]time.Time
	suppressed map[string]int
}

func limitRate(log hclog.Logger) hclog.Logger {
	return limitedLogger{log, &logHistory{logged: map[string]time.Time{}, suppressed: map[string]int{}}}
}

// With returns a logger that shares the limit.
func (l limitedLogger) With(args ...any) hclog.Logger {
	return limitedLogger{l.Logger.With(args...), l.history}
}

// Warn logs a warning, or a debug message if it has recently logged the same warning.
func (l limitedLogger) Warn(message string, args ...any) { l.limited(hclog.Warn, message, args) }

// Error is like Warn, for an error.
func (l limitedLogger) Error(message string, args ...any) { l.limited(hclog.Error, message, args) }

func (l limitedLogger) limited(level hclog.Level, message string, args []any) {
	suppressed, allowed := l.history.allow(message)
	if !allowed {
		level = hclog.Debug
	} else if suppressed > 0 {
		args = append(args, "suppressed", suppressed)
	}
	l.Log(level, message, args...)
}

func (h *logHistory) allow(message string) (suppressed int, allowed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.logged[message]) < logInterval {
		h.suppressed[message]++
		return 0, false
	}
	suppressed = h.suppressed[message]
	h.logged[message] = time.Now()
	h.suppressed[message] = 0
	return suppressed, true
}
