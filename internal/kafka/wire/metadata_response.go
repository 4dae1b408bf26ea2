package wire

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// metadataRequest is a Metadata request whose response is a metadataResponse.
type metadataRequest struct{ *kmsg.MetadataRequest }

// MaxVersion implements kmsg.Request. A later release of kmsg must not select a version that ReadFrom does not know.
func (metadataRequest) MaxVersion() int16 { return metadataTopLevelErrorCode }

// ResponseKind implements kmsg.Request.
func (r metadataRequest) ResponseKind() kmsg.Response {
	resp := &metadataResponse{MetadataResponse: kmsg.NewMetadataResponse()}
	resp.Version = r.Version
	return resp
}

// metadataResponse decodes the topics of a Metadata response directly into the types of this package. The leader reads the
// metadata of all partitions every few seconds, and a conversion from kmsg's types would be most of its idle work.
type metadataResponse struct {
	kmsg.MetadataResponse // without Topics

	topics []decodedTopic
}

type decodedTopic struct {
	TopicMetadata // without Err

	name      string
	errorCode int16
}

// The versions of the Metadata response that have added or removed a field.
const (
	metadataRack              = 1
	metadataControllerID      = 1
	metadataIsInternal        = 1
	metadataClusterID         = 2
	metadataThrottle          = 3
	metadataOfflineReplicas   = 5
	metadataLeaderEpoch       = 7
	metadataOperations        = 8
	metadataTopicID           = 10
	metadataNoClusterOps      = 11
	metadataTopLevelErrorCode = 13
)

// ReadFrom implements kmsg.Response.
func (m *metadataResponse) ReadFrom(src []byte) error {
	r := &fieldReader{Src: src, flexible: m.IsFlexible()}
	if m.Version >= metadataThrottle {
		m.ThrottleMillis = r.Int32()
	}
	for n := r.arrayLen(); n > 0 && r.Ok(); n-- {
		m.Brokers = append(m.Brokers, m.readBroker(r))
	}
	if m.Version >= metadataClusterID {
		m.ClusterID = r.nullableString()
	}
	if m.Version >= metadataControllerID {
		m.ControllerID = r.Int32()
	}

	n := r.arrayLen()
	m.topics = make([]decodedTopic, 0, r.capacity(n))
	for ; n > 0 && r.Ok(); n-- {
		if topic, named := m.readTopic(r); named {
			m.topics = append(m.topics, topic)
		}
	}

	if m.Version >= metadataOperations && m.Version < metadataNoClusterOps {
		m.AuthorizedOperations = r.Int32()
	}
	if m.Version >= metadataTopLevelErrorCode {
		m.ErrorCode = r.Int16()
	}
	r.skipTags()
	return r.Complete()
}

func (m *metadataResponse) readBroker(r *fieldReader) (broker kmsg.MetadataResponseBroker) {
	broker.NodeID = r.Int32()
	if host := r.nullableString(); host != nil {
		broker.Host = *host
	}
	broker.Port = r.Int32()
	if m.Version >= metadataRack {
		broker.Rack = r.nullableString()
	}
	r.skipTags()
	return broker
}

// readTopic returns false for a topic without a name, which only a request by topic ID can get.
func (m *metadataResponse) readTopic(r *fieldReader) (topic decodedTopic, named bool) {
	topic.errorCode = r.Int16()
	name := r.nullableString()
	if name != nil {
		topic.name = *name
	}
	if m.Version >= metadataTopicID {
		topic.ID = r.Uuid()
	}
	if m.Version >= metadataIsInternal {
		topic.Internal = r.Bool()
	}

	n := r.arrayLen()
	topic.Partitions = make([]PartitionMetadata, 0, r.capacity(n))
	for ; n > 0 && r.Ok(); n-- {
		topic.Partitions = append(topic.Partitions, m.readPartition(r))
	}
	sortPartitions(topic.Partitions)

	topic.Operations = UnknownOperations
	if m.Version >= metadataOperations {
		topic.Operations = Operations(r.Int32())
	}
	r.skipTags()
	return topic, name != nil
}

// sortPartitions sorts by partition number. Brokers list the partitions in the order of a hash map. The numbers normally
// have no holes, so each is the index of its partition.
func sortPartitions(all []PartitionMetadata) {
	for i := range all {
		for int(all[i].Partition) != i {
			to := int(all[i].Partition)
			if to < 0 || to >= len(all) || int(all[to].Partition) == to {
				slices.SortFunc(all, func(a, b PartitionMetadata) int { return cmp.Compare(a.Partition, b.Partition) })
				return
			}
			all[i], all[to] = all[to], all[i]
		}
	}
}

func (m *metadataResponse) readPartition(r *fieldReader) (p PartitionMetadata) {
	if code := r.Int16(); code != 0 {
		p.Err = kerr.ErrorForCode(code)
	}
	p.Partition = r.Int32()
	p.Leader = r.Int32()
	p.LeaderEpoch = -1
	if m.Version >= metadataLeaderEpoch {
		p.LeaderEpoch = r.Int32()
	}
	p.Replicas = r.brokerIDs()
	p.ISR = r.brokerIDs()
	if m.Version >= metadataOfflineReplicas {
		r.brokerIDs()
	}
	r.skipTags()
	return p
}

// fieldReader reads the fields whose encoding differs in flexible versions (KIP-482).
type fieldReader struct {
	kbin.Reader

	flexible bool
	lastIDs  []int32 // the latest result of brokerIDs that is not empty
	scratch  []int32
}

func (r *fieldReader) arrayLen() int32 {
	if r.flexible {
		return r.CompactArrayLen()
	}
	return r.ArrayLen()
}

// capacity limits the length of an array of topics or partitions, which is untrusted, by the remaining bytes.
func (r *fieldReader) capacity(length int32) int {
	const smallestElement = 8
	return max(0, min(int(length), len(r.Src)/smallestElement))
}

func (r *fieldReader) nullableString() *string {
	if r.flexible {
		return r.CompactNullableString()
	}
	return r.NullableString()
}

// brokerIDs reads a list of broker IDs. Consecutive equal lists share their memory, as the replicas and the ISR usually do.
func (r *fieldReader) brokerIDs() []int32 {
	r.scratch = r.scratch[:0]
	for n := r.arrayLen(); n > 0 && r.Ok(); n-- {
		r.scratch = append(r.scratch, r.Int32())
	}
	if len(r.scratch) == 0 {
		return nil
	}
	if !slices.Equal(r.scratch, r.lastIDs) {
		r.lastIDs = slices.Clip(slices.Clone(r.scratch))
	}
	return r.lastIDs
}

func (r *fieldReader) skipTags() {
	if !r.flexible {
		return
	}
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		r.Uvarint() // the tag
		r.Span(int(r.Uvarint()))
	}
}
