package network

import (
	"slices"
	"sync"
	"time"
)

// Window is a bounded queue of the in-flight requests of a connection, in request order. Put blocks while the queue is
// full. That stops the reading goroutine and applies backpressure to the client, like a muted channel in a Kafka
// broker.
type Window[T any] struct {
	capacity int

	mu         sync.Mutex // guards the fields below
	changed    *sync.Cond
	items      []T
	longest    int       // the highest length of items since it was last copied
	emptySince time.Time // when the last in-flight request was completed
	closed     bool
}

// NewWindow returns a queue for up to capacity in-flight requests.
func NewWindow[T any](capacity int) *Window[T] {
	w := &Window[T]{capacity: capacity, emptySince: time.Now()}
	w.changed = sync.NewCond(&w.mu)
	return w
}

// Put appends a request, and blocks while the maximum number of requests is in flight. It returns false after Close.
func (w *Window[T]) Put(item T) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.items) >= w.capacity && !w.closed {
		w.changed.Wait()
	}
	if w.closed {
		return false
	}
	w.items = append(w.items, item)
	w.longest = max(w.longest, len(w.items))
	return true
}

// First returns the oldest request, if any.
func (w *Window[T]) First() (item T, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.items) == 0 {
		return item, false
	}
	return w.items[0], true
}

// Pop removes the oldest request after its response was sent. At least one request must be in flight.
func (w *Window[T]) Pop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.items[:1]) // the array must not keep the memory of a completed request
	w.items = w.items[1:]
	if len(w.items) == 0 {
		w.items = nil
		w.emptySince = time.Now()
		w.longest = 0
	} else if w.longest > 2*len(w.items)+8 { // one slow request must not keep the array of a long queue
		w.items = slices.Clone(w.items)
		w.longest = len(w.items)
	}
	w.changed.Broadcast()
}

// Idle returns how long the connection has had no request in flight, or 0 if a request is in flight.
func (w *Window[T]) Idle() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.items) > 0 {
		return 0
	}
	return time.Since(w.emptySince)
}

// AwaitEmpty blocks until no request is in flight or Close is called. It returns false after Close.
func (w *Window[T]) AwaitEmpty() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.items) > 0 && !w.closed {
		w.changed.Wait()
	}
	return !w.closed
}

// Close wakes all waiters and makes later calls of Put fail.
func (w *Window[T]) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	w.changed.Broadcast()
}
