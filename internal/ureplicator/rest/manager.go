package rest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/route"
)

// ManagerConfig has the settings of uReplicator's manager that affect its responses.
type ManagerConfig struct {
	ID               string   // the name of this process; the leader appears as the controller of every route
	Sources, Targets []string // the clusters that a pipeline may read from and write to
}

// Allows reports whether topics may be added to a pipeline.
func (c ManagerConfig) Allows(p Pipeline) bool {
	return p.Source != p.Target && slices.Contains(c.Sources, p.Source) && slices.Contains(c.Targets, p.Target)
}

// Federation is the deployment that the manager's API controls.
type Federation interface {
	// Ready returns the reason why this process cannot serve requests, such as route.ErrNotLeader, or nil.
	Ready() error
	// Problem returns the reason why the deployment is unhealthy, or nil. It does no I/O.
	Problem() error
	// Pipelines returns the pipelines that have a route, in sorted order. It does no I/O.
	Pipelines() []Pipeline
	// Term returns the leader's term for the route of a pipeline. The error matches route.ErrNotFound if there is no
	// such route, and route.ErrNotLeader if the route is not running.
	Term(ctx context.Context, p Pipeline) (*controller.Term, error)
	// AddTopic starts mirroring a topic, and adds the pipeline's route if necessary. Errors: route.ErrAbsent and
	// route.ErrExists.
	AddTopic(ctx context.Context, p Pipeline, topic string) error
	// RemovePipeline removes the route of a pipeline. Errors: route.ErrNotFound and *NotEmptyError.
	RemovePipeline(ctx context.Context, p Pipeline) error
	// UpdateSettings changes the stored settings and returns the result. It may call change more than once.
	UpdateSettings(ctx context.Context, change func(*ManagerSettings)) (ManagerSettings, error)
	// Settings returns the stored settings.
	Settings(ctx context.Context) (ManagerSettings, error)
}

// ManagerSettings are the switches of uReplicator's manager. They control how workers are allotted to routes. All of
// Causeway's workers serve all routes, so the settings are only stored for the clients that read them back.
type ManagerSettings struct {
	AutoScaling   bool           `json:"auto_scaling"`
	AutoBalancing bool           `json:"auto_balancing"`          // if false, POST /admin/manual_rebalance does nothing
	WorkerNumbers map[string]int `json:"worker_number_overrides"` // by route name; never nil
}

// NotEmptyError means that a pipeline cannot be removed, because it still has topics.
type NotEmptyError struct{ Partitions int }

func (e *NotEmptyError) Error() string {
	return fmt.Sprintf("Delete non-empty pipeline is not allowed, serving number of partitions: %d", e.Partitions)
}

// Manager serves the REST API of uReplicator's manager.
type Manager struct {
	cfg        ManagerConfig
	federation Federation
}

// NewManager returns the HTTP handler for uReplicator's manager API.
func NewManager(cfg ManagerConfig, federation Federation) *Manager {
	return &Manager{cfg: cfg, federation: federation}
}

func (m *Manager) resources() map[string]resource {
	return map[string]resource{
		"topics": {
			counts: []int{0, 1},
			slash:  true,
			allow:  []string{http.MethodGet, http.MethodPut, http.MethodDelete, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){
				http.MethodGet:    m.getTopics,
				http.MethodPost:   m.postTopic,
				http.MethodPut:    m.putTopic,
				http.MethodDelete: m.deleteTopic,
			},
		},
		"admin": {
			counts: []int{0, 1},
			allow:  []string{http.MethodGet, http.MethodDelete, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){
				http.MethodGet:    m.getAdmin,
				http.MethodPost:   m.postAdmin,
				http.MethodDelete: m.deleteAdmin,
			},
		},
		"health": {
			counts:     []int{0},
			slash:      true,
			negotiated: true,
			allow:      []string{http.MethodGet},
			methods:    map[string]func(http.ResponseWriter, request){http.MethodGet: m.getHealth},
		},
	}
}

// ServeHTTP implements http.Handler.
func (m *Manager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	serve(w, r, m.resources(), func(*request) bool {
		err := m.federation.Ready()
		if err != nil {
			writeManagerFailure(w, err, http.StatusServiceUnavailable, "The manager is not ready")
		}
		return err == nil
	})
}

func (m *Manager) getHealth(w http.ResponseWriter, _ request) {
	if err := m.federation.Problem(); err != nil {
		writeText(w, http.StatusServiceUnavailable, "Unhealthy: %s\n", err)
		return
	}
	writeText(w, http.StatusOK, "OK\n")
}

// terms returns the terms of all pipelines. It fails if a route is not running, because a client could not distinguish an
// incomplete response from a complete response.
func (m *Manager) terms(ctx context.Context) (map[Pipeline]*controller.Term, error) {
	terms := map[Pipeline]*controller.Term{}
	for _, p := range m.federation.Pipelines() {
		switch term, err := m.federation.Term(ctx, p); {
		case err == nil:
			terms[p] = term
		case !errors.Is(err, route.ErrNotFound): // otherwise the pipeline has just been removed
			return nil, err
		}
	}
	return terms, nil
}

