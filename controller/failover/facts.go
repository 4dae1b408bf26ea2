package failover

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Facts returns what the cutovers contribute to the status: the promoted partitions, sorted, and the conditions of the
// route. assigned lists the topics of the assignment, sorted. A promoted topic that is still assigned is omitted, because
// its worker reports it. Facts does no I/O.
func (m *Manager) Facts(assigned []string) (promoted []status.Partition, ofRoute []status.Condition) {
	t := m.active()
	if t == nil || t.state.Load() == nil {
		return nil, []status.Condition{status.PromotionsUnknown.OfRoute("")}
	}
	s := t.state.Load()
	if p := s.running(); p != nil {
		ofRoute = append(ofRoute, status.CutoverInProgress.OfRoute(p.ID).From(p.Started))
		if p.Kind != Failover && !p.cancelable() { // see draft.replaces
			ofRoute = append(ofRoute, status.FailoverBlocked.OfRoute("cutover "+p.ID+" must finish first"))
		}
	}
	if reason := t.failoverRefusal(s); reason != "" {
		ofRoute = append(ofRoute, status.FailoverBlocked.OfRoute(reason))
	}
	all, outcomes := t.promotions(s), []status.Condition{}
	for i := range all {
		if _, stopping := slices.BinarySearch(assigned, all[i].Topic); !stopping {
			outcome := t.outcome(&all[i])
			promoted, outcomes = append(promoted, all[i].statuses(outcome)...), append(outcomes, outcome)
		}
	}
	if len(assigned) > 0 {
		return promoted, ofRoute
	}
	switch mirrored := t.watch.mirrored.Load(); {
	case t.onlyPromoted(s): // the route as a whole has the outcome that needs the most attention
		for _, code := range []status.Code{status.FailedOver, status.FailedBack, status.Retired} {
			if outcome, found := status.Find(outcomes, code); found {
				return promoted, append(ofRoute, outcome)
			}
		}
	case mirrored == nil || len(*mirrored) == 0:
		ofRoute = append(ofRoute, status.FailoverBlocked.OfRoute("the route mirrors no topic"))
	}
	return promoted, ofRoute
}

// failoverRefusal returns a reason for which checkFailover would refuse and that no other condition shows, or "".
func (t *term) failoverRefusal(s *state) string {
	for name, topic := range *cmp.Or(t.watch.mirrored.Load(), &map[string]Topic{}) {
		if topic.Target == "" && s.promoted[name] == nil {
			return "the target topics are unknown; give the controller the topic mapping file"
		}
	}
	if mismatch := t.watch.wrongTarget.Load(); mismatch != nil && !t.onlyPromoted(s) {
		return *mismatch
	}
	return ""
}

// onlyPromoted reports whether the route has promoted topics and no others. An empty assignment does not prove that,
// because it may lack topics until the source has responded.
func (t *term) onlyPromoted(s *state) bool {
	mirrored := t.watch.mirrored.Load()
	return len(s.promoted) > 0 && mirrored != nil &&
		!slices.ContainsFunc(slices.Collect(maps.Keys(*mirrored)), func(name string) bool { return s.promoted[name] == nil })
}

// outcome returns what has become of a promoted topic, as a condition of the route.
func (t *term) outcome(p *Promotion) status.Condition {
	switch {
	case !p.Retired.IsZero():
		return status.Retired.OfRoute("").From(p.Retired)
	case p.ReverseRoute == "":
		return status.FailedOver.OfRoute("cutover " + p.Plan).From(p.At)
	case t.mirrorsBack(p):
		return status.FailedBack.OfRoute("route " + p.ReverseRoute)
	}
	return status.FailedOver.OfRoute(fmt.Sprintf("topic %s was failed back, but route %s does not mirror it", p.Topic, p.ReverseRoute))
}

// mirrorsBack reports whether the status of the reverse route covers a topic that was failed back. If an operator has
// removed that route or the topic, nothing else would show that the topic has no second copy.
func (t *term) mirrorsBack(p *Promotion) bool {
	m := t.deps.Routes.Manager(p.ReverseRoute)
	if m == nil {
		return false
	}
	reverse := m.active()
	if reverse == nil || reverse.state.Load() == nil || reverse.watch.mirrored.Load() == nil {
		return false
	}
	_, mirrored := (*reverse.watch.mirrored.Load())[p.TargetTopic]
	// If the reverse route has failed the topic back too, its status relies on this route. A restore can cause that.
	promoted := reverse.state.Load().promoted[p.TargetTopic]
	return mirrored || promoted != nil && promoted.ReverseRoute != t.deps.Route.Key()
}

// statuses returns the status of the partitions of a promoted topic. Their lag is the stranded tail. That tail is a condition
// until a failback or a retirement has shown it to the operator.
func (p *Promotion) statuses(outcome status.Condition) []status.Partition {
	all := make([]status.Partition, len(p.Partitions))
	for i := range p.Partitions {
		at, out := &p.Partitions[i], &all[i]
		*out = status.UnknownPartition(at.source())
		out.TargetTopic, out.TargetPartition, out.TopicOrigin = at.TargetTopic, at.TargetPartition, "unknown"
		out.Position, out.Acked, out.Committed = at.SourceOffset, at.SourceOffset, at.SourceOffset
		out.SourceEnd, out.TargetEnd, out.LagRecords = at.SourceEnd, at.TargetOffset, at.Missing
		out.Conditions = []status.Condition{outcome.Code.OfPartition(at.source(), outcome.Message).From(outcome.Since)}
		if p.ReverseRoute == "" && p.Retired.IsZero() {
			if at.Missing < 0 {
				out.Add(status.StrandedUnknown, "")
			}
			late := p.late[at.Partition]
			if late > 0 {
				out.LagRecords = max(at.Missing-late, min(at.Missing, 0))
				out.Add(status.MirroredAfterCutover, fmt.Sprintf("the target has %d records of %s from source offset %d on", late, at.source(), at.SourceOffset))
			}
			if from := at.SourceOffset + route.Offset(late); at.SourceEnd > from {
				out.Add(status.StrandedRecords, fmt.Sprintf("%s has the offsets %d to %d", at.source(), from, at.SourceEnd-1))
			}
		}
		if p.written > 0 { // also for a partition that has not grown, because the topic may have gained partitions
			out.Conditions = append(out.Conditions,
				status.SourceWrittenAfterCutover.Of(status.ScopeTopic, p.Topic, fmt.Sprintf("topic %s has %d more offsets", p.Topic, p.written)))
		}
	}
	return all
}
