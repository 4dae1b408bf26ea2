package fetcher

import (
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// Lane receives the fetched data of one partition. Its methods are never called concurrently. They may call Wake, but
// not Remove. They must not block, because that would stall every partition of the same fetcher.
type Lane interface {
	// Want returns the position to fetch from, the lane's generation and the maximum number of bytes. The generation
	// changes when the lane is rewound or reset, and the lane ignores calls with an older generation. If maxBytes is 0,
	// the partition is not fetched until Wake.
	//
	// For an active partition, Want is called before every fetch. For an idle partition, Want is called only after Add,
	// after Wake, or after a response that includes the partition.
	Want() (at route.Position, generation uint32, maxBytes int32)
	// Append delivers fetched batches in order. next is the position after everything that was read, including batches
	// that were filtered out. The position can therefore advance without batches, in which case s is nil.
	//
	// The lane must increment the reference count of s once for each batch that it keeps. The batches slice is valid only
	// during the call. A batch may start before the position, have gaps from compaction, or use a legacy message format.
	Append(generation uint32, s *slab.Slab, batches []batch.Batch, next route.Position, x route.LogOffsets)
	// Extent reports changed log offsets when there are no new batches.
	Extent(x route.LogOffsets)
	// Fail reports an error that the fetcher cannot fix by retrying. The partition is not fetched again until Wake is
	// called. Fail may call Wake itself.
	Fail(generation uint32, f *route.PartitionError)
}
