package events

import "time"

// warningsPerWindow limits the stored warnings of each type, because the store drops its oldest events, including errors.
const (
	warningsPerWindow = 10
	warningWindow     = time.Hour
)

// warningQuota counts the stored warnings of one type in the current window.
type warningQuota struct {
	since time.Time
	used  int
}

// take reports whether one more warning may be stored. A nil quota allows none.
func (q *warningQuota) take(now time.Time) bool {
	if q == nil {
		return false
	}
	if now.Sub(q.since) >= warningWindow {
		q.since, q.used = now, 0
	}
	q.used++
	return q.used <= warningsPerWindow
}

// StoreWarnings makes Flush also store a limited number of warnings of the given types.
func (l *Log) StoreWarnings(types ...Type) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.quotas = make(map[Type]*warningQuota, len(types))
	for _, t := range types {
		l.quotas[t] = &warningQuota{}
	}
}
