package batch

import "strconv"

// Codec is the compression codec of a batch.
type Codec int8

// The codecs, with their values in the Kafka protocol. Zstd (KIP-110) requires message format 2.
const (
	None Codec = iota
	Gzip
	Snappy
	Lz4
	Zstd
)

// String returns the name used in Kafka's compression.type setting.
func (c Codec) String() string {
	switch c {
	case None:
		return "none"
	case Gzip:
		return "gzip"
	case Snappy:
		return "snappy"
	case Lz4:
		return "lz4"
	case Zstd:
		return "zstd"
	default:
		return "codec " + strconv.Itoa(int(c))
	}
}
