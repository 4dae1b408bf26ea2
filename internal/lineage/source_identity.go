package lineage

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
)

// SourceIdentity tells source topics apart that have the same name and the same cluster ID. Kafka's container image gives
// every cluster the same default ID.
//
// Neither field is enough alone. A topic gets another ID when it is recreated, and a cluster advertises other addresses
// on another listener. A source therefore counts as another one only if both fields differ.
type SourceIdentity struct {
	TopicID route.TopicID `json:"topic_id,omitzero"` // zero if unknown, as before Kafka 2.8
	Broker  string        `json:"broker,omitempty"`  // a checksum of the advertised address of one broker
}

func sourceIdentityOf(cluster *route.ClusterIdentity, topic string) SourceIdentity {
	found := SourceIdentity{TopicID: cluster.Topics[topic]}
	if len(cluster.Brokers) > 0 {
		found.Broker = checksum(cluster.Brokers[0])
	}
	return found
}

func checksum(address string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(address))) }

// SameSource reports whether two entries have the same source topic, or may have it.
func (h *Hop) SameSource(other *Hop) bool {
	differs := h.TopicID.Differs(other.TopicID) && h.Broker != other.Broker
	return h.From() == other.From() && !differs
}

// MayComeFrom reports whether the source topic of the entry is on a cluster, or may be on it. The identity should
// describe the topic of that name; otherwise only the cluster ID decides.
func (h *Hop) MayComeFrom(cluster *route.ClusterIdentity) bool {
	if h.Cluster != cluster.ID {
		return false
	}
	lacksTopic := h.TopicID.Differs(cluster.Topics[h.Topic]) || !h.TopicID.IsZero() && cluster.Missing[h.Topic]
	return !lacksTopic || h.sharesBroker(cluster)
}

// copiesTopic reports whether the source topic of the entry is the named topic of a cluster, or may be that topic.
func (h *Hop) copiesTopic(cluster *route.ClusterIdentity, topic string) bool {
	return h.Topic == topic && h.MayComeFrom(cluster)
}

// comesFrom reports whether a topic ID proves that the source topic of the entry is on a cluster.
func (h *Hop) comesFrom(cluster *route.ClusterIdentity) bool {
	return !h.TopicID.IsZero() && h.TopicID == cluster.Topics[h.Topic]
}

func (h *Hop) sharesBroker(cluster *route.ClusterIdentity) bool {
	return slices.ContainsFunc(cluster.Brokers, func(address string) bool { return checksum(address) == h.Broker })
}

// topicsFrom returns the names of the source topics that have a cluster ID in the entries, or in their upstream entries.
// These are the topics that Hop.MayComeFrom needs. A name may occur several times.
func topicsFrom(clusterID string, hops []Hop) (names []string) {
	for i := range hops {
		if hops[i].Cluster == clusterID {
			names = append(names, hops[i].Topic)
		}
		names = append(names, topicsFrom(clusterID, hops[i].Upstream)...)
	}
	return names
}

// DistinctSources returns the first entry of each source topic. More than one means a fan-in.
func DistinctSources(hops []Hop) (distinct []Hop) {
	for i := range hops {
		if !slices.ContainsFunc(distinct, func(known Hop) bool { return known.SameSource(&hops[i]) }) {
			distinct = append(distinct, hops[i])
		}
	}
	return distinct
}
