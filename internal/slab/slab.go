package slab

import (
	"math/bits"
	"sync"
	"sync/atomic"
)

const (
	minClassBits = 12 // 4 KiB
	stepsPerBit  = 4  // size classes per doubling, so at most a fifth of a buffer is unused
	maxClass     = (31 - minClassBits) * stepsPerBit
)

// Slab is a reference-counted buffer from a Pool. Any holder of a reference may read it. The last Release returns it to
// the pool.
type Slab struct {
	pool     *Pool
	class    int
	reserved atomic.Int64
	refs     atomic.Int32
	full     []byte
	n        int
}

// Bytes returns the buffer, with the length that was requested. It must not be used after the caller's Release.
func (s *Slab) Bytes() []byte { return s.full[:s.n] }

// Retain adds n references.
func (s *Slab) Retain(n int) {
	if s.refs.Add(int32(n)) <= int32(n) && n > 0 {
		panic("BUG: slab retained after its last release")
	}
}

// Copy copies byte slices out of s into a new slab, and updates parts to point to the copies. It returns the new slab
// with one reference. The new slab is charged to the memory budget even if the budget is full, because the caller is
// about to release a larger slab.
func Copy[B ~[]byte](s *Slab, parts []B) *Slab {
	n := 0
	for _, p := range parts {
		n += len(p)
	}
	c := s.pool.Get(n, 0)
	rest := c.full
	for i, p := range parts {
		n = copy(rest, p)
		parts[i] = rest[:n:n]
		rest = rest[n:]
	}
	return c
}

// ChargeCapacity charges the buffer's full capacity to the memory budget, not only the requested length. The smallest
// buffer has 4 KiB, so many small, long-lived slabs would otherwise use more memory than the budget allows. The caller
// must hold the only reference.
func (s *Slab) ChargeCapacity() { s.Charge(int64(len(s.full)) - s.reserved.Load()) }

// Charge charges n more bytes to the memory budget until the last Release, even if the budget is full. It is for memory
// that the caller needs to keep track of the buffer's contents. The caller must hold a reference.
func (s *Slab) Charge(n int64) {
	s.pool.budget.Force(n)
	s.reserved.Add(n)
}

// Release drops one reference. When the last reference is dropped, the buffer returns to its pool and its bytes return
// to the memory budget.
func (s *Slab) Release() {
	switch n := s.refs.Add(-1); {
	case n > 0:
	case n < 0:
		panic("BUG: slab released more often than retained")
	default:
		s.pool.put(s)
	}
}

// Pool allocates slabs. It keeps a limited amount of idle buffers for reuse, and leaves the rest to the garbage
// collector.
type Pool struct {
	*freeList

	budget *Budget
	poison bool
}

// freeList holds the idle buffers of one or more pools.
type freeList struct {
	maxIdle int64

	mu        sync.Mutex
	idleBytes int64
	idle      [maxClass + 1][]*Slab
}

// NewPool returns a pool whose slabs are charged to budget. It keeps at most maxIdle bytes of idle buffers.
func NewPool(budget *Budget, maxIdle int64) *Pool {
	return &Pool{budget: budget, freeList: &freeList{maxIdle: maxIdle}}
}

// For returns a pool whose slabs are charged to another budget. Both pools share their idle buffers, and the limit on
// them.
func (p *Pool) For(budget *Budget) *Pool {
	return &Pool{budget: budget, freeList: p.freeList, poison: p.poison}
}

// Poison makes the pool overwrite released buffers, so that tests detect a use after release. Call it before the pool
// is used.
func (p *Pool) Poison() *Pool {
	p.poison = true
	return p
}

// Budget returns the budget to which the pool's slabs are charged.
func (p *Pool) Budget() *Budget { return p.budget }

// Get returns a slab of length bytes with one reference. The argument reserved is the number of bytes that the caller has
// already reserved from the memory budget for this slab. If length is smaller, the surplus is returned to the budget.
// If length is larger, the difference is charged with Force.
func (p *Pool) Get(length int, reserved int64) *Slab {
	switch diff := int64(length) - reserved; {
	case diff > 0:
		p.budget.Force(diff)
	case diff < 0:
		p.budget.Return(-diff)
	}

	c := class(length)
	p.mu.Lock()
	var buffer *Slab
	if l := len(p.idle[c]); l > 0 {
		buffer = p.idle[c][l-1]
		p.idle[c][l-1] = nil
		p.idle[c] = p.idle[c][:l-1]
		p.idleBytes -= int64(len(buffer.full))
	}
	p.mu.Unlock()

	if buffer == nil {
		buffer = &Slab{class: c, full: make([]byte, size(c))}
	}
	buffer.pool = p
	buffer.n = length
	buffer.reserved.Store(int64(length))
	buffer.refs.Store(1)
	return buffer
}

func (p *Pool) put(s *Slab) {
	if p.poison {
		for i := range s.full {
			s.full[i] = 0xdb
		}
	}
	reserved := s.reserved.Load()
	p.mu.Lock()
	if p.idleBytes+int64(len(s.full)) <= p.maxIdle {
		p.idle[s.class] = append(p.idle[s.class], s)
		p.idleBytes += int64(len(s.full))
	}
	p.mu.Unlock()
	p.budget.Return(reserved)
}

// class returns the smallest size class that holds n bytes.
func class(n int) int {
	if n <= 1<<minClassBits {
		return 0
	}
	top := bits.Len(uint(n-1)) - 1 // 2^top ≤ n-1
	step := (n - 1) >> (top - 2) & (stepsPerBit - 1)
	return min((top-minClassBits)*stepsPerBit+step+1, maxClass)
}

// size returns the buffer size of a class in bytes.
func size(c int) int {
	bit := c/stepsPerBit + minClassBits
	step := c % stepsPerBit
	return 1<<bit + step<<(bit-2)
}
