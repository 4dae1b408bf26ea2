package rest

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/controller"
)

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
		body[m.controllerName(p, len(terms))] = map[string]any{"pipeline": p.String(), "hostname": m.cfg.ID, "autoBalance": term.Balancing()}
	}
	return body
}

func (m *Manager) postAdmin(w http.ResponseWriter, req request) {
	opt := strings.ToLower(req.arg(0))
	on := strings.HasPrefix(opt, "enable_")
	switch opt {
	case "enable_autoscaling", "disable_autoscaling":
		if _, err := m.federation.UpdateSettings(req.Context(), func(s *ManagerSettings) { s.AutoScaling = on }); !failedAdmin(w, req, err) {
			writeJSON(w, map[string]any{"opt": opt, optScaling: on})
		}
	case "enable_autobalancing", "disable_autobalancing":
		if _, err := m.federation.UpdateSettings(req.Context(), func(s *ManagerSettings) { s.AutoBalancing = on }); !failedAdmin(w, req, err) {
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
	for term := range maps.Values(terms) {
		_, failure := term.Rebalance(req.Context())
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
	if err == nil {
		_, err = m.federation.UpdateSettings(req.Context(), func(s *ManagerSettings) { s.AutoScaling = on })
	}
	if failedAdmin(w, req, err) {
		return
	}
	execution := map[string]string{}
	for p, term := range terms {
		result := "success"
		if term.SetBalancing(req.Context(), on) != nil {
			result = "failed"
		}
		execution[m.controllerName(p, len(terms))] = result
	}
	writeJSON(w, map[string]any{"execution": execution, "status": m.balancing(terms), "managerAutoscaling": on})
}

func (m *Manager) setOverride(w http.ResponseWriter, req request) {
	route := req.param("route")
	workers, err := strconv.Atoi(req.param("workerNumber"))
	if err != nil {
		writeStatus(w, req.Request, http.StatusInternalServerError)
		return
	}
	if p, _, ok := ParseRoute(route); !ok || !slices.Contains(m.federation.Pipelines(), p) {
		writeText(w, http.StatusOK, "invalid route string, route sample: @cluster1@cluster2@0")
		return
	}
	s, err := m.federation.UpdateSettings(req.Context(), func(s *ManagerSettings) { s.WorkerNumbers[route] = workers })
	if !failedAdmin(w, req, err) {
		writeJSON(w, map[string]any{"opt": optOverride, optOverride: s.WorkerNumbers})
	}
}

func (m *Manager) deleteAdmin(w http.ResponseWriter, req request) {
	if !strings.EqualFold(req.arg(0), optOverride) {
		noOption(w)
		return
	}
	route := req.URL.Query().Get("route")
	if route == "" {
		writeMessage(w, http.StatusBadRequest, "missing parameter route")
		return
	}
	found := false
	s, err := m.federation.UpdateSettings(req.Context(), func(s *ManagerSettings) {
		if _, found = s.WorkerNumbers[route]; found {
			s.WorkerNumbers[route] = removedOverride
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
