package worker

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func (r *recorder) Configure(topic string, t route.TopicSettings) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.settings[topic] = t
}

func (r *recorder) Has(p route.Partition) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.running[p]
}

func (r *recorder) Retry(p route.Partition) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.done = append(r.done, p.String()+" retry")
	return true
}

// Reset simulates the connector's offset reset: it saves the current producer epoch in the command and then stores the
// new offset. A partition has producer ID 7 and epoch 0 until its offset is reset.
func (r *recorder) Reset(ctx context.Context, p route.Partition, reset connector.Reset) error {
	from := route.ProducerEpoch{ProducerID: 7}
	r.mu.Lock()
	cut, done := r.cut, r.reset[p]
	r.mu.Unlock()
	if reset.From != nil && *reset.From == from && done {
		return nil // already reset: the epoch is 1
	}
	if at, ok := reset.To.Offset(); ok && at > 100 {
		return &recovery.RangeError{To: at, End: 100}
	}
	if reset.From == nil {
		if err := reset.SaveFrom(ctx, from); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.done, r.reset[p] = append(r.done, p.String()+" "+reset.To.String()), true
	if cut > 0 {
		r.cut--
		return errors.New("disconnected after the reset was stored")
	}
	return nil
}

// executed returns a function that reports whether exactly these commands were executed, in this order.
func (r *recorder) executed(want ...string) func() bool {
	return r.look(func(r *recorder) bool {
		if len(r.done) != len(want) {
			return false
		}
		for i := range want {
			if r.done[i] != want[i] {
				return false
			}
		}
		return true
	})
}

// writeProperty updates a record of the property store, as the controller does for an admin request.
func (st *fixture) writeProperty(t *testing.T, write func(*helix.Record), parts ...string) {
	t.Helper()
	require.NoError(t, st.admin.UpdateProperty(t.Context(), func(r *helix.Record) error { write(r); return nil }, append([]string{"causeway"}, parts...)...))
}

func (st *fixture) command(t *testing.T, c route.Command, topic, partition string) {
	t.Helper()
	st.writeProperty(t, func(r *helix.Record) { c.Write(r.Simple) }, "commands", topic, partition)
}

// commands returns the number of pending commands.
func (st *fixture) commands(t *testing.T) (n int) {
	t.Helper()
	node := helix.Cluster(st.cluster).Property("causeway", "commands")
	topics, err := st.session.Children(t.Context(), node, nil)
	if err != nil {
		require.ErrorIs(t, err, helix.ErrNotFound)
	}
	for _, topic := range topics {
		names, err := st.session.Children(t.Context(), node+"/"+topic, nil)
		if err == nil {
			n += len(names)
		}
	}
	return n
}

func to(t *testing.T, text string) route.Command {
	t.Helper()
	p, err := route.ParseOffsetSpec(text)
	require.NoError(t, err)
	return route.Command{To: &p}
}

func TestCommandsAreExecutedOnceByThePartitionOwner(t *testing.T) {
	t.Parallel()
	st := newFixture(t, "handler-commands", longSession)
	st.lead(t, kafkatest.SharedZooKeeper(t).Addr())
	st.command(t, to(t, "earliest"), "orders", "0") // before any worker runs the partition
	st.command(t, route.Command{}, "elsewhere", "3")
	st.writeProperty(t, func(r *helix.Record) { r.Simple["command"] = "explode" }, "commands", "orders", "2")
	st.assign(t, "orders", 3)
	testkit.AwaitTrue(t, st.executed("orders-0 earliest"))
	testkit.AwaitTrue(t, func() bool { return st.commands(t) == 2 }, "the executed command is removed; unreadable commands and those of other workers stay")

	st.command(t, route.Command{}, "orders", "1")
	testkit.AwaitTrue(t, st.executed("orders-0 earliest", "orders-1 retry"))
	testkit.AwaitTrue(t, func() bool { return st.commands(t) == 2 })

	// An out-of-range reset is rejected and not retried.
	st.command(t, to(t, "101"), "orders", "1")
	testkit.AwaitTrue(t, func() bool { return st.commands(t) == 2 })
	require.True(t, st.executed("orders-0 earliest", "orders-1 retry")())

	// The worker is disconnected after it has reset the offset, but before it has removed the reset command.
	st.mu.Lock()
	st.cut = 1
	st.mu.Unlock()
	st.command(t, to(t, "5"), "orders", "1")
	testkit.AwaitTrue(t, func() bool { return st.commands(t) == 2 })
	require.True(t, st.executed("orders-0 earliest", "orders-1 retry", "orders-1 5")(), "the reset must not run twice")

	st.writeProperty(t, func(r *helix.Record) { route.Command{}.Write(r.Simple) }, "commands", "orders", "2") // overwrites the unreadable command with a valid command
	testkit.AwaitTrue(t, st.executed("orders-0 earliest", "orders-1 retry", "orders-1 5", "orders-2 retry"))
}

func TestSettingsAreAppliedBeforeAPartitionStarts(t *testing.T) {
	t.Parallel()
	st := newFixture(t, "handler-settings", shortSession)
	st.lead(t, kafkatest.SharedZooKeeper(t).Addr())
	paused := route.TopicSettings{Paused: true}
	paused.Set(1, route.Settings{Limits: route.Limits{BytesPerSecond: 1000}})
	st.writeProperty(t, func(r *helix.Record) { r.Simple["replicas"] = "1"; paused.Write(r.Simple, r.Map) }, "topics", "orders")
	holds := func(topic string, want route.TopicSettings) func() bool {
		return st.look(func(r *recorder) bool { return r.settings[topic].Equal(want) })
	}
	st.assign(t, "orders", 2)
	testkit.AwaitTrue(t, st.runs(2))
	require.True(t, holds("orders", paused)(), "the partition must not start before its settings are applied")

	st.writeProperty(t, func(r *helix.Record) { route.TopicSettings{}.Write(r.Simple, r.Map) }, "topics", "orders")
	testkit.AwaitTrue(t, holds("orders", route.TopicSettings{}))
	st.writeProperty(t, func(r *helix.Record) { paused.Write(r.Simple, r.Map) }, "topics", "orders")
	testkit.AwaitTrue(t, holds("orders", paused))
	st.writeProperty(t, func(r *helix.Record) { r.Simple["paused"] = "what" }, "topics", "orders")
	st.writeProperty(t, func(r *helix.Record) { paused.Write(r.Simple, r.Map) }, "topics", "later")
	testkit.AwaitTrue(t, holds("later", paused))
	require.True(t, holds("orders", paused)(), "unreadable settings change nothing")

	// The settings change while the worker is disconnected.
	st.proxy.Refuse()
	testkit.AwaitTrue(t, st.look(func(r *recorder) bool { return r.suspended }))
	require.NoError(t, st.admin.RemoveProperty(t.Context(), "causeway", "topics"))
	require.NoError(t, st.proxy.Heal())
	testkit.AwaitTrue(t, holds("later", route.TopicSettings{}))
	testkit.AwaitTrue(t, holds("orders", route.TopicSettings{}))
}
