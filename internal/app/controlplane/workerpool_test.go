package controlplane

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/apitest"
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

func poolOf(t *testing.T, workers addresses) *workerPool {
	t.Helper()
	client := &http.Client{}
	t.Cleanup(client.CloseIdleConnections)
	return newWorkerPool(workers, client, "", func() []string { return nil }, hclog.NewNullLogger())
}

func partitionsSeen(p *workerPool) (all []status.Partition) {
	for _, r := range p.current().byWorker {
		all = append(all, r.Partitions...)
	}
	return all
}

// reportOf returns the report of a worker without problems.
func reportOf(parts ...status.Partition) status.Report { return status.Report{Partitions: parts} }

// reportWith returns the report of a worker that has a condition.
func reportWith(code status.Code, parts ...status.Partition) status.Report {
	r := reportOf(parts...)
	r.Conditions = []status.Condition{code.OfRoute("")}
	return r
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

func (w *fakeWorker) Report() *status.Report      { return new(*w.report.Load()) }
func (w *fakeWorker) Excluded() []status.Excluded { return w.report.Load().Excluded }
func (*fakeWorker) Session() string               { return "session-w1" }

// checkpoints is a store with fixed content.
type checkpoints struct {
	controller.Checkpoints

	stored map[route.Partition]offsets.Checkpoint
}

func (c checkpoints) Load(context.Context, []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	return maps.Clone(c.stored), nil
}

func TestOutageIsTotalUnlessAWorkerWithPartitionsIsConnected(t *testing.T) {
	t.Parallel()
	one := status.Partition{Topic: "orders"}
	cut := reportWith(status.TargetUnreachable, one)
	for name, row := range map[string]struct {
		w1, w2    status.Report
		some, all bool
	}{
		"no outage":                 {reportWith(status.Draining, one), reportOf(one), false, false},
		"one worker is connected":   {cut, reportOf(one), true, false},
		"it has no partitions":      {cut, reportOf(), true, true},
		"both workers have outages": {cut, reportWith(status.SourceUnreachable, one), true, true},
	} {
		pool := poolOf(t, addresses{})
		pool.last.Store(&reports{byWorker: map[string]*report{"w1": newReport(row.w1), "w2": newReport(row.w2)}})
		some, all := pool.Degraded()
		require.Equal(t, []bool{row.some, row.all}, []bool{some, all}, name)
	}
}

func TestLocalWorkerIsReadWithoutAPoll(t *testing.T) {
	t.Parallel()
	p, id := route.Partition{Topic: "orders"}, route.TopicID{1}
	w := &fakeWorker{}
	pool := poolOf(t, addresses{})
	pool.localID, pool.local = "w1", w
	store := pool.withAcked(checkpoints{stored: map[route.Partition]offsets.Checkpoint{p: {SourceOffset: 5, SourceTopicID: id}}})
	for topicID, want := range map[route.TopicID]route.Offset{id: 9, {2}: 5} { // offsets that belong to another topic ID are ignored
		w.report.Store(new(reportOf(status.Partition{Topic: p.Topic, Acked: 9, SourceTopicID: topicID})))
		require.Equal(t, topicID, pool.current().of("w1", p).SourceTopicID)
		loaded, err := store.Load(t.Context(), []route.Partition{p})
		require.NoError(t, err)
		require.Equal(t, want, loaded[p].SourceOffset)
	}
}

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

func TestRatesComeFromWorkerReports(t *testing.T) {
	report := reportOf(
		status.Partition{Topic: "orders", Partition: 0, BytesPerSecond: 10, RecordsPerSecond: 1},
		status.Partition{Topic: "orders", Partition: 1, BytesPerSecond: 20, RecordsPerSecond: 2})
	good := serving(t, func(*http.Request) (int, any) { return http.StatusOK, report })
	bad := serving(t, func(*http.Request) (int, any) { return http.StatusInternalServerError, nil })
	c := poolOf(t, addresses{"w1": good.URL, "w2": bad.URL})
	rates, err := c.Rates(t.Context())
	require.NoError(t, err, "one unresponsive worker does not hide the others")
	require.Equal(t, map[route.Partition]controller.Rate{
		{Topic: "orders", Partition: 0}: {Bytes: 10, Messages: 1}, {Topic: "orders", Partition: 1}: {Bytes: 20, Messages: 2},
	}, rates)
	c.directory = addresses{"w2": bad.URL}
	again, err := c.Rates(t.Context())
	require.NoError(t, err, "a recent poll is reused")
	require.Equal(t, rates, again)
	c.last.Store(&reports{})
	_, err = c.Rates(t.Context())
	require.ErrorContains(t, err, "worker w2")
	c.directory = addresses{}
	rates, err = c.Rates(t.Context())
	require.NoError(t, err)
	require.Empty(t, rates)
}

// Regression test: the controller must stop showing a killed worker's last status without waiting for the worker's
// ZooKeeper session to expire.
func TestUnresponsiveWorkerIsSilentAndItsReportIsDropped(t *testing.T) {
	var down atomic.Bool
	w1 := serving(t, func(*http.Request) (int, any) {
		return http.StatusOK, reportOf(status.Partition{Topic: "orders", Worker: "w1"})
	})
	w2 := serving(t, func(*http.Request) (int, any) {
		if down.Load() {
			return http.StatusInternalServerError, nil
		}
		return http.StatusOK, reportOf(status.Partition{Topic: "clicks", Worker: "w2", SpilledBytes: 100})
	})
	never := serving(t, func(*http.Request) (int, any) { return http.StatusInternalServerError, nil })
	c := poolOf(t, addresses{"w1": w1.URL, "w2": w2.URL, "w3": never.URL})
	require.NoError(t, c.Poll(t.Context()))
	require.Len(t, partitionsSeen(c), 2)
	require.Empty(t, c.Silent(), "a worker that has never responded is not reported as silent")
	require.Equal(t, map[string][]route.Partition{"w2": {{Topic: "clicks"}}}, c.Spilled())

	down.Store(true)
	require.NoError(t, c.Poll(t.Context()))
	require.Len(t, partitionsSeen(c), 1)
	require.Len(t, c.Silent(), 1)
	require.Contains(t, c.Silent(), "w2")
	require.Equal(t, map[string][]route.Partition{"w2": {{Topic: "clicks"}}}, c.Spilled(), "the spilled records are still on its disk")
	long := time.Now().Add(-20500 * time.Millisecond)
	c.last.Load().byWorker["w2"].at = long
	require.NoError(t, c.Poll(t.Context()))
	require.Equal(t, long, c.Silent()["w2"], "the silence is measured from the last response")

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.Error(t, c.Poll(ended))
	require.Len(t, c.Silent(), 1, "a canceled poll changes nothing")

	c.directory = addresses{"w2": w2.URL}
	require.NoError(t, c.Poll(t.Context()))
	require.Empty(t, partitionsSeen(c), "stale reports are also dropped if no worker responds")
	down.Store(false)
	require.NoError(t, c.Poll(t.Context()))
	require.Empty(t, c.Silent())
	require.Len(t, partitionsSeen(c), 1)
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

func TestRateOfAMovingPartitionIsTheHighestOne(t *testing.T) {
	rate := func(bytes float64) string {
		return reporting(t, reportOf(status.Partition{Topic: "orders", BytesPerSecond: bytes}))
	}
	c := poolOf(t, addresses{"w1": rate(3), "w2": rate(1), "w3": rate(0)})
	for range 20 { // the order of the reports is that of a map
		rates, err := c.Rates(t.Context())
		require.NoError(t, err)
		require.Equal(t, map[route.Partition]controller.Rate{{Topic: "orders"}: {Bytes: 3}}, rates)
	}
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
		require.Error(t, pool.poll(ctx))
		require.ErrorContains(t, pool.confirmTargets(ctx, map[string]bool{"w1": true}, ""), "w1")
	}
	require.NoError(t, pool.confirmTargets(ctx, map[string]bool{"without-api": true}, ""))
	failure, _ := status.Find(pool.current().byWorker["w1"].Conditions, status.WorkerUnresponsive)
	require.Contains(t, failure.Message, "HTTP 401")
	require.Empty(t, pool.Silent())
	some, _ := pool.Degraded()
	require.False(t, some, "balancing continues")

	response.Store(http.StatusOK)
	require.NoError(t, pool.poll(ctx))
	require.Empty(t, pool.current().byWorker["w1"].Conditions)
	response.Store(http.StatusNoContent)
	require.NoError(t, pool.confirmTargets(ctx, map[string]bool{"w1": true}, ""))
}

func TestPollDecodesPartitionsOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	worker := workerWith(reportOf(status.Partition{Topic: "orders"}))
	server := apitest.New(t, api.DefaultConfig(), api.Deps{Log: hclog.NewNullLogger(), Registry: prometheus.NewRegistry(), Mirror: &Controller{}, Worker: worker})
	listener := httptest.NewServer(server)
	t.Cleanup(listener.Close)
	pool := poolOf(t, addresses{"w1": listener.URL})
	poll := func() *status.Partition {
		require.NoError(t, pool.Poll(t.Context()))
		require.Empty(t, pool.Silent())
		return pool.current().of("w1", route.Partition{Topic: "orders"})
	}
	first := poll()
	require.Same(t, first, poll())
	worker.report.Store(new(reportOf(status.Partition{Topic: "orders", Acked: 7})))
	require.EqualValues(t, 7, poll().Acked)
}

func TestOnlyTheWorkersOfOtherProcessesArePolledOverHTTP(t *testing.T) {
	t.Parallel()
	other := serving(t, func(*http.Request) (int, any) { return http.StatusOK, reportOf() })
	pool, own := poolOf(t, addresses{"own": "http://127.0.0.1:1", "other": other.URL}), workerWith(reportOf())
	pool.localID, pool.local = "own", own
	require.NoError(t, pool.Poll(t.Context()))
	own.report.Store(new(reportWith(status.Draining)))
	now := pool.current()
	require.False(t, pool.last.Load().byWorker["own"].failed)
	require.Contains(t, now.byWorker, "other")
	require.True(t, status.Has(now.byWorker["own"].Conditions, status.Draining), "the report has changed after the poll")
}
