package api

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// guard authorizes requests. A write needs the token and must not be a cross-origin browser request. A read needs the
// token only if protectReads is set.
type guard struct {
	readOnly  bool   // reject all writes
	tokenFile string // if empty, no token is required
	// protectReads requires the token for reads too, except for health probes and the static files of the web UI.
	protectReads bool
	origins      *http.CrossOriginProtection
	log          hclog.Logger
}

var errNoToken = errors.New("the file is empty")

// token reads the token file. It is called for each request, so a rotated or revoked token takes effect immediately.
func (g *guard) token() (string, error) { return readToken(g.tokenFile) }

func readToken(file string) (string, error) {
	text, err := os.ReadFile(file) //nolint:gosec // the path is from the configuration, not from a request
	if err != nil {
		return "", fmt.Errorf("failed to read the token file: %w", err)
	}
	token := strings.TrimSpace(string(text))
	if token == "" {
		return "", fmt.Errorf("failed to read the token file %s: %w", file, errNoToken)
	}
	return token, nil
}

// allows reports whether the request may proceed. If it returns false, it has written the error response.
func (g *guard) allows(w http.ResponseWriter, r *http.Request) bool {
	if !isWrite(r.Method) {
		if g.protectReads && !isProbe(r) && !isStatic(r) {
			return g.authenticate(w, r)
		}
		g.dropWrongToken(r)
		return true
	}
	if err := g.origins.Check(r); err != nil { // prevents cross-site request forgery
		writeError(w, http.StatusForbidden, "cross_origin", "cross-origin write requests are not allowed")
		return false
	}
	if g.readOnly && !isCommit(r) {
		writeError(w, http.StatusForbidden, "read_only", "the API is read-only because server.read_only is set")
		return false
	}
	if g.tokenFile == "" {
		g.dropWrongToken(r)
		return true
	}
	return g.authenticate(w, r)
}

// dropWrongToken removes the Authorization header unless it holds this server's token. This keeps other credentials
// from being forwarded to the leader. The server's own token is safe to forward, because the server first verifies that
// the leader already knows it.
func (g *guard) dropWrongToken(r *http.Request) {
	if given, ok := bearerToken(r); ok {
		if token, err := g.token(); err == nil && constantTimeEqual(given, token) {
			return
		}
	}
	r.Header.Del("Authorization")
}

// isStatic reports whether the request is for a static file that is the same in every installation. Such files need no
// token, because the web UI must load before it can prompt for the token.
func isStatic(r *http.Request) bool {
	path := r.URL.Path
	return path == "/" || path == "/ui" || strings.HasPrefix(path, "/ui/") || path == "/api/v1/openapi.yaml"
}

// authenticate reports whether the request has the token. If it returns false, it has written the error response.
func (g *guard) authenticate(w http.ResponseWriter, r *http.Request) bool {
	token, err := g.token()
	if err != nil {
		g.log.Error("request rejected: the token file cannot be read", "error", err)
		writeError(w, http.StatusServiceUnavailable, "unavailable", "the server cannot read its token file; see the server log for details")
		return false
	}
	given, isBearer := bearerToken(r)
	switch {
	case !isBearer:
		w.Header().Set("WWW-Authenticate", `Bearer realm="causeway"`)
		writeError(w, http.StatusUnauthorized, "unauthorized", r.Method+" requires the header Authorization: Bearer TOKEN")
	case !constantTimeEqual(given, token):
		w.Header().Set("WWW-Authenticate", `Bearer realm="causeway", error="invalid_token"`)
		writeError(w, http.StatusUnauthorized, "unauthorized", "invalid token")
	default:
		return true
	}
	return false
}

// isWrite reports whether an HTTP method can modify state.
func isWrite(method string) bool {
	return method != http.MethodGet && method != http.MethodHead && method != http.MethodOptions
}

// constantTimeEqual compares two secrets. It hashes them first, so the comparison does not leak their lengths.
func constantTimeEqual(a, b string) bool {
	x, y := sha256.Sum256([]byte(a)), sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}

// OpenWrites is the warning that other hosts can send write requests to the API without a token. It appears in the log
// and in `causeway check`. OpenWritesFix lists the ways to fix the problem.
const (
	OpenWrites    = "the API accepts writes without a token on a non-loopback address"
	OpenWritesFix = "set server.auth.token_file or server.read_only in the --config file, or listen on 127.0.0.1"
)

