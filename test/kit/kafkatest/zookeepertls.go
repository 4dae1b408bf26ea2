package kafkatest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// TLSZooKeeper is a ZooKeeper server with a second client port that requires TLS and a client certificate. Addr is its
// plaintext port.
type TLSZooKeeper struct {
	*ZooKeeper

	SecureAddr string
	// Authority signs the server's certificate. The server accepts the client certificates that it signs.
	Authority *testkit.Authority
}

// StartTLSZooKeeper starts a server for one test and stops it at the end of the test.
func StartTLSZooKeeper(t testing.TB) *TLSZooKeeper {
	t.Helper()
	Require(t)
	authority := testkit.NewAuthority(t)
	certFile, keyFile := authority.Files(t, "zookeeper")
	cert, err := os.ReadFile(certFile)
	require.NoError(t, err)
	key, err := os.ReadFile(keyFile)
	require.NoError(t, err)
	keyStore := filepath.Join(t.TempDir(), "keystore.pem")
	require.NoError(t, os.WriteFile(keyStore, slices.Concat(key, cert), 0o600))
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	archive, err := classArchiveFor(t.Context(), Kafka3)
	require.NoError(t, err)
	z, err := openZooKeeper(t.Context(), t.TempDir(), archive,
		"serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory",
		fmt.Sprintf("secureClientPort=%d", ports[0]), "secureClientPortAddress=127.0.0.1",
		"ssl.keyStore.location="+keyStore, "ssl.trustStore.location="+authority.File, "ssl.clientAuth=need")
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, z.close())
	})
	testkit.KeepLog(t, z.Name, z.Log)
	return &TLSZooKeeper{ZooKeeper: z, SecureAddr: kafkad.Loopback(ports[0]), Authority: authority}
}
