package cutover

import (
	"cmp"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

// partitionsOf lists the partitions of promoted topics, sorted.
func partitionsOf(promoted map[string]*promotion) []Partition {
	var all []Partition
	for _, name := range slices.Sorted(maps.Keys(promoted)) {
		for n := range promoted[name].Partitions {
			c := &promoted[name].Partitions[n]
			p := Partition{
				Topic:           name,
				Partition:       int32(n),
				TargetTopic:     promoted[name].Target,
				TargetPartition: c.TargetPartition,
				SourceOffset:    c.Source,
				TargetOffset:    c.Target,
				SourceEnd:       route.NoOffset,
				Missing:         -1,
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
	t.Partitions = len(parts)
	t.MissingAtLeast = 0
	t.UnknownPartitions = 0
	for i := range parts {
		t.MissingAtLeast += int64(max(0, parts[i].SourceEnd-parts[i].SourceOffset))
		if parts[i].Missing < 0 {
			t.UnknownPartitions++
		}
	}
	t.Missing = t.MissingAtLeast
	if t.UnknownPartitions > 0 || len(parts) == 0 {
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
	t.Groups, t.ExactGroups, t.Effect = len(groups), 0, groupsync.Effect{}
	for i := range groups {
		t.Effect = t.Plus(groups[i].Effect)
		if groups[i].State == string(groupsync.Exact) {
			t.ExactGroups++
		}
	}
}

// groupsIn returns the parts of the groups that concern some topics. synced is nil if group sync is off. If needsSource is
// false, it is not a failure that the offsets are the last known ones.
func groupsIn(synced *groupsync.Status, selected func(topic string) bool, needsSource bool) (all []groupsync.Group) {
	for i := 0; synced != nil && i < len(synced.Groups); i++ {
		if part, relevant := synced.Groups[i].In(selected); relevant {
			if needsSource && part.Stale {
				part.Result = synced.Groups[i].Result
			}
			all = append(all, part)
		}
	}
	return all
}

// addGroups adds where groups resume to a report, which may have the groups for other topics.
func (r *Report) addGroups(added []groupsync.Group) {
	all := map[string]Group{}
	for _, g := range r.Groups {
		all[g.Group] = g
	}
	for i := range added {
		g := &added[i]
		out := all[added[i].Group]
		if slices.Index(groupsync.States(), g.State) > slices.Index(groupsync.States(), groupsync.State(out.State)) {
			out.State = string(g.State)
			out.Reason = g.Reason
		}
		out.Group, out.Effect, out.Partitions = g.Group, out.Plus(g.Effect), slices.Clone(out.Partitions)
		for j := range g.Partitions {
			row := &g.Partitions[j]
			out.Partitions = append(out.Partitions, GroupPartition{
				Topic:        row.Topic,
				Partition:    row.Partition,
				SourceOffset: row.SourceOffset,
				TargetOffset: row.TargetOffset,
				State:        string(row.State),
				Reason:       row.Reason,
				Effect:       row.Effect,
			})
		}
		slices.SortStableFunc(out.Partitions, func(a, b GroupPartition) int { return cmp.Compare(a.Topic, b.Topic) })
		all[g.Group] = out
	}
	r.Groups = slices.SortedFunc(maps.Values(all), func(a, b Group) int { return cmp.Compare(a.Group, b.Group) })
}

// setPartitions replaces the partitions of some topics in a report.
func (r *Report) setPartitions(promoted map[string]*promotion) {
	others := slices.DeleteFunc(slices.Clone(r.Partitions), func(p Partition) bool { return promoted[p.Topic] != nil })
	r.Partitions = slices.Concat(others, partitionsOf(promoted))
	slices.SortFunc(r.Partitions, func(a, b Partition) int { return a.source().Compare(b.source()) })
}

func differenceOf(c *metasync.Change) Difference {
	return Difference{Kind: string(c.Kind), Status: string(c.Status), Description: c.String(), Reason: c.Reason}
}

// promotions lists the promoted topics, sorted.
func (s *state) promotions() []Promotion {
	all := make([]Promotion, 0, len(s.promoted))
	for _, name := range slices.Sorted(maps.Keys(s.promoted)) {
		one := s.promoted[name]
		totals := Totals{}
		parts := append([]Partition{}, partitionsOf(map[string]*promotion{name: one})...)
		totals.setPartitions(parts)
		all = append(all, Promotion{
			Topic:       name,
			TargetTopic: one.Target,
			Kind:        one.Kind,
			Plan:        one.Plan,
			At:          one.At,
			FailedBack:  one.Failback != "",
			Retired:     one.Retired,
			Stranded:    totals.Missing,
			Partitions:  parts,
			written:     one.written(),
		})
	}
	return all
}
