package offsets

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestNextForeignFindsEveryTargetGap(t *testing.T) {
	t.Parallel()
	var b MapBuilder
	b.Add(0, 0, 3)
	for i := range route.Offset(3) { // equal segments, which are stored as one series
		b.Add(3+2*i, 4+3*i, 2)
	}
	b.Add(10, 12, 2)   // a source gap only
	b.Cover(14, 17, 2) // one of three target offsets has another record
	b.Add(14, 17, 2)
	c := Checkpoint{SourceOffset: 16, TargetOffset: 19}.WithMap(&b)
	var found []route.Offset
	for from := range route.Offset(21) {
		found = append(found, c.NextForeign(from))
	}
	require.Equal(t, []route.Offset{3, 3, 3, 3, 6, 6, 6, 9, 9, 9, 14, 14, 14, 14, 14, 15, 16, 19, 19, 19, 20}, found)
}

func TestForeignOffsetsCountsOnlyGapsBetweenMirroredRecords(t *testing.T) {
	t.Parallel()
	var b MapBuilder
	b.Add(0, 100, 5) // the target had 100 records at the start
	b.Add(6, 105, 4) // after a transaction marker on the source
	for i := range route.Offset(3) {
		b.Add(10+i, 111+3*i, 1) // each after 2 foreign records
	}
	b.MoveTo(15, 124) // at most 2 of these 6 records were mirrored
	c := Checkpoint{SourceOffset: 15, TargetOffset: 124}.WithMap(&b)
	for from, want := range map[route.Offset]int64{0: 10, 109: 10, 110: 9, 112: 8, 118: 4, 120: 2, 124: 0} {
		require.Equal(t, want, c.ForeignOffsets(from), "from offset %d", from)
	}
}
