package api

import "net/http"

// CommitPath is the path of the POST request that makes a worker of a cluster commit its checkpoints now.
const CommitPath = "/api/v1/checkpoints/commit"

// isCommit reports whether the request is for CommitPath. Such a request needs the token, like every write. It only
// does earlier what the worker does anyway, and group sync sends it in every round. It is therefore allowed with
// server.read_only, and is written to the audit log only if it is rejected.
func isCommit(r *http.Request) bool { return r.URL.Path == CommitPath }

func (s *Server) commitCheckpoints(w http.ResponseWriter, r *http.Request) {
	s.deps.CommitCheckpoints(r.Context())
	w.WriteHeader(http.StatusNoContent)
}
