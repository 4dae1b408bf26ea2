package groupsync

import (
	"cmp"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/status"
)

// tolerance is how long rounds may fail with a transient error before the route's status shows it. A coordinator that
// moves during a rolling restart is back sooner.
const tolerance = 3 * time.Second

// Observation returns the conditions of the latest round. It does no I/O. The result is the zero value before the first
// round of a term.
func (s *Syncer) Observation() status.Observation {
	if latest := s.status.Load(); latest != nil {
		return latest.observation
	}
	return status.Observation{}
}

// observe sets the observation of a round's result. A transient failure keeps the previous observation at first.
func (r *round) observe(result *Status) {
	t, now := r.term, time.Now()
	var conditions []status.Condition
	if result.Error != "" {
		conditions = append(conditions, status.GroupSyncFailed.OfRoute(result.Error))
	}
	failing := result.Error != ""
	for i := range result.Groups {
		g := &result.Groups[i]
		conditions = append(conditions, g.conditions()...)
		failing = failing || g.State == Failed && g.Problem.transient()
		result.unsettled = result.unsettled || g.Problem == NotMirroring
	}
	for _, pattern := range t.unmatched {
		conditions = append(conditions, status.GroupPatternUnmatched.Of(status.ScopeGroup, pattern.Text, pattern.String()))
	}
	if failing {
		t.failingSince, result.unsettled = cmp.Or(t.failingSince, r.start), true
	} else {
		t.failingSince = time.Time{}
	}
	if failing && now.Sub(t.failingSince) < tolerance {
		result.observation = r.Observation()
		return
	}
	t.tracker.Stamp(now, conditions, nil)
	result.observation = status.Observed(now.Add(r.cfg.Interval+r.cfg.Grace), conditions...)
}

// conditions returns at most one condition for each code.
func (g *Group) conditions() (conditions []status.Condition) {
	add := func(code status.Code, message string) {
		if code != "" && !status.Has(conditions, code) {
			conditions = append(conditions, code.Of(status.ScopeGroup, g.Group, message))
		}
	}
	if g.Stale {
		add(status.GroupSyncFailed, g.Reason)
		if len(g.Partitions) == 0 {
			add(status.GroupNotSynced, "the offsets of the group have never been read")
		}
	}
	if !slices.ContainsFunc(g.Partitions, func(row Partition) bool { return row.Problem != TopicNotMirrored }) {
		return conditions // the group does not concern this route
	}
	for i := range g.Partitions {
		if row := &g.Partitions[i]; row.State != Exact {
			add(g.codeOf(row), row.source().String()+": "+row.Reason)
		}
	}
	return conditions
}

// codeOf returns what a partition that is not exact means for a failover, or "" if it has no effect.
func (g *Group) codeOf(row *Partition) status.Code {
	switch row.Problem {
	case "":
		if row.ahead { // the recovery point covers the records that the group has read and the target lacks
			return ""
		}
		return status.GroupRepeatsRecords
	case CameFromTarget:
		return ""
	case ActiveOnTarget:
		if !g.ActiveOnSource { // the group has moved already
			return ""
		}
	case TopicNotMirrored:
		return status.GroupReadsOtherTopics
	case TargetUnavailable, CheckpointsUnavailable, Unauthorized, OtherRoute:
		// An outage of the source hides group_sync_failed as its consequence, and must not hide these problems.
		if !g.Stale {
			return status.GroupSyncFailed
		}
	default:
	}
	return status.GroupNotSynced
}
