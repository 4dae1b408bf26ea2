package app

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
)

func (p running) probe(t *testing.T, path string) int {
	t.Helper()
	w := httptest.NewRecorder()
	p.server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, http.NoBody))
	return w.Code
}

func TestStartupProbeWaitsForTheClustersAndIgnoresALaterOutage(t *testing.T) {
	t.Parallel()
	f := unreachable(t)
	var clusters [2]*kfake.Cluster
	for i := range clusters {
		c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
		require.NoError(t, err)
		t.Cleanup(c.Close)
		clusters[i] = c
	}
	f.Route.Source.Bootstrap, f.Route.Target.Bootstrap = clusters[0].ListenAddrs(), clusters[1].ListenAddrs()
	p, err := launch(t, f, bothRoles())
	require.NoError(t, err)
	typo := unreachable(t)
	typo.Route.Target.Bootstrap = f.Route.Target.Bootstrap
	stuck, err := launch(t, typo, bothRoles())
	require.NoError(t, err)
	await := func(path string, code int) {
		t.Helper()
		require.Eventually(t, func() bool { return p.probe(t, path) == code }, time.Minute, 20*time.Millisecond, path)
	}

	await("/startupz", http.StatusOK)
	await("/readyz", http.StatusOK)
	clusters[0].Close()
	await("/readyz", http.StatusServiceUnavailable)
	require.Equal(t, http.StatusOK, p.probe(t, "/startupz"))
	require.Equal(t, http.StatusServiceUnavailable, stuck.probe(t, "/startupz"), "its source has never responded")
}
