package slab

import (
	"context"
	"slices"
)

// reservationDivisor: ReserveUpTo reserves at most 1/reservationDivisor of a budget, so that one pending request does
// not block all others.
const reservationDivisor = 4

// Budget limits the total size of buffers. A caller reserves memory before it uses it, and waits if none is free. It is
// safe for concurrent use.
type Budget struct {
	whole *Budget // the parent budget, if this budget was created by Part
	limit *Limit  // its mutex guards the fields below

	used    int64
	left    bool
	waiters []*reservation // in order of arrival, so that small reservations cannot starve a large one
}

// reservation is a request for between least and most bytes.
type reservation struct {
	least, most int64
	overdraw    bool  // the reservation is granted as soon as its first part fits
	granted     int64 // set before ready is closed
	ready       chan struct{}
}

// NewBudget returns a budget of maxBytes that shares nothing with other budgets.
func NewBudget(maxBytes int64) *Budget { return NewLimit(func(int) int64 { return maxBytes }).Join() }

// Part returns a child budget that counts a subset of the memory of b. Force and Return on the child also apply to b.
// The child has no size of its own, so only Force, Return and Used may be called on it.
func (b *Budget) Part() *Budget {
	part := NewBudget(0)
	part.whole = b
	return part
}

// Limit returns the Limit that the budget belongs to.
func (b *Budget) Limit() *Limit { return b.limit }

// Max returns the size of the budget in bytes. If the budget shares a Limit, the size depends on what the other budgets
// use at the moment. It is never less than Guaranteed.
func (b *Budget) Max() int64 {
	b.limit.mu.Lock()
	defer b.limit.mu.Unlock()
	return b.maxLocked()
}

// Guaranteed returns the number of bytes that no other budget can borrow.
func (b *Budget) Guaranteed() int64 {
	b.limit.mu.Lock()
	defer b.limit.mu.Unlock()
	return b.limit.guaranteed
}

// Used returns the number of reserved bytes. It can exceed Max after Force or an oversized reservation, and after Max
// has decreased.
func (b *Budget) Used() int64 {
	b.limit.mu.Lock()
	defer b.limit.mu.Unlock()
	return b.used
}

// Reserve waits until n bytes are free and reserves them. Callers are served in order of arrival. If ctx is done first,
// it reserves nothing and returns the error of ctx.
//
// A reservation larger than the whole budget is granted when nothing else is reserved. Otherwise one huge batch would
// block its partition forever.
func (b *Budget) Reserve(ctx context.Context, n int64) error {
	_, err := b.reserve(ctx, reservation{least: n, most: n})
	return err
}

// ReserveUpTo is like Reserve, for a caller that can work with fewer than most bytes. It reserves at most a quarter of
// the size that the budget has when the reservation is granted, and returns the number of reserved bytes.
//
// indivisible is the size of a unit that the caller expects to receive even if it asks for less, such as a record batch.
// If that is more than a quarter of the budget, ReserveUpTo waits for the quarter and reserves the whole unit. The next
// caller then waits, so the budget is exceeded by one unit and not by one unit for each caller.
func (b *Budget) ReserveUpTo(ctx context.Context, most, indivisible int64) (int64, error) {
	return b.reserve(ctx, reservation{least: min(indivisible, most), most: most, overdraw: true})
}

func (b *Budget) reserve(ctx context.Context, r reservation) (int64, error) {
	limit := b.limit
	limit.mu.Lock()
	if len(b.waiters) == 0 && b.grantLocked(&r) {
		limit.mu.Unlock()
		return r.granted, nil
	}

	waiter := new(r) // a copy, so that only a caller that waits allocates
	waiter.ready = make(chan struct{})
	b.waiters = append(b.waiters, waiter)
	limit.waiters++
	limit.mu.Unlock()
	select {
	case <-waiter.ready:
		return waiter.granted, nil
	case <-ctx.Done():
	}

	limit.mu.Lock()
	defer limit.mu.Unlock()
	if i := slices.Index(b.waiters, waiter); i >= 0 {
		b.waiters = slices.Delete(b.waiters, i, i+1)
		limit.waiters--
	} else {
		b.addLocked(-waiter.granted) // the reservation was granted just as ctx ended
	}
	limit.wakeLocked()
	return 0, ctx.Err()
}

// grantLocked reserves the bytes of r if they fit.
func (b *Budget) grantLocked(r *reservation) bool {
	size := b.maxLocked()
	needed := r.most
	if r.overdraw {
		needed = min(r.most, max(size/reservationDivisor, 1))
	}
	if b.used+needed > size && b.used > 0 {
		return false
	}
	r.granted = max(needed, r.least)
	b.addLocked(r.granted)
	return true
}

// TryReserve reserves n bytes if they are free now. Unlike Reserve, it never exceeds the budget or its Limit.
func (b *Budget) TryReserve(n int64) bool {
	l := b.limit
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.used+n > b.maxLocked() || l.used+n > l.size {
		return false
	}
	b.addLocked(n)
	return true
}

// Force reserves n bytes even if that exceeds the budget. This is needed, for example, when a broker returns a batch
// that is larger than the requested fetch size.
func (b *Budget) Force(n int64) {
	if b.whole != nil {
		b.whole.Force(n)
	}
	b.limit.mu.Lock()
	defer b.limit.mu.Unlock()
	b.addLocked(n)
}

// Return frees n reserved bytes. It panics if fewer are reserved.
func (b *Budget) Return(n int64) {
	if b.whole != nil {
		b.whole.Return(n)
	}
	b.limit.mu.Lock()
	defer b.limit.mu.Unlock()
	b.addLocked(-n)
	if b.used < 0 {
		panic("BUG: more memory returned than reserved")
	}
	b.limit.wakeLocked()
}
