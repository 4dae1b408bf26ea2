package check

import (
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/controller/cutover/observe"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Groups checks that the groups skip no record on the target after a drain. Their offsets are no longer synced after
// the promotion, so it also waits for a group that could still make progress on the source. ends is the result of
// Observer.RecordEnds, and may be nil.
func Groups(observed *observe.Observation, ends map[route.Partition]boundary.Ending) (found finding.Set) {
	if observed.Groups == nil {
		found.Add(finding.Warns.On(status.GroupSyncOff), "")
		return found
	}
	identical := !slices.ContainsFunc(observed.Partitions, func(p route.Partition) bool {
		checkpoint, started := observed.Started(p)
		return !started || !checkpoint.Identical()
	})
	found = groupWarnings(observed, identical)
	if observed.Groups.Error != "" {
		found.Add(finding.Waits.On(status.GroupNotSynced).UnlessAccepted(), observed.Groups.Error)
	}

	for _, group := range observe.GroupsIn(observed.Groups, observed.Selects, true) {
		detail := describeGroup(&group)
		switch {
		case group.Skips != 0 && (retriable(&group) || drainMayResolve(&group)):
			found.AddGroup(finding.Waits.On(status.GroupSkipsRecords).UnlessAccepted(), group.Group, detail)
		case group.Skips != 0:
			found.AddGroup(finding.Fails.On(status.GroupSkipsRecords).UnlessAccepted(), group.Group, detail)
		case group.State == groupsync.Failed:
			found.AddGroup(finding.Waits.On(status.GroupNotSynced).UnlessAccepted(), group.Group, detail)
		case group.Held != "":
			found.AddGroup(finding.Waits.On(status.GroupRepeatsRecords).UnlessAccepted(), group.Group, group.Held)
		case group.State != groupsync.Exact:
			found.AddGroup(finding.Warns.On(status.GroupRepeatsRecords), group.Group, detail)
		}
		if group.ActiveOnSource && hasUnread(&group, observed, ends) {
			found.AddGroup(finding.Waits.On(status.GroupActive).UnlessAccepted(), group.Group, "")
		}
	}
	return found
}

// LastKnownGroups checks that the groups skip no record on the target. It waits only for what needs no source.
func LastKnownGroups(observed *observe.Observation) (found finding.Set) {
	if observed.Groups == nil {
		found.Add(finding.Warns.On(status.GroupSyncOff), "")
		return found
	}
	found = groupWarnings(observed, false)

	for _, group := range observe.GroupsIn(observed.Groups, observed.Selects, false) {
		detail := describeGroup(&group)
		switch {
		case group.Skips != 0 && retriable(&group):
			found.AddGroup(finding.Waits.On(status.GroupSkipsRecords).UnlessAccepted(), group.Group, detail)
		case group.Skips != 0:
			found.AddGroup(finding.Fails.On(status.GroupSkipsRecords).UnlessAccepted(), group.Group, detail)
		case group.State == groupsync.Failed && retriable(&group):
			found.AddGroup(finding.Waits.On(status.GroupNotSynced).UnlessAccepted(), group.Group, detail)
		case group.State != groupsync.Exact:
			found.AddGroup(finding.Warns.On(status.GroupRepeatsRecords), group.Group, detail)
		}
	}
	return found
}

func describeGroup(g *groupsync.Group) string {
	return strings.TrimPrefix(g.Describe()+"; "+g.Reason, "; ")
}

func retriable(g *groupsync.Group) bool {
	return g.Problem == groupsync.TargetUnavailable || g.Problem == groupsync.CheckpointsUnavailable
}

// drainMayResolve reports whether a group's problem may end when its partitions have started and have caught up.
func drainMayResolve(g *groupsync.Group) bool {
	return g.Problem == "" || g.Problem == groupsync.NotMirroring || g.Problem == groupsync.CopyOfTarget || g.Stale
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

// hasUnread reports whether a group's offsets on the source are before the last mirrored record of a partition.
func hasUnread(g *groupsync.Group, observed *observe.Observation, ends map[route.Partition]boundary.Ending) bool {
	return slices.ContainsFunc(g.Partitions, func(row groupsync.Partition) bool {
		c, selected := observed.Started(route.Partition{Topic: row.Topic, Partition: row.Partition})
		end := c.TargetOffset
		if e, read := ends[c.Partition]; read {
			end = e.End
		}
		return selected && row.SourceOffset < c.SourceOffset && c.Translate(row.SourceOffset).Offset < end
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
	observed *observe.Observation, pending func(topic string) bool, accepted []status.Code,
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
