package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
)

// RouteParameter is the query parameter that selects a route. It is optional if the process has one route.
const RouteParameter = "route"

// CodeRouteRequired is the error code for a request that does not name one of several routes.
const CodeRouteRequired = "route_required"

// selectionRule says how an operation chooses its route.
type selectionRule int

const (
	// selectNamedRoute chooses the route that RouteParameter names, or else the only route. The rules below vary it.
	selectNamedRoute selectionRule = iota
	// selectRouteInPath uses the path parameter "name" instead.
	selectRouteInPath
	// selectDefaultRoute chooses the default route among several, because uReplicator's clients know only one route.
	selectDefaultRoute
	// selectAnyRoute chooses any route among several, for a command that applies to all routes.
	selectAnyRoute
	// selectGatewayOwner chooses the direction of the route that owns the gateways.
	selectGatewayOwner
	// selectIfAllRoutesKnown is for a request that concerns the whole deployment unless it names a route or a topic.
	selectIfAllRoutesKnown
)

// routeSelector decides which route, and which direction of that route, a request is for.
type routeSelector struct {
	routes  Routes
	process string // the ID of this process, for errors
}

// running returns the server of the selected route. It returns nil if the request selects no running route.
func (s routeSelector) running(r *http.Request, rule selectionRule) *RouteServer {
	if s.checkAllRoutesKnown(r, rule) != nil {
		return nil
	}
	all := s.routes.Hosted()
	hosted, _ := findRoute(all, selectedName(r, rule, all))
	if rule == selectGatewayOwner {
		opposite, _ := findRoute(all, hosted.Opposite)
		return gatewayOwner(r.Context(), hosted.Server, opposite.Server)
	}
	return hosted.Server
}

// resolve is for a request for which running has returned nil. It reads the stored routes again if that can help. It
// returns the route, which may not be running, and the name that has selected it.
func (s routeSelector) resolve(r *http.Request, rule selectionRule) (HostedRoute, string, error) {
	if s.checkAllRoutesKnown(r, rule) != nil { // the process may have only just started
		_ = s.refresh(r.Context()) // the problem remains after an error
	}
	if err := s.checkAllRoutesKnown(r, rule); err != nil {
		return HostedRoute{}, "", err
	}

	all := s.routes.Hosted()
	name := selectedName(r, rule, all)
	if name == "" {
		return HostedRoute{}, "", &responseError{
			status:  http.StatusBadRequest,
			code:    CodeRouteRequired,
			message: "select a route with --route NAME or ?route=NAME; " + routeNames(all),
		}
	}
	hosted, err := s.lookUp(r.Context(), name)
	return hosted, name, err
}

// lookUp finds a route, even if another process has only just added it.
func (s routeSelector) lookUp(ctx context.Context, name string) (HostedRoute, error) {
	if hosted, found := findRoute(s.routes.Hosted(), name); found {
		return hosted, nil
	}

	err := s.refresh(ctx)
	all := s.routes.Hosted()
	if hosted, found := findRoute(all, name); found { // an error concerns the routes of another target
		return hosted, nil
	}
	if err != nil {
		return HostedRoute{}, fmt.Errorf("look up route %q: %w", name, err)
	}
	return HostedRoute{}, notFoundf("route %q is not known to process %s; %s", name, s.process, routeNames(all))
}

// directions returns the direction that name selects. For the name of a route, it adds the opposite direction if that
// has topics. It does no I/O.
func (s routeSelector) directions(name string) ([]HostedRoute, error) {
	all := s.routes.Hosted()
	named, found := findRoute(all, name)
	if !found {
		return nil, fmt.Errorf("route %q is not known to this process; %s", name, routeNames(all))
	}
	if opposite, _ := findRoute(all, named.Opposite); opposite.Label != "" && name == named.Name {
		return []HostedRoute{named, opposite}, nil
	}
	return []HostedRoute{named}, nil
}

func (s routeSelector) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	return s.routes.Refresh(ctx)
}

// checkAllRoutesKnown returns an error if a request concerns the whole deployment, but this process may not know all
// routes. The only known route must then not respond, because its success would stand for the unknown routes too.
func (s routeSelector) checkAllRoutesKnown(r *http.Request, rule selectionRule) error {
	query := r.URL.Query()
	if rule != selectIfAllRoutesKnown || query.Get(RouteParameter) != "" || query.Get("topic") != "" {
		return nil
	}
	if err := s.routes.Problem(); err != nil && len(Listed(s.routes.Hosted())) == 1 {
		return unavailable("the list of routes may be incomplete: " + err.Error())
	}
	return nil
}

// selectedName returns the name of the route that a request is for. It returns "" if the request must name a route but
// does not.
func selectedName(r *http.Request, rule selectionRule, all []HostedRoute) string {
	if rule == selectRouteInPath {
		return r.PathValue("name")
	}
	if name := r.URL.Query().Get(RouteParameter); name != "" {
		return name
	}

	listed := Listed(all)
	oneRouteInBothDirections := len(listed) == 2 && listed[0].Name == listed[1].Name
	switch {
	case len(listed) == 1:
		return listed[0].Label
	case rule == selectGatewayOwner && oneRouteInBothDirections:
		return listed[0].Name
	case rule == selectDefaultRoute:
		return route.DefaultName
	case rule == selectAnyRoute:
		return anyRoute(r.Context(), listed)
	}
	return ""
}

// anyRoute returns a running route, and prefers one that has a leader. That leader applies the command to all routes
// that it leads, so a lost target does not block the command.
func anyRoute(ctx context.Context, all []HostedRoute) (name string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for i := range all {
		server := all[i].Server
		if server == nil {
			continue
		}
		name = all[i].Label
		if server.forwarder.leads() || server.deps.Leadership.Leader(ctx).ID != "" {
			break
		}
	}
	return name
}

// gatewayOwner returns the direction that owns the gateways of a route, or else one that another process leads. The
// route's name can select the other direction, whose cluster may be lost.
func gatewayOwner(ctx context.Context, named, opposite *RouteServer) *RouteServer {
	if named == nil || opposite == nil {
		return cmp.Or(named, opposite)
	}
	both := []*RouteServer{named, opposite}
	for _, s := range both {
		if s.deps.Gateways != nil && s.deps.Gateways.OwnsGateways() {
			return s
		}
	}
	for _, s := range both {
		if !s.forwarder.leads() {
			if _, _, found := s.forwarder.leaderURL(ctx); found {
				return s
			}
		}
	}
	return named
}

func findRoute(all []HostedRoute, name string) (HostedRoute, bool) {
	i := slices.IndexFunc(all, func(h HostedRoute) bool {
		return name != "" && (h.Label == name || route.Direction(h.Key) == name)
	})
	if i < 0 {
		return HostedRoute{}, false
	}
	return all[i], true
}

func routeNames(all []HostedRoute) string {
	all = Listed(all)
	if len(all) == 0 {
		return "there are no routes; add one with `causeway routes add`"
	}
	names := make([]string, len(all))
	for i := range all {
		names[i] = all[i].Label
	}
	return "the routes are " + strings.Join(names, ", ")
}
