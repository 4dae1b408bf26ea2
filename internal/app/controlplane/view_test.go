package controlplane

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/coordinationtest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// withoutFeatures returns a controller that has no Kafka clusters and no checkpoint store.
func withoutFeatures(inner *controller.Controller, pool *workerPool, id string) *Controller {
	c := &Controller{Controller: inner, file: &config.Route{}, workers: pool, deps: Deps{ID: id}, created: time.Now()}
	c.leader.Store(&leaderLookup{})
	c.ignoreItems(&config.Route{})
	return c
}

// obedientWorker accepts every partition.
type obedientWorker struct{}

func (obedientWorker) Transition(context.Context, route.Partition, string, string) error { return nil }
func (obedientWorker) Reset(context.Context, []route.Partition)                          {}
func (obedientWorker) Suspend()                                                          {}
func (obedientWorker) Resume()                                                           {}
func (obedientWorker) Configure(map[string]route.TopicSettings)                          {}

func (obedientWorker) ServeCommands(ctx context.Context, _ coordination.Commands) error {
	<-ctx.Done()
	return nil
}

// viewRig is the view of a controller that has no Kafka clusters and no worker of its own.
type viewRig struct {
	*Controller

	t       *testing.T
	backend coordinationtest.Nodes
}

func newViewRig(t *testing.T) viewRig {
	t.Helper()
	backend := coordinationtest.NewLocal(t, coordinationtest.OpenStore(t, t.TempDir()))
	log := hclog.NewNullLogger()
	registry := prometheus.NewRegistry()
	coordinator := backend.Coordinator("c1", "")
	cfg := controller.DefaultConfig()
	cfg.Discovery.Interval = 0
	c, err := controller.New(cfg, controller.Deps{
		Log: log, Registerer: registry, ID: "c1", Coordinator: coordinator, Events: events.NewLog(route.Route{}, "c1", 10, log, registry),
	})
	require.NoError(t, err)
	pool := poolOf(t, nil)
	pool.directory, pool.live = coordinator, (&Controller{Controller: c}).liveWorkers
	return viewRig{withoutFeatures(c, pool, "c1"), t, backend}
}

// run runs a function until stop is called or the test ends.
func (r viewRig) run(job func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = job(ctx) })
	stop = func() { cancel(); running.Wait() }
	r.t.Cleanup(stop)
	return stop
}

// join starts a worker that publishes an address, and waits until the leader has seen it.
func (r viewRig) join(id, address string) (leave func()) {
	member := r.backend.Member(id, address)
	leave = r.run(func(ctx context.Context) error { return member.Run(ctx, obedientWorker{}) })
	r.await(func(s *coordination.State) bool { return s.Workers[id].Live })
	return leave
}

func (r viewRig) await(condition func(*coordination.State) bool) {
	r.t.Helper()
	testkit.AwaitTrue(r.t, func() bool {
		term, err := r.Term()
		return err == nil && condition(term.State())
	})
}

// leadingRig returns a leader that has assigned the partition orders-0 to the worker w1, and has not polled that worker.
func leadingRig(t *testing.T, address string) (r viewRig, leave func()) {
	t.Helper()
	r = newViewRig(t)
	r.run(r.Run)
	leave = r.join("w1", address)
	term, err := r.Term()
	require.NoError(t, err)
	require.NoError(t, term.Add(t.Context(), "orders", 1))
	r.await(func(s *coordination.State) bool { return s.Views["orders"][0]["w1"] == coordination.Online })
	return r, leave
}

// polled returns the status after a poll.
func (r viewRig) polled() *status.Status {
	_ = r.workers.poll(r.t.Context())
	return r.Status()
}

func copying(lag int64) status.Partition {
	p := status.UnknownPartition(route.Partition{Topic: "orders"})
	p.TargetTopic = "copy"
	p.Copying = true
	p.LagRecords = lag
	return p
}

// reporting returns the address of a worker that always has the same report.
func reporting(t *testing.T, report status.Report) string {
	t.Helper()
	return serving(t, func(*http.Request) (int, any) { return http.StatusOK, report }).URL
}

