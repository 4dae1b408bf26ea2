package selection

import (
	"sync"

	"github.com/causeway-mirror/causeway/internal/events"
)

// maxEvents limits the number of events that one update emits. Otherwise a large mapping file could push other events
// out of the event history.
const maxEvents = 100

// Reporter keeps the result of the latest check. The zero value is ready to use.
type Reporter struct {
	mu       sync.Mutex
	problems []Problem
}

// Update replaces the stored problems. It emits and logs an event for each configuration entry that had no problem
// before.
func (r *Reporter) Update(log *events.Log, problems []Problem) {
	r.mu.Lock()
	before := r.problems
	r.problems = problems
	r.mu.Unlock()
	known := make(map[Entry]bool, len(before))
	for _, p := range before {
		known[p.Entry] = true
	}
	emitted := 0
	for _, p := range problems {
		if known[p.Entry] || emitted == maxEvents {
			continue
		}
		emitted++
		e := events.Event{
			Type: events.PatternMatchesNothing, Severity: events.Warning,
			Message: "a topic or pattern is ignored or matches nothing", Reason: p.String(),
		}
		if p.Blocking {
			e.Topic = p.Text
		}
		log.Emit(e)
	}
}

// Problems returns the latest problems. The caller must not change them.
func (r *Reporter) Problems() []Problem {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.problems
}
