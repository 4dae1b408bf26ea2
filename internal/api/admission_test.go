package api

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// harnessWithConfig returns a harness whose server uses a modified Config.
func harnessWithConfig(t *testing.T, change func(*Config)) harness {
	t.Helper()
	h := newHarness(t)
	cfg := DefaultConfig()
	change(&cfg)
	h.reg = prometheus.NewRegistry()
	h.server = newServer(t, cfg, RouteDeps{Log: hclog.NewNullLogger(), Mirror: h.mirror, Events: h.log, Registry: h.reg, Identity: h.server.deps.Identity})
	return h
}

func TestFullPoolRejectsRequestsButNotProbes(t *testing.T) {
	t.Parallel()
	h := harnessWithConfig(t, func(c *Config) { c.MaxRequests, c.MaxWaits = 1, 1 })
	h.mirror.partitions = []status.Partition{partition("orders", 0, 0)}
	busy := func(path string) bool {
		code, header, body := h.do(t, http.MethodGet, path)
		if code != http.StatusServiceUnavailable {
			require.Equal(t, http.StatusOK, code, path)
			return false
		}
		require.Contains(t, body, `"code":"busy"`)
		require.Equal(t, "1", header.Get("Retry-After"))
		return true
	}
	for range 3 { // a finished request no longer counts toward the concurrency limit
		require.False(t, busy("/api/v1/status"))
		require.False(t, busy("/api/v1/events"))
	}
	require.True(t, h.server.admission.anonymous.pools[poolWaits].slots.TryAcquire())
	require.True(t, busy("/api/v1/wait?topic=orders"))
	require.True(t, busy("/api/v1/events?wait=30s"))
	require.False(t, busy("/api/v1/status"), "long polls must not block other requests")
	require.True(t, h.server.admission.anonymous.pools[poolRequests].slots.TryAcquire())
	require.True(t, busy("/api/v1/status"))
	require.True(t, busy("/ui/"))
	for _, path := range []string{"/healthz", "/readyz", "/startupz", "/metrics"} {
		require.False(t, busy(path))
	}
	_, _, metrics := h.do(t, http.MethodGet, "/metrics")
	require.Contains(t, metrics, `causeway_network_requests_refused_total{pool="anonymous_requests",route="default"} 2`)
	require.Contains(t, metrics, `causeway_network_idle_ratio{pool="anonymous_waits",route="default"} 0`)
}

// The clients connect and then send nothing, incomplete headers, or data that is not HTTP.
func TestIdleConnectionsDoNotBlockNewClients(t *testing.T) {
	t.Parallel()
	const total = 50
	clients := 200
	if testkit.Long() {
		clients = 10_000
	}
	h := harnessWithConfig(t, func(c *Config) {
		c.Connections = network.Quotas{PerAddress: 2 * clients, Total: total}
		c.HeaderTimeout = time.Hour // only an eviction frees a connection
		c.DrainTimeout = time.Millisecond
	})
	base, stop := startServer(t, h)
	defer func() { require.NoError(t, stop()) }()
	address := base[len("http://"):]
	dial := func(text string) net.Conn {
		conn, err := (&net.Dialer{Timeout: testkit.Timeout}).DialContext(t.Context(), "tcp", address)
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		_, _ = conn.Write([]byte(text))
		return conn
	}
	for i := range clients {
		dial([]string{"", "GET /healthz HTTP/1.1\r\nHost: localhost\r\nX-Slow: ", "\x16\x03\x01garbage\r\n\r\n", strings.Repeat("x", 100)}[i%4])
	}
	for range 3 {
		conn := dial("GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
		require.NoError(t, conn.SetDeadline(time.Now().Add(testkit.Timeout)))
		response, err := io.ReadAll(conn)
		require.NoError(t, err)
		require.Contains(t, string(response), "HTTP/1.1 200")
		require.Contains(t, string(response), "causeway_network_connections_evicted_total")
	}
	found, err := h.reg.Gather()
	require.NoError(t, err)
	for _, family := range found {
		if family.GetName() == "causeway_network_connections" {
			require.LessOrEqual(t, family.GetMetric()[0].GetGauge().GetValue(), float64(total))
			return
		}
	}
	require.Fail(t, "connections are not counted")
}
