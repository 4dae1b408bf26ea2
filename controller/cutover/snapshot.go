package cutover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// snapshot is the state of one direction at one moment. It must not be changed.
type snapshot struct {
	*topicstate.Table

	direction     route.Direction
	plans         *plan.List[planData]
	gaps          map[string][]offsets.Gap
	mirrored      map[string]observe.Topic // as of the latest listing
	mirroredKnown bool
	copyOnly      map[string]route.CopyOnly // see Selection.CopyOnly

	// These functions read the current settings, without I/O.
	excluded   func(topic string) bool
	paused     func() bool
	permit     func(topic, target string) error // see Selection.Permit
	targetName func(topic string) string
	// companionProblems is companion.Companion.Problems.
	companionProblems func() []status.Condition
}

// mirrorsNothing reports whether the direction is known to have only promoted topics, or none. An empty assignment does
// not prove that, because it may lack topics until the source has responded.
func (s *snapshot) mirrorsNothing() bool {
	for name := range s.mirrored {
		if s.Promoted[name] == nil {
			return false
		}
	}
	return s.mirroredKnown
}

// hasRetiredStandby reports whether a topic was retired after its failback.
func (s *snapshot) hasRetiredStandby() bool {
	for _, record := range s.Promoted {
		if record.Phase == topicstate.Retired && record.FailedBack() {
			return true
		}
	}
	return false
}

func (s *snapshot) knows(name string) bool {
	_, mirrored := s.mirrored[name]
	return mirrored || s.copyOnly[name] != "" || s.Records[name].Phase != topicstate.None || s.excluded(name)
}

// removed reports whether a topic is known to be neither copied, nor promoted, nor stopped by a plan or a rebuild.
func (s *snapshot) removed(name string) bool {
	if s.Promoted[name] != nil || s.Rebuilds[name] != nil || s.plans.Busy(name) || s.copyOnly[name] != "" {
		return false
	}
	_, mirrored := s.mirrored[name]
	return s.excluded(name) || s.mirroredKnown && !mirrored
}

// hasGapToAccept reports whether a failback has given the direction a topic with a gap that is not accepted. The status
// reports that gap even if the new source lacks the topic, because the standby then has the only copy of those records.
func (s *snapshot) hasGapToAccept(name string) bool {
	record := s.Records[name]
	if !record.Is(topicstate.Source, topicstate.Mirrored) || s.excluded(name) || s.permit(name, record.Target) != nil {
		return false
	}
	return slices.ContainsFunc(s.gaps[name], func(gap offsets.Gap) bool { return gap.OnTarget && gap.Accepted.IsZero() })
}

// ended reports whether cutovers have left the direction without a standby topic. A new topic can change that.
func (s *snapshot) ended() bool {
	return s.mirrorsNothing() && (len(s.Promoted) > 0 || s.direction == route.Reverse)
}

// copiesNothing and idle are route.Activity.Ended and Idle.
func (s *snapshot) copiesNothing() bool { return s.ended() && len(s.copyOnly) == 0 }
func (s *snapshot) idle() bool          { return s.copiesNothing() && len(s.Unsettled()) == 0 }

// directions is the state of both directions of a route, as seen from one of them.
type directions struct {
	own            *snapshot
	opposite       *snapshot // nil unless this process leads that direction
	oppositeExists bool
}

// swapped returns the view of the opposite direction, which must not be nil.
func (d directions) swapped() directions {
	return directions{own: d.opposite, opposite: d.own, oppositeExists: true}
}

// oppositeUnknown reports whether the opposite direction exists, but this process has not listed its topics as its leader.
func (d directions) oppositeUnknown() bool {
	return d.oppositeExists && (d.opposite == nil || !d.opposite.mirroredKnown)
}

// copyOf returns the state of a topic in the opposite direction's copy of its record, with the sides of this direction. It
// is the zero value if that is unknown.
func (d directions) copyOf(name string) topicstate.State {
	if d.opposite == nil {
		return topicstate.State{}
	}
	record := d.opposite.Records[cmp.Or(d.own.Records[name].Target, d.own.targetName(name))]
	if record.Target != name { // the rules give several topics this target topic
		return topicstate.State{}
	}
	return record.Flipped()
}

// stateOf returns the state of a source topic according to both copies of its record.
func (d directions) stateOf(name string) topicstate.State {
	return topicstate.Newest(d.own.Records[name].State, d.copyOf(name))
}

// after returns the transitions of some topics for an event.
func (d directions) after(event topicstate.Event, topics map[string]observe.Topic) (map[string]topicstate.Transition, error) {
	all := make(map[string]topicstate.Transition, len(topics))
	for name, topic := range topics {
		next, err := d.own.Records[name].After(event, d.copyOf(name))
		if err != nil {
			return nil, fmt.Errorf("topic %s: %w", name, err)
		}
		all[name] = topicstate.Transition{State: next, Target: topic.Target}
	}
	return all, nil
}

// hasUnretired reports whether applications use a topic on the target that is not retired.
func (d directions) hasUnretired() bool {
	for name, record := range d.own.Promoted {
		if record.Phase != topicstate.Retired && !d.movedBack(name) {
			return true
		}
	}
	return false
}

