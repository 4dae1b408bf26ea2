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
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Deps are the dependencies of a Server.
type Deps struct {
	Log      hclog.Logger
	Identity Identity
	Routes   Routes
	Registry *prometheus.Registry // served at /metrics; the server's own metrics are registered here too
	Peers    http.RoundTripper    // transport to the leader (see NewPeerTransport); nil means http.DefaultTransport

	// Fallback, if set, handles all non-native paths for the whole deployment, in place of RouteDeps.Fallback.
	Fallback http.Handler
	// Leadership, if set, names the process on which Fallback runs.
	Leadership Leadership
	// StartPage is the path to which GET / redirects a browser. The default is /ui/.
	StartPage string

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

// Identity describes the process that serves the API.
type Identity struct {
	Role     string // worker or controller
	Version  string
	Revision string // Git commit of the build
	Worker   string
	Route    route.Route
	Started  time.Time
}

// Server serves the HTTP APIs and the web UI of a process. It passes each request through the stages that DESIGN.md
// shows.
type Server struct {
	cfg     Config
	deps    Deps
	metrics *metrics
	cert    *certificate // nil if TLS is disabled
	peers   *peers

	router    *router
	selector  routeSelector
	guard     *guard
	audit     *audit
	admission *admission
	forwarder *forwarder // for Deps.Fallback
	routes    routeReader
}

// New loads the TLS certificate if there is one, and returns the server of a process. It opens no sockets.
func New(cfg Config, deps Deps) (*Server, error) {
	selector := routeSelector{routes: deps.Routes, process: deps.Identity.Worker}
	others := newPeers(cfg, deps)
	tokenGuard := newGuard(cfg, deps.Log)
	server := &Server{
		cfg:       cfg,
		deps:      deps,
		metrics:   newMetrics(deps.Registry, deps.Identity),
		peers:     others,
		router:    newRouter(allOperations()),
		selector:  selector,
		guard:     tokenGuard,
		audit:     &audit{log: deps.Log.Named("audit"), routes: deps.Routes, dryRuns: pacer{burst: time.Minute}},
		admission: newAdmission(cfg, deps, len(tokenGuard.tokens) > 0),
		forwarder: &forwarder{peers: others, leadership: deps.Leadership, log: deps.Log},
		routes: routeReader{
			routes:        deps.Routes,
			selector:      selector,
			identity:      deps.Identity,
			leaderTimeout: cfg.LeaderTimeout,
		},
	}

	if cfg.CertFile != "" {
		cert, err := newCertificate(cfg.CertFile, cfg.KeyFile, deps.Log)
		if err != nil {
			return nil, err
		}
		server.cert = cert
		watchCertificate(deps.Registry, deps.Identity, cert)
	}
	return server, nil
}

// ForRoute returns the server of one route, which gets its requests from s. The caller must run its method Sample.
func (s *Server) ForRoute(deps RouteDeps) *RouteServer {
	return newRouteServer(deps, s.peers, s.deps.Routes)
}

// Run serves HTTP on listener until ctx is canceled. Long polls then return immediately, and other in-flight requests get
// DrainTimeout to finish. Run closes listener. It returns an error if the listener fails.
func (s *Server) Run(ctx context.Context, listener net.Listener) error {
	s.warnIfOpen(listener.Addr())
	srv := &http.Server{
		Handler:           s.protect(listener.Addr()),
		ReadHeaderTimeout: s.cfg.HeaderTimeout,
		ReadTimeout:       s.cfg.WriteTimeout,
		WriteTimeout:      s.cfg.WriteTimeout,
		IdleTimeout:       s.cfg.IdleTimeout,
		ErrorLog:          s.deps.Log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
		// Request contexts derive from ctx, so that long polls end when ctx is canceled. Shutdown alone would wait for
		// them.
		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnContext: withConnection,

		MaxHeaderBytes:               maxHeaderBytes,
		Protocols:                    new(http.Protocols),
		DisableGeneralOptionsHandler: true, // it would bypass admission
	}
	// With HTTP/2, a caller without a token could make each connection hold hundreds of streams with their buffers, and
	// could send frames that admission never sees.
	srv.Protocols.SetHTTP1(true)

	served := make(chan error, 1)
	bounded := network.NewReservingListener(listener, s.cfg.Connections, s.metrics.listener)
	go func() { served <- s.accept(srv, bounded) }() // returns after Shutdown or Close
	select {
	case err := <-served:
		closeErr := srv.Close() // the open connections must not outlive the listener
		return fmt.Errorf("failed to serve HTTP on %s: %w", listener.Addr(), errors.Join(err, closeErr))
	case <-ctx.Done():
	}

	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.cfg.DrainTimeout)
	defer cancel()
	err := srv.Shutdown(drain)
	if errors.Is(err, context.DeadlineExceeded) {
		err = srv.Close() // a client that stops reading must not block the shutdown
	}
	<-served //nolint:errcheck // always http.ErrServerClosed
	return err
}

