package ureplicator

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// launchSecure runs a controller with a configuration file, a certificate and a token.
func launchSecure(t *testing.T, zookeeper, id string, ca *testkit.Authority, tokenFile string) *instance {
	t.Helper()
	cert, key := ca.Files(t, id)
	p := launchWithFile(t, id, func(port int) string {
		return fmt.Sprintf(`
route: {source: {name: sjc1, bootstrap: ["127.0.0.1:1"]}, target: {name: dca1, bootstrap: ["127.0.0.1:2"]}, topics: {shared: true}}
coordination: {zookeeper: %q, cluster: mirrors}
server: {listen: "127.0.0.1:%d", tls: {cert_file: %s, key_file: %s, ca_file: %s}, auth: {token_file: %s}}
`, zookeeper, port, cert, key, ca.File, tokenFile)
	})

	peers := api.NewPeerTransport(ca.File, "")
	t.Cleanup(peers.CloseIdleConnections)
	p.URL = strings.Replace(p.URL, "http:", "https:", 1)
	p.Client.Transport = peers
	return p
}

// publishWorker publishes the address of a worker's API, as the worker would.
func publishWorker(t *testing.T, zookeeper, worker, address string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	cfg := helix.DefaultConfig()
	cfg.ZooKeeper, cfg.Cluster = zookeeper, "mirrors"
	s, err := helix.Open(ctx, cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(s.Close)
	record := helix.NewRecord(worker)
	record.Simple["address"] = address
	text, err := record.Encode()
	require.NoError(t, err)
	require.NoError(t, s.CreateAll(ctx, cfg.Cluster.Property("causeway", "workers", worker), text))
}

func TestControllersWithTLSAndATokenWorkTogether(t *testing.T) {
	t.Parallel()
	zookeeper := newChroot(t)
	ca := testkit.NewAuthority(t)
	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte("s3cret\n"), 0o600))
	first := launchSecure(t, zookeeper, "c1", ca, token)
	first.await("/api/v1/status", http.StatusOK, `"leader":"c1"`)
	second := launchSecure(t, zookeeper, "c2", ca, token)
	second.await("/topics", http.StatusOK, "No topic is added") // forwarded to the leader
	join(t, zookeeper, "mirrors", "w_1")
	second.await("/api/v1/workers", http.StatusOK, `"id":"w_1","state":"active"`)

	const body = `{"topic":"orders","numPartitions":2}`
	second.requireStatus(http.StatusUnauthorized, http.MethodPost, "/topics", body)
	second.Header.Set("Authorization", "Bearer s3cret")
	second.requireStatus(http.StatusOK, http.MethodPost, "/topics", body)
	second.requireStatus(http.StatusAccepted, http.MethodPost, "/api/v1/rebalance", "")
	first.Header.Set("Authorization", "Bearer s3cret")
	first.requireStatus(http.StatusAccepted, http.MethodPost, "/api/v1/rebalance", "")

	require.Contains(t, second.Get("/api/v1/status").Body, `"leader":"c1"`)

	pair, err := tls.LoadX509KeyPair(ca.Files(t, "w_1"))
	require.NoError(t, err)
	var leaked, challenged atomic.Bool
	worker := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			leaked.Store(true)
		}
		if r.Header.Get("Causeway-Peer-Challenge") != "" {
			challenged.Store(true)
		}
		one := status.Partition{Topic: "orders"}
		one.Add(status.TargetFailing, "reported over TLS")
		_ = json.NewEncoder(w).Encode(status.Report{Partitions: status.Partitions{&one}})
	}))
	worker.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	worker.StartTLS()
	defer worker.Close()
	publishWorker(t, zookeeper, "w_1", worker.URL)
	second.await("/api/v1/topics/orders", http.StatusOK, `"reason":"reported over TLS"`)
	require.True(t, challenged.Load())
	require.False(t, leaked.Load(), "the listener has a trusted certificate but did not prove that it has the token")
	for _, p := range []*instance{first, second} {
		require.Equal(t, program.OK, p.stop())
		require.NotContains(t, p.log.String(), "s3cret")
	}
}
