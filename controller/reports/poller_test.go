package reports

import (
	"context"
	"io"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// remote is a Client whose report comes from a function.
type remote struct {
	Client

	respond func() (status.Report, error)
}

func (r remote) Report(context.Context) (status.Report, error) { return r.respond() }

func reporting(report status.Report) remote {
	return remote{respond: func() (status.Report, error) { return report, nil }}
}

func failing() remote {
	return remote{respond: func() (status.Report, error) { return status.Report{}, io.EOF }}
}

// workers is a Directory in which the address of a worker is its ID.
type workers map[string]remote

func (w workers) Workers(context.Context) (map[string]coordination.Endpoint, error) {
	out := map[string]coordination.Endpoint{}
	for id := range w {
		out[id] = coordination.Endpoint{Address: id}
	}
	return out, nil
}

func pollerOf(all workers) *Poller {
	return NewPoller(Deps{
		Log:         hclog.NewNullLogger(),
		Directory:   all,
		NewClient:   func(endpoint coordination.Endpoint) Client { return all[endpoint.Address] },
		LiveWorkers: func() []string { return nil },
	})
}

func partitionsSeen(p *Poller) (all []status.Partition) {
	for _, r := range p.Current().ByWorker {
		all = append(all, testkit.Values(r.Partitions)...)
	}
	return all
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

// fakeWorker is a LocalWorker whose report the test sets.
type fakeWorker struct {
	LocalWorker

	report atomic.Pointer[status.Report]
}

func workerWith(r status.Report) *fakeWorker {
	w := &fakeWorker{}
	w.report.Store(&r)
	return w
}

func (w *fakeWorker) Report() *status.Report { return new(*w.report.Load()) }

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
		pool := pollerOf(workers{})
		pool.last.Store(&Snapshot{ByWorker: map[string]*Report{"w1": newReport(row.w1), "w2": newReport(row.w2)}})
		some, all := pool.Degraded()
		require.Equal(t, []bool{row.some, row.all}, []bool{some, all}, name)
	}
}

func TestLocalWorkerIsReadWithoutAPoll(t *testing.T) {
	t.Parallel()
	p, id := route.Partition{Topic: "orders"}, route.TopicID{1}
	w := &fakeWorker{}
	pool := pollerOf(workers{})
	pool.deps.LocalID, pool.deps.Local = "w1", w
	store := pool.WithAcked(checkpoints{stored: map[route.Partition]offsets.Checkpoint{p: {SourceOffset: 5, SourceTopicID: id}}})
	for topicID, want := range map[route.TopicID]route.Offset{id: 9, {2}: 5} { // offsets that belong to another topic ID are ignored
		w.report.Store(new(reportOf(status.Partition{Topic: p.Topic, Acked: 9, SourceTopicID: topicID})))
		require.Equal(t, topicID, pool.Current().Partition("w1", p).SourceTopicID)
		loaded, err := store.Load(t.Context(), []route.Partition{p})
		require.NoError(t, err)
		require.Equal(t, want, loaded[p].SourceOffset)
	}
}

func TestRatesComeFromWorkerReports(t *testing.T) {
	report := reportOf(
		status.Partition{Topic: "orders", Partition: 0, BytesPerSecond: 10, RecordsPerSecond: 1},
		status.Partition{Topic: "orders", Partition: 1, BytesPerSecond: 20, RecordsPerSecond: 2},
	)
	good := reporting(report)
	bad := failing()
	c := pollerOf(workers{"w1": good, "w2": bad})
	rates, err := c.Rates(t.Context())
	require.NoError(t, err, "one unresponsive worker does not hide the others")
	require.Equal(t, map[route.Partition]controller.Rate{
		{Topic: "orders", Partition: 0}: {Bytes: 10, Messages: 1}, {Topic: "orders", Partition: 1}: {Bytes: 20, Messages: 2},
	}, rates)
	c.deps.Directory = workers{"w2": bad}
	again, err := c.Rates(t.Context())
	require.NoError(t, err, "a recent poll is reused")
	require.Equal(t, rates, again)
	c.last.Store(&Snapshot{})
	_, err = c.Rates(t.Context())
	require.ErrorContains(t, err, "worker w2")
	c.deps.Directory = workers{}
	rates, err = c.Rates(t.Context())
	require.NoError(t, err)
	require.Empty(t, rates)
}

// Regression test: the controller must stop showing a killed worker's last status without waiting for the worker's
// ZooKeeper session to expire.
func TestUnresponsiveWorkerIsSilentAndItsReportIsDropped(t *testing.T) {
	var down atomic.Bool
	w1 := reporting(reportOf(status.Partition{Topic: "orders", Worker: "w1"}))
	w2 := remote{respond: func() (status.Report, error) {
		if down.Load() {
			return status.Report{}, io.EOF
		}
		return reportOf(status.Partition{Topic: "clicks", Worker: "w2", SpilledBytes: 100}), nil
	}}
	never := failing()
	c := pollerOf(workers{"w1": w1, "w2": w2, "w3": never})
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
	c.last.Load().ByWorker["w2"].at = long
	require.NoError(t, c.Poll(t.Context()))
	require.Equal(t, long, c.Silent()["w2"], "the silence is measured from the last response")

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.Error(t, c.Poll(ended))
	require.Len(t, c.Silent(), 1, "a canceled poll changes nothing")

	c.deps.Directory = workers{"w2": w2}
	require.NoError(t, c.Poll(t.Context()))
	require.Empty(t, partitionsSeen(c), "stale reports are also dropped if no worker responds")
	down.Store(false)
	require.NoError(t, c.Poll(t.Context()))
	require.Empty(t, c.Silent())
	require.Len(t, partitionsSeen(c), 1)
}

func TestRateOfAMovingPartitionIsTheHighestOne(t *testing.T) {
	rate := func(bytes float64) remote {
		return reporting(reportOf(status.Partition{Topic: "orders", BytesPerSecond: bytes}))
	}
	c := pollerOf(workers{"w1": rate(3), "w2": rate(1), "w3": rate(0)})
	for range 20 { // the order of the reports is that of a map
		rates, err := c.Rates(t.Context())
		require.NoError(t, err)
		require.Equal(t, map[route.Partition]controller.Rate{{Topic: "orders"}: {Bytes: 3}}, rates)
	}
}

func TestOnlyTheWorkersOfOtherProcessesArePolledOverHTTP(t *testing.T) {
	t.Parallel()
	other := reporting(reportOf())
	pool, own := pollerOf(workers{"own": failing(), "other": other}), workerWith(reportOf())
	pool.deps.LocalID, pool.deps.Local = "own", own
	require.NoError(t, pool.Poll(t.Context()))
	own.report.Store(new(reportWith(status.Draining)))
	now := pool.Current()
	require.False(t, pool.last.Load().ByWorker["own"].Failed)
	require.Contains(t, now.ByWorker, "other")
	require.True(t, status.Has(now.ByWorker["own"].Conditions, status.Draining), "the report has changed after the poll")
}
