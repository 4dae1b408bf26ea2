package monitor

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/mirrored"
	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/coordinationtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// withoutFeatures returns the collector of a controller that has no Kafka clusters and no checkpoint store.
func withoutFeatures(election Election, workers *reports.Poller, id string) *Collector {
	return NewCollector(Deps{
		ID:                id,
		Term:              election.Term,
		Leader:            NewLeaderWatch(id, election),
		Workers:           workers,
		Progress:          &Progress{},
		TargetName:        func(string) string { return "" },
		CopyOnly:          func() map[string]route.CopyOnly { return nil },
		CopyOnlyByDefault: func() bool { return false },
		Ignored:           func() []status.Ignore { return nil },
		CatalogProblem:    func() error { return nil },
	})
}

// reportOf returns the report of a worker without problems.
func reportOf(parts ...status.Partition) status.Report {
	return status.Report{Partitions: testkit.Pointers(parts)}
}

// reportWith returns the report of a worker that has a condition.
func reportWith(code status.Code, parts ...status.Partition) status.Report {
	r := reportOf(parts...)
	r.Conditions = []status.Condition{code.OfRoute("")}
	return r
}

// remoteWorker is a reports.Client with a fixed report.
type remoteWorker struct {
	reports.Client

	report status.Report
	err    error
}

func (w *remoteWorker) Report(context.Context) (status.Report, error) { return w.report, w.err }

func reporting(report status.Report) *remoteWorker { return &remoteWorker{report: report} }

// localWorker is a reports.LocalWorker with a fixed report.
type localWorker struct {
	reports.LocalWorker

	report status.Report
}

func (w localWorker) Report() *status.Report { return &w.report }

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
	*Collector

	t          *testing.T
	backend    coordinationtest.Nodes
	controller *controller.Controller
	workers    map[string]*remoteWorker // by address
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

	workers := map[string]*remoteWorker{}
	poller := reports.NewPoller(reports.Deps{
		Log:       log,
		Directory: coordinator,
		NewClient: func(endpoint coordination.Endpoint) reports.Client { return workers[endpoint.Address] },
		LiveWorkers: func() []string {
			term, err := c.Term()
			require.NoError(t, err)
			return term.Workers.LiveWorkers()
		},
	})
	return viewRig{withoutFeatures(c, poller, "c1"), t, backend, c, workers}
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

// join starts a worker, and waits until the leader has seen it. If worker is nil, it publishes no address.
func (r viewRig) join(id string, worker *remoteWorker) (leave func()) {
	address := ""
	if worker != nil {
		address = "http://" + id + ":8080"
		r.workers[address] = worker
	}
	member := r.backend.Member(id, address)
	leave = r.run(func(ctx context.Context) error { return member.Run(ctx, obedientWorker{}) })
	r.await(func(s *coordination.State) bool { return s.Workers[id].Live })
	return leave
}

func (r viewRig) await(condition func(*coordination.State) bool) {
	r.t.Helper()
	testkit.AwaitTrue(r.t, func() bool {
		term, err := r.controller.Term()
		return err == nil && condition(term.State())
	})
}

// leadingRig returns a leader that has assigned the partition orders-0 to the worker w1, and has not polled that worker.
func leadingRig(t *testing.T, worker *remoteWorker) (r viewRig, leave func()) {
	t.Helper()
	r = newViewRig(t)
	r.run(r.controller.Run)
	leave = r.join("w1", worker)
	term, err := r.controller.Term()
	require.NoError(t, err)
	require.NoError(t, term.Topics.Add(t.Context(), "orders", 1))
	r.await(func(s *coordination.State) bool { return s.Views["orders"][0]["w1"] == coordination.Online })
	return r, leave
}

// polled returns the status after a poll.
func (r viewRig) polled() *status.Status {
	_ = r.deps.Workers.Refresh(r.t.Context())
	return r.Status()
}

func copying(lag int64) status.Partition {
	p := status.UnknownPartition(route.Partition{Topic: "orders"})
	p.TargetTopic = "copy"
	p.Copying = true
	p.LagRecords = lag
	return p
}

// Regression test: the partitions of a killed worker were shown as mirroring without lag until its session expired.
func TestPartitionsAreUnknownWithoutACurrentReport(t *testing.T) {
	t.Parallel()
	worker := reporting(reportOf(copying(0)))
	r, leave := leadingRig(t, worker)
	requireUnknown := func(s *status.Status, cause status.Code) {
		t.Helper()
		require.True(t, status.Has(s.Route.Conditions, cause), s.Route.Conditions)
		require.True(t, status.Has(s.Partitions[0].Conditions, status.PartitionUnknown))
		require.Equal(t, []any{false, status.StateDegraded, int64(-1)}, []any{s.Route.Healthy, s.Partitions[0].State, s.Route.LagRecords})
	}
	requireUnknown(r.Status(), status.PartitionUnknown)
	require.True(t, r.polled().Route.CaughtUp)

	r.deps.Workers.Polled().ByWorker["w1"].ValidUntil = time.Now().Add(-time.Second)
	requireUnknown(r.Status(), status.WorkerUnresponsive)
	require.True(t, r.polled().Route.Healthy)

	worker.err = io.EOF
	requireUnknown(r.polled(), status.WorkerUnresponsive)

	leave()
	r.await(func(s *coordination.State) bool { return !s.Workers["w1"].Live })
	require.Equal(t, status.StateUnassigned, r.Status().Route.State)
}

