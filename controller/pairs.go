package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// pairs is a Cluster in which each partition of some topics has two workers: the owner, which is decided as that of any other partition, and a hot
// standby that mirrors it as well. Whatever is written of such a topic gets its standbys here.
type pairs struct {
	coordination.Cluster

	replicas func(topic string) int
}

// Create implements Cluster.
func (c *pairs) Create(ctx context.Context, topics ...coordination.Topic) error {
	return c.Cluster.Create(ctx, c.completed(topics)...)
}

// Write implements Cluster.
func (c *pairs) Write(ctx context.Context, topics []coordination.Topic) error {
	return c.Cluster.Write(ctx, c.completed(topics))
}

func (c *pairs) completed(topics []coordination.Topic) []coordination.Topic {
	concerned := func(t coordination.Topic) bool { return c.replicas(t.Name) > 1 || len(t.First) > 0 }
	if !slices.ContainsFunc(topics, concerned) {
		return topics
	}
	s := c.State()
	busy := held(s)
	out := make([]coordination.Topic, len(topics))
	for i, topic := range topics {
		if out[i] = topic; concerned(topic) {
			out[i] = paired(s, topic, c.replicas(topic.Name) > 1, busy)
		}
	}
	return out
}

// held counts what each worker has, as owner or standby.
func held(s *coordination.State) map[string]int {
	busy := map[string]int{}
	for _, topic := range s.Topics {
		for _, workers := range topic.Assigned {
			for id := range workers {
				busy[id]++
			}
		}
	}
	return busy
}

// paired gives each partition of a topic that is mirrored a standby, if a worker is there, or with on false takes them away. One that has a standby
// which can work keeps it; else who had the partition before goes before all others, and then who has least, by busy, which is kept up to date.
func paired(s *coordination.State, topic coordination.Topic, on bool, busy map[string]int) coordination.Topic {
	before := s.Topics[topic.Name]
	topic = topic.Clone()
	first := map[int32]string{}
	for p := range topic.Assigned {
		owner := topic.Owner(p)
		state := topic.Assigned[p][owner]
		second := ""
		if on && state == coordination.Online {
			second = standbyFor(s, topic, before, route.Partition{Topic: topic.Name, Partition: p}, owner, busy)
		}
		topic.Assigned[p] = map[string]string{owner: state}
		if second != "" {
			topic.Assigned[p][second] = state
			first[p] = owner
			busy[second]++
		}
	}
	topic.First = first
	return topic
}

// standbyFor is who stands by for a partition; empty if nobody can.
func standbyFor(s *coordination.State, topic, before coordination.Topic, p route.Partition, owner string, busy map[string]int) string {
	can := func(id string) bool { return id != owner && s.Workers[id].Usable() }
	had := before.Owner(p.Partition)
	for _, workers := range []map[string]string{topic.Assigned[p.Partition], before.Assigned[p.Partition]} {
		for _, id := range slices.Sorted(maps.Keys(workers)) {
			if id != had && can(id) {
				return id
			}
		}
	}
	if can(had) {
		return had
	}
	all := slices.DeleteFunc(slices.Collect(maps.Keys(s.Workers)), func(id string) bool { return !can(id) })
	if len(all) == 0 {
		return ""
	}
	return slices.MinFunc(all, func(a, b string) int { return cmp.Or(busy[a]-busy[b], cmp.Compare(a, b)) })
}

// promoted is the state with standbys in the place of owners that can't work, but for those that are waited for; changed are the topics of which that,
// a standby that is missing, or that they shall have none any more, must be written.
func promoted(s *coordination.State, replicas func(topic string) int, waits func(worker string) bool) (next *coordination.State, changed map[string]coordination.Topic) {
	changed = map[string]coordination.Topic{}
	for name, topic := range s.Topics {
		if replicas(name) < 2 {
			if len(topic.First) > 0 {
				changed[name] = topic.Clone()
			}
			continue
		}
		fixed, whole := replaced(s, topic, waits)
		if !whole {
			changed[name] = fixed
		}
	}
	if len(changed) == 0 {
		return s, nil
	}
	copied := *s
	copied.Topics = maps.Clone(s.Topics)
	maps.Copy(copied.Topics, changed)
	for name, topic := range changed { // where nobody is there to stand by, nothing changes
		if done := paired(s, topic, replicas(name) > 1, held(s)); sameWorkers(done, s.Topics[name]) {
			delete(changed, name)
		}
	}
	return &copied, changed
}

// replaced is a topic with standbys in the place of owners that can't work and are not waited for; whole says that nothing of it is to be written.
func replaced(s *coordination.State, topic coordination.Topic, waits func(worker string) bool) (fixed coordination.Topic, whole bool) {
	fixed, whole = topic.Clone(), true
	for p, workers := range topic.Assigned {
		owner := topic.Owner(p)
		usable := s.Workers[owner].Usable()
		for id := range workers {
			if id != owner && !usable && s.Workers[id].Usable() && !waits(owner) {
				fixed.First[p], whole = id, false
			}
			whole = whole && (id == owner || s.Workers[id].Usable())
		}
		whole = whole && (len(workers) > 1 || topic.Off(p))
	}
	return fixed, whole
}

// sameWorkers says that each partition has the same workers, and the same of them as owner.
func sameWorkers(t, o coordination.Topic) bool {
	for p := range max(t.Partitions, o.Partitions) {
		if !maps.Equal(t.Assigned[p], o.Assigned[p]) || t.Owner(p) != o.Owner(p) {
			return false
		}
	}
	return true
}
