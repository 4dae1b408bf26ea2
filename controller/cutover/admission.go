package cutover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// admission stores the records of the topics that discovery or an operator adds to a direction.
type admission struct {
	pair       *directionPair
	targetName func(topic string) string
	observer   *observe.Observer
	deletions  *deletions
}

// discovered implements Manager.Discovered.
func (a admission) discovered(
	ctx context.Context, standbys, copyOnly []string,
) (admitted []string, blocked map[string]error, err error) {
	both := a.pair.directions()
	if both.stateMayBeLost() {
		standbys = nil
	} else {
		a.deletions.findUsedCopies(ctx)
	}

	created := map[string]string{} // the target of each new or recreated topic
	for _, name := range standbys {
		switch state := both.stateOf(name); {
		case state.Stopped(), both.opposite != nil && both.opposite.plans.Busy(a.targetName(name)):
		case state.Phase == topicstate.None, state.Phase == topicstate.Deleted && both.own.direction == route.Forward:
			created[name] = a.targetName(name)
		default:
			admitted = append(admitted, name)
		}
	}

	var added []string
	if both.own.direction == route.Forward {
		added, blocked, err = a.pair.own.newTopics().ofSource(ctx, created, copyOnly)
	} else {
		added, err = a.createdSinceMove(ctx, both, created)
	}
	if err != nil {
		return nil, nil, err
	}
	admitted = append(admitted, added...)
	if err = a.record(ctx, admitted); err != nil {
		return nil, nil, err
	}

	copyOnly = slices.DeleteFunc(slices.Clone(copyOnly), func(name string) bool { return blocked[name] != nil })
	return append(admitted, copyOnly...), blocked, nil
}

// createdSinceMove returns the new or recreated topics that belong to the reverse direction, which must be the own one.
func (a admission) createdSinceMove(ctx context.Context, both directions, targets map[string]string) ([]string, error) {
	forward, _ := a.pair.opposite()
	if forward == nil || len(targets) == 0 || !both.expectsNewTopics() {
		return nil, nil
	}
	sources, err := forward.newTopics().ofTarget(ctx, slices.Collect(maps.Keys(targets)))
	return slices.Collect(maps.Keys(sources)), err
}

// checkNamed returns an error if an operator adds a topic without a record, whose copy would follow the records of another
// owner. A reverse direction continues an earlier copy only after a failback, so its target topic must be empty.
func (a admission) checkNamed(ctx context.Context, name string) error {
	both := a.pair.directions()
	if _, mirrored := both.own.mirrored[name]; mirrored || both.stateOf(name).Phase != topicstate.None {
		return nil
	}

	var err error
	remedy := "give it a `rename` or `shared: true` in route.topics.rules"
	if both.own.direction == route.Forward {
		err = a.pair.own.newTopics().checkTargets(ctx, []string{name})[name]
		remedy += "; if an earlier mirror has written the records, add --existing-copy"
	} else if target := a.observer.Target(ctx, a.targetName(name)); target.Err != nil {
		err = target.Err
	} else if !target.Empty(a.targetName(name)) {
		err = fmt.Errorf("topic %s on the other cluster %w", a.targetName(name), route.ErrForeignTopic)
	}

	switch {
	case errors.Is(err, route.ErrComparisonFailed):
		remedy = "correct that error, and try again"
	case !errors.Is(err, route.ErrForeignTopic):
		return err
	}
	return &route.InvalidError{Key: "topic", Value: name, Reason: "cannot be added, because " + err.Error() + "; " + remedy}
}

// record stores that the direction mirrors topics. The opposite direction gets its copy of a new state first, so that it
// never discovers the copies of these topics.
func (a admission) record(ctx context.Context, topics []string) error {
	if err := a.deletions.prepareRecreated(ctx, topics); err != nil {
		return err
	}

	both := a.pair.directions()
	own := map[string]topicstate.Transition{}
	copies := map[string]topicstate.Transition{}
	for _, name := range topics {
		state := both.stateOf(name)
		if state.Phase == topicstate.None && both.own.direction == route.Forward {
			continue
		}
		next, err := state.After(topicstate.Select, state)
		if err != nil {
			return fmt.Errorf("%w: topic %s: %w", route.ErrInvalid, name, err)
		}
		transition := topicstate.Transition{State: next, Target: a.targetName(name)}
		if both.wasManual(name) { // no pattern would find the topic again if the caller fails to assign it
			transition.Deletion = &topicstate.Deletion{Manual: true}
		}
		own[name] = transition
		if next != state {
			copies[a.targetName(name)] = topicstate.Transition{State: next.Flipped(), Target: name}
		}
	}

	opposite, _ := a.pair.opposite()
	switch {
	case len(copies) == 0:
	case opposite != nil:
		if err := storeCopies(ctx, opposite, copies); err != nil {
			return err
		}
	case both.own.direction == route.Reverse:
		return fmt.Errorf("%w: this process does not lead the forward direction", offsets.ErrUnavailable)
	}
	return a.pair.own.store(ctx, own)
}

// completeCopies gives the forward direction the records that only the reverse direction has, for example after the restore
// of a backup that is older than a topic. Only the forward direction can retire such a topic. A forward direction without
// any promotion has lost its state, and waits for a restore.
func (a admission) completeCopies(ctx context.Context) error {
	both := a.pair.directions()
	forward, _ := a.pair.opposite()
	if both.own.direction == route.Forward || forward == nil || both.opposite == nil || len(both.opposite.Promoted) == 0 {
		return nil
	}

	copies := map[string]topicstate.Transition{}
	for name, topic := range both.own.mirrored {
		record := both.own.Records[name]
		if record.Is(topicstate.Source, topicstate.Mirrored) && both.opposite.Records[topic.Target].Phase == topicstate.None {
			copies[topic.Target] = topicstate.Transition{State: record.Flipped(), Target: name}
		}
	}
	if len(copies) == 0 {
		return nil
	}
	return storeCopies(ctx, forward, copies)
}

// storeCopies records that the opposite direction mirrors some source topics of a direction.
func storeCopies(ctx context.Context, in direction, copies map[string]topicstate.Transition) error {
	if err := in.store(ctx, copies); err != nil {
		return err
	}
	return in.stop(ctx, slices.Sorted(maps.Keys(copies)))
}
