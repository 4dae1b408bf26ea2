package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// attemptInterval limits the rate of each part of an attack to 100 attempts per second, so that no part starves the others.
const attemptInterval = 10 * time.Millisecond

// attempt is one try of a part of an attack. It calls reached when the target has received its input.
type attempt func(ctx context.Context, reached func())

// attack runs the goroutines of a hostile caller until its context ends.
type attack struct {
	ctx     context.Context          //nolint:containedctx // it lasts as long as the process
	effects map[string]*atomic.Int64 // by part: how often it has reached its target
}

func newAttack(ctx context.Context) *attack {
	return &attack{ctx: ctx, effects: map[string]*atomic.Int64{}}
}

// repeat runs a number of concurrent attempts, and replaces each attempt that ends.
func (a *attack) repeat(part string, concurrent int, try attempt) {
	count := new(atomic.Int64)
	a.effects[part] = count
	turns := time.NewTicker(attemptInterval)

	for range concurrent {
		go func() {
			for a.ctx.Err() == nil {
				ctx, end := context.WithCancel(a.ctx)
				try(ctx, func() { count.Add(1) })
				end()
				<-turns.C
			}
		}()
	}
}

// awaitEffect waits until each part has reached its target. A part that does not would prove nothing.
func (a *attack) awaitEffect() {
	for part, count := range a.effects {
		for count.Load() == 0 && backoff.Sleep(a.ctx, time.Second) {
			fmt.Println("waiting for", part)
		}
	}
}

func (a *attack) counts() map[string]int64 {
	counts := map[string]int64{}
	for part, count := range a.effects {
		counts[part] = count.Load()
	}
	return counts
}
