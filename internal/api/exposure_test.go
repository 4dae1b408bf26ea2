package api

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// connection names the address of a listener, and the two ends of a connection to it.
type connection struct{ listener, local, remote string }

var (
	fromOtherHost = connection{"::", "192.0.2.1", "192.0.2.2"}
	fromSidecar   = connection{"::", "192.0.2.1", "127.0.0.6"}
	fromSameHost  = connection{"::", "::1", "::1"}
	onLoopback    = connection{"127.0.0.1", "127.0.0.1", "127.0.0.1"}
)

// to returns a handler that passes each request to s as if it had arrived on the connection.
func (c connection) to(s *Server) http.Handler {
	address := func(ip string) net.Addr {
		return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(ip), 8080))
	}
	next := s.protect(address(c.listener))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, address(c.local)))
		r.Host = "localhost"
		r.RemoteAddr = address(c.remote).String()
		next.ServeHTTP(w, r)
	})
}

func TestCallerWithoutATokenGetsOnlyTheOpenOperations(t *testing.T) {
	t.Parallel()
	_, operations := readDescription(t)
	token := tokenFile(t, "s3cret")
	probes := []any{"public", "metrics"}
	reads := []any{"public", "metrics", "read"}
	everything := []any{"public", "metrics", "read", "viewer", "gateway", "operator"}
	for name, row := range map[string]struct {
		cfg  Config
		via  connection
		open []any
	}{
		"token":                    {Config{TokenFile: token}, fromOtherHost, probes},
		"token, same host":         {Config{TokenFile: token}, fromSameHost, probes},
		"token, loopback listener": {Config{TokenFile: token}, onLoopback, reads},
		"protect_reads false":      {Config{TokenFile: token, OpenReads: true}, fromOtherHost, reads},
		"protect_reads true":       {Config{TokenFile: token, ProtectReads: true}, onLoopback, []any{"public"}},
		"no token":                 {Config{}, fromOtherHost, probes},
		"no token, sidecar":        {Config{}, fromSidecar, probes},
		"no token, same host":      {Config{}, fromSameHost, everything},
		"disabled":                 {Config{AuthDisabled: true}, fromOtherHost, everything},
	} {
		for _, role := range roles() {
			s := serverOf(t, role, nil, func(c *Config, _ *fakeMirror) {
				c.TokenFile = row.cfg.TokenFile
				c.OpenReads = row.cfg.OpenReads
				c.ProtectReads = row.cfg.ProtectReads
				c.AuthDisabled = row.cfg.AuthDisabled
				c.Pprof = true
			})
			server := row.via.to(s)
			for _, o := range operations {
				if slices.Contains(o.roles, role) {
					w := send(t, server, o.method, requestFor(t, o, http.StatusOK).path)
					served := w.Code != http.StatusUnauthorized
					require.Equal(t, slices.Contains(row.open, o.node["x-access"]), served, "%s: %s %s", name, o.method, o.path)
				}
			}
			showsDetails := strings.Contains(send(t, server, http.MethodGet, "/readyz").Body.String(), "orders")
			require.Equal(t, slices.Contains(row.open, "read"), showsDetails, name)
		}
	}
}

func TestUReplicatorAPIIsOpenToOtherHostsOnlyWithoutAToken(t *testing.T) {
	t.Parallel()
	for want, change := range map[int]func(*Config, *fakeMirror){
		http.StatusOK:           unchanged,
		http.StatusUnauthorized: withToken(t, "s3cret"),
	} {
		s := serverOf(t, "controller", nil, change)
		routeOf(s).deps.Fallback = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		server := fromOtherHost.to(s)
		require.Equal(t, want, send(t, server, http.MethodGet, "/topics").Code)
		require.Equal(t, want, send(t, server, http.MethodDelete, "/topics/orders").Code)
		require.Equal(t, http.StatusOK, send(t, server, http.MethodGet, "/health").Code)
	}
}

func TestProcessesWithoutATokenReadFromEachOther(t *testing.T) {
	t.Parallel()
	worker := fromOtherHost.to(serverOf(t, "worker", nil, unchanged))
	require.Equal(t, http.StatusOK, send(t, worker, http.MethodGet, ReportPath, SessionHeader, "s1").Code)
	require.Equal(t, http.StatusNoContent, send(t, worker, http.MethodPost, CommitPath, SessionHeader, "s1").Code)

	leading := serverOf(t, "controller", nil, unchanged)
	leading.peers.session = "s1"
	controller := fromOtherHost.to(leading)
	require.Equal(t, http.StatusOK, send(t, controller, http.MethodGet, statusPath, SessionHeader, "s1").Code)
	for _, path := range []string{cutoversPath, "/api/v1/gaps/records", "/api/v1/topics"} {
		w := send(t, controller, http.MethodPost, path, SessionHeader, "s1")
		require.Equal(t, http.StatusUnauthorized, w.Code, path)
		require.Contains(t, w.Body.String(), "-tokenFile")
	}

	for _, w := range []*httptest.ResponseRecorder{
		send(t, worker, http.MethodGet, ReportPath),
		send(t, worker, http.MethodGet, ReportPath, SessionHeader, "s0"),
		send(t, controller, http.MethodGet, "/healthz", SessionHeader, "s0"),
	} {
		require.GreaterOrEqual(t, w.Code, http.StatusBadRequest)
		require.Equal(t, "none", w.Header().Get(SessionHeader), "the response must not reveal the session")
	}

	protected := fromOtherHost.to(serverOf(t, "worker", nil, withToken(t, "s3cret")))
	require.Equal(t, http.StatusUnauthorized, send(t, protected, http.MethodGet, ReportPath, SessionHeader, "s1").Code)
}

func TestStandbyForwardsAProtectedReadOnlyWithItsToken(t *testing.T) {
	t.Parallel()
	for want, leaderToken := range map[int]string{http.StatusOK: "s3cret", http.StatusServiceUnavailable: "other"} {
		leading := serverOf(t, "controller", nil, withToken(t, leaderToken))
		leading.peers.address = newRecordedPeer(t, fromOtherHost.to(leading)).URL
		standby := fromOtherHost.to(standbyOf(t, leading.peers.address, withToken(t, "s3cret")))
		require.Equal(t, want, send(t, standby, http.MethodGet, "/api/v1/workers", "Authorization", "Bearer s3cret").Code)
	}
}
