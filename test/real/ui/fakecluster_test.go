package ui_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/apitest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// fakeCluster is an in-memory api.Mirror and api.Admin. Commands take effect immediately.
type fakeCluster struct {
	api.Admin // left nil; embedded so that the fake need not implement the methods that the web UI never calls

	log     *events.Log
	process []status.Condition // the conditions of the whole route
	partial bool               // the process has no leader

	// mu guards all fields below.
	mu      sync.Mutex
	parts   []status.Partition
	workers []controller.Load
}

// Status returns the real verdict on the fake partitions.
func (c *fakeCluster) Status() *status.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	good := status.Observed(now)
	f := status.Facts{
		Process: status.Observed(now, c.process...), Source: good, Target: good, Topics: good, Groups: good, Inventory: good,
		Comparison: status.Comparison{Differences: good, Blockers: good},
		Reports:    map[string]*status.Report{},
	}
	if !c.partial {
		f.CompleteAt = now
	}
	slices.SortFunc(c.parts, func(a, b status.Partition) int { return a.Source().Compare(b.Source()) })
	parts := testkit.Pointers(c.parts)
	for _, p := range parts {
		f.Expected = append(f.Expected, status.Expected{
			Source: p.Source(), TargetTopic: p.TargetTopic, Worker: p.Worker, Conditions: p.Conditions,
			RecoveryPointSeconds: p.RecoveryPointSeconds, Measured: p,
		})
	}
	for _, w := range c.workers {
		f.Reports[w.ID] = &status.Report{Observation: good, Partitions: parts}
	}
	return status.Evaluate(&f, now)
}

// ConfirmTarget succeeds.
func (*fakeCluster) ConfirmTarget(context.Context, string) error { return nil }

// Excluded returns no topics.
func (*fakeCluster) Excluded() []status.Excluded { return nil }

// WaitCaughtUp succeeds immediately.
func (*fakeCluster) WaitCaughtUp(context.Context, string, int64) (int64, bool, error) {
	return 0, true, nil
}

// Loads returns each worker with its partitions and their total rate.
func (c *fakeCluster) Loads() []controller.Load {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := slices.Clone(c.workers)
	for i := range out {
		for _, p := range c.parts {
			if p.Worker == out[i].ID {
				id := route.Partition{Topic: p.Topic, Partition: p.Partition}
				out[i].Partitions = append(out[i].Partitions, id)
				out[i].Rate.Bytes += p.BytesPerSecond
				out[i].Rate.Messages += p.RecordsPerSecond
			}
		}
	}
	return out
}

// each applies change to the matching partitions. It returns an error if none match.
func (c *fakeCluster) each(match func(*status.Partition) bool, change func(*status.Partition)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	found := false
	for i := range c.parts {
		if match(&c.parts[i]) {
			found = true
			change(&c.parts[i])
		}
	}
	if !found {
		return fmt.Errorf("%w: no matching partition", route.ErrNotFound)
	}
	return nil
}

func only(p route.Partition) func(*status.Partition) bool {
	return func(q *status.Partition) bool { return q.Topic == p.Topic && q.Partition == p.Partition }
}

func paused(on bool) func(*status.Partition) {
	return func(p *status.Partition) {
		p.Copying, p.Conditions = !on, nil
		if on {
			p.Add(status.PartitionPaused, "")
		}
	}
}

// RetryDeadLetters replays nothing.
func (*fakeCluster) RetryDeadLetters(_ context.Context, topic string) (api.DeadLetters, error) {
	return api.DeadLetters{Topic: topic}, nil
}

// DeadLetters returns one dead letter.
func (*fakeCluster) DeadLetters(_ context.Context, topic string) ([]deadletter.Letter, error) {
	return []deadletter.Letter{{
		DeadLetterTopic: topic + ".dead-letter", DeadLetterOffset: 3, Topic: topic, Partition: 2, Offset: 954_120, Time: time.Now(), Bytes: 812,
		Reason: "INVALID_RECORD: a compacted topic needs a key",
	}}, nil
}

