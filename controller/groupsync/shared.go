package groupsync

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// An offset map describes the records of one source partition. If the target partition has other writers too, a translated
// offset would skip their records, and DeleteRecords would delete them. Such a partition is neither synced nor purged.

// sharedReason returns why the target partition of a source partition has other writers, or "" if it has none.
func (r *round) sharedReason(source, target route.Partition) string {
	const remedy = "; set the group's offset on the target yourself"
	topic := r.topics[source.Topic]
	sources := r.term.targetSources[topic.Target]
	switch {
	case topic.Shared != "":
		return fmt.Sprintf("topic %s is copy-only, because %s, so a translated offset could skip records", source.Topic,
			topic.Shared) + remedy
	case r.sourceCounts[target] > 1:
		return fmt.Sprintf("target partition %s receives several source partitions, so a translated offset could skip records",
			target) + remedy
	case len(sources) > 1 && !topic.reversed: // the offset map of a copy covers all records of its original
		return r.describeSources(source.Topic, sources)
	}
	return ""
}

// describeSources returns the reason for a topic whose target topic has several sources, and is not declared as shared.
func (r *round) describeSources(topic string, sources []lineage.Hop) string {
	own := r.deps.Route.String()
	i := slices.IndexFunc(sources, func(hop lineage.Hop) bool { return hop.Route != own })
	if i < 0 {
		return fmt.Sprintf("target topic %s has the records of %d source topics, so a translated offset could skip records; "+
			"declare the topic as shared, or give each source its own target topic", r.topics[topic].Target, len(sources))
	}
	other := sources[i].Route
	return fmt.Sprintf("route %s also writes to target topic %s, so a translated offset could skip records; "+
		"declare the topic as shared, or delete the group %s on the target if that route no longer exists",
		other, r.topics[topic].Target, lineage.Group(other))
}

// countSources returns the number of source partitions of one topic that are copied to each target partition. It
// marks a topic that merges partitions as copy-only, because the first round can precede the reports of the workers.
func (r *round) countSources() map[route.Partition]int {
	counts := map[route.Partition]int{}
	for name, topic := range r.topics {
		targetCount := int32(len(r.target.topics[topic.Target].Logs))
		if !topic.Modulo || targetCount == 0 {
			continue
		}

		for n := range topic.Partitions {
			// A partition can have records on the target before its first checkpoint is stored.
			target := route.Partition{Topic: topic.Target, Partition: n % targetCount}
			checkpoint, stored := r.checkpoints[route.Partition{Topic: name, Partition: n}]
			if stored && hasTarget(checkpoint) {
				target.Partition = checkpoint.TargetPartition()
			}
			counts[target]++
			topic.CopyOnly = topic.CopyOnly || counts[target] > 1
		}
		r.topics[name] = topic
	}
	return counts
}

// readTargetSources sets term.targetSources from the lineage records on the target, which also show the routes of other
// deployments. After an error that a retry may fix, the previous value stays.
func (r *round) readTargetSources(ctx context.Context) {
	if len(r.topics) == 0 || r.target.err != nil || retriable(r.target.listing.Err) != nil {
		return
	}
	fetched := r.deps.Target.Fetch(ctx, lineageGroups(r.target.listing))
	if r.term.singleSources != nil && maps.EqualFunc(fetched, r.term.singleSources, sameOffsets) {
		return // time can make an entry stale, but cannot add a source
	}
	records, err := parseLineage(fetched)
	if retriable(err) != nil {
		r.deps.Log.Debug("failed to read the lineage records on the target; retrying", "error", err)
		return
	}

	r.term.targetSources = map[string][]lineage.Hop{}
	for topic, record := range records {
		if sources := sourcesOf(&record); len(sources) > 1 {
			r.term.targetSources[topic] = sources
		}
	}
	r.term.singleSources = nil
	if len(r.term.targetSources) == 0 {
		r.term.singleSources = fetched
	}
}

func sameOffsets(a, b groups.Fetched) bool {
	return a.Err == nil && b.Err == nil && maps.Equal(a.Offsets, b.Offsets)
}

// sourcesOf returns one entry for each source topic whose records a target topic has received. A route that has stopped
// counts until its entry is stale, because its records are still in the topic.
func sourcesOf(record *lineage.Record) (sources []lineage.Hop) {
	for _, hop := range lineage.DistinctSources(lineage.Fresh(record.Hops)) {
		// After a failover, a new cluster can replace the source. The route then has two entries for one sequence of records.
		promoted := slices.ContainsFunc(record.Promoted, func(p lineage.Promotion) bool { return p.Topic == hop.Topic })
		listed := slices.ContainsFunc(sources, func(known lineage.Hop) bool {
			return known.Route == hop.Route && known.Topic == hop.Topic
		})
		if !promoted || !listed {
			sources = append(sources, hop)
		}
	}
	return sources
}

// mayHaveOtherSources reports whether this leader has never read the lineage records on the target, and the target
// partition may have records that the route has not copied.
func (r *round) mayHaveOtherSources(partition *sourcePartition) bool {
	checkpoint := partition.checkpoint
	return r.term.targetSources == nil && checkpoint.NextForeign(partition.targetLog.Start) < checkpoint.TargetOffset
}
