package gateway

import (
	"encoding/binary"
	"math"
	"reflect"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// mapping makes the active cluster look like the previous cluster after a leader election. It changes nothing before
// the first switch. Only its field continued is mutable.
//
//   - Topic IDs stay the same, because franz-go never adopts a new ID.
//   - Leader epochs rise, because Java and sarama ignore metadata with a lower epoch, and librdkafka stops committing.
//   - Producer IDs are in a new range (see clientswitch.MapProducerID).
type mapping struct {
	clientswitch.Switch

	switched           bool
	toBroker, toClient topicIDs
	topicNames         map[route.TopicID]string // by the ID on the active cluster
	producerMask       int64
	earlierRanges      map[int64]bool // the high bits of the producer IDs that clients got in earlier generations
	lastSequences      map[producerPartition]int32
	continued          continuedProducers
}

type topicIDs map[route.TopicID]route.TopicID

func (ids topicIDs) replace(id *[16]byte) {
	if other, found := ids[*id]; found {
		*id = other
	}
}

func newMapping(d *clientswitch.Directive) *mapping {
	if d.Switch == nil {
		return &mapping{}
	}
	ids := &mapping{
		Switch:        *d.Switch,
		switched:      true,
		toBroker:      topicIDs{},
		toClient:      topicIDs{},
		topicNames:    map[route.TopicID]string{},
		earlierRanges: map[int64]bool{},
		producerMask:  clientswitch.MapProducerID(0, d.Generation),
		lastSequences: map[producerPartition]int32{},
	}
	for earlier := range d.Generation {
		ids.earlierRanges[clientswitch.MapProducerID(0, earlier)>>clientswitch.ProducerRangeBits] = true
	}
	for name, t := range ids.Topics {
		ids.topicNames[t.ID] = name
		if t.PublicID.Differs(t.ID) {
			ids.toBroker[t.PublicID] = t.ID
			ids.toClient[t.ID] = t.PublicID
		}
		for _, s := range t.Sequences {
			// A client can write with an ID that the new cluster will issue. The gateway would then discard the first batches
			// of the producer that gets this ID.
			if ids.producerID(s.ID)>>clientswitch.ProducerRangeBits == 0 {
				continue
			}
			ids.lastSequences[producerPartition{s.Producer, partitionRef{topicRef{name: name}, s.Partition}}] = s.Last
			ids.lastSequences[producerPartition{s.Producer, partitionRef{topicRef{id: t.ID}, s.Partition}}] = s.Last
		}
	}
	return ids
}

// producerID converts a producer ID in either direction.
func (m *mapping) producerID(id int64) int64 {
	if id < 0 {
		return id
	}
	return id ^ m.producerMask
}

// issuedEarlier reports whether a client got its producer ID before the switch. It recognizes only IDs from brokers that
// count them from 0, as Apache Kafka does.
func (m *mapping) issuedEarlier(id int64) bool {
	return m.earlierRanges[id>>clientswitch.ProducerRangeBits]
}

// outdated reports whether a client's leader epoch is from before the switch.
func (m *mapping) outdated(epoch int32) bool { return epoch >= 0 && epoch < m.EpochShift }

// brokerEpoch converts a client's leader epoch. An outdated epoch becomes -1, which means unknown. Committed offsets
// therefore have only the cluster's own epochs, and a client can later connect directly.
func (m *mapping) brokerEpoch(epoch int32) int32 { return max(max(epoch, -1)-m.EpochShift, -1) }

func (m *mapping) clientEpoch(epoch int32) int32 {
	if epoch < 0 {
		return epoch
	}
	return epoch + m.EpochShift
}

// topicName returns the name of a topic in a client's request, or "" for the ID of a topic that has not moved.
func (m *mapping) topicName(topic topicRef) string {
	if topic.name != "" {
		return topic.name
	}
	m.toBroker.replace((*[16]byte)(&topic.id))
	return m.topicNames[topic.id]
}

// cutoverOffset returns the offset from which the logs of the two clusters can differ.
func (m *mapping) cutoverOffset(topic string, partition int32) (offset int64, known bool) {
	offsets := m.Topics[topic].Offsets
	if partition < 0 || int(partition) >= len(offsets) {
		return 0, false
	}
	return int64(offsets[partition]), offsets[partition] >= 0
}

// conversionBytes returns the memory that mapping.request allocates for a request with a frame of a size.
func conversionBytes(req kmsg.Request, size int) int {
	const minPartitionBytes = 8
	if req.Key() == kmsg.OffsetForLeaderEpoch.Int16() { // see endOutdatedEpochs
		return size / minPartitionBytes * mapEntryBytes
	}
	return 0
}

// request converts a decoded request for the broker. It returns the function that converts the decoded response.
func (m *mapping) request(req kmsg.Request) (response func(kmsg.Response)) {
	if !m.switched {
		return func(kmsg.Response) {}
	}
	response = m.response
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		m.fetchRequest(req)
		return nil // the response is streamed
	case *kmsg.OffsetForLeaderEpochRequest:
		response = m.endOutdatedEpochs(req)
	case *kmsg.InitProducerIDRequest:
		// A producer recovers with its current ID (KIP-360). A coordinator that knows the transactional ID from an earlier
		// generation would respond with the fatal error PRODUCER_FENCED.
		if m.issuedEarlier(req.ProducerID) {
			req.ProducerID = -1
			req.ProducerEpoch = -1
		}
	}
	m.convert(reflect.ValueOf(req), m.toBroker, m.brokerEpoch)
	return response
}

