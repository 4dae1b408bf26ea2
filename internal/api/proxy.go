package api

import (
	"context"
	"errors"
	"net/http"
	"net/http/httputil"
	"net/url"
	"time"

	"github.com/hashicorp/go-hclog"
)

// passedOn marks a call that a standby passed on, so that two that take each other for the leader do not play it back and forth.
const passedOn = "Causeway-Passed-On"

// passTimeout bounds a call that is passed on.
const passTimeout = 30 * time.Second

// forwarder passes calls on to the leader, signed by a name.
type forwarder struct {
	name   string
	lead   Leadership
	refuse func(http.ResponseWriter) // answers where there is no leader to be reached
	proxy  *httputil.ReverseProxy
	log    hclog.Logger

	verifier PeerVerifier
}

// newForwarder passes calls on to the leader. The token is forwarded only to a verified leader.
func newForwarder(name string, lead Leadership, peers http.RoundTripper, log hclog.Logger, refuse func(http.ResponseWriter)) *forwarder {
	if peers == nil {
		peers = http.DefaultTransport
	}
	proxy := &httputil.ReverseProxy{
		Transport:      peers,
		ModifyResponse: restrictResponse,
		Rewrite: func(p *httputil.ProxyRequest) {
			if target, ok := p.In.Context().Value(targetKey{}).(*url.URL); ok {
				p.SetURL(target)
				p.Out.URL.Path, p.Out.URL.RawPath, p.Out.Host = p.In.URL.Path, p.In.URL.RawPath, target.Host
			}
			p.Out.Header = forwardedRequestHeaders(p.Out.Header)
			p.Out.Header.Set(passedOn, name)
			p.SetXForwarded() // the leader logs who asked
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			if !errors.Is(err, context.Canceled) {
				log.Warn("a call could not be passed on to the leader", "error", err)
			}
			refuse(w)
		},
		ErrorLog: log.StandardLogger(nil),
	}
	return &forwarder{name: name, lead: lead, refuse: refuse, proxy: proxy, log: log}
}

// pass passes a call on whose answer may wait for so long.
func (f *forwarder) pass(w http.ResponseWriter, r *http.Request, wait time.Duration) {
	target, ok := f.leader(r)
	if !ok {
		f.refuse(w)
		return
	}
	if !f.authorize(w, r, target) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithValue(r.Context(), targetKey{}, target), passTimeout+wait)
	defer cancel()
	f.proxy.ServeHTTP(finalResponseWriter{w}, r.WithContext(ctx))
}

// leader gives the base URL of the leader that a call is for; false if there is none, or it is this process: one that was elected and does not know
// its cluster yet, or that knows it no longer.
func (f *forwarder) leader(r *http.Request) (*url.URL, bool) {
	id, address := f.lead.Leader(r.Context())
	if r.Header.Get(passedOn) != "" || id == f.name || address == "" {
		return nil, false
	}
	return parseOrigin(address)
}

// targetKey is the context's key for the leader's base URL.
type targetKey struct{}
