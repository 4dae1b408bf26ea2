package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A wait for a paused topic ran out without a word of the pause.
func TestWaitThatRunsOutTellsWhatHoldsPartitionsBack(t *testing.T) {
	t.Parallel()
	parts := []Partition{
		{Topic: "a", State: StatePaused, Reason: "by an operator"},
		{Topic: "b", State: StateHalted, Reason: "too large"},
		{Topic: "c", State: StateMirroring, Reason: "held back by a limit", LagRecords: 5},
		{Topic: "d", State: StateMirroring, LagRecords: 5},
	}
	require.Equal(t, "; 1 of 4 partitions is halted, b-0: too large; 1 of 4 partitions is paused, a-0: by an operator", standstill(parts))
	require.Equal(t, "; c-0: held back by a limit", standstill(parts[2:]))
	require.Empty(t, standstill(parts[3:]))
}
