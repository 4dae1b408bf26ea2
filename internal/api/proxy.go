package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// forwardedHeader marks a forwarded request. Such a request is never forwarded again. This prevents a loop between two
// controllers that each consider the other to be the leader.
const forwardedHeader = "Causeway-Passed-On"

const (
	// forwardTimeout is the timeout for a forwarded request. For a long poll, the requested wait time is added.
	forwardTimeout = 30 * time.Second
	// lookupTimeout limits the lookup of the leader's address, so that a request fails soon while ZooKeeper is down.
	lookupTimeout = 2 * time.Second
)

// leads reports whether this process answers requests about the route. If it returns false, those requests are
// forwarded to the leader.
func (s *Server) leads() bool {
	if s.deps.Leadership == nil {
		return true
	}
	_, ok := s.deps.Leadership.Admin()
	return ok
}

// partial reports whether this process sees only a part of the route.
func (s *Server) partial() bool { return !s.leads() || s.deps.Identity.Role == "worker" }

// onLeader runs a handler on the leader, and forwards the request on a standby.
func (s *Server) onLeader(handle http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if s.leads() {
			handle(w, r)
		} else {
			s.forward(w, r, s.rejectLeaderless, s.rejectUnreachable)
		}
	}
}

// onLeaderOrLocal is like onLeader for a read that any process can serve in part. If no leader responds, the handler runs
// in this process, so that operators can see the route during the outage that has ended its leadership.
func (s *Server) onLeaderOrLocal(handle http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if s.leads() {
			handle(w, r)
			return
		}
		timeout := s.cfg.LeaderTimeout
		if !wantsStream(r) { // a stream starts with its headers, but a long poll sends nothing until it ends
			timeout += s.waitTime(r)
		}
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		silence := time.AfterFunc(timeout, cancel)
		defer silence.Stop()
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotFirstResponseByte: func() { silence.Stop() }})
		here := func(http.ResponseWriter, *http.Request) { handle(w, r) } // with the request whose context has not ended
		s.forward(w, r.WithContext(ctx), here, func(http.ResponseWriter, *http.Request, error) { handle(w, r) })
	}
}

var errNoLeader = errors.New("no leading controller is available to serve this request")

// rejectLeaderless responds with an error when there is no leader to handle the request.
func (s *Server) rejectLeaderless(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Retry-After", "1")
	writeError(w, http.StatusServiceUnavailable, "no_leader", s.deps.Mirror.Status().Route.Reason+"; "+errNoLeader.Error())
}

// errorHandler responds to a request that could not be forwarded.
type errorHandler func(http.ResponseWriter, *http.Request, error)

// forward proxies a request to the leader. If the leader's address is unknown, it calls the leaderless handler instead.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, leaderless http.HandlerFunc, failed errorHandler) {
	leader, session, ok := s.leaderURL(r.Context())
	if !ok || r.Header.Get(forwardedHeader) != "" {
		leaderless(w, r)
		return
	}
	r, cancel := s.slow(w, r, s.waitTime(r)+forwardTimeout)
	defer cancel()
	proxy := &httputil.ReverseProxy{
		Transport: addressed{s.deps.Peers, session},
		ErrorLog:  s.deps.Log.StandardLogger(nil),
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(leader)
			// The leader's only route may be another route. A request for the whole process has no route.
			if s.deps.Mirror != nil && (isNative(r) || s.deps.Identity.Route.Name != "") {
				query := p.Out.URL.Query()
				query.Set(RouteParameter, route.Direction(s.deps.Identity.Route.Key()))
				p.Out.URL.RawQuery = query.Encode()
			}
			// Other headers can hold credentials, such as cookies or the headers of an authenticating proxy.
			p.Out.Header = selectHeaders(p.Out.Header, "Accept", "Authorization", "Content-Type", "Last-Event-Id", "User-Agent")
			p.Out.Header.Set(forwardedHeader, s.deps.Identity.Worker)
			p.SetXForwarded() // for the leader's audit log
		},
		ModifyResponse: restrictResponse,
		ErrorHandler:   failed,
	}
	if s.authorize(w, r, leader, failed) {
		stateOf(r).command = false // the leader emits the event
		proxy.ServeHTTP(finalResponseWriter{w}, r)
	}
}

// leaderURL returns the base URL to forward a request to, and the leader's session. It returns false if this process is
// itself registered as the leader, which happens briefly while it gains or loses leadership.
func (s *Server) leaderURL(ctx context.Context) (base *url.URL, session string, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	// The leader's ID is ignored, because controllers on the same host have the same default ID.
	leader := s.deps.Leadership.Leader(ctx)
	base, ok = parseOrigin(leader.Address)
	return base, leader.Session, ok && (leader.Session != s.deps.Session || leader.Address != s.deps.Address)
}

// ErrMisdirected means that a request has not reached the process that published the address. The usual causes are a
// process that was killed and whose session has not expired yet, and a loopback address of another host.
var ErrMisdirected = errors.New("another process responds at the published address")

// isRecipient adds the session to the response. If the request is meant for another session, it responds with an error and
// returns false.
func isRecipient(w http.ResponseWriter, r *http.Request, session string) bool {
	w.Header().Set(SessionHeader, cmp.Or(session, "none"))
	if intended := r.Header.Get(SessionHeader); intended != "" && intended != session {
		writeError(w, http.StatusMisdirectedRequest, "misdirected", "the request is meant for another process")
		return false
	}
	return true
}

// addressed is a transport to the process with the given session.
type addressed struct {
	next    http.RoundTripper
	session string
}

