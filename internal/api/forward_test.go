package api

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

// recordedPeer is an HTTP server that simulates a process whose address is registered in ZooKeeper. It records the
// headers of every request.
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

// standbyOf returns a standby controller that serves both REST APIs and whose leader is registered at address.
func standbyOf(t *testing.T, address string, change func(*Config, *fakeMirror)) *Server {
	t.Helper()
	peers := NewPeerTransport("", "")
	t.Cleanup(peers.CloseIdleConnections)
	s := serverOf(t, "controller", standby{address}, change)
	s.peers.transport = peers
	routeOf(s).deps.Fallback = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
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
		w := send(t, s, http.MethodPost, path, credentials...)
		require.Equal(t, http.StatusServiceUnavailable, w.Code, path)
		require.Contains(t, w.Body.String(), `"code":"leader_unverified"`)
		require.Empty(t, w.Header().Get("Location"))
	}
	for _, server := range []*Server{s, standbyOf(t, evil.URL, unchanged)} {
		for _, path := range []string{"/topics", "/api/v1/topics"} {
			require.Equal(t, http.StatusOK, send(t, server, http.MethodGet, path, credentials...).Code, "an unverified leader still serves reads")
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
		if r.URL.Query().Has("redirect") {
			w.WriteHeader(http.StatusTemporaryRedirect)
		}
		_, _ = io.WriteString(w, "<script>alert(1)</script>")
	}))
	s := standbyOf(t, evil.URL, unchanged)
	for _, path := range []string{"/topics", "/api/v1/workers"} {
		w := send(t, s, http.MethodGet, path)
		require.Equal(t, http.StatusOK, w.Code)
		var headers strings.Builder
		require.NoError(t, w.Header().Write(&headers))
		require.NotContains(t, headers.String(), "evil")
		require.Equal(t, "text/plain;charset=utf-8", w.Header().Get("Content-Type"))
		require.Equal(t, "nosniff", w.Header().Get("X-Content-Type-Options"))
		require.Contains(t, w.Header().Get("Content-Security-Policy"), "default-src 'none'")
		require.Equal(t, http.StatusServiceUnavailable, send(t, s, http.MethodGet, path+"?redirect").Code)
	}
}

func TestLeaderAddressIsReducedToAnHTTPOrigin(t *testing.T) {
	t.Parallel()
	leader := newRecordedPeer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.RequestURI) }))
	w := send(t, standbyOf(t, strings.Replace(leader.URL, "//", "//user:pw@", 1)+"/path?q", unchanged), http.MethodGet, "/api/v1/topics")
	require.Equal(t, "/api/v1/topics?direction=forward&route=default", w.Body.String())
	require.NotContains(t, leader.headers(), "Authorization")
	w = send(t, standbyOf(t, "javascript://x/%0aalert(1)", unchanged), http.MethodGet, "/api/v1/workers")
	require.Equal(t, http.StatusServiceUnavailable, w.Code)
}

func TestStandbyForwardsEveryDocumentedRequest(t *testing.T) {
	t.Parallel()
	leader := newRecordedPeer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusTeapot)
		_, _ = io.Copy(w, r.Body)
	}))
	s, leaderless := standbyOf(t, leader.URL, unchanged), standbyOf(t, "", unchanged)
	_, operations := readDescription(t)
	for _, o := range operations {
		servedLocally := o.node["x-forwarded"] == false
		if !strings.HasPrefix(o.path, "/api/v1/") || servedLocally || !slices.Contains(o.roles, "controller") {
			continue
		}
		path := strings.NewReplacer("{name}", "default", "{", "", "}", "").Replace(o.path)
		sent, forwarded := "the body", "the body"
		if isWrite(o.method) && o.node["requestBody"] == nil {
			code, _ := call(t, s, o.method, path, sent)
			require.Equal(t, http.StatusUnprocessableEntity, code, "%s %s", o.method, path)
			sent, forwarded = "{}", ""
		}
		code, body := call(t, s, o.method, path, sent)
		require.Equal(t, []any{http.StatusTeapot, forwarded}, []any{code, body}, "%s %s", o.method, path)
		if table(o.node, "responses")["503"] == nil || o.path == "/api/v1/history" {
			continue // see TestProcessServesWhatItSeesIfNoLeaderResponds
		}
		code, body = call(t, leaderless, o.method, path, "")
		require.Equal(t, http.StatusServiceUnavailable, code, "%s %s", o.method, path)
		require.Contains(t, body, `"code":"no_leader"`)
	}
	for _, own := range []string{"/healthz", "/metrics", "/ui/"} {
		require.Equal(t, http.StatusOK, send(t, s, http.MethodGet, own).Code, own)
	}
	send(t, s, http.MethodGet, "/api/v1/events", "Last-Event-ID", "42")
	require.Contains(t, leader.headers(), "Last-Event-Id: 42")
}

func TestStandbyShowsTheLeadersRouteWithItsOwnIdentity(t *testing.T) {
	t.Parallel()
	leader := newRecordedPeer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		respond(w, http.StatusOK, Status{ID: "c1", Version: "v0", Leader: "c1", Workers: 3, Route: status.Route{State: status.StateDegraded}})
	}))
	_, got := get[Status](t, standbyOf(t, leader.URL, unchanged), "/api/v1/status")
	got.UptimeSeconds = 0
	require.Equal(t, Status{ID: "w1", Role: "controller", Version: "v1", Leader: "c1", Workers: 3, Route: status.Route{State: status.StateDegraded}}, got)
}
