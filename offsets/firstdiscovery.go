package offsets

import (
	"context"
	"errors"
	"maps"
)

// RouteStore is the part of a Store that holds the state of the whole route.
type RouteStore interface {
	Route(ctx context.Context) (Route, error)
	SaveRoute(ctx context.Context, r Route) error
}

// SaveFirstDiscovery stores the result of the route's first topic discovery: the source topics and their partition
// counts. The route.start setting applies only to those partitions. SaveFirstDiscovery does nothing if a result is
// already stored. The argument r is the route state as last read. Call SaveFirstDiscovery before any of the topics is
// mirrored.
func SaveFirstDiscovery(ctx context.Context, s RouteStore, r Route, first map[string]int32) error {
	return updateRoute(ctx, s, r, func(r *Route) bool {
		if r.Discovered {
			return false
		}
		r.Discovered, r.FirstTopics = true, first
		return true
	})
}

// AddFirstTopic adds a topic to the stored list of topics to which the route.start setting applies. r is the route
// state as last read.
func AddFirstTopic(ctx context.Context, s RouteStore, r Route, topic string, partitions int32) error {
	return updateRoute(ctx, s, r, func(r *Route) bool {
		if _, listed := r.FirstTopics[topic]; listed {
			return false
		}
		first := map[string]int32{topic: partitions}
		maps.Copy(first, r.FirstTopics)
		r.FirstTopics = first
		return true
	})
}

// updateRoute calls change and saves the route state if change returns true. Workers also write the route state, so
// updateRoute retries after a conflict.
func updateRoute(ctx context.Context, s RouteStore, r Route, change func(*Route) bool) error {
	for change(&r) {
		err := s.SaveRoute(ctx, r)
		if !errors.Is(err, ErrConflict) {
			return err
		}
		if r, err = s.Route(ctx); err != nil {
			return err
		}
	}
	return nil
}
