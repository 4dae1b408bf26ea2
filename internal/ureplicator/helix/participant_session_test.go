package helix

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestShortConnectionLossKeepsSession(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	m.transition("topic", Offline, Online, "0")
	session := m.p.Session().ID()
	for range 3 {
		r.proxy.Cut()
		m.transition("topic", Online, Offline, "0")
		r.proxy.Cut()
		m.transition("topic", Offline, Online, "0")
	}
	require.Equal(t, session, m.p.Session().ID())
	require.Len(t, m.model.transitions(), 7)
	require.Zero(t, m.model.resetCount())
}

// A stall of the machine can delay one suspension, or let the session expire. So the test repeats the outage until one
// attempt is in time. A participant that suspends too late fails every attempt.
func TestSuspendsBeforeSessionExpiryAndResumesOnResponse(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1", func(c *ParticipantConfig, _ *ParticipantDeps) { c.SessionTimeout = shortSession })
	m.transition("topic", Offline, Online, "0")
	isSuspended := func() bool {
		suspended, resumed := m.model.suspensions()
		return suspended > resumed
	}

	testkit.Await(t, func() error {
		session := m.p.Session()
		if session == nil {
			return errors.New("the participant has no session")
		}
		resets := m.model.resetCount()

		r.proxy.HoldResponses() // the session stays alive on the server, but the client receives no responses
		testkit.AwaitTrue(t, isSuspended)
		silence := session.Silence()
		require.NoError(t, r.proxy.Heal())
		testkit.AwaitTrue(t, func() bool { return !isSuspended() })

		if silence >= session.Timeout() {
			return fmt.Errorf("the partitions were suspended only after %v", silence)
		}
		if m.p.Session() != session || m.model.resetCount() > resets {
			return errors.New("the participant did not keep its session and its partitions")
		}
		return nil
	})
	m.transition("topic", Offline, Online, "1")
	require.Equal(t, Online, m.reported("topic")["1"])
}

func TestExpiredSessionResetsAndRejoins(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.prepare("a_1", func(c *ParticipantConfig, _ *ParticipantDeps) { c.SessionTimeout = shortSession })
	started := make(chan struct{}, 1)
	m.model.hook = func(ctx context.Context, tr Transition) error {
		if tr.Name != "slow" || len(started) > 0 {
			return nil
		}
		started <- struct{}{}
		<-ctx.Done() // block until the session ends
		return ctx.Err()
	}
	m.run()
	m.awaitMember("")
	m.transition("topic", Offline, Online, "0", "1")
	former := m.p.Session().ID()
	lost := m.send("topic", Offline, Online, "slow")
	testkit.AwaitTrue(t, func() bool { return len(started) != 0 }, "the transition has not started")
	gone := make(chan struct{})
	_, _, err := r.session().Get(t.Context(), r.cfg.Cluster.liveInstance("a_1"), func() { close(gone) })
	require.NoError(t, err)
	r.proxy.Blackhole()
	testkit.Receive(t, gone, "the session to expire")
	testkit.AwaitTrue(t, func() bool {
		suspended, resumed := m.model.suspensions()
		return suspended > resumed
	}, "the partitions are suspended although the participant cannot learn of the expiry")
	require.NoError(t, r.proxy.Heal())
	m.awaitMember(former)

	require.Equal(t, [][]Partition{{{"topic", "0"}, {"topic", "1"}, {"topic", "slow"}}}, m.model.resets)
	require.Equal(t, all(2, Offline), m.reported("topic"), "states are carried over as OFFLINE")
	sessions, err := r.session().Children(t.Context(), r.cfg.Cluster.currentStates("a_1"), nil)
	require.NoError(t, err)
	require.Equal(t, []string{m.p.Session().ID()}, sessions, "the states of the previous session are deleted")
	suspended, resumed := m.model.suspensions()
	require.Equal(t, suspended, resumed)
	m.awaitQueue(0)
	require.NotContains(t, m.queue(), lost.ID, "the message for the previous session is deleted")
	m.transition("topic", Offline, Online, "0", "1", "slow")
	require.Equal(t, map[string]State{"0": Online, "1": Online, "slow": Online}, m.reported("topic"))
}

func TestStopInterruptsResetsAndLeaves(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.prepare("a_1")
	started := make(chan struct{})
	m.model.hook = func(ctx context.Context, tr Transition) error {
		if tr.Name == "slow" {
			close(started)
			<-ctx.Done()
		}
		return nil
	}
	m.run()
	m.awaitMember("")
	m.transition("topic", Offline, Online, "0")
	m.transition("topic", Offline, Online, "1")
	m.transition("topic", Online, Offline, "1")
	m.send("topic", Offline, Online, "slow")
	testkit.Receive(t, started, "the transition")
	require.NoError(t, m.stop())
	require.Equal(t, [][]Partition{{{"topic", "0"}, {"topic", "slow"}}}, m.model.resets)
	live, err := r.admin.session.Children(t.Context(), r.admin.cluster.liveInstances(), nil)
	require.NoError(t, err)
	require.Empty(t, live)
}

