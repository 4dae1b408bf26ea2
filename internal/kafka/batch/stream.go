package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"math/bits"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// chunkSize is the number of bytes that are decompressed at a time for gzip and zstd, whose decoders can stop at any
// byte.
const chunkSize = 128 << 10

// stream decompresses a payload incrementally. The Reader uses a stream for a batch that does not fit into its buffer.
type stream interface {
	// peek returns the largest number of bytes that the next call of step can append, or io.EOF at the end of the
	// payload.
	peek() (int, error)
	// step decompresses the next part of the payload and appends it to dst. dst must have at least the spare capacity
	// that peek returned, and must end with the last lz4Window bytes of earlier output.
	step(dst []byte) ([]byte, error)
}

// openStream starts to decompress the payload from its beginning.
func (r *Reader) openStream(payload []byte) error {
	r.scratch = r.scratch[:0]
	r.rest = nil
	r.decoded = 0
	var err error
	switch r.batch.Codec() {
	case Gzip:
		err = r.codecs.resetGzip(payload)
		r.stream = &readerStream{from: r.codecs.gzip}
	case Snappy:
		r.stream = &snappyStream{rest: payload, framed: bytes.HasPrefix(payload, []byte(xerial))}
	case Lz4:
		s := &lz4Stream{}
		s.frame, s.rest, err = lz4Header(payload)
		r.stream = s
	default:
		r.stream, err = r.openZstd(payload)
	}
	if err != nil {
		return r.failCodec(err)
	}
	return nil
}

// fill decompresses until length unread bytes are available or the payload ends. It invalidates the previous record.
func (r *Reader) fill(length int) error {
	for r.stream != nil && len(r.rest) < length {
		size, err := r.stream.peek()
		if errors.Is(err, io.EOF) {
			r.stream = nil
			return nil
		}
		if err != nil {
			return r.failCodec(err)
		}

		// Most clients write a snappy payload as one large block, so allow a block of up to twice the record size
		// limit. The extra memory is normally reserved for the zstd window, which snappy does not need.
		if err = r.reserveUpTo("a decompressed block", size, 2*r.limits.record); err != nil {
			return err
		}
		r.grow(length, size)
		out, err := r.stream.step(r.scratch)
		if err != nil {
			return r.failCodec(err)
		}

		added := len(out) - len(r.scratch)
		r.rest = out[len(r.scratch)-len(r.rest):]
		r.scratch = out
		r.decoded += added
		if r.decoded > r.limits.decoded {
			return r.tooLarge("the decompressed batch", r.decoded, r.limits.decoded)
		}
	}
	return nil
}

// grow makes room in the buffer for more decompressed data. size is the number of bytes to append next, and n is the
// number of unread bytes that the caller needs. grow discards bytes that were already read, except for the recent
// output that linked lz4 blocks may refer to.
func (r *Reader) grow(n, size int) {
	if cap(r.scratch)-len(r.scratch) >= size {
		return
	}
	keep := r.scratch[max(0, len(r.scratch)-max(len(r.rest), lz4Window)):]
	if want := max(n, chunkSize) + lz4Window + size; want > cap(r.scratch) {
		r.reserve(want)
		r.scratch = make([]byte, 0, want)
	}
	r.scratch = append(r.scratch[:0], keep...)
	r.rest = r.scratch[len(r.scratch)-len(r.rest):]
}

// fillRecord decompresses the next record in message format 2. If the record length is invalid, it leaves the error to
// the caller.
func (r *Reader) fillRecord() error {
	if err := r.fill(binary.MaxVarintLen64); err != nil {
		return err
	}
	size, i := varint(r.rest, 0)
	if i < 0 || size < 0 || size > math.MaxInt32 || r.left == 0 {
		return nil
	}
	return r.fillUpTo(i + int(size))
}

// fillEntry decompresses the next entry of a legacy message set. If the entry length is invalid, it leaves the error to
// the caller.
func (r *Reader) fillEntry() error {
	if err := r.fill(prefixSize); err != nil || len(r.rest) < prefixSize {
		return err
	}
	return r.fillUpTo(prefixSize + int(Batch(r.rest).int32(lengthAt)))
}

func (r *Reader) fillUpTo(size int) error {
	if r.stream != nil && size > r.limits.record {
		return r.tooLarge("a decompressed record", size, r.limits.record)
	}
	return r.fill(size)
}

