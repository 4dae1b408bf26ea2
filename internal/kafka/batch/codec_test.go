package batch

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// franz-go must be able to decompress the output. The test reuses one compressor, and covers sizes near the block size
// and both compressible and incompressible data.
func TestCompress(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	var c compressor
	var d decompressor
	var scratch []byte
	for _, codec := range codecs() {
		for _, size := range []int{1, 4, 5, 12, 13, 100, lz4FrameBlock - 1, lz4FrameBlock, lz4FrameBlock + 1, 3*lz4FrameBlock + 7} {
			noise := make([]byte, size)
			for i := range noise {
				noise[i] = byte(random.Uint32())
			}
			for _, src := range [][]byte{make([]byte, size), noise, jsonLike(random, size+64)[:size], append(noise[:size/2:size/2], make([]byte, size-size/2)...)} {
				out, err := c.compress(codec, src)
				require.NoError(t, err)
				back, err := kgo.DefaultDecompressor().Decompress(out, kgo.CompressionCodecType(codec))
				require.NoError(t, err, "%s %d", codec, size)
				require.True(t, bytes.Equal(src, back), "%s %d", codec, size)
				if codec == None {
					continue
				}
				scratch, err = d.decompress(scratch, codec, out, max(size, 1<<16))
				require.NoError(t, err)
				require.True(t, bytes.Equal(src, scratch), "%s %d", codec, size)
			}
		}
	}
}

// This test covers the lz4 frame options that other clients may use.
func TestLz4Frames(t *testing.T) {
	t.Parallel()
	src := jsonLike(rand.New(rand.NewPCG(3, 4)), 300_000)
	for _, row := range []struct {
		name    string
		options []lz4.Option
	}{
		{"plain", nil},
		{"blocks of 64 KiB", []lz4.Option{lz4.BlockSizeOption(lz4.Block64Kb)}},
		{"blocks of 1 MiB", []lz4.Option{lz4.BlockSizeOption(lz4.Block1Mb)}},
		{"block checksums", []lz4.Option{lz4.BlockSizeOption(lz4.Block64Kb), lz4.BlockChecksumOption(true)}},
		{"no content checksum", []lz4.Option{lz4.ChecksumOption(false)}},
		{"content size", []lz4.Option{lz4.SizeOption(uint64(len(src)))}},
		{"high compression", []lz4.Option{lz4.CompressionLevelOption(lz4.Level5)}},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			var out bytes.Buffer
			w := lz4.NewWriter(&out)
			require.NoError(t, w.Apply(row.options...))
			_, err := w.Write(src)
			require.NoError(t, err)
			require.NoError(t, w.Close())
			back, err := unlz4(nil, out.Bytes(), len(src))
			require.NoError(t, err)
			require.True(t, bytes.Equal(src, back))
			_, err = unlz4(nil, out.Bytes(), len(src)-1)
			require.Error(t, err)
			for size := range min(out.Len(), 100) {
				_, err := unlz4(nil, out.Bytes()[:size], len(src))
				require.Error(t, err)
			}
		})
	}
}

// Linked lz4 blocks refer to the output of earlier blocks. The lz4 C library writes such blocks by default.
func TestLz4Linked(t *testing.T) {
	t.Parallel()
	frame := []byte("\x04\x22\x4d\x18\x40\x40\x00")
	blocks := []string{
		"\x40abcd" + "", // literals only
		"\x04\x04\x00" + "\x50efghi",
	}
	for _, b := range blocks {
		frame = append(binary.LittleEndian.AppendUint32(frame, uint32(len(b))), b...)
	}
	frame = append(frame, 0, 0, 0, 0)
	out, err := unlz4(nil, frame, 1000)
	require.NoError(t, err)
	require.Equal(t, "abcdabcdabcdefghi", string(out))

	frame[4] |= lz4Independent
	_, err = unlz4(nil, frame, 1000)
	require.Error(t, err, "an independent block must not refer to earlier output")
}

