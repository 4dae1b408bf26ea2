package cutover

import (
	"slices"
	"time"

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
	*topicstate.State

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

// changedSince reports whether a plan or a promotion has changed since an earlier snapshot.
func (s *snapshot) changedSince(earlier *snapshot) bool {
	return s.State != earlier.State || s.plans != earlier.plans
}

func (s *snapshot) hasRetired() bool {
	return len(s.Select(func(name string) bool { return !s.Promoted[name].Retired.IsZero() })) > 0
}

func (s *snapshot) hasRetiredStandby() bool {
	return len(s.Select(func(name string) bool { return s.Promoted[name].StandbyRetired() })) > 0
}

func (s *snapshot) knows(name string) bool {
	_, mirrored := s.mirrored[name]
	return mirrored || s.copyOnly[name] != "" || s.Promoted[name] != nil || s.excluded(name)
}

// removed reports whether a topic is known to be neither copied, nor promoted, nor stopped by a plan or a rebuild.
func (s *snapshot) removed(name string) bool {
	if s.Promoted[name] != nil || s.Rebuilds[name] != nil || s.plans.Busy(name) || s.copyOnly[name] != "" {
		return false
	}
	_, mirrored := s.mirrored[name]
	return s.excluded(name) || s.mirroredKnown && !mirrored
}

// hasGapsToReport reports whether an idle direction has a gap that is neither accepted nor ignored. A failback hands over
// the gaps of a topic even if the new source lacks that topic, so that the direction has nothing to mirror.
func (s *snapshot) hasGapsToReport(ignored []status.Ignore) bool {
	for name, known := range s.gaps {
		if s.Promoted[name] != nil || s.excluded(name) { // the topic has left this direction
			continue
		}
		for i := range known {
			condition := gaps.CodeOf(&known[i]).Of(status.ScopeTopic, name, "")
			reported := reportedAfterRemoval(condition.Code) && !status.Ignored(ignored, condition)
			if known[i].Accepted.IsZero() && reported {
				return true
			}
		}
	}
	return false
}

// ended reports whether a cutover of the whole route has left the direction without a standby topic.
func (s *snapshot) ended() bool { return s.Patterns != topicstate.PatternsHere && s.mirrorsNothing() }

// copiesNothing and idle are Activity.Ended and Activity.Idle.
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

func (d directions) hasRunningPlan() bool {
	return len(d.own.plans.Running()) > 0 || d.opposite != nil && len(d.opposite.plans.Running()) > 0
}

// handedOver reports whether a topic was failed back to a direction that exists, and whose status therefore covers it.
func (d directions) handedOver(record *topicstate.Promotion) bool {
	return record != nil && record.Failback != "" && d.oppositeExists
}

// dropped reports whether the opposite direction has stopped a topic that was failed back, without promoting it. An
// operator, a rebuild that ended early, or the restore of an old backup can cause that.
func (d directions) dropped(name string) bool {
	record := d.own.Promoted[name]
	if d.opposite == nil || record.Failback == "" || d.own.plans.Busy(name) || d.opposite.plans.Busy(record.Target) {
		return false
	}
	if d.opposite.StoppedByRebuild(record.Target) { // that direction reports it
		return false
	}
	back := d.opposite.Promoted[record.Target]
	return (back == nil || back.Failback != "") && d.opposite.excluded(record.Target)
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

// aboutToReceive reports whether a running failback of the opposite direction includes a target topic that has no
// promotion, because applications have created it since. A direction that has lost its state would discover that topic.
func (d directions) aboutToReceive(target string) bool {
	if d.opposite == nil || d.opposite.Promoted[target] != nil {
		return false
	}
	return slices.ContainsFunc(d.opposite.plans.Running(), func(running *storedPlan) bool {
		return running.Data.Kind == Failback && running.Active(target)
	})
}

// stateMayBeLost reports whether the forward direction has an empty state, and cannot see the state of the reverse
// direction yet. Only a cutover starts a reverse direction, so the state was probably lost with a replaced cluster.
func (d directions) stateMayBeLost() bool {
	empty := len(d.own.mirrored)+len(d.own.Promoted)+len(d.own.Returned) == 0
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

// promotedBack reports whether the opposite direction has promoted a target topic after a time, so that applications
// use the source again.
func (d directions) promotedBack(target string, since time.Time) bool {
	if d.opposite == nil {
		return false
	}
	record := d.opposite.Promoted[target]
	return record != nil && record.Failback == "" && record.At.After(since)
}

// movedBack reports whether a promotion of the opposite direction supersedes one of this direction.
func (d directions) movedBack(record *topicstate.Promotion) bool {
	return d.opposite != nil && d.opposite.Supersedes(record)
}

// retiredWith reports whether the route has only retired topics, once some further topics are retired.
func (d directions) retiredWith(retiring func(name string) bool) bool {
	for name, record := range d.own.Promoted {
		if record.Retired.IsZero() && !retiring(name) {
			return false
		}
	}
	if d.own.direction == route.Reverse { // the forward direction keeps the topics that have never moved
		return d.own.mirrorsNothing() && d.own.Patterns != topicstate.PatternsOpposite
	}
	return d.own.mirrorsNothing() && (d.opposite == nil || len(d.opposite.Unsettled()) == 0)
}

// retiredByOpposite reports whether the opposite direction has retired the whole route, and this direction has no topic
// and no promotion. That is the case if this direction has lost its state with a replaced cluster.
func (d directions) retiredByOpposite() bool {
	empty := d.own.mirrorsNothing() && len(d.own.Promoted)+len(d.own.Rebuilds) == 0
	if !empty || d.opposite == nil {
		return false
	}
	return d.opposite.ended() && d.opposite.hasRetired() && d.swapped().retiredWith(func(string) bool { return false })
}

// holdsPatterns reports whether neither direction discovers topics, and this direction's next failback must change that.
func (d directions) holdsPatterns() bool {
	switch {
	case d.own.Patterns != topicstate.PatternsOpposite:
		return d.own.Patterns == topicstate.PatternsPromoted
	case d.opposite == nil: // of the directions that start again with an empty state, only the forward one discovers topics
		return d.own.direction != route.Reverse
	}
	return d.opposite.Patterns == topicstate.PatternsOpposite
}

// needsListing reports whether the direction has work to do, or has a topic that an unfinished rebuild has stopped.
func (d directions) needsListing() bool {
	for name, record := range d.own.Promoted {
		if record.Rebuilding() && (d.dropped(name) || d.own.plans.Busy(name)) {
			return true
		}
	}
	return !d.own.idle()
}

// gapsOf returns a copy of the gaps of a topic. The opposite direction has them after a failback, unless its state was
// lost.
func (d directions) gapsOf(name, target string) []offsets.Gap {
	record := d.own.Promoted[name]
	if record != nil && record.Failback != "" && d.opposite != nil && len(d.opposite.gaps[target]) > 0 {
		return gaps.Flipped(d.opposite.gaps[target])
	}
	return slices.Clone(d.own.gaps[name])
}
