package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Decompression errors that this package detects itself.
var (
	errTooLarge = errors.New("decompressed size exceeds the limit")
	errSnappy   = errors.New("snappy: block length exceeds the remaining data")
	errLz4      = errors.New("lz4: invalid or truncated frame")
)

// decompressor holds reusable decoders. The zero value is ready to use.
type decompressor struct {
	source bytes.Reader
	gzip   *gzip.Reader
	zstd   *zstd.Decoder
}

// decompress decompresses src, reusing the memory of dst. It returns errTooLarge if the result exceeds limit bytes.
func (d *decompressor) decompress(dst []byte, codec Codec, src []byte, limit int) ([]byte, error) {
	dst = dst[:0]
	switch codec {
	case Gzip:
		return d.gunzip(dst, src, limit)
	case Snappy:
		return unsnappy(dst, src, limit)
	case Lz4:
		return unlz4(dst, src, limit)
	case Zstd:
		return d.unzstd(dst, src, limit)
	default:
		return nil, fmt.Errorf("cannot decompress %s: unknown codec", codec)
	}
}

func (d *decompressor) resetGzip(src []byte) (err error) {
	d.source.Reset(src)
	if d.gzip == nil {
		d.gzip, err = gzip.NewReader(&d.source)
		return err
	}
	return d.gzip.Reset(&d.source)
}

