package coordinationtest

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Run tests a backend. For each test, the function create makes empty storage and returns a function that opens the
// storage. To simulate a restart, a test stops all controllers and workers and then opens the storage again.
func Run(t *testing.T, create func(t *testing.T) (open func() Backend)) {
	t.Helper()
	for name, test := range map[string]func(*testing.T, Backend){
		"Election": election, "Topics": topics, "AdminState": adminState, "Membership": membership,
		"Transitions": transitions, "Handover": handover, "FailedTransition": failedTransition, "Settings": settings,
		"Commands": commands, "Rejection": rejection, "Drop": drop, "RouteRecord": routeRecord,
		"SharedKeys": sharedKeys, "Activity": activity,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, create(t)())
		})
	}
	t.Run("Restart", func(t *testing.T) {
		t.Parallel()
		restart(t, create(t))
	})
}

func election(t *testing.T, b Backend) {
	t.Helper()
	first, second := lead(t, b), campaign(t, b, "c2")
	awaitLeader := func(id string) {
		testkit.AwaitTrue(t, func() bool {
			leader, err := second.coordinator.Leader(t.Context())
			return err == nil && leader.ID == id && leader.Address == "http://"+id
		})
	}
	awaitLeader("c1")
	require.NoError(t, first.Create(t.Context(), newTopic("orders", 1)))
	require.Empty(t, second.elected, "two leaders")
	first.stop()
	second.Cluster = testkit.Receive(t, second.elected)
	awaitLeader("c2")
	require.Equal(t, "w1", second.State().Topics["orders"].Owner(0))
	require.ErrorIs(t, first.Create(t.Context(), newTopic("late", 1)), route.ErrNotLeader)
	require.ErrorIs(t, first.Configure(t.Context(), "orders", pause), route.ErrNotLeader)
	require.ErrorIs(t, first.Command(t.Context(), orders(0), route.Command{}), route.ErrNotLeader)
}

func topics(t *testing.T, b Backend) {
	t.Helper()
	c, ctx := lead(t, b), t.Context()
	empty, changed := c.State(), c.Changed()
	require.NoError(t, c.Create(ctx, newTopic("orders", 2), newTopic("clicks", 1)))
	testkit.Receive(t, changed)
	require.Empty(t, empty.Topics, "a snapshot was changed")
	require.Equal(t, []string{"clicks", "orders"}, c.State().TopicNames())
	require.ErrorIs(t, c.Create(ctx, newTopic("orders", 2)), route.ErrExists)

	stale := c.State().Topics["orders"]
	c.assign(t, "w2", coordination.Offline)
	require.ErrorIs(t, c.Write(ctx, []coordination.Topic{stale}), route.ErrConflict)
	require.ErrorIs(t, c.Write(ctx, []coordination.Topic{newTopic("unknown", 1)}), route.ErrConflict)
	topic := c.State().Topics["orders"]
	require.Equal(t, coordination.Assignment{0: {"w2": coordination.Offline}, 1: {"w1": coordination.Online}}, topic.Assigned)
	require.Equal(t, coordination.OriginManual, topic.Origin)
}

func adminState(t *testing.T, b Backend) {
	t.Helper()
	c, ctx := lead(t, b), t.Context()
	join(t, b, "w1", nil)
	c.await(t, func(s *coordination.State) bool { return s.Workers["w1"].Usable() })
	require.True(t, c.State().Balancing)
	require.ErrorIs(t, c.Drain(ctx, "unknown", true), route.ErrNotFound)
	for _, pin := range []string{"w1", "w1", "", ""} { // apply each change twice, to check that it is idempotent
		on := pin != ""
		require.NoError(t, c.Exclude(ctx, on, "orders"))
		require.NoError(t, c.Pin(ctx, orders(0), pin))
		require.NoError(t, c.Drain(ctx, "w1", on))
		require.NoError(t, c.SetBalancing(ctx, !on))
		c.await(t, func(s *coordination.State) bool {
			return s.Excluded["orders"] == on && s.Pins[orders(0)] == pin && s.Workers["w1"].Draining == on && s.Balancing == !on
		})
	}
	require.Empty(t, c.State().Excluded)
	require.Empty(t, c.State().Pins)
}

