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

func TestInexactEntriesAndOtherProducerIDsHideReplacedCopies(t *testing.T) {
	t.Parallel()
	var built offsets.MapBuilder
	built.Add(0, 0, 10)
	built.MoveTo(30, 20)
	built.Add(30, 20, 10)
	part := CutPartition{Checkpoint: offsets.Checkpoint{SourceOffset: 40, TargetOffset: 30}.WithMap(&built)}
	require.False(t, part.ShowsRegrowth(19))
	require.True(t, part.ShowsRegrowth(20))

	part.Checkpoint.ProducerStart = offsets.NewProducerStart(25, -1)
	require.False(t, part.ShowsRegrowth(24))
	require.True(t, part.ShowsRegrowth(25))
}
