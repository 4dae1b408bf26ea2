package batch

import (
	"encoding/binary"
	"hash/crc32"
)

// Producer holds the header fields that a broker uses for idempotence (KIP-98): the producer ID, the producer epoch and
// the sequence of the batch's first record. All three are -1 for a non-idempotent batch.
type Producer struct {
	ID       int64
	Epoch    int16
	Sequence int32
}

// Patch prepares a fetched v2 batch for producing, in place. It sets the base offset to 0 and the leader epoch to -1,
// clears the LogAppendTime, transactional and delete horizon flags, and writes the producer fields. The base timestamp
// is kept even if it was a delete horizon, because the records' timestamps are relative to it.
//
// The CRC is adjusted for the header change and never recomputed from the payload, so the target broker still rejects a
// corrupted payload. A batch may be patched repeatedly. Patch panics on a legacy message set, which must go through a
// Rewriter.
func (b Batch) Patch(p Producer) {
	if b.legacy() {
		panic("BUG: cannot patch a legacy message set")
	}
	before := b.headerCRC()
	binary.BigEndian.PutUint64(b, 0)
	binary.BigEndian.PutUint32(b[epochAt:], ^uint32(0))
	attributes := b.int16(attrsAt) &^ (appendTimeBit | transactionalBit | deleteHorizonBit)
	binary.BigEndian.PutUint16(b[attrsAt:], uint16(attributes))
	b.putProducer(p)
	b.adjustCRC(before, len(b))
}

func (b Batch) headerCRC() uint32 { return crc32.Checksum(b[attrsAt:HeaderSize], castagnoli) }

// adjustCRC corrects the CRC of a batch of size bytes whose headerCRC has changed. The old and the new header have the
// same length, so the XOR of their CRCs depends only on the header bits that changed.
func (b Batch) adjustCRC(before uint32, size int) {
	if delta := before ^ b.headerCRC(); delta != 0 {
		binary.BigEndian.PutUint32(b[crcAt:], b.CRC()^shiftCRC(delta, size-HeaderSize))
	}
}

// DeclaredLen returns the size in bytes that the header states. Like SetProducerID, SetLeaderEpoch and the accessors of
// header fields, it needs only the first HeaderSize bytes, so it works on a batch that is streamed.
func (b Batch) DeclaredLen() int { return prefixSize + int(b.int32(lengthAt)) }

// SetProducerID changes the producer ID of a v2 batch, and adjusts the CRC.
func (b Batch) SetProducerID(id int64) {
	before := b.headerCRC()
	binary.BigEndian.PutUint64(b[producerAt:], uint64(id))
	b.adjustCRC(before, b.DeclaredLen())
}

// SetLeaderEpoch changes the leader epoch, which the CRC does not cover. It does nothing for a legacy message set.
func (b Batch) SetLeaderEpoch(epoch int32) {
	if !b.legacy() {
		binary.BigEndian.PutUint32(b[epochAt:], uint32(epoch))
	}
}

// putProducer writes the producer fields without updating the CRC.
func (b Batch) putProducer(p Producer) {
	binary.BigEndian.PutUint64(b[producerAt:], uint64(p.ID))
	binary.BigEndian.PutUint16(b[prodEpochAt:], uint16(p.Epoch))
	binary.BigEndian.PutUint32(b[sequenceAt:], uint32(p.Sequence))
}
