package api

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Regression test: the timeout message for a paused topic did not mention the pause.
func TestStallReasons(t *testing.T) {
	t.Parallel()
	parts := []Partition{
		{Topic: "a", State: StatePaused, Reason: "by an operator"},
		{Topic: "b", State: StateHalted, Reason: "too large"},
		{Topic: "c", State: StateMirroring, Reason: "held back by a limit", LagRecords: 5},
		{Topic: "d", State: StateMirroring, LagRecords: 5},
	}
	require.Equal(t, "; 1 of 4 partitions is halted, b-0: too large; 1 of 4 partitions is paused, a-0: by an operator", stallReasons(parts))
	require.Equal(t, "; c-0: held back by a limit", stallReasons(parts[2:]))
	require.Empty(t, stallReasons(parts[3:]))
}
