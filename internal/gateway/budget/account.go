package budget

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"
)

// The reasons for which a connection does not get memory, or loses it.
var (
	ErrTooLarge = errors.New("the size exceeds the limit for one connection")
	ErrTimeout  = errors.New("other connections use the memory")
	ErrEvicted  = errors.New("the connection has stalled with memory that another connection needs")
)

// Account holds the bytes that one connection has reserved from a pool.
type Account struct {
	pool   *Pool
	number int64 // an older account has a lower number
	evict  func()

	used     atomic.Int64 // above the allowance, it changes only with pool.mu held
	progress atomic.Int64 // see Pool.now
	evicted  bool         // guarded by pool.mu
}

// Open returns a new account. evict must make the owner release all bytes soon.
func (p *Pool) Open(evict func()) *Account {
	return &Account{pool: p, number: p.opened.Add(1), evict: evict}
}

// Used returns the number of reserved bytes.
func (a *Account) Used() int { return int(a.used.Load()) }

// borrowed returns the bytes above the allowance, after n more bytes.
func (a *Account) borrowed(n int) int { return max(0, a.Used()+n-a.pool.cfg.Allowance) }

func (a *Account) addWithinAllowance(n int) bool {
	for {
		used := a.used.Load()
		if max(used, used+int64(n)) > int64(a.pool.cfg.Allowance) {
			return false
		}
		if a.used.CompareAndSwap(used, used+int64(n)) {
			return true
		}
	}
}

// TryReserve reserves bytes that the connection can do without. It uses only the first half of the pool.
func (a *Account) TryReserve(n int) bool {
	if a.addWithinAllowance(n) {
		return true
	}
	pool := a.pool
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if pool.next != nil || pool.used+n > pool.cfg.Capacity/2 {
		return false
	}
	pool.addLocked(a, n)
	return true
}

// Reserve waits until it has reserved n bytes. It returns ErrTooLarge, ErrTimeout or the error of ctx.
func (a *Account) Reserve(ctx context.Context, n int) error {
	if a.addWithinAllowance(n) {
		return nil
	}
	pool := a.pool
	if a.borrowed(n) > pool.Largest() {
		return ErrTooLarge
	}
	queued := pool.reserveOrEnqueue(a, n)
	if queued == nil {
		return nil
	}

	timeout := time.NewTimer(pool.cfg.Timeout)
	defer timeout.Stop()
	var check <-chan time.Time
	for {
		select {
		case <-queued.granted:
			return nil
		case <-ctx.Done():
			return pool.cancel(queued, ctx.Err())
		case <-timeout.C:
			return pool.cancel(queued, ErrTimeout)
		case <-queued.isNext:
		case <-check:
		}
		for _, stalled := range pool.selectStalled(queued) {
			stalled.evict()
		}
		check = time.After(StallTimeout / 10)
	}
}

// Release returns n bytes, which counts as progress.
func (a *Account) Release(n int) {
	if n == 0 || a.addWithinAllowance(-n) {
		return
	}
	a.pool.mu.Lock()
	defer a.pool.mu.Unlock()
	a.Progress()
	a.pool.addLocked(a, -n)
	a.pool.grantLocked()
}

// ReleaseAll returns all bytes. No other goroutine may use the account during the call.
func (a *Account) ReleaseAll() { a.Release(a.Used()) }

// Progress restarts the time after which the account counts as stalled.
func (a *Account) Progress() {
	if a.borrowed(0) > 0 {
		a.progress.Store(int64(a.pool.now()))
	}
}

// Protect prevents an eviction until the next progress. It is for work whose duration no peer controls.
func (a *Account) Protect() { a.progress.Store(math.MaxInt64) }
