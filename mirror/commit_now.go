package mirror

import "context"

// CommitCheckpoints makes every stream commit its changed checkpoints now, and waits until the attempts have finished
// or ctx ends. The streams' own goroutines do the commits, so ctx never interrupts a write to the store.
func (m *Mirror) CommitCheckpoints(ctx context.Context) {
	attempted := make(chan struct{}, len(m.streams))
	for _, s := range m.streams {
		select {
		case s.commitNow <- attempted:
		case <-ctx.Done():
			return
		}
	}
	for range m.streams {
		select {
		case <-attempted:
		case <-ctx.Done():
			return
		}
	}
}
