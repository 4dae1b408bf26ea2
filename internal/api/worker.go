package api

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
)

// WorkerHeader marks a request of the leader to a worker. A process that is both a controller and a worker responds to
// such a request with the state of its own worker. Without the header, it responds for the whole route.
const WorkerHeader = "Causeway-Worker"

// LocalWorker is a worker that shares its process and its address with a controller. The fields have the
// same meaning as in Deps.
type LocalWorker struct {
	Mirror            Mirror
	Translator        Translator
	CommitCheckpoints func(context.Context)
	Session           func() string
}

// workerServer returns the server for requests with WorkerHeader. It applies the same authentication and limits as s.
func (s *Server) workerServer(w *LocalWorker) *Server {
	deps := Deps{
		Log: s.deps.Log, Identity: s.deps.Identity, Events: s.deps.Events, Registry: s.deps.Registry, Address: s.deps.Address,
		Routes: s.deps.Routes,
		Mirror: w.Mirror, Translator: w.Translator, CommitCheckpoints: w.CommitCheckpoints, Session: w.Session,
	}
	deps.Identity.Role = "worker"
	// The leader holds a slot of its own semaphore while it waits for a worker's scan. Sharing that semaphore with the
	// local worker would cause a deadlock.
	limits := &admission{requests: s.admission.requests, waits: s.admission.waits, scans: make(chan struct{}, maxScans)}
	worker := &Server{cfg: s.cfg, deps: deps, metrics: s.metrics, admission: limits, guard: s.guard, audit: s.audit, history: s.history, verifier: s.verifier}
	worker.mux = worker.routes()
	return worker
}

// forWorker reports whether the request is for the local worker of a controller.
func (s *Server) forWorker(r *http.Request) bool {
	return s.worker != nil && r.Header.Get(WorkerHeader) != ""
}

// readiness returns the readiness of the process. With a local worker, both the controller and the worker must be ready.
func (s *Server) readiness() Readiness {
	if s.deps.Mirror == nil {
		return s.readinessOfRoutes()
	}
	route := s.deps.Mirror.Snapshot()
	r := readiness(route)
	if s.worker != nil && r.Ready {
		if own := s.worker.readiness(); !own.Ready || route.State == StateStandby {
			return own
		}
	}
	return r
}

// CommitPath is the path of the POST request that makes a worker commit its checkpoints now.
const CommitPath = "/api/v1/checkpoints/commit"

// isCommit reports whether the request is for CommitPath. Such a request needs the token, like every write. It only
// does earlier what the worker does anyway, and group sync sends it in every round. It is therefore allowed with
// server.read_only, and is written to the audit log only if it is rejected.
func isCommit(r *http.Request) bool { return r.URL.Path == CommitPath }

func (s *Server) commitCheckpoints(w http.ResponseWriter, r *http.Request) {
	s.deps.CommitCheckpoints(r.Context())
	w.WriteHeader(http.StatusNoContent)
}

// respondIfChanged is like respond with status 200, and adds an entity tag. If the request names that tag in
// If-None-Match, the response is 304 without a body (RFC 9110, section 13.1.2). The leader polls the partitions of all
// workers this way, because decoding the unchanged status of thousands of idle partitions would be most of its work.
func respondIfChanged(w http.ResponseWriter, r *http.Request, body any) {
	text, err := json.Marshal(body)
	if err != nil {
		respond(w, http.StatusOK, body) // reports the error
		return
	}
	sum := sha256.Sum256(text)
	tag := `"` + base64.RawURLEncoding.EncodeToString(sum[:]) + `"`
	if w.Header().Set("ETag", tag); r.Header.Get("If-None-Match") == tag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	writeJSON(w, http.StatusOK, text)
}
