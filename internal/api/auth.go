package api

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// Role is what a token allows.
type Role string

// The roles of tokens, and the role of a caller without a valid token.
const (
	Viewer   Role = "viewer"
	Operator Role = "operator"
	Gateway  Role = "gateway" // can send reports, and is otherwise like a caller without a token
	noRole   Role = "none"
)

// includes reports whether a role allows everything that another role allows.
func (r Role) includes(other Role) bool { return r == other || r == Operator || other == noRole }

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

// access says which callers may use an operation if the server has tokens. It is x-access in openapi.yaml.
type access int

const (
	// accessOperator needs the operator role. Every command has it. It is the zero value, so an operation is restricted
	// by default.
	accessOperator access = iota
	// accessProfile is accessOperator with server.pprof, because a profile costs CPU time. Otherwise it is accessRead,
	// and the response says that profiling is disabled.
	accessProfile
	// accessGateway needs the gateway role or the operator role.
	accessGateway
	// accessViewer needs the viewer role or the operator role.
	accessViewer
	// accessRead is accessViewer beyond loopback, and needs no token on loopback. An explicit server.auth.protect_reads
	// overrides both. The response must not contain records or secrets.
	accessRead
	// accessMetrics is accessViewer if server.auth.protect_reads is true. Otherwise it needs no token.
	accessMetrics
	// accessPublic needs no token.
	accessPublic
)

// guard authenticates and authorizes all requests. No handler checks a token or a role.
type guard struct {
	cfg     Config
	tokens  []Token // if empty, every caller is an operator; but see isStranger
	origins *http.CrossOriginProtection
	log     hclog.Logger
	logged  pacer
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

// lowestRole returns the lowest role that has the given access on the listener of a request.
func (g *guard) lowestRole(ex *exchange, needed access) Role {
	switch {
	case needed == accessPublic:
		return noRole
	case needed == accessOperator, needed == accessProfile && g.cfg.Pprof:
		return Operator
	case needed == accessGateway:
		return Gateway
	case needed == accessViewer, g.cfg.ProtectReads:
		return Viewer
	case needed == accessMetrics, g.cfg.OpenReads, !ex.exposed:
		return noRole
	}
	return Viewer
}

// allows reports whether the identified caller may proceed. If it returns false, it has written the error
// response.
func (g *guard) allows(ex *exchange) bool {
	r := ex.request
	caller := ex.caller

	required := g.lowestRole(ex, ex.op.access)
	write := isWrite(r.Method)
	if caller.Role.includes(Viewer) && isDryRun(r, ex.op) { // the body is never read for other callers
		required = Viewer
		write = false
	}

	switch {
	case g.origins.Check(r) != nil: // prevents cross-site request forgery
		writeError(ex.response, http.StatusForbidden, "cross_origin", "cross-origin write requests are not allowed")
	case g.isStranger(ex) && !isOpenToStrangers(ex):
		rejectStranger(ex.response)
	case write && g.cfg.ReadOnly && !ex.op.ignoresReadOnly:
		writeError(ex.response, http.StatusForbidden, "read_only", "the API is read-only because server.read_only is set")
	case caller.Role.includes(required):
		if caller.Role == noRole || len(g.tokens) == 0 { // other credentials must not be forwarded to the leader
			r.Header.Del("Authorization")
		}
		ex.isCommand = write && ex.op.audit == auditCommand
		return true
	case ex.tokenErr != nil:
		if g.logged.allows(rejectionLogInterval) {
			g.log.Error("request rejected: a token file is invalid", "error", ex.tokenErr)
		}
		writeError(ex.response, http.StatusServiceUnavailable, "unavailable",
			"a token file of the server is invalid; see the server log for details")
	case caller.Role == noRole:
		rejectUnauthenticated(ex.response, r)
	default:
		writeError(ex.response, http.StatusForbidden, "forbidden",
			fmt.Sprintf("token %q has the role %s, but this request needs the role %s", caller.Name, caller.Role, required))
	}
	return false
}

// isDryRun applies operation.isDryRun.
func isDryRun(r *http.Request, op *operation) bool {
	if op.isDryRun == nil {
		return false
	}
	return peekBody(r, op, op.isDryRun)
}

// mayRead reports whether the response to a health probe may include details, such as topic names and broker addresses.
func (g *guard) mayRead(ex *exchange) bool {
	return !ex.foreignHost && !g.isStranger(ex) && ex.caller.Role.includes(g.lowestRole(ex, accessRead))
}

func rejectUnauthenticated(w http.ResponseWriter, r *http.Request) {
	challenge := `Bearer realm="causeway"`
	message := r.Method + " requires the header Authorization: Bearer TOKEN"
	if _, isBearer := bearerToken(r); isBearer {
		challenge += `, error="invalid_token"`
		message = "invalid token"
	}
	w.Header().Set("WWW-Authenticate", challenge)
	writeError(w, http.StatusUnauthorized, "unauthorized", message)
}

// bearerToken returns the token of the Authorization header, and false if the header has another scheme or is missing.
func bearerToken(r *http.Request) (string, bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimSpace(token), strings.EqualFold(scheme, "Bearer")
}

// constantTimeEqual compares two secrets. It hashes them first, so the comparison does not leak their lengths.
func constantTimeEqual(a, b string) bool {
	x := sha256.Sum256([]byte(a))
	y := sha256.Sum256([]byte(b))
	return subtle.ConstantTimeCompare(x[:], y[:]) == 1
}