func withConnection(ctx context.Context, conn net.Conn) context.Context {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	return context.WithValue(ctx, connectionKey{}, conn)
}

// accept accepts connections, with TLS if a certificate is configured.
func (s *Server) accept(srv *http.Server, l net.Listener) error {
	if s.cert == nil {
		return srv.Serve(l)
	}
	srv.TLSConfig = &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return s.cert.current(), nil },
	}
	return srv.ServeTLS(l, "", "")
}

// protect returns the HTTP handler for a listener at addr.
func (s *Server) protect(addr net.Addr) http.Handler {
	checksHost := s.cfg.TokenFile == "" || len(s.cfg.AllowedHosts) > 0
	allowed := append(slices.Clone(s.cfg.AllowedHosts), s.cfg.ListenHost)
	if own, ok := parseOrigin(s.peers.address); ok {
		allowed = append(allowed, own.Hostname())
	}
	hosts := &hostGuard{filter: NewHostFilter(addr, allowed), cert: s.cert, log: s.deps.Log}

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ex := s.newExchange(w, r)
		ex.exposed = !isLoopback(addr)
		defer s.admission.finish(ex)
		if checksHost && !isPing(r) && !hosts.allows(ex) {
			s.metrics.count(labelGuard, ex.response.status())
			return
		}
		s.handle(ex)
	})
}

// ServeHTTP implements http.Handler. It serves a request as on loopback, and does not check the Host header. Use Run
// for a real listener.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ex := s.newExchange(w, r)
	defer s.admission.finish(ex)
	s.handle(ex)
}

// isPing reports whether a request is that of peerDialer.probe. Its response is empty.
func isPing(r *http.Request) bool { return r.Method == http.MethodOptions && r.RequestURI == "*" }

// newExchange finds the operation of a request.
func (s *Server) newExchange(w http.ResponseWriter, r *http.Request) *exchange {
	r = r.WithContext(r.Context()) // a copy, because the stages replace the body
	response := &countingWriter{ResponseWriter: w, onlyRoute: s.selector.onlyRoute}
	ex := &exchange{server: s, request: r, response: response}
	if s.router.isNative(r) {
		ex.op = s.router.match(r)
	} else {
		ex.op = fallbackOperation(r)
	}
	return ex
}

// handle runs the stages that decide whether a request is served.
func (s *Server) handle(ex *exchange) {
	ex.caller, ex.tokenErr = s.guard.identify(ex.request)
	if isPing(ex.request) {
		return
	}
	namesProcess := ex.op.scope != scopeWorker && ex.request.Header.Get(SessionHeader) != ""
	if namesProcess && !isRecipient(ex, s.peers.session) {
		return
	}
	if err := s.admission.admit(ex); err != nil {
		s.rejectBusy(ex, err)
		s.audit.record(ex, &prefixReader{}, false)
		return
	}

	s.selectRoute(ex)
	if !s.reachesOperation(ex) { // 404 and 405 do not require authentication
		s.metrics.count(labelUnrouted, ex.response.status())
		return
	}

	body := captureBody(ex.request)
	authorized := s.guard.allows(ex)
	defer s.audit.record(ex, body, authorized)
	if !authorized {
		s.metrics.count(labelGuard, ex.response.status())
		return
	}

	if err := s.admission.schedule(ex); err != nil {
		s.rejectBusy(ex, err)
		return
	}

	if ex.route == nil && !s.isForProcess(ex.op) {
		s.lookUpAndDispatch(ex)
		return
	}
	s.dispatch(ex)
	s.metrics.count(ex.op.pattern, ex.response.status())
}

