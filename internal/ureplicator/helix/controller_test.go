package helix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// A new leader writes LEADER, the history and the state model in the format that Java Helix expects. It overwrites an
// existing state model.
func TestNewLeaderWritesHelixZnodes(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	old := stateModelRecord()
	old.List[keyStatePriority] = []string{"DROPPED", "ERROR", "OFFLINE", "ONLINE"}
	require.NoError(t, r.session().Put(t.Context(), r.cfg.Cluster.stateModel(OnlineOffline), encoded(t, old)))
	term := r.controller("ctrl1").term(t)

	leader, stat, err := r.session().GetRecord(t.Context(), r.cfg.Cluster.leader(), nil)
	require.NoError(t, err)
	require.Equal(t, "ctrl1", leader.ID)
	require.Equal(t, term.Session().ID(), stat.Owner, "ephemeral")
	require.Equal(t, term.Session().ID(), leader.Simple[keySessionID])
	require.Equal(t, "0.6.8", leader.Simple[keyHelixVersion])
	require.Regexp(t, `^\d+@.+`, leader.Simple[keyLiveInstance])

	history, _, err := r.session().GetRecord(t.Context(), r.cfg.Cluster.controllerHistory(), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"ctrl1"}, history.List[string(r.cfg.Cluster)])
	require.Len(t, history.List[keyHistory], 1)
	require.Regexp(t, `^\{DATE=\d{4}-\d\d-\d\d-\d\d:\d\d:\d\d, CONTROLLER=ctrl1, TIME=\d{13}\}$`, history.List[keyHistory][0])

	model, _, err := r.session().GetRecord(t.Context(), r.cfg.Cluster.stateModel(OnlineOffline), nil)
	require.NoError(t, err)
	require.True(t, model.Equal(stateModelRecord()))
}

// The new owner receives its message only after the old owner is OFFLINE and the old owner's message is deleted.
func TestHandoverWaitsForOldOwner(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	a, b := r.fakeInstance("a_1"), r.fakeInstance("b_1")
	r.controller("ctrl1").term(t)
	r.add("topic", "a_1")
	m := a.awaitQueue(1)[0]
	require.Equal(t, []string{"0"}, m.Partitions)
	require.Equal(t, [2]State{Offline, Online}, [2]State{m.From, m.To})
	require.Equal(t, [...]string{"new", "ctrl1", "a_1", a.session.ID(), "topic", OnlineOffline, DefaultFactory}, [...]string{
		m.Status, m.Source, m.Target, m.TargetSession, m.Resource, m.StateModel, m.Factory,
	})
	require.Empty(t, m.invalidFields())

	r.assign("topic", "b_1")
	a.report("topic", map[string]State{"0": Online})
	r.awaitView("topic", "a_1")
	require.Len(t, a.queue(), 1, "the pending message must finish first")
	a.finish(m)
	var down *Message
	testkit.Await(t, func() error {
		if q := a.queue(); len(q) == 1 && q[0].ID != m.ID {
			down = q[0]
			return nil
		}
		return errors.New("no message")
	})
	require.Equal(t, [2]State{Online, Offline}, [2]State{down.From, down.To})
	require.Empty(t, b.queue())

	a.report("topic", map[string]State{"0": Offline})
	r.awaitStates("topic", map[string]map[string]string{"0": {"a_1": "OFFLINE"}})
	require.Empty(t, b.queue(), "the old owner's message has not been deleted yet")
	a.finish(down)
	up, drop := b.awaitQueue(1)[0], a.awaitQueue(1)[0]
	require.Equal(t, [4]State{Offline, Online, Offline, Dropped}, [4]State{up.From, up.To, drop.From, drop.To})
}

