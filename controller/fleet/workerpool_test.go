package fleet

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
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
	return newWorkerPool(newHTTPWorkers(workers, client), hclog.NewNullLogger())
}

func partitionsSeen(p *workerPool) (all []status.Partition) {
	for _, r := range p.current().byWorker {
		all = append(all, r.Partitions...)
	}
	return all
}

// reportsOf returns a poll result in which one worker reports one partition.
func reportsOf(p status.Partition) *reports {
	return &reports{byWorker: map[string]*report{p.Worker: newReport(api.Snapshot{Partitions: []status.Partition{p}}, nil)}}
}

// fakeWorker is a LocalWorker with a fixed state.
type fakeWorker struct {
	LocalWorker

	snapshot api.Snapshot
}

func (w *fakeWorker) Snapshot() api.Snapshot    { return w.snapshot }
func (*fakeWorker) Excluded() []status.Excluded { return nil }

// checkpoints is a store with fixed content.
type checkpoints struct {
	controller.Checkpoints

	stored map[route.Partition]offsets.Checkpoint
}

func (c checkpoints) Load(context.Context, []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	return maps.Clone(c.stored), nil
}

func TestRouteHealthIsDerivedFromTheWorkers(t *testing.T) {
	t.Parallel()
	healthy, cut := status.Route{State: status.StateMirroring}, status.Route{State: status.StateDegraded, Reason: "refused", Unreachable: "target"}
	stalled := status.Route{State: status.StateDegraded, Reason: "no progress"}
	for name, row := range map[string]struct {
		w1, w2              status.Route
		reason, unreachable string
	}{
		"healthy":            {healthy, healthy, "", ""},
		"rolling restart":    {status.Route{State: status.StateDraining}, status.Route{State: status.StateStarting}, "", ""},
		"one worker at risk": {healthy, status.Route{State: status.StateDegraded, Reason: api.AllAtRisk(0)}, "", ""},
		"one worker cut off": {healthy, cut, "refused (worker w2)", "target"},
		"stalled":            {stalled, healthy, "no progress (worker w1)", ""},
		"an outage is first": {stalled, cut, "refused (worker w2; 2 workers are affected)", "target"},
	} {
		worker := func(r status.Route) string {
			return serving(t, func(*http.Request) (int, any) { return http.StatusOK, api.Status{Route: r} }).URL
		}
		pool := poolOf(t, addresses{"w1": worker(row.w1), "w2": worker(row.w2)})
		require.NoError(t, pool.Poll(t.Context()))
		reason, unreachable := pool.current().health()
		require.Equal(t, []string{row.reason, row.unreachable}, []string{reason, unreachable}, name)
		some, _ := pool.Degraded()
		require.Equal(t, unreachable != "", some, name)
	}
}

func TestOutageIsTotalUnlessAWorkerWithPartitionsIsConnected(t *testing.T) {
	t.Parallel()
	worker := func(unreachable string, partitions int) *report {
		r := newReport(api.Snapshot{Partitions: make([]status.Partition, partitions)}, nil)
		r.Unreachable = unreachable
		return r
	}
	for other, want := range map[*report]bool{worker("", 1): false, worker("", 0): true, worker("source", 1): true} {
		pool := poolOf(t, addresses{})
		pool.last.Store(&reports{byWorker: map[string]*report{"w1": worker("target", 1), "w2": other}})
		some, all := pool.Degraded()
		require.True(t, some)
		require.Equal(t, want, all)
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
		w.snapshot.Partitions = []status.Partition{{Topic: p.Topic, Worker: "w1", Acked: 9, SourceTopicID: topicID.String()}}
		require.Equal(t, w.snapshot.Partitions[0], pool.current().partition(p, "w1"))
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
		w.WriteHeader(code)
		_ = json.NewEncoder(w).Encode(body)
	}))
	t.Cleanup(s.Close)
	return s
}

func TestRatesComeFromWorkerReports(t *testing.T) {
	pages := map[string]api.List[status.Partition]{
		"":         {Items: []status.Partition{{Topic: "orders", Partition: 0, BytesPerSecond: 10, RecordsPerSecond: 1}}, Next: "orders/0"},
		"orders/0": {Items: []status.Partition{{Topic: "orders", Partition: 1, BytesPerSecond: 20, RecordsPerSecond: 2}}},
	}
	left := api.List[status.Excluded]{Items: []status.Excluded{{Topic: "circling", Reason: "a loop"}}}
	good := serving(t, func(r *http.Request) (int, any) {
		if strings.HasSuffix(r.URL.Path, "/excluded-topics") {
			return http.StatusOK, left
		}
		return http.StatusOK, pages[r.URL.Query().Get("after")]
	})
	bad := serving(t, func(*http.Request) (int, any) { return http.StatusInternalServerError, nil })
	c := poolOf(t, addresses{"w1": good.URL, "w2": bad.URL})
	rates, err := c.Rates(t.Context())
	require.NoError(t, err, "one unresponsive worker does not hide the others")
	require.Equal(t, map[route.Partition]controller.Rate{
		{Topic: "orders", Partition: 0}: {Bytes: 10, Messages: 1}, {Topic: "orders", Partition: 1}: {Bytes: 20, Messages: 2},
	}, rates)
	require.Equal(t, left.Items, c.current().byWorker["w1"].excluded)
	c.remote = poolOf(t, addresses{"w2": bad.URL}).remote
	again, err := c.Rates(t.Context())
	require.NoError(t, err, "a recent poll is reused")
	require.Equal(t, rates, again)
	c.last.Store(&reports{})
	_, err = c.Rates(t.Context())
	require.ErrorContains(t, err, "worker w2")
	c.remote = poolOf(t, addresses{}).remote
	rates, err = c.Rates(t.Context())
	require.NoError(t, err)
	require.Empty(t, rates)
}

