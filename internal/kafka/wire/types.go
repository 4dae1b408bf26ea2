package wire

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Metadata is one broker's view of its cluster. It may be stale, so callers must handle errors such as
// NOT_LEADER_OR_FOLLOWER.
type Metadata struct {
	ClusterID string
	Brokers   map[int32]Broker
	Topics    map[string]TopicMetadata
	// Operations are those on the cluster resource. Only Metadata versions 8 to 10 report them.
	Operations Operations

	version int16 // of the Metadata response
}

// Leaders returns the broker IDs of the leaders of all partitions of the named topics. The ID is -1 for a partition
// without a leader.
func (m *Metadata) Leaders(topics []string) map[route.Partition]int32 {
	count := 0
	for _, name := range topics {
		count += len(m.Topics[name].Partitions)
	}
	leaders := make(map[route.Partition]int32, count)
	for _, name := range topics {
		for _, p := range m.Topics[name].Partitions {
			leaders[route.Partition{Topic: name, Partition: p.Partition}] = p.Leader
		}
	}
	return leaders
}

// Leader returns the broker ID of a partition's leader. The error is that of the topic, or kerr.UnknownTopicOrPartition,
// or kerr.LeaderNotAvailable.
func (m *Metadata) Leader(p route.Partition) (int32, error) {
	topic := m.Topics[p.Topic]
	i := topic.index(p.Partition)
	switch {
	case i < 0:
		return -1, fmt.Errorf("%s: %w", p, cmp.Or[error](topic.Err, kerr.UnknownTopicOrPartition))
	case topic.Partitions[i].Leader < 0:
		return -1, fmt.Errorf("%s: %w", p, kerr.LeaderNotAvailable)
	}
	return topic.Partitions[i].Leader, nil
}

// LeaderEpoch returns the leader epoch of a partition, or -1 if it is unknown.
func (t TopicMetadata) LeaderEpoch(partition int32) int32 {
	i := t.index(partition)
	if i < 0 {
		return -1
	}
	return t.Partitions[i].LeaderEpoch
}

// index returns the position of a partition in Partitions, or -1. It equals the number unless the response was incomplete.
func (t TopicMetadata) index(partition int32) int {
	if i := int(partition); 0 <= i && i < len(t.Partitions) && t.Partitions[i].Partition == partition {
		return i
	}
	return slices.IndexFunc(t.Partitions, func(one PartitionMetadata) bool { return one.Partition == partition })
}

// ReplicationFactor returns the lowest number of replicas of a partition, because a partition has more while it is
// reassigned. The topic must have a partition.
func (t TopicMetadata) ReplicationFactor() int {
	fewer := func(a, b PartitionMetadata) int { return len(a.Replicas) - len(b.Replicas) }
	return len(slices.MinFunc(t.Partitions, fewer).Replicas)
}

// ProvenReplicas is like ReplicationFactor, but is never too high because all partitions are being reassigned. It returns 0 for
// a topic without partitions. live has the brokers of the same response.
//
// Metadata does not mark a reassignment. The partition then lists its old and its new replicas, which are at most twice as many,
// until the new ones have joined the ISR. Only half of the replicas therefore count while one on a live broker is out of sync.
func (t TopicMetadata) ProvenReplicas(live map[int32]Broker) int {
	if len(t.Partitions) == 0 {
		return 0
	}
	proven := 0
	for _, p := range t.Partitions {
		catchingUp := slices.ContainsFunc(p.Replicas, func(id int32) bool {
			_, isLive := live[id]
			return isLive && !slices.Contains(p.ISR, id)
		})
		if !catchingUp {
			return t.ReplicationFactor()
		}
		proven = max(proven, (len(p.Replicas)+1)/2)
	}
	return min(proven, t.ReplicationFactor())
}

// LikelyReplicas returns the replication factor for a copy of the topic, or 0 for a topic without partitions. If ProvenReplicas
// leaves a range, it returns the number in that range that is closest to three, which most topics have.
func (t TopicMetadata) LikelyReplicas(live map[int32]Broker) int {
	const usual = 3
	if len(t.Partitions) == 0 {
		return 0
	}
	return max(t.ProvenReplicas(live), min(t.ReplicationFactor(), usual))
}

