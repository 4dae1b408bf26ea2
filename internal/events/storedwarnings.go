package events

import "time"

// warningsPerWindow limits how many warnings of each type are stored per time window. The store deletes its oldest
// events when it is full, so too many warnings would displace error events.
const (
	warningsPerWindow = 10
	warningWindow     = time.Hour
)

// warningQuota counts the stored warnings of one type in the current time window.
type warningQuota struct {
	since time.Time
	used  int
}

// take reports whether one more warning may be stored. It always returns false for a nil quota.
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
