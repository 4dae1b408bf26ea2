package cutover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/status"
)

// Facts returns what the cutovers contribute to the status: the promoted partitions, sorted, and the other conditions.
// assigned lists the topics of the assignment, sorted. A promoted topic that is still assigned is omitted, because its worker
// reports it. So is a topic that the opposite direction reports. Facts does no I/O.
func (m *Manager) Facts(assigned []string) (promoted []status.Partition, conditions []status.Condition) {
	t := m.loadedTerm()
	if t == nil {
		return nil, []status.Condition{status.PromotionsUnknown.OfRoute("")}
	}
	s := t.state.Load()
	for _, p := range s.running() {
		conditions = append(conditions, status.CutoverInProgress.OfRoute(p.ID).From(p.Started))
	}
	if reason := t.failoverRefusal(s); reason != "" {
		conditions = append(conditions, status.FailoverBlocked.OfRoute(reason))
	}
	conditions = slices.Concat(conditions, t.gapConditions(s), t.gatewayConditions())
	all := s.promotions()
	outcomes := []status.Condition{}
	for i := range all {
		if _, stopping := slices.BinarySearch(assigned, all[i].Topic); stopping {
			continue
		}
		outcome := t.outcome(&all[i], s)
		outcomes = append(outcomes, outcome)
		if outcome.Code != status.FailedBack {
			promoted = append(promoted, all[i].statuses(outcome)...)
		}
	}
	if len(assigned) > 0 {
		return promoted, conditions
	}
	switch mirrored := t.watch.mirrored.Load(); {
	case len(s.promoted) > 0 && t.mirrorsNothing(s): // the route as a whole has the outcome that needs the most attention
		for _, code := range []status.Code{status.FailedOver, status.FailedBack, status.Retired} {
			if outcome, found := status.Find(outcomes, code); found {
				return promoted, append(conditions, outcome)
			}
		}
	case mirrored == nil || len(*mirrored) == 0:
		conditions = append(conditions, status.FailoverBlocked.OfRoute("the route mirrors no topic"))
	}
	return promoted, conditions
}

// gapConditions returns a condition for each topic and code that has a gap which is not accepted.
func (t *term) gapConditions(s *state) (all []status.Condition) {
	gaps := t.ownGaps(s)
	for _, name := range slices.Sorted(maps.Keys(gaps)) {
		first := len(all)
		for i := range gaps[name] {
			if g := &gaps[name][i]; g.Accepted.IsZero() && !status.Has(all[first:], codeOf(g)) {
				message := fmt.Sprintf("partition %s-%d (%s)", name, g.Partition, describeGap(g, t.deps.Route.Source, t.deps.Route.Target))
				all = append(all, codeOf(g).Of(status.ScopeTopic, name, message).From(g.At))
			}
		}
		if one := s.promoted[name]; one != nil && one.written() > 0 && hasStranded(gaps[name]) {
			all = append(all, status.SourceWrittenAfterCutover.Of(status.ScopeTopic, name, fmt.Sprintf("topic %s has %d more offsets", name, one.written())))
		} else if t.standbyWritten(s, name) {
			message := fmt.Sprintf("producers have written to topic %s on the standby %s", t.deps.TargetName(name), t.deps.Route.Target)
			all = append(all, status.SourceWrittenAfterCutover.Of(status.ScopeTopic, name, message))
		}
	}
	return all
}

// failoverRefusal returns a reason for which checkFailover would refuse and that no other condition shows, or "".
func (t *term) failoverRefusal(s *state) string {
	for name, topic := range *cmp.Or(t.watch.mirrored.Load(), &map[string]Topic{}) {
		if topic.Target == "" && s.promoted[name] == nil {
			return "the target topics are unknown; give the controller the topic mapping file"
		}
	}
	if mismatch := t.watch.wrongTarget.Load(); mismatch != nil && (len(s.promoted) == 0 || !t.mirrorsNothing(s)) {
		return *mismatch
	}
	return ""
}

// outcome returns what has become of a promoted topic, as a condition of the route.
func (t *term) outcome(p *Promotion, s *state) status.Condition {
	switch {
	case p.Retired.IsZero() && s.rebuilt(p.Topic) != nil && t.dropped(p.Topic, s):
		return status.FailedOver.OfRoute(fmt.Sprintf("the rebuild of topic %s has ended early, so it is mirrored in neither direction; "+
			"run `%s --route %s`", p.Topic, RebuildCommand([]string{p.Topic}), t.deps.Route.ID().Name))
	case p.Retired.IsZero() && t.dropped(p.Topic, s):
		return status.FailedOver.OfRoute(fmt.Sprintf("topic %s was failed back, but is mirrored in neither direction; if its clients use %s, run "+
			"`causeway topics add %s --route %s`; if no client needs it, run `causeway cutovers retire --topics %[1]s --route %[5]s`",
			p.Topic, t.deps.Route.Target, p.TargetTopic, t.deps.Route.ID().Name, t.deps.Route.ID().Name))
	case t.handedOver(s.promoted[p.Topic]):
		return status.FailedBack.OfRoute("")
	case !p.Retired.IsZero():
		return status.Retired.OfRoute("").From(p.Retired)
	case p.FailedBack:
		return status.FailedOver.OfRoute(fmt.Sprintf("topic %s was failed back, but the state of that direction was not found; "+
			"repair cluster %s, or run `%s` if it was replaced", p.Topic, t.deps.Route.Source, RebuildCommand([]string{p.Topic})))
	}
	return status.FailedOver.OfRoute("cutover " + p.Plan).From(p.At)
}

// statuses returns the status of the partitions of a promoted topic. Their lag is the stranded tail.
func (p *Promotion) statuses(outcome status.Condition) []status.Partition {
	all := make([]status.Partition, len(p.Partitions))
	for i := range p.Partitions {
		at := &p.Partitions[i]
		out := &all[i]
		*out = status.UnknownPartition(at.source())
		out.TargetTopic = at.TargetTopic
		out.TargetPartition = at.TargetPartition
		out.TopicOrigin = "unknown"
		out.Position = at.SourceOffset
		out.Acked = at.SourceOffset
		out.Committed = at.SourceOffset
		out.SourceEnd = at.SourceEnd
		out.TargetEnd = at.TargetOffset
		out.LagRecords = at.Missing
		out.Conditions = []status.Condition{outcome.Code.OfPartition(at.source(), outcome.Message).From(outcome.Since)}
		if !p.FailedBack && p.Retired.IsZero() && at.Missing < 0 {
			out.Add(status.StrandedUnknown, "")
		}
	}
	return all
}