func (d *decompressor) gunzip(dst, src []byte, limit int) ([]byte, error) {
	if err := d.resetGzip(src); err != nil {
		return nil, err
	}
	for {
		if len(dst) == cap(dst) {
			dst = slices.Grow(dst, min(max(len(dst), 4*len(src)), limit-len(dst))+1)
		}
		n, err := d.gzip.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		if len(dst) > limit {
			return nil, errTooLarge
		}
		if errors.Is(err, io.EOF) {
			return dst, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// xerial is the magic number of the snappy-java stream format, which the Java client writes. It is followed by two
// int32 versions, and then by blocks with an int32 length prefix. Other clients write one unframed block.
const xerial, xerialHeader = "\x82SNAPPY\x00", 16

func unsnappy(dst, src []byte, limit int) ([]byte, error) {
	if !bytes.HasPrefix(src, []byte(xerial)) {
		return unsnappyBlock(dst, src, limit)
	}
	for {
		block, rest, err := nextXerialBlock(src)
		if errors.Is(err, io.EOF) {
			return dst, nil
		}
		if err != nil {
			return nil, err
		}
		if dst, err = unsnappyBlock(dst, block, limit); err != nil {
			return nil, err
		}
		src = rest
	}
}

// nextXerialBlock returns the next block of a snappy-java stream, or io.EOF.
func nextXerialBlock(src []byte) (block, rest []byte, err error) {
	for bytes.HasPrefix(src, []byte(xerial)) && len(src) >= xerialHeader { // streams may be concatenated
		src = src[xerialHeader:]
	}
	if len(src) == 0 {
		return nil, nil, io.EOF
	}
	if len(src) < 4 {
		return nil, nil, errSnappy
	}
	size := int64(binary.BigEndian.Uint32(src))
	src = src[4:]
	if size > int64(len(src)) {
		return nil, nil, errSnappy
	}
	return src[:size], src[size:], nil
}

// unsnappyBlock uses s2, which decodes snappy blocks faster than the reference implementation.
func unsnappyBlock(dst, block []byte, limit int) ([]byte, error) {
	size, err := s2.DecodedLen(block)
	if err != nil {
		return nil, err
	}
	if size > limit-len(dst) {
		return nil, errTooLarge
	}
	dst = slices.Grow(dst, size)
	out, err := s2.Decode(dst[len(dst):len(dst)+size], block)
	if err != nil {
		return nil, err
	}
	return dst[:len(dst)+len(out)], nil
}

// An lz4 frame starts with a magic number, flags, the block size, an optional content size, an optional dictionary ID
// and a header checksum. Each block has a little-endian length prefix whose top bit marks an uncompressed block. A
// length of zero ends the frame.
const (
	lz4Magic        = 0x184D2204
	lz4Independent  = 0x20
	lz4BlockSums    = 0x10
	lz4ContentSize  = 0x08
	lz4DictionaryID = 0x01
	lz4Stored       = 1 << 31
	lz4Window       = 64 << 10

	lz4MinBuffer = 4 << 10 // initial output buffer for a block
	lz4Growth    = 4       // growth factor when the buffer is too small
)

// unlz4 decodes a frame directly into dst. The library's reader would copy the data, and would reject the incorrect
// header checksum that Kafka clients write in message format 0 (KAFKA-3160). Frame checksums are not verified, because
// the batch CRC covers the same bytes.
func unlz4(dst, src []byte, limit int) ([]byte, error) {
	frame, src, err := lz4Header(src)
	if err != nil {
		return nil, err
	}
	for !lz4Ends(src) {
		if dst, src, err = frame.decodeBlock(dst, src, limit); err != nil {
			return nil, err
		}
	}
	return dst, nil
}

// lz4Ends reports whether src starts with the end mark of a frame.
func lz4Ends(src []byte) bool { return len(src) >= 4 && binary.LittleEndian.Uint32(src) == 0 }

// decodeBlock appends the first block of src to dst and returns the bytes after that block.
func (f lz4Frame) decodeBlock(dst, src []byte, limit int) (out, rest []byte, err error) {
	if len(src) < 4 {
		return nil, nil, errLz4
	}
	word := binary.LittleEndian.Uint32(src)
	size := int64(word &^ lz4Stored)
	end := size
	if f.flags&lz4BlockSums != 0 {
		end += 4
	}

	src = src[4:]
	if end > int64(len(src)) {
		return nil, nil, errLz4
	}
	free := limit - len(dst)
	block := lz4Block{
		stored:   word&lz4Stored != 0,
		linked:   f.flags&lz4Independent == 0,
		capacity: min(f.blockMax, free),
		limited:  free < f.blockMax,
	}
	out, err = unlz4Block(dst, src[:size], block)
	return out, src[end:], err
}

// lz4Frame holds the parameters from a frame header.
type lz4Frame struct {
	flags    byte
	blockMax int // maximum decompressed size of a block
}

// lz4Header parses the frame header and returns the bytes after it.
func lz4Header(src []byte) (frame lz4Frame, rest []byte, err error) {
	if len(src) < 7 || binary.LittleEndian.Uint32(src) != lz4Magic {
		return frame, nil, errLz4
	}
	frame.flags = src[4]
	size := 7
	if frame.flags&lz4ContentSize != 0 {
		size += 8
	}
	if frame.flags&lz4DictionaryID != 0 {
		size += 4
	}
	code := src[5] >> 4 & 7
	if code < 4 || len(src) < size {
		return frame, nil, errLz4
	}
	frame.blockMax = 1 << (8 + 2*code)
	return frame, src[size:], nil
}

// lz4Block describes how to decode a block. A stored block is uncompressed. A linked block may refer to earlier output.
// capacity is the maximum output size in bytes. limited is true if capacity comes from the memory limit and not from
// the frame's block size.
type lz4Block struct {
	stored, linked, limited bool
	capacity                int
}

func unlz4Block(dst, block []byte, how lz4Block) ([]byte, error) {
	if how.stored {
		if len(block) > how.capacity {
			return nil, errTooLarge
		}
		return append(dst, block...), nil
	}

	// Some clients declare 4 MiB blocks even for tiny batches. Allocating that much for each batch would dominate the
	// cost, so start small and grow.
	for capacity := max(lz4MinBuffer, lz4Growth*len(block), cap(dst)-len(dst)); ; capacity *= lz4Growth {
		capacity = min(capacity, how.capacity)
		dst = slices.Grow(dst, capacity)
		out := dst[len(dst) : len(dst)+capacity]
		before := dst[:0]
		if how.linked {
			before = dst[max(0, len(dst)-lz4Window):]
		}
		n, err := lz4.UncompressBlockWithDict(block, out, before)
		switch {
		case err == nil:
			return dst[:len(dst)+n], nil
		case capacity < how.capacity: // grow the buffer and retry: a small buffer and corrupt data give the same error
		case how.limited:
			return nil, errTooLarge // the output probably exceeds the limit, although the data could also be corrupt
		default:
			return nil, err
		}
	}
}

// unzstd decompresses a zstd payload into dst. The decoder uses dst as its decompression window, so a large window size
// in the frame header allocates no extra memory. The capacity of dst limits the output.
func (d *decompressor) unzstd(dst, src []byte, limit int) ([]byte, error) {
	if d.zstd == nil {
		decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true))
		if err != nil {
			return nil, err
		}
		d.zstd = decoder
	}

	const growth = 4
	for size := max(cap(dst), growth*len(src), 64<<10); ; size *= growth {
		size = min(size, limit)
		dst = slices.Grow(dst, size)
		out, err := d.zstd.DecodeAll(src, dst)
		switch {
		case len(out) > limit, errors.Is(err, zstd.ErrWindowSizeExceeded):
			return nil, errTooLarge
		case err == nil:
			return out, nil
		case size < limit: // the library does not always distinguish a full buffer from corrupt data
		default:
			return nil, errTooLarge // the caller falls back to the streaming decoder, which reports corrupt data
		}
	}
}
