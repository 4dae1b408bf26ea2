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

// SaveFirstDiscovery stores the partition counts of the topics that route.start applies to, unless a first discovery is
// already stored. r is the route as last read. Call it before any of the topics is mirrored.
func SaveFirstDiscovery(ctx context.Context, s RouteStore, r Route, first map[string]int32) error {
	return updateRoute(ctx, s, r, func(r *Route) bool {
		if r.Discovered {
			return false
		}
		r.Discovered, r.FirstTopics = true, first
		return true
	})
}

// AddFirstTopic makes route.start apply to one more topic after the first discovery. r is the route as last read.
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

// updateRoute saves the route if change returns true. Workers write the same record, so a conflict is retried.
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
