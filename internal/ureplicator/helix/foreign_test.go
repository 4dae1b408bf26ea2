package helix

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// invalidZnodeNames returns names that are not valid for a znode. The client library rejects the paths built from some
// of them.
func invalidZnodeNames() []string { return []string{"..", ".", "a/b", "a//b", "../x", "a\x01b"} }

// foreignTransition returns a message from a sender that does not validate resource names.
func foreignTransition(target, session, resource string) *Message {
	return newTransition(Message{
		Source: "test", Target: target, TargetSession: session, Resource: resource, From: Offline, To: Online, Created: time.Now(),
	}, "0")
}

// Regression test: a transition message with an invalid resource name must not make the participant leave and rejoin
// the cluster in a loop.
func TestInvalidResourceNameDoesNotEndParticipantSession(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	m.transition("topic", Offline, Online, "0")
	session := m.p.Session()
	for _, name := range invalidZnodeNames() {
		m.post(foreignTransition("a_1", anySession, name))
	}
	m.awaitQueue(0)
	m.transition("topic", Offline, Online, "1")
	require.Equal(t, all(2, Online), m.reported("topic"))
	require.Len(t, m.model.transitions(), 2)
	require.Same(t, session, m.p.Session())
}

// Regression test: the controller must remain the leader when a message with an invalid resource name is deleted.
func TestInvalidResourceNameDoesNotEndTerm(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	p := r.fakeInstance("p_1")
	l := r.controller("ctrl1")
	l.term(t)
	for _, name := range invalidZnodeNames() {
		msg := foreignTransition("p_1", p.session.ID(), name)
		require.NoError(t, r.session().Create(t.Context(), r.cfg.Cluster.message("p_1", msg.ID), encoded(t, msg.record())))
	}
	r.add("topic", "p_1")
	for _, m := range p.awaitQueue(len(invalidZnodeNames()) + 1) {
		if m.Resource == "topic" {
			p.report("topic", map[string]State{"0": Online})
		}
		p.finish(m)
	}
	r.awaitView("topic", "p_1")
	r.assign("topic", "")
	require.Equal(t, Online, p.awaitQueue(1)[0].From)
	require.Empty(t, l.terms, "the term must not be interrupted")
}

// Regression test: the controller must delete a stale message even if its znode has children.
func TestStaleMessageWithAChildIsRemoved(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	p := r.fakeInstance("p_1")
	l := r.controller("ctrl1", func(c *ControllerConfig) { c.StaleAfter = time.Second })
	l.term(t)
	msg := foreignTransition("p_1", "ffff", "topic")
	at := r.cfg.Cluster.message("p_1", msg.ID)
	create := func(ops ...Op) { require.NoError(t, r.session().Multi(t.Context(), ops...)) }
	create(zkconn.CreateOp(at, encoded(t, msg.record())), zkconn.CreateOp(at+"/child", nil), zkconn.CreateOp(at+"/child/child", nil))
	p.awaitQueue(0)
	require.Equal(t, 1.0, l.count(t, "causeway_helix_stale_messages_total"))
	noOp := r.cfg.Cluster.controllerMessage("odd")
	create(zkconn.CreateOp(noOp, encoded(t, (&Message{ID: "odd", Type: msgNoOp}).record())), zkconn.CreateOp(noOp+"/child", nil))
	testkit.Await(t, func() error {
		found, _, err := r.session().Exists(t.Context(), noOp, nil)
		if err == nil && found {
			err = fmt.Errorf("%s still exists", noOp)
		}
		return err
	})
}

func TestZnodesWithUnexpectedChildrenCanBeDeleted(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	ctx, s := t.Context(), r.session()
	is := NewIdealState("topic", 1, 1)
	require.NoError(t, r.admin.AddResource(ctx, is))
	command := r.cfg.Cluster.Property("app", "commands", "t", "0")
	require.NoError(t, s.CreateAll(ctx, command, []byte("a")))
	for _, at := range []string{r.cfg.Cluster.idealState("topic"), r.cfg.Cluster.configResource("topic"), command} {
		require.NoError(t, s.CreateAll(ctx, at+"/child/child", nil))
	}
	require.NoError(t, r.admin.DropResource(ctx, "topic"))
	require.ErrorIs(t, s.DeleteUnchanged(ctx, command, 1), ErrBadVersion)
	require.NoError(t, s.DeleteUnchanged(ctx, command, 0))
	for _, at := range []string{r.cfg.Cluster.idealState("topic"), r.cfg.Cluster.configResource("topic"), command} {
		found, _, err := s.Exists(ctx, at, nil)
		require.NoError(t, err)
		require.False(t, found, at)
	}
}

// Regression test: copying a tree to another ZooKeeper turns ephemeral znodes into persistent znodes. These znodes must
// not block elections or joins, and must not make dead instances appear live.
func TestPersistentLeaderAndLiveInstanceZnodesDoNotBlock(t *testing.T) {
	t.Parallel()
	r, s := newFixture(t), newOwnerTracker()
	c := r.cfg.Cluster
	require.NoError(t, r.session().CreateAll(t.Context(), c.leader()+"/child", nil))
	for at, name := range map[string]string{c.leader(): "old", c.liveInstance("a_1"): "a_1", c.liveInstance("ghost"): "ghost"} {
		require.NoError(t, r.session().Put(t.Context(), at, encoded(t, liveRecord(name, "5e"))))
	}
	r.add("topic", "a_1")
	term := r.controller("ctrl1").term(t)
	r.startParticipant(s, "a_1", nil)
	r.awaitView("topic", "a_1")
	for _, i := range term.Instances() {
		require.Equal(t, i.Name == "a_1", i.Live(), i.Name)
	}
}
