package mirror

import (
	"fmt"
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// keyOf returns the key of a record. Every fourth record has a key of its own, so the log cleaner never removes it.
func keyOf(number int) int {
	if number%4 == 0 {
		return -number - 1
	}
	return number % 7
}

// lastByKey returns the last record of each key.
func lastByKey(numbers []int) map[int]int {
	last := map[int]int{}
	for _, n := range numbers {
		last[keyOf(n)] = n
	}
	return last
}

// compact removes the outdated records from the source's older segments. Fetches in transit keep them.
func (w *world) compact() {
	var forwarded []int
	for _, s := range w.source[:w.visible] {
		for _, n := range s.batchSpec.numbers {
			if w.forwards(n) {
				forwarded = append(forwarded, n)
			}
		}
	}
	last := lastByKey(forwarded)

	for i := range max(0, w.visible-1-w.rng.IntN(4)) {
		s := &w.source[i]
		kept := s.batchSpec
		kept.numbers = nil
		kept.deltas = nil
		for k, n := range s.batchSpec.numbers {
			if last[keyOf(n)] > n {
				s.compacted = true
				continue
			}
			kept.numbers = append(kept.numbers, n)
			kept.deltas = append(kept.deltas, int(s.batchSpec.offsetOf(k)-kept.base))
		}
		s.batchSpec = kept
	}
}

// offsetOf returns the source offset of the record at an index.
func (m batchSpec) offsetOf(index int) route.Offset {
	if m.deltas != nil {
		return m.base + route.Offset(m.deltas[index])
	}
	return m.base + route.Offset(index)
}

// simulateCompaction lets one owner finish the copy, and then lets the target process the requests of all closed connections.
func (w *world) simulateCompaction() {
	for range 300 + w.rng.IntN(1500) {
		w.step()
	}
	for len(w.owners) > 1 {
		w.kill(0)
	}
	w.drain()

	for _, c := range w.conns {
		for len(c.pending) > 0 {
			w.serveOne(c)
			w.target.stabilize()
		}
	}
	w.checkKeys()
	w.kill(0)
}

func (w *world) checkKeys() {
	got := w.target.forwarded(foreignID)
	if !maps.Equal(lastByKey(got), lastByKey(w.want)) {
		broken("a key has another last value on the target than on the source:\n%v, not\n%v", got, w.want)
	}
}

// The source is compacted between the fetches of the owners, and a closed connection can deliver its requests at any time.
func TestLateBatchLeavesNoOlderValueLast(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	for seed := range seedCount(60, 5000) {
		err := catchViolation(newWorld(t, seed, variant{compacts: true, merges: seed%2 == 0}).simulateCompaction)
		if err != nil {
			require.NoError(t, fmt.Errorf("seed %d: %w", seed, err))
		}
	}
}
