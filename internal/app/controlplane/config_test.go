package controlplane

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// A topic that discovery adds only after an outage of the target would not be spilled during the outage.
func TestDiscoveryDoesNotNeedTheTargetIfWorkersSpill(t *testing.T) {
	t.Parallel()
	f := new(config.Default()).SectionRoute()
	require.False(t, discoveryConfig(f, nil).NeedTarget)
	f.Topics.Create = false
	require.True(t, discoveryConfig(f, nil).NeedTarget)
	f.Worker.Spill.MaxBytes = 1 << 30
	require.False(t, discoveryConfig(f, nil).NeedTarget)
}

// The controller keeps its own defaults and validation, because uReplicator's options allow other values than the file.
func TestControllerDefaultsEqualThoseOfTheFile(t *testing.T) {
	t.Parallel()
	got, want := ControllerConfig(new(config.Default()).SectionRoute(), nil), controller.DefaultConfig()
	require.Equal(t, want.Discovery.Interval, got.Discovery.Interval)
	got.Discovery, got.Backup = want.Discovery, want.Backup
	require.Equal(t, want, got)
}

func TestLongDiscoverIntervalDoesNotDelayTheRevocationOfAnACL(t *testing.T) {
	t.Parallel()
	var settings config.Route
	settings.Topics.DiscoverInterval = yamlconf.Duration(time.Hour)
	require.Equal(t, 30*time.Second, metaSyncConfig(&settings, nil).Interval)
}
