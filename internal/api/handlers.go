package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/causeway-mirror/causeway/controller"
)

// router is an http.ServeMux that records its patterns, so that a test can compare them with openapi.yaml.
type router struct {
	*http.ServeMux

	patterns []string
}

// Handle registers a handler and records its pattern.
func (r *router) Handle(pattern string, h http.Handler) {
	r.patterns = append(r.patterns, pattern)
	r.ServeMux.Handle(pattern, h)
}

// HandleFunc registers a handler function and records its pattern.
func (r *router) HandleFunc(pattern string, h func(http.ResponseWriter, *http.Request)) {
	r.Handle(pattern, http.HandlerFunc(h))
}

func (s *Server) routes() *router {
	mux := s.processRoutes()
	mux.HandleFunc("GET /api/v1/status", s.onLeader(s.status))
	mux.HandleFunc("GET /api/v1/topics", s.onLeader(s.topics))
	mux.HandleFunc("GET /api/v1/topics/{topic}", s.onLeader(s.topic))
	mux.HandleFunc("GET /api/v1/partitions", s.onLeader(s.partitions))
	mux.HandleFunc("GET /api/v1/excluded-topics", s.onLeader(s.excluded))
	mux.HandleFunc("GET /api/v1/events", s.onLeader(s.events))
	mux.HandleFunc("GET /api/v1/history", s.onLeader(s.getHistory))
	mux.HandleFunc("GET /api/v1/wait", s.onLeader(s.wait))
	mux.HandleFunc("GET /api/v1/config", s.getConfig)
	if s.deps.CommitCheckpoints != nil {
		mux.HandleFunc("POST "+CommitPath, s.commitCheckpoints)
	}
	if s.deps.Translator != nil {
		mux.HandleFunc("GET /api/v1/offsets/translate", s.onLeader(s.translate))
	}
	if s.deps.Leadership != nil {
		s.adminRoutes(mux)
	}
	return mux
}

// processRoutes returns the endpoints that do not belong to one route.
func (s *Server) processRoutes() *router {
	mux := &router{ServeMux: http.NewServeMux()}
	mux.HandleFunc("GET /api/v1/routes", s.listRoutes)
	mux.HandleFunc("GET /api/v1/routes/{name}", s.getRoute)
	mux.HandleFunc("POST /api/v1/routes", s.addRoute)
	mux.HandleFunc("DELETE /api/v1/routes/{name}", s.removeRoute)
	mux.HandleFunc("GET /api/v1/openapi.yaml", openAPI)
	diagnostics{id: s.deps.Identity.Worker, log: s.deps.Log, guard: s.guard, cfg: s.cfg}.register(mux)
	mux.HandleFunc("GET /healthz", s.healthz)
	mux.HandleFunc("GET /readyz", s.readyz)
	mux.Handle("GET /metrics", promhttp.HandlerFor(prometheus.GathererFunc(s.gather), promhttp.HandlerOpts{}))
	mux.Handle("GET /{$}", http.RedirectHandler("/ui/", http.StatusFound))
	mux.Handle("GET /ui/", ui())
	return mux
}

// defaultWaitTimeout is the default timeout of /api/v1/wait.
const defaultWaitTimeout = 30 * time.Second

func (s *Server) status(w http.ResponseWriter, _ *http.Request) {
	id := s.deps.Identity
	out := Status{Leader: id.Worker, Workers: 1, Route: totalsOfRoute(id.Route.String(), s.deps.Mirror.Snapshot())}
	if s.deps.Leadership != nil {
		if admin, ok := s.deps.Leadership.Admin(); ok {
			out.Workers = len(slices.DeleteFunc(admin.Loads(), func(l controller.Load) bool { return !l.Live }))
		}
	}
	if err := s.incompleteRoutes(); err != nil {
		out.Route.Warnings = append(out.Route.Warnings, err.Error())
	}
	respond(w, http.StatusOK, s.withIdentity(out))
}

// withIdentity sets the fields that describe the responding process.
func (s *Server) withIdentity(status Status) Status {
	id := s.deps.Identity
	status.ID, status.Role, status.Version, status.UptimeSeconds = id.Worker, id.Role, id.Version, time.Since(id.Started).Seconds()
	return status
}

func (s *Server) topics(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	trend := q.Get("trend")
	metric, err := metricIndex("trend", trend)
	if trend != "" && err != nil {
		writeError(w, http.StatusUnprocessableEntity, "invalid", err.Error())
		return
	}
	out, ok := pageOf(w, r, topicLister(), totalsOfTopics(s.partitionsOf(q.Get("topic"))))
	if !ok {
		return
	}
	for i := range out.Items {
		if trend != "" {
			out.Items[i].Trend = s.history.trend(out.Items[i].Topic, metric)
		}
	}
	respond(w, http.StatusOK, out)
}

func (s *Server) topic(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("topic")
	mirror := s.deps.Mirror.Snapshot()
	parts := partitionsOf(mirror.Partitions, name)
	if len(parts) == 0 {
		s.writeUnknownTopic(w, name, mirror)
		return
	}
	t := totalsOfTopics(parts)[0]
	t.Partitions = parts
	respond(w, http.StatusOK, t)
}

func (s *Server) partitions(w http.ResponseWriter, r *http.Request) {
	switch page, ok := pageOf(w, r, partitionLister(), s.partitionsOf(r.URL.Query().Get("topic"))); {
	case !ok:
	case r.Header.Get(WorkerHeader) != "":
		respondIfChanged(w, r, page)
	default:
		respond(w, http.StatusOK, page)
	}
}

func (s *Server) excluded(w http.ResponseWriter, r *http.Request) {
	respondList(w, r, excludedLister(), s.deps.Mirror.Excluded())
}

