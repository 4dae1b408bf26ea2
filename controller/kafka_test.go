package controller

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// Regression test: while one request waited for an unresponsive ZooKeeper, it blocked all other requests and the
// shutdown.
func TestBrokerLookupDoesNotBlockOtherCallers(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	cfg := cluster.Config{Name: "source", Lookup: zkconn.BrokerLookup{Address: silent.Addr().String()}}
	k := kafka{Set: clientsOf(t, cluster.RoleSource, cfg)}
	first, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { // the test waits for this goroutine
		_, err := k.Counts(first)
		ended <- err
	}()
	conn, err := silent.Accept()
	require.NoError(t, err)
	defer conn.Close()

	second, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = k.Counts(second)
	require.ErrorIs(t, err, context.Canceled)
	k.Close()
	require.Empty(t, ended, "the first request is still waiting")
	stop()
	require.ErrorIs(t, <-ended, context.Canceled)
}

// Regression test: a target address that belonged to an HTTP server was reported only as "unexpected EOF".
func TestClosedConnectionIsExplained(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ReadTimeout = 100 * time.Millisecond
	server.Start()
	defer server.Close()
	cfg := cluster.Config{Name: "target", Bootstrap: []string{server.Listener.Addr().String()}}
	k := kafka{Set: clientsOf(t, cluster.RoleTarget, cfg)}
	_, err := k.Counts(t.Context())
	var explained *cluster.DisconnectError
	require.ErrorAs(t, err, &explained)
}

func TestHiddenTopicsAreDistinguishedFromMissingTopics(t *testing.T) {
	t.Parallel()
	describe := kfake.ACL{
		Resource: kmsg.ACLResourceTypeTopic, Name: "missing", Pattern: kmsg.ACLResourcePatternTypeLiteral,
		Operation: kmsg.ACLOperationDescribe, Allow: true,
	}
	source, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.EnableACLs(), kfake.SeedTopics(1, "hidden"),
		kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "mirror", "secret", describe))
	require.NoError(t, err)
	defer source.Close()
	cfg := cluster.Config{
		Name: "a", Bootstrap: source.ListenAddrs(), SASL: cluster.SASL{Mechanism: "PLAIN", Username: "mirror", Password: "secret"},
	}.WithRole(cluster.RoleSource)
	k := kafka{Set: clientsOf(t, cluster.RoleSource, cfg)}

	hidden, err := k.HiddenTopics(t.Context(), "hidden", "missing")
	require.NoError(t, err)
	require.Len(t, hidden, 1)
	var denied *cluster.AuthorizationError
	require.ErrorAs(t, hidden["hidden"], &denied)
	require.Equal(t, cluster.Identity{Cluster: "source cluster a", Principal: "User:mirror"}, denied.Identity)
	require.Equal(t, cluster.TopicACL("Describe", "hidden"), denied.ACL)
}

func clientsOf(t *testing.T, role string, cfg cluster.Config) *clients.Set {
	t.Helper()
	set, err := clients.New(role, cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(set.Close)
	return set
}
