package zkoffsets

import (
	"context"
	"testing"

	zookeeper "github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

func openAs(t *testing.T, cfg Config, password string, worldReadable bool) *Store {
	t.Helper()
	cfg.Security = zkconn.Security{AuthKey: "offsets.auth", WorldReadable: worldReadable}
	if password != "" {
		cfg.Security.Digest = zkconn.NewDigest("mirror", password)
	}
	return open(t, cfg)
}

func TestNoAuthIsNotAMissingCheckpoint(t *testing.T) {
	t.Parallel()
	cfg, stored := config(t, newChroot()), storetest.Checkpoint("t", 0, 10)
	require.NoError(t, openAs(t, cfg, "right", false).Begin(t.Context(), nil, stored))
	for _, password := range []string{"wrong", ""} {
		s := openAs(t, cfg, password, false)
		for _, p := range []route.Partition{stored.Partition, {Topic: "t", Partition: 1}} {
			_, err := s.Load(t.Context(), []route.Partition{p})
			require.ErrorIs(t, err, zkconn.ErrDenied)
			for _, part := range []string{cfg.Address, "/consumers/" + cfg.Group, "offsets.auth"} {
				require.ErrorContains(t, err, part)
			}
		}
		_, err := s.Route(t.Context())
		require.ErrorIs(t, err, zkconn.ErrDenied)
		require.Error(t, s.Begin(t.Context(), nil, storetest.Checkpoint("t", 0, 0)))
	}
}

// Save reports a write that an ACL rejected as a conflict. Callers ignore conflicts, because a conflict normally means
// that another worker has stored a later checkpoint. LastError must therefore report the ACL error.
func TestDeniedSaveIsReportedByLastError(t *testing.T) {
	t.Parallel()
	cfg, stored := config(t, newChroot()), storetest.Checkpoint("t", 0, 10)
	require.NoError(t, openAs(t, cfg, "right", true).Begin(t.Context(), nil, stored))
	s := openAs(t, cfg, "wrong", true)
	require.ErrorIs(t, s.Save(t.Context(), []offsets.Checkpoint{advanced(stored, 1)}), offsets.ErrConflict)
	requireStored(t, s, stored)
	require.ErrorIs(t, s.LastError(), zkconn.ErrDenied)
}

func TestNodesAreSecuredUnderAReadOnlyParent(t *testing.T) {
	t.Parallel()
	s := openAs(t, config(t, newChroot()), "right", false)
	conn := newExternalClient(t, s.root).conn
	acl := zookeeper.DigestACL(zookeeper.PermAll, "mirror", "right")
	consumers := s.root + "/consumers"
	require.NoError(t, conn.AddAuth("digest", []byte("mirror:right")))
	require.NoError(t, s.retry(t.Context(), "prepare", func(ctx context.Context) error { return s.makeParents(ctx, consumers) }))
	s.parents.Clear()
	_, err := conn.SetACL(s.root, zookeeper.WorldACL(zookeeper.PermRead), -1)
	require.NoError(t, err)

	require.NoError(t, s.SaveRoute(t.Context(), offsets.Route{SourceCluster: "x", ProducerID: 1}))
	require.NoError(t, s.Begin(t.Context(), nil, storetest.Checkpoint("t", 0, 10)))
	require.NoError(t, s.SaveEvent(t.Context(), []byte("{}")))
	nodes := []string{consumers}
	for i := 0; i < len(nodes); i++ {
		got, _, err := conn.GetACL(nodes[i])
		require.NoError(t, err)
		require.Equal(t, acl, got, nodes[i])
		children, _, err := conn.Children(nodes[i])
		require.NoError(t, err)
		for _, child := range children {
			nodes = append(nodes, nodes[i]+"/"+child)
		}
	}
	require.Contains(t, nodes, s.paths.events()+"/"+eventPrefix+"0000000000")
}
