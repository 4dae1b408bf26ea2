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
// synced after the promotion, so it also waits for a group that could still make progress on the source. ends is the
// result of Observer.RecordEnds, and may be nil.
func Groups(observed *observe.Observation, ends map[route.Partition]boundary.Ending) finding.Set {
	found := ReleasedGroups(observed, false)
	for _, group := range observe.GroupsIn(observed.Groups, observed.Selects) {
		if stillReads(&group, observed, ends) {
			found.AddGroup(finding.Waits.On(status.GroupActive).UnlessAccepted(), group.Group, "")
		}
	}
	return found
}

// ReleasedGroups is like Groups, for members that have released their partitions. With leavesPending, it only warns of
// the offsets in unfinished transactions. No Kafka API names the producer of such an offset, so a switch cannot abort it.
func ReleasedGroups(observed *observe.Observation, leavesPending bool) finding.Set {
	return groupRisks(observed, true, func(group *groupsync.Group, risk *groupsync.Risk) finding.Effect {
		if leavesPending && risk.Pending && !group.Stale() && group.Held == "" {
			return finding.Warns
		}
		return riskInPromote(group, risk)
	})
}

// RunningGroups is like Groups before a client switch. It omits what running clients cause, and what a hold resolves.
func RunningGroups(observed *observe.Observation) finding.Set {
	return groupRisks(observed, true, func(group *groupsync.Group, risk *groupsync.Risk) finding.Effect {
		if risk.Code == status.GroupRepeatsRecords && risk.Cause == groupsync.CauseLag {
			return ""
		}
		return riskInPromote(group, risk)
	})
}

// LastKnownGroups checks that the groups skip no record on the target. It waits only for what needs no source.
func LastKnownGroups(observed *observe.Observation) finding.Set {
	return groupRisks(withoutEmptied(observed), false, riskInFailover)
}

// riskInPromote waits for the risks that time resolves, and refuses the others.
func riskInPromote(group *groupsync.Group, risk *groupsync.Risk) finding.Effect {
	temporary := []groupsync.Cause{groupsync.CauseLag, groupsync.CauseTarget, groupsync.CauseMembers}
	switch {
	case group.Stale() || slices.Contains(temporary, risk.Cause):
		return finding.Waits
	case risk.Cause == groupsync.CauseLiveMembers: // a running plan waits, because their session timeout may be longer
		return finding.Refuses
	}
	return finding.Fails
}

// riskInFailover blocks only for records that a group would skip. A client on the target must not be able to delay a
// failover, and `groups sync --force` can still replace its offset afterwards.
func riskInFailover(_ *groupsync.Group, risk *groupsync.Risk) finding.Effect {
	switch {
	case risk.Cause == groupsync.CauseSource && !risk.MaySkip:
		return ""
	case risk.ByClient || risk.Code == status.GroupRepeatsRecords:
		return finding.Warns
	case risk.Cause == groupsync.CauseTarget:
		return finding.Waits
	case risk.MaySkip:
		return finding.Fails
	}
	return finding.Warns
}

// groupRisks returns a finding for each risk that has an effect. drained is true if the cutover needs the source.
func groupRisks(
	observed *observe.Observation, drained bool, effectOf func(*groupsync.Group, *groupsync.Risk) finding.Effect,
) (found finding.Set) {
	if observed.Groups == nil {
		found.Add(finding.Warns.On(status.GroupSyncOff), "")
		return found
	}
	identical := drained && !slices.ContainsFunc(observed.Partitions, func(p route.Partition) bool {
		checkpoint, started := observed.Started(p)
		return !started || !checkpoint.Identical()
	})
	found = groupWarnings(observed, identical)
	if observed.Groups.Outdated {
		found.Add(finding.Fails.On(status.GroupsNotChecked).UnlessAccepted(), "")
	}
	if drained && observed.Groups.Error != "" {
		found.Add(finding.Waits.On(status.GroupNotSynced).UnlessAccepted(), observed.Groups.Error)
	}

	for _, group := range observe.GroupsIn(observed.Groups, observed.Selects) {
		var listed []finding.Rule
		for _, risk := range group.Risks() {
			rule := effectOf(&group, &risk).On(risk.Code)
			rule.Acceptable = rule.Effect != finding.Warns
			rule.Case = remedyFor(&risk, drained)
			rule.Resolved = drained && rule.Effect == finding.Warns // the operator has accepted open_transaction
			if rule.Effect == "" || slices.Contains(listed, rule) {
				continue
			}
			listed = append(listed, rule)
			item := finding.Item{
				Rule: rule, Scope: status.ScopeGroup, Subject: group.Group, Detail: risk.Detail, Topics: risk.Topics,
			}
			found = append(found, item)
		}
	}
	return found
}

// remedyFor selects the remedy that makes a group exact. The result is empty for the general remedy of the code.
func remedyFor(risk *groupsync.Risk, drained bool) status.Case {
	if !drained {
		if risk.ByClient && risk.Code == status.GroupSkipsRecords {
			return status.CaseUsedOnTarget
		}
		return ""
	}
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

// OneCluster checks that no group runs on both clusters. It waits for consumers that may have stopped already, because a
// broker that has restarted lists its former members until they expire. err is the error of the search.
func OneCluster(overlaps []groupsync.Overlap, err error, standby string, ignored []status.Ignore) (found finding.Set) {
	waits := finding.Waits.On(status.GroupOnBothClusters).UnlessAccepted()
	listed := map[string]bool{}
	for _, rule := range []finding.Rule{finding.Fails.On(waits.Code).UnlessAccepted(), waits} {
		for _, overlap := range overlaps {
			item := waits.Code.Of(status.ScopeGroup, overlap.Group, overlap.Describe(standby))
			if (overlap.Live || rule == waits) && !listed[overlap.Group] && !status.Ignored(ignored, item) {
				listed[overlap.Group] = true
				found.AddCondition(rule, &item)
			}
		}
	}
	if err != nil {
		found.Add(waits, "this is not known yet, because the groups cannot be read: "+err.Error())
	}
	return found
}

// groupWarnings lists the Kafka Streams applications that must delete their state directories, and the patterns without
// a group. The state stays valid only if all topics of the cutover have identical offsets, because the topics of an
// application's global tables are not known.
func groupWarnings(observed *observe.Observation, identical bool) (found finding.Set) {
	keepsOffsets := func(topic string) bool { return identical && observed.Selects(topic) }
	for _, group := range observed.Groups.Groups {
		if slices.ContainsFunc(topicsOf(&group), observed.Selects) && group.LosesLocalState(keepsOffsets) {
			found.AddGroup(finding.Warns.On(status.StreamsStateInvalid), group.Group, "")
		}
	}
	for _, pattern := range observed.Groups.Unmatched {
		found.Add(finding.Warns.On(status.GroupPatternUnmatched), pattern)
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

// WholeApplications delays all topics of an application while one of them is delayed. The application could run on
// neither cluster if the plan then timed out. A topic is delayed if it is pending, but not observed.
func WholeApplications(
	observed *observe.Observation, pending func(topic string) bool, accepted status.Accepted,
) (found finding.Set) {
	if observed.Groups == nil {
		return nil
	}
	rule := finding.Delays.On(status.ApplicationSplit).UnlessAccepted()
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
					found.AddTopic(rule, name, group.Group+" also uses "+topics[cause]+", which is delayed")
				}
			}
			moving = moving.Without(found.Delayed(accepted))
		}
	}
	return found
}
