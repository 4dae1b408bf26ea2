package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func routeOperations() []operation {
	return []operation{
		{
			pattern: "GET /api/v1/routes",
			scope:   scopeProcess,
			access:  accessRead,
			handler: respondsJSON(http.StatusOK, noInput, routeReaderOf, routeReader.list),
		},
		{
			pattern: "GET /api/v1/routes/{name}",
			scope:   scopeProcess,
			access:  accessRead,
			handler: respondsJSON(http.StatusOK, routeInPath, routeReaderOf, routeReader.get),
		},
		{
			pattern: "POST /api/v1/routes",
			scope:   scopeProcess,
			access:  accessOperator,
			timeout: routeChangeTimeout,
			handler: respondsJSON(http.StatusCreated, parseRouteSpec, newRouteEditor, routeEditor.add),
		},
		{
			pattern: "DELETE /api/v1/routes/{name}",
			scope:   scopeProcess,
			access:  accessOperator,
			timeout: routeChangeTimeout,
			handler: respondsEmpty(http.StatusNoContent, routeInPath, newRouteEditor, routeEditor.remove),
		},
		{
			pattern:          "POST /api/v1/routes/{name}/pause",
			scope:            scopeAdmin,
			access:           accessOperator,
			directions:       toBothDirections,
			includesUnlisted: true,
			selection:        selectRouteInPath,
			handler:          respondsJSON(http.StatusOK, noInput, newRoutePauser, routePauser.pause),
		},
		{
			pattern:          "POST /api/v1/routes/{name}/resume",
			scope:            scopeAdmin,
			access:           accessOperator,
			directions:       toBothDirections,
			includesUnlisted: true,
			selection:        selectRouteInPath,
			createsState:     true,
			handler:          respondsJSON(http.StatusOK, noInput, newRoutePauser, routePauser.resume),
		},
	}
}

// routeChangeTimeout limits a change of the routes, which needs the coordination backend.
const routeChangeTimeout = 20 * time.Second

// maxStatusRequests limits the concurrent requests for the status of the routes.
const maxStatusRequests = 4

// RouteInfo is a route with its health. A route whose topics are mirrored in both directions has one for each direction.
type RouteInfo struct {
	route.Entry

	// Listed is false for a direction that has no topics. Only a request with DirectionParameter returns it.
	Listed bool `json:"listed"`
	// HasOpposite is true if the other direction of the route exists, with or without topics.
	HasOpposite bool `json:"has_opposite"`

	Paused bool         `json:"paused"`
	State  status.State `json:"state"`
	Reason string       `json:"reason"`
	Status Status       `json:"status"`

	Summary *status.Summary `json:"summary,omitempty"`
}

// ClusterInfo describes a cluster of the configuration.
type ClusterInfo struct {
	Name string `json:"name"`
}

// RouteList is the response of GET /api/v1/routes.
type RouteList struct {
	Healthy  bool          `json:"healthy"` // the list is complete and not empty, and every route is healthy
	Clusters []ClusterInfo `json:"clusters"`
	Routes   []RouteInfo   `json:"routes"`
	Problem  string        `json:"problem,omitempty"` // why the list may be incomplete
}

// Title returns the name of the route at an index. It adds the clusters if the list has both directions of that route.
func (l *RouteList) Title(index int) string {
	if l.Has(l.Routes[index].ID().Opposite()) {
		return l.Routes[index].NameWithClusters()
	}
	return l.Routes[index].Name
}

// Has reports whether the list has a direction.
func (l *RouteList) Has(id route.ID) bool {
	for i := range l.Routes {
		if l.Routes[i].ID() == id {
			return true
		}
	}
	return false
}

func routeInPath(p *parser) routeQuery {
	wanted, err := parseRouteQuery(p.request)
	p.check(err)
	wanted.name = p.request.PathValue("name")
	return wanted
}

// routeReader returns the routes of a process with their verdicts, for the API, the probes and the metrics.
type routeReader struct {
	routes        Routes
	selector      routeSelector
	identity      Identity
	leaderTimeout time.Duration
}

func routeReaderOf(ex *exchange) routeReader { return ex.server.routes }

func (h routeReader) list(ctx context.Context, _ none) (RouteList, error) { return h.all(ctx), nil }

func (h routeReader) get(ctx context.Context, wanted routeQuery) (RouteInfo, error) {
	hosted, err := h.selector.lookUp(ctx, wanted)
	if err != nil {
		return RouteInfo{}, err
	}
	return h.info(ctx, &hosted), nil
}

// all returns the verdict on all routes of the process.
func (h routeReader) all(ctx context.Context) RouteList {
	out := RouteList{Clusters: []ClusterInfo{}}
	if err := h.routes.Problem(); err != nil { // checked first, so that an empty problem means a complete list
		out.Problem = err.Error()
	}
	for _, name := range h.routes.Clusters() {
		out.Clusters = append(out.Clusters, ClusterInfo{Name: name})
	}

	// A hanging leader must not cost the timeout for each route.
	ctx, cancel := context.WithTimeout(ctx, h.leaderTimeout)
	defer cancel()
	all := Listed(h.routes.Hosted())
	out.Routes = make([]RouteInfo, len(all))
	var requests errgroup.Group
	requests.SetLimit(maxStatusRequests)
	for i := range all {
		requests.Go(func() error {
			out.Routes[i] = h.info(ctx, &all[i])
			return nil
		})
	}
	_ = requests.Wait() // the functions return no error
	out.Healthy = out.Problem == "" && len(all) > 0 && allHealthy(out.Routes)
	return out
}

