package network

import (
	"sync"
	"time"
)

// Window is a bounded queue of the in-flight requests of a connection, in request order. Put blocks while the queue is
// full. That stops the reading goroutine and applies backpressure to the client, like a muted channel in a Kafka
// broker.
type Window[T any] struct {
	capacity int
	onIdle   func(idle bool)

	mu         sync.Mutex // guards the fields below
	changed    *sync.Cond
	items      []T
	emptySince time.Time // when the last in-flight request was completed
	closed     bool
}

// NewWindow returns a queue for up to capacity in-flight requests. onIdle is called with false when the queue becomes
// non-empty, and with true when it becomes empty. onIdle is called with the queue's lock held, so the calls are
// ordered.
func NewWindow[T any](capacity int, onIdle func(idle bool)) *Window[T] {
	w := &Window[T]{capacity: capacity, onIdle: onIdle, emptySince: time.Now()}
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
	if len(w.items) == 1 {
		w.onIdle(false)
	}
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
	w.items = w.items[1:]
	if len(w.items) == 0 {
		w.items = nil
		w.emptySince = time.Now()
		w.onIdle(true)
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