// Partitions move repeatedly between slow participants. No partition ever has two owners, and each one ends up on its
// assigned instance.
func TestRepeatedMovesNeverHaveTwoOwners(t *testing.T) {
	t.Parallel()
	r, s := newFixture(t), newOwnerTracker()
	names := []string{"a_1", "b_1", "c_1"}
	slow := func(ctx context.Context, tr Transition) error {
		if tr.From == Online {
			select {
			case <-time.After(20 * time.Millisecond):
			case <-ctx.Done():
			}
		}
		return nil
	}
	for _, name := range names {
		r.startParticipant(s, name, slow)
	}
	r.controller("ctrl1").term(t)
	owners := make([]string, 12)
	for i := range owners {
		owners[i] = names[i%3]
	}
	r.add("topic", owners...)
	r.awaitView("topic", owners...)
	for round := range 5 {
		for i := range owners {
			owners[i] = names[(i+round*(i%2)+1)%3]
		}
		r.assign("topic", owners...)
		if round%2 == 0 { // in odd iterations, reassign again before the partitions have moved
			r.awaitView("topic", owners...)
		}
	}
	r.awaitView("topic", owners...)
	require.NoError(t, r.admin.DropResource(t.Context(), "topic"))
	r.awaitStates("topic", nil)
	r.awaitEmptyQueues(names...)
	require.Empty(t, s.multiplyOwned)
	for _, line := range s.log()[len(s.log())-12:] {
		require.Contains(t, line, "OFFLINE>DROPPED")
	}
}

// A partition stays in ERROR until it is reset, unassigned or dropped. Disabling it does not change its state.
func TestPartitionStaysInErrorUntilReset(t *testing.T) {
	t.Parallel()
	r, s := newFixture(t), newOwnerTracker()
	failing := make(chan struct{})
	r.startParticipant(s, "a_1", func(_ context.Context, tr Transition) error {
		select {
		case <-failing:
		default:
			if tr.To == Online && tr.Name != "1" {
				return errors.New("injected failure")
			}
		}
		return nil
	})
	r.controller("ctrl1").term(t)
	r.add("topic", "a_1", "a_1", "a_1")
	is := func(states ...string) {
		want := map[string]map[string]string{}
		for i, state := range states {
			if state != "" {
				want[strconv.Itoa(i)] = map[string]string{"a_1": state}
			}
		}
		t.Helper()
		r.awaitStates("topic", want)
	}
	is("ERROR", "ONLINE", "ERROR")
	require.NoError(t, r.admin.enableInstance(t.Context(), "a_1", false))
	is("ERROR", "OFFLINE", "ERROR")
	require.NoError(t, r.admin.enableInstance(t.Context(), "a_1", true))
	is("ERROR", "ONLINE", "ERROR")
	require.NoError(t, r.admin.disablePartitions(t.Context(), "a_1", "topic", "1"))
	is("ERROR", "OFFLINE", "ERROR")
	require.NoError(t, r.admin.disablePartitions(t.Context(), "a_1", "topic"))
	is("ERROR", "ONLINE", "ERROR")
	require.NoError(t, r.admin.enableResource(t.Context(), "topic", false))
	is("ERROR", "OFFLINE", "ERROR")
	require.NoError(t, r.admin.enableResource(t.Context(), "topic", true))
	is("ERROR", "ONLINE", "ERROR")
	close(failing)
	r.awaitEmptyQueues("a_1")
	require.NoError(t, r.admin.ResetPartitions(t.Context(), "a_1", "topic", "0"))
	is("ONLINE", "ONLINE", "ERROR")
	r.assign("topic", "a_1", "a_1")
	is("ONLINE", "ONLINE", "")
}

// An instance that leaves is removed from the external view and receives no messages. Messages for its old session are
// ignored in its new session.
func TestInstanceLeavesAndRejoins(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	a := r.fakeInstance("a_1")
	term := r.controller("ctrl1").term(t)
	r.add("topic", "a_1")
	old := a.awaitQueue(1)[0]
	a.report("topic", map[string]State{"0": Online})
	r.awaitView("topic", "a_1")
	a.session.Close()
	r.awaitView("topic")
	exists, _, err := r.session().Exists(t.Context(), r.cfg.Cluster.currentState("a_1", a.session.ID(), "topic"), nil)
	require.NoError(t, err)
	require.True(t, exists, "the controller must not delete the old current state")

	a = r.fakeInstance("a_1")
	queue := a.awaitQueue(2)
	next := queue[slices.IndexFunc(queue, func(m *Message) bool { return m.ID != old.ID })]
	require.Equal(t, a.session.ID(), next.TargetSession)
	instances := term.Instances()
	require.Len(t, instances, 1)
	require.Equal(t, a.session.ID(), instances[0].Session)
	_, ok := term.Resource("topic")
	require.True(t, ok)
	require.Equal(t, []string{"topic"}, term.Resources())
}

