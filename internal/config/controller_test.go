package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A topic that discovery adds only after an outage of the target would not be spilled during the outage.
func TestDiscoveryDoesNotNeedTheTargetIfWorkersSpill(t *testing.T) {
	t.Parallel()
	f := Default()
	require.False(t, f.Discovery(nil).NeedTarget)
	f.Route.Topics.Create = false
	require.True(t, f.Discovery(nil).NeedTarget)
	f.Worker.Spill.MaxBytes = 1 << 30
	require.False(t, f.Discovery(nil).NeedTarget)
}
