package check

import (
	"cmp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Limits turns the conditions that limit the readiness into facts about the observed topics. wholeRoute is true if the
// cutover also concerns the configured topics that are not mirrored.
func Limits(observed *observe.Observation, conditions []status.Condition, wholeRoute bool) (found finding.Set) {
	starting := slices.ContainsFunc(observed.Partitions, func(p route.Partition) bool {
		return observed.Reported(p).State == status.StateStarting
	})
	filling := fillingHoles(observed)

	for i := range conditions {
		limit := &conditions[i]
		if superseded(observed, limit.Code) {
			continue
		}

		// A condition of other topics does not concern this cutover. The exception is a configured topic that is not
		// mirrored: no cutover can select that topic, so no cutover would report it.
		topics, specific := topicsConcerned(observed, limit)
		selected := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return !observed.Selects(name) })
		ofOtherTopics := specific && len(selected) == 0
		ofUnmirroredTopic := ofOtherTopics && limit.Scope == status.ScopeTopic && anyUnmirrored(observed, topics)
		if ofOtherTopics && !ofUnmirroredTopic {
			continue
		}

		reason := finding.Reason{Code: limit.Code, OfStatus: true}
		switch {
		case ofUnmirroredTopic && !wholeRoute:
			reason.Case = status.CaseUnselected
		case limit.Code == status.OffsetsDiffer && filling[cmp.Or(limit.Subjects...)]:
			reason.Case = status.CaseFilling
		case starting:
			reason.Case = status.CaseStarting
		}

		found = append(found, finding.Fact{
			Reason:  reason,
			Scope:   limit.Scope,
			Subject: strings.Join(limit.Subjects, ", "),
			Detail:  limit.Message,
			Topics:  selected,
		})
	}
	return found
}

// anyUnmirrored reports whether one of the topics is neither assigned nor promoted.
func anyUnmirrored(observed *observe.Observation, topics []string) bool {
	return slices.ContainsFunc(topics, func(name string) bool {
		return len(observed.Status.Of(name)) == 0 && observed.Promotions.Promoted[name] == nil
	})
}

// fillingHoles returns the partitions whose offsets differ only until the worker has written its markers. With
// transactions, that is the case all the time. Drained counts these offsets as lag.
func fillingHoles(observed *observe.Observation) map[string]bool {
	filling := map[string]bool{}
	for _, p := range observed.Partitions {
		reported := observed.Reported(p)
		if reported.Offsets == status.AlignmentUnknown && len(reported.ShiftedOffsets) == 0 {
			filling[p.String()] = true
		}
	}
	return filling
}

// superseded reports whether the observation is newer evidence than a condition of the status.
func superseded(observed *observe.Observation, code status.Code) bool {
	compared := code == status.ClustersNotCompared && observed.Source.Err == nil && len(observed.Unread()) == 0
	return compared || code.CutsOffSource() || code.CutsOffTarget()
}

// topicsConcerned returns the source topics of a condition. specific is false if it may concern any topic.
func topicsConcerned(observed *observe.Observation, limit *status.Condition) (topics []string, specific bool) {
	if topics = limit.SourceTopics(); len(topics) > 0 {
		return topics, true
	}
	if len(limit.Workers) > 0 {
		for _, p := range observed.Partitions {
			if slices.Contains(limit.Workers, observed.Reported(p).Worker) {
				topics = append(topics, p.Topic)
			}
		}
		return slices.Compact(topics), true
	}
	if limit.Scope == status.ScopeGroup && observed.Groups != nil {
		group, _ := observed.Groups.Group(strings.Join(limit.Subjects, ""))
		topics = topicsOf(&group)
	}
	return topics, len(topics) > 0
}

// Outages lists the causes that keep a leader from running any cutover.
func Outages(observed *observe.Observation) (found finding.Set) {
	for _, limit := range observed.Status.Limits {
		if limit.PreventsComparison() && !superseded(observed, limit.Code) {
			found.AddCondition(finding.Of(limit.Code).In(status.CaseOutage), &limit)
		}
	}
	return found
}
