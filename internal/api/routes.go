package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/route"
)

// RouteParameter is the query parameter that selects a route. It is optional if the process has one route.
const RouteParameter = "route"

const (
	routesPath = "/api/v1/routes"
	// routeStatusTimeout limits how long the list of routes waits for the leader.
	routeStatusTimeout = 5 * time.Second
	// routeChangeTimeout limits a change of the routes, which needs the coordination backend.
	routeChangeTimeout = 20 * time.Second
	// maxStatusRequests limits the concurrent status requests of one list of routes.
	maxStatusRequests = 4
)

// Routes gives the API access to the routes of a process. Errors wrap the sentinel errors of package control.
type Routes interface {
	// Hosted returns the routes, sorted by name. It does no I/O.
	Hosted() []HostedRoute
	// Clusters returns the sorted names of the clusters in the configuration.
	Clusters() []string
	// Problem returns the reason why Hosted may be incomplete, or nil. It does no I/O.
	Problem() error
	// Refresh makes Hosted include the routes that other processes have just added.
	Refresh(ctx context.Context) error
	Add(ctx context.Context, spec control.RouteSpec) error
	Remove(ctx context.Context, name string) error
}

// HostedRoute is one route in this process.
type HostedRoute struct {
	control.RouteEntry

	Label  string  // the value of the metric label route
	Server *Server // nil if the route is not running
	Err    error   // why the route is not running; nil while it is starting
}

// RouteInfo is a route with its health.
type RouteInfo struct {
	control.RouteEntry

	Label  string  `json:"label"` // the value of the metric label route
	Paused bool    `json:"paused"`
	State  string  `json:"state"`
	Reason string  `json:"reason"`
	Status *Status `json:"status,omitempty"` // nil if the status is unavailable
}

// ClusterInfo describes a cluster of the configuration.
type ClusterInfo struct {
	Name string `json:"name"`
}

// RouteList is the response of GET /api/v1/routes.
type RouteList struct {
	Clusters []ClusterInfo `json:"clusters"`
	Routes   []RouteInfo   `json:"routes"`
	Problem  string        `json:"problem,omitempty"` // why the list may be incomplete
}

func findRoute(all []HostedRoute, name string) (HostedRoute, bool) {
	i := slices.IndexFunc(all, func(h HostedRoute) bool { return h.Name == name })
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
	switch name := r.URL.Query().Get(RouteParameter); {
	case name != "":
		return name
	case len(all) == 1:
		return all[0].Name
	case !isNative(r): // uReplicator's clients know only one route
		return route.DefaultName
	case isWorkerCommand(r): // any route applies it to all routes
		if i := slices.IndexFunc(all, func(h HostedRoute) bool { return h.Server != nil }); i >= 0 {
			return all[i].Name
		}
	}
	return ""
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
	if s.deps.Mirror != nil || s.deps.Fallback != nil && !isNative(r) {
		return nil
	}
	if _, pattern := s.mux.Handler(r); pattern != "" && r.URL.Path != "/readyz" && isNative(r) {
		return nil
	}
	if s.unknownRoutesOfWait(r) != nil {
		return nil
	}
	all := s.deps.Routes.Hosted()
	hosted, _ := findRoute(all, selectedName(r, all))
	return hosted.Server
}

// unknownRoutesOfWait returns an error if a request waits for the whole deployment, but this process may not know all
// routes. The only known route must then not respond, because its success would stand for the unknown routes too.
func (s *Server) unknownRoutesOfWait(r *http.Request) error {
	q := r.URL.Query()
	if r.URL.Path != "/api/v1/wait" || q.Get(RouteParameter) != "" || q.Get("topic") != "" || r.Header.Get(WorkerHeader) != "" {
		return nil
	}
	return s.incompleteRoutes()
}

// incompleteRoutes returns an error if the process seems to have one route, but the deployment may have more. With any
// other number of routes, clients read the list of routes, which reports the problem itself.
func (s *Server) incompleteRoutes() error {
	if err := s.deps.Routes.Problem(); err != nil && len(s.deps.Routes.Hosted()) == 1 {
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
		writeError(w, http.StatusBadRequest, "route_required", "select a route with --route NAME or ?route=NAME; "+routeNames(all))
		return
	}
	switch hosted, err := s.lookUpRoute(r.Context(), name); {
	case err != nil:
		writeAdminError(w, err)
	case hosted.Server != nil:
		hosted.Server.ServeHTTP(w, r)
	default:
		state, reason := hosted.stateWithoutServer()
		w.Header().Set("Retry-After", "1")
		writeError(w, http.StatusServiceUnavailable, "unavailable", withReason(fmt.Sprintf("route %s is not running (%s)", name, state), reason))
	}
}