// writeMessage writes the manager's envelope, which repeats the status code.
func writeMessage(w http.ResponseWriter, code int, message any) {
	writeJSONStatus(w, code, map[string]any{"status": code, "message": message})
}

func writeMessagef(w http.ResponseWriter, code int, format string, args ...any) {
	writeMessage(w, code, fmt.Sprintf(format, args...))
}

// writeManagerFailure reports that an operation failed. The status is 503 instead of code if a retry can reach a
// leader.
func writeManagerFailure(w http.ResponseWriter, err error, code int, operation string) {
	if errors.Is(err, route.ErrNotLeader) {
		code = http.StatusServiceUnavailable
	}
	writeMessagef(w, code, "%s due to exception: %s", operation, err)
}

// Pipeline is the name that federated uReplicator uses for a source cluster and a target cluster. In Causeway, each
// pipeline is one route.
type Pipeline struct{ Source, Target string }

// ParsePipeline parses "@source@target".
func ParsePipeline(name string) (Pipeline, bool) {
	parts := strings.Split(name, "@")
	if len(parts) != 3 || parts[0] != "" || parts[1] == "" || parts[2] == "" {
		return Pipeline{}, false
	}
	return Pipeline{Source: parts[1], Target: parts[2]}, true
}

// ParseRoute parses "@source@target@id", the name of one of the routes into which uReplicator splits a pipeline.
func ParseRoute(name string) (p Pipeline, id string, ok bool) {
	i := strings.LastIndex(name, "@")
	p, ok = ParsePipeline(name[:max(i, 0)])
	return p, name[i+1:], ok && i < len(name)-1
}

// String returns "@source@target".
func (p Pipeline) String() string { return "@" + p.Source + "@" + p.Target }

// routeID is the ID under which the manager's API shows the only route of a pipeline.
const routeID = "0"

// route returns the name under which the manager's API shows the pipeline's route.
func (p Pipeline) route() string { return p.String() + "@" + routeID }

// pipeline returns the pipeline that the query parameters src and dst name.
func (c request) pipeline() Pipeline { return Pipeline{Source: c.param("src"), Target: c.param("dst")} }

// param returns a query parameter. uReplicator's responses show a missing parameter as "null".
func (c request) param(name string) string { return cmp.Or(c.URL.Query().Get(name), "null") }

// The options of /admin that have several methods or that appear as keys in responses.
const (
	optScaling    = "autoscaling_status"
	optBalancing  = "autobalancing_status"
	optController = "controller_autobalancing"
	optOverride   = "worker_number_override"
)

// removedOverride is the worker number that uReplicator shows for an override that was deleted.
const removedOverride = -1

func (m *Manager) getAdmin(w http.ResponseWriter, req request) {
	opt := req.arg(0)
	switch strings.ToLower(opt) {
	case optScaling:
		m.writeSettings(w, req, func(s ManagerSettings) any { return map[string]any{opt: s.AutoScaling} })
	case optBalancing:
		m.writeSettings(w, req, func(s ManagerSettings) any { return map[string]any{opt: s.AutoBalancing} })
	case optOverride:
		m.writeSettings(w, req, func(s ManagerSettings) any { return map[string]any{optOverride: s.WorkerNumbers} })
	case optController:
		if terms, err := m.terms(req.Context()); !failedAdmin(w, req, err) {
			writeJSON(w, m.balancing(terms))
		}
	default:
		noOption(w)
	}
}

// writeSettings responds with the body that the given function builds from the stored settings.
func (m *Manager) writeSettings(w http.ResponseWriter, req request, body func(ManagerSettings) any) {
	if s, err := m.federation.Settings(req.Context()); !failedAdmin(w, req, err) {
		writeJSON(w, body(s))
	}
}

// failedAdmin writes an error response and returns true, unless err is nil.
func failedAdmin(w http.ResponseWriter, req request, err error) bool {
	if err != nil {
		writeManagerFailure(w, err, http.StatusInternalServerError, req.arg(0)+" failed")
	}
	return err != nil
}

// controllerName returns the key of a pipeline in the responses that uReplicator indexes by controller. One process
// leads all routes, so its ID is unique only if there is one pipeline.
func (m *Manager) controllerName(p Pipeline, pipelines int) string {
	if pipelines == 1 {
		return m.cfg.ID
	}
	return m.cfg.ID + p.String()
}

// balancing returns the body of GET /admin/controller_autobalancing.
func (m *Manager) balancing(terms map[Pipeline]*controller.Term) map[string]any {
	body := map[string]any{}
	for p, term := range terms {
		body[m.controllerName(p, len(terms))] = map[string]any{
			"pipeline":    p.String(),
			"hostname":    m.cfg.ID,
			"autoBalance": term.Rebalancer.Balancing(),
		}
	}
	return body
}