func (m *mapping) response(resp kmsg.Response) {
	m.convert(reflect.ValueOf(resp), m.toClient, m.clientEpoch)
	// The group does not exist on the new cluster, or has only committed offsets. GROUP_ID_NOT_FOUND is fatal for a member,
	// whereas UNKNOWN_MEMBER_ID makes it join again.
	rejoin := func(code *int16) {
		if *code == kerr.GroupIDNotFound.Code {
			*code = kerr.UnknownMemberID.Code
		}
	}
	switch resp := resp.(type) {
	case *kmsg.ConsumerGroupHeartbeatResponse:
		rejoin(&resp.ErrorCode)
	case *kmsg.StreamsGroupHeartbeatResponse:
		rejoin(&resp.ErrorCode)
	case *kmsg.ShareGroupHeartbeatResponse:
		rejoin(&resp.ErrorCode)
	case *kmsg.TxnOffsetCommitResponse:
		// Java does not expect INVALID_PRODUCER_ID_MAPPING in this response, and Kafka Streams shuts down. UNKNOWN_MEMBER_ID
		// makes the producer abort, and its EndTxn request then gets the real error.
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				code := &t.Partitions[i].ErrorCode
				rejoin(code)
				if *code == kerr.InvalidProducerIDMapping.Code {
					*code = kerr.UnknownMemberID.Code
				}
			}
		}
	case *kmsg.OffsetCommitResponse:
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				rejoin(&t.Partitions[i].ErrorCode)
			}
		}
	}
}

// convert changes the topic IDs, leader epochs and producer IDs of a message, at any depth. It finds them by the names
// that kmsg gives them, so it also covers the fields of future versions. Produce and Fetch are too frequent for
// reflection.
func (m *mapping) convert(v reflect.Value, ids topicIDs, epoch func(int32) int32) {
	switch v.Kind() {
	case reflect.Pointer:
		m.convert(v.Elem(), ids, epoch)
	case reflect.Slice:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() == reflect.Struct; i++ {
			m.convert(v.Index(i), ids, epoch)
		}
	case reflect.Struct:
		for i := range v.NumField() { // Value.Fields would allocate for each structure
			switch value := v.Field(i); v.Type().Field(i).Name {
			case "TopicID":
				ids.replace((*[16]byte)(value.Bytes()))
			case "LeaderEpoch", "CurrentLeaderEpoch":
				value.SetInt(int64(epoch(int32(value.Int()))))
			case "ProducerID":
				value.SetInt(m.producerID(value.Int()))
			default:
				m.convert(value, ids, epoch)
			}
		}
	default:
	}
}

// endOutdatedEpochs makes each outdated leader epoch end at the cutover offset (KIP-320). A consumer then keeps its
// position, or goes back to the cutover offset if it has read records that were not mirrored. The broker's own response
// would describe another log, so the consumer would detect a truncation that has not happened.
func (m *mapping) endOutdatedEpochs(req *kmsg.OffsetForLeaderEpochRequest) func(kmsg.Response) {
	asked := map[route.Partition]int32{}
	for _, t := range req.Topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; m.outdated(p.LeaderEpoch) {
				// The broker checks the ACLs, and returns its log end offset for a partition without a cutover offset.
				asked[route.Partition{Topic: t.Topic, Partition: p.Partition}] = p.LeaderEpoch
				p.LeaderEpoch = p.CurrentLeaderEpoch
			}
		}
	}
	return func(resp kmsg.Response) {
		m.response(resp)
		for _, t := range resp.(*kmsg.OffsetForLeaderEpochResponse).Topics { //nolint:errcheck,forcetypeassert // it is the response to req
			for i := range t.Partitions {
				p := &t.Partitions[i]
				epoch, outdated := asked[route.Partition{Topic: t.Topic, Partition: p.Partition}]
				if !outdated || p.ErrorCode != 0 {
					continue
				}
				p.LeaderEpoch = epoch
				if cutover, known := m.cutoverOffset(t.Topic, p.Partition); known {
					p.EndOffset = cutover
				}
			}
		}
	}
}

