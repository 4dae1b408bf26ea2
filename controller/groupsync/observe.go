package groupsync

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/status"
)

// tolerance is how long rounds may fail with a transient error before the route's status shows it. A coordinator that
// moves during a rolling restart is back sooner.
const tolerance = 3 * time.Second

// Observation returns the conditions of the latest round, and what the groups would do if they moved now. It does no I/O.
// Both results are zero values before the first round of a term, and must not be changed.
//
// A round that is older than a topic has taken the groups of that topic for those of other teams. The observation then has
// the condition inventory_incomplete, the totals are nil, and the next round starts early.
func (s *Syncer) Observation() (status.Observation, *status.GroupTotals) {
	latest := s.status.Load()
	if latest == nil || latest.observation.ValidUntil.IsZero() {
		return status.Observation{}, nil
	}
	var unread []string
	for name := range s.deps.Mirror.Copied() {
		if _, read := latest.observedTopics[name]; !read {
			unread = append(unread, name)
		}
	}
	if len(unread) == 0 {
		return latest.observation, latest.totals
	}

	if !latest.Tolerated { // a failing round can ask for the status itself, and would repeat without a pause
		backoff.Wake(s.wake)
	}
	slices.Sort(unread)
	// The inventory reports its own new topics with the same code and subject. A promote and the alerts treat both alike.
	incomplete := status.InventoryIncomplete.Of(status.ScopeResource, "topics",
		"the groups of topic "+unread[0]+" have not been read yet").For(unread...)
	observation := latest.observation
	observation.Conditions = append(slices.Clip(observation.Conditions), incomplete)
	return observation, nil
}

// totalsOf adds up the groups that a cutover would move.
func totalsOf(groups []Group, promoted map[string]bool) *status.GroupTotals {
	totals := &status.GroupTotals{}
	for i := range groups {
		moved := map[string]bool{}
		for j := range groups[i].Partitions {
			if row := &groups[i].Partitions[j]; row.Problem != TopicNotMirrored && !promoted[row.Topic] {
				moved[row.Topic] = true
			}
		}
		if part, relevant := groups[i].In(func(topic string) bool { return moved[topic] }); relevant {
			totals.Add(part.Group, part.Skips, part.RepeatsAtMost)
		}
	}
	return totals
}

// observe sets the observation of a round's result. A transient failure keeps the previous observation at first.
func (r *round) observe(result *Status) {
	term := r.term
	now := time.Now()
	validUntil := now.Add(r.cfg.Interval + r.cfg.Grace)
	result.observedTopics = r.copied
	if result.Error == "" || len(result.Groups) > 0 { // otherwise the source may have any groups
		result.totals = totalsOf(result.Groups, r.cutovers.Promoted)
	}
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
		outcome := cmp.Or(g.SourceFailure, g.Result)
		failing = failing || outcome.State == Failed && outcome.Problem.transient()
		result.unsettled = result.unsettled || outcome.Problem == NotMirroring
	}

	for _, pattern := range term.unmatched {
		conditions = append(conditions, status.GroupPatternUnmatched.Of(status.ScopeGroup, pattern.Text, pattern.String()))
	}
	if r.syncRecordsDenied != nil {
		conditions = append(conditions,
			status.GroupSyncFailed.OfRoute(
				"the next leader cannot recognize the synced offsets: "+r.syncRecordsDenied.Error(),
			))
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
		previous := r.status.Load()
		result.observation = previous.observation
		result.observedTopics = previous.observedTopics
		result.Tolerated = true
		return
	}
	term.tracker.Stamp(now, conditions)
	result.observation = status.Observed(validUntil, conditions...)
}

// conditions returns at most one condition for each code. It omits the promoted topics, which a round has only on request.
func (g *Group) conditions(promoted map[string]bool) (conditions []status.Condition) {
	if failure := g.failure(promoted); failure != "" {
		conditions = append(conditions, status.GroupSyncFailed.Of(status.ScopeGroup, g.Group, failure))
	}
	hasStandby := func(row Partition) bool { return row.Problem != TopicNotMirrored && !row.copyOnly }
	if len(g.Partitions) > 0 && !slices.ContainsFunc(g.Partitions, hasStandby) {
		return conditions // no cutover of this route moves the group
	}
	for _, risk := range g.Risks() {
		relevant := len(risk.Topics) == 0 || slices.ContainsFunc(risk.Topics, func(name string) bool {
			return !promoted[name]
		})
		if relevant && !risk.Routine && !status.Has(conditions, risk.Code) {
			conditions = append(conditions, risk.Code.Of(status.ScopeGroup, g.Group, "group "+g.Group+" "+risk.Detail))
		}
	}
	if slices.ContainsFunc(g.Partitions, func(row Partition) bool { return !promoted[row.Topic] }) {
		conditions = append(conditions, g.ApplicationConditions()...)
	}
	return conditions
}

// failure returns an error of group sync itself, which makes the route unhealthy, or "".
func (g *Group) failure(promoted map[string]bool) string {
	if g.Stale() {
		return g.SourceFailure.Reason
	}
	own := []Problem{TargetUnavailable, CheckpointsUnavailable, Unauthorized, OtherRoute}
	for i := range g.Partitions {
		if row := &g.Partitions[i]; slices.Contains(own, row.Problem) && !promoted[row.Topic] {
			return fmt.Sprintf("group %s is not synced in %s: %s", g.Group, row.source(), row.Reason)
		}
	}
	return ""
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
