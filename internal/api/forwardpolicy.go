package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// authorize runs before a request that carries the API token is forwarded to the leader. It verifies that the leader
// already knows the token. If verification fails, a read is forwarded without the token and a write is rejected. If
// authorize returns false, it has written the error response.
//
// The guard has already removed any Authorization header that does not hold this server's token.
func (s *Server) authorize(w http.ResponseWriter, r *http.Request, via http.RoundTripper, leader *url.URL) bool {
	token, ok := bearerToken(r)
	if !ok {
		return true
	}
	ctx, cancel := context.WithTimeout(r.Context(), forwardTimeout)
	defer cancel()
	err := s.verifier.Verify(ctx, via, leader, token, r.TLS != nil)
	switch {
	case err == nil:
		return true
	case !errors.Is(err, ErrUnverified):
		s.rejectUnreachable(w, r, err)
		return false
	}
	s.deps.Log.Warn("token not forwarded to the leader", "error", err)
	if !isWrite(r.Method) {
		r.Header.Del("Authorization")
		return true
	}
	writeError(w, http.StatusServiceUnavailable, "leader_unverified", "the request was not forwarded to the leader: "+err.Error()+
		"; use the same release, token and TLS setting on all controllers, or send the request to the leader directly")
	return false
}

// forwardedRequestHeaders returns the request headers that are forwarded to the leader. Other headers are dropped
// because they can hold credentials, such as cookies or the headers of an authenticating proxy.
func forwardedRequestHeaders(in http.Header) http.Header {
	return selectHeaders(in, "Accept", "Authorization", "Content-Type", "Last-Event-Id", "User-Agent")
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
