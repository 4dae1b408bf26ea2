package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff counts the failures of one caller. It is not for concurrent use.
type Backoff struct {
	base, limit time.Duration
	failures    int
}

// New returns a Backoff whose n-th wait is random between zero and base·2ⁿ⁻¹, never above limit. Both must be positive and base at most
// limit.
func New(base, limit time.Duration) *Backoff {
	if base <= 0 || limit < base {
		panic("BUG: backoff needs 0 < base <= limit")
	}
	return &Backoff{base: base, limit: limit}
}

// Next counts a failure and gives the time to wait before the next try: more than zero, at most the ceiling of this failure.
func (b *Backoff) Next() time.Duration {
	ceiling := b.Ceiling()
	b.failures++
	return 1 + rand.N(ceiling)
}

// Ceiling is the longest that Next can answer now.
func (b *Backoff) Ceiling() time.Duration {
	d := b.base
	for range b.failures {
		if d > b.limit/2 {
			return b.limit
		}
		d *= 2
	}
	return d
}

// Failures is how often Next was called since the last Reset.
func (b *Backoff) Failures() int { return b.failures }

// Reset forgets the failures. Call it after a success.
func (b *Backoff) Reset() { b.failures = 0 }

// Wait counts a failure and waits for Next, or returns the context's error as soon as that ends.
func (b *Backoff) Wait(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !Sleep(ctx, b.Next()) {
		return ctx.Err()
	}
	return nil
}

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Every calls f at once and then at each interval, until ctx ends. Ticks that pass during a call are dropped.
func Every(ctx context.Context, interval time.Duration, f func()) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		f()
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}
