package offsets

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Route is the stored state of a route that is not specific to one partition.
type Route struct {
	// SourceCluster and TargetCluster are the Kafka cluster IDs. They are used to detect that a configured address now
	// points to a different cluster. They are empty until they are known.
	SourceCluster string `json:"source_cluster"`
	TargetCluster string `json:"target_cluster"`
	// ProducerID is the route's producer ID on the target cluster, or -1 if none has been allocated.
	ProducerID int64 `json:"producer_id"`
	// Discovered is true once the first topic discovery has completed. FirstTopics maps the topics that it found to
	// their partition counts at that time. The route.start setting applies only to these partitions. Partitions that
	// are discovered later are mirrored from their log start offset.
	Discovered  bool             `json:"discovered"`
	FirstTopics map[string]int32 `json:"first_topics"`
	// Looping lists source topics in sorted order. These topics are not mirrored, because according to the last check
	// they would form a replication loop.
	Looping []string `json:"looping,omitzero"`
	// Version counts the writes, and is 0 if nothing has been stored. SaveRoute rejects a Route whose Version differs
	// from the stored one, and otherwise increments it.
	Version int64 `json:"version"`
}

// NoRoute returns the value that a store returns before the first SaveRoute.
func NoRoute() Route { return Route{ProducerID: -1} }

// InFirstDiscovery reports whether the partition existed when the route first listed the source topics. It also returns
// true if the route has not listed them yet.
func (r Route) InFirstDiscovery(p route.Partition) bool {
	return !r.Discovered || p.Partition < r.FirstTopics[p.Topic]
}

// storedRoute is the JSON format, which docs/formats.md describes.
type storedRoute struct {
	V int `json:"v"`
	routeFields
}

// routeFields is a Route without its methods, so that encoding it does not call MarshalJSON again.
type routeFields Route

// MarshalJSON encodes the route in the versioned format.
func (r Route) MarshalJSON() ([]byte, error) {
	if r.FirstTopics == nil { // null would be read as a missing field
		r.FirstTopics = map[string]int32{}
	}
	if len(r.Looping) == 0 {
		r.Looping = nil
	}
	return json.Marshal(storedRoute{FormatVersion, routeFields(r)})
}

// UnmarshalJSON decodes the versioned format as strictly as [Checkpoint.UnmarshalJSON].
func (r *Route) UnmarshalJSON(text []byte) error {
	var s storedRoute
	if err := decodeStrict(text, &s); err != nil {
		return fmt.Errorf("decode route: %w", err)
	}
	if s.ProducerID < -1 || s.Version < 0 {
		return fmt.Errorf("decode route: invalid producer_id %d or version %d", s.ProducerID, s.Version)
	}
	if *r = Route(s.routeFields); len(r.FirstTopics) == 0 {
		r.FirstTopics = nil
	}
	return nil
}

// sameContent reports whether two routes are equal apart from Version.
func (r Route) sameContent(o Route) bool {
	return r.SourceCluster == o.SourceCluster && r.TargetCluster == o.TargetCluster && r.ProducerID == o.ProducerID &&
		r.Discovered == o.Discovered && maps.Equal(r.FirstTopics, o.FirstTopics) && slices.Equal(r.Looping, o.Looping)
}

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
	return UpdateRoute(ctx, s, r, func(r *Route) bool {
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
	return UpdateRoute(ctx, s, r, func(r *Route) bool {
		if _, listed := r.FirstTopics[topic]; listed {
			return false
		}
		first := map[string]int32{topic: partitions}
		maps.Copy(first, r.FirstTopics)
		r.FirstTopics = first
		return true
	})
}

// UpdateRoute calls change and saves the route state if change returns true. r is the route state as last read. Several
// processes write the route state, so UpdateRoute retries after a conflict.
func UpdateRoute(ctx context.Context, s RouteStore, r Route, change func(*Route) bool) error {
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