// If no instance is live, dropping a resource deletes its external view immediately.
func TestDropWithoutLiveInstance(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	r.controller("ctrl1").term(t)
	r.add("topic", "a_1")
	r.awaitStates("topic", map[string]map[string]string{})
	require.NoError(t, r.admin.DropResource(t.Context(), "topic"))
	r.awaitStates("topic", nil)
}

func TestPause(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	a := r.fakeInstance("a_1")
	term := r.controller("ctrl1").term(t)
	paused := func(want bool) {
		testkit.Await(t, func() error {
			term.mu.RLock()
			defer term.mu.RUnlock()
			if term.snap.paused != want {
				return fmt.Errorf("paused is not %t", want)
			}
			return nil
		})
	}
	require.NoError(t, r.session().Create(t.Context(), r.cfg.Cluster.pause(), nil)) // an empty znode does not pause the cluster
	r.add("before", "a_1")
	a.finish(a.awaitQueue(1)[0])
	require.NoError(t, r.admin.enableCluster(t.Context(), true))
	require.NoError(t, r.admin.enableCluster(t.Context(), false))
	paused(true)
	r.add("topic", "a_1")
	testkit.Await(t, func() error {
		if _, ok := term.Resource("topic"); !ok {
			return errors.New("the controller has not read the resource yet")
		}
		return nil
	})
	require.False(t, slices.ContainsFunc(a.queue(), func(m *Message) bool { return m.Resource == "topic" }), "no messages are sent while the cluster is paused")
	require.Nil(t, r.view("topic"))
	require.NoError(t, r.admin.enableCluster(t.Context(), true))
	paused(false)
	testkit.AwaitTrue(t, func() bool {
		return slices.ContainsFunc(a.queue(), func(m *Message) bool { return m.Resource == "topic" })
	}, "not sent")
	require.False(t, term.Maintenance())
	require.NoError(t, r.session().Create(t.Context(), r.cfg.Cluster.maintenance(), encoded(t, NewRecord("maintenance"))))
	testkit.AwaitTrue(t, term.Maintenance, "no maintenance")
}

// Regression test: while the cluster is paused, the controller must not busy-loop, even if an external view is waiting
// to be written.
func TestPausedLeaderDoesNotBusyLoop(t *testing.T) {
	t.Parallel()
	term := &Leadership{c: &Controller{cfg: DefaultControllerConfig()}, snap: newSnapshot()}
	term.views = viewWriter{t: term, due: map[string]struct{}{"topic": {}}}
	require.Zero(t, term.idleTimeout(), "a view is due")
	term.snap.paused = true
	require.Equal(t, neverDue, term.idleTimeout())
}

// A thousand partitions need only a few batch messages. Transitions to DROPPED are sent individually, because Java
// participants drop only the first partition of a batch.
func TestBatchMessages(t *testing.T) {
	t.Parallel()
	r, s := newFixture(t), newOwnerTracker()
	r.startParticipant(s, "a_1", nil)
	l := r.controller("ctrl1")
	l.term(t)
	const n = 1000
	is := NewIdealState("topic", n, 1)
	is.Record.Simple[keyBatchMode] = configTrue
	for i := range n {
		is.Assign(strconv.Itoa(i), "a_1", Online)
	}
	require.NoError(t, r.admin.AddResource(t.Context(), is))
	testkit.Await(t, func() error {
		if have := len(r.view("topic")); have != n {
			return fmt.Errorf("%d partitions", have)
		}
		return nil
	})
	require.Equal(t, 1.0, l.count(t, "causeway_helix_messages_sent_total"))
	require.Equal(t, float64(n), l.count(t, "causeway_helix_transitions_sent_total"))
	require.NoError(t, r.admin.DropResource(t.Context(), "topic"))
	r.awaitStates("topic", nil)
	require.LessOrEqual(t, l.count(t, "causeway_helix_messages_sent_total"), 2.0+n)
	require.Equal(t, 3.0*n, l.count(t, "causeway_helix_transitions_sent_total"))
	r.awaitEmptyQueues("a_1")
}

