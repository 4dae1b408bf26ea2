package batch

import (
	"encoding/binary"
	"errors"
	"io"
	"math"

	"github.com/causeway-mirror/causeway/internal/route"
)

// HeaderSize is the size in bytes of a v2 batch header. The records follow it.
const HeaderSize = 61

// Byte offsets of the header fields. The base offset, the length and the magic byte are at the same offsets in all
// three message formats.
const (
	lengthAt    = 8
	prefixSize  = 12 // size of the base offset and length fields, which the batch length does not count
	epochAt     = 12
	magicAt     = 16
	minPrefix   = 17 // bytes needed to read the length and the magic byte
	crcAt       = 17
	attrsAt     = 21
	lastDeltaAt = 23
	baseTimeAt  = 27
	maxTimeAt   = 35
	producerAt  = 43
	prodEpochAt = 51
	sequenceAt  = 53
	countAt     = 57
)

// Attribute bits of a v2 batch. The legacy formats use the same bits for the codec and the timestamp type.
const (
	codecBits        = 0x07
	appendTimeBit    = 0x08
	transactionalBit = 0x10
	controlBit       = 0x20
	deleteHorizonBit = 0x40
)

// ErrTruncated means that the last batch is incomplete. This is normal at the end of a Fetch response, which the broker
// cuts at the size limit. The next fetch returns the batch again.
var ErrTruncated = errors.New("batch is truncated")

// Batch is a view of one complete v2 record batch, or of one entry of a legacy message set if Magic is below 2. The
// slice must come from Next or have passed Check; the accessors panic on a shorter slice.
type Batch []byte

// Next splits the first batch off records. Both results alias records. The error is io.EOF if records is empty,
// ErrTruncated if the first batch is incomplete, or a *CorruptError if its length or magic byte is invalid. Use
// [Batch.Check] to validate the other fields.
func Next(records []byte) (b Batch, rest []byte, err error) {
	if len(records) == 0 {
		return nil, nil, io.EOF
	}
	if len(records) < minPrefix {
		return nil, records, ErrTruncated
	}
	total, err := lengthOf(records)
	if err != nil {
		return nil, records, err
	}
	if total > int64(len(records)) {
		return nil, records, ErrTruncated
	}
	return Batch(records[:total:total]), records[total:], nil
}

// lengthOf returns the total size of the first batch. records must have at least minPrefix bytes.
func lengthOf(records []byte) (int64, error) {
	size := int32(binary.BigEndian.Uint32(records[lengthAt:]))
	smallest := int32(HeaderSize)
	switch magic := int8(records[magicAt]); magic {
	case 0, 1:
		smallest = int32(legacySize(magic))
	case 2:
	default:
		return 0, corrupt(records, "magic", magic, "unknown message format")
	}
	if size < smallest-prefixSize {
		return 0, corrupt(records, "length", size, "the batch is shorter than a batch header")
	}
	return prefixSize + int64(size), nil
}

func (b Batch) int64(at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }
func (b Batch) int32(at int) int32 { return int32(binary.BigEndian.Uint32(b[at:])) }
func (b Batch) int16(at int) int16 { return int16(binary.BigEndian.Uint16(b[at:])) }

// legacy reports whether the batch uses message format 0 or 1.
func (b Batch) legacy() bool { return b[magicAt] < 2 }

// attributes returns the attribute bits. The legacy formats store them in one byte.
func (b Batch) attributes() int16 {
	if b.legacy() {
		return int16(b[legacyAttrsAt])
	}
	return b.int16(attrsAt)
}

// Len returns the size of the batch in bytes, including the header.
func (b Batch) Len() int { return len(b) }

// Magic returns the message format version: 2, or 0 or 1 for legacy message sets.
func (b Batch) Magic() int8 { return int8(b[magicAt]) }

// BaseOffset returns the original first offset of the batch. Compaction may have removed that record. For a compressed
// legacy message set it returns the last offset, because the header contains no other.
func (b Batch) BaseOffset() route.Offset { return route.Offset(b.int64(0)) }

