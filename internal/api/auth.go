package api

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller/cutover"
)

// Role is what a token allows.
type Role string

// The roles of tokens, and the role of a caller without a valid token.
const (
	Viewer   Role = "viewer"
	Operator Role = "operator"
	noRole   Role = "none"
)

// Token is a named bearer token.
type Token struct {
	Name string
	Role Role
	File string // read for each request, so a rotated token takes effect immediately
}

// Caller is the sender of a request, and the response of GET /api/v1/whoami.
type Caller struct {
	Name string `json:"name"`
	Role Role   `json:"role"`
}

// requestState is what the stages of a request record for the later stages.
type requestState struct {
	caller  Caller
	command bool   // the request makes a change in this process; forwarding resets the field
	added   string // the route that the request has added
}

type requestStateKey struct{}

// stateOf returns the state that Server.handle has attached to a request.
func stateOf(r *http.Request) *requestState {
	state, _ := r.Context().Value(requestStateKey{}).(*requestState)
	return state
}

func whoami(w http.ResponseWriter, r *http.Request) { respond(w, http.StatusOK, stateOf(r).caller) }

// guard authenticates and authorizes all requests. No handler checks a token or a role.
type guard struct {
	cfg     Config
	tokens  []Token // if empty, every caller is an operator
	origins *http.CrossOriginProtection
	log     hclog.Logger
}

func newGuard(cfg Config, log hclog.Logger) *guard {
	g := &guard{cfg: cfg, tokens: slices.Clone(cfg.Tokens), origins: http.NewCrossOriginProtection(), log: log}
	if cfg.TokenFile != "" && !slices.ContainsFunc(g.tokens, func(t Token) bool { return t.File == cfg.TokenFile }) {
		g.tokens = append(g.tokens, Token{Name: "deployment", Role: Operator, File: cfg.TokenFile})
	}
	return g
}

var errNoToken = errors.New("the file is empty")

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

// identify returns the sender of a request. After an error, the caller has no role. An unreadable file is not an error
// for the holders of the other tokens.
func (g *guard) identify(r *http.Request) (Caller, error) {
	anonymous := Caller{"anonymous", noRole}
	if len(g.tokens) == 0 {
		return Caller{anonymous.Name, Operator}, nil
	}
	given, isBearer := bearerToken(r)
	if !isBearer {
		return anonymous, nil
	}
	var matches []Caller
	var unreadable error
	for _, t := range g.tokens {
		if token, err := readToken(t.File); err != nil {
			unreadable = err
		} else if constantTimeEqual(given, token) {
			matches = append(matches, Caller{t.Name, t.Role})
		}
	}
	switch len(matches) {
	case 0:
		return anonymous, unreadable
	case 1:
		return matches[0], nil
	}
	return anonymous, fmt.Errorf("the tokens %s and %s have the same value; replace one", matches[0].Name, matches[1].Name)
}

// requiredRole returns the lowest role that may send a request, on any path. It ignores the body; see isDryRun.
func (g *guard) requiredRole(r *http.Request) Role {
	switch {
	case isWrite(r.Method), g.cfg.Pprof && strings.HasPrefix(r.URL.Path, ProfilePath): // a profile costs CPU time
		return Operator
	case isProbe(r), isStatic(r):
		return noRole
	case g.cfg.ProtectReads, r.URL.Path == configPath: // the configuration has addresses, user names and file paths
		return Viewer
	}
	return noRole
}

// allows reports whether the request may proceed, and fills in its state. If it returns false, it has written the error
// response.
func (g *guard) allows(w http.ResponseWriter, r *http.Request, state *requestState) bool {
	caller, err := g.identify(r)
	state.caller = caller
	required := g.requiredRole(r)
	write := isWrite(r.Method)
	if caller.Role != noRole && isDryRun(r) { // the body of an unauthenticated request is never read
		required = Viewer
		write = false
	}
	switch {
	case g.origins.Check(r) != nil: // prevents cross-site request forgery
		writeError(w, http.StatusForbidden, "cross_origin", "cross-origin write requests are not allowed")
	case write && g.cfg.ReadOnly && !isCommit(r):
		writeError(w, http.StatusForbidden, "read_only", "the API is read-only because server.read_only is set")
	case required == noRole, caller.Role == required, caller.Role == Operator:
		if caller.Role == noRole || len(g.tokens) == 0 { // other credentials must not be forwarded to the leader
			r.Header.Del("Authorization")
		}
		state.command = write && !isPeriodic(r) && r.URL.Path != gapRecordsPath
		return true
	case err != nil:
		g.log.Error("request rejected: a token file is invalid", "error", err)
		writeError(w, http.StatusServiceUnavailable, "unavailable", "a token file of the server is invalid; see the server log for details")
	case caller.Role == noRole:
		rejectUnauthenticated(w, r)
	default:
		writeError(w, http.StatusForbidden, "forbidden",
			fmt.Sprintf("token %q has the role %s, but this request needs the role %s", caller.Name, caller.Role, required))
	}
	return false
}

// isDryRun reports whether a request only asks for the plan of a cutover. The handler later decodes the same bytes with
// the same function, so a repeated or differently spelled field cannot make the two disagree.
func isDryRun(r *http.Request) bool {
	if r.Method != http.MethodPost || r.URL.Path != cutoversPath {
		return false
	}
	var consumed bytes.Buffer
	var req cutover.Request
	body := http.MaxBytesReader(nil, r.Body, maxBodyBytes) // repeats a read error for the handler
	r.Body = io.NopCloser(io.TeeReader(body, &consumed))
	err := decode(r, &req)
	r.Body = io.NopCloser(io.MultiReader(&consumed, body))
	return err == nil && req.DryRun
}

// isStatic reports whether the request is for a static file that is the same in every installation. Such files need no
// token, because the web UI must load before it can prompt for the token.
func isStatic(r *http.Request) bool {
	path := r.URL.Path
	return path == "/" || path == "/ui" || strings.HasPrefix(path, "/ui/") || path == "/api/v1/openapi.yaml"
}

func rejectUnauthenticated(w http.ResponseWriter, r *http.Request) {
	challenge := `Bearer realm="causeway"`
	message := r.Method + " requires the header Authorization: Bearer TOKEN"
	if _, isBearer := bearerToken(r); isBearer {
		challenge = challenge + `, error="invalid_token"`
		message = "invalid token"
	}
	w.Header().Set("WWW-Authenticate", challenge)
	writeError(w, http.StatusUnauthorized, "unauthorized", message)
}

// isWrite reports whether an HTTP method can modify state.
func isWrite(method string) bool {
	return method != http.MethodGet && method != http.MethodHead && method != http.MethodOptions
}

// constantTimeEqual compares two secrets. It hashes them first, so the comparison does not leak their lengths.
func constantTimeEqual(a, b string) bool {
	x := sha256.Sum256([]byte(a))
	y := sha256.Sum256([]byte(b))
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
	return r.Context().Value(foreignHostKey{}) == nil && (stateOf(r).caller.Role != noRole || !s.cfg.ProtectReads)
}
