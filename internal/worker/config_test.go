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
		c, err := Config(&f, time.Now())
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
	c, err := Config(&f, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))
	require.NoError(t, err)
	require.Equal(t, "2026-01-01T03:04:05Z", c.Start)
	require.Equal(t, int64(4<<20), c.InFlightBytes)
	require.Equal(t, int64(1<<30), c.MemoryBytes)
	require.Equal(t, mirror.Policies{Truncated: mirror.Continue, Recreated: mirror.Continue, Diverged: mirror.Recopy, Deleted: mirror.Halt, TargetLost: mirror.Halt, ForeignWriter: mirror.Continue, Oversized: mirror.Halt, Refused: mirror.Skip}, c.On)
	require.Equal(t, "{topic}.dead-letter", c.DeadLetter)
	require.Equal(t, f.Spill(), c.Spill)
}
