package api

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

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
			handler: respondsJSON(http.StatusOK, inPath("name"), routeReaderOf, routeReader.get),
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
			handler: respondsEmpty(http.StatusNoContent, inPath("name"), newRouteEditor, routeEditor.remove),
		},
		{
			pattern:   "POST /api/v1/routes/{name}/pause",
			scope:     scopeAdmin,
			access:    accessOperator,
			selection: selectRouteInPath,
			handler:   respondsJSON(http.StatusOK, inPath("name"), newRoutePauser, routePauser.pause),
		},
		{
			pattern:   "POST /api/v1/routes/{name}/resume",
			scope:     scopeAdmin,
			access:    accessOperator,
			selection: selectRouteInPath,
			handler:   respondsJSON(http.StatusOK, inPath("name"), newRoutePauser, routePauser.resume),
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

	// Label selects this direction in requests, and is the value of the metric label route. It is the name, except for the
	// reverse direction of a route that has topics in both. It is empty for a direction that is not listed.
	Label string `json:"label"`
	// Direction selects this direction also after the next failback. Opposite selects the other one, if that exists.
	Direction string `json:"direction"`
	Opposite  string `json:"opposite,omitempty"`

	Paused bool         `json:"paused"`
	State  status.State `json:"state"`
	Reason string       `json:"reason"`
	Status Status       `json:"status"`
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

// routeReader returns the routes of a process with their verdicts, for the API, the probes and the metrics.
type routeReader struct {
	routes        Routes
	selector      routeSelector
	identity      Identity
	leaderTimeout time.Duration
}

func routeReaderOf(ex *exchange) routeReader { return ex.server.routes }

func (h routeReader) list(ctx context.Context, _ none) (RouteList, error) { return h.all(ctx), nil }

func (h routeReader) get(ctx context.Context, name string) (RouteInfo, error) {
	hosted, err := h.selector.lookUp(ctx, name)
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

// named returns the verdict on the directions that a name selects.
func (h routeReader) named(ctx context.Context, name string) RouteList {
	directions, err := h.selector.directions(name)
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
		Entry:     hosted.Entry,
		Label:     hosted.Label,
		Direction: route.Direction(hosted.Key),
		Opposite:  hosted.Opposite,
	}
	if hosted.Server != nil {
		out.Status = hosted.Server.Status(ctx)
	} else {
		out.Status = statusOfStopped(h.identity, hosted)
	}
	out.State = out.Status.Route.State
	out.Reason = out.Status.Route.Reason
	out.Paused = out.Status.Route.Paused
	return out
}

func allHealthy(routes []RouteInfo) bool {
	return !slices.ContainsFunc(routes, func(r RouteInfo) bool { return !r.Status.Route.Healthy })
}

// routeEditor adds and removes routes.
type routeEditor struct {
	routes  Routes
	reader  routeReader
	onAdded func(name string)
}

func newRouteEditor(ex *exchange) routeEditor {
	return routeEditor{
		routes:  ex.server.deps.Routes,
		reader:  ex.server.routes,
		onAdded: func(name string) { ex.addedRoute = name },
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
	switch {
	case restore && route.IsReverse(spec.Name):
	case route.IsReverse(spec.Name) || strings.HasSuffix(spec.Name, route.ForwardSuffix):
		return &route.InvalidError{
			Key:    "name",
			Value:  spec.Name,
			Reason: "must not end with " + route.ForwardSuffix + " or " + route.ReverseSuffix,
		}
	case spec.Share != route.ShareNone:
		return &route.InvalidError{
			Key:    "share",
			Value:  spec.Share,
			Reason: "must be omitted, because only a failback sets it",
		}
	}
	return nil
}

func (h routeEditor) add(ctx context.Context, spec route.Spec) (RouteInfo, error) {
	if err := h.routes.Add(ctx, spec); err != nil {
		return RouteInfo{}, err
	}
	added := route.Direction(spec.Name)
	h.onAdded(added)
	// Add may have used the whole timeout. Reading the route has its own timeouts.
	return h.reader.get(context.WithoutCancel(ctx), added)
}

func (h routeEditor) remove(ctx context.Context, name string) error {
	return h.routes.Remove(ctx, name)
}

// routePauser pauses and resumes the selected route.
type routePauser struct {
	admin  SettingsAdmin
	key    string // of the direction that admin leads
	reader routeReader
}

func newRoutePauser(ex *exchange) routePauser {
	return routePauser{admin: ex.admin, key: ex.route.deps.Identity.Route.Key(), reader: ex.server.routes}
}

func (h routePauser) pause(ctx context.Context, name string) (RouteInfo, error) {
	return h.setPaused(ctx, name, true)
}

func (h routePauser) resume(ctx context.Context, name string) (RouteInfo, error) {
	return h.setPaused(ctx, name, false)
}

func (h routePauser) setPaused(ctx context.Context, name string, paused bool) (RouteInfo, error) {
	if hosted, _ := findRoute(h.reader.routes.Hosted(), name); hosted.Key != h.key {
		return RouteInfo{}, &route.NotFoundError{What: "route", Name: name}
	}
	if err := h.admin.PauseRoute(ctx, paused); err != nil {
		return RouteInfo{}, err
	}
	return h.reader.get(ctx, name)
}
