package loops

import "context"

// Producers reads from the route's marker on a target topic the producer IDs with which the route has written a source
// topic there. The list is empty if the marker has expired or was never written. It does not wait for a running round.
func (w *Watch) Producers(ctx context.Context, topic, target string) ([]int64, error) {
	texts, err := w.target.GroupNotes(ctx, Group(w.cfg.Route))
	if err != nil {
		return nil, err
	}
	var all ids
	marker, _ := Parse(texts[target]) // a missing or unreadable marker has no hops
	for _, h := range marker.Hops {
		if h.Topic == topic {
			all = all.with(h.Producers...)
		}
	}
	return all, nil
}
