package api

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
)

func TestOnlyAPostWithTheTokenCommitsCheckpoints(t *testing.T) {
	t.Parallel()
	cfg := DefaultConfig()
	cfg.TokenFile, cfg.ReadOnly = filepath.Join(t.TempDir(), "token"), true
	require.NoError(t, os.WriteFile(cfg.TokenFile, []byte("s3cret"), 0o600))
	var log strings.Builder
	commits, deps := 0, routeOf(newHarness(t).server).deps
	deps.Log, deps.Registry = hclog.New(&hclog.LoggerOptions{Output: &log}), prometheus.NewRegistry()
	deps.Worker = fakeWorker{commits: &commits}
	s := newServer(t, cfg, deps)
	send := func(method, path, token string) int {
		r, w := httptest.NewRequestWithContext(t.Context(), method, path, http.NoBody), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+token)
		s.ServeHTTP(w, r)
		return w.Code
	}

	require.Equal(t, http.StatusNoContent, send(http.MethodPost, CommitPath, "s3cret"))
	require.Empty(t, log.String(), "group sync must not fill the audit log")
	require.Equal(t, http.StatusUnauthorized, send(http.MethodPost, CommitPath, "wrong"))
	require.Contains(t, log.String(), CommitPath)
	require.Equal(t, http.StatusOK, send(http.MethodGet, "/api/v1/partitions?commit=true", ""))
	require.Equal(t, 1, commits)
}
