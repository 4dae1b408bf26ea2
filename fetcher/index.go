package fetcher

import (
	"github.com/causeway-mirror/causeway/internal/route"
)

// Index returns which of a source broker's fetchers handles a partition: ((31*hash(topic) + partition) & 0x7fffffff) %
// fetchers. Kafka's replica fetchers use the same formula, so partitions are grouped as in the mirrors that Causeway
// replaces.
func Index(p route.Partition, fetchers int) int {
	h := 31*javaHash(p.Topic) + p.Partition
	return int(h&0x7fffffff) % fetchers
}

// javaHash implements Java's String.hashCode, which hashes UTF-16 code units with 32-bit overflow.
func javaHash(s string) int32 {
	var h int32
	for _, r := range s {
		if r > 0xffff { // a surrogate pair
			r -= 0x10000
			h = 31*h + (0xd800 + r>>10)
			r = 0xdc00 + r&0x3ff
		}
		h = 31*h + r
	}
	return h
}
