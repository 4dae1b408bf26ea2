package api

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"os"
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
