package api

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
)

// The headers of the handshake in docs/adr/018-peer-verification.md. Both are exchanged on GET /healthz.
const (
	challengeHeader = "Causeway-Peer-Challenge" // NONCE.MAC
	proofHeader     = "Causeway-Peer-Proof"     // MAC
)

const (
	// keyIterations is the PBKDF2 iteration count. It slows down offline guessing of the token from a captured
	// challenge. All processes of a deployment must use the same value.
	keyIterations = 200_000
	// maxHealthBody limits how many bytes of a /healthz response are read. The body is read only so that the connection
	// can be reused.
	maxHealthBody = 1 << 10
)

// ErrUnverified means that the process at an address was not verified, so the API token must not be sent there.
var ErrUnverified = errors.New("unverified address")

// PeerVerifier checks that another process already knows the API token before the token is sent to that process's
// address. Addresses come from ZooKeeper, where an unauthenticated party may be able to write them. The zero value is
// ready to use, and it is safe for concurrent use.
type PeerVerifier struct {
	mu   sync.Mutex
	last *derivedKey // cached, because key derivation is slow and the token rarely changes
}

type derivedKey struct {
	token string
	key   []byte
}

// Verify checks that the process at the given URL knows the API token and advertises exactly this scheme and host. The
// error wraps ErrUnverified if the process responds without a valid proof. It also wraps ErrUnverified if TLS is
// required and the URL is not https. Any other error means that the process is unreachable.
func (v *PeerVerifier) Verify(
	ctx context.Context, via http.RoundTripper, peer *url.URL, token string, requireTLS bool,
) error {
	address := originOf(peer)
	if requireTLS && peer.Scheme != "https" {
		return fmt.Errorf("%w %s: a token received over TLS is not forwarded over plain HTTP", ErrUnverified, address)
	}
	//nolint:gosec // the address is not trusted yet, so this verification request carries no credentials
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address+"/healthz", http.NoBody)
	if err != nil {
		return err
	}
	nonce := rand.Text()
	r.Header.Set(challengeHeader, nonce+"."+v.mac(token, challengeHeader, address, nonce))
	resp, err := via.RoundTrip(r)
	if err != nil {
		return err
	}
	_, _ = io.CopyN(io.Discard, resp.Body, maxHealthBody)
	_ = resp.Body.Close()
	if !constantTimeEqual(resp.Header.Get(proofHeader), v.mac(token, proofHeader, address, nonce)) {
		return fmt.Errorf("%w %s: the process at that address did not prove that it has the same API token",
			ErrUnverified, address)
	}
	return nil
}

// prove returns the response to an authentication challenge. It returns "" unless the challenge was computed from this
// server's token and address. The address check stops an impostor from relaying a challenge to a real cluster member.
// The token check ensures that an attacker never receives a MAC, which would allow offline guessing of the token.
func (v *PeerVerifier) prove(challenge, token, address string) string {
	nonce, mac, _ := strings.Cut(challenge, ".")
	if !constantTimeEqual(mac, v.mac(token, challengeHeader, address, nonce)) {
		return ""
	}
	return v.mac(token, proofHeader, address, nonce)
}

// mac computes the HMAC of a challenge or of its response. The purpose argument differs between the two, so an attacker
// cannot send a challenge back as the response.
func (v *PeerVerifier) mac(token, purpose, address, nonce string) string {
	h := hmac.New(sha256.New, v.key(token))
	h.Write([]byte(purpose + "\n" + address + "\n" + nonce))
	return hex.EncodeToString(h.Sum(nil))
}

// key returns the key that is derived from the token. Concurrent callers wait for one derivation.
func (v *PeerVerifier) key(token string) []byte {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.last == nil || !constantTimeEqual(v.last.token, token) {
		key, err := pbkdf2.Key(sha256.New, token, []byte("causeway peer verification v1"), keyIterations, sha256.Size)
		if err != nil {
			panic("BUG: the constant PBKDF2 parameters are invalid: " + err.Error())
		}
		v.last = &derivedKey{token, key}
	}
	return v.last.key
}

func originOf(u *url.URL) string { return (&url.URL{Scheme: u.Scheme, Host: u.Host}).String() }

// parseOrigin returns the scheme and host of a published address. It returns false unless the address is an HTTP URL.
func parseOrigin(address string) (*url.URL, bool) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, false
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, true
}

// WithToken returns an HTTP transport for the read requests that one cluster member sends to another. It adds the token
// of cfg to a request if the peer proves that it already knows the token. Otherwise it sends the request without the
// token. That keeps reads working while the token is being replaced, unless the peer requires the token for reads.
func WithToken(peers http.RoundTripper, cfg Config) http.RoundTripper {
	return &tokenTransport{next: peers, tokenFile: cfg.TokenFile, requireTLS: cfg.CertFile != ""}
}

type tokenTransport struct {
	next       http.RoundTripper
	tokenFile  string
	requireTLS bool
	verifier   PeerVerifier
}

// RoundTrip implements http.RoundTripper for requests without a body.
func (t *tokenTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	token, err := readToken(t.tokenFile)
	// Either no token is configured, or the token file is unreadable. The API server reports an unreadable file, so it
	// is not reported here.
	if err != nil {
		return t.next.RoundTrip(r)
	}
	err = t.verifier.Verify(r.Context(), t.next, r.URL, token, t.requireTLS)
	switch {
	case err == nil:
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+token)
	case !errors.Is(err, ErrUnverified):
		return nil, err
	}
	return t.next.RoundTrip(r)
}
