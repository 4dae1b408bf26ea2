package status

import (
	"maps"
	"slices"
	"strings"
)

// This file keeps the copy-only topics out of the readiness. Their conditions count for the health like any others.

// assessed reports whether the route has a readiness. It has none if it mirrors only copy-only topics.
func (f *Facts) assessed(conditions []Condition) bool {
	switch {
	case slices.ContainsFunc(conditions, promotesRoute):
		return true
	case Has(conditions, RebuildIncomplete): // a rebuild stops its standby topics for a while
		return true
	case Has(conditions, PartialView) && f.Last != nil:
		return f.Last.Failover != NotAssessed
	case Has(conditions, PartialView) || len(f.Expected) == 0:
		return !f.CopyOnlyByDefault
	case len(f.CopyOnly) == 0:
		return true
	}
	return slices.ContainsFunc(f.Expected, func(p Expected) bool {
		promoted := slices.ContainsFunc(p.Conditions, func(c Condition) bool { return isPromotion(c.Code) })
		return !promoted && f.CopyOnly[p.Source.Topic] == ""
	})
}

// readinessWithoutStandby returns the readiness of a route that is not assessed. A promoted topic needs a standby, whatever
// else the route copies.
func (s *Status) readinessWithoutStandby() Readiness {
	if Has(s.Route.Conditions, Promoted) || Has(s.Route.Conditions, FailedOver) {
		return NotReady
	}
	return NotAssessed
}

// concernsOnlyFailover reports whether a condition says nothing but why a route is not ready.
func concernsOnlyFailover(c Condition) bool {
	return c.Code.Type() == FailoverBlocked.Type() || c.Code == InventoryIncomplete || c.Code == AccessNotChecked
}

// ofStandbys returns the conditions that may concern a standby topic. The caller must not change the result.
func (f *Facts) ofStandbys(conditions []Condition) []Condition {
	if len(f.CopyOnly) == 0 {
		return conditions
	}
	return slices.DeleteFunc(slices.Clone(conditions), func(c Condition) bool {
		topics := c.SourceTopics()
		return len(topics) > 0 && !slices.ContainsFunc(topics, func(name string) bool { return f.CopyOnly[name] == "" })
	})
}

// clearUnassessed removes the effect on the readiness from the grouped conditions that concern no standby topic. single
// has the conditions before they were grouped.
func (f *Facts) clearUnassessed(grouped, single []Condition, assessed bool) {
	ofStandbys := f.ofStandbys(single)
	for i := range grouped {
		c := &grouped[i]
		counts := slices.ContainsFunc(ofStandbys, func(other Condition) bool {
			return other.Code == c.Code && other.Scope == c.Scope
		})
		if !counts || !assessed && !isPromotion(c.Code) {
			c.Failover = ""
		}
	}
}

// notCovered returns Route.NotCovered. The leader does not compare the copy-only topics, so their workers' reports count.
func (f *Facts) notCovered(partitions Partitions) []string {
	kinds := slices.Clone(f.Comparison.NotCovered)
	for _, p := range partitions {
		if p.Continuity == nil || f.CopyOnly[p.Topic] == "" {
			continue
		}
		if p.Continuity.SourceFilter != "" {
			kinds = append(kinds, FilteredRecords)
		}
		if p.Continuity.Start.Source > max(0, p.SourceStart) {
			kinds = append(kinds, BeforeStart)
		}
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// copyOnlyConditions returns a condition for each copy-only topic. Each has the reasons of all topics, because Group keeps
// only one message.
func (f *Facts) copyOnlyConditions() (all []Condition) {
	reasons := map[string]bool{}
	for _, reason := range f.CopyOnly {
		reasons[string(reason)] = true
	}
	message := strings.Join(slices.Sorted(maps.Keys(reasons)), ", or ")

	for _, name := range slices.Sorted(maps.Keys(f.CopyOnly)) {
		all = append(all, CopyOnly.Of(ScopeTopic, name, message))
	}
	return all
}
