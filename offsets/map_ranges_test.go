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
