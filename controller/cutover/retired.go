package cutover

import (
	"context"
	"maps"
	"sync"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// retiredTopics tracks the source topics that the opposite direction has retired. This direction stores only that they
// are excluded, as it does after `topics remove`. It is safe for concurrent use.
type retiredTopics struct {
	env *environment

	mu     sync.Mutex
	latest map[string]bool
}

// list returns the topics, or the last known topics while this process does not lead the opposite direction. It does no
// I/O. The caller must not change the result.
func (r *retiredTopics) list() map[string]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if opposite, _ := r.env.opposite(); opposite != nil {
		r.latest = map[string]bool{}
		for _, record := range opposite.snapshot().Promoted {
			if !record.Retired.IsZero() {
				r.latest[record.Target] = true
			}
		}
	}
	return r.latest
}

// watch repeats topic discovery when the list has changed, until ctx ends. The first discovery of a term may run before
// the opposite direction has read its state, and the discovery interval may be long.
func (r *retiredTopics) watch(ctx context.Context) {
	var discovered map[string]bool
	backoff.Every(ctx, r.env.cfg.WatchInterval, func() {
		topics := r.list()
		if maps.Equal(topics, discovered) {
			return
		}
		if err := r.env.observer.Discover(ctx); err == nil { // the verdict reports a failure
			discovered = topics
		}
	})
}
