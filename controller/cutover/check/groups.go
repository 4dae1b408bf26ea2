package check

import (
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Groups checks that the groups neither skip nor repeat a record on the target after a drain. Their offsets are no longer
// synced after the promotion, so it also lists a group that could still make progress on the source. ends is the
// result of Observer.RecordEnds, and may be nil.
func Groups(observed *observe.Observation, ends map[route.Partition]boundary.Ending) finding.Set {
	found := ReleasedGroups(observed, false)
	for _, group := range observe.GroupsIn(observed.Groups, observed.Selects) {
		if stillReads(&group, observed, ends) {
			found.AddGroup(finding.Of(status.GroupActive), group.Group, "")
		}
	}
	return found
}

// GroupsLeftRunning lists the groups that have members on the source. After a reversal, those members continue with the copy.
func GroupsLeftRunning(observed *observe.Observation) (found finding.Set) {
	for _, group := range observe.GroupsIn(observed.Groups, observed.Selects) {
		if slices.ContainsFunc(group.Partitions, func(row groupsync.Partition) bool { return row.ReadOnSource }) {
			found.AddGroup(finding.Of(status.GroupKeepsRunning), group.Group, "")
		}
	}
	return found
}

// ReleasedGroups is like Groups, for members that have released their partitions. leavesPending is true if the operator has
// given up the offsets in unfinished transactions. No Kafka API names the producer of such an offset, so a switch cannot
// abort it.
func ReleasedGroups(observed *observe.Observation, leavesPending bool) finding.Set {
	return groupRisks(observed, observed.Selects, true, func(group *groupsync.Group, risk *groupsync.Risk) (finding.Reason, bool) {
		reason := riskAfterDrain(group, risk)
		reason.Resolved = leavesPending && risk.Pending && !group.Stale() && group.Held == ""
		return reason, true
	})
}

// RunningGroups is like Groups before a client switch. It omits what running clients cause, and what a hold resolves.
func RunningGroups(observed *observe.Observation) finding.Set {
	return groupRisks(observed, observed.Selects, true, func(group *groupsync.Group, risk *groupsync.Risk) (finding.Reason, bool) {
		ahead := risk.Code == status.GroupRepeatsRecords && risk.Cause == groupsync.CauseLag
		return riskAfterDrain(group, risk), !ahead
	})
}

// LastKnownGroups checks that the groups skip no record on the target. It omits the delayed topics, and what only the source
// could resolve.
func LastKnownGroups(observed *observe.Observation, delayed map[string]bool) finding.Set {
	moves := func(topic string) bool {
		return observed.Selects(topic) && !delayed[topic] && !emptied(observed, topic)
	}
	return groupRisks(observed, moves, false, func(_ *groupsync.Group, risk *groupsync.Risk) (finding.Reason, bool) {
		return riskWithoutSource(risk), risk.Cause != groupsync.CauseSource || risk.MaySkip
	})
}

// riskAfterDrain distinguishes the risks that time resolves.
func riskAfterDrain(group *groupsync.Group, risk *groupsync.Risk) finding.Reason {
	reason := finding.Reason{Code: risk.Code, Remedy: remedyFor(risk)}
	temporary := []groupsync.Cause{groupsync.CauseLag, groupsync.CauseTarget, groupsync.CauseMembers}
	switch {
	case group.Stale() || slices.Contains(temporary, risk.Cause):
		return reason.In(status.CaseTemporary)
	case risk.Cause == groupsync.CauseLiveMembers:
		return reason.In(status.CaseLiveMembers)
	}
	return reason
}

// riskWithoutSource has a separate case for the risks that a client on the target has caused. Such a client must not be able
// to delay a failover, and `groups sync --force` can still replace its offset afterwards.
func riskWithoutSource(risk *groupsync.Risk) finding.Reason {
	reason := finding.Of(risk.Code)
	switch {
	case risk.ByClient:
		return reason.In(status.CaseUsedOnTarget)
	case risk.Cause == groupsync.CauseTarget && risk.Code != status.GroupRepeatsRecords:
		return reason.In(status.CaseTemporary)
	case !risk.MaySkip:
		return reason.In(status.CaseNoSkips)
	}
	return reason
}

// groupRisks returns a fact for each risk in the topics that move, if classify gives it a reason. drained is true if the
// cutover needs the source.
func groupRisks(
	observed *observe.Observation, moves func(topic string) bool, drained bool,
	classify func(*groupsync.Group, *groupsync.Risk) (finding.Reason, bool),
) (found finding.Set) {
	if observed.Groups == nil {
		found.Add(finding.Of(status.GroupSyncOff), "")
		return found
	}
	identical := drained && !slices.ContainsFunc(observed.Partitions, func(p route.Partition) bool {
		checkpoint, started := observed.Started(p)
		return !started || !checkpoint.Identical()
	})
	found = groupWarnings(observed.Groups, moves, identical)
	if observed.Groups.Outdated {
		found.Add(finding.Of(status.GroupsNotChecked), "")
	}
	if drained && observed.Groups.Error != "" {
		found.Add(finding.Of(status.GroupNotSynced).In(status.CaseTemporary), observed.Groups.Error)
	}

	for _, group := range observe.GroupsIn(observed.Groups, moves) {
		var listed []finding.Reason
		for _, risk := range group.Risks() {
			reason, applies := classify(&group, &risk)
			if !applies || slices.Contains(listed, reason) {
				continue
			}
			listed = append(listed, reason)
			item := finding.Fact{
				Reason: reason, Scope: status.ScopeGroup, Subject: group.Group, Detail: risk.Detail, Topics: risk.Topics,
			}
			found = append(found, item)
		}
	}
	return found
}

// remedyFor selects the remedy that makes a group exact. The result is empty for the general remedy of the code.
func remedyFor(risk *groupsync.Risk) status.Case {
	switch risk.Cause {
	case groupsync.CauseLag, groupsync.CauseTarget:
		return status.CaseSyncing
	case groupsync.CauseMembers, groupsync.CauseLiveMembers:
		return status.CaseMembers
	case groupsync.CauseTargetOffset:
		return status.CaseTargetOffset
	case groupsync.CauseGap:
		return status.CaseUnreadGap
	default:
		return ""
	}
}

// OneCluster checks that no group runs on both clusters. Consumers that are not known to be live may have stopped already,
// because a broker that has restarted lists its former members until they expire. err is the error of the search.
func OneCluster(overlaps []groupsync.Overlap, err error, standby string, ignored []status.Ignore) (found finding.Set) {
	possible := finding.Of(status.GroupOnBothClusters)
	listed := map[string]bool{}
	for _, reason := range []finding.Reason{possible.In(status.CaseLiveMembers), possible} {
		for _, overlap := range overlaps {
			item := reason.Code.Of(status.ScopeGroup, overlap.Group, overlap.Describe(standby))
			if (overlap.Live || reason == possible) && !listed[overlap.Group] && !status.Ignored(ignored, item) {
				listed[overlap.Group] = true
				found.AddCondition(reason, &item)
			}
		}
	}
	if err != nil {
		found.Add(possible, "this is not known yet, because the groups cannot be read: "+err.Error())
	}
	return found
}

// groupWarnings lists the Kafka Streams applications that must delete their state directories, and the patterns without
// a group. The state stays valid only if all topics of the cutover have identical offsets, because the topics of an
// application's global tables are not known.
func groupWarnings(synced *groupsync.Status, moves func(topic string) bool, identical bool) (found finding.Set) {
	keepsOffsets := func(topic string) bool { return identical && moves(topic) }
	for _, group := range synced.Groups {
		if group.LosesLocalState(keepsOffsets) && slices.ContainsFunc(topicsOf(&group), moves) {
			found.AddGroup(finding.Of(status.StreamsStateInvalid), group.Group, "")
		}
	}
	for _, pattern := range synced.Unmatched {
		found.Add(finding.Of(status.GroupPatternUnmatched), pattern)
	}
	return found
}

// stillReads reports whether members on the source have not committed the last mirrored record of a partition.
func stillReads(g *groupsync.Group, observed *observe.Observation, ends map[route.Partition]boundary.Ending) bool {
	return slices.ContainsFunc(g.Partitions, func(row groupsync.Partition) bool {
		c, selected := observed.Started(route.Partition{Topic: row.Topic, Partition: row.Partition})
		end := c.TargetOffset
		if e, read := ends[c.Partition]; read {
			end = e.End
		}
		reading := selected && row.ReadOnSource
		return reading && row.SourceOffset < c.SourceOffset && c.Translate(row.SourceOffset).Offset < end
	})
}

// topicsOf returns the inputs and outputs of an application, sorted.
func topicsOf(g *groupsync.Group) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Topics, g.Outputs))))
}