// The controller skips unreadable znodes and keeps managing all other resources.
func TestMalformedZnodes(t *testing.T) {
	t.Parallel()
	r, s := newFixture(t), newOwnerTracker()
	c, ctx := r.cfg.Cluster, t.Context()
	r.startParticipant(s, "a_1", nil)
	p := r.fakeInstance("p_1")
	put := func(path, data string) { require.NoError(t, r.session().Put(ctx, path, []byte(data))) }
	foreign := newTransition(Message{
		Source: "other-controller", Target: "other_1", TargetSession: "1", Resource: "topic", From: Offline, To: Online, Created: time.Now(),
	}, "0").record()
	writeJunk := func(suffix string) {
		put(c.idealState("torn"+suffix), `{"id":"torn","simpleFi`)
		put(c.idealState("empty"+suffix), "")
		put(c.idealState("foreign"+suffix), `{"id":"foreign","simpleFields":{"STATE_MODEL_DEF_REF":"MasterSlave","REBALANCE_MODE":"SEMI_AUTO"}}`)
		put(c.liveInstance("ghost"+suffix), `null`)
		put(c.liveInstance("noname"+suffix), `{"id":"noname"}`)
		put(c.configParticipant("torn"+suffix), `[1,2]`)
		put(c.currentState("p_1", p.session.ID(), "torn"+suffix), `{"id":`)
		put(c.currentState("p_1", p.session.ID(), "model"+suffix), `{"id":"model","simpleFields":{"SESSION_ID":"`+p.session.ID()+`"}}`)
		put(c.message("p_1", "torn"+suffix), `{{`)
		put(c.message("p_1", "nothing"+suffix), `{"id":"nothing"}`)
		put(c.message("p_1", "foreign"+suffix), string(encoded(t, foreign)))
		put(c.controllerMessage("torn"+suffix), `}`)
		put(c.externalView("torn"+suffix), `}`)
		put(c.join("STATEMODELDEFS", "Odd"+suffix), `}`)
	}
	writeJunk("-before")
	put(c.stateModel(OnlineOffline), `}`)
	put(c.epochPath(), `}`)
	put(c.controllerHistory(), `}`)
	l := r.controller("ctrl1")
	term := l.term(t)
	r.add("topic", "a_1", "p_1")
	r.awaitView("topic", "a_1")
	writeJunk("-after")
	r.add("later", "a_1")
	r.awaitView("later", "a_1")
	require.Len(t, p.messagesFor("topic"), 1)
	require.NotEmpty(t, l.count(t, "causeway_helix_malformed_total"))

	// A resource keeps its partitions while its ideal state is corrupt, and is managed again after the repair.
	record, _, err := r.session().GetRecord(ctx, c.idealState("later"), nil)
	require.NoError(t, err)
	put(c.idealState("later"), `{"id":"later"`)
	r.add("even-later", "a_1")
	r.awaitView("even-later", "a_1")
	r.awaitView("later", "a_1")
	clear(record.Map)
	put(c.idealState("later"), string(encoded(t, record)))
	r.awaitView("later")
	require.Empty(t, l.terms, "the term must not be interrupted")
	require.NoError(t, term.Admin().enableCluster(ctx, true))
}

// messagesFor returns the IDs of the instance's readable messages for a resource.
func (p *fakeInstance) messagesFor(resource string) []string {
	ids, err := p.session.Children(p.r.t.Context(), p.r.cfg.Cluster.messages(p.name), nil)
	require.NoError(p.r.t, err)
	return slices.DeleteFunc(ids, func(id string) bool {
		record, _, err := p.session.GetRecord(p.r.t.Context(), p.r.cfg.Cluster.message(p.name, id), nil)
		return err != nil || record.Simple[keyResource] != resource || record.Simple[keyTarget] != p.name
	})
}

// The number of reads for a new topic does not depend on the number of existing topics.
func TestOneMoreTopicCostsAFewReads(t *testing.T) {
	t.Parallel()
	r, s := newFixture(t), newOwnerTracker()
	r.startParticipant(s, "a_1", nil)
	l := r.controller("ctrl1")
	l.term(t)
	const n = 300
	require.NoError(t, r.session().Each(t.Context(), n, func(ctx context.Context, i int) error {
		is := NewIdealState(fmt.Sprintf("topic-%03d", i), 1, 1)
		is.Assign("0", "a_1", Online)
		return r.admin.AddResource(ctx, is)
	}))
	for i := range n {
		r.awaitView(fmt.Sprintf("topic-%03d", i), "a_1")
	}
	r.awaitEmptyQueues("a_1")
	reads, views := l.count(t, "causeway_helix_reads_total"), l.count(t, "causeway_helix_views_written_total")
	r.add("one-more", "a_1")
	r.awaitView("one-more", "a_1")
	require.LessOrEqual(t, l.count(t, "causeway_helix_reads_total")-reads, 15.0)
	require.LessOrEqual(t, l.count(t, "causeway_helix_views_written_total")-views, 3.0)
}

