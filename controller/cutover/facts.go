package cutover

import (
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// facts implements Manager.Facts.
func facts(current *leader, assigned []string) (promoted []status.Expected, conditions []status.Condition) {
	both := current.pair.directions()
	own := both.own
	for _, running := range own.plans.Running() {
		conditions = append(conditions, status.CutoverInProgress.OfRoute(running.ID).From(running.Started))
	}
	conditions = slices.Concat(conditions, gapConditions(current, own, assigned), current.inspector.Conditions())
	conditions = slices.Concat(conditions, current.watcher.HangingTransactions(own.Table), rebuildConditions(both, assigned))
	conditions = slices.Concat(conditions, current.consumers.conditions(own), companionProblems(both))
	conditions = append(conditions, current.deletions.conditions()...)

	if forward := current.pair.forward(); forward != nil { // the reverse direction may be the only one that is listed
		conditions = append(conditions, forward.newTopics().conditions()...)
	}

	var outcomes []status.Condition
	topics := map[status.Code][]string{}
	toUndo := laterWave(own.Promoted)
	for _, promotion := range listPromotions(own.Table) {
		if _, stopping := slices.BinarySearch(assigned, promotion.Topic); stopping {
			continue
		}
		outcome := outcomeOf(&promotion, both, current.route)
		if outcome.Code == status.FailedOver {
			outcome.RemedyTopics = toUndo
		}
		outcomes = append(outcomes, outcome)
		topics[outcome.Code] = append(topics[outcome.Code], promotion.Topic)
		if outcome.Code != status.FailedBack {
			promoted = append(promoted, promotion.statuses(outcome)...)
		}
	}

	if len(assigned) == 0 && len(own.Promoted) > 0 && own.mirrorsNothing() {
		// The route has the outcome that needs the most attention.
		for _, code := range []status.Code{status.FailedOver, status.Promoted, status.FailedBack, status.Retired} {
			if outcome, found := status.Find(outcomes, code); found {
				if names := topics[code]; !own.Promoted[names[0]].Settled() { // the other messages name their topic
					outcome.Message += "; topics: " + human.FirstNames(names)
				}
				return promoted, append(conditions, outcome)
			}
		}
	}
	return promoted, conditions
}

// laterWave returns topicstate.WaveOf for the latest failover.
func laterWave(promoted map[string]*topicstate.Promotion) []string {
	var latest *topicstate.Promotion
	for _, record := range promoted {
		failedOver := !record.Settled() && record.Kind != topicstate.KindPromote
		if failedOver && (latest == nil || record.At.After(latest.At)) {
			latest = record
		}
	}
	return topicstate.WaveOf(latest, promoted)
}

// returning implements Manager.Returning.
func (d directions) returning(after time.Time) map[string]time.Time {
	if d.opposite == nil {
		return nil
	}
	points := map[string]time.Time{}
	for _, record := range d.opposite.Promoted {
		if returned := d.own.Returned[record.Target]; returned != nil && returned.At.After(after) {
			points[record.Target] = record.RecoveryPoint
		}
	}
	return points
}

// gapConditions returns the conditions of the known gaps. The gaps of a topic that has left the direction stay stored, so
// their conditions return with the topic.
//
// A retired topic has no gap conditions, because the operator has given up the old source. The dry run of a failback or an
// undo still stores the gaps that it finds there, and a dry run must not make the route unhealthy.
func gapConditions(current *leader, own *snapshot, assigned []string) []status.Condition {
	return slices.DeleteFunc(current.watcher.Conditions(own.Table), func(c status.Condition) bool {
		name := c.Subjects[0]
		if record := own.Promoted[name]; record != nil {
			return record.Phase == topicstate.Retired
		}
		return own.removed(name) && !slices.Contains(assigned, name) && !own.hasGapToAccept(name)
	})
}

// notInOtherRoutes implements gaps.Deps.NotInOtherRoutes.
func notInOtherRoutes(deps *Deps, current direction, topics []string) []string {
	writers := deps.Opposite.Others().Writers
	if len(writers) == 0 {
		return topics
	}
	own := current.snapshot()
	return slices.DeleteFunc(topics, func(name string) bool {
		return own.removed(name) && writers[deps.TargetName(name)].Name != ""
	})
}

// outcomeOf returns what has become of a promoted topic, as a condition of the route.
func outcomeOf(promotion *Promotion, both directions, of route.Route) status.Condition {
	name := promotion.Topic
	here := cmdline.Scope{Topics: []string{name}, Route: of.ID().Name}
	unfinished := both.unfinished(name)
	switch {
	case !promotion.Retired.IsZero():
		return status.Retired.OfRoute("").From(promotion.Retired)
	case unfinished && both.own.Rebuilt(name) != nil:
		return status.FailedOver.OfRoute(fmt.Sprintf("the rebuild of topic %s has ended early, so it is mirrored in "+
			"neither direction; run `%s`", name, here.Line("failback --rebuild")))
	case unfinished:
		opposite := cmdline.Scope{Route: of.ID().Name}
		return status.FailedOver.OfRoute(fmt.Sprintf("topic %s was failed back, but is mirrored in neither direction; "+
			"if its clients use %s, run `%s`; if no client needs it, run `%s`",
			name, of.Target, opposite.Line("topics add "+promotion.TargetTopic), here.Line("cutovers retire")))
	case both.handedOver(both.own.Promoted[name]):
		return status.FailedBack.OfRoute("")
	case promotion.FailedBack:
		return status.FailedOver.OfRoute(fmt.Sprintf("topic %s was failed back, but the state of that direction was not "+
			"found; repair cluster %s, run `%s` if it was replaced, or run `%s` if it is no longer needed",
			name, of.Source, here.Line("failback --rebuild"), here.Line("cutovers retire")))
	case promotion.Kind == Promote:
		return status.Promoted.OfRoute("cutover " + promotion.Plan).From(promotion.At)
	}
	return status.FailedOver.OfRoute("cutover " + promotion.Plan).From(promotion.At)
}

// statuses returns the status of the partitions of a promoted topic. Their lag is the stranded tail.
func (p *Promotion) statuses(outcome status.Condition) []status.Expected {
	all := make([]status.Expected, len(p.Partitions))
	for i := range p.Partitions {
		at := &p.Partitions[i]
		measured := status.UnknownPartition(at.source())
		measured.Position = at.SourceOffset
		measured.Acked = at.SourceOffset
		measured.Committed = at.SourceOffset
		measured.SourceEnd = at.SourceEnd
		measured.TargetEnd = at.TargetOffset
		measured.LagRecords = at.Missing

		out := &all[i]
		*out = status.Expected{Source: at.source(), TargetTopic: at.TargetTopic, RecoveryPointSeconds: -1, Measured: &measured}
		out.CompleteUntil = p.RecoveryPoint
		out.Conditions = []status.Condition{outcome.Code.OfPartition(at.source(), outcome.Message).From(outcome.Since)}
		out.Conditions[0].RemedyTopics = outcome.RemedyTopics
		if !p.FailedBack && p.Retired.IsZero() && at.Missing < 0 {
			out.Add(status.StrandedUnknown, "")
		}
	}
	return all
}
