package zookeeper

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

// Each API request for an unknown route reads the catalog, and such a request needs no token.
func TestReadingTheCatalogDoesNotAccumulateWatches(t *testing.T) {
	t.Parallel()
	cfg, ctx := helix.DefaultConfig(), t.Context()
	cfg.ZooKeeper, cfg.Cluster = kafkatest.SharedZooKeeper(t).Addr(), helix.Cluster(kafkatest.Name(t, "mirrors"))
	c := NewCatalog(cfg, hclog.NewNullLogger())
	t.Cleanup(c.Close)
	for _, text := range []string{"first", "second"} {
		for range 3 {
			_, err := c.Read(ctx)
			require.NoError(t, err)
		}
		s, err := c.sessions.auxSession(ctx)
		require.NoError(t, err)
		require.LessOrEqual(t, s.Watches(c.path), 1)
		require.NoError(t, c.Update(ctx, func([]byte) ([]byte, error) { return []byte(text), nil }))
		<-c.Changed()
	}
}