// hasMoved reports whether applications use a topic on the target.
func (d directions) hasMoved() bool {
	for name := range d.own.Promoted {
		if !d.movedBack(name) {
			return true
		}
	}
	return false
}

// movedBack reports whether the opposite direction has returned a topic to the source since this direction has promoted it.
func (d directions) movedBack(name string) bool {
	return d.own.Promoted[name] != nil && d.stateOf(name).Active == topicstate.Source
}

// expectsNewTopics reports whether the reverse direction, which must be the own one, mirrors the topics that applications
// create on its source. After a failover, that includes those that it has missed during the disaster.
func (d directions) expectsNewTopics() bool {
	failedOver := func(name string) bool { return !d.own.Promoted[name].Planned() }
	if !d.own.mirrorsNothing() || slices.ContainsFunc(d.own.Unsettled(), failedOver) {
		return true
	}
	// The applications may have deleted their last topic, or an operator may have removed it.
	if d.opposite == nil || !d.opposite.mirrorsNothing() {
		return false
	}
	return slices.ContainsFunc(slices.Collect(maps.Keys(d.own.Records)), func(name string) bool {
		return d.own.Records[name].Phase != topicstate.None && !d.stateOf(name).Stopped()
	})
}

// handedOver reports whether a topic was failed back to a direction that exists, and whose status therefore covers it.
func (d directions) handedOver(record *topicstate.Promotion) bool {
	return record != nil && record.FailedBack() && d.oppositeExists
}

// handingOver reports whether a running failback has given a topic to the opposite direction, which does not mirror it yet.
func (d directions) handingOver(name string) bool {
	record := d.own.Promoted[name]
	return record.Phase == topicstate.Mirrored && d.own.plans.Busy(name) && !d.mirrorsBack(record.Target)
}

// unfinished reports whether a topic was failed back, but the opposite direction has not received it, or has stopped it for
// a rebuild that has ended early. The first case follows the restore of an old backup.
func (d directions) unfinished(name string) bool {
	record := d.own.Promoted[name]
	if record.Phase != topicstate.Mirrored || d.own.plans.Busy(name) || d.mirrorsBack(record.Target) {
		return false
	}
	if d.opposite == nil {
		return record.Rebuilding()
	}
	if d.opposite.plans.Busy(record.Target) || d.opposite.StoppedByRebuild(record.Target) { // that direction reports it
		return false
	}
	copied := d.copyOf(name).Generation
	return copied < record.Generation || copied == record.Generation && record.Rebuilding()
}

// failingBack returns the promotions of the opposite direction for which a failback is running.
func (d directions) failingBack() (records []*topicstate.Promotion) {
	if d.opposite == nil {
		return nil
	}
	for _, running := range d.opposite.plans.Running() {
		for _, name := range running.Topics {
			record := d.opposite.Promoted[name]
			if record != nil && running.Data.Kind == Failback && running.Active(name) {
				records = append(records, record)
			}
		}
	}
	return records
}

// stateMayBeLost reports whether the forward direction has an empty state, and cannot see the state of the reverse
// direction yet. Only a cutover starts a reverse direction, so the state was probably lost with a replaced cluster.
func (d directions) stateMayBeLost() bool {
	empty := len(d.own.mirrored)+len(d.own.Records) == 0
	return empty && d.own.direction != route.Reverse && d.oppositeExists && d.opposite == nil
}

// resuming implements Manager.Resuming.
func (d directions) resuming() map[string]bool {
	topics := map[string]bool{}
	for name := range d.own.Rebuilds {
		topics[name] = true
	}
	for _, record := range d.failingBack() {
		topics[record.Target] = true
	}
	return topics
}

// knows reports whether a direction mirrors a topic, has promoted it, or must leave it out.
func (d directions) knows(name, target string) bool {
	return d.own.knows(name) || d.opposite != nil && d.opposite.knows(target)
}

// mayHaveOldCopy implements gateways.Inspector.MayHaveOldCopy. After a failback of some topics, only the opposite
// direction knows the others, and its state may be on a lost cluster.
func (d directions) mayHaveOldCopy(name string) bool {
	failedBack := d.own.direction == route.Reverse || len(d.own.Returned) > 0
	return d.knows(name, name) || failedBack && d.oppositeExists && d.opposite == nil
}

// mirrorsBack reports whether the opposite direction is known to mirror a target topic.
func (d directions) mirrorsBack(target string) bool {
	if d.opposite == nil {
		return false
	}
	_, mirrored := d.opposite.mirrored[target]
	return mirrored && d.opposite.Promoted[target] == nil
}

// retiresLast reports whether the direction has only retired topics, once some further topics are retired.
func (d directions) retiresLast(retiring func(name string) bool) bool {
	for name, record := range d.own.Promoted {
		if record.Phase != topicstate.Retired && !retiring(name) {
			return false
		}
	}
	return d.own.mirrorsNothing()
}

// gapsOf returns a copy of the gaps of a topic. The opposite direction has them after a failback, unless its state was
// lost.
func (d directions) gapsOf(name, target string) []offsets.Gap {
	record := d.own.Promoted[name]
	if record != nil && record.FailedBack() && d.opposite != nil && len(d.opposite.gaps[target]) > 0 {
		return gaps.Flipped(d.opposite.gaps[target])
	}
	return slices.Clone(d.own.gaps[name])
}