func membership(t *testing.T, b Backend) {
	t.Helper()
	c := lead(t, b)
	w1, w2 := join(t, b, "w1", nil), join(t, b, "w2", nil)
	require.NotEqual(t, w1.member.Status().Session, w2.member.Status().Session)
	awaitEndpoints := func(n int) (endpoints map[string]coordination.Endpoint) {
		testkit.AwaitTrue(t, func() bool {
			endpoints, _ = c.coordinator.Workers(t.Context())
			return len(endpoints) == n
		})
		return endpoints
	}
	require.Equal(t, coordination.Endpoint{Address: "http://w1", Session: w1.member.Status().Session}, awaitEndpoints(2)["w1"])
	require.NoError(t, c.Create(t.Context(), newTopic("orders", 3)))
	testkit.AwaitTrue(t, func() bool { return w1.count(coordination.Online) == 3 })

	w1.stop()
	require.Zero(t, w1.count(coordination.Online), "the worker left without draining")
	require.Empty(t, w1.member.Status().Session)
	require.NotEmpty(t, w1.member.Status().Reason)
	require.Contains(t, awaitEndpoints(1), "w2")
	c.await(t, func(s *coordination.State) bool {
		w, known := s.Workers["w1"]
		return known && !w.Live && len(s.Views["orders"][0]) == 0
	})

	w1 = join(t, b, "w1", nil)
	testkit.AwaitTrue(t, func() bool { return w1.count(coordination.Online) == 3 }, "the assignment was lost")
}

func transitions(t *testing.T, b Backend) {
	t.Helper()
	const partitions = 50
	c, all := lead(t, b), make(chan struct{})
	var started atomic.Int32
	w := join(t, b, "w1", func(ctx context.Context, _ *worker, _ string) error { // this callback returns only if all partitions start concurrently
		if started.Add(1) == partitions {
			close(all)
		}
		select {
		case <-all:
		case <-ctx.Done():
		}
		return nil
	})
	require.NoError(t, c.Create(t.Context(), newTopic("orders", partitions)))
	testkit.AwaitTrue(t, func() bool { return w.count(coordination.Online) == partitions })
	c.awaitView(t, "orders", "w1", coordination.Online)
	for _, state := range []string{coordination.Offline, coordination.Online} {
		c.assign(t, "w1", state)
		c.awaitView(t, "orders", "w1", state)
	}
	require.EqualValues(t, partitions+2, started.Load(), "other partitions were unexpectedly stopped or started")
}

func handover(t *testing.T, b Backend) {
	t.Helper()
	c := lead(t, b)
	old := join(t, b, "w1", func(ctx context.Context, _ *worker, to string) error {
		if to == coordination.Offline { // simulate a partition that is slow to drain
			slow, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			defer cancel()
			<-slow.Done()
		}
		return nil
	})
	var overlapped atomic.Bool
	join(t, b, "w2", func(context.Context, *worker, string) error {
		overlapped.Store(old.count(coordination.Online) > 0)
		return nil
	})
	require.NoError(t, c.Create(t.Context(), newTopic("orders", 1)))
	c.awaitView(t, "orders", "w1", coordination.Online)
	c.assign(t, "w2", coordination.Online)
	c.awaitView(t, "orders", "w2", coordination.Online)
	require.False(t, overlapped.Load())
	testkit.AwaitTrue(t, func() bool { return old.count(coordination.Dropped) == 1 })
}

