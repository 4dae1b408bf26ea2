package padding

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

// fillerHeader is the key of a header on the first record of every filler batch. It identifies the fillers of an earlier
// padding whose producer ID is no longer known. It also explains the records to an operator who finds them.
const fillerHeader = "causeway.filler"

// format describes the filler batches that a target topic accepts.
type format struct {
	records   int32
	codec     batch.Codec
	timestamp int64 // Unix milliseconds
}

// codecFor returns the accepted codec that makes the smallest batches. An empty list accepts all codecs. If the topic's
// compression.type names a codec, that codec comes first, so that the broker need not recompress the batches.
func codecFor(compression string, accepted []batch.Codec, noZstd bool) batch.Codec {
	usable := slices.DeleteFunc([]batch.Codec{batch.Zstd, batch.Gzip, batch.Lz4, batch.Snappy, batch.None}, func(c batch.Codec) bool {
		return c == batch.Zstd && noZstd || len(accepted) > 0 && !slices.Contains(accepted, c)
	})
	for _, c := range usable {
		if compression == c.String() || c == batch.None && compression == "uncompressed" {
			return c
		}
	}
	return append(usable, batch.Gzip)[0]
}

// build returns a batch of n fillers without a producer ID. A filler has a null value and an empty key, because a
// compacted topic rejects a null key.
func (f format) build(n int32) (batch.Batch, error) {
	const bytesPerRecord = 10
	records := make([]byte, 0, int(n)*bytesPerRecord+len(fillerHeader))
	var body []byte
	for i := range int64(n) {
		body = binary.AppendVarint(append(body[:0], 0, 0), i)        // attributes, timestamp delta, offset delta
		body = binary.AppendVarint(binary.AppendVarint(body, 0), -1) // key length, value length
		if i > 0 {
			body = binary.AppendVarint(body, 0) // number of headers
		} else {
			body = binary.AppendVarint(binary.AppendVarint(body, 1), int64(len(fillerHeader)))
			body = binary.AppendVarint(append(body, fillerHeader...), 0)
		}
		records = append(binary.AppendVarint(records, int64(len(body))), body...)
	}
	const lengthEnd, crcAt, crcEnd = 12, 17, 21
	plain := (&kmsg.RecordBatch{
		Length: int32(batch.HeaderSize - lengthEnd + len(records)), PartitionLeaderEpoch: -1, Magic: 2, LastOffsetDelta: n - 1,
		FirstTimestamp: f.timestamp, MaxTimestamp: f.timestamp, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: n, Records: records,
	}).AppendTo(nil)
	binary.BigEndian.PutUint32(plain[crcAt:], crc32.Checksum(plain[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	pieces, err := new(batch.Rewriter).Rewrite([]batch.Batch{plain}, batch.Options{Codec: &f.codec})
	if err != nil {
		return nil, fmt.Errorf("encode filler records: %w", err)
	}
	return pieces[0].Batch, nil
}

var (
	errNotFiller = errors.New("the record is not a filler")
	errIsFiller  = errors.New("the batch has only fillers")
)

// isFiller reports whether a batch has only fillers. A batch that cannot be decoded is not a filler batch.
//
// If the batch has the producer ID of the current padding, its first record decides, and needs no header, because
// compaction may have removed the original first record. The ID alone is not enough. It comes from a stored checkpoint,
// and a checkpoint with the producer ID of mirrored records would get those records deleted.
func isFiller(b batch.Batch, producerID int64) bool {
	first := true
	err := batch.Each(b, func(r *batch.Record) error {
		marked := len(r.Headers) == 1 && r.Headers[0].Key == fillerHeader
		switch {
		case len(r.Key) > 0 || r.Value != nil:
			return errNotFiller
		case b.ProducerID() == producerID:
			return errIsFiller
		case first && !marked || !first && len(r.Headers) > 0:
			return errNotFiller
		}
		first = false
		return nil
	})
	return err == nil || errors.Is(err, errIsFiller)
}
