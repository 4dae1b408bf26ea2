package purgatory

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// Outcome describes how an operation ended.
type Outcome string

// The outcomes. The empty Outcome means that the operation has not ended.
const (
	Completed Outcome = "completed" // Ready returned true
	Expired   Outcome = "expired"   // the operation timed out, or the purgatory was closed
	Cancelled Outcome = "cancelled"
)

// Operation is a delayed operation.
type Operation struct {
	// Limit is the timeout. 0 means no timeout.
	Limit time.Duration
	// Ready reports whether the operation can complete. It may be called at any time and any number of times, so it
	// must not block or have side effects.
	Ready func() bool
	// Done is called once with the outcome. It must not block.
	Done func(Outcome)
}

// Purgatory holds operations that watch keys of type K. It is safe for concurrent use.
type Purgatory[K comparable] struct {
	metrics    *metrics
	wake       chan struct{}  // wakes the background goroutine
	background sync.WaitGroup // tracks the background goroutine while it is running
	pending    atomic.Int64   // the number of waiting operations; changed with mu held

	mu         sync.Mutex // guards the fields below and all entries; no callback runs while it is held
	watchLists map[K]*watchList[K]
	timers     timers[K] // contains every waiting operation
	fired      []K       // keys that were signalled and not yet checked
	running    bool
	closed     bool
}

// New returns an empty purgatory. name and route are the label values of its metrics.
func New[K comparable](name, route string, reg prometheus.Registerer) *Purgatory[K] {
	p := &Purgatory[K]{wake: make(chan struct{}, 1), watchLists: map[K]*watchList[K]{}}
	p.metrics = newMetrics(name, route, reg, func() float64 { return float64(p.pending.Load()) })
	return p
}

// entry is the state of a waiting operation.
type entry[K comparable] struct {
	op       Operation
	watches  []watch[K] // nil after the operation has ended
	due      time.Time  // zero if there is no timeout
	slot     int        // index in the timer heap
	waiting  bool
	checking bool    // a goroutine is calling Ready; it also calls Done if the operation ends meanwhile
	recheck  bool    // a signal arrived during the current Ready call
	outcome  Outcome // set if the operation ended while another goroutine was calling Ready
}

// TryCompleteElseWatch completes the operation immediately if it is ready. Otherwise the operation waits for a signal
// on one of the keys. The result reports whether this call completed the operation. After Close, an operation that is
// not ready expires immediately.
func (p *Purgatory[K]) TryCompleteElseWatch(op Operation, keys ...K) bool {
	_, completed := p.add(op, keys)
	return completed
}

func (p *Purgatory[K]) add(op Operation, keys []K) (waiting *entry[K], completed bool) {
	waiting = &entry[K]{op: op}
	if op.Ready() {
		p.done(waiting, Completed)
		return waiting, true
	}
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		p.done(waiting, Expired)
		return waiting, false
	}
	p.addLocked(waiting, keys)
	p.mu.Unlock()
	// Check the operation again. A signal may have arrived between the first check and the insertion into the watch
	// lists. That signal would otherwise be missed.
	return waiting, p.attempt(waiting)
}

// Wait blocks until ready returns true, limit has passed (0 means no limit) or ctx is canceled. It returns Completed,
// Expired or Cancelled respectively.
func (p *Purgatory[K]) Wait(ctx context.Context, limit time.Duration, ready func() bool, keys ...K) Outcome {
	done := make(chan Outcome, 1)
	e, _ := p.add(Operation{Limit: limit, Ready: ready, Done: func(o Outcome) { done <- o }}, keys)
	select {
	case o := <-done:
		return o
	case <-ctx.Done():
		p.end(e, Cancelled)
		return <-done
	}
}

// Signal makes the background goroutine check the operations that watch key. It does not wait for the check, and is
// cheap when no operation is waiting. It may be called while holding locks that Ready acquires.
func (p *Purgatory[K]) Signal(key K) {
	if p.pending.Load() == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.watchLists[key]; l != nil && !l.fired {
		l.fired = true
		p.fired = append(p.fired, key)
		backoff.Wake(p.wake)
	}
}

// CheckAndComplete checks the operations that watch key, in arrival order. It returns how many of them it completed.
func (p *Purgatory[K]) CheckAndComplete(key K) (completed int) {
	for _, e := range p.watching(key) {
		if p.attempt(e) {
			completed++
		}
	}
	return completed
}

// Cancel cancels the operations that watch key, and returns how many it cancelled.
func (p *Purgatory[K]) Cancel(key K) (cancelled int) {
	for _, e := range p.watching(key) {
		if p.end(e, Cancelled) {
			cancelled++
		}
	}
	return cancelled
}

// Close expires all current and future waiting operations, and waits for the background goroutine. It is idempotent.
func (p *Purgatory[K]) Close() {
	p.mu.Lock()
	p.closed = true
	all := append([]*entry[K](nil), p.timers...)
	backoff.Wake(p.wake)
	p.mu.Unlock()
	for _, e := range all {
		p.end(e, Expired)
	}
	p.background.Wait()
}

// Pending returns the number of waiting operations.
func (p *Purgatory[K]) Pending() int { return int(p.pending.Load()) }

