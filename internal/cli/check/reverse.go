package check

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// This file finds the selected source topics that are copies of the route's reverse direction. The forward direction does
// not mirror them. The checks do not read the records of the topics in the state, so the lineage records decide.

// withoutMirroredBack reports the topics that the reverse direction copies, and returns the other pairs. That includes
// the copy of a topic that was deleted on the target. It ignores errors, which checkLoops reports.
func (p *checker) withoutMirroredBack(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) []*topicPair {
	sources, _ := lineage.ReadSources(ctx, source.Groups)
	var originals []string
	for _, pair := range pairs {
		if len(sources[pair.Source]) > 0 {
			originals = append(originals, pair.Target)
		}
	}
	if len(originals) == 0 {
		return pairs
	}
	identity, err := target.Groups.Identify(ctx, originals)
	if err != nil {
		return pairs
	}

	name := p.file.RouteName().ID().Name
	copies := ownReverseCopies(sources, &identity, name, coordination.Successor{
		InFile:     func(other string) bool { return p.inFile != nil && p.inFile(other) },
		Include:    joinPatterns(p.file.Topics.Include),
		Selects:    func(topic string) bool { return p.filter.SkipReason(topic, false) == "" },
		TargetName: p.handler.TargetName,
	})

	var forward []*topicPair
	for _, pair := range pairs {
		copiedBy, found := copies[pair.Source]
		if !found {
			forward = append(forward, pair)
			continue
		}
		reason := "the source topic is a copy that the route's reverse direction has written, so it was not checked"
		if copiedBy != name {
			reason += "; " + copiedBy + " is assumed to be the former name of this route"
		}
		p.add(result{OK, "route.topics", "reverse", reason, ""}, pair.Source)

		// The copy of a deleted topic also stays after all other topics have returned.
		p.moved = p.moved || !identity.Missing[pair.Target]
	}
	return forward
}

// ownReverseCopies returns the source topics that the reverse direction of the named route copies from the target, each
// with the current or former name under which it does. sources has the lineage records on the source.
func ownReverseCopies(
	sources lineage.Sources, target *route.ClusterIdentity, name string, own coordination.Successor,
) map[string]string {
	byRoute := map[string]map[string]lineage.Hop{} // by the name of the route, and then by source topic
	for topic, hops := range sources {
		for _, hop := range lineage.Fresh(hops) {
			id := route.ParseStorageKey(hop.Route)
			if id.Direction != route.Reverse || !hop.MayComeFrom(target) {
				continue
			}
			if byRoute[id.Name] == nil {
				byRoute[id.Name] = map[string]lineage.Hop{}
			}
			byRoute[id.Name][topic] = hop
		}
	}

	copies := map[string]string{}
	for _, other := range slices.Sorted(maps.Keys(byRoute)) {
		if other != name && !isFormerName(other, byRoute[other], own) {
			continue
		}
		for topic, hop := range byRoute[other] {
			if hop.Topic == own.TargetName(topic) && copies[topic] != name {
				copies[topic] = other
			}
		}
	}
	return copies
}

// isFormerName reports whether the route would take over the state of another route between the same clusters. hops has
// the entries of that route's reverse direction, by source topic.
func isFormerName(other string, hops map[string]lineage.Hop, own coordination.Successor) bool {
	if own.InFile(other) {
		return false
	}

	var include string
	var topics []string
	for topic, hop := range hops {
		if hop.Selection != nil {
			include = joinPatterns(hop.Selection.Include)
		}
		addedManually := !hop.Selection.Matches(hop.Topic)
		if !addedManually || own.Selects(topic) {
			topics = append(topics, topic)
		}
	}
	return own.Covers(include, topics)
}

// joinPatterns returns a text that is equal for equal sets of patterns.
func joinPatterns(patterns []string) string {
	return strings.Join(slices.Sorted(slices.Values(patterns)), "\n")
}
