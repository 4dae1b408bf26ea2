package groupsync

import (
	"cmp"
	"fmt"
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
	term := r.term
	now := time.Now()
	validUntil := now.Add(r.cfg.Interval + r.cfg.Grace)
	if r.cutovers.Ended {
		result.observation = status.Observed(validUntil)
		return
	}

	var conditions []status.Condition
	if result.Error != "" {
		conditions = append(conditions, status.GroupSyncFailed.OfRoute(result.Error))
	}
	failing := result.Error != ""
	for i := range result.Groups {
		g := &result.Groups[i]
		conditions = append(conditions, g.conditions(r.cutovers.Promoted)...)
		failing = failing || g.State == Failed && g.Problem.transient()
		result.unsettled = result.unsettled || g.Problem == NotMirroring
	}

	for _, pattern := range term.unmatched {
		conditions = append(conditions, status.GroupPatternUnmatched.Of(status.ScopeGroup, pattern.Text, pattern.String()))
	}
	if r.syncRecordsDenied != nil {
		conditions = append(conditions,
			status.GroupSyncFailed.OfRoute(
				"the next leader cannot recognize the synced offsets: "+r.syncRecordsDenied.Error()))
	}
	if term.purgeErr != nil {
		conditions = append(conditions, status.CopiesNotPurged.OfRoute(term.purgeErr.Error()))
	}
	if failing {
		term.failingSince = cmp.Or(term.failingSince, r.start)
		result.unsettled = true
	} else {
		term.failingSince = time.Time{}
	}
	if failing && now.Sub(term.failingSince) < tolerance {
		result.observation = r.Observation()
		result.Tolerated = true
		return
	}
	term.tracker.Stamp(now, conditions, nil)
	result.observation = status.Observed(validUntil, conditions...)
}

// conditions returns at most one condition for each code. It omits the promoted topics, which a round has only on request.
func (g *Group) conditions(promoted map[string]bool) (conditions []status.Condition) {
	if g.Stale {
		conditions = append(conditions, status.GroupSyncFailed.Of(status.ScopeGroup, g.Group, g.Reason))
		if len(g.Partitions) == 0 {
			conditions = append(conditions,
				status.GroupNotSynced.Of(status.ScopeGroup, g.Group, "the offsets of the group have never been read"))
		}
	}
	if !slices.ContainsFunc(g.Partitions, func(row Partition) bool { return row.Problem != TopicNotMirrored }) {
		return conditions // the group does not concern this route
	}
	for i := range g.Partitions {
		row := &g.Partitions[i]
		if code := g.codeOf(row); code != "" && !promoted[row.Topic] && !status.Has(conditions, code) {
			message := fmt.Sprintf("group %s %s in %s: %s", g.Group, cmp.Or(row.Describe(), "is not synced"), row.source(),
				row.Reason)
			conditions = append(conditions, code.Of(status.ScopeGroup, g.Group, message))
		}
	}
	if slices.ContainsFunc(g.Partitions, func(row Partition) bool { return !promoted[row.Topic] }) {
		conditions = append(conditions, g.ApplicationConditions()...)
	}
	return conditions
}

// ApplicationConditions returns what a cutover means for the application, apart from the effect of its offsets.
func (g *Group) ApplicationConditions() []status.Condition {
	conditions := g.application.conditions(g.Group)
	if i := slices.IndexFunc(g.Partitions, func(row Partition) bool { return row.dropsMetadata }); i >= 0 {
		message := fmt.Sprintf("group %s has metadata in %s", g.Group, g.Partitions[i].source())
		conditions = append(conditions, status.OffsetMetadataDropped.Of(status.ScopeGroup, g.Group, message))
	}
	return conditions
}

// LosesLocalState reports whether the group is a Kafka Streams application whose state directories are not valid on the
// target. identical reports whether a topic is known to have the same records at the same offsets there.
func (g *Group) LosesLocalState(identical func(topic string) bool) bool {
	a := &g.application
	return a.streams && slices.ContainsFunc(slices.Concat(g.Topics, a.outputs, a.unmirrored), func(topic string) bool {
		return !identical(topic)
	})
}

// codeOf returns what a partition means for a failover, or "" if it has no effect.
func (g *Group) codeOf(row *Partition) status.Code {
	switch row.Problem {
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
		return status.GroupNotSynced
	case NotMirroring, LogChanged, BeyondSourceEnd:
		return status.GroupNotSynced
	default:
	}

	switch {
	case row.Skips != 0:
		return status.GroupSkipsRecords
	case row.Repeats != 0 && !row.ahead:
		// The recovery point covers the records that the target lacks, in the inputs and the outputs.
		return status.GroupRepeatsRecords
	}
	return ""
}
