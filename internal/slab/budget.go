package slab

import (
	"context"
	"sync"
)

// Budget limits the total size of buffers. A caller reserves memory before it uses it, and waits if none is free. It is
// safe for concurrent use.
type Budget struct {
	whole   *Budget // the parent budget, if this budget was created by Part
	mu      sync.Mutex
	max     int64
	used    int64
	waiters []waiter // in order of arrival, so that small reservations cannot starve a large one
}

type waiter struct {
	n     int64
	ready chan struct{}
}

// NewBudget returns a budget of maxBytes.
func NewBudget(maxBytes int64) *Budget { return &Budget{max: maxBytes} }

// Part returns a child budget that tracks a subset of the memory of b. Force and Return on the child also apply to b.
// Reserve must not be called on the child.
func (b *Budget) Part(maxBytes int64) *Budget { return &Budget{whole: b, max: maxBytes} }

// Max returns the size of the budget in bytes.
func (b *Budget) Max() int64 { return b.max }

// Used returns the number of reserved bytes. It can exceed Max after Force or an oversized reservation.
func (b *Budget) Used() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// Reserve waits until n bytes are free and reserves them. Callers are served in order of arrival. If ctx is done first,
// it reserves nothing and returns the error of ctx.
//
// A reservation larger than the whole budget is granted when nothing else is reserved. Otherwise one huge batch would
// block its partition forever.
func (b *Budget) Reserve(ctx context.Context, n int64) error {
	b.mu.Lock()
	if len(b.waiters) == 0 && b.fitsLocked(n) {
		b.used += n
		b.mu.Unlock()
		return nil
	}
	w := waiter{n: n, ready: make(chan struct{})}
	b.waiters = append(b.waiters, w)
	b.mu.Unlock()
	select {
	case <-w.ready:
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.waiters {
		if b.waiters[i].ready == w.ready {
			b.waiters = append(b.waiters[:i], b.waiters[i+1:]...)
			b.wakeLocked()
			return ctx.Err()
		}
	}
	b.used -= n // the reservation was granted just as ctx ended
	b.wakeLocked()
	return ctx.Err()
}

// Force reserves n bytes even if that exceeds the budget. This is needed, for example, when a broker returns a batch
// that is larger than the requested fetch size.
func (b *Budget) Force(n int64) {
	if b.whole != nil {
		b.whole.Force(n)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used += n
}

// Return frees n reserved bytes. It panics if fewer are reserved.
func (b *Budget) Return(n int64) {
	if b.whole != nil {
		b.whole.Return(n)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= n
	if b.used < 0 {
		panic("BUG: more memory returned than reserved")
	}
	b.wakeLocked()
}

func (b *Budget) fitsLocked(n int64) bool { return b.used+n <= b.max || b.used == 0 }

func (b *Budget) wakeLocked() {
	for len(b.waiters) > 0 && b.fitsLocked(b.waiters[0].n) {
		b.used += b.waiters[0].n
		close(b.waiters[0].ready)
		b.waiters = b.waiters[1:]
	}
}
