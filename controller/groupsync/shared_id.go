package groupsync

import (
	"context"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Clusters that were created from the same image can share their cluster ID. This file tells them apart by topic IDs.

// identify returns what Record.CopiesFrom needs to know about a cluster. It sends a request only if the lineage records
// name the cluster's ID. After an error, only the ID is known.
func identify(ctx context.Context, cluster Cluster, id string, records map[string]lineage.Record) route.ClusterIdentity {
	var names []string
	for _, record := range records {
		names = append(names, lineage.TopicsFrom(id, record.Hops)...)
	}
	if len(names) == 0 {
		return route.ClusterIdentity{ID: id}
	}

	identity, err := cluster.Identify(ctx, slices.Compact(slices.Sorted(slices.Values(names))))
	if err != nil {
		return route.ClusterIdentity{ID: id}
	}
	return identity
}

// otherSources has the source topics of other routes that differ from this route's only in their topic ID. A key is the
// digest of that ID, and its value is the target topic.
type otherSources map[string]string

// findOtherSources examines the sync records of a round. A sync record with the source's cluster ID and another topic ID is
// usually from before the source topic was recreated. In a fan-in, it can also belong to the route of another cluster. Only
// the lineage records on the target show the difference.
func findOtherSources(ctx context.Context, r *round) otherSources {
	suspects := otherSources{}
	for _, records := range r.target.syncRecords {
		for target, written := range records {
			for _, source := range written.sources {
				own := topicDigest(r.checkpoints[source.partition].SourceTopicID)
				if own != "" && source.topicID != "" && source.topicID != own {
					suspects[source.topicID] = target.Topic
				}
			}
		}
	}
	if len(suspects) == 0 {
		return nil
	}

	// After an error that a retry may fix, all suspects count, so that no offset of another route is replaced.
	records, err := fetchLineage(ctx, r.deps.Target, r.target.listing)
	if retriable(err) == nil && retriable(r.target.listing.Err) == nil {
		maps.DeleteFunc(suspects, func(topicID, target string) bool { return !mergesSource(records[target], topicID) })
	}
	return suspects
}

// mergesSource reports whether several clusters are copied to a topic under one name, and one of these source topics has
// the ID with the given digest.
func mergesSource(record lineage.Record, topicID string) bool {
	sources := lineage.DistinctSources(lineage.Fresh(record.Hops))
	i := slices.IndexFunc(sources, func(hop lineage.Hop) bool { return topicDigest(hop.TopicID) == topicID })
	return i >= 0 && slices.ContainsFunc(sources, func(hop lineage.Hop) bool {
		return hop.From() == sources[i].From() && !hop.SameSource(&sources[i])
	})
}

// disown replaces a sync record of another cluster that shares the source's ID, so that sameRoute rejects it.
func (o otherSources) disown(facts *situation) {
	ofOther := func(source sourceOffset) bool { return o[source.topicID] != "" }
	if facts.written != nil && slices.ContainsFunc(facts.written.sources, ofOther) {
		written := *facts.written
		written.cluster = "other"
		facts.written = &written
	}
}
