package failover

import (
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

// partitionsOf lists the partitions of promoted topics, sorted.
func partitionsOf(promoted map[string]*promotion) []Partition {
	var all []Partition
	for _, name := range slices.Sorted(maps.Keys(promoted)) {
		for n, c := range promoted[name].Partitions {
			p := Partition{
				Topic: name, Partition: int32(n), TargetTopic: promoted[name].Target, TargetPartition: c.TargetPartition,
				SourceOffset: c.mirrored(), TargetOffset: c.Target, SourceEnd: route.NoOffset, Missing: -1,
			}
			if c.End >= 0 {
				p.SourceEnd = max(c.End, p.SourceOffset)
			}
			if c.Measured {
				p.Missing = int64(p.SourceEnd - p.SourceOffset)
			}
			all = append(all, p)
		}
	}
	return all
}

func (p *Partition) source() route.Partition {
	return route.Partition{Topic: p.Topic, Partition: p.Partition}
}

func (t *Totals) setPartitions(parts []Partition) {
	t.Partitions, t.MissingAtLeast, t.UnknownPartitions = len(parts), 0, 0
	for i := range parts {
		t.MissingAtLeast += int64(max(0, parts[i].SourceEnd-parts[i].SourceOffset))
		if parts[i].Missing < 0 {
			t.UnknownPartitions++
		}
	}
	if t.Missing = t.MissingAtLeast; t.UnknownPartitions > 0 || len(parts) == 0 {
		t.Missing = -1
	}
}

// MissingText describes Missing for an operator. An unknown amount never starts with a number.
func (t *Totals) MissingText() string {
	switch {
	case t.Missing >= 0:
		return human.Plural(t.Missing, "offset")
	case t.MissingAtLeast > 0:
		return "unknown (at least " + human.Plural(t.MissingAtLeast, "offset") + ")"
	}
	return "unknown"
}

func (t *Totals) setGroups(groups []Group) {
	t.Groups, t.ExactGroups = len(groups), 0
	for i := range groups {
		if groups[i].State == string(groupsync.Exact) {
			t.ExactGroups++
		}
	}
}

// worstResult returns the worst result of a group in the given topics, and false if the group does not read them. If
// needsSource is false, it is not a failure that the offsets are the last known ones.
func worstResult(g *groupsync.Group, topics map[string]Topic, needsSource bool) (worst groupsync.Result, relevant bool) {
	if len(g.Partitions) == 0 { // the group's offsets have never been read
		return g.Result, true
	}
	severity := groupsync.States()
	for i := range g.Partitions {
		row := &g.Partitions[i]
		if _, selected := topics[row.Topic]; selected && slices.Index(severity, row.State) > slices.Index(severity, worst.State) {
			worst, relevant = row.Result, true
		}
	}
	if relevant && needsSource && g.Stale {
		return g.Result, true
	}
	return worst, relevant
}

// groupsOf lists where the groups resume in the given topics. synced is nil if group sync is off.
func groupsOf(synced *groupsync.Status, topics map[string]Topic, needsSource bool) []Group {
	if synced == nil {
		return nil
	}
	var all []Group
	for i := range synced.Groups {
		g := &synced.Groups[i]
		worst, relevant := worstResult(g, topics, needsSource)
		if !relevant {
			continue
		}
		out := Group{Group: g.Group, State: string(worst.State), Reason: worst.Reason}
		for j := range g.Partitions {
			row := &g.Partitions[j]
			if _, selected := topics[row.Topic]; selected {
				out.Partitions = append(out.Partitions, GroupPartition{
					Topic: row.Topic, Partition: row.Partition, SourceOffset: row.SourceOffset, TargetOffset: row.TargetOffset,
					State: string(row.State), Reason: row.Reason,
				})
			}
		}
		all = append(all, out)
	}
	return all
}
