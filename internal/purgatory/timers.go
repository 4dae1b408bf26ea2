package purgatory

import (
	"container/heap"
	"time"
)

// timers is a min-heap of the waiting operations, ordered by deadline. Operations without a deadline sort last.
type timers[K comparable] []*entry[K]

// push adds an operation and reports whether it now has the earliest deadline.
func (t *timers[K]) push(e *entry[K]) (first bool) {
	heap.Push(t, e)
	return e.slot == 0 && !e.due.IsZero()
}

func (t *timers[K]) remove(e *entry[K]) { heap.Remove(t, e.slot) }

// Len implements heap.Interface.
func (t *timers[K]) Len() int { return len(*t) }

// Less reports whether operation i expires before operation j.
func (t *timers[K]) Less(i, j int) bool {
	a := (*t)[i].due
	b := (*t)[j].due
	return !a.IsZero() && (b.IsZero() || a.Before(b))
}

// Swap implements heap.Interface.
func (t *timers[K]) Swap(i, j int) {
	s := *t
	s[i], s[j] = s[j], s[i]
	s[i].slot, s[j].slot = i, j
}

// Push implements heap.Interface.
func (t *timers[K]) Push(x any) {
	e := x.(*entry[K]) //nolint:errcheck,forcetypeassert // only entries are pushed
	e.slot = len(*t)
	*t = append(*t, e)
}

// Pop implements heap.Interface.
func (t *timers[K]) Pop() any {
	s := *t
	last := len(s) - 1
	e := s[last]
	s[last] = nil // lets the entry be garbage collected
	*t = s[:last]
	return e
}

// maxSleep is how long the background goroutine sleeps if no operation has a deadline.
const maxSleep = time.Hour

// run is the background goroutine. It checks signalled keys and expires operations, until no operation is waiting.
func (p *Purgatory[K]) run() {
	timer := time.NewTimer(maxSleep)
	defer timer.Stop()
	for {
		p.mu.Lock()
		if len(p.timers) == 0 {
			p.running = false
			p.fired = nil
			p.mu.Unlock()
			return
		}

		fired := p.fired
		next := p.timers[0]
		wait := maxSleep
		p.fired = nil
		if !next.due.IsZero() {
			wait = time.Until(next.due)
		}
		p.mu.Unlock()

		for _, key := range fired { // handle signals before timeouts, so that a ready operation does not expire
			p.CheckAndComplete(key)
		}
		switch {
		case wait <= 0:
			p.end(next, Expired)
		case len(fired) == 0:
			timer.Reset(wait)
			select {
			case <-timer.C:
			case <-p.wake:
			}
		}
	}
}
