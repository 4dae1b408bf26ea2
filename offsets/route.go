package offsets

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/causeway-mirror/causeway/internal/format"
)

// Route is the stored state of a route that is not specific to one partition.
type Route struct {
	// SourceCluster and TargetCluster are the Kafka cluster IDs. They are used to detect that a configured address now
	// points to a different cluster. They are empty until they are known.
	SourceCluster string `json:"source_cluster"`
	TargetCluster string `json:"target_cluster"`
	// ProducerID is the route's producer ID on the target cluster, or -1 if none has been allocated.
	ProducerID int64 `json:"producer_id"`
	// Discovered is true once the first topic discovery has completed. See FirstPartitions.
	Discovered bool `json:"discovered"`
	// Version counts the writes, and is 0 if nothing has been stored. SaveRoute rejects a Route whose Version differs
	// from the stored one, and otherwise increments it.
	Version int64 `json:"version"`
}

// NoRoute returns the value that a store returns before the first SaveRoute.
func NoRoute() Route { return Route{ProducerID: -1} }

// storedRoute is the JSON format, which docs/development/formats.md describes.
type storedRoute struct {
	V int `json:"v"`
	routeFields
}

// routeFields is a Route without its methods, so that encoding it does not call MarshalJSON again.
type routeFields Route

// MarshalJSON encodes the route in the versioned format.
func (r Route) MarshalJSON() ([]byte, error) {
	return json.Marshal(storedRoute{format.Version, routeFields(r)})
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
	*r = Route(s.routeFields)
	return nil
}

// sameContent reports whether two routes are equal apart from Version.
func (r Route) sameContent(o Route) bool {
	r.Version = o.Version
	return r == o
}

// RouteStore is the part of a Store that holds the state of the whole route.
type RouteStore interface {
	DocumentStore

	Route(ctx context.Context) (Route, error)
	SaveRoute(ctx context.Context, r Route) error
}

// firstTopics holds the partition counts of the topics to which route.start applies.
func firstTopics(s DocumentStore) Table[int32] { return Table[int32]{Store: s, Name: "first-topics"} }

// FirstPartitions returns how many partitions a topic had when the route first listed the source topics. The route.start
// setting applies only to these partitions. Partitions that are discovered later are mirrored from their log start offset.
// If the route has not listed the topics yet, the result includes every partition. r is the route state as last read.
func FirstPartitions(ctx context.Context, s DocumentStore, r Route, topic string) (int32, error) {
	if !r.Discovered {
		return math.MaxInt32, nil
	}
	rows, err := firstTopics(s).Get(ctx, []string{topic})
	return rows[topic], err
}

// AddFirstTopics adds topics, with their partition counts, to those to which route.start applies. A topic that is
// already listed keeps its count.
func AddFirstTopics(ctx context.Context, s DocumentStore, counts map[string]int32) error {
	return firstTopics(s).Update(ctx, slices.Collect(maps.Keys(counts)), func(topic string, old int32, _ bool) (int32, bool) {
		return cmp.Or(old, counts[topic]), true
	})
}

// SaveFirstDiscovery stores the result of the route's first topic discovery: the source topics and their partition
// counts. It does nothing if a result is already stored. The argument r is the route state as last read. Call
// SaveFirstDiscovery before any of the topics is mirrored.
func SaveFirstDiscovery(ctx context.Context, s RouteStore, r Route, first map[string]int32) error {
	if r.Discovered {
		return nil
	}
	if err := AddFirstTopics(ctx, s, first); err != nil {
		return err
	}
	return UpdateRoute(ctx, s, r, func(r *Route) bool {
		changed := !r.Discovered
		r.Discovered = true
		return changed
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