// Regression test: the partitions of a killed worker were shown as mirroring without lag until its session expired.
func TestPartitionsAreUnknownWithoutACurrentReport(t *testing.T) {
	t.Parallel()
	var code atomic.Int32
	code.Store(http.StatusOK)
	r, leave := leadingRig(t, serving(t, func(*http.Request) (int, any) { return int(code.Load()), reportOf(copying(0)) }).URL)
	requireUnknown := func(s *status.Status, cause status.Code) {
		t.Helper()
		require.True(t, status.Has(s.Route.Conditions, cause), s.Route.Conditions)
		require.True(t, status.Has(s.Partitions[0].Conditions, status.PartitionUnknown))
		require.Equal(t, []any{false, status.StateDegraded, int64(-1)}, []any{s.Route.Healthy, s.Partitions[0].State, s.Route.LagRecords})
	}
	requireUnknown(r.Status(), status.PartitionUnknown)
	require.True(t, r.polled().Route.CaughtUp)

	r.workers.last.Load().byWorker["w1"].ValidUntil = time.Now().Add(-time.Second)
	requireUnknown(r.Status(), status.WorkerUnresponsive)
	require.True(t, r.polled().Route.Healthy)

	code.Store(http.StatusInternalServerError)
	requireUnknown(r.polled(), status.WorkerUnresponsive)

	leave()
	r.await(func(s *coordination.State) bool { return !s.Workers["w1"].Live })
	require.Equal(t, status.StateUnassigned, r.Status().Route.State)
}

// Regression test: if two workers reported a moving partition, map iteration order decided which report was shown.
func TestOnlyTheOwnerOfAPartitionReportsIt(t *testing.T) {
	t.Parallel()
	r, _ := leadingRig(t, reporting(t, reportOf(copying(5))))
	r.join("w2", reporting(t, reportWith(status.Draining, copying(0))))
	s := r.polled()
	require.Equal(t, []any{"w1", int64(5)}, []any{s.Partitions[0].Worker, s.Partitions[0].LagRecords})
	require.True(t, s.Route.Healthy, "a worker that leaves without partitions has no effect: %v", s.Route.Conditions)
}

func TestConditionsAndExcludedTopicsOfAWorkerReachTheLeader(t *testing.T) {
	t.Parallel()
	report := reportWith(status.TargetUnreachable, copying(0))
	report.Excluded = []status.Excluded{{Topic: "circling", Reason: "a loop"}}
	r, _ := leadingRig(t, reporting(t, report))
	verdict := r.polled().Route
	outage, _ := status.Find(verdict.Conditions, status.TargetUnreachable)
	require.Equal(t, []string{"w1"}, outage.Workers)
	require.Equal(t, []any{status.StateDegraded, int64(-1), -1.0}, []any{verdict.State, verdict.LagRecords, verdict.LagSeconds})
	require.Equal(t, report.Excluded, r.Excluded())
}

func TestTargetTopicIsShownBeforeTheOwnerReportsIt(t *testing.T) {
	t.Parallel()
	r, _ := leadingRig(t, reporting(t, reportOf()))
	require.Empty(t, r.polled().Partitions[0].TargetTopic, "only the workers know the mapping")
	r.join("w2", reporting(t, reportOf(copying(0))))
	require.Equal(t, "copy", r.polled().Partitions[0].TargetTopic)
	mapping, err := handler.New(handler.Config{Rename: "{source}.{topic}", PartitionMismatch: handler.Halt}, "sjc1", "dca1")
	require.NoError(t, err)
	r.deps.Handler = mapping
	require.Equal(t, "sjc1.orders", r.Status().Partitions[0].TargetTopic)
}

func TestWorkerWithoutAPIIsJudgedByTheExternalView(t *testing.T) {
	t.Parallel()
	r, _ := leadingRig(t, "")
	verdict := r.polled().Route
	require.True(t, verdict.Healthy && status.Has(verdict.Conditions, status.WorkerWithoutAPI), verdict.Conditions)
	require.Equal(t, []any{status.NotReady, int64(-1)}, []any{verdict.Failover, verdict.LagRecords}, "a lag that was not measured is unknown")

	expected := status.UnknownPartition(route.Partition{Topic: "orders"})
	require.False(t, fromExternalView(&expected, coordination.Offline, 0).Copying)
	failed, stalled := fromExternalView(&expected, coordination.Failed, 0), fromExternalView(&expected, coordination.Online, maxStall+time.Second)
	require.True(t, !failed.Copying && status.Has(failed.Conditions, status.PartitionHalted))
	require.True(t, !stalled.Copying && status.Has(stalled.Conditions, status.PartitionUnknown))
}