// Regression test: the controller must stop showing a killed worker's last status without waiting for the worker's
// ZooKeeper session to expire.
func TestUnresponsiveWorkerIsSilentAndItsReportIsDropped(t *testing.T) {
	var down atomic.Bool
	w1 := serving(t, func(*http.Request) (int, any) {
		return http.StatusOK, api.List[status.Partition]{Items: []status.Partition{{Topic: "orders", Worker: "w1"}}}
	})
	w2 := serving(t, func(*http.Request) (int, any) {
		if down.Load() {
			return http.StatusInternalServerError, nil
		}
		return http.StatusOK, api.List[status.Partition]{Items: []status.Partition{{Topic: "clicks", Worker: "w2", SpilledBytes: 100}}}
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
	require.Zero(t, c.current().silentFor("w2"), "one late response is not reported")
	long := time.Now().Add(-20500 * time.Millisecond)
	c.last.Load().byWorker["w2"].at = long
	require.NoError(t, c.Poll(t.Context()))
	require.Equal(t, long, c.Silent()["w2"], "the silence is measured from the last response")
	require.Equal(t, 20*time.Second, c.current().silentFor("w2"))
	require.Zero(t, c.current().silentFor("w1"))

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.Error(t, c.Poll(ended))
	require.Len(t, c.Silent(), 1, "a canceled poll changes nothing")

	c.remote = poolOf(t, addresses{"w2": w2.URL}).remote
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
		_ = json.NewEncoder(w).Encode(api.List[status.Partition]{Items: []status.Partition{{Topic: "orders", Worker: "w1"}}})
	}))
	t.Cleanup(worker.Close)
	c := poolOf(t, addresses{"w1": worker.URL})
	require.NoError(t, c.Poll(t.Context()))
	require.Empty(t, c.Silent())
	for _, other := range []string{"none", "session-later"} {
		session.Store(other)
		require.NoError(t, c.Poll(t.Context()))
		require.Contains(t, c.Silent(), "w1", other)
		require.Empty(t, partitionsSeen(c), other)
	}
	session.Store("session-w1")
	require.NoError(t, c.Poll(t.Context()))
	require.Empty(t, c.Silent())
}

// Regression test: the partitions of a killed worker were shown as mirroring without lag until its session expired.
func TestPartitionsOfASilentWorkerAreDegraded(t *testing.T) {
	c := poolOf(t, addresses{})
	v := &view{workers: c, mapped: noTargetName}
	online := coordination.Assignment{0: {"w1": coordination.Online}}
	topic := coordination.Topic{Name: "orders", Partitions: 1, Assigned: online}
	s := &coordination.State{
		Topics: map[string]coordination.Topic{"orders": topic}, Views: map[string]coordination.Assignment{"orders": online},
		Workers: map[string]coordination.Worker{"w1": {ID: "w1", Live: true}},
	}
	p := route.Partition{Topic: "orders"}
	one, reported := v.partitionStatus(s, topic, p, c.current())
	require.False(t, reported)
	require.Equal(t, status.StateMirroring, one.State)
	require.EqualValues(t, -1, one.LagRecords, "a lag that has not been measured is unknown, not 0")
	require.EqualValues(t, -1, one.LagBytes)
	c.last.Store(&reports{byWorker: map[string]*report{"w1": {silent: true, at: time.Now().Add(-20500 * time.Millisecond)}}})
	one, _ = v.partitionStatus(s, topic, p, c.current())
	require.Equal(t, status.StateDegraded, one.State)
	require.Equal(t, "its worker w1 has not responded for 20s", one.Reason)
	s.Workers["w1"] = coordination.Worker{ID: "w1"}
	one, _ = v.partitionStatus(s, topic, p, c.current())
	require.Equal(t, status.StateUnassigned, one.State, "the session has expired")
}

