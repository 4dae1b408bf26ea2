package cutover

import (
	"context"
	"time"

	"github.com/causeway-mirror/causeway/controller/observe"
)

// sourceBudget is the time that a failover may still spend on reading its source. All reads of one request and of its plan
// share it. A cluster that has lost a part of its brokers still answers Metadata, so each read would otherwise wait for its
// own timeout. The first read that hangs uses up the budget, and the failover continues with what is stored.
//
// It is a budget instead of a point in time, because a failover also waits for its workers and its target. A drill would
// otherwise lose the exact report after such a wait.
//
// The zero value is used up. The budget is not stored, so the next leader does not read the source at all. It is not safe
// for concurrent use.
type sourceBudget struct {
	remaining time.Duration
}

func (b *sourceBudget) usedUp() bool { return b.remaining <= 0 }

// giveUp prevents further reads.
func (b *sourceBudget) giveUp() { b.remaining = 0 }

// limit returns the context for reading the source, and a function that the caller must call once afterwards. It is an
// observe.Clusters.
func (b *sourceBudget) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if b.usedUp() {
		return observe.TargetOnly(ctx)
	}
	start := time.Now()
	limited, cancel := context.WithTimeout(ctx, b.remaining)
	return limited, func() {
		cancel()
		b.remaining -= time.Since(start)
	}
}

// read calls do with the context of limit, unless the budget is used up.
func (b *sourceBudget) read(ctx context.Context, do func(context.Context) error) error {
	if b.usedUp() {
		return observe.ErrNotRead
	}
	limited, done := b.limit(ctx)
	defer done()
	return do(limited)
}
