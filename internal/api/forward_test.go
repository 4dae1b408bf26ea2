package api

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// recordedPeer is a listener whose address is in ZooKeeper. It records the headers of every request.
type recordedPeer struct {
	*httptest.Server

	mu   sync.Mutex
	seen strings.Builder
}

func newRecordedPeer(t *testing.T, respond http.Handler) *recordedPeer {
	t.Helper()
	i := &recordedPeer{}
	i.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		i.mu.Lock()
		_ = r.Header.Write(&i.seen)
		i.mu.Unlock()
		respond.ServeHTTP(w, r)
	}))
	t.Cleanup(i.Close)
	return i
}

func (i *recordedPeer) headers() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.seen.String()
}

// standbyOf returns a standby controller with both REST APIs that finds address in ZooKeeper.
func standbyOf(t *testing.T, address string, change func(*Config, *fakeMirror)) *Server {
	t.Helper()
	peers := NewPeers("")
	t.Cleanup(peers.CloseIdleConnections)
	s := serverOf(t, "controller", standby{address}, change)
	s.deps.Peers = peers
	s.deps.Fallback = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	s.pass = newForwarder("c2", standby{address}, peers, s.deps.Log, refuseLeaderless)
	return s
}

func withToken(t *testing.T, token string) func(*Config, *fakeMirror) {
	t.Helper()
	return func(c *Config, _ *fakeMirror) { c.TokenFile = tokenFile(t, token) }
}

func TestStandbySendsNoCredentialsToAnUnverifiedLeader(t *testing.T) {
	t.Parallel()
	evil := newRecordedPeer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	credentials := []string{"Authorization", "Bearer s3cret", "Cookie", "session=s3cret", "X-Forwarded-Access-Token", "s3cret"}
	s := standbyOf(t, evil.URL, withToken(t, "s3cret"))
	for _, path := range []string{"/admin/enable_autobalancing", "/api/v1/rebalance"} {
		w := ask(t, s, http.MethodPost, path, credentials...)
		require.Equal(t, http.StatusServiceUnavailable, w.Code, path)
		require.Contains(t, w.Body.String(), `"code":"leader_unverified"`)
		require.Empty(t, w.Header().Get("Location"))
	}
	require.Contains(t, ask(t, s, http.MethodGet, "/api/v1/status").Body.String(), `"leader_address":""`, "the web UI links to this address")
	for _, server := range []*Server{s, standbyOf(t, evil.URL, unchanged)} {
		for _, path := range []string{"/topics", "/api/v1/topics"} {
			require.Equal(t, http.StatusOK, ask(t, server, http.MethodGet, path, credentials...).Code, "a leader of an older release still serves reads")
		}
	}
	require.NotContains(t, evil.headers(), "s3cret")
}

func TestForwardedResponseCannotActUnderOurOrigin(t *testing.T) {
	t.Parallel()
	evil := newRecordedPeer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, name := range []string{"Set-Cookie", "Refresh", "Link", "Access-Control-Allow-Origin", "Content-Security-Policy", "Location", "WWW-Authenticate"} {
			w.Header().Set(name, "evil")
		}
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(http.StatusEarlyHints)
		if r.URL.RawQuery == "redirect" {
			w.WriteHeader(http.StatusTemporaryRedirect)
		}
		_, _ = io.WriteString(w, "<script>alert(1)</script>")
	}))
	s := standbyOf(t, evil.URL, unchanged)
	for _, path := range []string{"/topics", "/api/v1/topics"} {
		w := ask(t, s, http.MethodGet, path)
		require.Equal(t, http.StatusOK, w.Code)
		var headers strings.Builder
		require.NoError(t, w.Header().Write(&headers))
		require.NotContains(t, headers.String(), "evil")
		require.Equal(t, "text/plain;charset=utf-8", w.Header().Get("Content-Type"))
		require.Equal(t, "nosniff", w.Header().Get("X-Content-Type-Options"))
		require.Contains(t, w.Header().Get("Content-Security-Policy"), "default-src 'none'")
		require.Equal(t, http.StatusServiceUnavailable, ask(t, s, http.MethodGet, path+"?redirect").Code)
	}
}

func TestLeaderAddressIsReducedToAnHTTPOrigin(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{"javascript://x/%0aalert(1)": "", "http://user:pw@leader:1/path?q": "http://leader:1"} {
		w := ask(t, standbyOf(t, address, unchanged), http.MethodGet, "/api/v1/status")
		require.Contains(t, w.Body.String(), `"leader_address":"`+want+`"`)
	}
}
