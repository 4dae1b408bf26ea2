package batch

import (
	"cmp"
	"errors"
	"io"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
)

// headerBytes is the size of a Header in memory. A header can take as little as two bytes in a record.
const headerBytes = 40

// spareHeaders is spare capacity in a record's header slice, so that a handler can append headers without allocating.
const spareHeaders = 16

// Reader decodes the records of batches in any message format, and reuses its buffers between batches. The zero value
// is ready to use. It is not safe for concurrent use.
//
// A Reader limits the size of its buffers according to the process's memory limit. However, these buffers do not count
// toward the shared memory budget for decoding. For untrusted batches, use the function Each instead.
type Reader struct {
	// MaxDecoded limits the decompressed size of a batch in bytes, and therefore the decoding time. Zero means four
	// times the memory limit.
	MaxDecoded int

	batch   Batch
	rest    []byte       // decompressed bytes not read yet
	left    int32        // records not read yet (format 2)
	shift   route.Offset // added to the inner offsets of a legacy message set
	last    route.Offset // offset of the previous record; initially below the base offset
	body    []byte       // encoded key, value and headers of the current record; nil in the legacy formats
	record  Record
	headers []Header
	scratch []byte
	codecs  decompressor
	stream  stream // the part of the payload that is not decompressed yet; nil if there is none
	decoded int    // bytes that the stream has produced
	limits  limits
	budget  *budget // set if the Reader's buffers count toward the shared memory budget
	large   bool    // the Reader holds the large-buffer lock of its budget
}

// Each calls visit for every record of a batch, until visit returns an error. The record is valid only during the call.
// Each waits for its share of the memory budget, so visit must not block or decode another batch. The error is a
// *CorruptError, a *TooLargeError or the error from visit.
func Each(b Batch, visit func(*Record) error) error {
	w := processBudget().acquire(0)
	defer w.release()
	return w.reader.each(b, visit)
}

func (r *Reader) each(b Batch, visit func(*Record) error) error {
	if err := r.Reset(b); err != nil {
		return err
	}
	for {
		record, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err = visit(record); err != nil {
			return err
		}
	}
}

// forget drops all references to the last batch. They would keep its whole Fetch response in memory.
func (r *Reader) forget() {
	r.batch = nil
	r.rest = nil
	r.left = 0
	r.body = nil
	r.stream = nil
	r.record = Record{}
	clear(r.headers[:cap(r.headers)])
	r.codecs.source.Reset(nil)
}

// Reset starts reading a batch. It validates the header, but not the CRC, and starts decompression. Records from the
// previous batch become invalid. The batch must not be modified while it is being read.
func (r *Reader) Reset(batch Batch) error {
	r.batch = batch
	r.rest = nil
	r.left = 0
	r.body = nil
	r.stream = nil
	r.limits = cmp.Or(r.budget, processBudget()).limits
	r.limits.decoded = cmp.Or(r.MaxDecoded, r.limits.decoded)
	if cap(r.scratch) > 2*r.limits.buffer {
		r.scratch = nil
	}

	r.headers = slices.Grow(r.headers[:0], spareHeaders)
	if err := batch.Check(); err != nil {
		return err
	}
	if batch.legacy() {
		return r.resetLegacy()
	}

	r.left = batch.Records()
	r.last = batch.BaseOffset() - 1
	if r.left == 0 {
		return nil // ignore the payload, which may be an empty compressed stream
	}
	return r.open(batch[HeaderSize:])
}

// open prepares to read the records in a payload. It decompresses the payload at once if the result fits the buffer,
// and otherwise as a stream.
func (r *Reader) open(payload []byte) error {
	codec := r.batch.Codec()
	if codec == None {
		r.rest = payload
		return nil
	}
	out, err := r.codecs.decompress(r.scratch, codec, payload, min(r.limits.buffer, r.limits.decoded))
	switch {
	case errors.Is(err, errTooLarge):
		return r.openStream(payload)
	case err != nil:
		return r.failCodec(err)
	}
	r.scratch = out
	r.rest = out
	return nil
}

// Next returns the next record, or io.EOF after the last one. The record and its slices are valid until the next call
// to Next or Reset. After any other error, the rest of the batch cannot be read.
func (r *Reader) Next() (*Record, error) {
	if r.batch == nil {
		return nil, io.EOF
	}
	if r.batch.legacy() {
		return r.nextLegacy()
	}
	if r.stream != nil {
		if err := r.fillRecord(); err != nil {
			return nil, err
		}
	}
	return r.nextRecord()
}

// nextRecord parses the next record of format 2.
func (r *Reader) nextRecord() (*Record, error) {
	if r.left == 0 {
		if len(r.rest) > 0 {
			return nil, r.fail("recordsCount", r.batch.Records(), "unexpected data after the last record")
		}
		return nil, io.EOF
	}

	size, i := varint(r.rest, 0)
	if i < 0 || size < minRecordSize-1 || size > int64(len(r.rest)-i) {
		return nil, r.fail("record length", nil, "the record length is invalid or exceeds the rest of the batch")
	}
	end := i + int(size)
	bytes := r.rest[i:end:end]
	timestampDelta, i := varint(bytes, 1) // skip the unused attributes byte
	offsetDelta, i := varint(bytes, i)
	if i < 0 || offsetDelta < 0 || offsetDelta > int64(r.batch.LastOffsetDelta()) {
		return nil, r.fail("offset delta", offsetDelta, "the record is outside the batch's offset range")
	}

	offset := r.batch.BaseOffset() + route.Offset(offsetDelta)
	if offset <= r.last {
		return nil, r.fail("offset delta", offsetDelta,
			"the record's offset is not greater than the previous record's offset")
	}
	r.record.Offset = offset
	r.record.Timestamp = r.batch.BaseTimestamp() + timestampDelta
	r.body = bytes[i:]
	if err := r.decodeBody(); err != nil {
		return nil, err
	}

	r.headers = r.record.Headers // keep the buffer for reuse, because a handler may replace record.Headers
	r.rest = r.rest[end:]
	r.last = offset
	r.left--
	return &r.record, nil
}

// decodeBody parses the key, the value and the headers of the record.
func (r *Reader) decodeBody() error {
	count, i, invalid := r.record.decodeKeyValue(r.body)
	if count > cap(r.headers) {
		if err := r.reserveUpTo("the list of record headers", count*headerBytes, r.limits.record); err != nil {
			return err
		}
		r.headers = make([]Header, 0, count+spareHeaders)
	}
	if invalid == "" {
		invalid = r.record.decodeHeaders(r.body[i:], count, r.headers)
	}
	if invalid != "" {
		return r.fail(invalid, nil, "the field is invalid or extends past the end of the record")
	}
	return nil
}

// fail stops reading the batch and returns a *CorruptError.
func (r *Reader) fail(field string, value any, reason string) error {
	err := corrupt(r.batch, field, value, reason)
	r.batch = nil
	return err
}
