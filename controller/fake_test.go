package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/coordinationtest"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// fakeCluster is the local backend with simulated workers, which reach their assigned states at once, and with hooks to
// inject failures.
type fakeCluster struct {
	coordination.Cluster     // a leader's connection to the local backend; it lasts for the whole test
	coordination.Coordinator // provides all methods except Campaign

	store kv.Store
	edits int

	mu           sync.Mutex
	overlay      coordination.State  // the fields that the backend does not provide: Workers (Live only), Unreadable and Maintenance
	base         *coordination.State // the backend's snapshot from which state was built
	state        *coordination.State
	writes       int    // number of topic writes, including topic creations
	rival        func() // called once before the next write, to simulate a concurrent writer
	resets       []route.Partition
	calls        int                      // number of calls of Reset
	hold         chan struct{}            // if set, Reset waits until it is closed
	rejectResets bool                     // Reset fails because no partition is in the ERROR state
	failing      map[route.Partition]bool // partitions that workers report as ERROR
	orders       map[route.Partition]route.Command
	reject       string // the rejection reason that every command receives
}

// neverCompleted is a value for fakeCluster.reject that keeps every command pending.
const neverCompleted = "pending"

func newFakeCluster(tb testing.TB, workers ...string) *fakeCluster {
	tb.Helper()
	store := coordinationtest.OpenStore(tb, tb.TempDir())
	backend := coordinationtest.NewLocal(tb, store)
	backend.Config.ForgetAfter = 1000 * time.Hour // the backend does not see the simulated workers as live
	c := &fakeCluster{
		store: store, Coordinator: backend.Coordinator("c1", "http://c1"),
		overlay: coordination.State{Workers: map[string]coordination.Worker{}},
		failing: map[route.Partition]bool{}, orders: map[route.Partition]route.Command{},
	}
	elected := make(chan coordination.Cluster)
	ctx, resign := context.WithCancel(context.Background())
	var term sync.WaitGroup
	term.Go(func() {
		_ = c.Coordinator.Campaign(ctx, func(ctx context.Context, cluster coordination.Cluster) error {
			elected <- cluster
			<-ctx.Done()
			return nil
		})
	})
	tb.Cleanup(func() { resign(); term.Wait() })
	c.Cluster = <-elected
	for _, id := range workers {
		c.live(id, true)
	}
	return c
}

// edit lets change modify the simulated state and the balancing flag. s.Topics is initially empty, and any topic that
// change adds to it is created.
func (c *fakeCluster) edit(change func(s *coordination.State)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.overlay.Topics, c.overlay.Balancing = map[string]coordination.Topic{}, c.Cluster.State().Balancing
	change(&c.overlay)
	c.edits++
	c.put("edits", strconv.Itoa(c.edits)) // the backend ignores this key, but publishes a new snapshot
	ctx := context.Background()
	if err := errors.Join(c.Cluster.Create(ctx, slices.Collect(maps.Values(c.overlay.Topics))...), c.Cluster.SetBalancing(ctx, c.overlay.Balancing)); err != nil {
		panic(err)
	}
}

// put writes a record of the route directly to the store.
func (c *fakeCluster) put(key, value string) {
	key = "routes/" + coordinationtest.RouteName + "/" + key
	if err := c.store.Put(context.Background(), map[string][]byte{key: []byte(value)}); err != nil {
		panic(err)
	}
}

func (c *fakeCluster) live(id string, on bool) {
	c.edit(func(s *coordination.State) {
		c.put("workers/"+id, "{}")
		s.Workers[id] = coordination.Worker{Live: on}
	})
}

func (c *fakeCluster) State() *coordination.State {
	c.mu.Lock()
	defer c.mu.Unlock()
	base := c.Cluster.State()
	if base == c.base {
		return c.state
	}
	s := *base
	s.Unreadable = c.overlay.Unreadable
	s.Maintenance = c.overlay.Maintenance
	s.Workers = map[string]coordination.Worker{}
	s.Views = map[string]coordination.Assignment{}
	for id, w := range base.Workers {
		w.Live = c.overlay.Workers[id].Live
		s.Workers[id] = w
	}
	for name, topic := range s.Topics {
		s.Views[name] = coordination.Assignment{}
		for p, workers := range topic.Assigned {
			for id, state := range workers {
				if c.failing[part(name, p)] {
					state = coordination.Failed
				}
				if s.Workers[id].Live {
					s.Views[name][p] = map[string]string{id: state}
				}
			}
		}
	}
	c.base, c.state = base, &s
	return c.state
}

