package controller

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/coordination"
)

// standbyCluster wraps a Cluster and adds hot standbys. Each partition of a topic with two replicas has an owner, which
// is assigned as usual, and a hot standby, which also mirrors the partition. The standbys are chosen whenever such a
// topic is written.
type standbyCluster struct {
	coordination.Cluster

	replicas func(topic string) int
}

// Create implements Cluster.
func (c *standbyCluster) Create(ctx context.Context, topics ...coordination.Topic) error {
	return c.Cluster.Create(ctx, c.addStandbys(topics)...)
}

// Write implements Cluster.
func (c *standbyCluster) Write(ctx context.Context, topics []coordination.Topic) error {
	return c.Cluster.Write(ctx, c.addStandbys(topics))
}

func (c *standbyCluster) addStandbys(topics []coordination.Topic) []coordination.Topic {
	needsUpdate := func(t coordination.Topic) bool { return c.replicas(t.Name) > 1 || len(t.First) > 0 }
	if !slices.ContainsFunc(topics, needsUpdate) {
		return topics
	}
	s := c.State()
	busy := partitionCounts(s)
	out := make([]coordination.Topic, len(topics))
	for i, topic := range topics {
		if out[i] = topic; needsUpdate(topic) {
			out[i] = withStandbys(s, topic, c.replicas(topic.Name) > 1, busy)
		}
	}
	return out
}

// partitionCounts returns the number of partitions of each worker, as owner or as standby.
func partitionCounts(s *coordination.State) map[string]int {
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

// withStandbys returns the topic with a hot standby for each online partition, if enough workers are available. If the
// parameter on is false, it removes the standbys instead. The map busy holds the partition count of each worker, and
// withStandbys updates it.
func withStandbys(s *coordination.State, topic coordination.Topic, on bool, busy map[string]int) coordination.Topic {
	topic = topic.Clone()
	first := map[int32]string{}
	for p := range topic.Assigned {
		owner := topic.Owner(p)
		state := topic.Assigned[p][owner]
		second := ""
		if on && state == coordination.Online {
			second = standbyFor(s, topic, p, owner, busy)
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

// standbyFor chooses the hot standby of a partition, or returns "" if no worker is available. The order of choice is
// the current standby, then the previous owner, and then the worker with the fewest partitions.
func standbyFor(s *coordination.State, topic coordination.Topic, p int32, owner string, busy map[string]int) string {
	before := s.Topics[topic.Name]
	can := func(id string) bool { return id != owner && s.Workers[id].Usable() }
	had := before.Owner(p)
	for _, workers := range []map[string]string{topic.Assigned[p], before.Assigned[p]} {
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

// promoteStandbys replaces each owner that cannot run partitions with the partition's hot standby, and returns the new
// state. It keeps an owner if waits(owner) is true. It also returns the topics that must be written, in the map
// changed. A topic must be written if a standby was promoted, is missing or is no longer configured.
func promoteStandbys(s *coordination.State, replicas func(topic string) int, waits func(worker string) bool) (next *coordination.State, changed map[string]coordination.Topic) {
	changed = map[string]coordination.Topic{}
	for name, topic := range s.Topics {
		if replicas(name) < 2 {
			if len(topic.First) > 0 {
				changed[name] = topic.Clone()
			}
			continue
		}
		fixed, unchanged := promoteInTopic(s, topic, waits)
		if !unchanged {
			changed[name] = fixed
		}
	}
	if len(changed) == 0 {
		return s, nil
	}
	copied := *s
	copied.Topics = maps.Clone(s.Topics)
	maps.Copy(copied.Topics, changed)
	for name, topic := range changed { // nothing changes if no worker is available as a standby
		if done := withStandbys(s, topic, replicas(name) > 1, partitionCounts(s)); sameWorkers(done, s.Topics[name]) {
			delete(changed, name)
		}
	}
	return &copied, changed
}

// promoteInTopic is promoteStandbys for one topic. unchanged is true if the topic does not need to be written.
func promoteInTopic(s *coordination.State, topic coordination.Topic, waits func(worker string) bool) (fixed coordination.Topic, unchanged bool) {
	fixed, unchanged = topic.Clone(), true
	for p, workers := range topic.Assigned {
		owner := topic.Owner(p)
		usable := s.Workers[owner].Usable()
		for id := range workers {
			if id != owner && !usable && s.Workers[id].Usable() && !waits(owner) {
				fixed.First[p], unchanged = id, false
			}
			unchanged = unchanged && (id == owner || s.Workers[id].Usable())
		}
		unchanged = unchanged && (len(workers) > 1 || topic.Blacklisted(p))
	}
	return fixed, unchanged
}

// sameWorkers reports whether every partition has the same workers and the same owner in both topics.
func sameWorkers(t, o coordination.Topic) bool {
	for p := range max(t.Partitions, o.Partitions) {
		if !maps.Equal(t.Assigned[p], o.Assigned[p]) || t.Owner(p) != o.Owner(p) {
			return false
		}
	}
	return true
}
