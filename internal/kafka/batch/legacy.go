package batch

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/causeway-mirror/causeway/internal/route"
)

// A legacy message set entry consists of the offset (8 bytes), length (4), CRC (4), magic byte (1), attributes (1),
// timestamp (8, format 1 only), key and value. The key and the value have an int32 length prefix, which is -1 for null.
// The value of a compressed entry is a nested message set.
const (
	legacyCRCAt   = 12
	legacyAttrsAt = 17
	legacyTimeAt  = 18
)

// legacyKeyAt returns the byte offset of the key's length prefix.
func legacyKeyAt(magic int8) int {
	if magic == 0 {
		return legacyTimeAt
	}
	return legacyTimeAt + 8
}

// legacySize returns the size of the smallest entry, which has a null key and a null value.
func legacySize(magic int8) int { return legacyKeyAt(magic) + 8 }

// legacyTimestamp returns the timestamp, or -1 in format 0.
func (b Batch) legacyTimestamp() int64 {
	if b.Magic() == 0 {
		return -1
	}
	return b.int64(legacyTimeAt)
}

// checkLegacy validates the codec, the key and the value. The caller has checked the offset, length and magic byte.
func (b Batch) checkLegacy() error {
	if codec := b.Codec(); codec > Lz4 {
		return corrupt(b, "codec", int8(codec), "unknown codec for this message format")
	}
	_, _, err := b.legacyKeyValue()
	return err
}

// legacyKeyValue returns the key and the value. A null field is nil.
func (b Batch) legacyKeyValue() (key, value []byte, err error) {
	key, rest, ok := legacyBytes(b[legacyKeyAt(b.Magic()):])
	if !ok {
		return nil, nil, corrupt(b, "key", nil, "the length of this field does not match the size of the legacy message")
	}
	value, rest, ok = legacyBytes(rest)
	if !ok || len(rest) > 0 {
		return nil, nil, corrupt(b, "value", nil,
			"the length of this field does not match the size of the legacy message")
	}
	return key, value, nil
}

// legacyBytes splits a length-prefixed field off b.
func legacyBytes(b []byte) (field, rest []byte, ok bool) {
	if len(b) < 4 {
		return nil, nil, false
	}
	size := int64(int32(binary.BigEndian.Uint32(b)))
	b = b[4:]
	if size == -1 {
		return nil, b, true
	}
	if size < 0 || size > int64(len(b)) {
		return nil, nil, false
	}
	return b[:size:size], b[size:], true
}

// resetLegacy prepares to read a legacy entry, or the nested message set if the entry is compressed.
func (r *Reader) resetLegacy() error {
	r.rest = r.batch
	r.shift = 0
	r.last = route.NoOffset
	if r.batch.Codec() == None {
		return nil
	}

	_, value, err := r.batch.legacyKeyValue()
	if err != nil {
		return err
	}
	if value == nil {
		return corrupt(r.batch, "value", nil, "a compressed legacy message must not have a null value")
	}
	if err = r.open(value); err != nil || r.batch.Magic() == 0 {
		return err
	}

	// In format 1, the inner offsets are relative and the wrapper has the absolute offset of the last record (KIP-31).
	// Converting them requires the last inner offset, so read to the end first.
	whole := r.rest
	streamed := r.stream != nil
	last, err := r.lastInnerOffset()
	if err != nil {
		return err
	}

	r.rest = whole
	if streamed {
		if err = r.openStream(value); err != nil {
			return err
		}
	}

	r.shift = r.batch.BaseOffset() - last
	if r.shift < 0 {
		return r.fail("offset", last, "the inner offset exceeds the wrapper's offset")
	}
	return nil
}

// lastInnerOffset reads the message set to its end.
func (r *Reader) lastInnerOffset() (last route.Offset, err error) {
	for {
		inner, err := r.nextEntry()
		if errors.Is(err, io.EOF) {
			return last, nil
		}
		if err != nil {
			return 0, err
		}
		last = inner.BaseOffset()
	}
}

// nextEntry returns the next entry of the message set, or io.EOF.
func (r *Reader) nextEntry() (Batch, error) {
	if err := r.fillEntry(); err != nil {
		return nil, err
	}
	inner, rest, err := Next(r.rest)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, r.fail("value", nil, "the nested message set is truncated or invalid")
	}
	r.rest = rest
	return inner, err
}

// nextLegacy returns the next record of a message set. Inner offsets must increase and must not exceed the wrapper's
// offset.
func (r *Reader) nextLegacy() (*Record, error) {
	inner, err := r.nextEntry()
	if err != nil {
		return nil, err
	}
	if err := inner.Check(); err != nil {
		return nil, r.fail("value", nil, "invalid nested message set: "+err.Error())
	}

	nested := inner.Codec() != None // an uncompressed entry is read as a message set with one entry
	if inner.Magic() != r.batch.Magic() || nested {
		return nil, r.fail("value", nil,
			"an inner message is compressed, or its format version differs from that of the wrapper message")
	}
	key, value, err := inner.legacyKeyValue()
	if err != nil {
		return nil, err
	}

	offset := inner.BaseOffset() + r.shift
	if offset <= r.last || offset > r.batch.BaseOffset() {
		return nil, r.fail("offset", offset,
			"the offset of an inner message is out of order or greater than the wrapper's offset")
	}
	r.record = Record{Offset: offset, Timestamp: inner.legacyTimestamp(), Key: key, Value: value, Headers: r.headers[:0]}
	r.last = offset
	return &r.record, nil
}
