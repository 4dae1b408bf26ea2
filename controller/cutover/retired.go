package cutover

import (
	"context"
	"maps"
	"sync"
)

// retiredTopics tracks the source topics that the opposite direction has retired. This direction stores only that they
// are excluded, as it does after `topics remove`. Only list is safe for concurrent use.
type retiredTopics struct {
	env        *environment
	discovered map[string]bool // the list at the latest rediscovery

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

// rediscover repeats topic discovery if the list has changed. The first discovery of a term may run before the opposite
// direction has read its state, and the route would then be unhealthy until the next discovery.
func (r *retiredTopics) rediscover(ctx context.Context) error {
	topics := r.list()
	if maps.Equal(topics, r.discovered) {
		return nil
	}
	if err := r.env.observer.Discover(ctx); err != nil {
		return err
	}
	r.discovered = topics
	return nil
}
