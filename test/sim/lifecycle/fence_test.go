package lifecycle

import (
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
)

// fence identifies the abort marker with which a cutover has fenced a producer ID in a partition of a topic.
type fence struct {
	site       *site
	partition  int
	producerID int64
}

// fencedProducers returns the producer IDs of the fence markers among fetched batches.
func fencedProducers(batches []byte) (ids []int64) {
	for {
		b, rest, err := batch.Next(batches)
		if err != nil || len(b) == 0 {
			return ids
		}
		if logscan.IsFence(b) {
			ids = append(ids, b.ProducerID())
		}
		batches = rest
	}
}

// noteLostFences records the fence markers that the scenario has just removed from a cluster.
func (t *topic) noteLostFences(s *site, before *replica) {
	for i, p := range before.partitions {
		for _, id := range p.fenced {
			if !slices.Contains(t.on[s].partition(i).fenced, id) {
				t.lostFences = append(t.lostFences, fence{s, i, id})
			}
		}
	}
}

// passedLostFence reports whether a record from before the cutover was written to the active cluster by a producer ID
// whose fence the scenario has removed. The broker then accepts a Produce request that was still in flight, and the
// mirror cannot cancel that request. See "Frozen workers" in disaster-recovery.md.
func (t *topic) passedLostFence(i int, e entry) bool {
	producerID := t.on[t.active].partition(i).producerIDs[e.offset]
	return e.record != nil && e.generation < t.generation && slices.Contains(t.lostFences, fence{t.active, i, producerID})
}
