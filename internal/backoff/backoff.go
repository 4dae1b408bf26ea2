package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff computes the retry delays of one caller. It is not safe for concurrent use.
type Backoff struct {
	base, limit time.Duration
	failures    int
}

// New returns a Backoff whose n-th delay is random between zero and min(base·2ⁿ⁻¹, limit). It panics unless 0 < base <=
// limit.
func New(base, limit time.Duration) *Backoff {
	if base <= 0 || limit < base {
		panic("BUG: backoff needs 0 < base <= limit")
	}
	return &Backoff{base: base, limit: limit}
}

// Next counts a failure and returns the delay before the next attempt. The delay is positive and at most Ceiling.
func (b *Backoff) Next() time.Duration {
	ceiling := b.Ceiling()
	b.failures++
	return 1 + rand.N(ceiling)
}

// Ceiling returns the longest delay that the next call of Next can return.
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

// Failures returns the number of calls of Next since the last Reset.
func (b *Backoff) Failures() int { return b.failures }

// Reset clears the failure count. Call it after a success.
func (b *Backoff) Reset() { b.failures = 0 }

// Wait counts a failure and sleeps for the next delay. It returns the context's error if ctx is canceled first.
func (b *Backoff) Wait(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !Sleep(ctx, b.Next()) {
		return ctx.Err()
	}
	return nil
}

// Sleep waits for d. It returns false if ctx is canceled first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Every calls f immediately and then at each interval, until ctx is canceled. If a call takes longer than the interval,
// the missed ticks do not accumulate.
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

// SleepOrWake is like Sleep, but also returns true as soon as wake is signaled or closed.
func SleepOrWake(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-time.After(d):
	case <-wake:
	case <-ctx.Done():
		return false
	}
	return true
}

// Wake signals the receiver of a channel that has a capacity of 1. It never blocks, because one pending signal is enough.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
