package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/route"
)

// RouteParameter is the query parameter that selects a route. It is optional if the process has one route.
const RouteParameter = "route"

// DirectionParameter is the optional query parameter with which a program addresses one direction of a route.
const DirectionParameter = "direction"

// SelectDirection makes a query address one direction of a route, whichever direction has the topics.
func SelectDirection(query url.Values, id route.ID) {
	query.Set(RouteParameter, id.Name)
	query.Set(DirectionParameter, id.Direction.String())
}

// CodeRouteRequired is the error code for a request that does not name one of several routes.
const CodeRouteRequired = "route_required"

// selectionRule says how an operation chooses its route.
type selectionRule int

const (
	// selectNamedRoute chooses the route that RouteParameter names, or else the only route. The rules below vary it.
	selectNamedRoute selectionRule = iota //nolint:unused // the default of operation.selection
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

// routeQuery is the route that a request asks for.
type routeQuery struct {
	name      string           // empty if the request names no route
	direction *route.Direction // nil if the server chooses the direction
}

// parseRouteQuery reads RouteParameter and DirectionParameter.
func parseRouteQuery(r *http.Request) (routeQuery, error) {
	query := r.URL.Query()
	wanted := routeQuery{name: query.Get(RouteParameter)}
	text := query.Get(DirectionParameter)
	if text == "" {
		return wanted, nil
	}
	wanted.direction = new(route.Direction)
	return wanted, wanted.direction.UnmarshalText([]byte(text))
}

// find returns the requested direction. The default is the direction that has topics, or the forward one if both have.
func (q routeQuery) find(all []HostedRoute) (HostedRoute, bool) {
	if q.direction != nil {
		return findDirection(all, route.ID{Name: q.name, Direction: *q.direction})
	}
	if forward, _ := findDirection(all, route.ID{Name: q.name}); forward.Listed {
		return forward, true
	}
	return findDirection(all, route.ID{Name: q.name, Direction: route.Reverse})
}

// routeSelector decides which route a request is for. If the route has topics in only one direction, it also chooses
// the direction. Otherwise a directionRule does.
type routeSelector struct {
	routes  Routes
	process string // the ID of this process, for errors
}

// running returns the server of the selected direction. It returns nil if the request selects no running direction, or
// needs a directionRule.
func (s routeSelector) running(r *http.Request, op *operation) *RouteServer {
	if s.checkAllRoutesKnown(r, op.selection) != nil {
		return nil
	}
	all := s.routes.Hosted()
	wanted, err := selectedRoute(r, op.selection, all)
	if err != nil {
		return nil
	}

	hosted, _ := wanted.find(all)
	opposite, hasOpposite := findDirection(all, hosted.ID().Opposite())
	switch {
	case op.includesSingle && hosted.Server != nil && !hosted.Server.router.has(op): // the response is 404
	case op.selection == selectGatewayOwner:
		return gatewayOwner(r.Context(), hosted.Server, opposite.Server)
	case hasOpposite && concernsOpposite(r, op, wanted, &opposite), ruleForSingle(r, op):
		return nil
	}
	return hosted.Server
}

// resolve is for a request for which running has returned nil. It reads the stored routes again if that can help. It
// returns the selected direction, which may not be running. opposite is nil unless the request needs a directionRule.
func (s routeSelector) resolve(r *http.Request, op *operation) (selected, opposite *HostedRoute, err error) {
	if s.checkAllRoutesKnown(r, op.selection) != nil { // the process may have only just started
		_ = s.refresh(r.Context()) // the problem remains after an error
	}
	if err := s.checkAllRoutesKnown(r, op.selection); err != nil {
		return nil, nil, err
	}

	wanted, err := selectedRoute(r, op.selection, s.routes.Hosted())
	if err != nil {
		return nil, nil, err
	}
	hosted, err := s.lookUp(r.Context(), wanted)
	if err != nil {
		return nil, nil, err
	}

	other, exists := findDirection(s.routes.Hosted(), hosted.ID().Opposite())
	if exists && concernsOpposite(r, op, wanted, &other) {
		return &hosted, &other, nil
	}
	return &hosted, nil, nil
}

// ruleForSingle reports whether a request needs its directionRule even if the route has only one direction.
func ruleForSingle(r *http.Request, op *operation) bool {
	return op.includesSingle && r.URL.Query().Get(DirectionParameter) == ""
}

// concernsOpposite reports whether a request may also be for the opposite of the direction that find has returned.
func concernsOpposite(r *http.Request, op *operation, wanted routeQuery, opposite *HostedRoute) bool {
	// uReplicator's API has no directions, and both directions share the gateways.
	if wanted.direction != nil || op.scope == scopeFallback || op.selection == selectGatewayOwner {
		return false
	}
	// An unlisted direction still has the topics that were removed from it.
	followsTopic := op.directions == nil && requestedTopic(r, op) != ""
	return opposite.Listed || op.includesUnlisted || followsTopic
}

// lookUp finds a route, even if another process has only just added it.
func (s routeSelector) lookUp(ctx context.Context, wanted routeQuery) (HostedRoute, error) {
	if hosted, found := wanted.find(s.routes.Hosted()); found {
		return hosted, nil
	}
	if err := route.CheckReservedName(wanted.name); err != nil {
		return HostedRoute{}, invalidf("route %q: %v", wanted.name, err)
	}

	err := s.refresh(ctx)
	all := s.routes.Hosted()
	if hosted, found := wanted.find(all); found { // an error concerns the routes of another target
		return hosted, nil
	}
	if err != nil {
		return HostedRoute{}, fmt.Errorf("look up route %q: %w", wanted.name, err)
	}
	if _, found := (routeQuery{name: wanted.name}).find(all); found {
		return HostedRoute{}, notFoundf("route %q has no %s direction in process %s", wanted.name, wanted.direction, s.process)
	}
	return HostedRoute{}, notFoundf("route %q is not known to process %s; %s", wanted.name, s.process, routeNames(all))
}

// directions returns the requested direction, or else each direction of the route that has topics. It does no I/O.
func (s routeSelector) directions(wanted routeQuery) ([]HostedRoute, error) {
	all := s.routes.Hosted()
	hosted, found := wanted.find(all)
	if !found {
		return nil, fmt.Errorf("route %q is not known to this process; %s", wanted.name, routeNames(all))
	}
	if opposite, _ := findDirection(all, hosted.ID().Opposite()); opposite.Listed && wanted.direction == nil {
		return []HostedRoute{hosted, opposite}, nil
	}
	return []HostedRoute{hosted}, nil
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
	if err := s.routes.Problem(); err != nil && len(namesOf(s.routes.Hosted())) == 1 {
		return unavailable("the list of routes may be incomplete: " + err.Error())
	}
	return nil
}

// onlyRoute returns the name of the route if the deployment is known to have only one, and "" otherwise.
func (s routeSelector) onlyRoute() string {
	if names := namesOf(s.routes.Hosted()); len(names) == 1 && s.routes.Problem() == nil {
		return names[0]
	}
	return ""
}

// selectedRoute returns the route that a request is for. It fails if the request must name a route but does not.
func selectedRoute(r *http.Request, rule selectionRule, all []HostedRoute) (routeQuery, error) {
	wanted, err := parseRouteQuery(r)
	if err != nil {
		return routeQuery{}, err
	}
	if rule == selectRouteInPath {
		wanted.name = r.PathValue("name")
	}
	if wanted.name != "" {
		return wanted, nil
	}

	switch names := namesOf(all); {
	case len(names) == 1:
		wanted.name = names[0]
	case rule == selectDefaultRoute:
		wanted.name = route.DefaultName
	case rule == selectAnyRoute:
		wanted = anyRoute(r.Context(), Listed(all))
	}
	if wanted.name == "" {
		return routeQuery{}, &responseError{
			status:  http.StatusBadRequest,
			code:    CodeRouteRequired,
			message: "select a route with --route NAME or ?route=NAME; " + routeNames(all),
		}
	}
	return wanted, nil
}

// anyRoute returns a running direction, and prefers one that has a leader. That leader applies the command to all routes
// that it leads, so a lost target does not block the command.
func anyRoute(ctx context.Context, all []HostedRoute) (chosen routeQuery) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for i := range all {
		server := all[i].Server
		if server == nil {
			continue
		}
		chosen = routeQuery{name: all[i].Name, direction: &all[i].Direction}
		if server.forwarder.leads() || server.deps.Leadership.Leader(ctx).ID != "" {
			break
		}
	}
	return chosen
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

// namesOf returns the name of each route once.
func namesOf(all []HostedRoute) []string {
	names := make([]string, len(all))
	for i := range all {
		names[i] = all[i].Name
	}
	return slices.Compact(names)
}

func routeNames(all []HostedRoute) string {
	if len(all) == 0 {
		return "there are no routes; add one with `causeway routes add`"
	}
	return "the routes are " + strings.Join(namesOf(all), ", ")
}
