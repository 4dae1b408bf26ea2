package api

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Config holds the server's timeouts, limits and security settings. The zero value is invalid; start from
// DefaultConfig.
type Config struct {
	HeaderTimeout time.Duration // time allowed for reading the request headers
	WriteTimeout  time.Duration // time allowed for writing a response; long polls add their wait time
	IdleTimeout   time.Duration // an idle keep-alive connection is closed after this time
	MaxWait       time.Duration // longest wait time that a client may request
	DrainTimeout  time.Duration // time that in-flight requests get to finish on shutdown
	LeaderTimeout time.Duration // time allowed for the leader's response to a read; the process then serves its own view

	Connections       network.Quotas
	MaxRequests       int    // maximum concurrent requests, excluding long polls
	MaxWaits          int    // maximum concurrent long polls and event streams
	CertFile, KeyFile string // PEM files, reloaded when they change; if empty, TLS is disabled
	ReadOnly          bool   // reject all writes
	Pprof             bool   // serve profiles to requests that have the operator role
	ProtectReads      bool   // require a token for reads too

	// TokenFile holds the operator token that the processes send to each other. It may be the file of one of Tokens, and
	// is required with them. If it is empty, no request needs a token.
	TokenFile string
	Tokens    []Token

	// AllowedHosts are the patterns for NewHostFilter. The Host header is checked if there is no token or if the list is
	// not empty.
	AllowedHosts []string
	ListenHost   string // the host of the configured listen address, which is always allowed
}

// DefaultConfig returns limits that suit browsers, Prometheus and scripts.
func DefaultConfig() Config {
	return Config{
		HeaderTimeout: 10 * time.Second,
		WriteTimeout:  30 * time.Second,
		IdleTimeout:   5 * time.Minute,
		MaxWait:       10 * time.Minute,
		DrainTimeout:  2 * time.Second,
		LeaderTimeout: 3 * time.Second,
		Connections:   network.Quotas{PerAddress: 100, Total: 1000},
		MaxRequests:   200,
		MaxWaits:      1000,
	}
}

// Deps are the dependencies of a Server.
type Deps struct {
	Log      hclog.Logger
	Identity Identity
	Mirror   Mirror // nil for the server of a process, which passes requests to the servers of its Routes
	Routes   Routes
	// Ready, if set, delays all requests for the route until it is closed.
	Ready    <-chan struct{}
	Events   Events
	Registry *prometheus.Registry // served at /metrics; the server's own metrics are registered here too
	Fallback http.Handler         // handles all non-native paths; if nil, they return 404
	// Leadership is set if the process has a controller.
	Leadership Leadership
	Peers      http.RoundTripper // transport to the leader (see NewPeerTransport); nil means http.DefaultTransport
	// OnLeaderVerdict, if set, gets each complete verdict that this process reads from the leader. The verdict is not
	// older than the time.
	OnLeaderVerdict func(status.Route, time.Time)
	// DeadLetters is required if Leadership is set.
	DeadLetters DeadLetterStore
	// Groups is nil if consumer group sync is off.
	Groups GroupSyncer
	// Cutovers is nil if the controller lacks the address of a cluster or of the checkpoint store.
	Cutovers Cutovers
	// SyncPlanner is nil if the controller has no configuration file.
	SyncPlanner SyncPlanner
	// Config returns the effective configuration, as a value whose YAML encoding masks all secrets. It is nil if the
	// process has no YAML configuration.
	Config func() any
	// DefaultConfig is what Config would return if no key were set.
	DefaultConfig any
	// DescribeWorker returns the API address and the version of a worker in another process. Unknown values are empty.
	DescribeWorker func(id string) (address, version string)
	// Translator translates source offsets to target offsets. If it is nil, the endpoint is not registered.
	Translator Translator
	// Worker is nil unless a worker runs in this process.
	Worker LocalWorker
	// Startup returns why the process has not finished starting. It returns "" from the moment at which the process has
	// reached its clusters and joined its deployment. GET /startupz serves the result.
	Startup func() string
	// Address is the base URL that this process publishes to the other processes.
	Address string
	// Session identifies this process; see SessionHeader.
	Session string
	// Deployment identifies the deployment of a process of `causeway run`. GET /healthz returns it in DeploymentHeader.
	Deployment string
}

// DeploymentHeader is the HTTP response header that holds Deps.Deployment.
const DeploymentHeader = "Causeway-Deployment"

// Server serves the HTTP APIs and the web UI.
type Server struct {
	cfg       Config
	deps      Deps
	metrics   *metrics
	admission *admission
	mux       *http.ServeMux
	guard     *guard
	audit     *audit
	cert      *certificate // nil if TLS is disabled
	history   *history
	toLeader  http.RoundTripper // sends the process's own token, because a probe or a scrape has none

	verifier *PeerVerifier
}

