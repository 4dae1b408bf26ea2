package logscan

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Snapshot holds the offsets of some topics of a cluster, as Describe has read them.
type Snapshot struct {
	Err       error // the cluster is unreachable, or rejects the client (see errclass.Rejected)
	ClusterID string
	Brokers   int                   // the number of live brokers
	Addresses map[int32]wire.Broker // of the live brokers, by ID
	Topics    map[string]wire.TopicMetadata
	Offsets   map[route.Partition]wire.LogOffsets
}

// Of returns the offsets of a partition, or why they are unknown.
func (s *Snapshot) Of(p route.Partition) wire.LogOffsets {
	if log, listed := s.Offsets[p]; listed {
		return log
	}
	return wire.LogOffsets{Err: cmp.Or[error](s.Err, s.Topics[p.Topic].Err, kerr.UnknownTopicOrPartition)}
}

// Missing reports whether the cluster has responded that a partition does not exist.
func (s *Snapshot) Missing(p route.Partition) bool {
	_, listed := s.Offsets[p]
	err := s.Topics[p.Topic].Err
	return !listed && s.Err == nil && (err == nil || IsMissing(err))
}

// StateOf returns the state of a partition's log, for the comparison with a checkpoint.
func (s *Snapshot) StateOf(p route.Partition) offsets.LogState {
	log := s.Of(p)
	return offsets.LogState{Missing: s.Missing(p), TopicID: s.Topics[p.Topic].ID, End: log.End, EndKnown: log.Err == nil}
}

// Recreated reports whether the cluster has responded that a topic with an ID no longer exists.
func (s *Snapshot) Recreated(topic string, id route.TopicID) bool {
	return s.Missing(route.Partition{Topic: topic}) || id.Differs(s.Topics[topic].ID)
}

// Offline returns the error of a partition that exists on a reachable cluster, but cannot be read.
func (s *Snapshot) Offline(p route.Partition) error {
	if s.Err == nil && !s.Missing(p) {
		return s.Of(p).Err
	}
	return nil
}

// Partitions lists the partitions of a topic, in the order of their numbers.
func (s *Snapshot) Partitions(topic string) []route.Partition {
	all := make([]route.Partition, len(s.Topics[topic].Partitions))
	for n := range all {
		all[n] = route.Partition{Topic: topic, Partition: int32(n)}
	}
	return all
}

// Leaders returns the broker IDs of the leaders of all partitions.
func (s *Snapshot) Leaders() map[route.Partition]int32 {
	return (&wire.Metadata{Topics: s.Topics}).Leaders(slices.Collect(maps.Keys(s.Topics)))
}

// LeaderEpoch returns the leader epoch of a partition, or -1. It was read before the offsets.
func (s *Snapshot) LeaderEpoch(p route.Partition) int32 {
	return s.Topics[p.Topic].LeaderEpoch(p.Partition)
}

// DescribeOpenTransaction names the oldest open transaction of a partition, with the command that aborts it (KIP-664).
func (s *Snapshot) DescribeOpenTransaction(p route.Partition) string {
	leader, _ := (&wire.Metadata{Brokers: s.Addresses, Topics: s.Topics}).Leader(p) // it has just listed the offsets
	return fmt.Sprintf("from offset %d; if it is hanging, run "+
		"`kafka-transactions.sh --bootstrap-server %s abort --topic %s --partition %d --start-offset %[1]d`",
		s.Of(p).LastStable, s.Addresses[leader].Addr, p.Topic, p.Partition)
}

// Empty reports whether a topic is missing, or has never had a record.
func (s *Snapshot) Empty(topic string) bool {
	return s.Missing(route.Partition{Topic: topic}) || len(s.Partitions(topic)) > 0 &&
		!slices.ContainsFunc(s.Partitions(topic), func(p route.Partition) bool {
			return s.Of(p).Err != nil || s.Of(p).End > 0
		})
}

// Describe lists the offsets of topics. Failures are part of the result.
func Describe(ctx context.Context, client *wire.Client, topics []string, timeout time.Duration) *Snapshot {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	m, err := client.Metadata(ctx, topics...) // without names, it returns all topics
	if err != nil {
		return &Snapshot{Err: err}
	}
	return &Snapshot{
		ClusterID: m.ClusterID,
		Brokers:   len(m.Brokers),
		Addresses: m.Brokers,
		Topics:    m.Topics,
		Offsets:   client.LogOffsets(ctx, m.Leaders(topics)),
	}
}
