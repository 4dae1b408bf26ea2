package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// RouteParameter is the query parameter that selects a route. It is optional if the process has one route.
const RouteParameter = "route"

// CodeRouteRequired is the error code for a request that does not name one of several routes.
const CodeRouteRequired = "route_required"

const (
	routesPath = "/api/v1/routes"
	// routeChangeTimeout limits a change of the routes, which needs the coordination backend.
	routeChangeTimeout = 20 * time.Second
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

	Server *Server // nil if the route is not running
	Err    error   // why the route is not running; nil while it is starting
}

// Listed omits the directions that have no topics.
func Listed(all []HostedRoute) []HostedRoute {
	return slices.DeleteFunc(slices.Clone(all), func(h HostedRoute) bool { return h.Label == "" })
}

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

func findRoute(all []HostedRoute, name string) (HostedRoute, bool) {
	i := slices.IndexFunc(all, func(h HostedRoute) bool { return name != "" && (h.Label == name || route.Direction(h.Key) == name) })
	if i < 0 {
		return HostedRoute{}, false
	}
	return all[i], true
}

// selectedName returns the name of the route that a request is for, or "" if the request must name a route but does not.
func selectedName(r *http.Request, all []HostedRoute) string {
	if rest, ok := strings.CutPrefix(r.URL.Path, routesPath+"/"); ok {
		name, _, _ := strings.Cut(rest, "/")
		return name
	}
	if name := r.URL.Query().Get(RouteParameter); name != "" {
		return name
	}
	all = Listed(all)
	switch {
	case len(all) == 1:
		return all[0].Label
	case len(all) == 2 && all[0].Name == all[1].Name && strings.HasPrefix(r.URL.Path, gatewaysPath): // both directions of the only route
		return all[0].Name
	case !isNative(r): // uReplicator's clients know only one route
		return route.DefaultName
	case isWorkerCommand(r):
		return routeForWorkerCommand(r.Context(), all)
	}
	return ""
}

// routeForWorkerCommand returns a running route, and prefers one that has a leader. That leader applies the command to all
// routes that it leads, so a lost target does not block the command.
func routeForWorkerCommand(ctx context.Context, all []HostedRoute) (name string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for i := range all {
		if s := all[i].Server; s != nil {
			name = all[i].Label
			if s.leads() {
				break
			}
			if s.deps.Leadership.Leader(ctx).ID != "" {
				break
			}
		}
	}
	return name
}

// needsRoute reports whether only the server of a route can respond to a request that the process does not serve.
// Under routesPath, a route serves only POST requests. Other methods get 404 or 405, whether or not the route exists.
func needsRoute(r *http.Request) bool {
	if rest, ok := strings.CutPrefix(r.URL.Path, routesPath); ok {
		return r.Method == http.MethodPost && strings.Count(rest, "/") > 1
	}
	return strings.HasPrefix(r.URL.Path, "/api/v1/")
}

// isWorkerCommand reports whether a request drains or enables a worker.
func isWorkerCommand(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/api/v1/workers/")
}

// serverFor returns the server of the route that must handle a request. It returns nil if s handles the request.
func (s *Server) serverFor(r *http.Request) *Server {
	if s.deps.Fallback != nil && !isNative(r) {
		return nil
	}
	if _, pattern := s.mux.Handler(r); pattern != "" && isNative(r) {
		return nil
	}
	if s.unknownRoutesOfWait(r) != nil {
		return nil
	}
	all := s.deps.Routes.Hosted()
	hosted, _ := findRoute(all, selectedName(r, all))
	if strings.HasPrefix(r.URL.Path, gatewaysPath) {
		opposite, _ := findRoute(all, hosted.Opposite)
		return serverForGateways(r.Context(), hosted.Server, opposite.Server)
	}
	return hosted.Server
}

// unknownRoutesOfWait returns an error if a request waits for the whole deployment, but this process may not know all
// routes. The only known route must then not respond, because its success would stand for the unknown routes too.
func (s *Server) unknownRoutesOfWait(r *http.Request) error {
	q := r.URL.Query()
	if r.URL.Path != "/api/v1/wait" || q.Get(RouteParameter) != "" || q.Get("topic") != "" {
		return nil
	}
	if err := s.deps.Routes.Problem(); err != nil && len(Listed(s.deps.Routes.Hosted())) == 1 {
		return fmt.Errorf("the list of routes may be incomplete: %w", err)
	}
	return nil
}