// This test covers snappy-java streams with several blocks, concatenated streams and truncated streams.
func TestXerial(t *testing.T) {
	t.Parallel()
	header := xerial + "\x00\x00\x00\x01\x00\x00\x00\x01"
	stream := []byte(header)
	for _, text := range []string{"one ", "two ", "three"} {
		block := s2.EncodeSnappy(nil, []byte(text))
		stream = append(binary.BigEndian.AppendUint32(stream, uint32(len(block))), block...)
	}
	out, err := unsnappy(nil, stream, 13)
	require.NoError(t, err)
	require.Equal(t, "one two three", string(out))
	out, err = unsnappy(nil, append(stream, stream...), 26)
	require.NoError(t, err)
	require.Equal(t, "one two threeone two three", string(out))
	_, err = unsnappy(nil, stream, 12)
	require.ErrorIs(t, err, errTooLarge)
	out, err = unsnappy(nil, []byte(header), 12)
	require.NoError(t, err)
	require.Empty(t, out)
	for _, size := range []int{7, 9, 17, 21, len(stream) - 1} {
		_, err = unsnappy(nil, stream[:size], 13)
		require.Error(t, err, size)
	}
}

// A small batch must not be able to decompress to an unlimited size.
func TestMaxDecoded(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	const size = 12 << 20
	bomb := dense(10, None, 1, 0)
	bomb.records[0].Value = make([]byte, size)
	for _, codec := range codecs()[1:] {
		t.Run(codec.String(), func(t *testing.T) {
			t.Parallel()
			d := bomb
			d.codec = codec
			b := d.encode(t)
			require.Less(t, len(b), size/10)
			_, err := (&Rewriter{MaxDecoded: size / 2}).Rewrite([]Batch{b}, Options{})
			var tooLarge *TooLargeError
			require.ErrorAs(t, err, &tooLarge)
			require.Equal(t, size/2, tooLarge.Limit)

			reader := Reader{MaxDecoded: size + 100}
			require.Len(t, read(t, &reader, b)[0].Value, size)
			small := dense(10, codec, 1, 100)
			require.Equal(t, small.records, read(t, &reader, small.encode(t)))
			require.Less(t, cap(reader.scratch), size/2, "the buffer for a rare large batch is released")
		})
	}
}

// A corrupted payload yields either records or an error, but never a panic.
func TestDamagedPayload(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	for _, codec := range codecs() {
		t.Run(codec.String(), func(t *testing.T) {
			t.Parallel()
			whole := dense(10, codec, 5, 60).encode(t)
			reader := Reader{MaxDecoded: 1 << 20}
			failed := 0
			for at := HeaderSize; at < len(whole); at++ {
				for _, bit := range []byte{1, 0x80} {
					b := append(Batch{}, whole...)
					b[at] ^= bit
					if drain(&reader, b) != nil {
						failed++
					}
				}
			}
			require.Positive(t, failed)
			for size := HeaderSize; size < len(whole)-1; size++ {
				b := append(Batch{}, whole[:size]...)
				put32(b, lengthAt, int32(size-prefixSize))
				if codec != Lz4 && codec != Gzip { // these codecs may decode without their trailers
					require.Error(t, drain(&reader, b), size)
				} else {
					_ = drain(&reader, b)
				}
			}
		})
	}
}

// drain reads all records of a batch and returns the first error other than io.EOF.
func drain(r *Reader, b Batch) error {
	return r.each(b, func(*Record) error { return nil })
}

// Regression test: decoding a tiny batch must allocate little memory, even if the client declared an lz4 block size of
// 4 MiB.
func TestSmallBatchOfLargeBlocksTakesLittleMemory(t *testing.T) {
	var out bytes.Buffer
	w := lz4.NewWriter(&out)
	require.NoError(t, w.Apply(lz4.BlockSizeOption(lz4.Block4Mb)))
	src := bytes.Repeat([]byte("a record "), 100)
	_, err := w.Write(src)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	const times = 100
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range times {
		back, err := unlz4(nil, out.Bytes(), defaultMemoryLimit)
		require.NoError(t, err)
		require.Equal(t, src, back)
	}
	runtime.ReadMemStats(&after)
	require.Less(t, (after.TotalAlloc-before.TotalAlloc)/times, uint64(64<<10), "bytes allocated per batch")
}