func (m *mapping) fetchRequest(req *kmsg.FetchRequest) {
	for i := range req.ForgottenTopics {
		m.toBroker.replace(&req.ForgottenTopics[i].TopicID)
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		m.toBroker.replace(&t.TopicID)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			// A consumer must validate its position before it reads from the new cluster. No epoch is lower than a broker's
			// epoch 0, so the request gets one that is too high, and fetchResponse changes the error.
			p.LastFetchedEpoch = m.brokerEpoch(p.LastFetchedEpoch)
			if m.outdated(p.CurrentLeaderEpoch) {
				p.CurrentLeaderEpoch = math.MaxInt32
			} else {
				p.CurrentLeaderEpoch = m.brokerEpoch(p.CurrentLeaderEpoch)
			}
		}
	}
}

// fetchResponse converts a streamed Fetch response. Its position is after the correlation ID.
func (m *mapping) fetchResponse(stream *fields, version int16) {
	m.visitFetchResponse(stream, version, nil)
}

// visitFetchResponse is like fetchResponse. Unless visit is nil, it calls visit for each partition, with the broker's topic ID.
func (m *mapping) visitFetchResponse(stream *fields, version int16, visit func(topic topicRef, code int16)) {
	skipFrom := func(firstVersion int16, n int) {
		if version >= firstVersion {
			stream.Skip(n)
		}
	}
	stream.flexible = version >= 12
	stream.tags(nil)
	skipFrom(1, 4) // the throttle time
	skipFrom(7, 6) // the error code and the session ID
	for range stream.array {
		topic := stream.topic(version, m.toClient)
		m.toBroker.replace((*[16]byte)(&topic.id))
		for range stream.array {
			stream.Skip(4) // the partition
			code := m.fetchError(stream.fixed(2))
			if visit != nil && stream.Err() == nil {
				visit(topic, code)
			}
			stream.Skip(8)   // the high watermark
			if version < 4 { // the records have no leader epochs
				stream.Skip(stream.length())
				continue
			}
			stream.Skip(8) // the last stable offset
			skipFrom(5, 8) // the log start offset
			for range stream.array {
				stream.Skip(16) // an aborted transaction
				stream.tags(nil)
			}
			skipFrom(11, 4) // the preferred read replica
			m.fetchedBatches(stream, stream.length())
			stream.tags(func(tag int, value []byte) {
				// Tag 0 starts with the diverging epoch. Tag 1 has the ID of the current leader, and then its epoch.
				if tag <= 1 && len(value) >= 8 {
					epoch := value[4*tag:]
					binary.BigEndian.PutUint32(epoch, uint32(m.clientEpoch(int32(binary.BigEndian.Uint32(epoch)))))
				}
			})
		}
		stream.tags(nil)
	}
}

// fetchError converts the error code of a partition in place (see fetchRequest), and returns the broker's code.
func (m *mapping) fetchError(field []byte) int16 {
	code := int16(binary.BigEndian.Uint16(field))
	if m.switched && code == kerr.UnknownLeaderEpoch.Code {
		binary.BigEndian.PutUint16(field, uint16(kerr.FencedLeaderEpoch.Code))
	}
	return code
}

// fetchedBatches converts the leader epochs in size bytes of record batches. The last batch may be incomplete.
func (m *mapping) fetchedBatches(f *fields, size int) {
	for size >= batch.HeaderSize {
		header := batch.Batch(f.Peek(batch.HeaderSize))
		if len(header) < batch.HeaderSize || header.DeclaredLen() <= 0 {
			break
		}
		header.SetLeaderEpoch(m.clientEpoch(header.LeaderEpoch()))
		n := min(size, header.DeclaredLen())
		f.Skip(n)
		size -= n
	}
	f.Skip(size)
}
