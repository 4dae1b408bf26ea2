package destination

import (
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/cmdline"
)

// retire decides about a retirement. The direction whose target the clients use runs it, because its state is on the
// cluster that stays. For the topics that the reverse direction mirrors, that is the forward direction.
func retire(asked query, forward, reverse side) (Decision, error) {
	back, reverseErr := asked.patterns.in(reverse)
	inReverse := asked.run(reverse, slices.Concat(back.patterns, back.unmatched))
	returned := back.topics.at(cutover.StagePromoted, cutover.StageRetired)
	mirroredBack := back.topics.at(cutover.StageMirrored)
	if len(returned) > 0 && len(mirroredBack) == 0 && !forward.Listed {
		return inReverse, nil
	}

	there, err := asked.patterns.in(forward)
	if err != nil {
		// A direction that does not respond must not block the named topics of the other one.
		named := len(asked.patterns) > 0 && len(back.unmatched) == 0
		if len(returned) > 0 && (named || !forward.Listed) {
			return inReverse, nil
		}
		if len(returned) > 0 {
			scope := cmdline.Scope{Topics: returned.names(), Route: asked.route.Name}
			remedy := scope.Complete("run `causeway cutovers retire --topics TOPIC --route ROUTE`")
			err = fmt.Errorf("%w; to retire only the topics that have moved to %s, %s", err, reverse.target, remedy)
		}
		return Decision{}, err
	}

	moved := there.topics.at(cutover.StagePromoted, cutover.StageFailedBack).without(returned)
	dropped := back.topics.at(cutover.StageFailedBack).without(there.topics.owned())
	forwardHasWork := len(moved)+len(mirroredBack) > 0
	switch {
	case forwardHasWork && len(returned.at(cutover.StagePromoted)) > 0:
		return Decision{}, ErrBothDirections
	case !forwardHasWork && len(returned)+len(dropped) > 0:
		return inReverse, nil
	case reverseErr != nil && len(there.topics) == 0 && len(there.unmatched) == 0:
		return Decision{}, reverseErr
	}

	// The forward direction checks whether it may continue without a reverse direction that does not respond.
	patterns := slices.Concat(there.patterns, unmatchedInBoth(there, back))
	if len(patterns) == 0 { // an empty list would select all topics
		patterns = asked.req.Topics
	}
	return asked.run(forward, patterns), nil
}