// overtake calls the function that simulates a concurrent writer, if the test has set such a function.
func (c *fakeCluster) overtake() {
	c.mu.Lock()
	rival := c.rival
	c.rival = nil
	c.mu.Unlock()
	if rival != nil {
		rival()
	}
}

func (c *fakeCluster) Create(ctx context.Context, topics ...coordination.Topic) error {
	c.overtake()
	return c.count(topics, c.Cluster.Create(ctx, topics...))
}

func (c *fakeCluster) Write(ctx context.Context, topics []coordination.Topic) error {
	c.overtake()
	return c.count(topics, c.Cluster.Write(ctx, topics))
}

// count records a successful write.
func (c *fakeCluster) count(topics []coordination.Topic, err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.writes += len(topics)
	}
	return err
}

func (c *fakeCluster) Command(_ context.Context, p route.Partition, command route.Command) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.orders[p] = command
	return nil
}

func (c *fakeCluster) AwaitCommand(ctx context.Context, _ route.Partition, _ route.Command) (string, error) {
	if c.reject == neverCompleted {
		<-ctx.Done()
		return "", ctx.Err()
	}
	return c.reject, nil
}

// lastCommand returns the last command for a partition.
func (c *fakeCluster) lastCommand(p route.Partition) (route.Command, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	command, ok := c.orders[p]
	return command, ok
}

func (c *fakeCluster) Reset(_ context.Context, _, topic string, partitions ...int32) error {
	c.mu.Lock()
	hold := c.hold
	c.mu.Unlock()
	if hold != nil {
		<-hold
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls++
	if c.rejectResets {
		return fmt.Errorf("reset: %w: not in state ERROR", coordination.ErrNotFailed)
	}
	for _, p := range partitions {
		c.resets = append(c.resets, route.Partition{Topic: topic, Partition: p})
	}
	return nil
}

func (c *fakeCluster) Campaign(ctx context.Context, lead func(ctx context.Context, c coordination.Cluster) error) error {
	return lead(ctx, c)
}

// written counts the topics that were written.
func (c *fakeCluster) written() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.writes
}

// reset lists the partitions that were reset, in order.
func (c *fakeCluster) reset() []route.Partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.resets)
}

func (c *fakeCluster) resetCalls() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls
}

// fakeWorkload simulates the rates that workers report.
type fakeWorkload struct {
	mu    sync.Mutex
	rates map[route.Partition]Rate
	err   error
}

func (w *fakeWorkload) Rates(context.Context) (map[route.Partition]Rate, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.rates), w.err
}

// leave stops reporting the rates of the topics whose names start with the prefix.
func (w *fakeWorkload) leave(prefix string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.rates, func(p route.Partition, _ Rate) bool { return strings.HasPrefix(p.Topic, prefix) })
}

func (w *fakeWorkload) set(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.rates, w.err = nil, err
}

// fakeLiveness simulates which workers respond.
type fakeLiveness struct {
	mu      sync.Mutex
	quiet   map[string]time.Time // unresponsive workers; Silent returns them only after the next poll
	noticed map[string]time.Time
	spilled map[string][]route.Partition
}

func (*fakeLiveness) Degraded() (some, all bool) { return false, false }

func (p *fakeLiveness) Spilled() map[string][]route.Partition {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.spilled
}

func (p *fakeLiveness) spill(worker string, of ...route.Partition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spilled = map[string][]route.Partition{worker: of}
}

func (p *fakeLiveness) Poll(context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.noticed = maps.Clone(p.quiet)
	return nil
}

func (p *fakeLiveness) Silent() map[string]time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.noticed
}

// silence makes the given workers stop responding, and all other workers respond.
func (p *fakeLiveness) silence(ids ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.quiet = map[string]time.Time{}
	for _, id := range ids {
		p.quiet[id] = time.Now()
	}
}

// owners counts the partitions of each worker in the ideal states.
func (c *fakeCluster) owners() map[string]int {
	out := map[string]int{}
	s := c.State()
	for _, p := range s.Partitions() {
		out[s.Topics[p.Topic].Owner(p.Partition)]++
	}
	return out
}

// fakeKafka is a Kafka cluster with partition counts and end offsets.
type fakeKafka struct {
	rejectsWrites atomic.Bool

	mu      sync.Mutex
	counts  map[string]int32
	hidden  map[string]error
	ends    map[route.Partition]route.Offset
	held    map[route.Partition]route.Offset // number of records that open transactions hide from read_committed consumers
	err     error
	queried int // number of topics whose partition counts were returned

	topicID route.TopicID // the ID that is returned for every topic
}

var errFake = errors.New("the cluster is not responding")

func (k *fakeKafka) HiddenTopics(context.Context, ...string) (map[string]error, error) {
	return k.hidden, nil
}

