package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Routes gives the API access to the routes of a process. Errors wrap the sentinel errors of package route.
type Routes interface {
	// Hosted returns both directions of all routes, sorted by key. It does no I/O.
	Hosted() []HostedRoute
	// Clusters returns the sorted names of the clusters in the configuration.
	Clusters() []string
	// Problem returns the reason why Hosted may be incomplete, or nil. It does no I/O.
	Problem() error
	// Refresh makes Hosted include the routes that other processes have just added.
	Refresh(ctx context.Context) error
	Add(ctx context.Context, spec route.Spec) error
	Remove(ctx context.Context, name string) error
}

// HostedRoute is one direction of a route in this process.
type HostedRoute struct {
	route.Entry

	Key             string // see route.Route.Key
	Label, Opposite string // see RouteInfo

	Server *RouteServer // nil if the route is not running
	Err    error        // why the route is not running; nil while it is starting
}

// Listed omits the directions that have no topics.
func Listed(all []HostedRoute) []HostedRoute {
	return slices.DeleteFunc(slices.Clone(all), func(h HostedRoute) bool { return h.Label == "" })
}

// StoppedStatus returns the verdict on a route that has no server.
func (h *HostedRoute) StoppedStatus() status.Route {
	cause := status.RouteStarting.OfRoute("")
	if h.Err != nil {
		code := status.RouteFailed
		if errors.Is(h.Err, route.ErrNotAllowed) {
			code = status.RouteNotAllowed
		}
		cause = code.OfRoute(strings.ReplaceAll(h.Err.Error(), "\n", "; "))
	}
	r := status.OfStopped(cause, time.Now()).Route
	r.Name = h.Name
	return r
}

// gather returns the metrics of one direction. Its components know only its key, but the dashboards and the alerts of a
// route must continue after a failback.
func (h *HostedRoute) gather() ([]*dto.MetricFamily, error) {
	families, err := h.Server.deps.Registry.Gather()
	if h.Label == h.Key {
		return families, err
	}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			if i := slices.IndexFunc(m.GetLabel(), func(l *dto.LabelPair) bool { return l.GetName() == "route" }); i >= 0 {
				m.Label = slices.Clone(m.GetLabel()) // the collector owns the slice and its elements
				m.Label[i] = &dto.LabelPair{Name: new("route"), Value: &h.Label}
			}
		}
	}
	return families, err
}
