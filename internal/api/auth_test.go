package api

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
)

// tokenFile writes a token to a temporary file and returns its path.
func tokenFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// send serves one request and returns the response. header holds alternating names and values.
func send(t *testing.T, h http.Handler, method, path string, header ...string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, path, http.NoBody)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestWritesNeedTheToken(t *testing.T) {
	t.Parallel()
	path := tokenFile(t, "\n s3cret \n")
	s := serverOf(t, "controller", leader{fakeAdmin{}}, func(c *Config, _ *fakeMirror) { c.TokenFile = path })
	const write = "/api/v1/rebalance"
	for _, row := range []struct {
		name, method, path, authorization string
		code                              int
		challenge                         string
	}{
		{"none", "POST", write, "", 401, `Bearer realm="causeway"`},
		{"another scheme", "POST", write, "Basic s3cret", 401, `Bearer realm="causeway"`},
		{"no scheme", "POST", write, "s3cret", 401, `Bearer realm="causeway"`},
		{"wrong", "POST", write, "Bearer s3creT", 401, `Bearer realm="causeway", error="invalid_token"`},
		{"prefix of the token", "POST", write, "Bearer s3cre", 401, `Bearer realm="causeway", error="invalid_token"`},
		{"empty", "POST", write, "Bearer ", 401, `Bearer realm="causeway", error="invalid_token"`},
		{"correct", "POST", write, "Bearer s3cret", 202, ""},
		{"correct, with different case and spacing", "POST", write, "bearer  s3cret ", 202, ""},
		{"delete", "DELETE", "/api/v1/topics/orders", "", 401, `Bearer realm="causeway"`},
		{"unknown path", "PUT", "/api/v1/nosuch", "", 404, ""},
		{"unsupported method", "PUT", "/api/v1/workers", "", 405, ""},
		{"read", "GET", "/api/v1/workers", "", 200, ""},
		{"head", "HEAD", "/api/v1/workers", "", 200, ""},
		{"read with a wrong token", "GET", "/api/v1/workers", "Bearer x", 200, ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			w := send(t, s, row.method, row.path, "Authorization", row.authorization)
			require.Equal(t, row.code, w.Code, w.Body)
			require.Equal(t, row.challenge, w.Header().Get("WWW-Authenticate"))
			require.NotContains(t, w.Body.String(), "s3cre")
			if row.code == http.StatusUnauthorized {
				require.Equal(t, "application/json", w.Header().Get("Content-Type"))
				require.Contains(t, w.Body.String(), `"code":"unauthorized"`)
			}
		})
	}
}

func TestReadOnlyRejectsEveryDocumentedWrite(t *testing.T) {
	t.Parallel()
	_, operations := readDescription(t)
	for _, role := range roles() {
		s := serverOf(t, role, leader{fakeAdmin{}}, func(c *Config, _ *fakeMirror) { c.TokenFile, c.ReadOnly = tokenFile(t, "s3cret"), true })
		for _, o := range operations {
			if o.method == http.MethodGet || o.path == CommitPath || !slices.Contains(o.roles, role) {
				continue
			}
			path := strings.NewReplacer("{name}", "default", "{topic}", "orders", "{partition}", "3", "{id}", "w1").Replace(o.path)
			response := send(t, s, o.method, path, "Authorization", "Bearer s3cret")
			require.Equal(t, http.StatusForbidden, response.Code, "%s: %s %s", role, o.method, path)
			require.Contains(t, response.Body.String(), `"read_only"`)
		}
		require.Equal(t, http.StatusOK, send(t, s, http.MethodGet, "/api/v1/status").Code)
	}
}

func TestUReplicatorAPIRequiresToken(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	cfg := DefaultConfig()
	cfg.TokenFile = tokenFile(t, "s3cret")
	var rate float64
	s := newServer(t, cfg, RouteDeps{
		Log: hclog.NewNullLogger(), Mirror: h.mirror, Events: h.log, Registry: prometheus.NewRegistry(), Identity: h.server.deps.Identity,
		Fallback: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { rate = 5 }),
	})
	const path = "/ratelimiter?messagerate=5"
	require.Equal(t, http.StatusUnauthorized, send(t, s, http.MethodPut, path).Code)
	require.Zero(t, rate)
	require.Equal(t, http.StatusOK, send(t, s, http.MethodPut, path, "Authorization", "Bearer s3cret").Code)
	require.InDelta(t, 5, rate, 0)
}

// A rotated token takes effect immediately. While the token file is unreadable or empty, all write requests are
// rejected.
func TestTokenRotationTakesEffectImmediately(t *testing.T) {
	t.Parallel()
	path := tokenFile(t, "first")
	s := serverOf(t, "controller", leader{fakeAdmin{}}, func(c *Config, _ *fakeMirror) { c.TokenFile = path })
	code := func(token string) int {
		return send(t, s, http.MethodPost, "/api/v1/rebalance", "Authorization", "Bearer "+token).Code
	}
	require.Equal(t, http.StatusAccepted, code("first"))
	require.NoError(t, os.WriteFile(path, []byte("other"), 0o600))
	require.Equal(t, http.StatusUnauthorized, code("first"))
	require.Equal(t, http.StatusAccepted, code("other"))
	require.NoError(t, os.WriteFile(path, []byte(" \n"), 0o600))
	require.Equal(t, http.StatusServiceUnavailable, code(""))
	require.NoError(t, os.Remove(path))
	require.Equal(t, http.StatusServiceUnavailable, code("other"))
	require.Equal(t, http.StatusOK, send(t, s, http.MethodGet, "/api/v1/status").Code)
}

// Without a token, any website could make a browser submit a form to the API (cross-site request forgery).
func TestCrossOriginWritesAreRejected(t *testing.T) {
	t.Parallel()
	s := serverOf(t, "controller", nil, unchanged)
	for _, row := range []struct {
		name, method, site, origin string
		code                       int
	}{
		{"not a browser", "POST", "", "", 202},
		{"same origin", "POST", "same-origin", "http://example.com", 202},
		{"same origin, browser without Sec-Fetch-Site", "POST", "", "http://example.com", 202},
		{"another site", "POST", "cross-site", "http://other.example", 403},
		{"another site, browser without Sec-Fetch-Site", "POST", "", "http://other.example", 403},
		{"another port of this host", "POST", "same-site", "http://example.com:81", 403},
		{"a link", "GET", "cross-site", "", 200},
	} {
		path := map[string]string{"POST": "/api/v1/topics/orders/pause", "GET": "/api/v1/status"}[row.method]
		w := send(t, s, row.method, path, "Sec-Fetch-Site", row.site, "Origin", row.origin)
		require.Equal(t, row.code, w.Code, row.name)
		if row.code == http.StatusForbidden {
			require.Contains(t, w.Body.String(), `"code":"cross_origin"`, row.name)
		}
	}
}

func TestStandbyForwardsTokenOnUReplicatorPaths(t *testing.T) {
	t.Parallel()
	member := memberWith(t, "s3cret")
	send(t, standbyOf(t, member.URL, withToken(t, "s3cret")), http.MethodPost, "/topics/a", "Authorization", "Bearer s3cret")
	require.Contains(t, member.headers(), "Authorization: Bearer s3cret")
}
