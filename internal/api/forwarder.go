package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/route"
)

// forwardedHeader marks a forwarded request. Such a request is never forwarded again. This prevents a loop between two
// controllers that each consider the other to be the leader.
const forwardedHeader = "Causeway-Passed-On"

// forReaderHeader marks a request that has the deployment's own token, but that a reader has caused. The leader does not
// serve it with the capacity of operators.
const forReaderHeader = "Causeway-For-Reader"

const (
	// forwardTimeout is the timeout for a forwarded request. For a long poll, the requested wait time is added.
	forwardTimeout = 30 * time.Second
	// lookupTimeout limits the lookup of the leader's address, so that a request fails soon while ZooKeeper is down.
	lookupTimeout = 2 * time.Second
)

var errNoLeader = errors.New("no leading controller is available to serve this request")

// forwarder sends the requests that a standby controller receives to the leader.
type forwarder struct {
	peers      *peers
	leadership Leadership   // nil if the process has no controller
	route      *route.Route // nil for the leader of the whole deployment
	log        hclog.Logger
	logged     pacer // any caller can cause the warnings
}

// admin returns false if requests are forwarded to the leader. The Admin is nil if the process has no controller.
func (f *forwarder) admin() (Admin, bool) {
	if f.leadership == nil {
		return nil, true
	}
	return f.leadership.Admin()
}

// leads reports whether this process responds to requests itself. Otherwise they are forwarded to the leader.
func (f *forwarder) leads() bool {
	_, leads := f.admin()
	return leads
}

// serveFallback serves a request to uReplicator's API on the leader. If there is no leader, the local handler writes
// the error in uReplicator's format.
func (f *forwarder) serveFallback(ex *exchange, fallback http.Handler) {
	serveHere := func() { fallback.ServeHTTP(ex.response, ex.request) }
	if f.leads() {
		serveHere()
		return
	}
	f.forwardOrReject(ex, serveHere)
}

// forwardOrReject forwards a request that only the leader can serve. If there is no leader, rejectLeaderless writes the
// response.
func (f *forwarder) forwardOrReject(ex *exchange, rejectLeaderless func()) {
	err := f.forward(ex.request.Context(), ex)
	switch {
	case err == nil:
	case errors.Is(err, errNoLeader):
		rejectLeaderless()
	case errors.Is(err, ErrUnverified):
		message := "the request was not forwarded to the leader: " + err.Error() + "; use the same release, " +
			"server.auth section and TLS setting on all controllers, or send the request to the leader directly"
		writeError(ex.response, http.StatusServiceUnavailable, "leader_unverified", message)
	default:
		f.rejectUnreachable(ex, err)
	}
}

func (f *forwarder) rejectUnreachable(ex *exchange, err error) {
	if !errors.Is(err, context.Canceled) && !errors.Is(err, errCutoverFirst) && f.logged.allows(rejectionLogInterval) {
		f.log.Warn("failed to forward a request to the leader", "error", err)
	}
	message := "failed to forward the request to the leading controller: " + err.Error()
	if isWrite(ex.request.Method) && !errors.Is(err, ErrMisdirected) {
		message += "; the change may have been made, so check before you retry"
	}
	writeFailure(ex.response, retrySoon("no_leader", message))
}

// tryForward forwards a read. If no leader starts to respond in time, it writes nothing and returns false.
func (f *forwarder) tryForward(ex *exchange) bool {
	timeout := f.peers.leaderTimeout
	if !wantsStream(ex.request) { // a stream starts with its headers, but a long poll sends nothing until it ends
		timeout += ex.blockingTime()
	}
	ctx, cancel := context.WithCancel(ex.request.Context())
	defer cancel()
	silence := time.AfterFunc(timeout, cancel)
	defer silence.Stop()

	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotFirstResponseByte: func() { silence.Stop() }})
	return f.forward(ctx, ex) == nil
}

