package handoff

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kbin"
)

// entryBytes covers the map entry of a member or a transaction, and its copies while a report is built.
const entryBytes = 640

// Bytes returns an upper bound of the memory that the members use. Lengths count twice, because allocations are rounded up.
func (g Groups) Bytes() (total int) {
	const topicBytes = 128
	for group, m := range g {
		total += entryBytes + 2*(len(group)+len(m.id)+len(m.assignor))
		for _, topic := range m.assigned {
			total += topicBytes + 4*cap(topic.Partitions)
		}
	}
	return total
}

// Bytes returns an upper bound of the memory that the transactions use.
func (all Transactions) Bytes() (total int) {
	for id := range all {
		total += entryBytes + 2*len(id)
	}
	return total
}

// subscription is what a handoff needs from the metadata of a consumer in a JoinGroup request.
type subscription struct {
	ownsPartitions bool
	generation     int32 // 0 or less if it is unknown
}

// readSubscription reads the format of kmsg.ConsumerMemberMetadata, for which kmsg would allocate up to eight times its
// size. A member with another format is treated as eager.
func readSubscription(assignor string, metadata []byte) (result subscription) {
	reader := kbin.Reader{Src: metadata}
	version := reader.Int16()
	for topics := reader.ArrayLen(); topics > 0 && reader.Ok(); topics-- {
		reader.Span(int(reader.Int16()))
	}
	userData := reader.NullableBytes()
	if version < 1 {
		return result
	}

	owned := reader.ArrayLen()
	for topics := owned; topics > 0 && reader.Ok(); topics-- {
		reader.Span(int(reader.Int16()))
		reader.Span(4 * max(0, int(reader.ArrayLen())))
	}
	result.ownsPartitions = owned > 0 && reader.Ok()
	if version >= 2 {
		result.generation = reader.Int32()
	} else if assignor == "cooperative-sticky" && len(userData) == 4 { // its place before KIP-792, which sarama uses by default
		result.generation = int32(binary.BigEndian.Uint32(userData))
	}
	return result
}