func (k *fakeKafka) TopicIDs(_ context.Context, topics ...string) (map[string]route.TopicID, error) {
	ids := map[string]route.TopicID{}
	for _, name := range topics {
		ids[name] = k.topicID
	}
	return ids, nil
}

func (k *fakeKafka) Counts(_ context.Context, topics ...string) (map[string]int32, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err != nil {
		return nil, k.err
	}
	out := map[string]int32{}
	for name, n := range k.counts {
		if len(topics) == 0 {
			out[name] = n
		}
	}
	for _, name := range topics {
		if n, ok := k.counts[name]; ok {
			out[name] = n
		}
	}
	k.queried += len(out)
	return out, nil
}

func (k *fakeKafka) Ends(_ context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := map[route.Partition]route.Offset{}
	for _, p := range parts {
		if end, ok := k.ends[p]; ok {
			out[p] = end
		}
	}
	return out, k.err
}

func (k *fakeKafka) AcceptsWrites(context.Context, []string) bool { return !k.rejectsWrites.Load() }

func (k *fakeKafka) LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error) {
	out, err := k.Ends(ctx, parts)
	k.mu.Lock()
	defer k.mu.Unlock()
	for p := range out {
		out[p] += k.held[p]
	}
	return out, err
}

// set modifies the fake cluster safely while the controller is using it.
func (k *fakeKafka) set(change func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	change()
}

// fakeCheckpoints is an in-memory checkpoint store.
type fakeCheckpoints struct {
	storetest.Documents

	mu    sync.Mutex
	at    map[route.Partition]route.Offset
	reads map[route.Partition]int

	topicID route.TopicID // the topic ID in every checkpoint
	stored  offsets.Route
	saveErr error
}

func (f *fakeCheckpoints) SwapDocument(ctx context.Context, name string, old, next []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.saveErr != nil {
		return f.saveErr
	}
	return f.Documents.SwapDocument(ctx, name, old, next)
}

func (f *fakeCheckpoints) Route(context.Context) (offsets.Route, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stored, nil
}

func (f *fakeCheckpoints) SaveRoute(_ context.Context, r offsets.Route) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.saveErr == nil {
		f.stored = r
	}
	return f.saveErr
}

func (f *fakeCheckpoints) Load(_ context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	out := map[route.Partition]offsets.Checkpoint{}
	for _, p := range parts {
		f.reads[p]++
		if at, ok := f.at[p]; ok {
			out[p] = offsets.Checkpoint{Partition: p, SourceOffset: at, SourceTopicID: f.topicID}
		}
	}
	return out, nil
}

// readsOf returns how often a partition's checkpoint was read.
func (f *fakeCheckpoints) readsOf(p route.Partition) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reads[p]
}

func (f *fakeCheckpoints) set(p route.Partition, at route.Offset) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.at[p] = at
}

// rig is a controller with fake dependencies.
type rig struct {
	*Controller

	cluster     *fakeCluster
	source      *fakeKafka
	target      *fakeKafka
	checkpoints *fakeCheckpoints
	registry    *prometheus.Registry
	events      *events.Log
}

func newRig(tb testing.TB, cfg Config, workers ...string) *rig {
	tb.Helper()
	r := &rig{
		cluster: newFakeCluster(tb, workers...), source: &fakeKafka{counts: map[string]int32{}, ends: map[route.Partition]route.Offset{}},
		target: &fakeKafka{counts: map[string]int32{}}, checkpoints: &fakeCheckpoints{at: map[route.Partition]route.Offset{}, reads: map[route.Partition]int{}},
		registry: prometheus.NewRegistry(),
	}
	who := route.Route{Source: "a", Target: "b", Instance: "1"}
	r.events = events.NewLog(who, "c1", 1000, hclog.NewNullLogger(), r.registry)
	var err error
	r.Controller, err = New(cfg, Deps{
		Log: hclog.NewNullLogger(), Registerer: r.registry, Route: who, ID: "c1", Coordinator: r.cluster,
		Source: r.source, Target: r.target, Checkpoints: r.checkpoints, Events: r.events,
	})
	require.NoError(tb, err)
	return r
}

// lead runs the controller until the test ends and returns its term. Call it inside a synctest bubble.
func (r *rig) lead(t *testing.T) *Term {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }() // the test's cleanup waits for this goroutine
	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})
	return r.await(t)
}

func part(topic string, p int32) route.Partition { return route.Partition{Topic: topic, Partition: p} }

// Pending implements coordination.Cluster. The controller does not call it.
func (*fakeCluster) Pending(context.Context) ([]coordination.Command, error) { return nil, nil }
