package cutover

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file handles the topics that are created during and after a cutover. At most one direction discovers topics,
// because each would otherwise copy the topics that the other one has created
// (docs/adr/039-one-route-with-a-history.md).

// addNewTopics extends a promotion by the selected topics that were created while it was waiting. The applications of
// these topics move too, and the topics would otherwise be neither drained nor promoted.
func addNewTopics(ctx context.Context, env *environment, try *attempt) error {
	if !try.procedure.Move.Forced {
		try.discoveryErr = discoverFor(ctx, env, try.data.Patterns)
	}
	mirrored, err := env.observer.Topics(ctx)
	if err != nil {
		return err
	}

	own := env.own.snapshot()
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
func discoverFor(ctx context.Context, env *environment, patterns []string) error {
	err := env.observer.Discover(ctx)
	if onlyNames := len(patterns) > 0 && len(selection.Literals(patterns)) == len(patterns); onlyNames {
		return nil
	}
	return err
}

// checkDiscovered makes a promote wait until the source is known to have no further topic that the plan selects.
func checkDiscovered(_ context.Context, _ *environment, try *attempt) error {
	if try.discoveryErr != nil {
		try.found.Add(finding.Waits.On(status.DiscoveryFailed).UnlessAccepted(), try.discoveryErr.Error())
	}
	return nil
}

// endDiscoveryAfterLast ends discovery if concurrent plans have promoted all topics, although none covers the whole route.
func endDiscoveryAfterLast(ctx context.Context, env *environment) error {
	return endDiscovery(ctx, env.promotions, &planData{WholeRoute: env.own.snapshot().mirrorsNothing()})
}

// endDiscovery ends discovery if a plan covers the whole route.
func endDiscovery(ctx context.Context, store *topicstate.Store, data *planData) error {
	return store.Update(ctx, func(state *topicstate.State) (change topicstate.Change, _ error) {
		if data.WholeRoute && state.Patterns == topicstate.PatternsHere {
			change.Patterns = topicstate.PatternsPromoted
		}
		return change, nil
	})
}

// addTopicsSincePromotion extends a failback that ends the promotion of a whole route by the topics that were created
// since, on either cluster.
func addTopicsSincePromotion(ctx context.Context, env *environment, try *attempt) error {
	if try.started() { // selectTopics has done it for the dry run
		if err := env.watcher.FindUnmirrored(ctx); err != nil {
			return err
		}
	}
	if err := env.own.listTopics(ctx); err != nil {
		return err
	}

	both := env.directions()
	selectsAll := try.data.WholeRoute || len(try.data.Patterns) == 0
	whole := true
	for _, name := range both.own.Unsettled() {
		switch record := both.own.Promoted[name]; {
		case try.Plan.Includes(name):
		case try.data.Reverse && slices.Contains(try.data.Skipped, name): // it may have stranded records
			whole = false
		case selectsAll && record.Recorded && !both.own.plans.Busy(name):
			try.addTopic(name, observe.Topic{Target: record.Target})
		default:
			whole = false
		}
	}
	if !whole || !both.holdsPatterns() {
		return nil
	}
	if both.own.mirrorsNothing() { // otherwise the cutover has ended early, and discovery stays in this direction
		try.data.WholeRoute = true
	}

	found, err := targetTopics(ctx, env, both.own.State)
	if err != nil { // a later check describes an unreachable cluster
		try.found.Add(finding.Waits.On(status.TopicsUnknown), err.Error())
		return nil
	}
	for name, topic := range found.created {
		if !try.Plan.Includes(name) {
			try.addTopic(name, topic)
		}
	}
	for _, name := range found.clashing {
		try.found.AddTopic(finding.Warns.On(status.TopicOnBothClusters), name, "")
	}
	return nil
}

// unpromoted holds the target topics that the route's patterns select, and that the direction has not promoted.
type unpromoted struct {
	created map[string]observe.Topic // applications have created them on the target; by source topic
	// others must stay where they are, because an operator has removed or retired them, another route mirrors them,
	// or the source has another topic with that name. clashing lists those topics of the source, sorted.
	others, clashing []string
}

// targetTopics lists the topics of the target, and classifies those that are not promoted.
func targetTopics(ctx context.Context, env *environment, state *topicstate.State) (found unpromoted, err error) {
	ctx, cancel := context.WithTimeout(ctx, env.cfg.ReadTimeout)
	defer cancel()
	sources, err := selectedOnTarget(ctx, env)
	if err != nil {
		return found, err
	}
	mirrored, err := env.observer.Topics(ctx)
	if err != nil {
		return found, err
	}

	both := env.directions()
	found.created = map[string]observe.Topic{}
	for target, name := range sources {
		switch record := state.Promoted[name]; {
		case both.mirrorsBack(target), record != nil && record.Retired.IsZero():
		case name == "" || record != nil || env.Selection.Excluded(name):
			found.others = append(found.others, target)
		case mirrored[name].Target != "": // a cutover of the whole route has ended before it reached this topic
		default:
			found.created[name] = observe.Topic{Target: target}
		}
	}
	if len(found.created) == 0 {
		return found, nil
	}

	names := slices.Sorted(maps.Keys(found.created))
	source := env.observer.Source(ctx, names...)
	for _, name := range names {
		if !source.Empty(name) {
			found.others = append(found.others, found.created[name].Target)
			found.clashing = append(found.clashing, name)
			delete(found.created, name)
		}
	}
	return found, source.Err
}

// selectedOnTarget returns the result of Opposite.Select for all topics of the target.
func selectedOnTarget(ctx context.Context, env *environment) (map[string]string, error) {
	metadata, err := env.Target.Client.Metadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the topics of %s: %w", env.Route.Target, err)
	}
	names := slices.Collect(maps.Keys(metadata.Topics))
	// The opposite direction's promotion of a topic must also end if the topic has been deleted since.
	if opposite := env.directions().opposite; opposite != nil {
		for name, record := range opposite.Promoted {
			if record.Failback != "" {
				names = append(names, name)
			}
		}
	}
	return env.Topology.Select(names)
}