func (s *Server) rejectBusy(ex *exchange, err error) {
	writeFailure(ex.response, err)
	s.metrics.count(labelBusy, ex.response.status())
}

func (s *Server) isForProcess(op *operation) bool {
	return op.scope == scopeProcess || op.scope == scopeFallback && s.deps.Fallback != nil
}

// selectRoute sets the route of a request, if that route is running in this process.
func (s *Server) selectRoute(ex *exchange) {
	if s.isForProcess(ex.op) {
		return
	}
	ex.route = s.selector.running(ex.request, ex.op)

	hasFallback := ex.route != nil && ex.route.deps.Fallback != nil
	if ex.op.scope == scopeFallback && !hasFallback {
		ex.op = s.router.match(ex.request) // without uReplicator's API, every path is native
	}
}

// reachesOperation waits until the selected route is ready, and reports whether the operation exists there. If it
// returns false, it has written the error response.
func (s *Server) reachesOperation(ex *exchange) bool {
	served := s.router
	if ex.route != nil {
		if !ex.route.receives(ex) {
			return false
		}
		served = ex.route.router
	}
	if ex.op.scope == scopeFallback || served.has(ex.op) {
		return true
	}
	served.reject(ex.response, ex.request)
	return false
}

// lookUpAndDispatch serves a request for which selectRoute has set no route. The lookup reads the coordination backend,
// and its errors list the routes, so the request must be authorized.
func (s *Server) lookUpAndDispatch(ex *exchange) {
	selected, opposite, err := s.selector.resolve(ex.request, ex.op)
	switch {
	case errors.Is(err, route.ErrNotFound), errors.Is(err, route.ErrInvalid):
		writeFailure(ex.response, err)
	case err != nil: // the list of routes is in ZooKeeper too
		writeFailure(ex.response, cmp.Or(s.outage(nil), err))
	case opposite != nil, ruleForSingle(ex.request, ex.op):
		directionPair{ex: ex, first: selected, second: opposite}.applyRule()
	default:
		s.dispatchTo(ex, selected)
	}

	label := ex.op.pattern
	if ex.route == nil && opposite == nil && (err != nil || !ex.op.includesSingle) {
		label = labelUnrouted
	}
	s.metrics.count(label, ex.response.status())
}

// dispatchTo serves an admitted request in one direction of a route.
func (s *Server) dispatchTo(ex *exchange, hosted *HostedRoute) {
	switch {
	case hosted.Server != nil:
		ex.route = hosted.Server
		if s.reachesOperation(ex) {
			s.dispatch(ex)
		}
	case ex.op.createsState && hosted.CreateState != nil:
		s.dispatchWithNewState(ex, hosted)
	case ex.op.ifStopped != nil:
		respond(ex.response, http.StatusOK, ex.op.ifStopped(s.deps.Identity, hosted))
	default:
		writeFailure(ex.response, hosted.notRunningError())
	}
}

// dispatchWithNewState starts a route on a cluster that was replaced, and then serves the request.
//
//nolint:contextcheck,nolintlint // the exchange carries the context; contextcheck reads this directive itself
func (s *Server) dispatchWithNewState(ex *exchange, hosted *HostedRoute) {
	ctx, cancel := context.WithTimeout(ex.request.Context(), routeChangeTimeout)
	defer cancel()
	if err := hosted.CreateState(ctx); err != nil {
		writeFailure(ex.response, err)
		return
	}

	started, _ := findDirection(s.deps.Routes.Hosted(), hosted.ID())
	started.CreateState = nil
	s.dispatchTo(ex, &started)
}

// dispatch serves an admitted request.
func (s *Server) dispatch(ex *exchange) {
	if ex.op.scope != scopeFallback {
		ex.response.Header().Set("X-Content-Type-Options", "nosniff")
		if err := checkUndeclaredInputs(ex.request, ex.op); err != nil {
			writeFailure(ex.response, err)
			return
		}
	}

	if mayWaitForState(ex) {
		stop := s.failDuringOutage(ex)
		defer stop()
	}

	switch {
	case ex.route != nil:
		ex.route.serve(ex)
	case ex.op.scope == scopeFallback:
		s.forwarder.serveFallback(ex, s.deps.Fallback)
	default:
		ex.runHandler()
	}
}