func (s *Server) wait(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	topic := q.Get("topic")
	lag, err := parseNumber(q, "lag", 0)
	timeout, err2 := s.parseWait(q, "timeout", defaultWaitTimeout)
	if err = errors.Join(rejectRepeated(q), err, err2); err != nil {
		writeError(w, http.StatusUnprocessableEntity, "invalid", err.Error())
		return
	}
	if topic != "" {
		if mirror := s.deps.Mirror.Snapshot(); len(partitionsOf(mirror.Partitions, topic)) == 0 {
			s.writeUnknownTopic(w, topic, mirror)
			return
		}
	}
	s.extendDeadline(w, timeout)
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	result, err := s.awaitCaughtUp(ctx, topic, lag)
	remaining := result.lag
	switch {
	case err != nil && ctx.Err() == nil:
		// If the offsets cannot be listed because the topic does not exist, say so in the error message.
		writeError(w, http.StatusServiceUnavailable, "unavailable", withReason(err.Error(), selectionObstacle(s.deps.Mirror.Snapshot(), topic)))
	case result.ok:
		respond(w, http.StatusOK, WaitResponse{Topic: topic, LagRecords: remaining, Warnings: result.warnings})
	case result.obstacle != "":
		respond(w, http.StatusRequestTimeout, WaitResponse{Code: "timeout", Message: result.obstacle, Topic: topic, LagRecords: remaining})
	default:
		parts := s.partitionsOf(topic)
		message := fmt.Sprintf("still %d records behind", remaining) + heldBack(parts) + stallReasons(parts)
		if err != nil && remaining == 0 { // timed out before the lag was known
			message, remaining = err.Error(), -1
		}
		respond(w, http.StatusRequestTimeout, WaitResponse{Code: "timeout", Message: message, Topic: topic, LagRecords: remaining})
	}
}

// partitionsOf returns the current partitions of a topic, sorted by number. If topic is "", it returns all partitions.
func (s *Server) partitionsOf(topic string) []Partition {
	parts := s.deps.Mirror.Snapshot().Partitions
	if topic == "" {
		return parts
	}
	return partitionsOf(parts, topic)
}

// writeUnknownTopic responds 404 for a topic that is not mirrored, with the reason if it is known.
func (s *Server) writeUnknownTopic(w http.ResponseWriter, topic string, mirror Snapshot) {
	message := fmt.Sprintf("topic %q is not mirrored", topic)
	excluded := s.deps.Mirror.Excluded()
	if i := slices.IndexFunc(excluded, func(e Excluded) bool { return e.Topic == topic }); i >= 0 {
		message += ": " + excluded[i].Reason
	} else if hint := unknownTopicHint(mirror, topic); hint != "" {
		message += "; " + hint
	}
	if mirror.State == StateStarting {
		message += "; the mirror is still starting: " + mirror.Reason
	}
	writeError(w, http.StatusNotFound, "not_found", message)
}

func (s *Server) healthz(w http.ResponseWriter, r *http.Request) {
	s.addProof(w, r)
	if s.deps.Deployment != "" {
		w.Header().Set(DeploymentHeader, s.deps.Deployment)
	}
	respond(w, http.StatusOK, map[string]string{"status": "alive"})
}

func (s *Server) readyz(w http.ResponseWriter, req *http.Request) {
	r := s.readinessFor(req)
	if !s.mayRead(req) {
		r = Readiness{Ready: r.Ready, Halted: []string{}}
	}
	code := http.StatusOK
	if !r.Ready {
		code = http.StatusServiceUnavailable
	}
	respond(w, code, r)
}

// extendDeadline sets the write deadline of a long-running request to wait plus the normal write timeout.
func (s *Server) extendDeadline(w http.ResponseWriter, wait time.Duration) {
	// Setting the deadline fails for writers that do not support deadlines, such as test recorders. Those writers do
	// not need a deadline, so the error is ignored.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wait + s.cfg.WriteTimeout))
}

func (s *Server) parseWait(q url.Values, key string, fallback time.Duration) (time.Duration, error) {
	text := q.Get(key)
	if text == "" {
		return fallback, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 || d > s.cfg.MaxWait {
		return 0, fmt.Errorf("query parameter %s %q: must be a duration from 0s to %s, such as 30s", key, text, s.cfg.MaxWait)
	}
	return d, nil
}

func parseNumber(q url.Values, key string, fallback int64) (int64, error) {
	text := q.Get(key)
	if text == "" {
		return fallback, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("query parameter %s %q: must be a non-negative integer", key, text)
	}
	return n, nil
}

func respondList[T any](w http.ResponseWriter, r *http.Request, l lister[T], items []T) {
	if out, ok := pageOf(w, r, l, items); ok {
		respond(w, http.StatusOK, out)
	}
}

// pageOf returns the requested page of items. If the query is invalid, it responds 422 and returns false.
func pageOf[T any](w http.ResponseWriter, r *http.Request, l lister[T], items []T) (List[T], bool) {
	p, err := parsePage(r.URL.Query())
	out, listErr := l.list(items, p)
	if err = errors.Join(err, listErr); err != nil {
		writeError(w, http.StatusUnprocessableEntity, "invalid", err.Error())
		return out, false
	}
	return out, true
}

func respond(w http.ResponseWriter, code int, body any) {
	text, err := json.Marshal(body)
	if err != nil { // not expected: body is always one of this program's types
		code, text = http.StatusInternalServerError, []byte(`{"code":"internal","message":"failed to encode the response as JSON"}`)
	}
	writeJSON(w, code, text)
}

func writeJSON(w http.ResponseWriter, code int, text []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	_, _ = w.Write(append(text, '\n'))
}

func writeError(w http.ResponseWriter, code int, kind, message string) {
	respond(w, code, ErrorResponse{Code: kind, Message: message})
}
