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

// compressor holds reusable encoders and their output buffer. The zero value is ready to use.
type compressor struct {
	out      []byte
	sink     bytes.Buffer // output of the gzip writers
	gzip     *gzip.Writer
	thorough *gzip.Writer
	lz4      *lz4.Compressor
	zstd     *zstd.Encoder
}

// zstdWindow is the window of the zstd encoder in bytes. With the default of 8 MiB, each encoder keeps 16 MiB of history.
const zstdWindow = 1 << 20

// compress returns the compressed bytes, which are valid until the next call. For None it returns src.
func (c *compressor) compress(codec Codec, src []byte) ([]byte, error) {
	var err error
	switch codec {
	case None:
		return src, nil
	case Gzip:
		err = c.gzipAll(src)
	case Snappy: // one unframed block, like librdkafka; snappy-java reads that too
		if s2.MaxEncodedLen(len(src)) < 0 {
			return nil, fmt.Errorf("cannot compress %d bytes: too large for snappy", len(src))
		}
		c.out = s2.EncodeSnappy(c.out[:cap(c.out)], src)
	case Lz4:
		err = c.lz4Frame(src)
	case Zstd:
		if c.zstd == nil {
			// The frame needs no checksum, because the batch has a CRC. Force entropy coding. By default, the library
			// does not compress data without repeated strings, such as base64. The batch would then be a third larger
			// than the original.
			c.zstd, err = zstd.NewWriter(nil,
				zstd.WithEncoderConcurrency(1),
				zstd.WithZeroFrames(true),
				zstd.WithEncoderCRC(false),
				zstd.WithAllLitEntropyCompression(true),
				zstd.WithWindowSize(zstdWindow),
				zstd.WithLowerEncoderMem(true),
			)
			if err != nil {
				return nil, err
			}
		}
		c.out = c.zstd.EncodeAll(src, c.out[:0])
	default:
		return nil, fmt.Errorf("cannot compress with %s: unknown codec", codec)
	}
	return c.out, err
}

// thoroughLevel is the lowest gzip level that still compresses a block without repeated strings, by Huffman coding. At
// lower levels, the library stores such a block uncompressed.
const thoroughLevel = 7

// gzipAll compresses src with gzip. If that saves less than 25%, it compresses src again at thoroughLevel, because
// Huffman coding alone saves 25% on base64 data.
func (c *compressor) gzipAll(src []byte) (err error) {
	if c.gzip == nil {
		c.gzip = gzip.NewWriter(nil)
	}
	if err = c.gzipWith(c.gzip, src); err != nil || len(c.out) < len(src)-len(src)/4 {
		return err
	}
	if compress.ShannonEntropyBits(src)/8 > len(src)-len(src)/64 {
		return nil // the data is encrypted or already compressed, so a higher gzip level cannot help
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

// lz4FrameStart is an lz4 frame header, including the header checksum. It declares independent 64 KiB blocks and no
// content checksum. The Java client writes this format, and all clients can read it.
const lz4FrameStart, lz4FrameBlock = "\x04\x22\x4d\x18\x60\x40\x82", 64 << 10

// lz4Frame compresses src block by block, which avoids the copies that the library's writer makes.
func (c *compressor) lz4Frame(src []byte) error {
	if c.lz4 == nil {
		c.lz4 = new(lz4.Compressor)
	}
	c.out = append(c.out[:0], lz4FrameStart...)
	out := c.out
	for block := range slices.Chunk(src, lz4FrameBlock) {
		// With a smaller buffer, the library fails on some incompressible blocks.
		capacity := lz4.CompressBlockBound(len(block))
		out = slices.Grow(out, 4+capacity)
		at := len(out) + 4
		n, err := c.lz4.CompressBlock(block, out[at:at+capacity])
		if err != nil {
			return err
		}
		size := uint32(n)
		if n == 0 || n >= len(block) { // write an incompressible block uncompressed; a size of 0 would end the frame
			n = len(block)
			size = uint32(len(block)) | lz4Stored
			copy(out[at:at+n], block)
		}
		out = binary.LittleEndian.AppendUint32(out, size)[:at+n]
	}
	out = append(out, 0, 0, 0, 0)
	c.out = out
	return nil
}