// Operations is a bit set of the operations that the principal may perform on a resource (KIP-430).
type Operations int32

// UnknownOperations means that the operations were not requested, or that the broker is older than Kafka 2.3.
const UnknownOperations Operations = -1 << 31

// Denies reports whether the operations are known and do not include op.
func (o Operations) Denies(op kmsg.ACLOperation) bool {
	return o != UnknownOperations && o&(1<<op) == 0
}

// Identity returns what tells the cluster apart from others with the same cluster ID.
func (m *Metadata) Identity() route.ClusterIdentity {
	identity := route.ClusterIdentity{ID: m.ClusterID, Topics: map[string]route.TopicID{}, Missing: map[string]bool{}}
	for _, id := range slices.Sorted(maps.Keys(m.Brokers)) {
		identity.Brokers = append(identity.Brokers, m.Brokers[id].Addr)
	}
	for name, t := range m.Topics {
		identity.Topics[name] = t.ID
		identity.Missing[name] = errors.Is(t.Err, kerr.UnknownTopicOrPartition)
	}
	return identity
}

// SameCluster reports whether source and target have the same cluster ID, and a broker address or a topic ID in common.
// The cluster ID alone is not enough, because clusters that were created from the same image can share it. The broker
// addresses differ if the responses come from two listeners.
func SameCluster(source, target *Metadata) bool {
	if source.ClusterID == "" || source.ClusterID != target.ClusterID {
		return false
	}
	for id, b := range source.Brokers {
		if other, ok := target.Brokers[id]; ok && other.Addr == b.Addr {
			return true
		}
	}
	for name, t := range source.Topics {
		if t.ID != (route.TopicID{}) && t.ID == target.Topics[name].ID {
			return true
		}
	}
	return false
}

// Broker is a broker's ID and advertised address.
type Broker struct {
	ID   int32
	Addr string // host:port
}

// TopicMetadata describes a topic. ID is zero for brokers before Kafka 2.8.
type TopicMetadata struct {
	ID         route.TopicID
	Internal   bool
	Err        error
	Partitions []PartitionMetadata // sorted by partition number
	Operations Operations          // see Client.MetadataWithOperations
}

// PartitionMetadata describes a partition. Leader is -1 if there is no leader. LeaderEpoch is -1 if the broker does not
// report it.
type PartitionMetadata struct {
	Partition   int32
	Leader      int32
	LeaderEpoch int32
	Replicas    []int32 // must not be changed, because partitions can share this list and the next one
	ISR         []int32
	Err         error
}

// ListedOffset is the ListOffsets result for one partition. Offset is -1 if all records are older than the requested
// timestamp.
type ListedOffset struct {
	Offset    route.Offset
	Timestamp int64
	Err       error
}

// EpochQuery requests the end offset of LeaderEpoch. CurrentLeaderEpoch is the current epoch according to the client,
// or -1 if unknown.
type EpochQuery struct {
	Partition          route.Partition
	CurrentLeaderEpoch int32
	LeaderEpoch        int32
}

// EpochEnd is the OffsetsForLeaderEpoch result for one partition: a leader epoch and its end offset. If the leader's
// log does not have the requested epoch, the result describes the closest earlier epoch.
type EpochEnd struct {
	LeaderEpoch int32
	End         route.Offset
	Err         error
}

// Producers is a broker's producer state for one partition.
type Producers struct {
	Active []ActiveProducer
	Err    error
}

// ActiveProducer describes the last batch that a producer appended. That batch may not be replicated yet.
type ActiveProducer struct {
	ID               int64
	Epoch            int16 // int32 in this response, but int16 everywhere else in the protocol
	CoordinatorEpoch int32 // of the producer's last marker; -1 if there is none
	LastSequence     int32
	LastTimestamp    int64 // Unix milliseconds
	InTransaction    bool  // the producer has an open transaction in the partition

	TransactionStart route.Offset // the first offset of that transaction
}