// RoundTrip implements http.RoundTripper.
func (a addressed) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set(SessionHeader, a.session)
	resp, err := a.next.RoundTrip(r)
	if err != nil || a.session == "" || resp.Header.Get(SessionHeader) == a.session {
		return resp, err
	}
	_ = resp.Body.Close()
	return nil, fmt.Errorf("%w %s (HTTP status %d); if this lasts, correct server.listen or server.advertise of the leader",
		ErrMisdirected, originOf(r.URL), resp.StatusCode)
}

// waitTime returns how long the leader may block before it responds. Invalid parameters are ignored here, because the
// leader rejects them.
func (s *Server) waitTime(r *http.Request) (wait time.Duration) {
	switch path := r.URL.Path; {
	case path == "/api/v1/wait":
		wait, _ = s.parseWait(r.URL.Query(), "timeout", defaultWaitTimeout)
	case path == "/api/v1/events" && !wantsStream(r):
		wait, _ = s.parseWait(r.URL.Query(), "wait", 0)
	case path == "/api/v1/events", path == "/api/v1/offsets/translate", strings.HasPrefix(path, "/api/v1/dead-letters/"):
		wait = s.cfg.MaxWait // a stream is closed after this time, and the client reconnects with Last-Event-ID
	case path == "/api/v1/restore":
		wait = RestoreTimeout
	case path == "/api/v1/sync/plan":
		wait = SyncPlanTimeout
	case path == "/api/v1/readiness", strings.HasPrefix(path, "/api/v1/cutovers"), strings.HasPrefix(path, "/api/v1/promotions"),
		strings.HasPrefix(path, "/api/v1/gaps"), strings.HasPrefix(path, "/api/v1/groups/") && isWrite(r.Method):
		wait = cutoverTimeout
	}
	return wait
}

func (s *Server) rejectUnreachable(w http.ResponseWriter, r *http.Request, err error) {
	if !errors.Is(err, context.Canceled) {
		s.deps.Log.Warn("failed to forward a request to the leader", "error", err)
	}
	message := "failed to forward the request to the leading controller: " + err.Error()
	if isWrite(r.Method) && !errors.Is(err, ErrMisdirected) {
		message += "; the change may have been made, so check before you retry"
	}
	w.Header().Set("Retry-After", "1")
	writeError(w, http.StatusServiceUnavailable, "no_leader", message)
}

// authorize runs before a request that carries a token is forwarded to the leader, which authenticates the request again.
// It verifies that the leader knows the deployment's own token. With the caller's token as the proof, a viewer could
// pose as the leader. If verification fails, a read is forwarded without the token and a write is rejected. If
// authorize returns false, it has written the error response.
//
// The guard has already removed any Authorization header that does not hold one of this server's tokens.
func (s *Server) authorize(w http.ResponseWriter, r *http.Request, leader *url.URL, failed errorHandler) bool {
	if _, ok := bearerToken(r); !ok {
		return true
	}
	ctx, cancel := context.WithTimeout(r.Context(), forwardTimeout)
	defer cancel()
	own, err := readToken(s.cfg.TokenFile)
	if err == nil {
		err = s.verifier.Verify(ctx, s.deps.Peers, leader, own, r.TLS != nil)
	} else {
		err = fmt.Errorf("%w %s: %w", ErrUnverified, leader, err)
	}
	switch {
	case err == nil:
		return true
	case !errors.Is(err, ErrUnverified):
		failed(w, r, err)
		return false
	}
	s.deps.Log.Warn("token not forwarded to the leader", "error", err)
	if !isWrite(r.Method) {
		r.Header.Del("Authorization")
		return true
	}
	writeError(w, http.StatusServiceUnavailable, "leader_unverified", "the request was not forwarded to the leader: "+err.Error()+
		"; use the same release, server.auth section and TLS setting on all controllers, or send the request to the leader directly")
	return false
}

// restrictResponse makes a response from the leader safe to serve under this server's origin. The response cannot set
// cookies, redirect, or be rendered as HTML.
func restrictResponse(resp *http.Response) error {
	if class := resp.StatusCode / 100; class == 1 || class == 3 {
		return fmt.Errorf("unexpected HTTP status %d from the leader", resp.StatusCode)
	}
	contentType := "text/plain;charset=utf-8"
	if given := resp.Header.Get("Content-Type"); given == "application/json" || given == "text/event-stream" {
		contentType = given
	}
	resp.Header = selectHeaders(resp.Header, "Accept-Ranges", "Allow", "Content-Length", "Retry-After", "Vary")
	resp.Header.Set("Content-Type", contentType)
	resp.Header.Set("X-Content-Type-Options", "nosniff")
	resp.Header.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox")
	resp.Header.Set("Cache-Control", "no-store")
	if resp.StatusCode == http.StatusUnauthorized {
		resp.Header.Set("WWW-Authenticate", `Bearer realm="causeway"`)
	}
	return nil
}

func selectHeaders(from http.Header, names ...string) http.Header {
	out := http.Header{}
	for _, name := range names {
		if values, ok := from[name]; ok {
			out[name] = values
		}
	}
	return out
}

// finalResponseWriter drops 1xx responses, which httputil.ReverseProxy copies without calling ModifyResponse.
type finalResponseWriter struct{ http.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (w finalResponseWriter) WriteHeader(code int) {
	if code >= http.StatusOK {
		w.ResponseWriter.WriteHeader(code)
	}
}

// Unwrap supports http.ResponseController.
func (w finalResponseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// bearerToken returns the token of the Authorization header, and false if the header has another scheme or is missing.
func bearerToken(r *http.Request) (string, bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return strings.TrimSpace(token), strings.EqualFold(scheme, "Bearer")
}
