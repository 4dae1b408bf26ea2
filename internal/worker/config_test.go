package worker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
	"github.com/causeway-mirror/causeway/mirror"
)

func TestPartitionsAreAddedOnlyAsConfigured(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		create, fallback bool
		mismatch         string
		adds             bool
	}{
		"default":     {create: true, mismatch: "halt", adds: true},
		"no creation": {mismatch: "halt"},
		"modulo":      {create: true, mismatch: "modulo"},
		"uReplicator": {create: true, fallback: true, mismatch: "modulo", adds: true},
	} {
		f := config.Default()
		f.Route.Topics.Create = row.create
		f.Route.Topics.PartitionMismatch = row.mismatch
		f.Route.Topics.ModuloAsFallback = row.fallback
		c, err := Config(f.SectionRoute(), time.Now())
		require.NoError(t, err)
		require.Equal(t, row.adds, c.AddPartitions, name)
	}
}

func TestConnectorConfig(t *testing.T) {
	t.Parallel()
	f := config.Default()
	f.Route.On["diverged"], f.Route.On["refused"] = "recopy", "skip"
	f.Route.Start = "24h"
	f.Worker.InFlight = "4MiB"
	f.Worker.Memory = yamlconf.Bytes(1 << 30)
	c, err := Config(f.SectionRoute(), time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))
	require.NoError(t, err)
	require.Equal(t, "2026-01-01T03:04:05Z", c.Start)
	require.Equal(t, int64(4<<20), c.InFlightBytes)
	require.Equal(t, int64(1<<30), c.MemoryBytes)
	require.Equal(t, mirror.Policies{Truncated: mirror.Continue, Recreated: mirror.Continue, Diverged: mirror.Recopy, Deleted: mirror.Stop, TargetLost: mirror.Halt, ForeignWriter: mirror.Continue, Oversized: mirror.Halt, Refused: mirror.Skip}, c.On)
	require.Equal(t, "{topic}.dead-letter", c.DeadLetter)
	require.Equal(t, SpillConfig(f.SectionRoute()), c.Spill)
}

func TestSpillDirDefaultsToStateDir(t *testing.T) {
	t.Parallel()
	f := config.Default()
	f.Coordination.Backend = config.BackendLocal
	f.Offsets.Dir = "/var/lib/causeway"
	f.Worker.Spill.MaxBytes = 1 << 30
	require.NoError(t, f.ValidateWorker())
	require.Equal(t, "/var/lib/causeway/spill", SpillConfig(f.SectionRoute()).Dir)
	require.NoError(t, SpillConfig(f.SectionRoute()).Validate())
	f.Worker.Spill.Dir = "/big"
	require.Equal(t, "/big", SpillConfig(f.SectionRoute()).Dir)
	f.Worker.Spill.MemoryFirst = true
	require.True(t, SpillConfig(f.SectionRoute()).MemoryFirst)
}
