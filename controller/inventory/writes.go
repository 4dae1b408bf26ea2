package inventory

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// writeWatch finds the partitions of one cluster that cannot take writes: those without a leader, and those below
// min.insync.replicas. The data path shows neither for an idle partition. A source below min.insync.replicas even serves
// every Fetch request, while it rejects the records of the applications. It is safe for concurrent use.
type writeWatch struct {
	cluster              *clients.Set
	name                 func(metasync.Topic) string // of a topic on this cluster
	offline, belowMinISR status.Code

	mu      sync.Mutex // guards the fields below
	found   []status.Condition
	minISRs map[string]int // the last known values, by the name on this cluster
	since   status.Tracker
}

// check reads the metadata of the topics, and returns it. If the cluster does not respond, check keeps the previous
// conditions and returns nil.
func (w *writeWatch) check(ctx context.Context, topics []metasync.Topic) *wire.Metadata {
	if len(topics) == 0 {
		w.forget()
		return &wire.Metadata{}
	}
	m, err := metasync.Metadata(ctx, w.cluster, namesOf(topics, w.name))
	if err != nil {
		return nil
	}
	// The configs are read each time, because an operator may lower min.insync.replicas to end the outage.
	minISRs, err := w.cluster.Control.MinISRs(ctx, m)

	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil { // one failed request must not end the condition
		for name, value := range w.minISRs {
			if _, read := minISRs[name]; !read {
				minISRs[name] = value
			}
		}
	}
	w.minISRs = minISRs
	w.found = append(offline(topics, w.name, m, w.offline), w.underReplicatedLocked(topics, m, err)...)
	w.since.Stamp(time.Now(), w.found)
	return m
}

// underReplicatedLocked returns one condition for all partitions below min.insync.replicas, because they have a common
// cause. Another condition has the partitions for which unread, the error of DescribeConfigs, leaves that unknown.
func (w *writeWatch) underReplicatedLocked(
	topics []metasync.Topic, m *wire.Metadata, unread error,
) (found []status.Condition) {
	var below, unknown shrunkISRs
	for _, t := range topics {
		minISR, known := w.minISRs[w.name(t)]
		for _, p := range m.Topics[w.name(t)].Partitions {
			switch {
			case !known && p.UnderReplicated():
				unknown.add(t.Source, w.name(t), p)
			case p.BelowMinISR(minISR):
				below.add(t.Source, w.name(t), p)
			}
		}
	}

	if len(below.partitions) > 0 {
		found = append(found, w.belowMinISR.OfRoute(below.String()).For(below.sources...))
	}
	if len(unknown.partitions) > 0 {
		message := fmt.Sprintf("on cluster %s, %s; %v", w.cluster.Config.Name, &unknown, unread)
		found = append(found, status.MinISRUnknown.OfRoute(message).For(unknown.sources...))
	}
	return found
}

// conditions returns the result of the latest check. The caller must not change it.
func (w *writeWatch) conditions() []status.Condition {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.found
}

// forget removes the result of the latest check.
func (w *writeWatch) forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.found = nil
	w.minISRs = nil
	w.since.Stamp(time.Now())
}

// shrunkISRs collects under-replicated partitions.
type shrunkISRs struct {
	sources    []string                 // the source topics
	topics     []string                 // their names on the cluster
	partitions map[route.Partition]bool // several source topics can share a target topic
	brokers    map[int32]bool           // those with a replica that is not in sync
}

func (s *shrunkISRs) add(source, topic string, p wire.PartitionMetadata) {
	if s.partitions == nil {
		s.partitions = map[route.Partition]bool{}
		s.brokers = map[int32]bool{}
	}
	if len(s.sources) == 0 || s.sources[len(s.sources)-1] != source {
		s.sources = append(s.sources, source)
		s.topics = append(s.topics, topic)
	}
	s.partitions[route.Partition{Topic: topic, Partition: p.Partition}] = true
	for _, replica := range p.Replicas {
		if !slices.Contains(p.ISR, replica) {
			s.brokers[replica] = true
		}
	}
}

// String returns a text such as "brokers 1, 2 are not in sync in 12 partitions of orders and 1 more topic".
func (s *shrunkISRs) String() string {
	var ids []string
	for _, id := range slices.Sorted(maps.Keys(s.brokers)) {
		ids = append(ids, strconv.Itoa(int(id)))
	}
	brokers := "broker " + human.FirstNames(ids) + " is"
	if len(ids) > 1 {
		brokers = "brokers " + human.FirstNames(ids) + " are"
	}

	names := slices.Compact(slices.Sorted(slices.Values(s.topics)))
	text := brokers + " not in sync in " + human.Plural(len(s.partitions), "partition") + " of " + names[0]
	if len(names) > 1 {
		text += " and " + human.Plural(len(names)-1, "more topic")
	}
	return text
}

// offline returns a condition for each source partition whose partition in a cluster has no leader.
func offline(
	topics []metasync.Topic, name func(metasync.Topic) string, m *wire.Metadata, code status.Code,
) (found []status.Condition) {
	for _, t := range topics {
		parts := m.Topics[name(t)].Partitions
		for _, p := range parts {
			for n := p.Partition; p.Leader < 0 && n < t.Partitions; n += int32(len(parts)) {
				message := fmt.Sprintf("partition %s-%d has no leader", name(t), p.Partition)
				found = append(found, code.OfPartition(route.Partition{Topic: t.Source, Partition: n}, message))
			}
		}
	}
	return found
}
