// Package apitest builds the API server of a process that has one route, for tests that use a fake mirror.
package apitest

import (
	"context"
	"net/http"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/route"
)

// New returns the server of a process whose only route has the given dependencies.
func New(tb testing.TB, cfg api.Config, deps api.RouteDeps) *api.Server {
	tb.Helper()
	return NewMember(tb, cfg, deps, "", nil)
}

// NewMember is like New, for a process that publishes an address or forwards requests. See api.Deps.
func NewMember(tb testing.TB, cfg api.Config, deps api.RouteDeps, address string, peers http.RoundTripper) *api.Server {
	tb.Helper()
	id, only := deps.Identity.Route, &oneRoute{}
	process, err := api.New(cfg, api.Deps{
		Log: deps.Log, Identity: deps.Identity, Registry: prometheus.NewRegistry(), Routes: only, Peers: peers, Address: address,
	})
	require.NoError(tb, err)
	only.Spec, only.Origin = route.Spec{Name: id.ID().Name, Source: id.Source, Target: id.Target}, route.OriginFile
	only.Listed = true
	only.Server = process.ForRoute(deps)
	return process
}

// oneRoute implements api.Routes for a route that cannot be changed.
type oneRoute struct{ api.HostedRoute }

// Hosted implements api.Routes.
func (o *oneRoute) Hosted() []api.HostedRoute { return []api.HostedRoute{o.HostedRoute} }

// Clusters implements api.Routes.
func (o *oneRoute) Clusters() []string {
	return slices.Compact(slices.Sorted(slices.Values([]string{o.Source, o.Target})))
}

// Problem implements api.Routes.
func (*oneRoute) Problem() error { return nil }

// Refresh implements api.Routes.
func (*oneRoute) Refresh(context.Context) error { return nil }

// Add implements api.Routes.
func (*oneRoute) Add(context.Context, route.Spec) error { return route.ErrUnsupported }

// Remove implements api.Routes.
func (*oneRoute) Remove(context.Context, route.ID) error { return route.ErrUnsupported }
