package api

import (
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHostIsCheckedWithoutAToken(t *testing.T) {
	t.Parallel()
	machine, err := os.Hostname()
	require.NoError(t, err)
	s := standbyOf(t, "", func(c *Config, _ *fakeMirror) {
		c.AllowedHosts, c.ListenHost = []string{"Mirror.example.com", "*.svc"}, "listen-name"
		c.AuthDisabled = true
	})
	s.peers.address = "http://advertised:8080"
	h := s.protect(&net.TCPAddr{})
	for host, allowed := range map[string]bool{
		"127.0.0.1:1": true, "10.1.2.3": true, "[::1]:8080": true, "localhost:9": true, "ui.localhost": true, machine: true,
		"advertised:80": true, "listen-name": true, "MIRROR.example.com.:443": true, "a.b.svc": true,
		"evil.example": false, "localhost.evil.example": false, "127.0.0.1.evil.example": false, "evilsvc": false,
		"xmirror.example.com": false, machine + ".evil.example": false,
	} {
		for _, row := range [][2]string{{"GET", "/api/v1/status"}, {"GET", "/topics"}, {"POST", "/api/v1/rebalance"}, {"POST", "/topics"}} {
			require.Equal(t, allowed, send(t, h, row[0], "http://"+host+row[1]).Code != http.StatusForbidden, "%s %v", host, row)
		}
	}
	for _, path := range []string{"/healthz", "/readyz", "/startupz", "/metrics"} {
		w := send(t, h, http.MethodGet, "http://any.example"+path)
		require.NotEqual(t, http.StatusForbidden, w.Code, path)
		require.NotContains(t, w.Body.String(), "orders-")
	}
}

func TestHostIsCheckedWithATokenOnlyIfHostsAreListed(t *testing.T) {
	t.Parallel()
	for want, hosts := range map[int][]string{http.StatusOK: nil, http.StatusForbidden: {"mirror"}} {
		s := serverOf(t, "controller", nil, func(c *Config, _ *fakeMirror) { c.TokenFile, c.AllowedHosts = tokenFile(t, "s3cret"), hosts })
		require.Equal(t, want, send(t, s.protect(&net.TCPAddr{}), http.MethodGet, "http://other/api/v1/openapi.yaml").Code)
	}
}

func TestProtectedReadsNeedTheToken(t *testing.T) {
	t.Parallel()
	_, operations := readDescription(t)
	open := []string{"/", "/ui/", "/healthz", "/readyz", "/startupz", "/api/v1/openapi.yaml"}
	protect := func(c *Config, _ *fakeMirror) { c.TokenFile, c.ProtectReads = tokenFile(t, "s3cret"), true }
	for _, role := range roles() {
		s := serverOf(t, role, leader{fakeAdmin{}}, protect)
		for _, o := range operations {
			if o.method != http.MethodGet || !slices.Contains(o.roles, role) {
				continue
			}
			path := strings.ReplaceAll(o.path, "{topic}", "orders")
			w := send(t, s, o.method, path, "Authorization", "Bearer guess")
			require.Equal(t, slices.Contains(open, path), w.Code != http.StatusUnauthorized, "%s: %s", role, path)
		}
		require.NotContains(t, send(t, s, http.MethodGet, "/readyz", "Authorization", "Bearer guess").Body.String(), "orders")
		require.Contains(t, send(t, s, http.MethodGet, "/readyz", "Authorization", "Bearer s3cret").Body.String(), "orders")
		require.Equal(t, http.StatusOK, send(t, s, http.MethodGet, "/metrics", "Authorization", "Bearer s3cret").Code)
	}
	s := standbyOf(t, "", protect)
	require.Equal(t, http.StatusUnauthorized, send(t, s, http.MethodGet, "/topics").Code)
	require.NotEqual(t, http.StatusUnauthorized, send(t, s, http.MethodGet, "/health").Code)
}
