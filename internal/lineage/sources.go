package lineage

import (
	"context"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Sources has the entries of all lineage records on a cluster, by target topic. It includes stale entries, because the
// records that a route has copied stay in the topic after the route has stopped.
type Sources map[string][]Hop

// ReadSources reads the lineage records of all routes that write to a cluster. It fails unless it can read all of them.
func ReadSources(ctx context.Context, target Store) (Sources, error) {
	target = timeoutStore{target}
	// Only groups that exist are read, because a FindCoordinator request can make the brokers create __consumer_offsets.
	groups, err := target.Groups(ctx, GroupPrefix)
	if err != nil {
		return nil, fmt.Errorf("list the routes that write to the target: %w", err)
	}

	sources := Sources{}
	for _, group := range groups {
		if !HoldsRecords(group) {
			continue
		}
		texts, err := target.GroupMetadata(ctx, group)
		if err != nil {
			return nil, fmt.Errorf("read which topics the route of group %s writes: %w", group, err)
		}
		for topic, text := range texts {
			record, _ := Parse(text) // an invalid lineage record is empty
			sources[topic] = append(sources[topic], record.Hops...)
		}
	}
	return sources, nil
}

// OtherWriter describes a route that copies into a target topic from anywhere but the given topics of a source cluster.
// The result is empty if there is no such route.
//
// The name of a route does not matter. Two deployments can have routes of the same name, and a route leaves a lineage
// record under its old name when it is renamed or hands the topic over.
func (s Sources) OtherWriter(target string, source *route.ClusterIdentity, topics []string) string {
	for i := range s[target] {
		hop := &s[target][i]
		if !slices.Contains(topics, hop.Topic) || !hop.MayComeFrom(source) {
			return fmt.Sprintf("route %s from topic %s of cluster %s", hop.Route, hop.Topic, hop.Cluster)
		}
	}
	return ""
}
