package api

import (
	"context"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// pacer limits a rate of work. Each piece of work has a cost in time, and the costs cannot add up faster than time
// passes. Unlike with the reservations of a token bucket, a cost that is known only afterwards also delays the callers
// that are already waiting. The zero value allows no burst.
type pacer struct {
	burst time.Duration // the cost that an unused pacer allows at once

	turn backoff.Mutex // serves the waiting callers in order
	mu   sync.Mutex
	next time.Time // when more work may start; guarded by mu
}

// maxPause limits the pause that results from the costs of concurrent work.
const maxPause = 2 * time.Second

// wait returns when the caller may start, or with the error of ctx. It calls cost only then, because the cost can have
// changed in the meantime.
func (p *pacer) wait(ctx context.Context, cost func() time.Duration) error {
	if err := p.turn.Lock(ctx); err != nil {
		return err
	}
	defer p.turn.Unlock()
	for pause := p.pause(); pause > 0; pause = p.pause() {
		if !backoff.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
	p.charge(cost())
	return nil
}

// allows is like wait, but returns false instead of waiting.
func (p *pacer) allows(cost time.Duration) bool {
	if p.pause() > 0 {
		return false
	}
	p.charge(cost)
	return true
}

func (p *pacer) pause() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Until(p.next)
}

func (p *pacer) charge(cost time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	pause := max(p.next.Sub(now), -p.burst) + cost
	p.next = now.Add(min(pause, maxPause))
}
