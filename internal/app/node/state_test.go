package node

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/fleet"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
)

func unreachable(t *testing.T) Config {
	t.Helper()
	f := config.DefaultForRun()
	f.Route.Source.Bootstrap, f.Route.Target.Bootstrap = []string{"127.0.0.1:1"}, []string{"127.0.0.1:2"}
	f.Route.Topics.Include = []string{"orders"}
	f.Server.Listen, f.Offsets.Dir = "127.0.0.1:0", t.TempDir()
	f.SelectBackend()
	return Config{File: &f}
}

func TestDamagedFileStopsTheStartAndReleasesTheStateDirectory(t *testing.T) {
	t.Parallel()
	cfg := unreachable(t)
	path := filepath.Join(cfg.File.Offsets.Dir, bolt.FileName)
	require.NoError(t, os.WriteFile(path, []byte("{"), 0o600))
	_, err := Open(t.Context(), cfg, hclog.NewNullLogger())
	require.ErrorContains(t, err, path)
	require.NoError(t, os.Remove(path))
	m, err := Open(t.Context(), cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	require.NoError(t, m.Close())
}

func TestRouteIsStartingAndNotCaughtUpBeforeTheFirstDiscovery(t *testing.T) {
	t.Parallel()
	m, err := Open(t.Context(), unreachable(t), hclog.NewNullLogger())
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- m.Run(ctx) }() // the test waits for this goroutine
	<-m.Host.Component("default").(*fleet.Controller).Elected()
	_, ok, err := m.Route.WaitCaughtUp(ctx, "", 0)
	require.False(t, ok, "unknown topics are not the same as no lag")
	require.Error(t, err)
	snapshot := m.Route.Snapshot()
	require.Equal(t, api.StateStarting, snapshot.State)
	require.Contains(t, snapshot.Reason, "127.0.0.1:1")
	cancel()
	require.NoError(t, <-ended)
}
