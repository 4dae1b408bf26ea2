package producer

import (
	"context"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// smallBatchBytes is the mean batch size below which a request costs the broker more than its data does.
const smallBatchBytes = 2 << 10

// gatherer delays the first request of a burst of small batches. The fetchers deliver their partitions within a few
// milliseconds of each other, and without the delay each group of partitions would get its own request.
//
// A backlog is not delayed: its batches are large or merged, and the send queue does not become empty.
type gatherer struct {
	small bool // the last request had small batches
	empty bool // no partition had a batch when the sender last tried to build a request
}

// built records the result of an attempt to build a request.
func (g *gatherer) built(batches, bytes int) {
	if g.empty = batches == 0; !g.empty {
		g.small = bytes < batches*smallBatchBytes
	}
}

// wait sleeps for d if a burst of small batches is starting. It ignores wake-ups, because every partition sends one.
func (g *gatherer) wait(ctx context.Context, d time.Duration) {
	if d > 0 && g.small && g.empty {
		backoff.Sleep(ctx, d)
	}
}
