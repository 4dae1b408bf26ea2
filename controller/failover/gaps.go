package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/offsets"
)

// Gap is a known gap, with the names that identify its log after any number of changes of direction.
type Gap struct {
	offsets.Gap

	Route        string `json:"route"`
	Topic        string `json:"topic"`         // the source topic of the route's present direction
	Cluster      string `json:"cluster"`       // the name of the cluster that has or had the records
	ClusterTopic string `json:"cluster_topic"` // the name of the topic on that cluster
}

// Gaps returns the known gaps of the route, sorted by topic, partition and offset.
func (m *Manager) Gaps(ctx context.Context) ([]Gap, error) {
	stored, err := offsets.Gaps(m.deps.Store).Load(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the known gaps from the checkpoint store: %w", err)
	}
	var all []Gap
	for _, topic := range slices.Sorted(maps.Keys(stored)) {
		for _, g := range stored[topic] {
			named := Gap{Gap: g, Route: m.deps.Route.Key(), Topic: topic, Cluster: m.deps.Route.Source, ClusterTopic: topic}
			if g.OnTarget {
				named.Cluster, named.ClusterTopic = m.deps.Route.Target, m.deps.TargetName(topic)
			}
			all = append(all, named)
		}
	}
	return all, nil
}
