package destination

import (
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover"
)

// relevance is how much a failback or an undo concerns a direction.
type relevance int

const (
	noTopics   relevance = iota
	failedBack           // the topics belong to the opposite direction
	notPromoted
	ended   // the direction mirrors the topics because of the cutover that the request repeats
	repeats // the direction has done this cutover, and returns its report; a rebuild runs again
	hasWork
)

// candidate is a direction with the topics that a request selects there.
type candidate struct {
	side      side
	match     match
	relevance relevance
}

// findPromoted decides about a failback, a rebuild or an undo.
func findPromoted(asked query, forward, reverse side) (Decision, error) {
	order := []side{forward, reverse}
	if !forward.Listed {
		order = []side{reverse, forward}
	}
	first, firstErr := assess(asked, order[0])
	if first.relevance == hasWork && !order[1].Listed {
		return runPromoted(asked, first, candidate{}), nil
	}
	second, secondErr := assess(asked, order[1])

	best, other := first, second
	if second.relevance > first.relevance {
		best, other = second, first
	}
	// A direction that does not respond must not block the named topics of the other one.
	named := best.relevance == hasWork && len(asked.patterns) > 0 && len(best.match.unmatched) == 0
	changes := best.relevance == hasWork || best.relevance == repeats && asked.req.Rebuild
	switch {
	case firstErr != nil && !named:
		return Decision{}, firstErr
	case secondErr != nil && !named:
		return Decision{}, secondErr
	case changes && best.relevance == other.relevance:
		return Decision{}, ErrBothDirections
	}
	return runPromoted(asked, best, other), nil
}

// runPromoted passes the request to the chosen direction, unless that direction has no promotion left to recognize a
// repetition by.
func runPromoted(asked query, chosen, other candidate) Decision {
	done := chosen.match.topics.where(func(t placed) bool { return relevanceOf(asked, t) == ended })
	allDone := len(asked.patterns) == 0 || len(done) == len(chosen.match.topics) && len(chosen.match.unmatched) == 0

	switch {
	case chosen.relevance != ended || !allDone: // the direction rejects a pattern for topics that it does not have
		return asked.run(chosen.side, slices.Concat(chosen.match.patterns, chosen.match.unmatched))
	case asked.req.Kind == cutover.Failback: // the opposite direction has run it, and may have been removed since
		return asked.unchanged(other.side, chosen.side, done)
	}
	return asked.unchanged(chosen.side, chosen.side, done)
}

func assess(asked query, direction side) (candidate, error) {
	found, err := asked.patterns.in(direction)
	result := candidate{side: direction, match: found}
	for i := range found.topics {
		result.relevance = max(result.relevance, relevanceOf(asked, found.topics[i]))
	}
	return result, err
}

func relevanceOf(asked query, topic placed) relevance {
	kind := asked.req.Kind
	if topic.Running.Kind == kind {
		return hasWork
	}
	if kind == cutover.Rebuild {
		return relevanceOfRebuild(topic)
	}

	switch topic.Stage {
	case cutover.StagePromoted, cutover.StageRetired:
		return hasWork
	case cutover.StageFailedBack:
		if kind == cutover.Failback {
			return repeats
		}
		return failedBack
	case cutover.StageMirrored:
		same := topic.Latest.Kind == kind || topic.Latest.Reverse && kind == cutover.Failback
		if same && !asked.req.Rebuild && topic.Running.ID == "" {
			return ended
		}
	}
	return notPromoted
}

// relevanceOfRebuild prefers the direction that mirrors a topic. The direction that has promoted it refuses the request.
func relevanceOfRebuild(topic placed) relevance {
	switch {
	case topic.Stage == cutover.StageMirrored:
		return hasWork
	case topic.Stage == cutover.StageFailedBack && !topic.Rebuilding:
		return failedBack
	}
	return notPromoted
}
