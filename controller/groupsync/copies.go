package groupsync

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// If two sites mirror to each other under prefixed names, a group reads the local topic and the copy of the other site's
// topic. Mirroring that copy would be a replication loop. This file lets a round treat the copy as a source topic whose
// target is the original. The route that writes the copy may belong to another deployment, so it publishes its offset
// maps in a group next to the copy.

const (
	// mapsGroup has an offset for each partition of a copy. Its metadata is a checkpoint of the route that writes the
	// copy.
	mapsGroup = lineage.SyncPrefix + "@maps"
	// maxPublishedMap keeps such a checkpoint within lineage.MaxBytes, in which the map is in base64.
	maxPublishedMap = 2400
)

// readLineage sets term.loops, and the fields that are derived from it. A lineage record that cannot be read keeps its
// previous value.
func (r *round) readLineage(ctx context.Context) {
	if r.source.err != nil || r.source.listing.Err != nil && r.term.loops != nil {
		return
	}
	if found, err := fetchLineage(ctx, r.deps.Source, r.source.listing); err == nil {
		r.term.loops = found
		r.term.returned = returnedRoutes(found)
	}
}

// returnedRoutes returns the routes that mirror a topic again after its promotion. The result covers whole routes, because
// a topic that was created between a cutover and its failback has no promotion.
func returnedRoutes(records map[string]lineage.Record) map[string]bool {
	routes := map[string]bool{}
	for _, record := range records {
		for _, hop := range record.Hops {
			ended := func(p lineage.Promotion) bool { return p.Ended && p.Topic == hop.Topic && p.From(hop.Cluster) }
			if slices.ContainsFunc(record.Promoted, ended) {
				routes[hop.Route] = true
			}
		}
	}
	return routes
}

// lineageGroups returns the groups that hold the lineage records of a cluster. Each route has one.
func lineageGroups(listing groups.Listing) (names []string) {
	for name := range listing.Groups {
		if lineage.HoldsRecords(name) {
			names = append(names, name)
		}
	}
	return names
}

// fetchLineage returns the lineage records of a cluster, by topic.
func fetchLineage(ctx context.Context, cluster Cluster, listing groups.Listing) (map[string]lineage.Record, error) {
	return parseLineage(cluster.Fetch(ctx, lineageGroups(listing)))
}

// parseLineage returns the lineage records in the offsets of the lineageGroups, by topic.
func parseLineage(byGroup map[string]groups.Fetched) (map[string]lineage.Record, error) {
	found := map[string]lineage.Record{}
	for _, fetched := range byGroup {
		if fetched.Err != nil {
			return nil, fetched.Err
		}
		for p, committed := range fetched.Offsets {
			if m, err := lineage.Parse(committed.Metadata); err == nil {
				all := found[p.Topic]
				found[p.Topic] = lineage.Record{
					Hops:     append(all.Hops, m.Hops...),
					Promoted: append(all.Promoted, m.Promoted...),
				}
			}
		}
	}
	return found, nil
}

// isCopy reports whether another route copies a source topic from the target. The standby topic of another route does
// not count.
func (r *round) isCopy(topic string) bool {
	record := r.term.loops[topic]
	record.Hops = slices.DeleteFunc(slices.Clone(record.Hops), r.writesOtherStandby)
	return record.CopiesFrom(&route.ClusterIdentity{ID: r.target.listing.ClusterID})
}

// writesOtherStandby reports whether another route writes a standby topic, and not the copy of a two-way mirror. Only the
// route that mirrors a topic may sync or judge the offsets in its standby. Such an offset is from before a cutover, or from
// a stray consumer. It must neither block this route, nor move the group on the active cluster.
//
// The clients of a two-way mirror move without a cutover, so a cutover is the evidence of a standby. The exception is a
// topic that both sites have and mirror in the configured directions, for example after an undo.
func (r *round) writesOtherStandby(hop lineage.Hop) bool {
	own := r.deps.Route
	opposite := own
	opposite.Source = own.Target
	opposite.Target = own.Source
	opposite.Direction = own.ID().Opposite().Direction

	reversed := own.Direction == route.Reverse || route.ParseStorageKey(hop.Route).Direction == route.Reverse
	_, atBothSites := r.copied[hop.Topic]
	standby := reversed || r.term.returned[hop.Route] && !atBothSites
	return standby && hop.Route != opposite.String()
}

