package controlplane

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/apitest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// addresses maps worker IDs to the addresses of their APIs.
type addresses map[string]string

func (a addresses) Workers(context.Context) (map[string]coordination.Endpoint, error) {
	out := map[string]coordination.Endpoint{}
	for id, address := range a {
		out[id] = coordination.Endpoint{Address: address, Session: "session-" + id}
	}
	return out, nil
}

func poolOf(t *testing.T, workers addresses) *reports.Poller {
	t.Helper()
	client := &http.Client{}
	t.Cleanup(client.CloseIdleConnections)
	return reports.NewPoller(reports.Deps{
		Log:         hclog.NewNullLogger(),
		Directory:   workers,
		NewClient:   workerClients(client, route.ID{}),
		LiveWorkers: func() []string { return nil },
	})
}

func partitionsSeen(p *reports.Poller) (all []status.Partition) {
	for _, r := range p.Current().ByWorker {
		all = append(all, testkit.Values(r.Partitions)...)
	}
	return all
}

// reportOf returns the report of a worker without problems.
func reportOf(parts ...status.Partition) status.Report {
	return status.Report{Partitions: testkit.Pointers(parts)}
}

// fakeWorker is an api.LocalWorker whose report the test sets.
type fakeWorker struct {
	api.LocalWorker

	report atomic.Pointer[status.Report]
}

func workerWith(r status.Report) *fakeWorker {
	w := &fakeWorker{}
	w.report.Store(&r)
	return w
}

func (w *fakeWorker) Report() *status.Report { return new(*w.report.Load()) }

func (*fakeWorker) Session() string { return "session-w1" }

// serving starts an HTTP server that responds with the status and JSON body that handle returns.
func serving(t *testing.T, handle func(r *http.Request) (int, any)) *httptest.Server {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		code, body := handle(r)
		w.Header().Set(api.SessionHeader, r.Header.Get(api.SessionHeader))
		w.WriteHeader(code)
		_ = json.NewEncoder(w).Encode(body)
	}))
	t.Cleanup(s.Close)
	return s
}

// Regression test: a killed worker's partitions must not be shown as mirroring just because a restarted worker responds
// on the same port.
func TestRestartedWorkerIsNotMistakenForItsPredecessor(t *testing.T) {
	var session atomic.Value
	session.Store("session-w1")
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(api.SessionHeader, session.Load().(string))
		_ = json.NewEncoder(w).Encode(reportOf(status.Partition{Topic: "orders", Worker: "w1"}))
	}))
	t.Cleanup(worker.Close)
	c := poolOf(t, addresses{"w1": worker.URL})
	require.NoError(t, c.Poll(t.Context()))
	require.Empty(t, c.Silent())
	for _, other := range []string{"none", "session-later", ""} {
		session.Store(other)
		require.NoError(t, c.Poll(t.Context()))
		require.Contains(t, c.Silent(), "w1", other)
		require.Empty(t, partitionsSeen(c), other)
	}
	session.Store("session-w1")
	require.NoError(t, c.Poll(t.Context()))
	require.Empty(t, c.Silent())
}

// Regression test: if a worker was unreachable because of a wrong token, CA or advertised host, the route was shown as
// healthy and a wait for catch-up ignored that worker.
func TestWorkerThatWasNeverReachedFailsAWaitAndDegradesTheRoute(t *testing.T) {
	t.Parallel()
	var response atomic.Int32
	worker := serving(t, func(*http.Request) (int, any) { return int(response.Load()), reportOf() })
	pool, ctx := poolOf(t, addresses{"w1": worker.URL}), t.Context()
	for _, code := range []int32{http.StatusNotFound, http.StatusUnauthorized} { // 404 means that another service is listening at the worker's address
		response.Store(code)
		require.Error(t, pool.Refresh(ctx))
		require.ErrorContains(t, pool.ConfirmTargets(ctx, map[string]bool{"w1": true}, ""), "w1")
	}
	require.NoError(t, pool.ConfirmTargets(ctx, map[string]bool{"without-api": true}, ""))
	failure, _ := status.Find(pool.Current().ByWorker["w1"].Conditions, status.WorkerUnresponsive)
	require.Contains(t, failure.Message, "HTTP 401")
	require.Empty(t, pool.Silent())
	some, _ := pool.Degraded()
	require.False(t, some, "balancing continues")

	response.Store(http.StatusOK)
	require.NoError(t, pool.Refresh(ctx))
	require.Empty(t, pool.Current().ByWorker["w1"].Conditions)
	response.Store(http.StatusNoContent)
	require.NoError(t, pool.ConfirmTargets(ctx, map[string]bool{"w1": true}, ""))
}

func TestPollDecodesPartitionsOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	worker := workerWith(reportOf(status.Partition{Topic: "orders"}))
	server := apitest.New(t, api.DefaultConfig(), api.RouteDeps{Log: hclog.NewNullLogger(), Registry: prometheus.NewRegistry(), Mirror: apiMirror{}, Worker: worker})
	listener := httptest.NewServer(server)
	t.Cleanup(listener.Close)
	pool := poolOf(t, addresses{"w1": listener.URL})
	poll := func() *status.Partition {
		require.NoError(t, pool.Poll(t.Context()))
		require.Empty(t, pool.Silent())
		return pool.Current().Partition("w1", route.Partition{Topic: "orders"})
	}
	first := poll()
	require.Same(t, first, poll())
	worker.report.Store(new(reportOf(status.Partition{Topic: "orders", Acked: 7})))
	require.EqualValues(t, 7, poll().Acked)
}

func TestWorkerTranslatesAnOffsetOverHTTP(t *testing.T) {
	t.Parallel()
	want := route.Translation{Topic: "orders", Partition: 1, TargetOffset: 7}
	worker := serving(t, func(r *http.Request) (int, any) {
		if r.URL.Query().Get("partition") != "1" {
			return http.StatusNotFound, api.ErrorResponse{Message: "elsewhere"}
		}
		return http.StatusOK, api.List[route.Translation]{Items: []route.Translation{want}}
	})
	client := workerClients(worker.Client(), route.ID{})(coordination.Endpoint{Address: worker.URL})

	got, err := client.Translate(t.Context(), route.Partition{Topic: "orders", Partition: 1}, 7)
	require.NoError(t, err)
	require.Equal(t, want, got)
	_, err = client.Translate(t.Context(), route.Partition{Topic: "orders"}, 7)
	require.ErrorContains(t, err, "elsewhere")
}
