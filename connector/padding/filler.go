package padding

import (
	"errors"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
)

// fillerName is the key of a header on the first record of every filler batch. It identifies the fillers of an earlier
// padding whose producer ID is no longer known. It also explains the records to an operator who finds them. Between
// the records of a compacted partition, it is the record key of every filler instead.
const fillerName = logscan.FillerKey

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
	var fillers batch.Builder
	filler := batch.Record{
		Timestamp: f.timestamp,
		Key:       []byte{},
		Headers:   []batch.Header{{Key: fillerName, Value: []byte{}}},
	}
	for range n {
		fillers.Add(&filler)
		filler.Offset++
		filler.Headers = nil
	}
	pieces, err := fillers.Flush(f.codec, 0)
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
		marked := len(r.Headers) == 1 && r.Headers[0].Key == fillerName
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