// LastOffset returns the original last offset of the batch. Compaction may have removed that record.
func (b Batch) LastOffset() route.Offset { return b.BaseOffset() + route.Offset(b.LastOffsetDelta()) }

// NextOffset returns the offset after the batch, which is the next offset to fetch.
func (b Batch) NextOffset() route.Offset { return b.LastOffset() + 1 }

// LeaderEpoch returns the epoch of the leader that appended the batch (KIP-101), or -1 if it is unknown.
func (b Batch) LeaderEpoch() int32 {
	if b.legacy() {
		return -1
	}
	return b.int32(epochAt)
}

// CRC returns the stored checksum. It is a CRC-32C from byte 21 onward, or a CRC-32 (IEEE) from the magic byte onward
// in the legacy formats.
func (b Batch) CRC() uint32 {
	if b.legacy() {
		return binary.BigEndian.Uint32(b[legacyCRCAt:])
	}
	return binary.BigEndian.Uint32(b[crcAt:])
}

// Codec returns the compression codec.
func (b Batch) Codec() Codec { return Codec(b.attributes() & codecBits) }

// LastOffsetDelta returns the last offset minus the base offset. It is 0 in the legacy formats.
func (b Batch) LastOffsetDelta() int32 {
	if b.legacy() {
		return 0
	}
	return b.int32(lastDeltaAt)
}

// BaseTimestamp returns the base for the records' timestamp deltas, in Unix milliseconds, or -1 in format 0. If
// HasDeleteHorizon is true, it is the delete horizon and not a record's timestamp.
func (b Batch) BaseTimestamp() int64 {
	if b.legacy() {
		return b.legacyTimestamp()
	}
	return b.int64(baseTimeAt)
}

// MaxTimestamp returns the highest record timestamp in Unix milliseconds, or -1 if there is none. If AppendTime is
// true, it is the log append time of all records.
func (b Batch) MaxTimestamp() int64 {
	if b.legacy() {
		return b.legacyTimestamp()
	}
	return b.int64(maxTimeAt)
}

// ProducerID returns the ID of the idempotent producer (KIP-98), or -1 if there is none.
func (b Batch) ProducerID() int64 {
	if b.legacy() {
		return -1
	}
	return b.int64(producerAt)
}

// ProducerEpoch returns the producer epoch, or -1 if there is none.
func (b Batch) ProducerEpoch() int16 {
	if b.legacy() {
		return -1
	}
	return b.int16(prodEpochAt)
}

// BaseSequence returns the sequence number of the first record, or -1 if there is none.
func (b Batch) BaseSequence() int32 {
	if b.legacy() {
		return -1
	}
	return b.int32(sequenceAt)
}

// Records returns the number of records, which is 0 if compaction has removed them all. For a legacy entry it returns
// 1, although a compressed entry may contain more.
func (b Batch) Records() int32 {
	if b.legacy() {
		return 1
	}
	return b.int32(countAt)
}

// AppendTime reports whether the timestamp type is LogAppendTime. MaxTimestamp then applies to all records.
func (b Batch) AppendTime() bool { return b.attributes()&appendTimeBit != 0 && b.Magic() > 0 }

// Transactional reports whether the batch belongs to a transaction.
func (b Batch) Transactional() bool { return b.flag(transactionalBit) }

// Control reports whether the batch is a control batch, such as a transaction marker.
func (b Batch) Control() bool { return b.flag(controlBit) }

// HasDeleteHorizon reports whether compaction has replaced the base timestamp with the time at which tombstones may be
// deleted (KIP-534).
func (b Batch) HasDeleteHorizon() bool { return b.flag(deleteHorizonBit) }

// flag reads an attribute bit that exists only in format 2.
func (b Batch) flag(bit int16) bool { return !b.legacy() && b.int16(attrsAt)&bit != 0 }