// New loads the TLS certificate if there is one, and returns the server of a process. It opens no sockets.
func New(cfg Config, deps Deps) (*Server, error) {
	deps.Peers = cmp.Or(deps.Peers, http.DefaultTransport)
	s := &Server{
		cfg:       cfg,
		deps:      deps,
		metrics:   newMetrics(deps.Registry, deps.Identity),
		admission: newAdmission(cfg, deps),
		guard:     newGuard(cfg, deps.Log),
		audit:     &audit{log: deps.Log.Named("audit")},
		verifier:  &PeerVerifier{},
		toLeader:  WithToken(deps.Peers, cfg),
	}
	if cfg.CertFile != "" {
		var err error
		if s.cert, err = newCertificate(cfg.CertFile, cfg.KeyFile, deps.Log); err != nil {
			return nil, err
		}
		watchCertificate(deps.Registry, deps.Identity, s.cert)
	}
	s.mux = s.processRoutes().mux()
	deps.Registry.MustRegister(statusCollector{s})
	return s, nil
}

// ForRoute returns the server of one route of a process, which needs its own Registry. It shares the authentication, the
// limits, Routes, Address, Session and Peers of s, and gets its requests from s. The caller must run its method Sample.
func (s *Server) ForRoute(deps Deps) *Server {
	deps.Routes = s.deps.Routes
	deps.Address = s.deps.Address
	deps.Session = s.deps.Session
	deps.Peers = s.deps.Peers
	exportBuildInfo(deps.Registry, deps.Identity)
	route := *s
	route.deps, route.history = deps, newHistory()
	route.mux = route.routes().mux()
	return &route
}

// Run serves HTTP on l until ctx is canceled. Long polls then return immediately, and other in-flight requests get
// DrainTimeout to finish. Run closes l. It returns an error if the listener fails.
func (s *Server) Run(ctx context.Context, l net.Listener) error {
	srv := &http.Server{
		Handler:           s.protect(l.Addr()),
		ReadHeaderTimeout: s.cfg.HeaderTimeout,
		ReadTimeout:       s.cfg.WriteTimeout,
		WriteTimeout:      s.cfg.WriteTimeout,
		IdleTimeout:       s.cfg.IdleTimeout,
		ErrorLog:          s.deps.Log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
		// Request contexts derive from ctx, so that long polls end when ctx is canceled. Shutdown alone would wait for
		// them.
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	served := make(chan error, 1)
	bounded := network.NewListener(l, s.cfg.Connections, s.metrics.listener)
	srv.ConnState = func(c net.Conn, state http.ConnState) {
		bounded.SetIdle(c, state == http.StateNew || state == http.StateIdle)
	}
	go func() { served <- s.serve(srv, bounded) }() // returns after Shutdown or Close
	select {
	case err := <-served:
		return fmt.Errorf("failed to serve HTTP on %s: %w", l.Addr(), errors.Join(err, srv.Close()))
	case <-ctx.Done():
	}
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.cfg.DrainTimeout)
	defer cancel()
	err := srv.Shutdown(drain)
	if errors.Is(err, context.DeadlineExceeded) {
		err = srv.Close() // a client that stops reading must not block the shutdown
	}
	<-served
	return err
}

// serve accepts connections, with TLS if a certificate is configured.
func (s *Server) serve(srv *http.Server, l net.Listener) error {
	if s.cert == nil {
		return srv.Serve(l)
	}
	srv.TLSConfig = &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.cert.current(), nil },
	}
	return srv.ServeTLS(l, "", "")
}

// ServeHTTP implements http.Handler. It does not check the Host header; Run adds that check.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if isForWorker(r) || r.Header.Get(SessionHeader) == "" || isRecipient(w, r, s.deps.Session) {
		cmp.Or(s.serverFor(r), s).handle(w, r)
	}
}