// lookUpRoute finds a route, even if another process has only just added it.
func (s *Server) lookUpRoute(ctx context.Context, name string) (HostedRoute, error) {
	if hosted, found := findRoute(s.deps.Routes.Hosted(), name); found {
		return hosted, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if err := s.deps.Routes.Refresh(ctx); err != nil {
		return HostedRoute{}, fmt.Errorf("look up route %q: %w", name, err)
	}
	all := s.deps.Routes.Hosted()
	hosted, found := findRoute(all, name)
	if !found {
		return hosted, fmt.Errorf("%w: route %q is not known to process %s; %s", control.ErrNotFound, name, s.deps.Identity.Worker, routeNames(all))
	}
	return hosted, nil
}

func routeNames(all []HostedRoute) string {
	if len(all) == 0 {
		return "there are no routes; add one with `causeway routes add`"
	}
	names := make([]string, len(all))
	for i := range all {
		names[i] = all[i].Name
	}
	return "the routes are " + strings.Join(names, ", ")
}

func (h *HostedRoute) stateWithoutServer() (state, reason string) {
	if h.Err != nil {
		return StateFailed, strings.ReplaceAll(h.Err.Error(), "\n", "; ")
	}
	return StateStarting, ""
}

// info adds the status to a route. The request r supplies the token, in case the leader has to be asked.
func (h *HostedRoute) info(r *http.Request) RouteInfo {
	out := RouteInfo{RouteEntry: h.RouteEntry, Label: h.Label}
	if h.Server == nil {
		out.State, out.Reason = h.stateWithoutServer()
		return out
	}
	ctx, cancel := context.WithTimeout(r.Context(), routeStatusTimeout)
	defer cancel()
	request := r.Clone(ctx)
	request.Method, request.Body, request.ContentLength = http.MethodGet, http.NoBody, 0
	request.URL = &url.URL{Path: "/api/v1/status", RawQuery: url.Values{RouteParameter: {h.Name}}.Encode()}
	response := &bodyRecorder{headerRecorder: headerRecorder{header: http.Header{}}}
	h.Server.ServeHTTP(response, request)
	if response.code == http.StatusOK && json.Unmarshal(response.body.Bytes(), &out.Status) == nil {
		out.State, out.Reason, out.Paused = out.Status.Route.State, out.Status.Route.Reason, out.Status.Route.Paused
		return out
	}
	var failure ErrorResponse
	_ = json.Unmarshal(response.body.Bytes(), &failure) // without a message, the state is enough
	out.State, out.Reason, out.Status = StateDegraded, withReason("the status is unavailable", failure.Message), nil
	if h.Server.deps.Mirror.Snapshot().State == StateStarting {
		out.State = StateStarting
	}
	return out
}

// bodyRecorder records a response with its body.
type bodyRecorder struct {
	headerRecorder

	body bytes.Buffer
}

// Write implements http.ResponseWriter.
func (b *bodyRecorder) Write(text []byte) (int, error) { return b.body.Write(text) }

func (s *Server) listRoutes(w http.ResponseWriter, r *http.Request) {
	out := RouteList{Clusters: []ClusterInfo{}}
	if err := s.deps.Routes.Problem(); err != nil { // checked first, so that an empty problem means a complete list
		out.Problem = err.Error()
	}
	for _, name := range s.deps.Routes.Clusters() {
		out.Clusters = append(out.Clusters, ClusterInfo{Name: name})
	}
	ctx, cancel := context.WithTimeout(r.Context(), routeStatusTimeout)
	defer cancel()
	all := s.deps.Routes.Hosted()
	out.Routes = make([]RouteInfo, len(all))
	var requests errgroup.Group
	requests.SetLimit(maxStatusRequests)
	for i := range all {
		requests.Go(func() error { out.Routes[i] = all[i].info(r.WithContext(ctx)); return nil })
	}
	_ = requests.Wait() // the functions return no error
	respond(w, http.StatusOK, out)
}

func (s *Server) getRoute(w http.ResponseWriter, r *http.Request) {
	s.writeRoute(w, r, http.StatusOK, r.PathValue("name"))
}

func (s *Server) writeRoute(w http.ResponseWriter, r *http.Request, code int, name string) {
	if hosted, err := s.lookUpRoute(r.Context(), name); err != nil {
		writeAdminError(w, err)
	} else {
		respond(w, code, hosted.info(r))
	}
}

func (s *Server) addRoute(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), routeChangeTimeout)
	defer cancel()
	r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
	var spec control.RouteSpec
	err := decode(r, &spec)
	if err == nil {
		err = s.deps.Routes.Add(ctx, spec)
	}
	if err != nil {
		writeAdminError(w, err)
		return
	}
	s.writeRoute(w, r, http.StatusCreated, spec.Name)
}

func (s *Server) removeRoute(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), routeChangeTimeout)
	defer cancel()
	writeResult(w, http.StatusNoContent, nil, s.deps.Routes.Remove(ctx, r.PathValue("name")))
}

func (s *Server) pauseRoute(on bool) adminHandler {
	return func(w http.ResponseWriter, r *http.Request, admin Admin) {
		name := r.PathValue("name")
		if name != s.deps.Identity.Route.Key() {
			writeAdminError(w, &control.NotFoundError{What: "route", Name: name})
		} else if err := admin.PauseRoute(r.Context(), on); err != nil {
			writeAdminError(w, err)
		} else {
			s.writeRoute(w, r, http.StatusOK, name)
		}
	}
}