func failedTransition(t *testing.T, b Backend) {
	t.Helper()
	c := lead(t, b)
	var repaired atomic.Bool
	join(t, b, "w1", func(_ context.Context, _ *worker, to string) error {
		if to == coordination.Online && !repaired.Load() {
			return errTransition
		}
		return nil
	})
	require.NoError(t, c.Create(t.Context(), newTopic("orders", 1)))
	c.awaitView(t, "orders", "w1", coordination.Failed)
	repaired.Store(true)
	if err := c.Reset(t.Context(), "w1", "orders", 0); err != nil {
		require.ErrorIs(t, err, coordination.ErrNotFailed, "the worker may already have recovered from the ERROR state without the reset")
	}
	c.awaitView(t, "orders", "w1", coordination.Online)
	require.ErrorIs(t, c.Reset(t.Context(), "w1", "orders", 0), coordination.ErrNotFailed)
}

func settings(t *testing.T, b Backend) {
	t.Helper()
	c, ctx := lead(t, b), t.Context()
	require.NoError(t, c.Create(ctx, newTopic("orders", 1)))
	require.NoError(t, c.Configure(ctx, "orders", pause))
	require.True(t, c.State().Paused("orders"))
	var startedPaused atomic.Bool
	w := join(t, b, "w1", func(_ context.Context, w *worker, _ string) error {
		startedPaused.Store(w.paused("orders"))
		return nil
	})
	c.awaitView(t, "orders", "w1", coordination.Online)
	require.True(t, startedPaused.Load(), "the partition started before the worker had the settings")
	require.NoError(t, c.Configure(ctx, "orders", func(s *route.TopicSettings) { s.Paused = !s.Paused }))
	require.Empty(t, c.State().Settings)
	testkit.AwaitTrue(t, func() bool { return !w.paused("orders") })
}

func commands(t *testing.T, b Backend) {
	t.Helper()
	c, ctx := lead(t, b), t.Context()
	require.NoError(t, c.Command(ctx, orders(1), route.Command{})) // before any worker has joined
	queue := testkit.Receive(t, join(t, b, "w1", nil).commands)
	retry := awaitPending(t, queue, "retry")
	require.Equal(t, orders(1), retry.Partition)

	require.NoError(t, c.Command(ctx, orders(1), resetTo(t, "5")))
	require.NoError(t, c.Command(ctx, orders(1), route.Command{}), "a retry command must not replace a pending reset command")
	require.ErrorIs(t, queue.Complete(ctx, retry, ""), route.ErrConflict)
	replaced, from := awaitPending(t, queue, "reset to 5"), route.ProducerEpoch{ProducerID: 7, Epoch: 1}
	require.NoError(t, queue.SaveFrom(ctx, &replaced, from))
	require.NoError(t, c.Command(ctx, orders(1), resetTo(t, "6")))
	require.ErrorIs(t, queue.SaveFrom(ctx, &replaced, from), route.ErrConflict)

	reset := awaitPending(t, queue, "reset to 6")
	require.Nil(t, reset.From, "the From field of the replaced command was not cleared")
	require.NoError(t, queue.SaveFrom(ctx, &reset, from))
	require.Equal(t, &from, awaitPending(t, queue, "reset to 6").From)
	pending, pendingErr := c.Pending(ctx)
	require.NoError(t, pendingErr)
	require.Len(t, pending, 1)
	require.Equal(t, &from, pending[0].From, "the leader sees the same command as the worker")
	require.NoError(t, queue.Complete(ctx, reset, ""))
	pending, err := queue.Pending(ctx)
	require.NoError(t, err)
	require.Empty(t, pending, "the command would be executed twice")
}

func rejection(t *testing.T, b Backend) {
	t.Helper()
	c := lead(t, b)
	ctx := t.Context()
	command := resetTo(t, "5")
	queue := testkit.Receive(t, join(t, b, "w1", nil).commands)
	for _, reason := range []string{"out of range", ""} { // after a rejected command is sent again, the old rejection must not be reported
		require.NoError(t, c.Command(ctx, orders(0), command))
		short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		_, err := c.AwaitCommand(short, orders(0), command)
		cancel()
		require.ErrorIs(t, err, context.DeadlineExceeded)
		result := make(chan string, 1)
		stop := background(t, func(ctx context.Context) error {
			got, err := c.AwaitCommand(ctx, orders(0), command)
			result <- got
			return err
		})
		require.NoError(t, queue.Complete(ctx, awaitPending(t, queue, "reset to 5"), reason))
		require.Equal(t, reason, testkit.Receive(t, result))
		stop()
	}
}

