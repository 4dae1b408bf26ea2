package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

type fakeRoutes struct {
	hosted  []HostedRoute
	problem error
	unread  error // a problem that Refresh solves
	err     error // the error of every call that does I/O
}

func (f *fakeRoutes) Hosted() []HostedRoute                  { return f.hosted }
func (*fakeRoutes) Clusters() []string                       { return []string{"a", "b"} }
func (f *fakeRoutes) Problem() error                         { return cmp.Or(f.problem, f.unread) }
func (f *fakeRoutes) Refresh(context.Context) error          { f.unread = nil; return f.err }
func (f *fakeRoutes) Add(context.Context, route.Spec) error  { return f.err }
func (f *fakeRoutes) Remove(context.Context, route.ID) error { return f.err }

// newProcessHarness returns the server of a process that has one healthy route.
func newProcessHarness(t *testing.T) (harness, *fakeRoutes) {
	t.Helper()
	h := newHarness(t)
	h.mirror.partitions = []status.Partition{partition("orders", 0, 0)}
	return h, routesOf(h.server)
}

func TestRouteThatIsNotRunningIsNotReady(t *testing.T) {
	t.Parallel()
	h, routes := newProcessHarness(t)
	failed, starting := HostedRoute{Listed: true, Err: errors.New("unknown cluster")}, HostedRoute{Listed: true}
	failed.Name, starting.Name = "failed", "starting"
	routes.hosted = append(routes.hosted, failed, starting)
	for name, want := range map[string]int{
		"": http.StatusServiceUnavailable, "default": http.StatusOK,
		"failed": http.StatusServiceUnavailable, "starting": http.StatusServiceUnavailable, "typo": http.StatusServiceUnavailable,
	} {
		code, _, body := h.do(t, http.MethodGet, "/readyz?route="+name)
		require.Equal(t, want, code, "%s: %s", name, body)
	}
}

func TestUnsupportedMethodOnAnUnknownRouteIsNotAllowed(t *testing.T) {
	t.Parallel()
	h, _ := newProcessHarness(t)
	for _, method := range []string{http.MethodTrace, http.MethodPost} {
		code, _, body := h.do(t, method, "/api/v1/routes/typo")
		require.Equal(t, http.StatusMethodNotAllowed, code, "%s: %s", method, body)
	}
}

func TestOnlyKnownRouteDoesNotHideAnIncompleteListOfRoutes(t *testing.T) {
	t.Parallel()
	h, routes := newProcessHarness(t)
	routes.unread = errors.New("the stored routes have not been read yet")
	code, _, body := h.do(t, http.MethodGet, "/api/v1/wait")
	require.Equal(t, http.StatusOK, code, body)

	routes.problem = errors.New("the stored routes are unreadable")
	for query, want := range map[string]int{"": http.StatusServiceUnavailable, "route=default": http.StatusOK, "topic=orders": http.StatusOK} {
		code, _, body = h.do(t, http.MethodGet, "/api/v1/wait?"+query)
		require.Equal(t, want, code, "%s: %s", query, body)
	}
	_, list := get[RouteList](t, h.server, "/api/v1/routes")
	require.False(t, list.Healthy)
	require.Equal(t, http.StatusServiceUnavailable, send(t, h.server, http.MethodGet, "/readyz").Code)
}

func TestOnlyARestoreAddsAReverseDirection(t *testing.T) {
	t.Parallel()
	h, routes := newProcessHarness(t)
	routes.err = route.ErrExists // the response to a definition that has passed the check
	for _, row := range []struct {
		query, fields string
		want          int
	}{
		{"", `"name":"x"`, http.StatusConflict},
		{"", `"name":"x.reverse"`, http.StatusUnprocessableEntity},
		{"", `"name":"x.forward"`, http.StatusUnprocessableEntity},
		{"restore=true", `"name":"x","direction":"reverse"`, http.StatusConflict},
		{"restore=true", `"name":"x.reverse"`, http.StatusUnprocessableEntity},
		{"", `"name":"x","direction":"reverse"`, http.StatusUnprocessableEntity},
	} {
		w, body := httptest.NewRecorder(), strings.NewReader(`{"source":"a","target":"b",`+row.fields+`}`)
		h.server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/api/v1/routes?"+row.query, body))
		require.Equal(t, row.want, w.Code, "%+v: %s", row, w.Body)
	}
}