// readinessOfRoutes returns the readiness of a process with any number of routes. One ready route is enough, as one
// running partition is for a route. Otherwise one dead cluster would remove every process from its load balancer, and
// would block every rolling update.
func (s *Server) readinessOfRoutes() Readiness {
	all := s.deps.Routes.Hosted()
	out := Readiness{Halted: []string{}, NotReady: map[string]string{}}
	for i := range all {
		h := &all[i]
		one := h.readiness()
		if !one.Ready {
			out.NotReady[h.Name] = one.Reason
			out.Reason = cmp.Or(out.Reason, h.Name+": "+one.Reason)
		}
		for _, p := range one.Halted {
			out.Halted = append(out.Halted, h.Name+"/"+p)
		}
		for _, p := range one.AtRisk {
			out.AtRisk = append(out.AtRisk, h.Name+"/"+p)
		}
	}
	problem := s.deps.Routes.Problem()
	if problem != nil {
		out.Reason = cmp.Or(out.Reason, problem.Error())
	}
	out.Ready = len(out.NotReady) < len(all) || len(all) == 0 && problem == nil
	return out
}

// readinessFor returns the readiness that a request asks for. The server of a process receives a request that names a
// route only if that route is not running. The readiness of the other routes must not hide that.
func (s *Server) readinessFor(r *http.Request) Readiness {
	name := r.URL.Query().Get(RouteParameter)
	if name == "" || s.deps.Mirror != nil {
		return s.readiness()
	}
	all := s.deps.Routes.Hosted()
	hosted, found := findRoute(all, name)
	if !found {
		return Readiness{Halted: []string{}, Reason: fmt.Sprintf("route %q is not known to this process; %s", name, routeNames(all))}
	}
	return hosted.readiness()
}

func (h *HostedRoute) readiness() Readiness {
	if h.Server != nil {
		return h.Server.readiness()
	}
	state, reason := h.stateWithoutServer()
	return Readiness{Halted: []string{}, Reason: withReason("route is "+state, reason)}
}

// gather returns the metrics of the process and of its routes.
func (s *Server) gather() ([]*dto.MetricFamily, error) {
	all := prometheus.Gatherers{s.deps.Registry}
	for _, hosted := range s.deps.Routes.Hosted() {
		if hosted.Server != nil && hosted.Server.deps.Registry != s.deps.Registry {
			all = append(all, hosted.Server.deps.Registry)
		}
	}
	return all.Gather()
}

// routeCollector exports the routes of a process, including those that are not running and have no other metrics.
type routeCollector struct{ routes Routes }

func (routeCollector) descriptions() (info, running *prometheus.Desc) {
	return prometheus.NewDesc("causeway_route_info", "Always 1. The labels describe a route.", []string{"route", "name", "source", "target"}, nil),
		prometheus.NewDesc("causeway_route_running", "0 if the route has failed to start in this process, otherwise 1.", []string{"route"}, nil)
}

// Describe implements prometheus.Collector.
func (c routeCollector) Describe(out chan<- *prometheus.Desc) {
	info, running := c.descriptions()
	out <- info
	out <- running
}

// Collect implements prometheus.Collector.
func (c routeCollector) Collect(out chan<- prometheus.Metric) {
	info, running := c.descriptions()
	for _, h := range c.routes.Hosted() {
		value := 1.0
		if h.Err != nil {
			value = 0
		}
		out <- prometheus.MustNewConstMetric(info, prometheus.GaugeValue, 1, h.Label, h.Name, h.Source, h.Target)
		out <- prometheus.MustNewConstMetric(running, prometheus.GaugeValue, value, h.Label)
	}
}

// onlyRoute implements Routes for a server that is not part of a process with a list of routes.
type onlyRoute struct{ server *Server }

// Hosted implements Routes.
func (o onlyRoute) Hosted() []HostedRoute {
	id := o.server.deps.Identity.Route
	spec := control.RouteSpec{Name: id.Key(), Source: id.Source, Target: id.Target}
	return []HostedRoute{{RouteEntry: control.RouteEntry{RouteSpec: spec, Origin: control.OriginFile}, Label: id.String(), Server: o.server}}
}

// Clusters implements Routes.
func (o onlyRoute) Clusters() []string {
	id := o.server.deps.Identity.Route
	return slices.Compact(slices.Sorted(slices.Values([]string{id.Source, id.Target})))
}

// Problem implements Routes.
func (onlyRoute) Problem() error { return nil }

// Refresh implements Routes.
func (onlyRoute) Refresh(context.Context) error { return nil }

// Add implements Routes.
func (onlyRoute) Add(context.Context, control.RouteSpec) error { return control.ErrUnsupported }

// Remove implements Routes.
func (onlyRoute) Remove(context.Context, string) error { return control.ErrUnsupported }
