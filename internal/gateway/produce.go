package gateway

import (
	"context"
	"encoding/binary"
	"hash/maphash"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

type partitionRef struct {
	topic     topicRef
	partition int32
}

// producerPartition is the scope of a sequence number. It has the producer ID that the client knows.
type producerPartition struct {
	producer clientswitch.Producer
	partitionRef
}

const (
	// diverted is added to the partition of a batch that the broker must not store. A batch cannot be removed, because
	// the size of the request has already been sent. The broker checks the ACLs and rejects the unknown partition, and
	// the gateway replaces that error.
	diverted = 1 << 30
	// maxPipelined is the number of batches that an idempotent producer can send after an unacknowledged batch.
	maxPipelined = 4
	// maxRetriedRecords is more than the number of records in a producer's unacknowledged batches for one partition.
	maxRetriedRecords = 1 << 24
)

// firstBatches checks the sequence numbers of a connection's producers until the new cluster can do so. A broker
// accepts any sequence number from a producer that it does not know. It would store a retried batch that the mirror has
// already copied. It would also store a batch whose predecessor has failed with a retriable error, and then reject the
// predecessor.
//
// A request with such a batch is not pipelined, so the goroutines of the connection never use the state at the same time.
type firstBatches map[producerPartition]firstBatch

type firstBatch struct {
	stored bool // the broker knows the producer
	// After a retriable error, the next batches fail with the same code until the client has retried the failed sequence
	// number. Their number is limited, because that retry can use another connection.
	failed     int32
	code       int16
	rejections int

	duplicates int // the batches that the gateway has acknowledged without storing them
}

// bytes returns an upper bound of the memory of the entries.
func (all firstBatches) bytes() (total int) {
	for key := range all {
		total += mapEntryBytes + len(key.topic.name)
	}
	return total
}

// reserveFirstBatches reserves the memory for the entries that a Produce request has added. When memory is scarce, it
// removes the entries of stored batches, so the next batches are checked again. The other entries preserve the order.
func (s *session) reserveFirstBatches(ctx context.Context) error {
	if s.memory.tryGrowState(sequenceState, s.firstBatches.bytes()) {
		return nil
	}
	maps.DeleteFunc(s.firstBatches, func(_ producerPartition, b firstBatch) bool { return b.code == 0 && b.duplicates == 0 })
	s.firstBatches = maps.Collect(maps.All(s.firstBatches)) // a map does not shrink
	return s.memory.growState(ctx, sequenceState, s.firstBatches.bytes())
}

// continuedProducers holds each moved producerPartition for which the active cluster is known to have stored a batch. If
// an entry does not fit, the producer gets one unnecessary retriable error whenever its batch is checked.
type continuedProducers struct {
	maxBytes int

	mu     sync.Mutex // guards the fields below
	seed   maphash.Seed
	hashes map[uint64]struct{}
}

func (c *continuedProducers) add(key producerPartition) {
	const entryBytes = 40
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hashes == nil {
		c.seed = maphash.MakeSeed()
		c.hashes = map[uint64]struct{}{}
	}
	if len(c.hashes) < c.maxBytes/entryBytes {
		c.hashes[maphash.Comparable(c.seed, key)] = struct{}{}
	}
}

func (c *continuedProducers) contains(key producerPartition) (found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hashes != nil {
		_, found = c.hashes[maphash.Comparable(c.seed, key)]
	}
	return found
}

// checkedBatch is a batch whose result the gateway sets or needs to know.
type checkedBatch struct {
	producer clientswitch.Producer
	sequence int32
	diverted bool
	code     int16 // the result of a diverted batch
}

// precedes reports whether a sequence number equals another one or is shortly before it.
func precedes(a, b int32) bool { return (b-a)&math.MaxInt32 < maxRetriedRecords }

// moved reports whether a producer may have written to a partition before a recent switch. A failover has no sequence
// numbers.
func (m *mapping) moved(key producerPartition) bool {
	_, known := m.lastSequences[key]
	return (known || len(m.lastSequences) == 0 && m.issuedEarlier(key.producer.ID)) && time.Since(m.At) < clientswitch.RetryWindow
}

// check decides on a batch with a producer ID, after a switch. It returns false if the batch needs no attention.
func (all firstBatches) check(ids *mapping, at partitionRef, header batch.Batch) (checkedBatch, bool) {
	checked := checkedBatch{
		producer: clientswitch.Producer{ID: header.ProducerID(), Epoch: header.ProducerEpoch()},
		sequence: header.BaseSequence(),
	}
	if header.Transactional() { // before KIP-890, a broker would store the batch, and no coordinator would end the transaction
		checked.diverted = true
		checked.code = kerr.InvalidProducerIDMapping.Code
		return checked, ids.issuedEarlier(checked.producer.ID)
	}
	key := producerPartition{checked.producer, at}
	state := all[key]
	if state.stored {
		return checked, false
	}
	last, known := ids.lastSequences[key]
	retried := state.code != 0 && precedes(checked.sequence, state.failed)
	if !known {
		last = -1
	}
	switch moved := ids.moved(key); {
	case moved && known && precedes(checked.sequence, last):
		checked.diverted = true
		// A broker also recognizes only the last five batches. More duplicates mean that another client has written a high
		// sequence number with this producer ID.
		extended := !precedes(checked.sequence+header.LastOffsetDelta(), last) // the client has added records to the batch
		if extended || state.duplicates > maxPipelined {
			checked.code = kerr.OutOfOrderSequenceNumber.Code
		}
	case retried:
	case state.rejections > 0:
		state.rejections--
		all[key] = state
		checked.diverted = true
		checked.code = state.code
	case moved && !ids.continued.contains(key) && checked.sequence != (last+1)&math.MaxInt32:
		// The missing batches have either passed another gateway, or were lost with a connection: franz-go sends its queued
		// requests over the next connection. After a retriable error, a producer starts with its oldest unacknowledged batch.
		checked.diverted = true
		checked.code = kerr.NotEnoughReplicas.Code
		all.record(ids, at, checked, checked.code)
	}
	return checked, true
}

// record stores the result of a batch that is not a duplicate.
func (all firstBatches) record(m *mapping, at partitionRef, b checkedBatch, code int16) {
	key := producerPartition{b.producer, at}
	state := firstBatch{stored: code == 0}
	if m.moved(key) && state.stored {
		m.continued.add(key)
	}
	if kerr.IsRetriable(kerr.ErrorForCode(code)) {
		state.failed = b.sequence
		state.code = code
		state.rejections = maxPipelined
	}
	all[key] = state
}

// countDuplicate records that the gateway has acknowledged a batch without storing it.
func (all firstBatches) countDuplicate(key producerPartition) {
	state := all[key]
	state.duplicates++
	all[key] = state
}

// produceRequest is what the gateway knows about a streamed Produce request.
type produceRequest struct {
	acks        int16
	transaction clientswitch.Transaction // with the producer ID that the broker sees
	checked     map[partitionRef]checkedBatch
	checks      int // exceeds the length of checked if the request repeats a partition

	// unrecorded is true if the request has a topic or a producer ID that is new to the observer, which sets these fields.
	unrecorded     bool
	producerID     int64
	unacknowledged []topicRef
}

// readProduce reads a Produce request from the end of its client ID to the start of its topics.
func readProduce(f *fields, version int16) *produceRequest {
	req := &produceRequest{}
	f.flexible = version >= 9
	f.tags(nil)
	if version >= 3 {
		req.transaction.TransactionalID = f.string()
	}
	req.acks = f.int16()
	f.Skip(4) // the timeout
	return req
}

// convertProduce converts the topics of a Produce request. It calls reserve for each batch that is checked.
func (s *session) convertProduce(stream *fields, version int16, req *produceRequest, reserve func(int) error) {
	for range stream.array {
		topic := stream.topic(version, s.mapping.toBroker)
		producerID := int64(-1)
		hasPartition := false
		for range stream.array {
			hasPartition = true
			// The partition and the header of its only batch are changed together. The size of the batch is between them.
			start := stream.Peek(4 + binary.MaxVarintLen32 + batch.HeaderSize)
			sizeBytes := 4
			checks := req.checks
			if len(start) >= 4+1+batch.HeaderSize {
				size := uint64(binary.BigEndian.Uint32(start[4:]))
				if stream.flexible {
					size, sizeBytes = binary.Uvarint(start[4:])
				}
				if header := start[4+max(0, sizeBytes):]; int32(size) > batch.HeaderSize && len(header) >= batch.HeaderSize {
					producerID = s.convertBatch(req, topic, start[:4], header)
				}
			}
			if req.checks > checks { // one entry in req.checked, and one in firstBatches
				stream.Fail(reserve(2*mapEntryBytes + len(topic.name)))
			}
			stream.Skip(4)
			stream.Skip(stream.length())
			stream.tags(nil)
		}
		stream.tags(nil)
		if hasPartition {
			s.usage.producing(req, topic, producerID)
		}
	}
}

// convertBatch converts the header of a produced batch, and may divert it. It returns the producer ID that the broker sees.
func (s *session) convertBatch(req *produceRequest, topic topicRef, partition []byte, header batch.Batch) int64 {
	id := s.mapping.producerID(header.ProducerID())
	req.transaction.Producer = clientswitch.Producer{ID: id, Epoch: header.ProducerEpoch()}
	if id < 0 || !s.mapping.switched {
		return id
	}
	at := partitionRef{topic, int32(binary.BigEndian.Uint32(partition))}
	defer header.SetProducerID(id) // the check needs the ID that the client knows
	if req.acks == 0 {
		return id
	}
	if b, checked := s.firstBatches.check(s.mapping, at, header); checked {
		req.checks++
		if b.diverted {
			at.partition |= diverted
			binary.BigEndian.PutUint32(partition, uint32(at.partition))
		}
		if req.checked == nil {
			req.checked = map[partitionRef]checkedBatch{}
		}
		req.checked[at] = b
	}
	return id
}

// divertedMessageBytes is more than the length of any divertedMessage.
const divertedMessageBytes = 160

// divertedMessage explains an error that comes from the gateway. Produce responses have a message from version 8 on.
// Without it, a client prints the standard text of the code, which describes a problem that the brokers do not have.
func divertedMessage(code int16) *string {
	const prefix = "The Causeway gateway has moved this producer to another cluster. "
	switch code {
	case 0:
		return nil
	case kerr.InvalidProducerIDMapping.Code:
		return new(prefix + "The producer must initialize its transactions again.")
	case kerr.OutOfOrderSequenceNumber.Code:
		return new(prefix + "That cluster already has a part of this batch.")
	default:
		return new(prefix + "The producer must retry its unacknowledged batches in order.")
	}
}

// convertProduced converts the response to a Produce request.
func (s *session) convertProduced(req *produceRequest, resp *kmsg.ProduceResponse) {
	s.usage.produced(req, resp)
	for i := range resp.Topics {
		topic := &resp.Topics[i]
		for j := range topic.Partitions {
			partition := &topic.Partitions[j]
			partition.CurrentLeader.LeaderEpoch = s.mapping.clientEpoch(partition.CurrentLeader.LeaderEpoch)
			at := partitionRef{topicRef{topic.Topic, topic.TopicID}, partition.Partition}
			switch b, checked := req.checked[at]; {
			case b.diverted:
				partition.Partition &^= diverted
				if partition.ErrorCode == kerr.UnknownTopicOrPartition.Code {
					partition.ErrorCode = b.code
					partition.ErrorMessage = divertedMessage(b.code)
					partition.BaseOffset = -1 // the offset of a duplicate is not known
				}
				if partition.ErrorCode == 0 {
					s.follower.metrics.duplicates.Inc()
					s.firstBatches.countDuplicate(producerPartition{b.producer, partitionRef{at.topic, partition.Partition}})
				}
			case checked:
				s.firstBatches.record(s.mapping, at, b, partition.ErrorCode)
			}
		}
		s.mapping.toClient.replace(&topic.TopicID)
	}
}