// Regression test: if two workers reported a moving partition, map iteration order decided which report was shown.
func TestAPartitionThatMovesIsShownAsItsOwnerSeesIt(t *testing.T) {
	list := func(p status.Partition) string {
		return serving(t, func(r *http.Request) (int, any) {
			if strings.HasSuffix(r.URL.Path, "/excluded-topics") {
				return http.StatusOK, api.List[status.Excluded]{}
			}
			return http.StatusOK, api.List[status.Partition]{Items: []status.Partition{p}}
		}).URL
	}
	p := route.Partition{Topic: "orders"}
	said := func(worker, state string, bytes float64) status.Partition {
		return status.Partition{Topic: p.Topic, Worker: worker, State: state, BytesPerSecond: bytes}
	}
	c := poolOf(t, addresses{
		"w1": list(said("w1", status.StateDraining, 3)), "w2": list(said("w2", status.StateStarting, 1)), "w3": list(said("w3", status.StateDraining, 0)),
	})
	for range 20 {
		c.last.Store(&reports{})
		rates, err := c.Rates(t.Context())
		require.NoError(t, err)
		require.Equal(t, map[route.Partition]controller.Rate{p: {Bytes: 3}}, rates)
		require.Equal(t, said("w2", status.StateStarting, 1), c.current().partition(p, "w2"))
		require.Equal(t, "w1", c.current().partition(p, "w4").Worker)
	}
}

// The checkpoint of a halted partition may be for another target cluster, or for a deleted source topic.
func TestMeasuredLagDoesNotShowAHaltedPartitionAsCaughtUp(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		state          string
		measured, want int64
	}{{status.StateHalted, 0, -1}, {status.StateHalted, 5, 5}, {status.StatePaused, 0, 0}, {status.StateStopped, 0, -1}} {
		one := status.Partition{State: row.state, LagRecords: -1}
		addMeasuredLag(lag.Sample{Records: row.measured}, &one)
		require.Equal(t, row.want, one.LagRecords, "%+v", row)
	}
}

// Regression test: if a worker was unreachable because of a wrong token, CA or advertised host, the route was shown as
// healthy and a wait for catch-up ignored that worker.
func TestWorkerThatWasNeverReachedFailsAWaitAndDegradesTheRoute(t *testing.T) {
	t.Parallel()
	var status atomic.Int32
	worker := serving(t, func(*http.Request) (int, any) { return int(status.Load()), nil })
	pool, ctx := poolOf(t, addresses{"w1": worker.URL}), t.Context()
	for _, code := range []int32{http.StatusNotFound, http.StatusUnauthorized} { // 404 means that another service is listening at the worker's address
		status.Store(code)
		require.Error(t, pool.poll(ctx))
		require.ErrorContains(t, pool.confirmTargets(ctx, map[string]bool{"w1": true}, ""), "w1")
	}
	require.NoError(t, pool.confirmTargets(ctx, map[string]bool{"without-api": true}, ""))
	reason, _ := pool.current().health()
	require.Empty(t, reason, "the worker has just joined")
	pool.last.Load().unreached["w1"] = pollFailure{since: time.Now().Add(-time.Minute)}
	require.Error(t, pool.poll(ctx))
	reason, _ = pool.current().health()
	require.Contains(t, reason, "HTTP 401")
	require.Empty(t, pool.Silent())
	some, _ := pool.Degraded()
	require.False(t, some, "balancing continues")

	status.Store(http.StatusOK)
	require.NoError(t, pool.poll(ctx))
	require.NoError(t, pool.confirmTargets(ctx, map[string]bool{"w1": true}, ""))
	reason, _ = pool.current().health()
	require.Empty(t, reason)
}

// movingWorker has one partition.
type movingWorker struct {
	fakeWorker

	acked atomic.Int64
}

func (w *movingWorker) Snapshot() api.Snapshot {
	return api.Snapshot{State: status.StateMirroring, Partitions: []status.Partition{{Topic: "orders", Acked: route.Offset(w.acked.Load())}}}
}

func TestPollDecodesPartitionsOnlyAfterAChange(t *testing.T) {
	t.Parallel()
	worker := &movingWorker{}
	server, err := api.New(api.DefaultConfig(), api.Deps{Log: hclog.NewNullLogger(), Registry: prometheus.NewRegistry(), Mirror: worker})
	require.NoError(t, err)
	listener := httptest.NewServer(server)
	t.Cleanup(listener.Close)
	pool := poolOf(t, addresses{"w1": listener.URL})
	poll := func() *status.Partition {
		require.NoError(t, pool.Poll(t.Context()))
		require.Empty(t, pool.Silent())
		return pool.current().byWorker["w1"].index[route.Partition{Topic: "orders"}]
	}
	first := poll()
	require.Same(t, first, poll())
	worker.acked.Store(7)
	require.EqualValues(t, 7, poll().Acked)
}

func TestOnlyTheWorkersOfOtherProcessesArePolledOverHTTP(t *testing.T) {
	t.Parallel()
	other := serving(t, func(*http.Request) (int, any) { return http.StatusOK, api.List[status.Partition]{} })
	pool, own := poolOf(t, addresses{"own": "http://127.0.0.1:1", "other": other.URL}), &fakeWorker{}
	pool.localID, pool.local = "own", own
	require.NoError(t, pool.Poll(t.Context()))
	own.snapshot.Reason = "changed after the poll"
	now := pool.current()
	require.Empty(t, now.unreached)
	require.Contains(t, now.byWorker, "other")
	require.Equal(t, own.snapshot.Reason, now.byWorker["own"].Reason)
}