// named returns the verdict on the directions that a request selects.
func (h routeReader) named(ctx context.Context, wanted routeQuery) RouteList {
	directions, err := h.selector.directions(wanted)
	if err != nil {
		return RouteList{Problem: err.Error()}
	}
	var out RouteList
	for i := range directions {
		out.Routes = append(out.Routes, h.info(ctx, &directions[i]))
	}
	out.Healthy = allHealthy(out.Routes)
	return out
}

// info adds the status to a route.
func (h routeReader) info(ctx context.Context, hosted *HostedRoute) RouteInfo {
	out := RouteInfo{
		Entry:       hosted.Entry,
		Listed:      hosted.Listed,
		HasOpposite: hosted.HasOpposite,
	}
	if hosted.Server != nil {
		out.Status = hosted.Server.Status(ctx)
	} else {
		out.Status = statusOfStopped(h.identity, hosted)
	}
	out.State = out.Status.Route.State
	out.Reason = out.Status.Route.Reason
	out.Paused = out.Status.Route.Paused
	out.Summary = summary.OfRoute(&out.Status.Route, summaryContext(hosted.Name, hosted.Source, hosted.Target))
	return out
}

// summaryContext returns the context for the summaries of one direction.
func summaryContext(name, source, target string) summary.Context {
	return summary.Context{Now: time.Now(), Route: name, Source: source, Target: target}
}

func allHealthy(routes []RouteInfo) bool {
	return !slices.ContainsFunc(routes, func(r RouteInfo) bool { return !r.Status.Route.Healthy })
}

// routeEditor adds and removes routes.
type routeEditor struct {
	routes  Routes
	reader  routeReader
	onAdded func(route.ID)
}

func newRouteEditor(ex *exchange) routeEditor {
	return routeEditor{
		routes:  ex.server.deps.Routes,
		reader:  ex.server.routes,
		onAdded: func(id route.ID) { ex.addedRoute = id },
	}
}

func parseRouteSpec(p *parser) route.Spec {
	spec := jsonBody[route.Spec](p)
	restore := p.flag("restore")
	if !p.failed() {
		p.check(checkDirection(&spec, restore))
	}
	return spec
}

// checkDirection rejects the definition of a reverse direction. Only a failback adds one, or the restore of a backup.
func checkDirection(spec *route.Spec, restore bool) error {
	if err := route.CheckReservedName(spec.Name); err != nil {
		return &route.InvalidError{Key: "name", Value: spec.Name, Reason: err.Error()}
	}
	switch {
	case spec.Direction == route.Reverse && restore:
	case spec.Direction == route.Reverse:
		return &route.InvalidError{
			Key:    "direction",
			Value:  spec.Direction.String(),
			Reason: "must be forward, because only a failback adds a reverse direction",
		}
	case len(spec.OriginalNames) > 0:
		return &route.InvalidError{Key: "original_names", Value: spec.OriginalNames, Reason: "must be omitted, because only a failback sets it"}
	}
	return nil
}

func (h routeEditor) add(ctx context.Context, spec route.Spec) (RouteInfo, error) {
	if err := h.routes.Add(ctx, spec); err != nil {
		return RouteInfo{}, err
	}
	h.onAdded(spec.ID())
	// Add may have used the whole timeout. Reading the route has its own timeouts.
	return h.reader.get(context.WithoutCancel(ctx), routeQuery{name: spec.Name, direction: &spec.Direction})
}

// remove removes a whole route, or only its reverse direction.
func (h routeEditor) remove(ctx context.Context, wanted routeQuery) error {
	id := route.ID{Name: wanted.name}
	if wanted.direction != nil {
		if *wanted.direction == route.Forward {
			return invalidf("the forward direction cannot be removed alone; omit the direction to remove the route")
		}
		id.Direction = route.Reverse
	}

	err := h.routes.Remove(ctx, id) // first, because a forged record with a reserved name must be removable
	if reserved := route.CheckReservedName(id.Name); reserved != nil && errors.Is(err, route.ErrNotFound) {
		return invalidf("route %q: %v", id.Name, reserved)
	}
	return err
}

// routePauser pauses and resumes one direction of a route.
type routePauser struct {
	admin  SettingsAdmin
	id     route.ID // of the direction that admin leads
	reader routeReader
}

func newRoutePauser(ex *exchange) routePauser {
	return routePauser{admin: ex.admin, id: ex.route.deps.Identity.Route.ID(), reader: ex.server.routes}
}

func (h routePauser) pause(ctx context.Context, _ none) (RouteInfo, error) {
	return h.setPaused(ctx, true)
}

func (h routePauser) resume(ctx context.Context, _ none) (RouteInfo, error) {
	return h.setPaused(ctx, false)
}

func (h routePauser) setPaused(ctx context.Context, paused bool) (RouteInfo, error) {
	if err := h.admin.PauseRoute(ctx, paused); err != nil {
		return RouteInfo{}, err
	}
	return h.reader.get(ctx, routeQuery{name: h.id.Name, direction: &h.id.Direction})
}
