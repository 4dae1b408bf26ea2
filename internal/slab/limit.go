package slab

import (
	"slices"
	"sync"
)

const (
	// guaranteedDivisor: 1/guaranteedDivisor of a Limit is divided equally between its budgets. They borrow the rest.
	guaranteedDivisor = 4
	// headroomDivisor: a budget leaves 1/headroomDivisor of the bytes that it could borrow to the other budgets.
	headroomDivisor = 9
)

// Limit is a number of bytes that several budgets share, typically one for each route (see ADR 32).
//
// Each budget has a guaranteed minimum, and borrows from a common part beyond that. No budget borrows all that is left
// of the common part. A budget that never returns its bytes therefore leaves the others more than their minimum. Busy
// budgets converge to equal sizes, because every byte that one of them borrows lowers the maximum of the others. This
// is the dynamic threshold scheme of network switches (Choudhury and Hahne, 1998). A budget that is alone has the whole
// Limit.
type Limit struct {
	sizeFor func(budgets int) int64

	mu         sync.Mutex // guards the fields below, and the fields of the budgets
	budgets    []*Budget
	size       int64
	guaranteed int64 // for each budget
	used       int64 // by all budgets
	borrowed   int64 // the part of used that is above the guaranteed minimums
	waiters    int   // of all budgets
}

// NewLimit returns a Limit without budgets. size returns its size in bytes for a number of budgets, which is at least 1.
func NewLimit(size func(budgets int) int64) *Limit { return &Limit{sizeFor: size} }

// Join adds a budget. Its guaranteed minimum is available to Reserve at once, even if other budgets have borrowed those
// bytes earlier. The total then exceeds the Limit by at most a quarter, until the other budgets return the bytes.
func (l *Limit) Join() *Budget {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := &Budget{limit: l}
	l.budgets = append(l.budgets, b)
	l.divideLocked()
	return b
}

// Budgets returns the number of budgets that have joined and not left.
func (l *Limit) Budgets() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.budgets)
}

// Leave removes a budget from its Limit. Bytes that the budget has not returned no longer count toward the Limit. The
// caller may still return them, but must not reserve more. Leave may be called more than once.
func (b *Budget) Leave() {
	l := b.limit
	l.mu.Lock()
	defer l.mu.Unlock()
	b.left = true
	l.budgets = slices.DeleteFunc(l.budgets, func(other *Budget) bool { return other == b })
	l.divideLocked()
}

// divideLocked recomputes the shares after the set of budgets has changed.
func (l *Limit) divideLocked() {
	n := max(len(l.budgets), 1)
	l.size = l.sizeFor(n)
	l.guaranteed = l.size
	if n > 1 {
		l.guaranteed = l.size / guaranteedDivisor / int64(n)
	}
	l.used = 0
	l.borrowed = 0
	for _, b := range l.budgets {
		l.used += b.used
		l.borrowed += b.borrowedLocked()
	}
	l.wakeLocked()
}

func (b *Budget) borrowedLocked() int64 { return max(b.used-b.limit.guaranteed, 0) }

// maxLocked returns how many bytes the budget may hold, given what the other budgets hold now.
func (b *Budget) maxLocked() int64 {
	l := b.limit
	common := l.size - l.guaranteed*int64(len(l.budgets))
	available := max(common-(l.borrowed-b.borrowedLocked()), 0)
	return l.guaranteed + available - available/headroomDivisor
}

// addLocked adds n, which may be negative, to the bytes that the budget uses.
func (b *Budget) addLocked(n int64) {
	before := b.borrowedLocked()
	b.used += n
	if !b.left {
		b.limit.used += n
		b.limit.borrowed += b.borrowedLocked() - before
	}
}

// wakeLocked grants the waiting reservations that fit. Each budget has its own queue, so a reservation never waits
// for a reservation of another budget.
func (l *Limit) wakeLocked() {
	for _, b := range l.budgets {
		if l.waiters == 0 {
			return
		}
		for len(b.waiters) > 0 && b.grantLocked(b.waiters[0]) {
			close(b.waiters[0].ready)
			b.waiters = b.waiters[1:]
			l.waiters--
		}
	}
}