// consumedCopies returns the source topics whose copies consumers read under another name, and the highest offset that a
// consumer has committed in each target partition.
func (r *round) consumedCopies() (originals []string, furthest map[route.Partition]route.Offset) {
	furthest = map[route.Partition]route.Offset{}
	copies := map[string]bool{}
	for name, fetched := range r.target.offsets {
		for p, c := range fetched.Offsets {
			if r.target.syncRecords[name][p] == nil {
				furthest[p] = max(furthest[p], c.Offset)
				copies[p.Topic] = true
			}
		}
	}

	// A member may not have committed yet; the other route reports a missing map.
	for _, topic := range slices.Concat(slices.Collect(maps.Values(r.target.assigned))...) {
		copies[topic] = true
	}
	for name, topic := range r.copied {
		if copies[topic.Target] && topic.Target != name {
			originals = append(originals, name)
		}
	}
	return originals, furthest
}

// publishMaps stores the checkpoints of r.originals in the mapsGroup of the target. The other route reports a failure.
func (r *round) publishMaps(ctx context.Context) {
	term := r.term
	changed := groups.Offsets{}
	if r.start.Sub(term.publishedAt) >= term.refresh {
		term.published = groups.Offsets{}
		term.publishedAt = r.start
	}
	for _, name := range r.originals {
		for n := range r.topics[name].Partitions {
			partition := r.partition(route.Partition{Topic: name, Partition: n})
			noTargetOffset := partition.checkpoint.Foreign || partition.checkpoint.TargetOffset < 0
			if partition.obstacle.State != "" || partition.shared != "" || partition.target.Partition != n || noTargetOffset {
				continue
			}
			c := partition.checkpoint
			thinned := partition.checkpoint.MapBuilder()
			thinned.Thin(maxPublishedMap)
			short := offsets.NotStarted(route.Partition{Topic: name, Partition: n})
			short.SourceOffset = c.SourceOffset
			short.TargetOffset = c.TargetOffset
			short.SourceTopicID = c.SourceTopicID
			short.TargetTopicID = c.TargetTopicID
			short.Writer = r.deps.Route.ID().StorageKey()
			text, _ := json.Marshal(short.WithMap(&thinned)) //nolint:errchkjson // a checkpoint can always be encoded
			if next := (groups.Committed{Offset: c.TargetOffset, Metadata: string(text)}); term.published[partition.target] != next {
				changed[partition.target] = next
			}
		}
	}
	if len(changed) > 0 && len(r.deps.Target.Commit(ctx, map[string]groups.Offsets{mapsGroup: changed})[mapsGroup]) == 0 {
		maps.Copy(term.published, changed)
	}
}

// addCopies adds those of the named topics that are copies to r.topics and r.checkpoints. It omits a copy that the
// opposite direction of this route writes: that is a standby, and a consumer that is tried there must not move the
// group on the original.
func (r *round) addCopies(ctx context.Context, names map[string]bool) {
	maps.DeleteFunc(names, func(name string, _ bool) bool {
		_, mirrored := r.topics[name]
		return mirrored || !r.isCopy(name) || len(r.term.loops[name].Hops) > 1
	})
	if len(names) == 0 || r.source.err != nil {
		return
	}

	for source, published := range r.deps.Source.Fetch(ctx, []string{mapsGroup})[mapsGroup].Offsets {
		if !names[source.Topic] {
			continue
		}
		var checkpoint offsets.Checkpoint
		if err := json.Unmarshal([]byte(published.Metadata), &checkpoint); err != nil {
			continue
		}
		fromOpposite := checkpoint.Writer == r.deps.Route.ID().Opposite().StorageKey()
		if fromOpposite || checkpoint.Partition.Topic != r.term.loops[source.Topic].Hops[0].Topic {
			continue
		}
		r.topics[source.Topic] = Topic{
			Target:     checkpoint.Partition.Topic,
			Partitions: max(r.topics[source.Topic].Partitions, source.Partition+1),
			reversed:   true,
		}
		reversed := checkpoint.ReversedMap(checkpoint.SourceOffset, checkpoint.TargetOffset)
		r.checkpoints[source] = new(offsets.Checkpoint{
			Partition:     source,
			SourceOffset:  checkpoint.TargetOffset,
			TargetOffset:  checkpoint.SourceOffset,
			SourceTopicID: checkpoint.TargetTopicID,
			TargetTopicID: checkpoint.SourceTopicID,
		}.WithMap(&reversed))
	}
}

// keepReversed adds the row for an offset in a copy while the source is down, if an earlier translation is still on the
// target and skips nothing. The offset maps are on the source, so the offset cannot be translated again.
func (p *plan) keepReversed(source route.Partition, c commit) bool {
	for target, m := range p.target.syncRecords[p.name] {
		if m.reversed && m.source.partition == source && m.source.offset <= c.offset && !m.outdated {
			row := p.addRow(source, m.offset, Result{State: Earlier, Reason: reasonStale}, Effect{Repeats: Unknown})
			row.TargetTopic = target.Topic
			row.TargetPartition = target.Partition
			row.reversed = true
			return true
		}
	}
	return false
}
