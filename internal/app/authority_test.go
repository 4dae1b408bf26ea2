package app

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/route"
)

func TestReloadAppliesTheFileToStoredRoutes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, next := startScripted(t, fileWith("one"), untilStopped), fileWith("one")
		reload := func() { require.NoError(t, h.process.supervisor.reload(new(*next))); synctest.Wait() }
		require.NoError(t, h.Add(t.Context(), route.Spec{Name: "stored", Source: "east", Target: "west", Topics: []string{"two"}}))
		first := h.built(t, "stored")
		reload()
		require.Same(t, first, h.built(t, "stored"))

		next = fileWith("one")
		next.Routes[0].Topics.Rules = []handler.Rule{{Match: "two", Filter: &handler.FilterConfig{Tombstones: handler.DropTombstones}}}
		reload()
		mapping, err := h.built(t, "stored").handler.Topic("two")
		require.NoError(t, err)
		require.NotNil(t, mapping.Records)

		next.RuntimeRoutes.Allow = config.AllowList{}
		reload()
		require.ErrorIs(t, h.Hosted()[1].Err, route.ErrNotAllowed)

		next.RuntimeRoutes.Allow = nil
		reload()
		require.NotNil(t, h.Hosted()[1].Server)
		h.stop()
		require.NoError(t, h.ended())
	})
}
