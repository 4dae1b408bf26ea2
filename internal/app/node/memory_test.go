package node

import (
	"fmt"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
)

func TestRouteIsRefusedIfTheMemoryLimitIsTooSmallForIt(t *testing.T) {
	t.Parallel()
	cfg := unreachable(t)
	cfg.File.Worker.Memory = 64 << 20
	m, err := Open(t.Context(), cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	add := func(n int) error {
		name := fmt.Sprint("r", n)
		return m.Host.Add(t.Context(), control.RouteSpec{Name: name, Source: "source", Target: "target", Topics: []string{name}})
	}
	for n := range 15 {
		require.NoError(t, add(n))
	}
	err = add(15)
	require.ErrorIs(t, err, control.ErrInvalid)
	require.ErrorContains(t, err, "worker.memory")

	require.NoError(t, m.Host.Remove(t.Context(), "r0"))
	require.NoError(t, add(15))
	for _, r := range m.Host.Hosted() {
		require.NoError(t, r.Err, "the removed route has left its share")
	}
	require.NoError(t, m.Close())
}

func TestFileWithMoreRoutesThanTheMemoryLimitAllowsIsRejected(t *testing.T) {
	t.Parallel()
	cfg := unreachable(t)
	cfg.File.Routes = make([]config.NamedRoute, 64) // and the default route
	_, err := Open(t.Context(), cfg, hclog.NewNullLogger())
	require.ErrorContains(t, err, "worker.memory")
	require.ErrorContains(t, err, "260MiB")
}
