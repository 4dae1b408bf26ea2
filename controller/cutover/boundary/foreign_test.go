package boundary

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/offsets"
)

func TestLongUnprovenRangeIsNotFullySearched(t *testing.T) {
	t.Parallel()
	const copied = 10
	const end = copied + maxUnprovenOffsets + 1
	var built offsets.MapBuilder
	built.Add(0, 0, copied)
	built.MoveTo(2*end, end)
	part := CutPartition{Checkpoint: offsets.Checkpoint{SourceOffset: 2 * end, TargetOffset: end}.WithMap(&built)}

	require.False(t, part.FullySearched(0))
	require.True(t, part.FullySearched(copied+1), "the target retains only as many offsets as are searched")
}