// Regression test: a long-running controller reported the state "starting" when ZooKeeper went down.
func TestControllerThatDoesNotLeadNamesTheCause(t *testing.T) {
	t.Parallel()
	r := newViewRig(t)
	r.workers.localID, r.workers.local = "c1", workerWith(reportOf(copying(0)))
	refused, before := errors.New("connection refused"), time.Now().Add(-time.Minute)
	for _, row := range []struct {
		lookup  leaderLookup
		created time.Time
		want    status.Code
	}{
		{leaderLookup{err: refused}, time.Now().Add(time.Hour), status.RouteStarting},
		{leaderLookup{err: refused}, before, status.StateUnavailable},
		{leaderLookup{err: refused, seen: true}, time.Now(), status.StateUnavailable},
		{leaderLookup{seen: true}, before, status.NoLeader},
		{leaderLookup{}, before, status.RouteStarting}, // the process has not joined, so another process may lead
		{leaderLookup{found: true, seen: true}, before, status.PartialView},
	} {
		r.created = row.created
		r.leader.Store(&row.lookup)
		s := r.Status()
		require.Equal(t, row.want, s.Route.Conditions[0].Code)
		require.Equal(t, row.lookup.err != nil, strings.Contains(s.Route.Reason, refused.Error()), s.Route.Reason)
		require.Equal(t, []any{true, false, int64(-1)}, []any{s.Route.Partial, s.Route.Healthy, s.Route.LagRecords}, row.want)
		require.Equal(t, status.StateMirroring, s.Partitions[0].State, "the worker of the process still copies")
	}
}

// hangingDirectory does not respond, like a ZooKeeper that hangs.
type hangingDirectory struct {
	coordination.Coordinator

	asked chan struct{}
}

func (d hangingDirectory) Workers(ctx context.Context) (map[string]coordination.Endpoint, error) {
	backoff.Wake(d.asked)
	<-ctx.Done()
	return nil, ctx.Err()
}

// Regression test: a poll that waited for ZooKeeper stopped the lookups of the leader, so the status named no cause.
func TestLeaderIsLookedUpWhileAPollHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, directory := newViewRig(t), hangingDirectory{asked: make(chan struct{}, 1)}
		r.workers.directory = directory
		resign := r.run(r.Run)
		r.run(func(ctx context.Context) error { r.watch(ctx); return nil })
		<-directory.asked
		// A process that has never seen a leader reports that it is starting.
		testkit.AwaitTrue(t, func() bool { return r.leader.Load().seen })
		resign()
		started := time.Now()
		testkit.AwaitTrue(t, func() bool { return status.Has(r.Status().Route.Conditions, status.NoLeader) })
		require.Less(t, time.Since(started), 15*time.Second)
	})
}

// incompleteRoutes is a list of routes that cannot be read.
type incompleteRoutes struct{ Routes }

func (incompleteRoutes) CatalogProblem(string) error {
	return errors.New("the stored routes are unreadable")
}

func TestRouteIsNotHealthyWhileTheListOfRoutesIsIncomplete(t *testing.T) {
	t.Parallel()
	r, _ := leadingRig(t, reporting(t, reportOf(copying(0))))
	r.deps.Routes = incompleteRoutes{}
	verdict := r.polled().Route
	require.True(t, !verdict.Healthy && status.Has(verdict.Conditions, status.RoutesUnknown), verdict.Conditions)
}

// BenchmarkLocalView measures the status of 10,000 partitions in a process without a leader.
func BenchmarkLocalView(b *testing.B) {
	var report status.Report
	for n := range int32(10_000) {
		p := copying(0)
		p.Partition = n
		report.Partitions = append(report.Partitions, p)
	}
	pool := newWorkerPool(nil, nil, "", nil, hclog.NewNullLogger())
	pool.localID, pool.local = "w1", workerWith(report)
	v := withoutFeatures(&controller.Controller{}, pool, "w1")
	for b.Loop() {
		v.Status()
	}
}

// conflicted is a Backend that works, but omits a process.
type conflicted struct{}

func (conflicted) Problem() error  { return nil }
func (conflicted) Conflict() error { return coordination.ErrDuplicateID }

// An omitted process serves the leader's verdict, so its own problem would not be seen.
func TestLeaderReportsAProcessWithADuplicateID(t *testing.T) {
	t.Parallel()
	r, _ := leadingRig(t, reporting(t, reportOf(copying(0))))
	r.deps.Backend = conflicted{}
	require.True(t, status.Has(r.polled().Route.Conditions, status.DuplicateProcess))
}
