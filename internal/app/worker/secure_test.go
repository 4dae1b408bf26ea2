package worker

import (
	"context"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestWorkerServesTLSAndPublishesAnHTTPSAddress(t *testing.T) {
	t.Parallel()
	ca := testkit.NewAuthority(t)
	s := unreachableSettings(t)
	cert, key := ca.Files(t, "w1")
	s.Server.TLS = config.ServerTLS{CertFile: cert, KeyFile: key}
	s.Server.Auth.TokenFile = filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(s.Server.Auth.TokenFile, []byte("s3cret"), 0o600))
	require.NoError(t, s.ValidateServer())
	p, err := setUp(t.Context(), &s, hclog.NewNullLogger())
	require.NoError(t, err)
	require.True(t, strings.HasPrefix(p.Address(), "https://127.0.0.1:"), p.Address())
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }() // the test waits for this goroutine
	peers := api.NewPeerTransport(ca.File)
	defer peers.CloseIdleConnections()
	code := func(method, path, token string) int {
		r, err := http.NewRequestWithContext(t.Context(), method, p.Address()+path, http.NoBody)
		require.NoError(t, err)
		r.Header.Set("Authorization", "Bearer "+token)
		resp, err := peers.RoundTrip(r)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	require.Equal(t, http.StatusOK, code(http.MethodGet, "/api/v1/partitions", ""))
	require.Equal(t, http.StatusUnauthorized, code(http.MethodPut, "/ratelimiter?messagerate=5", "x"))
	require.Equal(t, http.StatusOK, code(http.MethodPut, "/ratelimiter?messagerate=5", "s3cret"))
	published, err := url.Parse(p.Address())
	require.NoError(t, err)
	require.NoError(t, new(api.PeerVerifier).Verify(t.Context(), peers, published, "s3cret", true), "controllers can verify the worker")
	cancel()
	require.NoError(t, <-ended)
}