// nextDiscoverer returns the direction that must get discovery, or false if nothing must change. The direction that had
// discovery last waits until its promoted topics are failed back or retired. It then resumes discovery if it mirrors a
// topic. Otherwise the other direction gets discovery as soon as it mirrors a topic.
//
// failingBack is true if this direction has just failed back topics. They count as mirrored even if they were deleted.
func (d directions) nextDiscoverer(failingBack bool) (next route.Direction, due bool) {
	own, opposite := d.own, d.opposite
	mirrors := func(s *snapshot) bool { return !s.mirrorsNothing() || failingBack && s == opposite }

	last, other := own, opposite
	switch {
	case !own.mirroredKnown || d.oppositeUnknown():
		return next, false
	case opposite == nil:
		return own.direction, own.Patterns == topicstate.PatternsPromoted && len(own.Unsettled()) == 0 && mirrors(own)
	case own.Patterns != topicstate.PatternsPromoted && opposite.Patterns == topicstate.PatternsPromoted:
		last, other = opposite, own
	case own.Patterns == topicstate.PatternsOpposite && !mirrors(opposite):
		// The opposite direction has lost its topics without a promotion. After `topics remove` or the loss of its state,
		// applications still use its source, so only a retirement moves discovery.
		return own.direction, mirrors(own) && own.hasRetiredStandby()
	case !d.holdsPatterns():
		return next, false
	}

	settled := len(last.Unsettled()) == 0
	// The other direction already discovers topics after an interrupted handover, or after the loss of its state.
	if mirrors(last) && other.Patterns != topicstate.PatternsHere {
		return last.direction, settled
	}
	return other.direction, settled && mirrors(other)
}

// reconcileDiscovery applies nextDiscoverer. It is idempotent, and it completes an interrupted call. A failover can
// start at any time, so each write evaluates the rule again.
func reconcileDiscovery(ctx context.Context, env *environment, failingBack bool) error {
	next, due := env.directions().nextDiscoverer(failingBack)
	if !due {
		return nil
	}
	stillDue := func() bool {
		latest, due := env.directions().nextDiscoverer(failingBack)
		return due && latest == next
	}

	to := env.own
	from, exists := env.opposite()
	if from == nil && exists {
		return route.ErrNotLeader
	}
	if from == nil {
		return to.setPatterns(ctx, topicstate.PatternsHere, stillDue)
	}
	if next != env.Route.Direction {
		from, to = to, from
	}

	switch previous := from.snapshot().Patterns; {
	case previous == topicstate.PatternsHere:
		if err := releaseDiscovery(ctx, env, from, stillDue); err != nil {
			return err
		}
	case previous == topicstate.PatternsPromoted, from == env.own && env.directions().holdsPatterns():
		if err := from.excludeUnmoved(ctx, to); err != nil {
			return err
		}
	}

	mayStart := func() bool { return from.snapshot().Patterns != topicstate.PatternsHere && stillDue() }
	if err := to.setPatterns(ctx, topicstate.PatternsHere, mayStart); err != nil {
		return err
	}
	return from.setPatterns(ctx, topicstate.PatternsOpposite, stillDue)
}

// releaseDiscovery ends discovery in the opposite direction, unless applications still have a topic on its source.
func releaseDiscovery(ctx context.Context, env *environment, opposite direction, stillDue func() bool) error {
	// This direction would discover the standby's copy of a removed topic.
	if removed, err := hasRemovedTopic(ctx, env, opposite); err != nil || removed {
		return err
	}
	opposite.refreshVerdict(ctx, nil) // it discovers the topics that were created in the meantime
	if err := opposite.listTopics(ctx); err != nil {
		return err
	}
	return opposite.setPatterns(ctx, topicstate.PatternsOpposite, stillDue)
}

// followRemainingTopics calls reconcileDiscovery outside a failback, when the source may be switched off.
func followRemainingTopics(ctx context.Context, env *environment) error {
	if stored := env.Topology.Reverse(); stored.Whole || len(stored.Pending) > 0 {
		return nil // the reverse direction may still list retired topics as mirrored
	}
	ctx, cancel := context.WithTimeout(ctx, env.cfg.ReadTimeout)
	defer cancel()
	return reconcileDiscovery(ctx, env, false)
}
