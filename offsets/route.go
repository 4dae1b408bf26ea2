package offsets

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
)

// RouteVersion is the version of the stored Route format that this code writes. Version 1 can still be read.
const RouteVersion = 2

// routeVersionLooping is the format version that is written while the route has topics in a replication loop
// (Route.Looping). Older releases reject that field. All other routes are written with RouteVersion, so older releases
// can still read them.
const routeVersionLooping = 3

// Route is the stored state of a route that is not specific to one partition.
type Route struct {
	// SourceCluster and TargetCluster are the Kafka cluster IDs. They are used to detect that a configured address now
	// points to a different cluster. They are empty until they are known.
	SourceCluster, TargetCluster string
	// ProducerID is the route's producer ID on the target cluster, or -1 if none has been allocated.
	ProducerID int64
	// Discovered is true once the first topic discovery has completed. FirstTopics maps the topics that it found to
	// their partition counts at that time. The route.start setting applies only to these partitions. Partitions that
	// are discovered later are mirrored from their log start offset.
	Discovered  bool
	FirstTopics map[string]int32
	// Looping lists source topics in sorted order. These topics are not mirrored, because according to the last check
	// they would form a replication loop.
	Looping []string
	// Version counts the writes, and is 0 if nothing has been stored. SaveRoute rejects a Route whose Version differs
	// from the stored one, and otherwise increments it.
	Version int64
}

// NoRoute returns the value that a store returns before the first SaveRoute.
func NoRoute() Route { return Route{ProducerID: -1} }

// InFirstDiscovery reports whether the partition existed when the route first listed the source topics. It also returns
// true if the route has not listed them yet.
func (r Route) InFirstDiscovery(p route.Partition) bool {
	return !r.Discovered || p.Partition < r.FirstTopics[p.Topic]
}

// storedRoute is the JSON format. Pointers distinguish a missing field from a zero value.
type storedRoute struct {
	V             *int         `json:"v"`
	SourceCluster *string      `json:"source_cluster"`
	TargetCluster *string      `json:"target_cluster"`
	ProducerID    *int64       `json:"producer_id"`
	Discovered    *bool        `json:"discovered"`
	FirstTopics   *firstTopics `json:"first_topics"`
	Looping       *[]string    `json:"looping,omitempty"`
	Version       *int64       `json:"version"`
}

// firstTopics maps topic names to partition counts.
type firstTopics map[string]int32

// UnmarshalJSON also accepts the version 1 format, which is a list of topic names without partition counts. The
// partitions of those topics are treated as if they had been discovered later, so route.start does not apply to them.
// That may mirror extra records, but never skips any.
func (f *firstTopics) UnmarshalJSON(text []byte) error {
	var names []string
	if json.Unmarshal(text, &names) != nil {
		return json.Unmarshal(text, (*map[string]int32)(f))
	}
	*f = firstTopics{}
	for _, name := range names {
		(*f)[name] = 0
	}
	return nil
}

// MarshalJSON encodes the route in the versioned format.
func (r Route) MarshalJSON() ([]byte, error) {
	version := RouteVersion
	first := firstTopics(r.FirstTopics)
	if first == nil {
		first = firstTopics{}
	}
	var looping *[]string
	if len(r.Looping) > 0 {
		version, looping = routeVersionLooping, &r.Looping
	}
	return json.Marshal(storedRoute{
		V: &version, SourceCluster: &r.SourceCluster, TargetCluster: &r.TargetCluster, ProducerID: &r.ProducerID,
		Discovered: &r.Discovered, FirstTopics: &first, Looping: looping, Version: &r.Version,
	})
}

// UnmarshalJSON decodes the versioned format as strictly as [Checkpoint.UnmarshalJSON].
func (r *Route) UnmarshalJSON(text []byte) error {
	s := storedRoute{Looping: new([]string)} // the looping field is optional
	if err := decodeStrict(text, &s, 1, RouteVersion, routeVersionLooping); err != nil {
		return fmt.Errorf("decode route: %w", err)
	}
	if *s.ProducerID < -1 || *s.Version < 0 {
		return fmt.Errorf("decode route: invalid producer_id %d or version %d", *s.ProducerID, *s.Version)
	}
	*r = Route{
		SourceCluster: *s.SourceCluster, TargetCluster: *s.TargetCluster, ProducerID: *s.ProducerID,
		Discovered: *s.Discovered, FirstTopics: *s.FirstTopics, Looping: *s.Looping, Version: *s.Version,
	}
	if len(r.FirstTopics) == 0 {
		r.FirstTopics = nil
	}
	return nil
}

// sameContent reports whether two routes are equal apart from Version.
func (r Route) sameContent(o Route) bool {
	return r.SourceCluster == o.SourceCluster && r.TargetCluster == o.TargetCluster && r.ProducerID == o.ProducerID &&
		r.Discovered == o.Discovered && maps.Equal(r.FirstTopics, o.FirstTopics) && slices.Equal(r.Looping, o.Looping)
}
