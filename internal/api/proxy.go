package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"time"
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

// onLeader runs a handler on the leader, and forwards the request on a standby.
func (s *Server) onLeader(handle http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if s.leads() {
			handle(w, r)
		} else {
			s.forward(w, r, s.rejectLeaderless)
		}
	}
}

// rejectLeaderless responds with an error when there is no leader to handle the request.
func (s *Server) rejectLeaderless(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Retry-After", "1")
	message := "no leading controller is available to serve this request"
	writeError(w, http.StatusServiceUnavailable, "no_leader", withReason(message, s.deps.Mirror.Snapshot().Reason))
}

// forward proxies a request to the leader. If the leader's address is unknown, it calls the leaderless handler instead.
func (s *Server) forward(w http.ResponseWriter, r *http.Request, leaderless http.HandlerFunc) {
	leader, ok := s.leaderURL(r)
	if !ok {
		leaderless(w, r)
		return
	}
	timeout := s.waitTime(r) + forwardTimeout
	ctx, cancel := s.longRequest(w, r, timeout)
	defer cancel()
	proxy := &httputil.ReverseProxy{
		Transport: cmp.Or(s.deps.Peers, http.DefaultTransport),
		ErrorLog:  s.deps.Log.StandardLogger(nil),
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(leader)
			// The leader's only route may be another route. A request for the whole process has no route.
			if name := s.deps.Identity.Route.Name; name != "" && s.deps.Mirror != nil {
				query := p.Out.URL.Query()
				query.Set(RouteParameter, name)
				p.Out.URL.RawQuery = query.Encode()
			}
			p.Out.Header = forwardedRequestHeaders(p.Out.Header)
			p.Out.Header.Set(forwardedHeader, s.deps.Identity.Worker)
			p.SetXForwarded() // for the leader's audit log
		},
		ModifyResponse: func(resp *http.Response) error {
			return errors.Join(restrictResponse(resp), s.identify(resp))
		},
		ErrorHandler: s.rejectUnreachable,
	}
	if r = r.WithContext(ctx); s.authorize(w, r, proxy.Transport, leader) {
		proxy.ServeHTTP(finalResponseWriter{w}, r)
	}
}

// leaderURL returns the base URL to forward a request to. It returns false if this process is itself registered as the
// leader, which happens briefly while it gains or loses leadership.
func (s *Server) leaderURL(r *http.Request) (*url.URL, bool) {
	ctx, cancel := context.WithTimeout(r.Context(), lookupTimeout)
	defer cancel()
	// The leader's ID is ignored, because controllers on the same host have the same default ID.
	_, address := s.deps.Leadership.Leader(ctx)
	if r.Header.Get(forwardedHeader) != "" || address == s.deps.Address {
		return nil, false
	}
	return parseOrigin(address)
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
	case path == "/api/v1/sync/plan":
		wait = SyncPlanTimeout
	}
	return wait
}

// identify replaces the leader's identity in a status response with that of this process.
func (s *Server) identify(resp *http.Response) error {
	if r := resp.Request; r.Method != http.MethodGet || r.URL.Path != "/api/v1/status" || resp.StatusCode != http.StatusOK {
		return nil
	}
	var status Status
	err := json.NewDecoder(io.LimitReader(resp.Body, maxBodyBytes)).Decode(&status)
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return fmt.Errorf("failed to read the leader's status response: %w", err)
	}
	text, err := json.Marshal(s.withIdentity(status))
	resp.Body = io.NopCloser(bytes.NewReader(append(text, '\n')))
	resp.Header.Del("Content-Length")
	return err
}

// rejectUnreachable responds to a request that could not be forwarded.
func (s *Server) rejectUnreachable(w http.ResponseWriter, r *http.Request, err error) {
	if !errors.Is(err, context.Canceled) {
		s.deps.Log.Warn("failed to forward a request to the leader", "error", err)
	}
	message := "failed to forward the request to the leading controller: " + err.Error()
	if isWrite(r.Method) {
		message += "; the change may have been made, so check before you retry"
	}
	w.Header().Set("Retry-After", "1")
	writeError(w, http.StatusServiceUnavailable, "no_leader", message)
}
