package api

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

// memberWith starts the API of a leader controller. The API requires the token for both reads and writes, and it knows
// its own address.
func memberWith(t *testing.T, token string) *recordedPeer {
	t.Helper()
	s := serverOf(t, "controller", leader{fakeAdmin{}}, func(c *Config, _ *fakeMirror) {
		c.TokenFile, c.ProtectReads = tokenFile(t, token), true
	})
	routeOf(s).deps.Fallback = http.NotFoundHandler()
	member := newRecordedPeer(t, s)
	s.peers.address = member.URL
	return member
}

func TestOnlyAMemberAtItsOwnAddressIsVerified(t *testing.T) {
	t.Parallel()
	member := memberWith(t, "s3cret")
	at := func(i *recordedPeer) *url.URL {
		u, _ := parseOrigin(i.URL)
		return u
	}
	peers := NewPeerTransport("", "")
	defer peers.CloseIdleConnections()
	var v PeerVerifier
	require.NoError(t, v.Verify(t.Context(), peers, at(member), "s3cret", false))
	require.ErrorIs(t, v.Verify(t.Context(), peers, at(member), "s3cret", true), ErrUnverified, "plain HTTP")

	relay := httputil.NewSingleHostReverseProxy(at(member))
	relay.Transport = peers
	for name, attack := range map[string]http.HandlerFunc{
		"relay": relay.ServeHTTP,
		"relay with the member's Host": func(w http.ResponseWriter, r *http.Request) {
			r.Host = at(member).Host
			relay.ServeHTTP(w, r)
		},
		"reflection": func(w http.ResponseWriter, r *http.Request) {
			challenge := r.Header.Get(challengeHeader)
			w.Header().Set(proofHeader, challenge[len(challenge)-64:])
		},
		"replay of a proof for the same address": func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set(proofHeader, v.mac("s3cret", proofHeader, "http://"+r.Host, "an earlier nonce"))
		},
	} {
		require.ErrorIs(t, v.Verify(t.Context(), peers, at(newRecordedPeer(t, attack)), "s3cret", false), ErrUnverified, name)
	}
	require.Empty(t, v.prove("nonce.guess", "s3cret", member.URL), "an anonymous caller could guess the token offline")
	require.ErrorIs(t, v.Verify(t.Context(), peers, at(member), "other", false), ErrUnverified)
}

func TestStandbyForwardsTheTokenToAVerifiedLeader(t *testing.T) {
	t.Parallel()
	member := memberWith(t, "s3cret")
	s := standbyOf(t, member.URL, withToken(t, "s3cret"))
	token := []string{"Authorization", "Bearer s3cret"}
	require.Equal(t, http.StatusUnauthorized, send(t, s, http.MethodGet, "/api/v1/topics").Code, "the standby must not lend its own token")
	require.Equal(t, http.StatusOK, send(t, s, http.MethodGet, "/api/v1/topics", token...).Code)
	require.Equal(t, http.StatusAccepted, send(t, s, http.MethodPost, "/api/v1/rebalance", token...).Code)
}

func TestTokenIsNotForwardedFromTLSToPlainHTTP(t *testing.T) {
	t.Parallel()
	member := memberWith(t, "s3cret")
	s := standbyOf(t, member.URL, withToken(t, "s3cret"))
	for _, row := range [][2]string{{"POST", "/admin/enable_autobalancing"}, {"POST", "/api/v1/rebalance"}, {"GET", "/api/v1/topics"}} {
		r, w := httptest.NewRequestWithContext(t.Context(), row[0], row[1], http.NoBody), httptest.NewRecorder()
		r.TLS = &tls.ConnectionState{}
		r.Header.Set("Authorization", "Bearer s3cret")
		s.ServeHTTP(w, r)
		require.GreaterOrEqual(t, w.Code, http.StatusBadRequest, row)
	}
	require.NotContains(t, member.headers(), "s3cret")
}

func TestControllerSendsItsTokenOnlyToVerifiedWorkers(t *testing.T) {
	t.Parallel()
	peers := NewPeerTransport("", "")
	defer peers.CloseIdleConnections()
	get := func(cfg Config, address string) int {
		resp, err := (&http.Client{Transport: WithToken(peers, cfg)}).Get(address + "/api/v1/partitions")
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	member, file := memberWith(t, "s3cret"), tokenFile(t, "s3cret")
	require.Equal(t, http.StatusUnauthorized, get(Config{TokenFile: file, CertFile: "set"}, member.URL), "from TLS to plain HTTP")
	require.Equal(t, http.StatusOK, get(Config{TokenFile: file}, member.URL))
	evil := newRecordedPeer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	require.Equal(t, http.StatusOK, get(Config{TokenFile: file}, evil.URL))
	require.NotContains(t, evil.headers(), "s3cret")
}
