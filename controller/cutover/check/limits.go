package check

import (
	"cmp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Limits reports the conditions that limit the readiness of the observed topics, with their effects on a promote.
// wholeRoute is true if the cutover also concerns the configured topics that are not mirrored.
func Limits(observed *observe.Observation, conditions []status.Condition, wholeRoute bool) (found finding.Set) {
	// While a partition starts, its target topic and its ACLs may not exist yet.
	starting := slices.ContainsFunc(observed.Partitions, func(p route.Partition) bool {
		return observed.Reported(p).State == status.StateStarting
	})
	filling := fillingHoles(observed)
	unmirrored := func(name string) bool {
		return len(observed.Status.Of(name)) == 0 && observed.Promotions.Promoted[name] == nil
	}

	for i := range conditions {
		limit := &conditions[i]
		topics, limited := topicsConcerned(observed, limit)
		selected := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return !observed.Selects(name) })
		effect := effectOnPromote(limit)
		switch {
		case superseded(observed, limit.Code):
			continue
		case !limited || len(selected) > 0:
		case limit.Scope != status.ScopeTopic || !slices.ContainsFunc(topics, unmirrored):
			continue
		case !wholeRoute:
			effect = finding.Warns
		}
		if limit.Code == status.OffsetsDiffer && filling[cmp.Or(limit.Subjects...)] {
			effect = finding.Warns
		}
		if starting && effect == finding.Refuses {
			effect = finding.Waits
		}

		found = append(found, finding.Item{
			Rule:    finding.Rule{Code: limit.Code, Effect: effect, Acceptable: effect != finding.Warns, OfStatus: true},
			Scope:   limit.Scope,
			Subject: strings.Join(limit.Subjects, ", "),
			Detail:  limit.Message,
			Topics:  selected,
		})
	}
	return found
}

// fillingHoles returns the partitions whose offsets differ only until the worker has written its markers. With
// transactions, that is the case all the time. Drained counts these offsets as lag.
func fillingHoles(observed *observe.Observation) map[string]bool {
	filling := map[string]bool{}
	for _, p := range observed.Partitions {
		if reported := observed.Reported(p); reported.Offsets == status.AlignmentUnknown && len(reported.ShiftedOffsets) == 0 {
			filling[p.String()] = true
		}
	}
	return filling
}

// superseded reports whether the observation is newer evidence than a condition of the status.
func superseded(observed *observe.Observation, code status.Code) bool {
	compared := code == status.ClustersNotCompared && observed.Source.Err == nil
	return compared || code == status.SourceUnreachable || code == status.TargetUnreachable
}

// topicsConcerned returns the source topics of a condition. limited is false if it may concern any topic.
func topicsConcerned(observed *observe.Observation, limit *status.Condition) (topics []string, limited bool) {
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

// effectOnPromote derives the effect of a condition from the catalogue.
func effectOnPromote(limit *status.Condition) finding.Effect {
	switch entry := limit.Code.Entry(); {
	case entry.Failover == status.ReadyWithLimits || entry.PromoteWarns:
		return finding.Warns
	case entry.State == "":
		return finding.Refuses
	case entry.Records && entry.State == status.StateDegraded: // Drained names one cause, which may be the lag
		return finding.Waits
	case limit.Scope == status.ScopePartition: // Drained decides from the state of the partition and from both logs
		return finding.Warns
	}
	return finding.Waits // the route is starting, or is retrying a request
}

// Outages waits for the causes that keep a leader from running any cutover.
func Outages(observed *observe.Observation) (found finding.Set) {
	for _, limit := range observed.Status.Limits {
		if limit.PreventsComparison() && !superseded(observed, limit.Code) {
			found.AddCondition(finding.Waits.On(limit.Code), &limit)
		}
	}
	return found
}
