package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// mirroredKey is the name that messages use for the topics that were added by discovery or through the REST API.
const mirroredKey = "mirrored topics"

// SelectionProblems returns the topics and patterns that were ignored or matched nothing at the last discovery.
func (t *Term) SelectionProblems() []selection.Problem { return t.discovery.problems.Problems() }

// checkSelection compares the configured topic lists and the mirrored topics with the topics of the source cluster. The
// parameter found contains the reasons why discovery did not add certain topics.
func (t *Term) checkSelection(ctx context.Context, source map[string]int32, found *discoveryReport) {
	excluded := found.excluded
	copies := found.sources
	s := t.cluster.State()
	discovery := t.discovery.config.Load()
	names := slices.Sorted(maps.Keys(source))
	var incomplete []selection.Problem
	report := func(topic, reason, hint string) {
		incomplete = append(incomplete, selection.Problem{
			Entry:    selection.Entry{Key: mirroredKey, Text: topic},
			Reason:   reason,
			Hint:     hint,
			Blocking: true,
		})
	}
	for _, name := range names {
		topic, mirrored := s.Topics[name]
		switch {
		case mirrored && topic.Partitions < source[name]:
			report(name, fmt.Sprintf("has %d partitions on the source, but only %d are mirrored", source[name], topic.Partitions),
				"expand the topic")
		case !mirrored && t.lineage.onlyInLineage(name) && discovery.unselected(name) == "":
			report(name, "is not mirrored: "+reasonOnlyInLineage, "")
		case mirrored || excluded[name] == "" || s.Excluded[name]:
		case discovery.SameCluster && copies[name] != nil: // the route's own target topics are skipped on purpose
		case len(discovery.Lists.Include) > 0 && discovery.SkipReason(name) == "":
			// uReplicator's auto-whitelist has no include list. It selects only the topics that both clusters have.
			report(name, "is selected but not mirrored: "+excluded[name], "")
		}
	}
	lists := discovery.Lists
	if found.ended {
		lists = selection.Lists{}
	}
	lists.Added = selection.Entries(mirroredKey, s.TopicNames()...)
	// A promoted topic counts as mirrored, even after it has been deleted on the source.
	known := slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Clone(names), maps.Keys(found.promoted)))))
	problems := lists.Check(selection.Source{
		Topics:     known,
		SkipReason: func(topic string) string { return excluded[topic] },
	})
	selection.ExplainHidden(ctx, problems, t.deps.Source.HiddenTopics)
	for i := range problems {
		p := &problems[i]
		if p.Key == mirroredKey && p.Reason == selection.ReasonMissing && s.Topics[p.Text].Origin == coordination.OriginDiscovered {
			p.Deleted, p.Hint = true, "" // a pattern selected the topic, so its name has no typing error
		}
	}
	t.discovery.problems.Update(t.deps.Events, slices.Concat(incomplete, problems, discovery.unknownOrigins(s)))
}

// unknownOrigins warns about mirrored topics that the patterns do not select. They stay mirrored because it is unknown
// whether discovery or an operator added them. Without this warning, removing such a topic from include would silently
// have no effect.
func (d *Discovery) unknownOrigins(s *coordination.State) []selection.Problem {
	if d.Exclusion == nil || d.SkipReason == nil {
		return nil
	}
	names := slices.DeleteFunc(s.TopicNames(), func(name string) bool { return s.Topics[name].Origin != "" || d.SkipReason(name) == "" })
	if len(names) == 0 {
		return nil
	}
	return []selection.Problem{{
		Entry:  selection.Entry{Key: mirroredKey, Text: names[0]},
		Reason: fmt.Sprintf("matches no include pattern but stays mirrored, because it may have been added manually (topics affected: %d)", len(names)),
		Hint:   "add the topic to route.topics.include to keep mirroring it, or to route.topics.exclude to stop",
	}}
}

// RefreshTopics brings topic discovery up to date, so that each current source topic and partition is either mirrored
// or reported as not mirrored. Deps.Source must be set.
func (t *Term) RefreshTopics(ctx context.Context) error {
	if t.cfg.Discovery.Interval > 0 {
		return t.discover(ctx)
	}
	source, err := t.deps.Source.Counts(ctx)
	if err != nil {
		return fmt.Errorf("list the source's topics: %w", err)
	}
	t.checkSelection(ctx, source, &discoveryReport{})
	return nil
}