func (s *Server) handle(w http.ResponseWriter, r *http.Request) {
	if s.deps.Worker != nil && isForWorker(r) && !isRecipient(w, r, s.deps.Worker.Session()) {
		return
	}
	if s.deps.Ready != nil && !isForWorker(r) {
		select {
		case <-s.deps.Ready:
		case <-r.Context().Done():
		}
	}
	counted := &countingWriter{ResponseWriter: w}
	w = counted
	h, pattern := s.mux.Handler(r)
	useFallback := s.deps.Fallback != nil && !isNative(r)
	unselected := pattern == "" && s.deps.Mirror == nil && needsRoute(r)
	if pattern == "" && !useFallback && !unselected { // 404 and 405 do not require authentication
		s.rejectUnrouted(w, r, h)
		s.metrics.count("none", counted.status())
		return
	}
	state := &requestState{}
	r = r.WithContext(context.WithValue(r.Context(), requestStateKey{}, state))
	body := captureBody(r)
	admitted := s.guard.allows(w, r, state)
	defer func() { s.record(r, body, counted.status(), admitted) }()
	if !admitted {
		s.metrics.count("guard", counted.status())
		return
	}
	if pool := s.admission.poolOf(r); pool != nil {
		if !pool.TryAcquire() {
			rejectBusy(w)
			s.metrics.count("busy", counted.status())
			return
		}
		defer pool.Release()
	}
	if unselected {
		s.rejectUnselected(w, r)
		s.metrics.count("none", counted.status())
		return
	}
	if useFallback {
		if s.leads() {
			s.deps.Fallback.ServeHTTP(w, r)
		} else {
			// If there is no leader, the Fallback handler writes the error in uReplicator's format.
			s.forward(w, r, s.deps.Fallback.ServeHTTP, s.rejectUnreachable)
		}
		s.metrics.count("compatible", counted.status())
		return
	}
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if err := checkInputs(r, pattern); err != nil {
		writeAdminError(w, err)
	} else {
		s.mux.ServeHTTP(w, r)
	}
	s.metrics.count(pattern, counted.status())
}

// isNative reports whether a request is for Causeway's own API rather than for Deps.Fallback (uReplicator's API). A
// request for the root path is native only if it comes from a browser. Other clients get the same 404 as from
// uReplicator.
func isNative(r *http.Request) bool {
	first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	switch first {
	case "api", "healthz", "readyz", "startupz", "metrics", "ui", "debug":
		return true
	}
	return r.URL.Path == "/" && PreferredType(r) == "text/html"
}

// rejectUnrouted responds to a request that matches no pattern. The mux chooses between 404 and 405 and lists the
// allowed methods. Its plain-text body is replaced with a JSON error.
func (*Server) rejectUnrouted(w http.ResponseWriter, r *http.Request, h http.Handler) {
	recorded := &headerRecorder{header: http.Header{}}
	h.ServeHTTP(recorded, r)
	switch recorded.code {
	case http.StatusMethodNotAllowed:
		allow := recorded.header.Get("Allow")
		w.Header().Set("Allow", allow)
		writeError(w, recorded.code, "method_not_allowed", r.Method+" is not allowed for this path; allowed methods: "+allow)
	case http.StatusNotFound:
		writeError(w, recorded.code, "not_found", "no such path: "+r.URL.Path)
	default: // the mux redirects to the normalized path
		h.ServeHTTP(w, r)
	}
}

// headerRecorder records the status and headers of a response and discards the body.
type headerRecorder struct {
	header http.Header
	code   int
}

// Header implements http.ResponseWriter.
func (h *headerRecorder) Header() http.Header { return h.header }

// WriteHeader records the status.
func (h *headerRecorder) WriteHeader(code int) { h.code = code }

// Write discards the body.
func (*headerRecorder) Write(body []byte) (int, error) { return len(body), nil }

// countingWriter records the response status for the metrics and the audit log.
type countingWriter struct {
	http.ResponseWriter

	code int
}

// WriteHeader records the first status and writes it.
func (c *countingWriter) WriteHeader(code int) {
	c.code = cmp.Or(c.code, code)
	c.ResponseWriter.WriteHeader(code)
}

// Unwrap lets http.ResponseController reach the connection.
func (c *countingWriter) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func (c *countingWriter) status() int { return cmp.Or(c.code, http.StatusOK) }

// PreferredType returns the supported media type that the Accept header ranks highest (RFC 9110 §12.5.1). The default
// is JSON.
func PreferredType(r *http.Request) string {
	preferred := "application/json"
	highest := 0.0
	for part := range strings.SplitSeq(r.Header.Get("Accept"), ",") {
		kind, rest, _ := strings.Cut(part, ";")
		q := 1.0
		for param := range strings.SplitSeq(rest, ";") {
			key, value, _ := strings.Cut(strings.TrimSpace(param), "=")
			if given, err := strconv.ParseFloat(value, 64); key == "q" && err == nil {
				q = given
			}
		}
		kind = strings.ToLower(strings.TrimSpace(kind))
		switch {
		case !(q > highest): // the negated comparison is also true for NaN
		case slices.Contains([]string{"text/html", "text/plain", "application/xml", "application/json"}, kind):
			preferred = kind
			highest = q
		case kind == "*/*" || kind == "application/*":
			preferred = "application/json"
			highest = q
		}
	}
	return preferred
}
