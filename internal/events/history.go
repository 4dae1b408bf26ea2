package events

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/offsets"
)

// storeRetryInterval is the delay before an unreachable event store is tried again.
const storeRetryInterval = time.Second

// finalFlushTimeout is how long a shutdown waits for the pending events to be stored. They are already logged, and no
// checkpoint is committed without them.
const finalFlushTimeout = time.Second

// Feed reads the events that the workers of a route store. The stores of all backends implement it.
type Feed interface {
	// EventsAfter returns the events that were stored after the given cursor, oldest first. It also returns the cursor
	// for the next call. An empty cursor returns all events.
	EventsAfter(ctx context.Context, mark string) (found [][]byte, next string, err error)
}

// History combines the stored events of earlier processes with the events of this process. It implements api.Events.
type History struct {
	*Log

	started time.Time

	mu     sync.Mutex
	stored []Event // guarded by mu; sorted by ID
}

// NewHistory returns a history without stored events.
func NewHistory(log *Log) *History { return &History{Log: log, started: time.Now()} }

// Since returns the stored and the new events with an ID greater than id, oldest first.
func (h *History) Since(id int64) []Event {
	fresh := h.Log.Since(id)
	known := map[int64]bool{} // removes duplicates: the stored events may include events of this process
	for i := range fresh {
		known[fresh[i].ID] = true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	var found []Event
	for i := range h.stored {
		if h.stored[i].ID > id && !known[h.stored[i].ID] {
			found = append(found, h.stored[i])
		}
	}
	return append(found, fresh...)
}

// Load reads the events that earlier processes have stored. Events that are emitted afterwards get higher IDs than the
// stored events.
func (h *History) Load(ctx context.Context, store offsets.EventReader) error {
	texts, err := store.Events(ctx)
	if err != nil {
		return fmt.Errorf("load stored events: %w", err)
	}
	stored := h.decode(texts)
	slices.SortFunc(stored, func(a, b Event) int { return cmp.Compare(a.ID, b.ID) })
	h.setStored(stored)
	return nil
}

// LoadWhenAvailable calls Load until the store is reachable or ctx ends.
func (h *History) LoadWhenAvailable(ctx context.Context, store offsets.EventReader) {
	err := h.Load(ctx, store)
	for errors.Is(err, offsets.ErrUnavailable) && backoff.Sleep(ctx, storeRetryInterval) {
		err = h.Load(ctx, store)
	}
	if err != nil && ctx.Err() == nil {
		h.log.Warn("failed to read the events of earlier processes", "error", err)
	}
}

// Persist writes pending events to the store after each new event, and one last time when ctx ends. A checkpoint commit
// also writes pending events, but not every error event is followed by a commit. Persist retries if the store is
// unreachable, and returns any other store error. It returns at most finalFlushTimeout after ctx ends.
func (h *History) Persist(ctx context.Context) error {
	// The end of ctx does not interrupt a write at once, because the next Flush could then store the event a second time.
	last, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	unregister := context.AfterFunc(ctx, func() { time.AfterFunc(finalFlushTimeout, cancel) })
	defer unregister()
	id := int64(0)
	for {
		found := h.Log.Since(id)
		err := h.Flush(last)
		switch {
		case errors.Is(err, offsets.ErrUnavailable) && ctx.Err() == nil:
			backoff.Sleep(ctx, storeRetryInterval)
		case err != nil:
			return err
		case len(found) > 0:
			id = found[len(found)-1].ID
		case !h.Await(ctx, 0, "", func() bool { return len(h.Log.Since(id)) > 0 }):
			return h.Flush(last)
		}
	}
}

// Follow periodically reads the events that the workers have stored and adds them to the history, until ctx ends.
func (h *History) Follow(ctx context.Context, feed Feed, interval time.Duration) {
	mark := ""
	first := true
	warned := false
	for {
		texts, next, err := feed.EventsAfter(ctx, mark)
		switch {
		case err == nil && first:
			h.setStored(numberByTime(h.withoutOwn(h.decode(texts))))
			mark = next
			first = false
		case err == nil:
			for _, e := range h.withoutOwn(h.decode(texts)) {
				h.Adopt(e)
			}
			mark = next
		case !warned && ctx.Err() == nil:
			h.log.Warn("failed to read the events that workers have stored; retrying", "error", err)
			warned = true
		}
		if !backoff.Sleep(ctx, interval) {
			return
		}
	}
}

// withoutOwn removes the events that this process has stored, because the history already has them. The process ID does
// not identify them, because a controller may have the same ID as a worker on the same host.
func (h *History) withoutOwn(stored []Event) []Event {
	h.Log.mu.Lock()
	defer h.Log.mu.Unlock()
	return slices.DeleteFunc(stored, func(e Event) bool {
		return e.Worker == h.worker && !e.Time.Before(h.started) && slices.Contains(h.ownIDs, e.ID)
	})
}

// numberByTime sorts the events of several workers by time. Each worker numbers its events independently, so
// numberByTime replaces each event ID with the event's timestamp in microseconds. These IDs are usually lower than the
// IDs of this process's own events. That limits the duplicates that a polling API client sees after a restart.
func numberByTime(stored []Event) []Event {
	slices.SortStableFunc(stored, func(a, b Event) int { return a.Time.Compare(b.Time) })
	last := int64(0)
	for i := range stored {
		last = max(last+1, stored[i].Time.UnixMicro())
		stored[i].ID = last
	}
	return stored
}

func (h *History) setStored(stored []Event) {
	if n := len(stored); n > 0 {
		h.After(stored[n-1].ID)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stored = stored
}

func (h *History) decode(texts [][]byte) []Event {
	decoded := make([]Event, 0, len(texts))
	for _, text := range texts {
		var e Event
		if err := json.Unmarshal(text, &e); err != nil {
			h.log.Warn("skipping a malformed stored event", "error", err)
			continue
		}
		decoded = append(decoded, e)
	}
	return decoded
}
