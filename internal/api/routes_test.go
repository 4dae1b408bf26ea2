package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

type listedRoutes struct {
	onlyRoute

	hosted  []HostedRoute
	problem error
	unread  error // a problem that Refresh solves
}

func (f *listedRoutes) Hosted() []HostedRoute { return f.hosted }
func (f *listedRoutes) Problem() error        { return cmp.Or(f.problem, f.unread) }

func (f *listedRoutes) Refresh(context.Context) error { f.unread = nil; return nil }

// newProcessHarness returns the server of a process that has one healthy route, which is called "good".
func newProcessHarness(t *testing.T) (harness, *listedRoutes) {
	t.Helper()
	h, routes := newHarness(t), &listedRoutes{}
	var err error
	h.server, err = New(DefaultConfig(), Deps{Log: hclog.NewNullLogger(), Registry: prometheus.NewRegistry(), Routes: routes})
	require.NoError(t, err)
	h.mirror.partitions = []status.Partition{partition("orders", 0, 0)}
	good := HostedRoute{Server: h.server.ForRoute(Deps{
		Log: hclog.NewNullLogger(), Mirror: h.mirror, Events: h.log, Registry: prometheus.NewRegistry(),
		Identity: Identity{Route: route.Route{Name: "good"}},
	})}
	good.Name = "good"
	routes.hosted = []HostedRoute{good}
	return h, routes
}

func TestRouteThatIsNotRunningIsNotReady(t *testing.T) {
	t.Parallel()
	h, routes := newProcessHarness(t)
	failed, starting := HostedRoute{Err: errors.New("unknown cluster")}, HostedRoute{}
	failed.Name, starting.Name = "failed", "starting"
	routes.hosted = append(routes.hosted, failed, starting)
	for name, want := range map[string]int{
		"": http.StatusServiceUnavailable, "good": http.StatusOK,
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
	for query, want := range map[string]int{"": http.StatusServiceUnavailable, "route=good": http.StatusOK, "topic=orders": http.StatusOK} {
		code, _, body = h.do(t, http.MethodGet, "/api/v1/wait?"+query)
		require.Equal(t, want, code, "%s: %s", query, body)
	}
	_, list := get[RouteList](t, h.server, "/api/v1/routes")
	require.False(t, list.Healthy)
	require.Equal(t, http.StatusServiceUnavailable, send(t, h.server, http.MethodGet, "/readyz").Code)
	_, only := get[Status](t, h.server, "/api/v1/status")
	require.False(t, only.Route.Healthy)
	require.True(t, status.Has(only.Route.Conditions, status.RoutesUnknown))
}
