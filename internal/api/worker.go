package api

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/causeway-mirror/causeway/internal/status"
)

// The paths at which the leader queries the worker in a process. Requests for them are never forwarded.
const (
	ReportPath          = "/api/v1/worker/report"
	ConfirmTargetPath   = "/api/v1/worker/confirm-target"
	WorkerTranslatePath = "/api/v1/worker/translate"
	CommitPath          = "/api/v1/worker/commit"
)

// SessionHeader holds a session: that of the worker at the paths above, and otherwise that of the process. In a request, it
// names the intended recipient, and any other recipient rejects the request. In a response, it names the sender. An address
// proves nothing, because a restarted process, another deployment or another service may respond there.
const SessionHeader = "Causeway-Session"

// LocalWorker is the worker of a route in this process.
type LocalWorker interface {
	Translator
	// Report returns the current status. It does no I/O, and the caller owns the result.
	Report() *status.Report
	// Excluded returns only that field of the report. Its cost does not depend on the number of partitions.
	Excluded() []status.Excluded
	// ConfirmTarget is Mirror.ConfirmTarget for the partitions of this worker.
	ConfirmTarget(ctx context.Context, topic string) error
	// CommitCheckpoints commits the changed checkpoints now.
	CommitCheckpoints(ctx context.Context)
	// Session returns the worker's current session, or "" while the worker has not joined.
	Session() string
}

func (s *Server) workerRoutes(all endpoints) {
	worker := s.deps.Worker
	all["GET "+ReportPath] = func(w http.ResponseWriter, r *http.Request) {
		report := worker.Report()
		report.Version = s.deps.Identity.Version
		respondIfChanged(w, r, report)
	}
	all["GET "+ConfirmTargetPath] = func(w http.ResponseWriter, r *http.Request) {
		writeResult(w, http.StatusNoContent, nil, worker.ConfirmTarget(r.Context(), r.URL.Query().Get("topic")))
	}
	all["GET "+WorkerTranslatePath] = s.translate(worker, s.admission.workerScans)
	all["POST "+CommitPath] = func(w http.ResponseWriter, r *http.Request) {
		worker.CommitCheckpoints(r.Context())
		w.WriteHeader(http.StatusNoContent)
	}
}

// isForWorker reports whether a request has one of the paths above.
func isForWorker(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/api/v1/worker/") }

// isCommit reports whether the request is for CommitPath. Such a request needs the token, like every write. It only
// does earlier what the worker does anyway, and group sync sends it in every round. It is therefore allowed with
// server.read_only, and is written to the audit log only if it is rejected.
func isCommit(r *http.Request) bool { return r.URL.Path == CommitPath }

// respondIfChanged is like respond with status 200, and adds an entity tag. If the request names that tag in
// If-None-Match, the response is 304 without a body (RFC 9110, section 13.1.2). The leader polls the reports of all
// workers this way, because decoding the unchanged status of thousands of idle partitions would be most of its work.
func respondIfChanged(w http.ResponseWriter, r *http.Request, body any) {
	text, err := json.Marshal(body)
	if err != nil {
		respond(w, http.StatusOK, body) // reports the error
		return
	}
	sum := sha256.Sum256(text)
	tag := `"` + base64.RawURLEncoding.EncodeToString(sum[:]) + `"`
	w.Header().Set("ETag", tag)
	if r.Header.Get("If-None-Match") == tag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	writeJSON(w, http.StatusOK, text)
}
