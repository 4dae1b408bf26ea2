package batch

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// tinyMemory results in 64 KiB buffers and a 512 KiB record limit, so that small test data exercises streaming and the
// limits.
const tinyMemory = 8 << 20

// decodeIn decodes a batch within a memory budget and returns the digest of each record by offset.
func decodeIn(b *budget, in Batch) (map[route.Offset]uint64, error) {
	w := b.acquire(0)
	defer w.release()
	digests := map[route.Offset]uint64{}
	return digests, w.reader.each(in, func(r *Record) error {
		digests[r.Offset] = r.Digest()
		return nil
	})
}

func digestsOf(records []Record) map[route.Offset]uint64 {
	digests := map[route.Offset]uint64{}
	for i := range records {
		digests[records[i].Offset] = records[i].Digest()
	}
	return digests
}

// withPayload returns the batch with its records compressed by encode.
func withPayload(t *testing.T, d refBatch, codec Codec, encode func(raw []byte) []byte) Batch {
	t.Helper()
	d.codec = None
	b := d.encode(t)
	b = append(b[:HeaderSize:HeaderSize], encode(b[HeaderSize:])...)
	b[attrsAt+1] |= byte(codec)
	put32(b, lengthAt, int32(len(b)-prefixSize))
	return b
}

func zstdFrame(t *testing.T, options ...zstd.EOption) func([]byte) []byte {
	t.Helper()
	encoder, err := zstd.NewWriter(nil, append(options, zstd.WithEncoderConcurrency(1))...)
	require.NoError(t, err)
	return func(raw []byte) []byte { return encoder.EncodeAll(raw, nil) }
}

func xerialFrames(raw []byte) []byte {
	out := []byte(xerial + "\x00\x00\x00\x01\x00\x00\x00\x01")
	for len(raw) > 0 {
		n := min(len(raw), 32<<10)
		block := s2.EncodeSnappy(nil, raw[:n])
		out, raw = append(binary.BigEndian.AppendUint32(out, uint32(len(block))), block...), raw[n:]
	}
	return out
}

func lz4Frames(t *testing.T) func([]byte) []byte {
	t.Helper()
	return func(raw []byte) []byte {
		out, err := new(compressor).compress(Lz4, raw)
		require.NoError(t, err)
		return out
	}
}

func TestBatchesLargerThanTheBufferAreStreamed(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	d := dense(100, Gzip, 3000, 400)
	d.records[1500].Value = bytes.Repeat([]byte("large "), 50_000)
	narrow := zstdFrame(t, zstd.WithWindowSize(32<<10), zstd.WithSingleSegment(false))
	b := newBudget(tinyMemory)
	for name, in := range map[string]Batch{
		"gzip":                  d.encode(t),
		"snappy":                withPayload(t, d, Snappy, xerialFrames),
		"lz4":                   withPayload(t, d, Lz4, lz4Frames(t)),
		"zstd":                  withPayload(t, d, Zstd, narrow),
		"zstd, single segment":  withPayload(t, d, Zstd, zstdFrame(t, zstd.WithWindowSize(32<<10), zstd.WithSingleSegment(true))),
		"zstd, two frames":      withPayload(t, d, Zstd, func(raw []byte) []byte { return append(narrow(raw[:70_001]), narrow(raw[70_001:])...) }),
		"zstd, window of 2 GiB": withPayload(t, d, Zstd, func(raw []byte) []byte { out := narrow(raw); out[5] = 21 << 3; return out }),
	} {
		got, err := decodeIn(b, in)
		require.NoError(t, err, name)
		require.Equal(t, digestsOf(d.records), got, name)

		cut := bytes.Clone(in[:len(in)*9/10])
		put32(cut, lengthAt, int32(len(cut)-prefixSize))
		_, err = decodeIn(b, cut)
		require.Error(t, err, "%s, truncated", name)
	}
}