// protect returns the HTTP handler for a listener at addr. It logs a warning if anyone on the network can send write
// requests without a token.
func (s *Server) protect(addr net.Addr) http.Handler {
	if s.cfg.TokenFile == "" && !s.cfg.ReadOnly && !isLoopback(addr) {
		s.deps.Log.Warn(OpenWrites, "listen", addr.String(), "fix", OpenWritesFix)
	}
	if s.cfg.TokenFile != "" && len(s.cfg.AllowedHosts) == 0 {
		return s
	}
	allowed := slices.Clone(s.cfg.AllowedHosts)
	if own, ok := parseOrigin(s.deps.Address); ok {
		allowed = append(allowed, own.Hostname())
	}
	filter := NewHostFilter(addr, append(allowed, s.cfg.ListenHost))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case filter.Allows(r), s.cert != nil && s.cert.current().Leaf.VerifyHostname(hostOf(r)) == nil:
			s.ServeHTTP(w, r)
		case isProbe(r):
			s.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), foreignHostKey{}, true)))
		default:
			s.deps.Log.Warn("request rejected: the host is not in server.allowed_hosts", "host", hostOf(r), "client", r.RemoteAddr)
			s.metrics.count("guard", http.StatusForbidden)
			writeError(w, http.StatusForbidden, "host_not_allowed",
				fmt.Sprintf("host %q is not allowed; add it to server.allowed_hosts, or use an IP address", hostOf(r)))
		}
	})
}

// foreignHostKey marks the context of a health probe whose Host header is not allowed.
type foreignHostKey struct{}

// HostFilter prevents DNS rebinding. In that attack, a web page points its own DNS name at the server, and the browser
// then treats requests to the server as same-origin. The Host header still holds the attacker's name.
type HostFilter struct {
	patterns []string
	loopback bool
}

// NewHostFilter returns the filter for a listener at addr. It allows IP addresses, localhost, the machine's host name,
// and the patterns in allowed. A pattern is a host name, *.DOMAIN, or * for any host.
func NewHostFilter(addr net.Addr, allowed []string) HostFilter {
	// If the host name lookup fails, the name is empty. That is safe: an empty pattern matches only requests without a
	// Host header, and browsers always send that header.
	machine, _ := os.Hostname()
	f := HostFilter{loopback: isLoopback(addr)}
	for _, pattern := range append([]string{"", "localhost", "*.localhost", machine}, allowed...) {
		f.patterns = append(f.patterns, normalizeHost(pattern))
	}
	return f
}

// Allows reports whether the request may be served. On a non-loopback listener, /metrics is served for every host:
// Prometheus often scrapes by a DNS name that the process does not know, and a failed scrape would disable the alerts.
func (f HostFilter) Allows(r *http.Request) bool {
	host := hostOf(r)
	if _, err := netip.ParseAddr(host); err == nil || (r.URL.Path == "/metrics" && !f.loopback) {
		return true
	}
	return slices.ContainsFunc(f.patterns, func(pattern string) bool {
		suffix, wildcard := strings.CutPrefix(pattern, "*")
		return host == pattern || (wildcard && strings.HasSuffix(host, suffix))
	})
}

func hostOf(r *http.Request) string { return normalizeHost((&url.URL{Host: r.Host}).Hostname()) }

func normalizeHost(host string) string { return strings.TrimSuffix(strings.ToLower(host), ".") }

func isLoopback(addr net.Addr) bool {
	tcp, ok := addr.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// isProbe reports whether the request is a health probe. Probes need neither the token nor an allowed host.
func isProbe(r *http.Request) bool {
	switch r.URL.Path {
	case "/healthz", "/readyz", "/startupz", "/health", "/health/":
		return !isWrite(r.Method)
	}
	return false
}

// mayRead reports whether the response to a health check may include details, such as topic names and broker addresses.
func (s *Server) mayRead(r *http.Request) bool {
	_, authenticated := bearerToken(r) // an invalid token was already removed from the request
	return r.Context().Value(foreignHostKey{}) == nil && (authenticated || !s.cfg.ProtectReads)
}
