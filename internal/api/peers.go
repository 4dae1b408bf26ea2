package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

// SessionHeader holds a session: that of the worker in the requests for a LocalWorker, and otherwise that of the
// process. In a request, it names the intended recipient, and any other recipient rejects the request. The response
// repeats it if it is correct. An address proves nothing, because a restarted process, another deployment or another service
// may respond there.
const SessionHeader = "Causeway-Session"

// peers connects this process to the other processes of its deployment. All routes share it.
type peers struct {
	id, address, session string // of this process

	transport     http.RoundTripper
	withOwnToken  http.RoundTripper // sends the process's own token, because a probe or a scrape has none
	leaderTimeout time.Duration
	tokenFile     string
	verifier      PeerVerifier
}

func newPeers(cfg Config, deps Deps) *peers {
	transport := cmp.Or(deps.Peers, http.DefaultTransport)
	return &peers{
		id:            deps.Identity.Worker,
		address:       deps.Address,
		session:       deps.Session,
		transport:     transport,
		withOwnToken:  WithToken(transport, cfg),
		leaderTimeout: cfg.LeaderTimeout,
		tokenFile:     cfg.TokenFile,
	}
}

// verify is PeerVerifier.Verify with the deployment's own token.
func (p *peers) verify(ctx context.Context, peer *url.URL, requireTLS bool) error {
	token, err := readToken(p.tokenFile)
	if err != nil {
		return fmt.Errorf("%w %s: %w", ErrUnverified, peer, err)
	}
	return p.verifier.Verify(ctx, p.transport, peer, token, requireTLS)
}

// proofFor returns the response to a PeerVerifier's authentication challenge, or "" if the request has no valid challenge.
func (p *peers) proofFor(r *http.Request) string {
	challenge := r.Header.Get(challengeHeader)
	own, advertised := parseOrigin(p.address)
	if challenge == "" || !advertised {
		return ""
	}
	token, err := readToken(p.tokenFile)
	if err != nil {
		return ""
	}
	return p.verifier.prove(challenge, token, originOf(own))
}

// ErrMisdirected means that a request has not reached the process that published the address. The usual causes are a
// process that was killed and whose session has not expired yet, and a loopback address of another host.
var ErrMisdirected = errors.New("another process responds at the published address")

// isRecipient reports whether a request is meant for the given session, or names none. Otherwise it responds with an
// error. The response never reveals a session to a caller that does not know it; see isOpenToStrangers.
func isRecipient(ex *exchange, session string) bool {
	intended := ex.request.Header.Get(SessionHeader)
	ex.knowsSession = intended != "" && constantTimeEqual(intended, session)
	if ex.knowsSession {
		ex.response.Header().Set(SessionHeader, session)
		return true
	}

	ex.response.Header().Set(SessionHeader, "none")
	if intended != "" {
		writeError(ex.response, http.StatusMisdirectedRequest, "misdirected", "the request is meant for another process")
	}
	return intended == ""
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
