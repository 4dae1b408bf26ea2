package groupsync

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// An offset map describes the records of one source partition. If the target partition has other writers too, a translated
// offset would skip their records, and DeleteRecords would delete them. Such a partition is neither synced nor purged.

// sharedReason returns why the target partition of a source partition has other writers, or "" if it has none.
func (r *round) sharedReason(source, target route.Partition) string {
	const consequence = ", so a translated offset could skip records; set the group's offset on the target yourself"
	topic := r.topics[source.Topic]
	switch routes := r.term.mergingRoutes[topic.Target]; {
	case topic.Shared != "":
		return topic.Shared + consequence
	case r.sourceCounts[target] > 1:
		return fmt.Sprintf("target partition %s receives several source partitions", target) + consequence
	case len(routes) > 0 && !topic.reversed:
		return fmt.Sprintf("the routes %s copy different topics to target topic %s, so a translated offset could skip records; "+
			"declare the topic as shared, or delete the group %s on the target if one of the routes no longer exists",
			strings.Join(routes, ", "), topic.Target, lineage.Group("ROUTE"))
	}
	return ""
}

// countSources returns the number of source partitions that are copied to each target partition.
func (r *round) countSources() map[route.Partition]int {
	counts := make(map[route.Partition]int, len(r.checkpoints))
	for name, topic := range r.topics {
		targetCount := int32(len(r.target.topics[topic.Target].Logs))
		for n := range topic.Partitions {
			checkpoint, stored := r.checkpoints[route.Partition{Topic: name, Partition: n}]
			if stored && hasTarget(&checkpoint) {
				counts[route.Partition{Topic: topic.Target, Partition: checkpoint.TargetPartition()}]++
			} else if !stored && r.loadErr != nil && targetCount > 0 { // the partition may have a checkpoint
				counts[route.Partition{Topic: topic.Target, Partition: n % targetCount}]++
			}
		}
	}
	return counts
}

// readMergingRoutes sets term.mergingRoutes from the lineage records on the target, which also show the routes of other
// deployments. After an error, the previous value stays.
//
// An old lineage record counts too, because the records of a stopped route are still in the topic.
func (r *round) readMergingRoutes(ctx context.Context) {
	if len(r.topics) == 0 || r.target.err != nil || r.target.listing.Err != nil && r.term.mergingRoutes != nil {
		return
	}
	merging := map[string][]string{}
	if len(lineageGroups(r.target.listing)) < 2 {
		r.term.mergingRoutes = merging
		return
	}
	records, err := fetchLineage(ctx, r.deps.Target, r.target.listing)
	if err != nil {
		r.deps.Log.Debug("failed to read the lineage records on the target; retrying", "error", err)
		return
	}

	for topic, record := range records {
		copying := slices.DeleteFunc(record.Hops, func(hop lineage.Hop) bool {
			one := lineage.Record{Hops: []lineage.Hop{hop}, Promoted: record.Promoted}
			return !one.CopiesFrom(&route.ClusterIdentity{ID: hop.Cluster})
		})
		if sources := lineage.DistinctSources(copying); len(sources) > 1 {
			for _, hop := range sources {
				merging[topic] = append(merging[topic], hop.Route)
			}
			slices.Sort(merging[topic])
		}
	}
	r.term.mergingRoutes = merging
}