// forward proxies a request to the leader. If it returns an error, it has written no response. The error is errNoLeader
// if the leader's address is unknown, or if the request has been forwarded already.
func (f *forwarder) forward(ctx context.Context, ex *exchange) error {
	leader, session, ok := f.leaderURL(ctx)
	if !ok || ex.request.Header.Get(forwardedHeader) != "" {
		return errNoLeader
	}

	timeout := ex.blockingTime() + forwardTimeout
	ex.extendDeadline(timeout)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := f.protectToken(ctx, ex, leader); err != nil {
		return err
	}

	var failure error
	proxy := &httputil.ReverseProxy{
		Transport:      addressed{f.peers.transport, session},
		ErrorLog:       f.log.StandardLogger(nil),
		Rewrite:        func(proxied *httputil.ProxyRequest) { f.rewrite(proxied, leader, ex.op) },
		ModifyResponse: restrictResponse,
		ErrorHandler:   func(_ http.ResponseWriter, _ *http.Request, err error) { failure = err },
	}
	ex.isCommand = false // the leader emits the event
	proxy.ServeHTTP(finalResponseWriter{ex.response}, ex.request.WithContext(ctx))
	return failure
}

// rewrite addresses a request to the leader.
func (f *forwarder) rewrite(proxied *httputil.ProxyRequest, leader *url.URL, op *operation) {
	proxied.SetURL(leader)
	out := proxied.Out
	// The leader's only route may be another route. A request for the whole process has no route.
	if f.route != nil && (op.scope != scopeFallback || f.route.Name != "") {
		query := out.URL.Query()
		SelectDirection(query, f.route.ID())
		out.URL.RawQuery = query.Encode()
	}

	// Other headers can hold credentials, such as cookies or the headers of an authenticating proxy.
	out.Header = selectHeaders(out.Header, "Accept", "Authorization", "Content-Type", "Last-Event-Id", "User-Agent",
		InstanceHeader)
	out.Header.Set(forwardedHeader, f.peers.id)
	proxied.SetXForwarded() // for the leader's audit log
}

// protectToken runs before a request is forwarded to the leader, which authenticates the request again. If the request
// carries a token, the leader must prove that it knows the deployment's own token. With the caller's token as the
// proof, a viewer could pose as the leader. If verification fails, a request that needs no token is forwarded without
// it, and any other request gets ErrUnverified.
//
// The guard has already removed any Authorization header that does not hold one of this server's tokens.
func (f *forwarder) protectToken(ctx context.Context, ex *exchange, leader *url.URL) error {
	r := ex.request
	if _, ok := bearerToken(r); !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	err := f.peers.verify(ctx, leader, r.TLS != nil)
	if !errors.Is(err, ErrUnverified) {
		return err
	}

	if f.logged.allows(rejectionLogInterval) {
		f.log.Warn("token not forwarded to the leader", "error", err)
	}
	if ex.server.guard.lowestRole(ex, ex.op.access) != noRole {
		return err
	}
	r.Header.Del("Authorization")
	return nil
}

// leaderURL returns the base URL to forward a request to, and the leader's session. It returns false if this process is
// itself registered as the leader, which happens briefly while it gains or loses leadership.
func (f *forwarder) leaderURL(ctx context.Context) (base *url.URL, session string, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	// The leader's ID is ignored, because controllers on the same host have the same default ID.
	leader := f.leadership.Leader(ctx)
	base, ok = parseOrigin(leader.Address)
	return base, leader.Session, ok && (leader.Session != f.peers.session || leader.Address != f.peers.address)
}

// statusOfLeader requests the leader's verdict on the route.
func (f *forwarder) statusOfLeader(ctx context.Context, forSample bool) (out Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, f.peers.leaderTimeout)
	defer cancel()
	leader, session, ok := f.leaderURL(ctx)
	if !ok {
		return out, errNoLeader
	}

	query := url.Values{}
	SelectDirection(query, f.route.ID())
	leader.Path = statusPath
	leader.RawQuery = query.Encode()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, leader.String(), http.NoBody)
	if err != nil {
		return out, err
	}
	r.Header.Set(forwardedHeader, f.peers.id)
	if forSample {
		r.Header.Set("Cache-Control", acceptsSample)
	} else if ctx.Value(operatorKey{}) == nil {
		r.Header.Set(forReaderHeader, "true")
	}

	resp, err := addressed{f.peers.withOwnToken, session}.RoundTrip(r)
	if err != nil {
		return out, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return out, fmt.Errorf("%w: HTTP status %d", errNoLeader, resp.StatusCode)
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxBodyBytes)).Decode(&out)
	return out, err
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
