package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Routes gives the API access to the routes of a process. Errors wrap the sentinel errors of package route.
type Routes interface {
	// Hosted returns both directions of all routes, sorted by ID. It does no I/O.
	Hosted() []HostedRoute
	// Clusters returns the sorted names of the clusters in the configuration.
	Clusters() []string
	// Problem returns the reason why Hosted may be incomplete, or nil. It does no I/O.
	Problem() error
	// Refresh makes Hosted include the routes that other processes have just added.
	Refresh(ctx context.Context) error
	Add(ctx context.Context, spec route.Spec) error
	// Remove removes a reverse direction, or a forward direction together with its reverse direction.
	Remove(ctx context.Context, id route.ID) error
}

// HostedRoute is one direction of a route in this process.
type HostedRoute struct {
	route.Entry

	Listed, HasOpposite bool // see RouteInfo
	// ReverseUnknown is true if the route may have a stored reverse direction that this process has not read yet.
	ReverseUnknown bool

	Server *RouteServer // nil if the route is not running
	Err    error        // why the route is not running; nil while it is starting
	// CreateState starts the route with an empty state. It is nil unless the cluster with its state was replaced.
	CreateState func(context.Context) error
}

// Listed omits the directions that have no topics.
func Listed(all []HostedRoute) []HostedRoute {
	return slices.DeleteFunc(slices.Clone(all), func(h HostedRoute) bool { return !h.Listed })
}

// ListsBothDirections reports whether a route has topics in both of its directions.
func ListsBothDirections(all []HostedRoute, name string) bool {
	forward, _ := findDirection(all, route.ID{Name: name, Direction: route.Forward})
	reverse, _ := findDirection(all, route.ID{Name: name, Direction: route.Reverse})
	return forward.Listed && reverse.Listed
}

func findDirection(all []HostedRoute, id route.ID) (HostedRoute, bool) {
	i := slices.IndexFunc(all, func(h HostedRoute) bool { return h.ID() == id })
	if i < 0 {
		return HostedRoute{}, false
	}
	return all[i], true
}

// notRunningError returns the response for a direction that has no server.
func (h *HostedRoute) notRunningError() error {
	return retrySoon("unavailable", fmt.Sprintf("route %s is not running: %s", h.ID(), h.StoppedStatus().Reason))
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
	r := status.OfStopped(h.Name, cause, time.Now()).Route
	r.Name = h.Name
	return r
}
