package api

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

// requireVerdict checks that the status, the list of routes, /readyz and the metrics agree. An empty cause means healthy.
func requireVerdict(t *testing.T, s *Server, cause status.Code, header ...string) Status {
	t.Helper()
	healthy := cause == ""
	code, got := get[Status](t, s, "/api/v1/status", header...)
	require.Equal(t, http.StatusOK, code)
	require.Equal(t, []bool{healthy, !healthy}, []bool{got.Route.Healthy, status.Has(got.Route.Conditions, cause)}, got.Route.Conditions)
	_, list := get[RouteList](t, s, "/api/v1/routes", header...)
	require.Equal(t, healthy, list.Healthy)
	require.Equal(t, got.Route, list.Routes[0].Status.Route)
	require.Equal(t, healthy, send(t, s, http.MethodGet, "/readyz").Code == http.StatusOK, "a probe has no token")
	metrics := send(t, s, http.MethodGet, "/metrics", header...).Body.String()
	require.Contains(t, metrics, `causeway_route_healthy{route="default"} `+map[bool]string{true: "1", false: "0"}[healthy])
	if !healthy {
		require.Contains(t, metrics, `causeway_conditions{code="`+string(cause)+`",condition="`+string(cause.Type())+`"`)
	}
	return got
}

// withoutLeader gives a fake mirror the view of a process that is not the leader.
func withoutLeader(_ *Config, m *fakeMirror) {
	m.partial, m.partitions = true, []status.Partition{partition("own", 0, 0)}
}

func TestStandbyServesTheVerdictOfTheLeader(t *testing.T) {
	t.Parallel()
	for _, protected := range []bool{false, true} {
		protect := func(c *Config) {
			if protected {
				c.TokenFile, c.ProtectReads = tokenFile(t, "s3cret"), true
			}
		}
		var leaders *fakeMirror
		first := serverOf(t, "controller", nil, func(c *Config, m *fakeMirror) { protect(c); leaders = m })
		first.peers.address = newRecordedPeer(t, first).URL
		s := standbyOf(t, first.peers.address, func(c *Config, m *fakeMirror) { protect(c); withoutLeader(c, m) })
		token := []string{"Authorization", "Bearer s3cret"}

		got := requireVerdict(t, s, status.RecordTooLarge, token...)
		require.False(t, got.Route.Partial)
		require.Equal(t, 1, got.Workers)
		require.NotContains(t, send(t, s, http.MethodGet, "/metrics", token...).Body.String(), "recovery_point", "the leader exports it")
		leaders.partitions = []status.Partition{partition("orders", 0, 0)}
		requireVerdict(t, s, "", token...)
	}
}

func TestProcessServesWhatItSeesIfNoLeaderResponds(t *testing.T) {
	t.Parallel()
	hanging := newRecordedPeer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	deposed := newRecordedPeer(t, standbyOf(t, "", func(_ *Config, m *fakeMirror) { m.partial = true }))
	for name, address := range map[string]string{"no leader": "", "dead": "http://127.0.0.1:1", "hanging": hanging.URL} {
		s := standbyOf(t, address, func(c *Config, m *fakeMirror) {
			withoutLeader(c, m)
			if name == "hanging" {
				c.LeaderTimeout = 10 * time.Millisecond
			}
		})
		t.Run(name+" status", func(t *testing.T) {
			t.Parallel()
			if name == "hanging" { // each request takes the whole timeout
				_, got := get[Status](t, s, "/api/v1/status")
				require.True(t, got.Route.Partial)
				return
			}
			got := requireVerdict(t, s, status.PartialView)
			require.Equal(t, []any{true, "", -1, int64(-1)}, []any{got.Route.Partial, got.Leader, got.Workers, got.Route.LagRecords})
			for _, path := range []string{"topics/other", "history?metric=lag_records&topic=other", "wait"} {
				require.Equal(t, http.StatusServiceUnavailable, send(t, s, http.MethodGet, "/api/v1/"+path).Code, "another process may have the topic")
			}
		})
		for path, text := range map[string]string{
			"topics": "own", "partitions": "own", "events": "range_skipped", "excluded-topics": "gone", "history?metric=lag_records": "value",
		} {
			if name == "hanging" && path != "partitions" {
				continue
			}
			t.Run(name+" "+path, func(t *testing.T) {
				t.Parallel()
				w := send(t, s, http.MethodGet, "/api/v1/"+path)
				require.Equal(t, http.StatusOK, w.Code)
				require.Contains(t, w.Body.String(), `"partial":true`)
				require.Contains(t, w.Body.String(), text)
			})
		}
	}
	got := requireVerdict(t, standbyOf(t, deposed.URL, withoutLeader), status.PartialView)
	require.Equal(t, map[status.State]int{status.StateMirroring: 1}, got.Route.Partitions, "the partial view of another process is not used")
}

func TestRouteThatCannotStartHasAVerdict(t *testing.T) {
	t.Parallel()
	s := newHarness(t).server
	only := &routesOf(s).hosted[0]
	only.Server = nil
	requireVerdict(t, s, status.RouteStarting)
	only.Err = errors.New("unknown cluster")
	got := requireVerdict(t, s, status.RouteFailed)
	require.Equal(t, status.StateFailed, got.Route.State)
	require.Contains(t, got.Route.Reason, "unknown cluster")
	require.Contains(t, send(t, s, http.MethodGet, "/metrics").Body.String(), `causeway_route_running{route="default"} 0`)
}

func TestProcessWithoutRoutesIsNotHealthy(t *testing.T) {
	t.Parallel()
	s := newHarness(t).server
	routesOf(s).hosted = nil
	code, got := get[Readiness](t, s, "/readyz")
	require.Equal(t, http.StatusServiceUnavailable, code)
	require.NotEmpty(t, got.Reason)
}

func TestWorkerExportsItsConditionsButNoVerdict(t *testing.T) {
	t.Parallel()
	metrics := send(t, serverOf(t, "worker", nil, unchanged), http.MethodGet, "/metrics").Body.String()
	require.Contains(t, metrics,
		`causeway_conditions{code="record_too_large",condition="partition_halted",failover="not ready",route="default",severity="error"} 1`)
	for _, name := range []string{"causeway_route_healthy", "causeway_route_failover_ready", "recovery_point"} {
		require.NotContains(t, metrics, name)
	}
}

func TestStartupProbeNeedsNoTokenAndIgnoresTheVerdict(t *testing.T) {
	t.Parallel()
	s := serverOf(t, "controller", nil, func(c *Config, _ *fakeMirror) { c.TokenFile, c.ProtectReads = tokenFile(t, "s3cret"), true })
	reason := "target unreachable"
	s.deps.Startup = func() string { return reason }
	code, got := get[Readiness](t, s, "/startupz")
	require.Equal(t, []any{http.StatusServiceUnavailable, ""}, []any{code, got.Reason})
	_, got = get[Readiness](t, s, "/startupz", "Authorization", "Bearer s3cret")
	require.Equal(t, reason, got.Reason)
	reason = ""
	require.Equal(t, http.StatusOK, send(t, s, http.MethodGet, "/startupz").Code)
	require.Equal(t, http.StatusServiceUnavailable, send(t, s, http.MethodGet, "/readyz").Code)
}

// The recovery point alerts must not be silent because the few partitions of this process have no lag.
func TestPartialViewExportsTheRecoveryPointOfTheRouteAsUnknown(t *testing.T) {
	t.Parallel()
	metrics := send(t, serverOf(t, "controller", standby{}, withoutLeader), http.MethodGet, "/metrics").Body.String()
	require.NotContains(t, metrics, "causeway_route_recovery_point_seconds")
}
