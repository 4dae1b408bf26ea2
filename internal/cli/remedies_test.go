package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

func TestCommandsInRemediesHaveTheirRequiredArguments(t *testing.T) {
	t.Parallel()
	for _, e := range status.Catalogue() {
		for _, line := range mentionedLines(e.Remedy + e.Details) {
			require.NoError(t, parseCommand(t, line), "%s: %s", e.Code, line)
		}
	}
}

func TestHeadlineOfARouteWithSomeHaltedPartitions(t *testing.T) {
	t.Parallel()
	r := &status.Route{State: status.StateDegraded, Summary: status.ACLMissing.Entry().Summary}
	require.Equal(t, "degraded: some partitions are "+r.Summary, headline(r))
}