// failCodec stops reading the batch and wraps a codec's error.
func (r *Reader) failCodec(err error) error {
	if window := new(windowError); errors.As(err, &window) {
		return r.tooLarge("the zstd window", window.size, window.limit)
	}
	e := corrupt(r.batch, "records", nil, "cannot be decompressed ("+r.batch.Codec().String()+")")
	e.Err = err
	r.batch = nil
	return e
}

// readerStream reads from a gzip or zstd decoder.
type readerStream struct {
	from    io.Reader
	done    bool
	explain func(error) error // replaces the error of the decoder; may be nil
}

func (s *readerStream) peek() (int, error) {
	if s.done {
		return 0, io.EOF
	}
	return chunkSize, nil
}

func (s *readerStream) step(dst []byte) ([]byte, error) {
	n, err := s.from.Read(dst[len(dst) : len(dst)+chunkSize])
	s.done = errors.Is(err, io.EOF)
	if s.done {
		err = nil
	}
	if err != nil && s.explain != nil {
		err = s.explain(err)
	}
	return dst[:len(dst)+n], err
}

// windowError reports a zstd frame that needs a larger window than the decoder has.
type windowError struct{ size, limit int }

func (*windowError) Error() string { return "zstd window is too large" }

// The frame header of zstd (RFC 8878, section 3.1.1.1): magic number, descriptor, and the window size unless the frame
// is a single segment.
const (
	zstdDescriptorAt  = 4
	zstdSingleSegment = 1 << 5
	zstdMinWindowLog  = 10
)

// openZstd returns a zstd stream whose decompression window fits the memory limit.
//
// A streaming zstd decoder allocates the window size that the frame header declares. That can be 128 MiB at high
// compression levels, or the whole content size in a single-segment frame. The data rarely needs such a large window,
// so the header is replaced with one that declares the largest allowed window. If the data does need more, the decoder
// returns an error. It never returns wrong output.
func (r *Reader) openZstd(payload []byte) (stream, error) {
	var header zstd.Header
	if err := header.Decode(payload); err != nil {
		return nil, err
	}
	declared := header.WindowSize
	rest := payload[min(len(payload), zstdDescriptorAt+2):]
	if header.SingleSegment {
		declared = header.FrameContentSize
		rest = payload[zstdDescriptorAt+1:]
	}

	limit := r.limits.record
	window := max(int(min(declared, math.MaxInt32)), r.limits.buffer)
	source := io.Reader(bytes.NewReader(payload))
	explain := func(err error) error {
		// A later frame needs a larger window.
		if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
			return &windowError{size: limit + 1, limit: limit}
		}
		return err
	}

	switch {
	case window > limit:
		log := bits.Len(uint(limit)) - 1
		start := append(bytes.Clone(payload[:zstdDescriptorAt]), payload[zstdDescriptorAt]&^zstdSingleSegment,
			byte(log-zstdMinWindowLog)<<3)
		tooLarge := &windowError{size: window, limit: limit}
		window = limit
		source = io.MultiReader(bytes.NewReader(start), bytes.NewReader(rest))
		explain = func(error) error { return tooLarge }
	case header.Skippable:
		window = limit
	}

	r.reserve(window)
	// With a concurrency of 1 the decoder starts no goroutine, so it does not have to be closed.
	decoder, err := zstd.NewReader(source, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(uint64(window)),
		zstd.WithDecoderMaxWindow(uint64(window)))
	return &readerStream{from: decoder, explain: explain}, err
}

// snappyStream decompresses one snappy block at a time.
type snappyStream struct {
	rest, block []byte
	framed      bool // the format of snappy-java; otherwise the payload is one block
}

func (s *snappyStream) peek() (int, error) {
	var err error
	switch {
	case s.framed:
		s.block, s.rest, err = nextXerialBlock(s.rest)
	case len(s.rest) == 0:
		err = io.EOF
	default:
		s.block = s.rest
		s.rest = nil
	}
	if err != nil {
		return 0, err
	}
	return s2.DecodedLen(s.block)
}

func (s *snappyStream) step(dst []byte) ([]byte, error) {
	return unsnappyBlock(dst, s.block, math.MaxInt)
}

// lz4Stream decompresses one lz4 block at a time.
type lz4Stream struct {
	frame lz4Frame
	rest  []byte
}

func (s *lz4Stream) peek() (int, error) {
	if lz4Ends(s.rest) {
		return 0, io.EOF
	}
	return s.frame.blockMax, nil
}

func (s *lz4Stream) step(dst []byte) (out []byte, err error) {
	out, s.rest, err = s.frame.decodeBlock(dst, s.rest, math.MaxInt)
	return out, err
}
