package mirror

import (
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

// Codecs lists the compression codecs that a target accepts. Other batches are recompressed with the first codec. An
// empty list accepts all codecs.
type Codecs []batch.Codec

func (c Codecs) accepts(codec batch.Codec) bool { return len(c) == 0 || slices.Contains(c, codec) }

// substitute returns the codec for re-encoding batches, or nil if the target accepts the codec of each of them.
func (c Codecs) substitute(es []entry) *batch.Codec {
	for i := range es {
		if !c.accepts(es[i].batch.Codec()) {
			return &c[0]
		}
	}
	return nil
}

// WithoutZstd returns the codecs for a target whose Produce version does not support zstd (KIP-110).
func (c Codecs) WithoutZstd() Codecs {
	rest := slices.DeleteFunc(slices.Clone(c), func(codec batch.Codec) bool { return codec == batch.Zstd })
	if len(rest) == 0 {
		return Codecs{batch.Lz4, batch.None, batch.Gzip, batch.Snappy}
	}
	return rest
}
