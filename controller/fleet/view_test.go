package fleet

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/coordinationtest"
)

// emptySource is a source cluster that lists no offsets.
type emptySource struct{ controller.Kafka }

func (emptySource) Ends(context.Context, []route.Partition) (map[route.Partition]route.Offset, error) {
	return map[route.Partition]route.Offset{}, nil
}

func (s emptySource) LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error) {
	return s.Ends(ctx, parts)
}

// Regression test: a wait for catch-up must never succeed without checking the target for lost records. That check used
// to be skipped if the route had a temporary problem that disappeared before the API read the status.
func TestSkippedTargetCheckIsNotASuccess(t *testing.T) {
	t.Parallel()
	backend := coordinationtest.NewLocal(t, coordinationtest.OpenStore(t, t.TempDir()))
	log, registry := hclog.NewNullLogger(), prometheus.NewRegistry()
	cfg := controller.DefaultConfig()
	cfg.Discovery.Interval = 0
	c, err := controller.New(cfg, controller.Deps{
		Log: log, Registerer: registry, ID: "c1", Coordinator: backend.Coordinator("c1", ""),
		Events: events.NewLog(route.Route{}, "c1", 10, log, registry), Source: emptySource{}, Checkpoints: checkpoints{},
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var leader sync.WaitGroup
	defer leader.Wait()
	defer cancel()
	leader.Go(func() { _ = c.Run(ctx) })
	<-c.Elected()
	term, err := c.Term()
	require.NoError(t, err)
	v := &view{controller: c, workers: poolOf(t, addresses{}), mapped: noTargetName}
	var obstacle *api.ObstacleError
	require.ErrorAs(t, v.refresh(ctx, term, ""), &obstacle, "no partition is mirrored")
}

func noTargetName(string) string { return "" }

// Regression test: a long-running controller reported the state "starting" when ZooKeeper went down.
func TestControllerIsSuspendedAfterLosingTheLeader(t *testing.T) {
	t.Parallel()
	v := &view{}
	refused := errors.New("connection refused")
	for _, row := range []struct {
		leader        coordination.Leader
		err           error
		state, reason string
	}{
		{coordination.Leader{}, refused, status.StateStarting, "cannot look up the leader in ZooKeeper: connection refused"},
		{coordination.Leader{}, nil, status.StateStarting, "no leader has been elected"},
		{coordination.Leader{ID: "c1"}, nil, api.StateStandby, "c1 is the leader"},
		{coordination.Leader{}, refused, status.StateSuspended, "connection refused"},
		{coordination.Leader{}, nil, status.StateSuspended, "no leader has been elected"},
	} {
		s := v.standbySnapshot(row.leader, row.err)
		require.Equal(t, row.state, s.State)
		require.Contains(t, s.Reason, row.reason)
	}
}

func TestTargetTopicIsShownBeforeAWorkerReportsIt(t *testing.T) {
	t.Parallel()
	topic := coordination.Topic{Name: "orders", Partitions: 1, Assigned: map[int32]map[string]string{0: {"w1": coordination.Online}}}
	state := &coordination.State{Workers: map[string]coordination.Worker{"w1": {Live: true}}}
	p := route.Partition{Topic: "orders"}
	v := &view{mapped: func(topic string) string { return "sjc1." + topic }}
	one, fromOwner := v.partitionStatus(state, topic, p, &reports{})
	require.False(t, fromOwner)
	require.Equal(t, "sjc1.orders", one.TargetTopic)

	v.mapped = noTargetName
	one, _ = v.partitionStatus(state, topic, p, &reports{})
	require.Empty(t, one.TargetTopic, "not known")
	one, fromOwner = v.partitionStatus(state, topic, p, reportsOf(status.Partition{Topic: p.Topic, Worker: "w0", TargetTopic: "x", TargetPartition: 7}))
	require.False(t, fromOwner, "the owner is w1")
	require.Equal(t, "x", one.TargetTopic)
	require.EqualValues(t, 7, one.TargetPartition)
	one, fromOwner = v.partitionStatus(state, topic, p, reportsOf(status.Partition{Topic: p.Topic, Worker: "w1", State: status.StateMirroring, TargetTopic: "x", LagRecords: 5}))
	require.True(t, fromOwner)
	require.EqualValues(t, 5, one.LagRecords)
}

// BenchmarkLocalView measures the controller's overhead when it builds the status of 10,000 partitions from a worker's
// snapshot of a single process.
func BenchmarkLocalView(b *testing.B) {
	w, topic := &fakeWorker{}, coordination.Topic{Name: "orders", Partitions: 10_000, Assigned: coordination.Assignment{}}
	for p := range topic.Partitions {
		topic.Assigned[p] = map[string]string{"w1": coordination.Online}
		w.snapshot.Partitions = append(w.snapshot.Partitions, status.Partition{Topic: topic.Name, Partition: p, TargetTopic: "copy", Worker: "w1"})
	}
	v := &view{workers: newWorkerPool(httpWorkers{}, hclog.NewNullLogger())}
	v.workers.localID, v.workers.local = "w1", w
	for b.Loop() {
		known := v.workers.current()
		for p := range topic.Partitions {
			v.partitionStatus(nil, topic, route.Partition{Topic: topic.Name, Partition: p}, known)
		}
	}
}
