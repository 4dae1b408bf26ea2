package helix

import (
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

func TestClusterIsCreatedUnderAReadOnlyParent(t *testing.T) {
	t.Parallel()
	cfg := Config{ZooKeeper: kafkatest.SharedZooKeeper(t).Addr() + "/" + t.Name(), Cluster: "c", SessionTimeout: time.Minute}
	openAs := func(password string) *Session {
		cfg.Security = zkconn.Security{Digest: zkconn.NewDigest("mirror", password), WorldReadable: true}
		s, err := Open(t.Context(), cfg, hclog.NewNullLogger())
		require.NoError(t, err)
		t.Cleanup(s.Close)
		return s
	}
	s := openAs("right")
	require.NoError(t, s.CreateAll(t.Context(), cfg.Cluster.Root(), nil))
	admin, _, err := zk.Connect([]string{kafkatest.SharedZooKeeper(t).Addr()}, time.Minute, zk.WithLogInfo(false))
	require.NoError(t, err)
	defer admin.Close()
	require.NoError(t, admin.AddAuth("digest", []byte("mirror:right")))
	_, err = admin.SetACL(s.Chroot(), zk.WorldACL(zk.PermRead), -1)
	require.NoError(t, err)

	require.NoError(t, NewAdmin(s, cfg.Cluster).CreateCluster(t.Context(), nil))
	require.ErrorIs(t, NewAdmin(s, "other").CreateCluster(t.Context(), nil), ErrDenied)
	require.ErrorIs(t, NewAdmin(openAs("wrong"), cfg.Cluster).CreateCluster(t.Context(), nil), ErrDenied,
		"a wrong password is detected although every node exists and is readable")
}
