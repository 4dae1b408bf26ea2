package fetcher

import (
	"sync"
	"sync/atomic"
	"time"
)

// UnreachableError reports that the source cluster, or one of its brokers, is unreachable.
type UnreachableError struct {
	Broker int32 // -1 if no broker responds
	Since  time.Time
	Err    error // from the last attempt
}

// Error returns the message of the cause, which names the broker.
func (e *UnreachableError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *UnreachableError) Unwrap() error { return e.Err }

// interruptionAfter is how long all Fetch responses must be overdue before fetching counts as interrupted.
const interruptionAfter = 3 * time.Second

// responseTimes detects the periods in which no broker has responded to a Fetch request.
type responseTimes struct {
	mu      sync.Mutex
	last    time.Time
	resumed atomic.Pointer[time.Time]
}

// add records a response. interval is the longest normal time between two responses.
func (r *responseTimes) add(now time.Time, interval time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	// The monotonic clock stops while the host is suspended, so the wall clock counts too.
	silence := max(now.Sub(r.last), now.Round(0).Sub(r.last.Round(0)))
	if !r.last.IsZero() && silence > interval+interruptionAfter {
		r.resumed.Store(new(now))
	}
	r.last = now
}

// health tracks the connection failures of each fetch loop. The nil key holds the failure of Metadata requests, which
// can go to any broker.
type health struct {
	failures atomic.Uint64 // see Fetchers.Failures

	mu   sync.Mutex
	down map[*loop]UnreachableError
}

// fail records a failure. It returns true if this is the first failure since the last success.
func (h *health) fail(fetchLoop *loop, err error) bool {
	broker := int32(-1)
	if fetchLoop != nil {
		broker = fetchLoop.fetcher.broker
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.down == nil {
		h.down = make(map[*loop]UnreachableError)
	}
	e, known := h.down[fetchLoop]
	if !known {
		e = UnreachableError{Broker: broker, Since: time.Now()}
	}
	e.Err = err
	h.down[fetchLoop] = e
	return !known
}

// up clears the connection failure of a fetch loop. It returns true if a failure was recorded.
func (h *health) up(l *loop) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, was := h.down[l]
	delete(h.down, l)
	return was
}

// of returns the failure of a fetch loop that cannot reach its broker.
func (h *health) of(l *loop) (e UnreachableError, down bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e, down = h.down[l]
	return e, down
}

// worst returns the failure of Metadata requests if there is one, and otherwise the oldest failure of a fetch loop.
func (h *health) worst() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e, ok := h.down[nil]; ok {
		return &e
	}
	var worst *UnreachableError
	for _, e := range h.down {
		if worst == nil || e.Since.Before(worst.Since) {
			worst = &e
		}
	}
	if worst == nil {
		return nil
	}
	return worst
}
