package cluster

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClientSecretDoesNotFollowARedirect(t *testing.T) {
	t.Parallel()
	var reached atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached.Store(true) }))
	defer other.Close()
	endpoint := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer endpoint.Close()
	cfg := Config{SASL: SASL{TokenEndpoint: endpoint.URL, ClientID: "me", ClientSecret: "s3cret"}}
	_, err := cfg.tokenSource().Token(t.Context())
	require.False(t, reached.Load())
	require.ErrorContains(t, err, "307")
}
