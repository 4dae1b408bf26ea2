package api

import (
	"net/http"

	"go.yaml.in/yaml/v3"
)

// ConfigResponse is the response of GET /api/v1/config.
type ConfigResponse struct {
	// YAML is the effective configuration of the responding process for one route, with secrets masked. It is empty if
	// the process was configured only with uReplicator's options.
	YAML string `json:"yaml"`
}

// getConfig is not forwarded to the leader, because each process has its own configuration. If the server has a token,
// the request needs it even though it is a read: the configuration contains addresses, user names and file paths.
func (s *Server) getConfig(w http.ResponseWriter, r *http.Request) {
	if s.guard.tokenFile != "" && !s.guard.authenticate(w, r) {
		return
	}
	var text []byte
	if s.deps.Config != nil {
		var err error
		if text, err = yaml.Marshal(s.deps.Config()); err != nil {
			writeError(w, http.StatusInternalServerError, "internal", "failed to encode the configuration: "+err.Error())
			return
		}
	}
	respond(w, http.StatusOK, ConfigResponse{YAML: string(text)})
}
