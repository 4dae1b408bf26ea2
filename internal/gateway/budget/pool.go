package budget

import (
	"cmp"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// StallTimeout is the time without progress after which an account can be evicted.
const StallTimeout = time.Second

// Config configures a pool. Sizes are in bytes.
type Config struct {
	Capacity  int           // shared by all accounts
	Allowance int           // of each account, in addition to Capacity
	Timeout   time.Duration // the longest wait of a reservation
}

// Pool is a number of bytes that accounts share.
type Pool struct {
	cfg     Config
	created time.Time
	opened  atomic.Int64

	mu          sync.Mutex // guards the fields below
	used        int
	usedBySmall int                   // the part of used that belongs to small accounts
	borrowers   map[*Account]struct{} // the accounts that exceed their allowance
	next        *reservation          // the reservation for which accounts are evicted; nil if none waits
	waiting     []*reservation        // the other reservations, in the order of their arrival
	turn        int                   // see selectNextLocked
}

type reservation struct {
	account         *Account
	size            int
	isNext, granted chan struct{}
}

// NewPool returns a pool of which no bytes are reserved.
func NewPool(cfg Config) *Pool {
	return &Pool{cfg: cfg, created: time.Now(), borrowers: map[*Account]struct{}{}}
}

// Largest returns the most bytes that one account can get from the pool.
func (p *Pool) Largest() int { return p.cfg.Capacity - p.cfg.Capacity/8 }

// Used returns the bytes that the accounts have in addition to their allowances.
func (p *Pool) Used() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

func (p *Pool) now() time.Duration { return time.Since(p.created) }

func (p *Pool) isSmall(bytes int) bool { return bytes <= p.cfg.Capacity/8 }

// missingLocked returns how many bytes must be released before a reservation fits.
func (p *Pool) missingLocked(a *Account, n int) int {
	missing := p.used + min(n, a.borrowed(n)) - p.cfg.Capacity
	if p.isSmall(a.borrowed(n)) {
		return missing
	}
	return missing + max(0, p.cfg.Capacity/8-p.usedBySmall)
}

func (p *Pool) addLocked(a *Account, n int) {
	after := int(a.used.Add(int64(n))) - p.cfg.Allowance
	before := after - n
	p.used += max(0, after) - max(0, before)
	if p.isSmall(before) {
		p.usedBySmall -= max(0, before)
	}
	if p.isSmall(after) {
		p.usedBySmall += max(0, after)
	}

	if after <= 0 {
		delete(p.borrowers, a)
	} else if before <= 0 {
		p.borrowers[a] = struct{}{}
		a.Progress()
	}
}

// mayPassLocked reports whether a reservation is granted before its turn. Small accounts can always do that within their
// eighth of the pool. With more, they could take each byte that is released, and delay a large reservation forever.
func (p *Pool) mayPassLocked(a *Account, n int) bool {
	if p.missingLocked(a, n) > 0 {
		return false
	}
	if p.next == nil {
		return true
	}
	return p.isSmall(a.borrowed(n)) && p.isSmall(p.usedBySmall+n)
}

// reserveOrEnqueue returns nil if it has reserved the bytes.
func (p *Pool) reserveOrEnqueue(a *Account, n int) *reservation {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mayPassLocked(a, n) {
		p.addLocked(a, n)
		return nil
	}
	queued := &reservation{account: a, size: n, isNext: make(chan struct{}, 1), granted: make(chan struct{})}
	p.waiting = append(p.waiting, queued)
	if p.next == nil {
		p.selectNextLocked()
	}
	return queued
}

// cancel removes a reservation and returns cause. It returns nil if the reservation has already been granted.
func (p *Pool) cancel(r *reservation, cause error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == r {
		p.selectNextLocked()
		p.grantLocked()
		return cause
	}
	if i := slices.Index(p.waiting, r); i >= 0 {
		p.waiting = slices.Delete(p.waiting, i, i+1)
		return cause
	}
	return nil
}

func (p *Pool) grantLocked() {
	grant := func(r *reservation) {
		p.addLocked(r.account, r.size)
		r.account.Progress()
		close(r.granted)
	}
	for p.next != nil && p.missingLocked(p.next.account, p.next.size) <= 0 {
		grant(p.next)
		p.selectNextLocked()
	}
	p.waiting = slices.DeleteFunc(p.waiting, func(r *reservation) bool {
		passes := p.mayPassLocked(r.account, r.size)
		if passes {
			grant(r)
		}
		return passes
	})
}

// selectNextLocked rotates between three policies: the smallest reservation, the oldest account, and
// newestOfRarestSize. An attacker can defeat any single policy. With FIFO, a client would wait until each of a thousand
// hostile connections has got its bytes and has stalled.
func (p *Pool) selectNextLocked() {
	p.next = nil
	if len(p.waiting) == 0 {
		return
	}
	p.turn++
	switch p.turn % 3 {
	case 0:
		p.next = slices.MinFunc(p.waiting, func(a, b *reservation) int { return cmp.Compare(a.size, b.size) })
	case 1: // a connection that stalls is evicted, so it does not become old
		p.next = slices.MinFunc(p.waiting, func(a, b *reservation) int {
			return cmp.Compare(a.account.number, b.account.number)
		})
	default:
		p.next = newestOfRarestSize(p.waiting)
	}
	p.waiting = slices.DeleteFunc(p.waiting, func(r *reservation) bool { return r == p.next })
	p.next.isNext <- struct{}{}
}

// newestOfRarestSize finds a client that has connected during a flood of similar requests. Sizes are similar if their
// three highest bits are equal.
func newestOfRarestSize(waiting []*reservation) *reservation {
	class := func(r *reservation) int {
		shift := max(0, bits.Len(uint(r.size))-3)
		return r.size >> shift << shift
	}
	counts := map[int]int{}
	for _, r := range waiting {
		counts[class(r)]++
	}
	rarest := waiting[0]
	for _, r := range waiting {
		if counts[class(r)] <= counts[class(rarest)] {
			rarest = r
		}
	}
	return rarest
}

// selectStalled returns the accounts to evict for a reservation.
func (p *Pool) selectStalled(r *reservation) (stalled []*Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next != r {
		return nil
	}
	missing := p.missingLocked(r.account, r.size)
	now := p.now()
	for a := range p.borrowers {
		// A client that waits for its broker with a few bytes must not be evicted in place of the large accounts, only
		// because those have not stalled yet.
		isLarge := a.borrowed(0) >= (p.used-r.account.borrowed(0))/len(p.borrowers)/2
		if a.evicted {
			missing -= a.borrowed(0)
		} else if a != r.account && isLarge && now-time.Duration(a.progress.Load()) >= StallTimeout {
			stalled = append(stalled, a)
		}
	}

	slices.SortFunc(stalled, func(a, b *Account) int { return cmp.Compare(b.Used(), a.Used()) })
	for i, a := range stalled {
		if missing <= 0 {
			return stalled[:i]
		}
		a.evicted = true
		missing -= a.borrowed(0)
	}
	return stalled
}