// Regression test: if two workers reported a moving partition, map iteration order decided which report was shown.
func TestOnlyTheOwnerOfAPartitionReportsIt(t *testing.T) {
	t.Parallel()
	r, _ := leadingRig(t, reporting(reportOf(copying(5))))
	r.join("w2", reporting(reportWith(status.Draining, copying(0))))
	s := r.polled()
	require.Equal(t, []any{"w1", int64(5)}, []any{s.Partitions[0].Worker, s.Partitions[0].LagRecords})
	require.True(t, s.Route.Healthy, "a worker that leaves without partitions has no effect: %v", s.Route.Conditions)
}

func TestConditionsAndExcludedTopicsOfAWorkerReachTheLeader(t *testing.T) {
	t.Parallel()
	report := reportWith(status.TargetUnreachable, copying(0))
	report.Excluded = []status.Excluded{{Topic: "circling", Reason: "a loop"}}
	r, _ := leadingRig(t, reporting(report))
	verdict := r.polled().Route
	outage, _ := status.Find(verdict.Conditions, status.TargetUnreachable)
	require.Equal(t, []string{"w1"}, outage.Workers)
	require.Equal(t, []any{status.StateDegraded, int64(-1), -1.0}, []any{verdict.State, verdict.LagRecords, verdict.LagSeconds})
	require.Equal(t, report.Excluded, mirrored.New(mirrored.Deps{Term: r.deps.Term, Workers: r.deps.Workers}).Excluded())
}

func TestTargetTopicIsShownBeforeTheOwnerReportsIt(t *testing.T) {
	t.Parallel()
	r, _ := leadingRig(t, reporting(reportOf()))
	require.Empty(t, r.polled().Partitions[0].TargetTopic, "only the workers know the mapping")
	r.join("w2", reporting(reportOf(copying(0))))
	require.Equal(t, "copy", r.polled().Partitions[0].TargetTopic)
	r.deps.TargetName = func(topic string) string { return "sjc1." + topic }
	require.Equal(t, "sjc1.orders", r.Status().Partitions[0].TargetTopic)
}

func TestWorkerWithoutAPIIsJudgedByTheExternalView(t *testing.T) {
	t.Parallel()
	r, _ := leadingRig(t, nil)
	verdict := r.polled().Route
	require.True(t, verdict.Healthy && status.Has(verdict.Conditions, status.WorkerWithoutAPI), verdict.Conditions)
	require.Equal(t, []any{status.NotReady, int64(-1)}, []any{verdict.Failover, verdict.LagRecords}, "a lag that was not measured is unknown")

	expected := status.Expected{Source: route.Partition{Topic: "orders"}}
	require.False(t, fromExternalView(&expected, coordination.Offline, 0).Copying)
	failed, stalled := fromExternalView(&expected, coordination.Failed, 0), fromExternalView(&expected, coordination.Online, maxStall+time.Second)
	require.True(t, !failed.Copying && status.Has(failed.Conditions, status.PartitionHalted))
	require.True(t, !stalled.Copying && status.Has(stalled.Conditions, status.PartitionUnknown))
}

// Regression test: a long-running controller reported the state "starting" when ZooKeeper went down.
func TestControllerThatDoesNotLeadNamesTheCause(t *testing.T) {
	t.Parallel()
	r := newViewRig(t)
	r.deps.Workers = reports.NewPoller(reports.Deps{LocalID: "c1", Local: localWorker{report: reportOf(copying(0))}})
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
		r.deps.Leader.latest.Store(&row.lookup)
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
		r.deps.Workers = reports.NewPoller(reports.Deps{Directory: directory, LiveWorkers: func() []string { return nil }})
		resign := r.run(r.controller.Run)
		r.run(func(ctx context.Context) error { r.Run(ctx); return nil })
		<-directory.asked
		// A process that has never seen a leader reports that it is starting.
		testkit.AwaitTrue(t, func() bool { return r.deps.Leader.latest.Load().seen })
		resign()
		started := time.Now()
		testkit.AwaitTrue(t, func() bool { return status.Has(r.Status().Route.Conditions, status.NoLeader) })
		require.Less(t, time.Since(started), 15*time.Second)
	})
}

func TestRouteIsNotHealthyWhileTheListOfRoutesIsIncomplete(t *testing.T) {
	t.Parallel()
	r, _ := leadingRig(t, reporting(reportOf(copying(0))))
	r.deps.CatalogProblem = func() error { return errors.New("the stored routes are unreadable") }
	verdict := r.polled().Route
	require.True(t, !verdict.Healthy && status.Has(verdict.Conditions, status.RoutesUnknown), verdict.Conditions)
}

// BenchmarkLocalView measures the status of 10,000 partitions in a process without a leader.
func BenchmarkLocalView(b *testing.B) {
	var report status.Report
	for n := range int32(10_000) {
		p := copying(0)
		p.Partition = n
		report.Partitions = append(report.Partitions, &p)
	}
	pool := reports.NewPoller(reports.Deps{LocalID: "w1", Local: localWorker{report: report}})
	v := withoutFeatures(&controller.Controller{}, pool, "w1")
	for b.Loop() {
		v.Status()
	}
}

// conflicted is a Backend that works, but omits a process.
type conflicted struct{}

func (conflicted) Problem() error { return nil }

func (conflicted) Conflict() error { return coordination.ErrDuplicateID }

// An omitted process serves the leader's verdict, so its own problem would not be seen.
func TestLeaderReportsAProcessWithADuplicateID(t *testing.T) {
	t.Parallel()
	r, _ := leadingRig(t, reporting(reportOf(copying(0))))
	r.deps.Backend = conflicted{}
	require.True(t, status.Has(r.polled().Route.Conditions, status.DuplicateProcess))
}