// A queue never holds more than MaxOutstanding messages, and all transitions are eventually sent. This holds both for
// one large topic and for many small topics.
func TestQueuesAreBounded(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	a := r.fakeInstance("a_1")
	r.controller("ctrl1", func(c *ControllerConfig) { c.MaxOutstanding = 10 }).term(t)
	const large, small = 15, 20
	r.add("large", slices.Repeat([]string{"a_1"}, large)...)
	for i := range small {
		r.add(fmt.Sprint("small-", i), "a_1")
	}
	a.awaitQueue(10)
	states := map[string]map[string]State{}
	done := 0
	testkit.Await(t, func() error {
		queue := a.queue()
		require.LessOrEqual(t, len(queue), 10)
		for _, m := range queue {
			if states[m.Resource] == nil {
				states[m.Resource] = map[string]State{}
			}
			states[m.Resource][m.Partitions[0]] = Online
			a.report(m.Resource, states[m.Resource])
		}
		for _, m := range queue {
			a.finish(m)
		}
		if done += len(queue); done < large+small {
			return fmt.Errorf("only %d transitions received", done)
		}
		return nil
	})
	r.awaitView("large", slices.Repeat([]string{"a_1"}, large)...)
	for i := range small {
		r.awaitView(fmt.Sprint("small-", i), "a_1")
	}
}

// A stale Helix message blocks the transitions of its partition, but only until the StaleAfter timeout has passed.
func TestStaleMessagesAreRemoved(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	a := r.fakeInstance("a_1")
	l := r.controller("ctrl1", func(c *ControllerConfig) { c.StaleAfter = time.Second })
	l.term(t)
	r.add("topic", "a_1")
	stale := a.awaitQueue(1)[0]
	a.report("topic", map[string]State{"0": Online}) // the transition is done, but the message is not deleted
	r.awaitView("topic", "a_1")
	r.assign("topic", "")
	testkit.Await(t, func() error {
		if q := a.queue(); len(q) == 1 && q[0].ID != stale.ID && q[0].From == Online {
			return nil
		}
		return errors.New("the stale message still blocks the partition")
	})
	require.Positive(t, l.count(t, "causeway_helix_stale_messages_total"))
}

// A standby controller becomes the leader as soon as the leader stops, and does not send in-flight messages again.
func TestFailover(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	a := r.fakeInstance("a_1")
	first := r.controller("ctrl1")
	term := first.term(t)
	second := r.controller("ctrl2")
	r.add("topic", "a_1")
	m := a.awaitQueue(1)[0]
	testkit.Await(t, func() error {
		if second.Leader() != "ctrl1" {
			return fmt.Errorf("the standby reports %q as the leader", second.Leader())
		}
		return nil
	})
	require.Empty(t, second.terms)
	first.stop()
	require.NotEqual(t, term.Epoch(), second.term(t).Epoch())
	r.add("later", "a_1")
	queue := a.awaitQueue(2)
	require.Contains(t, []string{queue[0].ID, queue[1].ID}, m.ID)
	require.ErrorIs(t, term.Admin().enableInstance(t.Context(), "a_1", false), ErrClosed)
	require.Equal(t, "ctrl2", second.Leader())
}

