package route

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyPartitionsWithTheSameRemainderAreMerged(t *testing.T) {
	t.Parallel()
	for target, want := range map[int32][]bool{1: {true, true, true}, 2: {true, false, true}, 3: {false, false, false}} {
		counts := PartitionCounts{Source: 3, Target: target}
		require.Equal(t, want, []bool{counts.Merges(0), counts.Merges(1), counts.Merges(2)})
		require.Equal(t, want[0], counts.MergesAny())
	}
}