func (m *Manager) postAdmin(w http.ResponseWriter, req request) {
	opt := strings.ToLower(req.arg(0))
	on := strings.HasPrefix(opt, "enable_")
	switch opt {
	case "enable_autoscaling", "disable_autoscaling":
		_, err := m.federation.UpdateSettings(req.Context(), func(s *ManagerSettings) { s.AutoScaling = on })
		if !failedAdmin(w, req, err) {
			writeJSON(w, map[string]any{"opt": opt, optScaling: on})
		}
	case "enable_autobalancing", "disable_autobalancing":
		_, err := m.federation.UpdateSettings(req.Context(), func(s *ManagerSettings) { s.AutoBalancing = on })
		if !failedAdmin(w, req, err) {
			writeJSON(w, map[string]any{"opt": opt, optBalancing: on})
		}
	case "manual_rebalance", "force_rebalance":
		if !failedAdmin(w, req, m.rebalance(req, opt == "force_rebalance")) {
			writeJSON(w, map[string]any{"opt": opt, "status": http.StatusOK})
		}
	case optController:
		m.setBalancing(w, req)
	case optOverride:
		m.setOverride(w, req)
	default:
		invalidOperation(w, req)
	}
}

func invalidOperation(w http.ResponseWriter, req request) {
	body := map[string]any{"status": http.StatusBadRequest, "message": "invalid operation"}
	if opt := req.arg(0); opt != "" {
		body["opt"] = opt
	}
	writeJSONStatus(w, http.StatusBadRequest, body)
}

// rebalance rebalances the partitions of every route. Unless force is set, it does nothing while the manager's
// automatic balancing is off.
func (m *Manager) rebalance(req request, force bool) error {
	settings, err := m.federation.Settings(req.Context())
	if err != nil || !force && !settings.AutoBalancing {
		return err
	}
	terms, err := m.terms(req.Context())
	for term := range maps.Values(terms) { // a failure in one route must not stop the others
		_, failure := term.Rebalancer.Rebalance(req.Context())
		err = errors.Join(err, failure)
	}
	return err
}

// setBalancing enables or disables the partition moves of every route.
func (m *Manager) setBalancing(w http.ResponseWriter, req request) {
	query := req.URL.Query()
	if !query.Has("enabled") {
		invalidOperation(w, req)
		return
	}
	on := strings.EqualFold(query.Get("enabled"), "true")
	terms, err := m.terms(req.Context())
	if failedAdmin(w, req, err) {
		return
	}
	_, err = m.federation.UpdateSettings(req.Context(), func(s *ManagerSettings) { s.AutoScaling = on })
	if failedAdmin(w, req, err) {
		return
	}
	execution := map[string]string{}
	for p, term := range terms {
		result := "success"
		if term.Rebalancer.SetBalancing(req.Context(), on) != nil {
			result = "failed"
		}
		execution[m.controllerName(p, len(terms))] = result
	}
	writeJSON(w, map[string]any{"execution": execution, "status": m.balancing(terms), "managerAutoscaling": on})
}

func (m *Manager) setOverride(w http.ResponseWriter, req request) {
	name := req.param("route")
	workers, err := strconv.Atoi(req.param("workerNumber"))
	if err != nil {
		writeException(w, req, notANumber("workerNumber", req.param("workerNumber")))
		return
	}
	if p, _, ok := ParseRoute(name); !ok || !slices.Contains(m.federation.Pipelines(), p) {
		writeText(w, http.StatusOK, "invalid route string, route sample: @cluster1@cluster2@0")
		return
	}
	s, err := m.federation.UpdateSettings(req.Context(), func(s *ManagerSettings) { s.WorkerNumbers[name] = workers })
	if !failedAdmin(w, req, err) {
		writeJSON(w, map[string]any{"opt": optOverride, optOverride: s.WorkerNumbers})
	}
}

func (m *Manager) deleteAdmin(w http.ResponseWriter, req request) {
	if !strings.EqualFold(req.arg(0), optOverride) {
		noOption(w)
		return
	}
	name := req.URL.Query().Get("route")
	if name == "" {
		writeMessage(w, http.StatusBadRequest, "missing parameter route")
		return
	}
	found := false
	s, err := m.federation.UpdateSettings(req.Context(), func(s *ManagerSettings) {
		_, found = s.WorkerNumbers[name]
		if found {
			s.WorkerNumbers[name] = removedOverride
		}
	})
	switch {
	case failedAdmin(w, req, err):
	case found:
		writeJSON(w, map[string]any{optOverride: s.WorkerNumbers, "status": http.StatusOK})
	default:
		writeMessage(w, http.StatusOK, "route override not exists")
	}
}