// The leader stops while hundreds of transitions are in flight. The next leader completes them, and no transition runs
// twice.
func TestFailoverWithTransitionsInFlight(t *testing.T) {
	t.Parallel()
	r, s := newFixture(t), newOwnerTracker()
	gate := make(chan struct{}, 1000)
	r.startParticipant(s, "a_1", func(ctx context.Context, _ Transition) error {
		select {
		case <-gate:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	first := r.controller("ctrl1", func(c *ControllerConfig) { c.MaxOutstanding = 100 })
	first.term(t)
	second := r.controller("ctrl2")
	const n = 400
	owners := slices.Repeat([]string{"a_1"}, n)
	r.add("topic", owners...)
	for range n / 4 {
		gate <- struct{}{}
	}
	testkit.Await(t, func() error {
		if done := len(s.log()); done < n/4 {
			return fmt.Errorf("%d done", done)
		}
		return nil
	})
	first.stop()
	second.term(t)
	close(gate)
	r.awaitView("topic", owners...)
	require.Len(t, s.log(), n)
	require.Empty(t, s.multiplyOwned)
}

// A controller can be started before its cluster is set up.
func TestControllerWaitsForItsCluster(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	require.NoError(t, r.session().DeleteTree(t.Context(), r.cfg.Cluster.Root()))
	l := r.controller("ctrl1")
	// Let some time pass by creating an unrelated cluster. Meanwhile, the controller tries to become the leader of its
	// own cluster, which does not exist yet.
	r.cfg.Cluster += "-unrelated"
	require.NoError(t, NewAdmin(r.session(), r.cfg.Cluster).CreateCluster(t.Context(), nil))
	require.Empty(t, l.terms)
	require.NoError(t, r.admin.CreateCluster(t.Context(), nil))
	l.term(t)
}

func withShortSession(c *ControllerConfig) { c.SessionTimeout = shortSession }

// Another controller takes over from a leader that is cut off from ZooKeeper. After it reconnects, the former leader is a
// standby.
func TestDeposedLeaderWritesNothing(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	a := r.fakeInstance("a_1")
	first := r.controller("ctrl1", func(c *ControllerConfig) { c.Config = r.proxied() }, withShortSession)
	term := first.term(t)
	second := r.controller("ctrl2")
	r.proxy.Blackhole()

	second.term(t)
	r.add("topic", "a_1")
	a.awaitQueue(1)
	require.NoError(t, r.proxy.Heal())
	testkit.Await(t, func() error {
		if first.Leader() != "ctrl2" {
			return fmt.Errorf("the first controller reports %q as the leader", first.Leader())
		}
		return nil
	})
	require.Error(t, term.Admin().enableInstance(t.Context(), "a_1", false))
	require.Empty(t, first.terms)
	for _, m := range a.queue() {
		require.Equal(t, "ctrl2", m.Source)
	}
}

// If the connection is restored before the timeout, the leader keeps its session and remains the leader.
func TestShortConnectionLossKeepsLeadership(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	first := r.controller("ctrl1", func(c *ControllerConfig) { c.Config = r.proxied() })
	term := first.term(t)
	r.proxy.Cut()
	r.add("topic", "a_1")
	r.awaitView("topic")
	require.Empty(t, first.terms)
	require.NoError(t, term.Session().Err())
}

// A stall of the machine can delay the end of one term, so the test repeats the outage until one attempt is in time.
func TestDisconnectedLeaderStopsBeforeItsSessionExpires(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	l := r.controller("ctrl1", func(c *ControllerConfig) { c.Config = r.proxied() }, withShortSession)
	testkit.Await(t, func() error {
		session := l.term(t).Session()
		r.proxy.Blackhole()
		testkit.AwaitTrue(t, func() bool { return l.count(t, "causeway_controller_leader") == 0 })
		silence := session.Silence()
		testkit.AwaitTrue(t, func() bool { return l.Leader() == "" })
		require.NoError(t, r.proxy.Heal())
		if silence >= session.Timeout() {
			return fmt.Errorf("the leader stopped only after %v", silence)
		}
		return nil
	})
	l.term(t)
	testkit.AwaitTrue(t, func() bool { return l.Leader() == "ctrl1" }, "in the next term")
}

// Regression test: a standby controller must keep only one watch on the LEADER znode. It must not add a watch at every
// poll.
func TestStandbyWatchesTheLeaderOnce(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	first := r.controller("ctrl1")
	first.term(t)
	cfg := DefaultControllerConfig()
	cfg.Config, cfg.Name = r.cfg, "ctrl2"
	c, s := NewController(cfg, ControllerDeps{Log: testLog(t), Registerer: prometheus.NewRegistry()}), r.open(r.cfg)
	elected := make(chan error, 1)
	go func() { // the test waits for this goroutine by receiving from elected
		_, err := c.elect(t.Context(), s)
		elected <- err
	}()
	polls := time.NewTimer(2*pollInterval + pollInterval/2)
	defer polls.Stop()
	select {
	case <-polls.C:
	case err := <-elected:
		require.Fail(t, "a second leader was elected", err)
	}
	testkit.AwaitTrue(t, func() bool { return s.Watches(r.cfg.Cluster.leader()) > 0 })
	require.Equal(t, 1, s.Watches(r.cfg.Cluster.leader()))
	first.stop()
	require.NoError(t, <-elected, "the standby is elected after the leader stops")
}

// After an operator deletes the LEADER znode, the next election increments the controller epoch. Writes with the old
// epoch then fail, even if they come from the same ZooKeeper session.
func TestEpochFencesARunningLeader(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	l := r.controller("ctrl1")
	term := l.term(t)
	require.NoError(t, r.session().Delete(t.Context(), r.cfg.Cluster.leader(), AnyVersion))
	again := l.term(t)
	require.Equal(t, term.Session(), again.Session())
	require.ErrorIs(t, term.Admin().enableCluster(t.Context(), false), ErrDeposed)
	require.NoError(t, again.Admin().enableCluster(t.Context(), false))
	require.Equal(t, again.guard, again.Admin().guardOf())
}

func (a *Admin) guardOf() Guard { return *a.guard }

// A controller whose Lead function fails gives up leadership, so that another controller can take over.
func TestLeadErrorGivesUpLeadership(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	cfg := DefaultControllerConfig()
	cfg.Config, cfg.Name = r.cfg, "failing"
	tries := make(chan struct{}, 100)
	failing := NewController(cfg, ControllerDeps{Log: testLog(t), Registerer: prometheus.NewRegistry(), Lead: func(context.Context, *Leadership) error {
		tries <- struct{}{}
		return errors.New("no store")
	}})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- failing.Run(ctx) }()
	<-tries
	healthy := r.controller("healthy")
	healthy.term(t)
	cancel()
	require.NoError(t, <-ended)
}

// The controller reads a compressed ideal state and also compresses its external view.
func TestCompressedIdealState(t *testing.T) {
	t.Parallel()
	r, s := newFixture(t), newOwnerTracker()
	r.startParticipant(s, "a_1", nil)
	r.controller("ctrl1").term(t)
	is := NewIdealState("topic", 1, 1)
	is.Record.Simple[keyCompress] = configTrue
	is.Assign("0", "a_1", Online)
	require.NoError(t, r.admin.AddResource(t.Context(), is))
	r.awaitView("topic", "a_1")
	data, _, err := r.session().Get(t.Context(), r.cfg.Cluster.externalView("topic"), nil)
	require.NoError(t, err)
	require.True(t, strings.HasPrefix(string(data), "\x1f\x8b"))
}

// When a participant asks the controller to read the live instances again, the controller does so and deletes the
// request message.
func TestSessionSync(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	a := r.fakeInstance("a_1")
	r.controller("ctrl1").term(t)
	sync := &Message{ID: sessionSync, Type: msgSessionChange, Status: msgNew, Source: "a_1", Target: controllerName, TargetSession: anySession}
	require.NoError(t, r.session().Create(t.Context(), r.cfg.Cluster.controllerMessage(sessionSync), encoded(t, sync.record())))
	testkit.Await(t, func() error {
		exists, _, err := r.session().Exists(t.Context(), r.cfg.Cluster.controllerMessage(sessionSync), nil)
		if exists {
			return errors.New("the sync message still exists")
		}
		return err
	})
	r.add("topic", "a_1")
	a.awaitQueue(1)
}

// A live instance without a config still receives its partitions.
func TestInstanceWithoutConfigGetsPartitions(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	a := r.fakeInstance("a_1")
	r.controller("ctrl1").term(t)
	require.NoError(t, r.session().Delete(t.Context(), r.cfg.Cluster.configParticipant("a_1"), AnyVersion))
	r.add("topic", "a_1")
	a.awaitQueue(1)
}

func TestControllerConfigReportsAllErrors(t *testing.T) {
	t.Parallel()
	err := ControllerConfig{}.Validate()
	for _, key := range []string{"zookeeper", "cluster", "session_timeout", "controller"} {
		require.ErrorContains(t, err, key)
	}
}