func TestRestartWaitsForPreviousSessionAndCarriesOverStates(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	c := r.cfg.Cluster
	// A killed process leaves three things in ZooKeeper: its live instance znode (until the session expires), the
	// current states of several sessions, and queued messages.
	dead := r.open(func() Config { cfg := r.proxied(); cfg.SessionTimeout = 3 * time.Second; return cfg }())
	require.NoError(t, r.admin.addInstance(t.Context(), "a_1"))
	live := NewRecord("a_1")
	live.Simple[keySessionID], live.Simple[keyLiveInstance] = dead.ID(), "4711@elsewhere"
	put := func(path string, record *Record) {
		data, err := record.Encode()
		require.NoError(t, err)
		require.NoError(t, r.session().Put(t.Context(), path, data))
	}
	states := func(session, resource, model string, partitions ...string) {
		record := NewRecord(resource)
		record.Simple = map[string]string{keySessionID: session, keyStateModel: model, "KEPT": "as it was"}
		for _, p := range partitions {
			record.Map[p] = map[string]string{keyCurrentState: "ONLINE", keyInfo: "x"}
		}
		put(c.currentState("a_1", session, resource), record)
	}
	data, err := live.Encode()
	require.NoError(t, err)
	require.NoError(t, dead.CreateEphemeral(t.Context(), c.liveInstance("a_1"), data))
	states(dead.ID(), "topic", OnlineOffline, "0", "1")
	states("older", "topic", OnlineOffline, "1", "2")
	states("older", "other", OnlineOffline, "0")
	states("older", "task", "Task", "0")
	require.NoError(t, r.session().Put(t.Context(), c.currentState("a_1", "older", "malformed"), []byte("{")))
	r.proxy.Blackhole()

	m := r.prepare("a_1", func(c *ParticipantConfig, _ *ParticipantDeps) { c.ZooKeeper = r.cfg.ZooKeeper })
	old := newTransition(Message{Source: "test", Target: "a_1", TargetSession: dead.ID(), Resource: "topic", From: Offline, To: Online, Created: time.Now().Add(time.Hour)}, "0")
	m.post(old)
	m.run()
	m.awaitMember("")
	m.awaitQueue(0)
	require.NoError(t, r.proxy.Heal())
	require.Equal(t, all(3, Offline), m.reported("topic"))
	require.Equal(t, all(1, Offline), m.reported("other"))
	record, _, err := r.session().GetRecord(t.Context(), c.currentState("a_1", m.p.Session().ID(), "topic"), nil)
	require.NoError(t, err)
	require.Equal(t, "as it was", record.Simple["KEPT"])
	require.Equal(t, m.p.Session().ID(), record.Simple[keySessionID])
	sessions, err := r.session().Children(t.Context(), c.currentStates("a_1"), nil)
	require.NoError(t, err)
	require.Equal(t, []string{m.p.Session().ID()}, sessions)
	sync, _, err := r.session().GetRecord(t.Context(), c.controllerMessage(sessionSync), nil)
	require.NoError(t, err, "a new message for the old session must trigger a session sync")
	require.Equal(t, msgSessionChange, sync.Simple[keyMsgType])

	m.transition("other", Offline, Dropped, "0")
	require.Empty(t, m.reported("other"))
	require.Equal(t, []Transition{{Partition{"other", "0"}, Offline, Dropped}}, m.model.transitions())
}

func TestDuplicateInstanceNameIsRejected(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	first := r.join("a_1")
	first.transition("topic", Offline, Online, "0")
	second := r.prepare("a_1", func(c *ParticipantConfig, _ *ParticipantDeps) { c.SessionTimeout = time.Second })
	startedAt := time.Now()
	err := second.p.Run(t.Context())
	var taken *InstanceInUseError
	require.ErrorAs(t, err, &taken)
	require.Equal(t, first.p.Session().ID(), taken.Session)
	require.Equal(t, processName(), taken.Process)
	require.GreaterOrEqual(t, time.Since(startedAt), 1500*time.Millisecond, "the wait lasts for the session timeout plus the grace period")
	require.Empty(t, second.model.transitions())
	require.Equal(t, all(1, Online), first.reported("topic"))
	require.Zero(t, first.model.resetCount())
	first.transition("topic", Online, Offline, "0")
}

