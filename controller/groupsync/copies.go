package groupsync

import (
	"context"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// If two sites mirror to each other under prefixed names, a group reads the local topic and the copy of the other site's
// topic. Mirroring that copy would be a replication loop. This file lets a round treat the copy as a source topic whose
// target is the original, with the reversed offset map of the route that writes the copy.

// readLoopMarkers sets term.loops. A marker that cannot be read keeps its previous value.
func (r *round) readLoopMarkers(ctx context.Context) {
	if r.source.err != nil {
		return
	}
	var names []string
	for name := range r.source.listing.Groups {
		if loops.HoldsMarkers(name) {
			names = append(names, name)
		}
	}
	found := map[string]loops.Marker{}
	for _, fetched := range r.deps.Source.Fetch(ctx, names) {
		if fetched.Err != nil {
			return
		}
		for p, committed := range fetched.Offsets {
			if m, err := loops.Parse(committed.Metadata); err == nil {
				all := found[p.Topic]
				found[p.Topic] = loops.Marker{Hops: append(all.Hops, m.Hops...), Promoted: append(all.Promoted, m.Promoted...)}
			}
		}
	}
	r.term.loops = found
}

// isCopy reports whether another route copies a source topic from the target.
func (r *round) isCopy(topic string) bool {
	m := r.term.loops[topic]
	return m.CopiesFrom(r.target.listing.ClusterID)
}

// addCopies adds the copies in which a group has an offset to r.topics and r.checkpoints. It omits a copy that has the name
// of its original: that is a standby, and a consumer that is tried there must not move the group on the original.
func (r *round) addCopies(ctx context.Context, furthest map[route.Partition]route.Offset) {
	if r.source.err != nil { // the source has the state of the other routes
		return
	}
	byRoute := map[string]map[string]string{} // the name of the copy, by the name of the original
	for p := range furthest {
		_, mirrored := r.topics[p.Topic]
		if hops := r.term.loops[p.Topic].Hops; !mirrored && len(hops) == 1 && hops[0].Topic != p.Topic && r.isCopy(p.Topic) {
			if byRoute[hops[0].Route] == nil {
				byRoute[hops[0].Route] = map[string]string{}
			}
			byRoute[hops[0].Route][hops[0].Topic] = p.Topic
		}
	}
	for name, copies := range byRoute {
		if other, found := r.deps.Mirror.Other(name); found {
			r.addCopiesOf(ctx, other, copies, furthest)
		}
	}
}

func (r *round) addCopiesOf(ctx context.Context, other Mirror, copies map[string]string, furthest map[route.Partition]route.Offset) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.LoadTimeout)
	defer cancel()
	copyOf := func(p route.Partition) route.Partition {
		return route.Partition{Topic: copies[p.Topic], Partition: p.Partition}
	}
	originals := slices.DeleteFunc(other.Started(ctx), func(p route.Partition) bool { return copies[p.Topic] == "" })
	loaded, err := r.loadCheckpoints(ctx, other, originals, func(p route.Partition, c *offsets.Checkpoint) bool {
		return c.TargetOffset < furthest[copyOf(p)]
	})
	if err != nil {
		return
	}
	for p, c := range loaded {
		if c.TargetPartition() != p.Partition { // one offset in the copy cannot describe several partitions of the original
			delete(copies, p.Topic)
		}
	}
	maps.DeleteFunc(loaded, func(p route.Partition, _ offsets.Checkpoint) bool { return copies[p.Topic] == "" })
	for p, c := range loaded {
		to := copyOf(p)
		r.topics[to.Topic] = Topic{Target: p.Topic, Partitions: max(r.topics[to.Topic].Partitions, p.Partition+1), reversed: true}
		if c.SourceOffset >= 0 && c.TargetOffset >= 0 && !c.Foreign {
			reversed := c.ReversedMap(c.SourceOffset, c.TargetOffset)
			r.checkpoints[to] = offsets.Checkpoint{
				Partition: to, SourceOffset: c.TargetOffset, TargetOffset: c.SourceOffset, SourceTopicID: c.TargetTopicID, TargetTopicID: c.SourceTopicID,
			}.WithMap(&reversed)
		}
	}
}

// keepReversed adds the row for an offset in a copy that cannot be translated now, if an earlier translation is still on the
// target and skips nothing. That is the case in every failover, because the other route's checkpoints are on the source.
func (p *plan) keepReversed(source route.Partition, c commit) bool {
	for target, m := range p.target.markers[p.name] {
		if m.reversed && len(m.sources) == 1 && m.sources[0].partition == source && m.sources[0].offset <= c.offset && !m.outdated {
			p.addRow(source, m.offset, Result{State: Earlier, Reason: reasonStale}, Effect{Repeats: Unknown})
			row := &p.rows[len(p.rows)-1]
			row.TargetTopic, row.TargetPartition, row.reversed = target.Topic, target.Partition, true
			return true
		}
	}
	return false
}