// Applications returns what a cutover means for the applications, apart from the effect of their offsets. An
// application uses one cluster, so its inputs and its outputs must move together. The observation must include the
// delayed topics.
func Applications(observed *observe.Observation, ignored []status.Ignore) (items []status.Condition) {
	if observed.Groups == nil {
		return nil
	}
	for _, group := range observed.Groups.Groups {
		topics := topicsOf(&group)
		if !slices.ContainsFunc(topics, observed.Selects) {
			continue
		}
		items = append(items, group.ApplicationConditions()...)
		staying := slices.DeleteFunc(topics, func(name string) bool {
			return observed.Selects(name) || observed.Promotions.Promoted[name] != nil || len(observed.Status.Of(name)) == 0
		})
		if len(group.Outputs) > 0 && len(staying) > 0 {
			message := "it also uses " + strings.Join(staying, ", ")
			items = append(items, status.ApplicationSplit.Of(status.ScopeGroup, group.Group, message))
		}
	}
	return slices.DeleteFunc(items, func(c status.Condition) bool { return status.Ignored(ignored, c) })
}

// WholeApplications lists all topics of an application while one of them is delayed. The application could run on
// neither cluster if the plan then timed out. A topic is delayed if it is pending, but not observed.
func WholeApplications(
	observed *observe.Observation, pending func(topic string) bool, policy finding.Policy,
) (found finding.Set) {
	if observed.Groups == nil {
		return nil
	}
	reason := finding.Of(status.ApplicationSplit).In(status.CasePartlyDelayed)
	moving := observed
	delayed := func(name string) bool { return pending(name) && !moving.Selects(name) }
	for before := 0; before != len(moving.Topics); { // applications can share topics
		before = len(moving.Topics)
		for _, group := range observed.Groups.Groups {
			topics := topicsOf(&group)
			cause := slices.IndexFunc(topics, delayed)
			if cause < 0 || len(group.Outputs) == 0 {
				continue
			}
			for _, name := range topics {
				if moving.Selects(name) {
					found.AddTopic(reason, name, group.Group+" also uses "+topics[cause]+", which is delayed")
				}
			}
			moving = moving.Without(found.Delayed(policy))
		}
	}
	return found
}
