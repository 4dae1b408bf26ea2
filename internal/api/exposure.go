package api

import (
	"net"
	"net/http"
	"net/netip"
)

// isStranger reports whether a request comes from another host to a server that has no tokens, although
// authentication is not disabled. Only a process with uReplicator's options starts like that.
func (g *guard) isStranger(ex *exchange) bool {
	return len(g.tokens) == 0 && !g.cfg.AuthDisabled && ex.exposed && !isOverLoopback(ex.request)
}

// isOpenToStrangers reports whether a request is served although isStranger is true.
func isOpenToStrangers(ex *exchange) bool {
	op := ex.op
	if op.scope == scopeFallback || op.access == accessPublic || op.access == accessMetrics {
		return true
	}

	// The leader needs the reports of the workers, and the other processes need the leader's verdict. Without a token,
	// only the recipient's session identifies them: it is in the coordination backend, and no response reveals it. Any
	// ZooKeeper client may be able to read it, so it allows no export of records, and no command but a worker's commit.
	return ex.knowsSession && (op.access == accessRead || op.scope == scopeWorker)
}

// isOverLoopback checks both ends of the connection, because the sidecar of a service mesh connects from a loopback
// address to the address of the pod.
func isOverLoopback(r *http.Request) bool {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	remote, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && remote.Addr().IsLoopback() && isLoopback(local)
}

func rejectStranger(w http.ResponseWriter) {
	w.Header().Set("WWW-Authenticate", `Bearer realm="causeway"`)
	writeError(w, http.StatusUnauthorized, "token_not_configured",
		"the process has no API token, so it serves this request only on 127.0.0.1 of its own host (for a change: of the "+
			"leader's host); to allow other hosts, start the controllers and managers with -tokenFile FILE, and the workers "+
			"with -token_file FILE")
}

// warnIfOpen logs a warning if other hosts can make changes without a token.
func (s *Server) warnIfOpen(addr net.Addr) {
	switch {
	case s.cfg.TokenFile != "" || isLoopback(addr):
	case s.cfg.AuthDisabled:
		s.deps.Log.Warn("the API serves all hosts without a token, because authentication is disabled", "listen", addr.String())
	default:
		s.deps.Log.Warn("uReplicator's REST API serves all hosts without a token, and /api/v1 serves only this host",
			"listen", addr.String(), "fix", "set -tokenFile, or -token_file for a worker")
	}
}