// Regression test: after a reconnect, the participant must keep waiting for its old live instance znode to expire. It
// must not conclude that another process has its name. A ZooKeeper restart resets all session timers, so the old znode
// can last longer than one session timeout.
func TestWaitForInstanceNameRestartsAfterReconnect(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	first := r.open(r.cfg)
	require.NoError(t, r.admin.addInstance(t.Context(), "a_1"))
	path := r.cfg.Cluster.liveInstance("a_1")
	data, err := NewRecord("a_1").Encode()
	require.NoError(t, err)
	require.NoError(t, first.CreateEphemeral(t.Context(), path, data))
	m := r.prepare("a_1", func(c *ParticipantConfig, _ *ParticipantDeps) {
		c.SessionTimeout, c.TakeoverGrace = 3*time.Second, 500*time.Millisecond
	})
	m.run()
	lost := time.NewTicker(1500 * time.Millisecond)
	defer lost.Stop()
	for range 4 { // longer than the session timeout plus the grace period
		select {
		case <-lost.C:
			r.proxy.Cut()
			require.NoError(t, r.proxy.Heal())
		case <-m.done:
			require.NoError(t, m.stop(), "the participant gave up although it reconnected within every session timeout")
		}
	}
	require.NoError(t, first.Delete(t.Context(), path, AnyVersion))
	m.awaitMember("")
}

func TestTooManyStatesForATransactionAreCarriedOverAfterTheLiveNode(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	const resources = 3000
	require.NoError(t, r.admin.addInstance(t.Context(), "a_1"))
	require.NoError(t, r.session().CreateAll(t.Context(), r.cfg.Cluster.sessionStates("a_1", "older"), nil))
	var ops []Op
	for i := range resources {
		record := NewRecord("topic-" + strconv.Itoa(i))
		record.Simple[keyStateModel] = OnlineOffline
		record.Map["0"] = map[string]string{keyCurrentState: "ONLINE"}
		data, err := record.Encode()
		require.NoError(t, err)
		ops = append(ops, zkconn.CreateOp(r.cfg.Cluster.currentState("a_1", "older", record.ID), data))
	}
	for _, chunk := range zkconn.Chunks(ops, opsPerCommit) {
		require.NoError(t, r.session().Multi(t.Context(), chunk...))
	}
	m := r.join("a_1")
	names, err := r.session().Children(t.Context(), r.cfg.Cluster.sessionStates("a_1", m.p.Session().ID()), nil)
	require.NoError(t, err)
	require.Len(t, names, resources)
	m.transition("topic-2999", Offline, Online, "0")
	require.Equal(t, all(1, Online), m.reported("topic-2999"))
}

func TestDeletedLiveInstanceZnodeCausesRejoin(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	m.transition("topic", Offline, Online, "0")
	former := m.p.Session().ID()
	require.NoError(t, r.session().Delete(t.Context(), r.cfg.Cluster.liveInstance("a_1"), AnyVersion))
	m.awaitMember(former)
	require.Equal(t, 1, m.model.resetCount())
	require.Equal(t, all(1, Offline), m.reported("topic"))
}

func TestLostResponsesAndDeletedZnodesDoNotStopReports(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	states := r.cfg.Cluster.sessionStates("a_1", m.p.Session().ID())
	for i := range 6 {
		partition := strconv.Itoa(i)
		if i == 5 {
			require.NoError(t, r.session().DeleteTree(t.Context(), states))
		}
		msg := m.send("topic", Offline, Online, partition)
		switch i {
		case 1, 2:
			r.proxy.Cut()
		case 3: // the controller deletes a message that may already be running, and sends a new one
			err := r.session().Delete(t.Context(), r.cfg.Cluster.message("a_1", msg.ID), AnyVersion)
			require.True(t, err == nil || errors.Is(err, ErrNotFound), err)
			m.send("topic", Offline, Online, partition)
		}
		m.awaitQueue(0)
		require.Equal(t, Online, m.reported("topic")[partition], partition)
	}
	require.Equal(t, all(6, Online), m.reported("topic"))
	require.Len(t, m.model.transitions(), 6)
}

func TestMismatchedMessageRewritesLostCurrentState(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	m.transition("topic", Offline, Online, "0", "1")
	require.NoError(t, r.session().Delete(t.Context(), r.cfg.Cluster.currentState("a_1", m.p.Session().ID(), "topic"), AnyVersion))
	require.Empty(t, m.reported("topic"))
	m.transition("topic", Offline, Online, "0") // sent by a controller that believes the partition is OFFLINE
	require.Equal(t, all(2, Online), m.reported("topic"))
	m.transition("topic", Online, Offline, "7") // a partition that this instance never had
	require.Equal(t, all(2, Online), m.reported("topic"))
	require.Len(t, m.model.transitions(), 2)
}

func TestJoinedCallbackEndsWithTheSession(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	joined, ended := make(chan *Session, 1), make(chan struct{})
	m := r.join("a_1", func(_ *ParticipantConfig, d *ParticipantDeps) {
		d.Joined = func(ctx context.Context, s *Session) {
			joined <- s
			<-ctx.Done()
			close(ended)
		}
	})
	require.Same(t, m.p.Session(), <-joined)
	require.NoError(t, m.stop())
	testkit.Receive(t, ended, "Joined to return")
	require.Nil(t, m.p.Session())
}