// rejectUnselected responds to an authorized request for which serverFor found no running route.
func (s *Server) rejectUnselected(w http.ResponseWriter, r *http.Request) {
	if s.unknownRoutesOfWait(r) != nil { // the process may have only just started
		ctx, cancel := context.WithTimeout(r.Context(), lookupTimeout)
		defer cancel()
		_ = s.deps.Routes.Refresh(ctx) // the problem remains after an error
	}
	if err := s.unknownRoutesOfWait(r); err != nil {
		writeError(w, http.StatusServiceUnavailable, "unavailable", err.Error())
		return
	}
	all := s.deps.Routes.Hosted()
	name := selectedName(r, all)
	if name == "" {
		writeError(w, http.StatusBadRequest, CodeRouteRequired, "select a route with --route NAME or ?route=NAME; "+routeNames(all))
		return
	}
	switch hosted, err := s.lookUpRoute(r.Context(), name); {
	case err != nil:
		writeAdminError(w, err)
	case hosted.Server != nil:
		stateOf(r).command = false // the server of the route emits the event
		hosted.Server.handle(w, r)
	case r.Method == http.MethodGet && r.URL.Path == "/api/v1/status":
		respond(w, http.StatusOK, s.info(r.Context(), &hosted).Status)
	default:
		w.Header().Set("Retry-After", "1")
		writeError(w, http.StatusServiceUnavailable, "unavailable", fmt.Sprintf("route %s is not running: %s", name, hosted.StoppedStatus().Reason))
	}
}

// lookUpRoute finds a route, even if another process has only just added it.
func (s *Server) lookUpRoute(ctx context.Context, name string) (HostedRoute, error) {
	if hosted, found := findRoute(s.deps.Routes.Hosted(), name); found {
		return hosted, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	err := s.deps.Routes.Refresh(ctx)
	all := s.deps.Routes.Hosted()
	switch hosted, found := findRoute(all, name); {
	case found: // an error concerns the routes of another target
		return hosted, nil
	case err != nil:
		return hosted, fmt.Errorf("look up route %q: %w", name, err)
	}
	return HostedRoute{}, fmt.Errorf("%w: route %q is not known to process %s; %s", route.ErrNotFound, name, s.deps.Identity.Worker, routeNames(all))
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

func (s *Server) listRoutes(w http.ResponseWriter, r *http.Request) {
	respond(w, http.StatusOK, s.routeList(r.Context()))
}

func (s *Server) getRoute(w http.ResponseWriter, r *http.Request) {
	s.writeRoute(w, r, http.StatusOK, r.PathValue("name"))
}

func (s *Server) writeRoute(w http.ResponseWriter, r *http.Request, code int, name string) {
	if hosted, err := s.lookUpRoute(r.Context(), name); err != nil {
		writeAdminError(w, err)
	} else {
		respond(w, code, s.info(r.Context(), &hosted))
	}
}

func (s *Server) addRoute(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), routeChangeTimeout)
	defer cancel()
	r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
	var spec route.Spec
	err := decode(r, &spec)
	if err == nil {
		err = checkDirection(r, &spec)
	}
	if err == nil {
		err = s.deps.Routes.Add(ctx, spec)
	}
	if err != nil {
		writeAdminError(w, err)
		return
	}
	stateOf(r).added = route.Direction(spec.Name)
	s.writeRoute(w, r, http.StatusCreated, stateOf(r).added)
}

// checkDirection rejects the definition of a reverse direction. Only a failback adds one, or the restore of a backup.
func checkDirection(r *http.Request, spec *route.Spec) error {
	switch restore, err := parseFlag(r.URL.Query(), "restore"); {
	case err != nil:
		return fmt.Errorf("%w: %w", route.ErrInvalid, err)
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

func (s *Server) removeRoute(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), routeChangeTimeout)
	defer cancel()
	writeResult(w, http.StatusNoContent, nil, s.deps.Routes.Remove(ctx, r.PathValue("name")))
}

func (s *Server) pauseRoute(on bool) adminHandler {
	return func(w http.ResponseWriter, r *http.Request, admin Admin) {
		name := r.PathValue("name")
		if h, _ := findRoute(s.deps.Routes.Hosted(), name); h.Key != s.deps.Identity.Route.Key() {
			writeAdminError(w, &route.NotFoundError{What: "route", Name: name})
		} else if err := admin.PauseRoute(r.Context(), on); err != nil {
			writeAdminError(w, err)
		} else {
			s.writeRoute(w, r, http.StatusOK, name)
		}
	}
}

// gather returns the metrics of the process and of its routes.
func (s *Server) gather() ([]*dto.MetricFamily, error) {
	all := prometheus.Gatherers{s.deps.Registry}
	for _, hosted := range Listed(s.deps.Routes.Hosted()) {
		if hosted.Server != nil {
			all = append(all, prometheus.GathererFunc(hosted.gather))
		}
	}
	return all.Gather()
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
