package batch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/klauspost/compress"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// compressor keeps the encoders and the memory that they write to. The zero value is ready.
type compressor struct {
	out      []byte
	sink     bytes.Buffer // what gzip writes to
	gzip     *gzip.Writer
	thorough *gzip.Writer
	lz4      *lz4.Compressor
	zstd     *zstd.Encoder
}

// zstdWindow is the window of the zstd encoder in bytes. With the default of 8 MiB, each encoder keeps 16 MiB of history.
const zstdWindow = 1 << 20

// compress gives the compressed bytes, which are valid until the next call; for None they are src itself.
func (c *compressor) compress(codec Codec, src []byte) ([]byte, error) {
	var err error
	switch codec {
	case None:
		return src, nil
	case Gzip:
		err = c.gzipAll(src)
	case Snappy: // one bare block, as librdkafka writes it: readers of the xerial stream take that too
		if s2.MaxEncodedLen(len(src)) < 0 {
			return nil, fmt.Errorf("compress %d bytes: too many for snappy", len(src))
		}
		c.out = s2.EncodeSnappy(c.out[:cap(c.out)], src)
	case Lz4:
		err = c.lz4Frame(src)
	case Zstd:
		if c.zstd == nil {
			// No checksum: the batch has one. Bytes without repeats, as base64, would be stored as they are, a third larger than other clients make them.
			if c.zstd, err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithZeroFrames(true), zstd.WithEncoderCRC(false), zstd.WithAllLitEntropyCompression(true),
				zstd.WithWindowSize(zstdWindow), zstd.WithLowerEncoderMem(true)); err != nil {
				return nil, err
			}
		}
		c.out = c.zstd.EncodeAll(src, c.out[:0])
	default:
		return nil, fmt.Errorf("compress %s: no such codec", codec)
	}
	return c.out, err
}

// thoroughLevel is the library's first level that gives Huffman codes to a block without repeats. The faster ones store it as it is.
const thoroughLevel = 7

// gzipAll tries again, thoroughly, if it has saved less than the quarter that Huffman codes alone take off base64.
func (c *compressor) gzipAll(src []byte) (err error) {
	if c.gzip == nil {
		c.gzip = gzip.NewWriter(nil)
	}
	if err = c.gzipWith(c.gzip, src); err != nil || len(c.out) < len(src)-len(src)/4 {
		return err
	}
	if compress.ShannonEntropyBits(src)/8 > len(src)-len(src)/64 {
		return nil // encrypted or compressed already: no code makes it smaller
	}
	if c.thorough == nil {
		if c.thorough, err = gzip.NewWriterLevel(nil, thoroughLevel); err != nil {
			return err
		}
	}
	return c.gzipWith(c.thorough, src)
}

func (c *compressor) gzipWith(w *gzip.Writer, src []byte) error {
	c.sink.Reset()
	w.Reset(&c.sink)
	if _, err := w.Write(src); err != nil {
		return err
	}
	err := w.Close()
	c.out = c.sink.Bytes()
	return err
}

// lz4FrameStart is the header of a frame of independent blocks of 64 KiB without content checksum, its own checksum included: what the Java client writes and the one kind that all
// clients read.
const lz4FrameStart, lz4FrameBlock = "\x04\x22\x4d\x18\x60\x40\x82", 64 << 10

// lz4Frame writes a frame block by block, without the copies that the library's writer makes.
func (c *compressor) lz4Frame(src []byte) error {
	if c.lz4 == nil {
		c.lz4 = new(lz4.Compressor)
	}
	c.out = append(c.out[:0], lz4FrameStart...)
	out := c.out
	for block := range slices.Chunk(src, lz4FrameBlock) {
		room := lz4.CompressBlockBound(len(block)) // with less, the library fails on some blocks that do not get smaller
		out = slices.Grow(out, 4+room)
		at := len(out) + 4
		n, err := c.lz4.CompressBlock(block, out[at:at+room])
		if err != nil {
			return err
		}
		size := uint32(n)
		if n == 0 || n >= len(block) { // it does not get smaller, which the library may tell either way; a size of 0 would end the frame
			n, size = len(block), uint32(len(block))|lz4Stored
			copy(out[at:at+n], block)
		}
		out = binary.LittleEndian.AppendUint32(out, size)[:at+n]
	}
	out = append(out, 0, 0, 0, 0)
	c.out = out
	return nil
}
