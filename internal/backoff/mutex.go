package backoff

import (
	"context"
	"sync"
)

// Mutex is a lock whose waiters stop waiting when their context ends. Use it if the holder does I/O, because a sync.Mutex
// would make a caller exceed its own deadline. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock acquires the lock, or returns the error of ctx. It acquires a free lock even if ctx has ended.
func (m *Mutex) Lock(ctx context.Context) error {
	if m.TryLock() {
		return nil
	}
	select {
	case m.held <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TryLock acquires the lock if it is free, and reports whether it has done so.
func (m *Mutex) TryLock() bool {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	select {
	case m.held <- struct{}{}:
		return true
	default:
		return false
	}
}

// Unlock releases the lock.
func (m *Mutex) Unlock() { <-m.held }