// Dense reports whether the batch is a v2 batch with a record at every offset in its range. Only dense batches can be
// forwarded raw, because a broker requires consecutive offsets in a produced batch.
func (b Batch) Dense() bool {
	return !b.legacy() && b.Records() > 0 && int64(b.Records()) == int64(b.LastOffsetDelta())+1
}

// HidesOffsets reports whether the batch is a compressed legacy message, whose header has only its last offset.
func (b Batch) HidesOffsets() bool { return b.legacy() && b.Codec() != None }

// LacksOffsetsFrom reports whether the header shows that an offset between from and the end of the batch has no record.
// It decodes nothing, so the result is false if HidesOffsets is true.
func (b Batch) LacksOffsetsFrom(from route.Offset) bool {
	if b.legacy() {
		return !b.HidesOffsets() && b.BaseOffset() > from
	}
	return b.BaseOffset() > from || !b.Dense()
}

// Abort reports whether the batch is a transaction abort marker.
func (b Batch) Abort() bool {
	if !b.Control() {
		return false
	}
	var r Reader
	if r.Reset(b) != nil {
		return false
	}
	marker, err := r.Next()
	// The key of a control record is a two-byte version followed by a two-byte type. Type 0 is an abort.
	return err == nil && len(marker.Key) >= 4 && binary.BigEndian.Uint16(marker.Key[2:]) == 0
}

// Check validates the header and returns a *CorruptError for the first invalid field. Control batches and the empty
// batches that compaction leaves are valid. Check does not verify the records or the CRC.
func (b Batch) Check() error {
	if len(b) < minPrefix {
		return corrupt(b, "length", len(b), "the batch is shorter than a batch header")
	}
	total, err := lengthOf(b)
	if err != nil {
		return err
	}
	if total != int64(len(b)) {
		return corrupt(b, "length", total-prefixSize, "the length field does not match the size of the batch")
	}
	if offset := b.BaseOffset(); offset < 0 {
		return corrupt(b, "baseOffset", offset, "negative")
	}
	if b.legacy() {
		return b.checkLegacy()
	}
	if codec := b.Codec(); codec > Zstd {
		return corrupt(b, "codec", int8(codec), "unknown codec")
	}
	if err := b.checkCounts(); err != nil {
		return err
	}

	// The producer ID is not checked, because broker-side mirroring maps IDs to values below -1 (KIP-1279). Timestamps
	// are not checked, because clients may send any value.
	switch {
	case b.LeaderEpoch() < -1:
		return corrupt(b, "leaderEpoch", b.LeaderEpoch(), "below -1")
	case b.ProducerEpoch() < -1:
		return corrupt(b, "producerEpoch", b.ProducerEpoch(), "below -1")
	case b.BaseSequence() < -1:
		return corrupt(b, "baseSequence", b.BaseSequence(), "below -1")
	}
	return nil
}

// checkCounts checks the record count and the last offset delta of a v2 batch against each other and the payload size.
func (b Batch) checkCounts() error {
	count := b.Records()
	last := b.LastOffsetDelta()
	payload := len(b) - HeaderSize
	switch {
	case last < 0:
		return corrupt(b, "lastOffsetDelta", last, "negative")
	case int64(b.BaseOffset()) > math.MaxInt64-1-int64(last):
		return corrupt(b, "baseOffset", b.BaseOffset(), "the base offset plus the last offset delta would overflow")
	case count < 0:
		return corrupt(b, "recordsCount", count, "negative")
	case int64(count) > int64(last)+1:
		return corrupt(b, "recordsCount", count, "the batch has more records than offsets")
	case count > 0 && payload == 0:
		return corrupt(b, "recordsCount", count, "the record count is positive, but the payload is empty")
	case b.Codec() == None && int64(count)*minRecordSize > int64(payload):
		return corrupt(b, "recordsCount", count, "too many records for the payload size")
	case b.Codec() == None && count == 0 && payload > 0:
		return corrupt(b, "recordsCount", count, "the record count is 0, but the payload is not empty")
	}
	return nil
}