func drop(t *testing.T, b Backend) {
	t.Helper()
	c, ctx := lead(t, b), t.Context()
	w := join(t, b, "w1", nil)
	for _, name := range []string{"orders", "clicks"} {
		require.NoError(t, c.Create(ctx, newTopic(name, 1)))
		require.NoError(t, c.Configure(ctx, name, pause))
		c.awaitView(t, name, "w1", coordination.Online)
	}
	require.NoError(t, c.Pin(ctx, orders(0), "w1"))
	require.NoError(t, c.Command(ctx, orders(0), resetTo(t, "5")))

	require.NoError(t, c.Drop(ctx, "orders"))
	require.Equal(t, []string{"clicks"}, c.State().TopicNames())
	require.Empty(t, c.State().Pins)
	testkit.AwaitTrue(t, func() bool { return w.count(coordination.Dropped) == 1 })
	require.True(t, c.State().Paused("orders"), "the topic's settings must remain after the topic is removed")
	require.True(t, w.paused("orders"), "the removed topic must stay paused, or its partitions would resume before they stop")
	require.True(t, w.paused("clicks"))
	pending, err := testkit.Receive(t, w.commands).Pending(ctx)
	require.NoError(t, err)
	require.Empty(t, pending)
	require.NoError(t, c.Create(ctx, newTopic("orders", 1)))
	testkit.AwaitTrue(t, func() bool { return w.count(coordination.Online) == 2 })
}

func setRoute(t *testing.T, store coordination.RouteStore, to coordination.Route) {
	t.Helper()
	require.NoError(t, store.UpdateRoute(t.Context(), func(r *coordination.Route) error { *r = to; return nil }))
}

func getRoute(t *testing.T, store coordination.RouteStore) (got coordination.Route) {
	t.Helper()
	require.NoError(t, store.UpdateRoute(t.Context(), func(r *coordination.Route) error { got = *r; return nil }))
	return got
}

func someRoute() coordination.Route {
	return coordination.Route{
		SourceID: "s", TargetID: "t", Group: "g", Rename: "a.{topic}", SourceBootstrap: "a:1,b:1", TargetBootstrap: "c:1",
		Token: "token",
	}
}

// routeRecord tests the stored route record, with a controller and a worker that have not joined the cluster.
func routeRecord(t *testing.T, b Backend) {
	t.Helper()
	controller, member := b.Coordinator("c1", ""), b.Member("w1", "")
	require.Zero(t, getRoute(t, controller))
	setRoute(t, member, someRoute())
	require.ErrorIs(t, controller.UpdateRoute(t.Context(), func(r *coordination.Route) error {
		r.SourceID = "other"
		return errTransition
	}), errTransition)
	require.Equal(t, someRoute(), getRoute(t, controller))
	require.NotEmpty(t, member.RouteLocation())
	require.Equal(t, member.RouteLocation(), controller.RouteLocation())
}

// sharedKeys tests the keys that hold the owners of topics, with a controller and a worker that write at the same time.
func sharedKeys(t *testing.T, b Backend) {
	t.Helper()
	const prefix, rounds = ownership.KeyPrefix + "t/s/", 5
	lead(t, b)
	ctx, stores := t.Context(), []ownership.Store{b.Shared("c2", false), b.Shared("w2", true)}
	var writers errgroup.Group
	for i := range rounds * len(stores) {
		writers.Go(func() error {
			return stores[i%len(stores)].Update(ctx, []string{prefix + "a", prefix + "b"}, func(_ string, old []byte) ([]byte, error) {
				return append(slices.Clone(old), '1'), nil
			})
		})
	}
	require.NoError(t, writers.Wait())
	var last []byte
	require.NoError(t, stores[0].Update(ctx, []string{prefix + "a", prefix + "absent"}, func(_ string, old []byte) (none []byte, _ error) {
		if old != nil {
			last = old
		}
		return none, nil
	}))
	require.Len(t, last, rounds*len(stores), "a write was lost")
	keys, err := stores[1].Keys(ctx, prefix)
	require.NoError(t, err)
	require.Equal(t, []string{"b"}, keys)
}

