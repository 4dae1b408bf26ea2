package coordinationtest

import (
	"context"
	"errors"
	"maps"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Backend connects controllers and workers to one route.
type Backend interface {
	Coordinator(id, address string) coordination.Coordinator
	Member(id, address string) coordination.Member
	// Shared returns the shared state as another route sees it. To that route, the route under test is called RouteName.
	Shared(id string, worker bool) ownership.Store
}

// background runs a function until stop is called or the test ends. stop fails the test if the function returned an
// error.
func background(t *testing.T, run func(context.Context) error) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }() // stop waits for this goroutine
	stop = sync.OnceFunc(func() {
		cancel()
		require.NoError(t, <-ended)
	})
	t.Cleanup(stop)
	return stop
}

// candidate is a controller that takes part in leader election. Its field Cluster is set once it has been elected.
type candidate struct {
	coordination.Cluster

	coordinator coordination.Coordinator
	elected     chan coordination.Cluster
	stop        func()
}

func campaign(t *testing.T, b Backend, id string) *candidate {
	t.Helper()
	c := &candidate{coordinator: b.Coordinator(id, "http://"+id), elected: make(chan coordination.Cluster, 1)}
	c.stop = background(t, func(ctx context.Context) error {
		return c.coordinator.Campaign(ctx, func(ctx context.Context, cluster coordination.Cluster) error {
			c.elected <- cluster
			<-ctx.Done()
			return nil
		})
	})
	return c
}

func lead(t *testing.T, b Backend) *candidate {
	t.Helper()
	c := campaign(t, b, "c1")
	c.Cluster = testkit.Receive(t, c.elected)
	return c
}

// await waits until the cluster state meets the condition. It checks again only when the Changed channel fires, so a
// missing notification fails the test.
func (c *candidate) await(t *testing.T, condition func(s *coordination.State) bool) {
	t.Helper()
	for changed := c.Changed(); !condition(c.State()); changed = c.Changed() {
		testkit.Receive(t, changed)
	}
}

// awaitView waits until a worker reports a state for partition 0 of a topic.
func (c *candidate) awaitView(t *testing.T, topic, worker, state string) {
	t.Helper()
	c.await(t, func(s *coordination.State) bool { return s.Views[topic][0][worker] == state })
}

// assign gives partition 0 of topic orders to a worker.
func (c *candidate) assign(t *testing.T, worker, state string) {
	t.Helper()
	topic := c.State().Topics["orders"].Clone()
	topic.Assigned[0] = map[string]string{worker: state}
	require.NoError(t, c.Write(t.Context(), []coordination.Topic{topic}))
}

// newTopic returns a topic whose partitions are all assigned to worker w1.
func newTopic(name string, partitions int32) coordination.Topic {
	topic := coordination.Topic{Name: name, Partitions: partitions, Assigned: coordination.Assignment{}, Origin: coordination.OriginManual}
	for p := range partitions {
		topic.Assigned[p] = map[string]string{"w1": coordination.Online}
	}
	return topic
}

var errTransition = errors.New("the transition failed")

// worker is a coordination.Handler that records its calls.
type worker struct {
	member   coordination.Member
	stop     func()
	commands chan coordination.Commands
	before   func(ctx context.Context, w *worker, to string) error // called at the start of each transition; may be nil

	mu       sync.Mutex
	states   map[route.Partition]string
	settings map[string]route.TopicSettings
}

func join(t *testing.T, b Backend, id string, before func(context.Context, *worker, string) error) *worker {
	t.Helper()
	w := &worker{
		member: b.Member(id, "http://"+id), commands: make(chan coordination.Commands, 1), before: before,
		states: map[route.Partition]string{},
	}
	w.stop = background(t, func(ctx context.Context) error { return w.member.Run(ctx, w) })
	testkit.AwaitTrue(t, func() bool { return w.member.Status().Session != "" })
	return w
}

// Transition implements coordination.Handler.
func (w *worker) Transition(ctx context.Context, p route.Partition, _, to string) error {
	if w.before != nil {
		if err := w.before(ctx, w, to); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.states[p] = to
	return nil
}

// Reset implements coordination.Handler.
func (w *worker) Reset(_ context.Context, partitions []route.Partition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range partitions {
		w.states[p] = coordination.Offline
	}
}

// Suspend implements coordination.Handler.
func (*worker) Suspend() {}

// Resume implements coordination.Handler.
func (*worker) Resume() {}

// Configure implements coordination.Handler.
func (w *worker) Configure(settings map[string]route.TopicSettings) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.settings = settings
}

// ServeCommands implements coordination.Handler.
func (w *worker) ServeCommands(ctx context.Context, commands coordination.Commands) error {
	w.commands <- commands
	<-ctx.Done()
	return ctx.Err()
}

// count returns the number of partitions in a state.
func (w *worker) count(state string) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for s := range maps.Values(w.states) {
		if s == state {
			n++
		}
	}
	return n
}

func (w *worker) paused(topic string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.settings[topic].Paused
}

// awaitPending waits until exactly one command is pending and it has the given description.
func awaitPending(t *testing.T, commands coordination.Commands, description string) coordination.Command {
	t.Helper()
	for {
		pending, err := commands.Pending(t.Context())
		require.NoError(t, err)
		if len(pending) == 1 && pending[0].String() == description {
			return pending[0]
		}
		testkit.Receive(t, commands.Changed())
	}
}

func resetTo(t *testing.T, position string) route.Command {
	t.Helper()
	to, err := route.ParseOffsetSpec(position)
	require.NoError(t, err)
	return route.Command{To: &to}
}

func pause(settings *route.TopicSettings) { settings.Paused = true }

func orders(partition int32) route.Partition {
	return route.Partition{Topic: "orders", Partition: partition}
}
