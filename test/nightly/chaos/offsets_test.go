package chaos_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// refunds is a second transactional topic, with larger batches. It exists only if offsets are preserved.
const refunds = "refunds"

// preservesOffsets reports whether TestChaos runs with route.preserve_offsets.
func preservesOffsets() bool { return os.Getenv("CHAOS_OFFSETS") == "1" }

// reportedOffsets is the part of a partition's status that describes its offsets.
type reportedOffsets struct {
	Partition int32          `json:"partition"`
	Offsets   string         `json:"offsets"`
	Shifted   []shiftedRange `json:"shifted_offsets"`
}

type shiftedRange struct {
	From    int64 `json:"from"`
	To      int64 `json:"to"` // exclusive
	Inexact bool  `json:"inexact"`
}

// verifyOffsets requires that the status reports every record that has a different offset on the target, and that an
// exact range has no other record. It omits the recreated topic, whose source offsets are not unique.
func (s *environment) verifyOffsets(t *testing.T) {
	t.Helper()
	for _, topic := range []string{plain, transactional, refunds, purged} {
		sourceOffsets := map[string]int64{} // by record number
		for _, r := range slices.Concat(kafkatest.Records(t, s.source().Bootstrap(), topic)...) {
			sourceOffsets[string(r.Value[:12])] = r.Offset
		}
		for _, entries := range s.feeds[topic].ledger { // includes the deleted records
			for _, e := range entries {
				sourceOffsets[fmt.Sprintf("%012d", e.number)] = e.offset
			}
		}
		copied := kafkatest.Records(t, s.target().Bootstrap(), topic+".copy")
		var list struct {
			Items []reportedOffsets `json:"items"`
		}
		var records, different, inRanges int
		err := kafkad.Poll(t.Context(), testkit.Timeout, func(context.Context) (wrong error) {
			list.Items = nil
			records = 0
			different = 0
			inRanges = 0
			s.controllers[0].api.Read("/api/v1/partitions?topic="+topic, &list)
			require.Len(t, list.Items, partitions)
			for _, p := range list.Items {
				for _, r := range copied[p.Partition] {
					offset := sourceOffsets[string(r.Value[:12])]
					i := slices.IndexFunc(p.Shifted, func(s shiftedRange) bool { return s.From <= offset && offset < s.To })
					differs, reported := offset != r.Offset, i >= 0
					records++
					if differs {
						different++
					}
					if reported {
						inRanges++
					}
					if wrong == nil && (differs && (!reported || p.Offsets == "identical") || !differs && reported && !p.Shifted[i].Inexact) {
						wrong = fmt.Errorf("source offset %d is target offset %d, but the status is %+v", offset, r.Offset, p)
					}
				}
			}
			return wrong
		})
		t.Logf("%s: %d of %d records have a different offset, and %d are in reported ranges: %+v", topic, different, records, inRanges, list.Items)
		if err != nil {
			t.Errorf("%s: %v", topic, err)
		}
		// A mirror that writes no markers would pass the check above. Only a topic with transactions always has a next hole.
		if s.feeds[topic].txn && inRanges > records/10 {
			t.Errorf("%s: the offsets were not aligned again at the next holes", topic)
		}
	}
}