// PauseTopic sets the state of the topic's partitions.
func (c *fakeCluster) PauseTopic(_ context.Context, topic string, on bool) error {
	return c.each(func(p *status.Partition) bool { return p.Topic == topic }, paused(on))
}

// PausePartition sets the state of the partition.
func (c *fakeCluster) PausePartition(_ context.Context, p route.Partition, on bool) error {
	return c.each(only(p), paused(on))
}

// Retry returns the partition to the mirroring state.
func (c *fakeCluster) Retry(_ context.Context, p route.Partition) error {
	return c.each(only(p), paused(false))
}

// Reset emits an event that names the requested offset.
func (c *fakeCluster) Reset(_ context.Context, p route.Partition, to route.OffsetSpec) error {
	return c.each(only(p), func(*status.Partition) {
		c.log.Emit(events.Of(p, events.CheckpointOverridden, events.Warning, "offset reset by an operator: "+to.String()))
	})
}

// Move sets the worker of the partition.
func (c *fakeCluster) Move(_ context.Context, p route.Partition, worker string) error {
	return c.each(only(p), func(q *status.Partition) { q.Worker = worker })
}

// AddFromSource adds three partitions.
func (c *fakeCluster) AddFromSource(_ context.Context, topic string) (int32, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n := range int32(3) {
		c.parts = append(c.parts, status.Partition{Topic: topic, Partition: n, TargetTopic: topic, TargetPartition: n})
	}
	return 3, nil
}

// Delete removes the topic's partitions.
func (c *fakeCluster) Delete(_ context.Context, topic string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.parts = slices.DeleteFunc(c.parts, func(p status.Partition) bool { return p.Topic == topic })
	return nil
}

// Drain sets the worker's draining flag.
func (c *fakeCluster) Drain(_ context.Context, worker string, on bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := slices.IndexFunc(c.workers, func(w controller.Load) bool { return w.ID == worker })
	c.workers[at].Draining = on
	return nil
}

// Rebalance emits an event and moves nothing.
func (c *fakeCluster) Rebalance(context.Context) (int, error) {
	c.log.Emit(events.Event{Type: events.RebalanceStarted, Severity: events.Info, Message: "reassigning 2 partitions"})
	return 2, nil
}

// leader is the api.Leadership of a leading controller.
type leader struct{ cluster *fakeCluster }

// Admin returns the fake cluster.
func (l leader) Admin() (api.Admin, bool) { return l.cluster, true }

// Leader returns this controller.
func (leader) Leader(context.Context) coordination.Leader {
	return coordination.Leader{ID: "controller-1", Address: "http://controller-1:8080"}
}

// standby is the api.Leadership of a standby controller.
type standby struct{ leader string }

// Admin returns false, so that requests are forwarded.
func (standby) Admin() (api.Admin, bool) { return nil, false }

// Leader returns the configured leader address.
func (s standby) Leader(context.Context) coordination.Leader {
	return coordination.Leader{ID: "controller-1", Address: s.leader}
}

// newFakeCluster returns a cluster of three workers with the given number of topics and partitions per topic. If
// unhealthy is set, some partitions are halted, degraded or paused, and one has an unknown lag.
func newFakeCluster(topics, partitions int, unhealthy bool) *fakeCluster {
	c := &fakeCluster{}
	for _, id := range []string{"mirror-1", "mirror-2", "mirror-3"} {
		c.workers = append(c.workers, controller.Load{ID: id, Live: true})
	}
	for t := range topics {
		name := fmt.Sprintf("topic-%04d", t)
		for n := range partitions {
			p := status.Partition{
				Topic: name, Partition: int32(n), TargetTopic: "sjc1." + name, TargetPartition: int32(n), Worker: c.workers[(t+n)%3].ID, Copying: true,
				SourceEnd: 1_000_000, Acked: 999_990, LagRecords: 10, LagSeconds: .2, RecordsPerSecond: float64(100 + t%50), BytesPerSecond: float64(40_000 + 100*t), Path: "raw",
			}
			switch {
			case unhealthy && t == 1 && n == 2:
				p.Add(status.RecordTooLarge, "MESSAGE_TOO_LARGE: a batch of 1204331 bytes exceeds the target's limit of 1048588")
				p.Copying = false
				p.LagRecords = 45_000
				p.LagSeconds = 340
				p.Acked = 955_000
				p.RecordsPerSecond = 0
				p.BytesPerSecond = 0
			case unhealthy && t == 3 && n < 2:
				p.Add(status.TargetFailing, "target broker 2: connection refused")
				p.Copying, p.LagSeconds = false, 95
				p.Acked = 991_000
				p.LagRecords = 9000
				p.RecordsPerSecond = 0
				p.BytesPerSecond = 0
			case unhealthy && t == 5:
				paused(true)(&p)
				p.RecordsPerSecond, p.BytesPerSecond = 0, 0
			case unhealthy && t == 6 && n == 0:
				p.SourceEnd = -1
				p.LagRecords = -1
				p.LagSeconds = 0
			}
			p.RecoveryPointSeconds = p.LagSeconds
			if p.LagRecords < 0 {
				p.RecoveryPointSeconds = -1
			}
			c.parts = append(c.parts, p)
		}
	}
	return c
}