// attempt checks an operation and reports whether this call completed it. If another goroutine is already checking the
// operation, attempt makes that goroutine check again.
func (p *Purgatory[K]) attempt(waiting *entry[K]) bool {
	p.mu.Lock()
	if waiting.checking {
		waiting.recheck = true
	}
	if waiting.checking || !waiting.waiting {
		p.mu.Unlock()
		return false
	}

	waiting.checking = true
	waiting.recheck = true
	for waiting.recheck && waiting.waiting {
		waiting.recheck = false
		p.mu.Unlock()
		ready := waiting.op.Ready()
		p.mu.Lock()
		if ready && waiting.waiting {
			waiting.outcome = Completed
			p.removeLocked(waiting)
		}
	}

	waiting.checking = false
	outcome := waiting.outcome
	p.mu.Unlock()
	if outcome != "" {
		p.done(waiting, outcome)
	}
	return outcome == Completed
}

// end ends an operation, and returns false if it had already ended. If another goroutine is checking the operation,
// that goroutine calls Done.
func (p *Purgatory[K]) end(e *entry[K], o Outcome) bool {
	p.mu.Lock()
	if !e.waiting {
		p.mu.Unlock()
		return false
	}
	p.removeLocked(e)
	if e.checking {
		e.outcome = o
		p.mu.Unlock()
		return true
	}
	p.mu.Unlock()
	p.done(e, o)
	return true
}

// done reports the outcome. It must be called exactly once per operation.
func (p *Purgatory[K]) done(e *entry[K], o Outcome) {
	p.metrics.count(o)
	e.op.Done(o)
}

// addLocked adds an operation to the watch lists of its keys and to the timer heap.
func (p *Purgatory[K]) addLocked(added *entry[K], keys []K) {
	added.waiting = true
	if added.op.Limit > 0 {
		added.due = time.Now().Add(added.op.Limit)
	}
	added.watches = make([]watch[K], len(keys))
	for i, key := range keys {
		l := p.watchLists[key]
		if l == nil {
			l = &watchList[K]{key: key}
			p.watchLists[key] = l
		}
		l.push(&added.watches[i], added)
	}

	first := p.timers.push(added)
	p.pending.Add(1)
	if !p.running {
		p.running = true
		p.background.Go(p.run)
	} else if first {
		backoff.Wake(p.wake)
	}
}

// removeLocked removes a waiting operation from its watch lists and from the timer heap.
func (p *Purgatory[K]) removeLocked(e *entry[K]) {
	e.waiting = false
	for i := range e.watches {
		w := &e.watches[i]
		w.list.remove(w)
		if w.list.first == nil {
			delete(p.watchLists, w.list.key)
		}
	}
	e.watches = nil
	p.timers.remove(e)
	if p.pending.Add(-1) == 0 {
		backoff.Wake(p.wake) // lets the background goroutine exit
	}
}

// watching lists the operations that watch a key.
func (p *Purgatory[K]) watching(key K) (found []*entry[K]) {
	if p.pending.Load() == 0 {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.watchLists[key]
	if l == nil {
		return nil
	}
	l.fired = false // clear the pending signal, because the caller is about to check these operations
	found = make([]*entry[K], 0, l.len)
	for w := l.first; w != nil; w = w.next {
		found = append(found, w.entry)
	}
	return found
}

// watchList lists the operations that watch one key, in arrival order. It exists only while it is not empty.
type watchList[K comparable] struct {
	key         K
	first, last *watch[K]
	len         int
	fired       bool // the key is in Purgatory.fired
}

// watch is an operation's node in the watch list of one key.
type watch[K comparable] struct {
	entry      *entry[K]
	list       *watchList[K]
	prev, next *watch[K]
}

// push appends an operation, using the node w that the operation owns.
func (l *watchList[K]) push(w *watch[K], e *entry[K]) {
	w.entry = e
	w.list = l
	w.prev = l.last
	if l.last == nil {
		l.first = w
	} else {
		l.last.next = w
	}
	l.last = w
	l.len++
}

func (l *watchList[K]) remove(w *watch[K]) {
	if w.prev == nil {
		l.first = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next == nil {
		l.last = w.prev
	} else {
		w.next.prev = w.prev
	}
	l.len--
}

type metrics struct {
	completed, expired, cancelled prometheus.Counter
}

func newMetrics(name, route string, reg prometheus.Registerer, pending func() float64) *metrics {
	labels := prometheus.Labels{"route": route, "purgatory": name}
	auto := promauto.With(reg)
	auto.NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "causeway_purgatory_operations",
		Help:        "Delayed operations that are waiting for an event or a timeout.",
		ConstLabels: labels,
	}, pending)
	ended := auto.NewCounterVec(prometheus.CounterOpts{
		Name:        "causeway_purgatory_ended_total",
		Help:        "Operations that have ended, by outcome: completed, expired or cancelled.",
		ConstLabels: labels,
	}, []string{"outcome"})
	return &metrics{
		completed: ended.WithLabelValues(string(Completed)),
		expired:   ended.WithLabelValues(string(Expired)),
		cancelled: ended.WithLabelValues(string(Cancelled)),
	}
}

func (m *metrics) count(o Outcome) {
	switch o {
	case Completed:
		m.completed.Inc()
	case Expired:
		m.expired.Inc()
	case Cancelled:
		m.cancelled.Inc()
	}
}
