package cutover

import (
	"context"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file handles the topics that are created while a promote or a failover is waiting.

// addNewTopics extends a promotion by the selected topics that were created while it was waiting. The applications of
// these topics move too, and the topics would otherwise be neither drained nor promoted.
func (s *topicSelector) addNewTopics(ctx context.Context, try *attempt) error {
	if !try.procedure.Move.Forced {
		try.discoveryErr = s.discoverFor(ctx, try.data.Patterns)
	}
	mirrored, err := s.observer.Topics(ctx)
	if err != nil {
		return err
	}

	own := s.own.snapshot()
	// The names of the request are included, so that each pattern still matches a topic.
	known := slices.Concat(try.Plan.Topics, slices.Collect(maps.Keys(own.Promoted)), slices.Collect(maps.Keys(mirrored)))
	names, err := match(try.data.Patterns, known)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !try.Plan.Includes(name) && own.Promoted[name] == nil && !own.plans.Busy(name) {
			try.addTopic(name, mirrored[name])
		}
	}
	for name := range mirrored {
		if _, selected := slices.BinarySearch(names, name); !selected && own.Promoted[name] == nil {
			try.data.WholeRoute = false // the plan no longer has the last topics
		}
	}
	return nil
}

// discoverFor runs discovery. It returns the error only if the patterns of a request may select a new topic.
func (s *topicSelector) discoverFor(ctx context.Context, patterns []string) error {
	err := s.observer.Discover(ctx)
	if onlyNames := len(patterns) > 0 && len(selection.Literals(patterns)) == len(patterns); onlyNames {
		return nil
	}
	return err
}

// checkDiscovered makes a promote wait until the source is known to have no further topic that the plan selects.
func checkDiscovered(_ context.Context, try *attempt) error {
	if try.discoveryErr != nil {
		try.found.Add(finding.Of(status.DiscoveryFailed), try.discoveryErr.Error())
	}
	return nil
}
