package api

import (
	"context"
	"net/http"
)

// WorkerHeader marks a request of the leader to a worker. A process that is both a controller and a worker responds to
// such a request with the state of its own worker. Without the header, it responds for the whole route.
const WorkerHeader = "Causeway-Worker"

// LocalWorker is a worker of a cluster that shares its process and its address with a controller. The fields have the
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