// access holds the authentication settings of a server. The zero value requires no token.
type access struct {
	token        string
	protectReads bool
}

// serve runs an api.Server until the test ends, and returns its base URL.
func serve(t testing.TB, c *fakeCluster, role string, lead api.Leadership, access access) string {
	t.Helper()
	r := route.Route{Source: "sjc1", Target: "dca1", Instance: "1"}
	reg := prometheus.NewRegistry()
	c.log = events.NewLog(r, "controller-1", 1000, hclog.NewNullLogger(), reg)
	c.log.Emit(events.Event{Type: events.WorkerLost, Severity: events.Warning, Message: "worker mirror-4 left the cluster"})
	c.log.Emit(events.Event{
		Type: events.RebalanceStarted, Severity: events.Info, Message: "reassigning 16 partitions",
		Reason: "6 from mirror-4 to mirror-1 (owner_gone); 5 from mirror-4 to mirror-2 (owner_gone); 4 from mirror-4 to mirror-3 (owner_gone); topic-0002-3 from mirror-1 to mirror-3 (balance)",
	})
	c.log.Emit(events.Event{Type: events.RebalanceFinished, Severity: events.Info, Message: "reassigned 16 partitions"})
	c.log.Emit(events.Of(route.Partition{Topic: "topic-0001", Partition: 2}, events.PartitionHalted, events.Error, "partition halted").Because("MESSAGE_TOO_LARGE"))
	cfg := api.DefaultConfig()
	if access.token != "" {
		cfg.TokenFile = filepath.Join(t.TempDir(), "token")
		require.NoError(t, os.WriteFile(cfg.TokenFile, []byte(access.token), 0o600))
	}
	cfg.ProtectReads = access.protectReads
	deps := api.RouteDeps{
		Log: hclog.NewNullLogger(), Mirror: c, Events: c.log, Registry: reg, Leadership: lead, DeadLetters: c, Groups: &fakeGroups{},
		SyncPlanner: fakeSyncPlanner{},
		Schemas:     fakeSchemas{},
		Identity:    api.Identity{Role: role, Version: "v1", Worker: "mirror-1", Route: r, Started: time.Now()},
	}
	if role == "controller" && lead == nil {
		deps.Leadership = leader{c}
	}
	peers := api.NewPeerTransport("", "")
	t.Cleanup(peers.CloseIdleConnections)
	server := apitest.NewMember(t, cfg, deps, "", peers)
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- server.Run(ctx, listener) }() // the cleanup waits for it
	t.Cleanup(func() {
		stop()
		require.NoError(t, <-done)
	})
	return "http://" + listener.Addr().String()
}

func (c *fakeCluster) LiveWorkers() (ids []string) {
	for _, l := range c.Loads() {
		if l.Live {
			ids = append(ids, l.ID)
		}
	}
	return ids
}

// Topic finds every topic, because the web UI removes only topics that it has listed.
func (*fakeCluster) Topic(name string) (coordination.Topic, coordination.Assignment, error) {
	return coordination.Topic{Name: name}, nil, nil
}
