package status

import (
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/cmdline"
)

// Comparison is the result of the rules of a failover (package check) for the leader's latest observation of the
// clusters.
type Comparison struct {
	// Differences lists why applications would find other data on the target. It needs the source, so it does not expire
	// during an outage of the source.
	Differences Observation
	// Blockers lists why a failover would be refused or would wait. It needs only the target.
	Blockers Observation
	// ChangedLogs lists the topics with a log that was truncated or recreated since its checkpoint. The worker of a paused
	// partition does not notice that.
	ChangedLogs []string
	// NotCovered names the kinds of records that the target lacks because the operator has decided so.
	NotCovered []string
}

// Values of Route.NotCovered.
const (
	FilteredRecords = "any filtered records"
	BeforeStart     = "records before the start position"
)

// differences returns the differences that no other component has reported.
func (c *Comparison) differences(reported []Condition, sourceReadAt, now time.Time) []Condition {
	current := c.Differences.Current(sourceReadAt, ClustersNotCompared)
	if now.After(c.Blockers.ValidUntil) {
		current = append(slices.Clip(current), ClustersNotCompared.OfRoute("").From(c.Blockers.ValidUntil))
	}

	known := make(map[trackerKey]bool, len(reported))
	for i := range reported {
		known[reported[i].key()] = true
	}
	return slices.DeleteFunc(slices.Clone(current), func(c Condition) bool { return known[c.key()] })
}

// unreported returns a condition for the blockers whose codes no other condition has. It does not use their codes,
// because a blocker of a failover alone does not make a route unhealthy.
func (c *Comparison) unreported(reported []Condition) []Condition {
	// The status omits the consequences of a cause. A cause that allows a failover, such as an outage of the source,
	// must not hide a blocker.
	limits := slices.DeleteFunc(ofWholeRoute(reported), func(cause Condition) bool {
		return cause.Code.Entry().Failover != ReadyWithLimits
	})
	reported = withoutConsequences(reported, limits)

	var reasons []string
	for _, blocker := range c.Blockers.Conditions {
		if !Has(reported, blocker.Code) {
			reasons = append(reasons, blocker.String()+" ("+string(blocker.Code)+")")
		}
	}
	if len(reasons) == 0 {
		return nil
	}
	return []Condition{FailoverBlocked.OfRoute(strings.Join(reasons, "; "))}
}

// blockers returns Route.FailoverBlockers. ofProcess has the conditions of the whole route that the process has found
// itself. If one of them keeps it from running the rules, their last result no longer counts.
func (c *Comparison) blockers(ofProcess, limits []Condition, now time.Time) []Code {
	blocking := slices.DeleteFunc(withoutConsequences(ofProcess, ofProcess), func(c Condition) bool {
		return !c.PreventsComparison() && !promotesRoute(c)
	})
	if len(blocking) == 0 {
		blocking = c.Blockers.Current(now, ClustersNotCompared)
	}

	codes := []Code{}
	if Has(limits, SchemaConflict) { // the registries are not part of the observation that the rules use
		codes = append(codes, SchemaConflict)
	}
	for i := range blocking {
		codes = append(codes, blocking[i].Code)
	}
	slices.Sort(codes)
	return slices.Compact(codes)
}

// PreventsComparison reports whether no leader can observe the target and the state while the condition holds. No cutover
// can run then either.
func (c *Condition) PreventsComparison() bool {
	return c.Scope == ScopeRoute && len(c.Workers) == 0 && slices.Contains(c.Code.Entry().Explains, ClustersNotCompared)
}

// LacksState reports whether grouped conditions show that no cutover can run, because the leader or the responding process
// cannot use the route's state.
func LacksState(conditions []Condition) bool { return Has(ofWholeRoute(conditions), StateUnavailable) }

// withdrawFailoverAdvice replaces the remedy for a lost or degraded source while the failover that it names cannot run.
func withdrawFailoverAdvice(grouped []Condition, commands cmdline.Scope) {
	for i := range grouped {
		c := &grouped[i]
		if (c.Code == SourceUnreachable || c.Code.DegradesSource()) && LacksState(grouped) {
			c.Remedy = Text{Remedy: SourceUnreachable.Entry().Cases[CaseOutage]}.For(commands.Source, commands.Target).Remedy
		}
	}
}