// activity tests what one route sees of another route.
func activity(t *testing.T, b Backend) {
	t.Helper()
	draining, drained := make(chan struct{}), make(chan struct{})
	c, other := lead(t, b), b.Shared("c2", false)
	w := join(t, b, "w1", func(ctx context.Context, w *worker, to string) error {
		if to == coordination.Offline && w.count(coordination.Dropped) == 0 {
			close(draining)
			select {
			case <-drained:
			case <-ctx.Done():
			}
		}
		return nil
	})
	await := func(topic string, assigned, running bool) {
		testkit.AwaitTrue(t, func() bool {
			a, err := other.Inspect(t.Context(), RouteName)
			return err == nil && !a.Stored && a.Assigned[topic] == assigned && a.Running[topic] == running
		})
	}
	require.NoError(t, c.Create(t.Context(), newTopic("orders", 1), newTopic("clicks", 1)))
	c.awaitView(t, "orders", "w1", coordination.Online)
	await("orders", true, true)
	require.NoError(t, c.Drop(t.Context(), "orders"))
	testkit.Receive(t, draining)
	await("orders", false, true)
	close(drained)
	await("orders", false, false)
	await("clicks", true, true)
	w.stop()
	await("clicks", true, false)
	unknown, err := other.Inspect(t.Context(), "unknown")
	require.NoError(t, err)
	require.Empty(t, unknown.Assigned)
}

func restart(t *testing.T, open func() Backend) {
	t.Helper()
	b := open()
	ctx := t.Context()
	from := route.ProducerEpoch{ProducerID: 7}
	c := lead(t, b)
	w := join(t, b, "w1", nil)
	require.NoError(t, c.Create(ctx, newTopic("orders", 2)))
	c.assign(t, "w1", coordination.Offline)
	require.NoError(t, c.Configure(ctx, "orders", pause))
	require.NoError(t, c.Exclude(ctx, true, "removed"))
	require.NoError(t, c.Command(ctx, orders(1), resetTo(t, "5")))
	queue := testkit.Receive(t, w.commands)
	require.NoError(t, queue.SaveFrom(ctx, new(awaitPending(t, queue, "reset to 5")), from))
	setRoute(t, w.member, someRoute())
	c.stop()
	w.stop()

	b = open()
	c = lead(t, b)
	w = join(t, b, "w1", nil)
	topic := c.State().Topics["orders"].Clone()
	require.EqualValues(t, 2, topic.Partitions)
	require.Equal(t, coordination.OriginManual, topic.Origin)
	for p := range topic.Partitions { // assign the partitions as the controller would, because a backend need not store the assignment
		if topic.Owner(p) == "" {
			topic.Assigned[p] = map[string]string{"w1": coordination.Online}
		}
	}
	require.NoError(t, c.Write(ctx, []coordination.Topic{topic}))
	s := c.State()
	require.True(t, s.Topics["orders"].Blacklisted(0) || s.Settings["orders"].Partitions[0].Paused, "a paused partition was resumed")
	require.False(t, s.Topics["orders"].Blacklisted(1))
	require.True(t, s.Paused("orders"))
	require.Equal(t, map[string]bool{"removed": true}, s.Excluded)
	require.Equal(t, &from, awaitPending(t, testkit.Receive(t, w.commands), "reset to 5").From)
	require.Equal(t, someRoute(), getRoute(t, w.member))
}
