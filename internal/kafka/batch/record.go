package batch

import (
	"encoding/binary"
	"hash"
	"hash/fnv"
	"math"
	"unsafe"

	"github.com/causeway-mirror/causeway/internal/route"
)

// minRecordSize is the size in bytes of the smallest v2 record. Each of its seven fields takes at least one byte.
const minRecordSize = 7

// Record is a view of one record; see [Reader.Next] for its lifetime. Callers may replace its byte slices, but must not
// modify their contents, which may belong to a batch that is forwarded raw.
type Record struct {
	Offset    route.Offset // offset in the source log
	Timestamp int64        // Unix milliseconds as set by the producer, even with LogAppendTime; -1 if there is none
	Key       []byte       // nil if null
	Value     []byte       // nil if null
	Headers   []Header     // in order; keys may repeat; appending is safe
}

// Digest returns a hash of the record's key, value and headers, for comparing records. It is never 0.
func (r *Record) Digest() uint64 {
	h := fnv.New64a()
	for _, field := range [][]byte{r.Key, r.Value} {
		writeSized(h, field)
	}
	for i := range r.Headers {
		writeSized(h, []byte(r.Headers[i].Key))
		writeSized(h, r.Headers[i].Value)
	}
	return h.Sum64() | 1
}

// writeSized writes a field with a length prefix (-1 for null), so that different records never hash the same bytes.
func writeSized(h hash.Hash, field []byte) {
	size := int64(len(field))
	if field == nil {
		size = -1
	}
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(size))
	_, _ = h.Write(b[:])
	_, _ = h.Write(field)
}

// Header is a record header. Key aliases the record's memory and has the same lifetime; use strings.Clone to keep it.
type Header struct {
	Key   string
	Value []byte // nil if null
}

// A v2 record consists of the length, an unused attributes byte, the timestamp delta, the offset delta, and the key,
// value and headers. This package calls the last three the body. All numbers are zigzag varints. The body does not
// depend on the batch, so it is copied unchanged when a record moves to another batch.

// varint reads a varint at index i. next is the index after it, or negative if the varint is invalid.
func varint(b []byte, i int) (v int64, next int) {
	if uint(i) < uint(len(b)) && b[i] < 0x80 {
		return int64(b[i]>>1) ^ -int64(b[i]&1), i + 1
	}
	return longVarint(b, i)
}

// longVarint is the slow path of varint. It is separate so that the one-byte case can be inlined.
func longVarint(b []byte, i int) (v int64, next int) {
	if i < 0 || i >= len(b) {
		return 0, -1
	}
	v, n := binary.Varint(b[i:])
	if n <= 0 {
		return 0, -1
	}
	return v, i + n
}

// varintSize returns the encoded size of v in bytes.
func varintSize(v int64) int {
	u := uint64(v)<<1 ^ uint64(v>>63)
	n := 1
	for ; u >= 0x80; u >>= 7 {
		n++
	}
	return n
}

// sized reads a length-prefixed field. A length of -1 means null. next is negative if the field is invalid.
func sized(b []byte, i int) (field []byte, next int) {
	size, i := varint(b, i)
	if i < 0 || size < -1 || size > int64(len(b)-i) {
		return nil, -1
	}
	if size < 0 {
		return nil, i
	}
	end := i + int(size)
	return b[i:end:end], end
}

// decodeKeyValue reads the key, the value and the header count of an encoded record. next is the byte index of the
// first header. invalid is the name of the invalid field, or "".
func (r *Record) decodeKeyValue(body []byte) (headers, next int, invalid string) {
	var i int
	r.Key, i = sized(body, 0)
	if i < 0 {
		return 0, 0, "key"
	}
	r.Value, i = sized(body, i)
	if i < 0 {
		return 0, 0, "value"
	}
	count, i := varint(body, i)
	if i < 0 || count < 0 || count > math.MaxInt32 || 2*count > int64(len(body)-i) {
		return 0, 0, "header count"
	}
	return int(count), i, ""
}

// decodeHeaders reads count headers, which must extend to the end of the encoded record. It reuses the memory of the
// headers argument. It returns the name of the invalid field, or "".
func (r *Record) decodeHeaders(body []byte, count int, headers []Header) (invalid string) {
	i := 0
	headers = headers[:0]
	for range count {
		var key, value []byte
		key, i = sized(body, i)
		if i < 0 || key == nil {
			return "header key"
		}
		value, i = sized(body, i)
		if i < 0 {
			return "header value"
		}
		name := unsafe.String(unsafe.SliceData(key), len(key)) //nolint:gosec // avoids an allocation per header; Header documents the lifetime
		headers = append(headers, Header{Key: name, Value: value})
	}

	r.Headers = headers
	if i != len(body) {
		return "record length"
	}
	return ""
}

// appendBody appends the encoded key, value and headers.
func (r *Record) appendBody(dst []byte) []byte {
	dst = appendSized(dst, r.Key)
	dst = appendSized(dst, r.Value)
	dst = binary.AppendVarint(dst, int64(len(r.Headers)))
	for _, h := range r.Headers {
		dst = append(binary.AppendVarint(dst, int64(len(h.Key))), h.Key...)
		dst = appendSized(dst, h.Value)
	}
	return dst
}

// bodySize returns the number of bytes that appendBody appends. Null and empty fields have the same size.
func (r *Record) bodySize() int {
	field := func(n int) int { return varintSize(int64(n)) + n }
	size := field(len(r.Key)) + field(len(r.Value)) + varintSize(int64(len(r.Headers)))
	for _, h := range r.Headers {
		size += field(len(h.Key)) + field(len(h.Value))
	}
	return size
}

// appendSized appends a length-prefixed field.
func appendSized(dst, field []byte) []byte {
	if field == nil {
		return binary.AppendVarint(dst, -1)
	}
	return append(binary.AppendVarint(dst, int64(len(field))), field...)
}

// appendHead appends the fields that precede a record's key: the length, the attributes, the timestamp delta and the
// offset delta.
func appendHead(dst []byte, timestampDelta, offsetDelta int64, bodySize int) []byte {
	dst = binary.AppendVarint(dst, int64(1+varintSize(timestampDelta)+varintSize(offsetDelta)+bodySize))
	dst = append(dst, 0)
	dst = binary.AppendVarint(dst, timestampDelta)
	return binary.AppendVarint(dst, offsetDelta)
}