func TestLargeMessageSetsAreStreamed(t *testing.T) {
	t.Parallel()
	for magic, shift := range map[int8]route.Offset{0: 0, 1: 500} {
		var inner []Batch
		var want []Record
		for i := range route.Offset(300) {
			value := bytes.Repeat([]byte{byte(i)}, 3000)
			inner, want = append(inner, entry(magic, i, 0, nil, value)), append(want, Record{Offset: i + shift, Value: value})
		}
		for _, codec := range []Codec{Gzip, Snappy} {
			got, err := decodeIn(newBudget(tinyMemory), wrapped(t, magic, 299+shift, codec, inner...))
			require.NoError(t, err)
			require.Equal(t, digestsOf(want), got)
		}
	}
}

// The test measures the allocations of the process, so it does not run in parallel.
func TestHostileBatchesFailWithoutLargeAllocations(t *testing.T) {
	testkit.SkipUnderRace(t)
	one := dense(0, Gzip, 1, 10)
	large := dense(0, Gzip, 1, 10)
	headers := dense(0, Gzip, 1, 10)
	distant := dense(0, Zstd, 20, 10)
	long := dense(0, Gzip, 100, 10)
	large.records[0].Value = make([]byte, tinyMemory)
	headers.records[0].Headers = make([]Header, 200_000)
	noise := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for i := range distant.records {
		distant.records[i].Value = noise[i%10*100_000:][:100_000]
	}
	zeros := make([]byte, 400_000)
	for i := range long.records {
		long.records[i].Value = zeros
	}
	for name, in := range map[string]Batch{
		"large record":           large.encode(t),
		"large legacy record":    wrapped(t, 1, 0, Gzip, entry(1, 0, 0, nil, large.records[0].Value)),
		"many headers":           headers.encode(t),
		"declared record length": one.encodeRaw(t, append(binary.AppendVarint(nil, 1<<30), zeros...), 1),
		"declared snappy length": withPayload(t, one, Snappy, func([]byte) []byte { return binary.AppendUvarint(nil, 1<<30) }),
		"distant zstd match":     withPayload(t, distant, Zstd, zstdFrame(t, zstd.WithWindowSize(8<<20))),
		"total size":             long.encode(t),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := decodeIn(newBudget(tinyMemory), in)
		runtime.ReadMemStats(&after)
		var tooLarge *TooLargeError
		require.ErrorAs(t, err, &tooLarge, name)
		require.Greater(t, tooLarge.Size, tooLarge.Limit, name)
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(tinyMemory/2), name)
	}
}

func TestConcurrentDecodersOfLargeRecordsTakeTurns(t *testing.T) {
	t.Parallel()
	d := dense(0, Gzip, 3, 10)
	d.records[1].Value = make([]byte, 400_000)
	in, b := d.encode(t), newBudget(tinyMemory)
	var wg sync.WaitGroup
	var exclusive sync.Mutex
	for range 32 {
		wg.Go(func() {
			w := b.acquire(0)
			defer w.release()
			err := w.reader.each(in, func(r *Record) error {
				if r.Offset != 1 {
					return nil
				}
				if !exclusive.TryLock() {
					t.Error("two large records are in memory at the same time")
					return nil
				}
				runtime.Gosched()
				exclusive.Unlock()
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	require.LessOrEqual(t, len(b.idle), cap(b.slots))
	for _, w := range b.idle {
		require.LessOrEqual(t, cap(w.reader.scratch), 2*b.buffer, "an idle workspace keeps a large buffer")
	}
}

func TestRewriteStopsAtMaxOutputAndContinues(t *testing.T) {
	t.Parallel()
	first, second := dense(100, Zstd, 500, 100), dense(600, Lz4, 500, 100)
	in := []Batch{first.encode(t), second.encode(t)}
	var all []Piece
	for from := route.Offset(0); from < 1100; from = all[len(all)-1].Next {
		pieces, err := new(Rewriter).Rewrite(in, Options{From: from, MaxBytes: 1, MaxOutput: 10_000})
		require.NoError(t, err)
		require.Less(t, len(pieces), 50)
		all = append(all, pieces...)
	}
	requireCovers(t, append(first.records, second.records...), 1100, all)
}
