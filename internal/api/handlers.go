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

	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// endpoints maps the patterns of an http.ServeMux to their handlers. A test compares the patterns with openapi.yaml.
type endpoints map[string]http.HandlerFunc

func (e endpoints) mux() *http.ServeMux {
	mux := http.NewServeMux()
	for pattern, handler := range e {
		mux.Handle(pattern, handler)
	}
	return mux
}

func (s *Server) routes() endpoints {
	all := s.processRoutes()
	all["GET /api/v1/status"] = s.getStatus
	all["GET /api/v1/topics"] = s.onLeaderOrLocal(s.topics)
	all["GET /api/v1/topics/{topic}"] = s.onLeaderOrLocal(s.topic)
	all["GET /api/v1/partitions"] = s.onLeaderOrLocal(s.partitions)
	all["GET /api/v1/excluded-topics"] = s.onLeaderOrLocal(s.excluded)
	all["GET /api/v1/events"] = s.onLeaderOrLocal(s.events)
	all["GET /api/v1/history"] = s.onLeaderOrLocal(s.getHistory)
	all["GET /api/v1/wait"] = s.onLeader(s.wait)
	all["GET "+configPath] = s.getConfig
	if s.deps.Worker != nil {
		s.workerRoutes(all)
	}
	if s.deps.Translator != nil {
		all["GET /api/v1/offsets/translate"] = s.onLeader(s.translate(s.deps.Translator, s.admission.scans))
	}
	if s.deps.Leadership != nil {
		s.adminRoutes(all)
	}
	return all
}

// processRoutes returns the endpoints that do not belong to one route.
func (s *Server) processRoutes() endpoints {
	return endpoints{
		"GET /api/v1/routes":               s.listRoutes,
		"GET /api/v1/routes/{name}":        s.getRoute,
		"POST /api/v1/routes":              s.addRoute,
		"DELETE /api/v1/routes/{name}":     s.removeRoute,
		"GET /api/v1/whoami":               whoami,
		"GET /api/v1/openapi.yaml":         openAPI,
		"GET " + LogLevelPath:              s.getLogLevel,
		"PUT " + LogLevelPath:              s.setLogLevel,
		"GET " + ProfilePath + "{profile}": s.profile,
		"GET /healthz":                     s.healthz,
		"GET /readyz":                      s.readyz,
		"GET /startupz":                    s.startupz,
		"GET /metrics":                     promhttp.HandlerFor(prometheus.GathererFunc(s.gather), promhttp.HandlerOpts{}).ServeHTTP,
		"GET /{$}":                         http.RedirectHandler("/ui/", http.StatusFound).ServeHTTP,
		"GET /ui/":                         ui().ServeHTTP,
	}
}

// totalsOfTopics aggregates partitions, which must be sorted by topic.
func totalsOfTopics(parts []status.Partition) (topics []Topic) {
	for n := 0; len(parts) > 0; parts, n = parts[n:], 0 {
		for n < len(parts) && parts[n].Topic == parts[0].Topic {
			n++
		}
		t := status.Sum(parts[:n])
		topics = append(topics, Topic{
			Topic:                parts[0].Topic,
			TargetTopic:          parts[0].TargetTopic,
			Origin:               parts[0].TopicOrigin,
			PartitionCount:       n,
			States:               t.Partitions,
			LagRecords:           t.LagRecords,
			LagSeconds:           t.LagSeconds,
			RecoveryPointSeconds: t.RecoveryPointSeconds,
			RecordsPerSecond:     t.RecordsPerSecond,
			BytesPerSecond:       t.BytesPerSecond,
		})
	}
	return topics
}

func (s *Server) topics(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	trend := q.Get("trend")
	metric, err := metricIndex("trend", trend)
	if trend != "" && err != nil {
		writeError(w, http.StatusUnprocessableEntity, "invalid", err.Error())
		return
	}
	current := s.deps.Mirror.Status()
	out, ok := pageOf(w, r, topicLister(), totalsOfTopics(current.Of(q.Get("topic"))))
	if !ok {
		return
	}
	out.Partial = current.Route.Partial
	for i := range out.Items {
		if trend != "" {
			out.Items[i].Trend = s.history.trend(out.Items[i].Topic, metric)
		}
	}
	respond(w, http.StatusOK, out)
}

func (s *Server) topic(w http.ResponseWriter, r *http.Request) {
	if parts := s.partitionsOrNotFound(w, r.PathValue("topic")); parts != nil {
		t := totalsOfTopics(parts)[0]
		t.Partitions = parts
		respond(w, http.StatusOK, t)
	}
}

func (s *Server) partitions(w http.ResponseWriter, r *http.Request) {
	current := s.deps.Mirror.Status()
	if out, ok := pageOf(w, r, partitionLister(), current.Of(r.URL.Query().Get("topic"))); ok {
		out.Partial = current.Route.Partial
		respond(w, http.StatusOK, out)
	}
}

func (s *Server) excluded(w http.ResponseWriter, r *http.Request) {
	if out, ok := pageOf(w, r, excludedLister(), s.deps.Mirror.Excluded()); ok {
		out.Partial = s.partial()
		respond(w, http.StatusOK, out)
	}
}

// partitionsOrNotFound returns the partitions of a topic. If there are none, it responds with the reason, and returns nil.
func (s *Server) partitionsOrNotFound(w http.ResponseWriter, topic string) []status.Partition {
	current := s.deps.Mirror.Status()
	if parts := current.Of(topic); len(parts) > 0 {
		return parts
	}
	if !s.leads() { // another process may have the topic
		s.rejectLeaderless(w, nil)
		return nil
	}
	var names []string
	for i := range current.Partitions {
		names = append(names, current.Partitions[i].Topic)
	}
	message := fmt.Sprintf("topic %q is not mirrored", topic)
	excluded := s.deps.Mirror.Excluded()
	if i := slices.IndexFunc(excluded, func(e status.Excluded) bool { return e.Topic == topic }); i >= 0 {
		message += ": " + excluded[i].Reason
	} else if hint := selection.NameHint(topic, slices.Compact(names)); hint != "" {
		message += "; " + hint
	}
	if current.Route.State == status.StateStarting || len(names) == 0 && current.Route.Unreachable != "" {
		message += "; the mirror is still starting: " + current.Route.Reason
	}
	writeError(w, http.StatusNotFound, "not_found", message)
	return nil
}

// extendDeadline sets the write deadline of a long-running request to wait plus the normal write timeout.
func (s *Server) extendDeadline(w http.ResponseWriter, wait time.Duration) {
	// Setting the deadline fails for writers that do not support deadlines, such as test recorders. Those writers do
	// not need a deadline, so the error is ignored.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(wait + s.cfg.WriteTimeout))
}

// slow returns a long-running request whose context ends after limit, and extends its write deadline accordingly.
func (s *Server) slow(w http.ResponseWriter, r *http.Request, limit time.Duration) (*http.Request, context.CancelFunc) {
	s.extendDeadline(w, limit)
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	return r.WithContext(ctx), cancel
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
		code = http.StatusInternalServerError
		text = []byte(`{"code":"internal","message":"failed to encode the response as JSON"}`)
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
