package helix_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/helix"
	"github.com/causeway-mirror/causeway/test/kit/javahelix"
)

const goController = "our_1" // name of the Go controller

// startGoController starts a Go controller, which runs until stop is called or the test ends. It does not wait for
// leadership.
func (l *testEnv) startGoController() (stop func()) {
	l.Helper()
	cfg := helix.DefaultControllerConfig()
	cfg.Config, cfg.Name = l.config(l.addr, session), goController
	require.NoError(l, cfg.Validate())
	c := helix.NewController(cfg, helix.ControllerDeps{Log: hclog.NewNullLogger(), Registerer: prometheus.NewRegistry()})
	ctx, cancel := context.WithCancel(context.WithoutCancel(l.Context()))
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	stopped := false
	stop = func() {
		l.Helper()
		if !stopped {
			stopped = true
			cancel()
			require.NoError(l, <-done)
		}
	}
	l.Cleanup(stop)
	return stop
}

// awaitLeader waits until the named controller is the leader.
func (l *testEnv) awaitLeader(name string) {
	l.Helper()
	wait(l.T, name, func() string {
		if r := l.tree.record("CONTROLLER", "LEADER"); r != nil {
			return r.ID
		}
		return ""
	}, "leader")
}

// startGoLeader starts a Go controller and waits until it is the leader.
func (l *testEnv) startGoLeader() (stop func()) {
	l.Helper()
	stop = l.startGoController()
	l.awaitLeader(goController)
	return stop
}

// until waits for a line in a Java participant's log.
func (l *testEnv) until(p *javahelix.Participant, line string) {
	l.Helper()
	wait(l.T, true, func() bool { return slices.Contains(javaLog(p), line) }, line)
}

// ran returns the transitions that a Java participant has started for one partition.
func ran(p *javahelix.Participant, partition string) []string {
	var all []string
	for _, line := range javaLog(p) {
		if rest, ok := strings.CutPrefix(line, "begin "+partition+" "); ok {
			all = append(all, rest)
		}
	}
	return all
}

// The admin client has installed a different state model definition. The Go controller replaces it, as Java controllers
// do (conformance cases HC1, HC22).
func TestGoControllerBecomesLeader(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startGoLeader()
		leader, stat := l.tree.stat("CONTROLLER", "LEADER")
		require.Equal(l, hexID(stat.EphemeralOwner), leader.Simple["SESSION_ID"])
		require.NotEmpty(l, leader.Simple["HELIX_VERSION"])
		require.NotNil(l, leader.List)
		require.NotNil(l, leader.Map)
		wait(l.T, []string{goController}, func() []string { return l.tree.record("CONTROLLER", "HISTORY").List[l.cluster] })
		model := newRecord("OnlineOffline")
		model.Simple["INITIAL_STATE"] = "OFFLINE"
		model.List = map[string][]string{
			"STATE_PRIORITY_LIST":           {"ONLINE", "OFFLINE", "DROPPED"},
			"STATE_TRANSITION_PRIORITYLIST": {"OFFLINE-ONLINE", "ONLINE-OFFLINE", "OFFLINE-DROPPED"},
		}
		model.Map = map[string]map[string]string{
			"ONLINE.meta": {"count": "R"}, "OFFLINE.meta": {"count": "-1"}, "DROPPED.meta": {"count": "-1"},
			"ONLINE.next": {"OFFLINE": "OFFLINE", "DROPPED": "OFFLINE"}, "OFFLINE.next": {"ONLINE": "ONLINE", "DROPPED": "DROPPED"},
		}
		wait(l.T, model, func() *znRecord { return l.tree.record("STATEMODELDEFS", "OnlineOffline") })
	})
}

// The Java controller dies while a transition is in progress, and the Go controller takes over (conformance case HC2).
func TestGoControllerTakesOverFromJava(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		doomed := javahelix.Start(l.T, l.version, l.addr, session)
		doomed.Controller(l.T, l.cluster, ctrl)
		l.startGoController()
		p := l.java.Participant(l.T, l.cluster, a)
		p.Hold("0", "OFFLINE", "ONLINE")
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		l.states(a, "1=ONLINE")
		l.awaitLeader(ctrl)
		pending := l.onlyMessage(a)
		require.NoError(l, doomed.Kill())
		l.expire("CONTROLLER", "LEADER")
		l.awaitLeader(goController)
		l.admin.SetIdealState(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE 2:a_1=ONLINE"))
		l.until(p, "end 2 OFFLINE-ONLINE")
		require.Equal(l, pending, l.onlyMessage(a), "no message may be sent twice")
		p.Succeed("0", "OFFLINE", "ONLINE")
		l.settled("0:a_1=ONLINE 1:a_1=ONLINE 2:a_1=ONLINE")
		require.Equal(l, []string{"OFFLINE-ONLINE"}, ran(p, "0"))
	})
}

// A standby Java controller becomes the leader when the Go controller stops (conformance case HC3).
func TestJavaControllerTakesOverFromGo(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		stop := l.startGoLeader()
		heir := l.startJavaController()
		require.False(l, heir.IsLeader())
		p := l.java.Participant(l.T, l.cluster, a)
		p.Hold("0", "OFFLINE", "ONLINE")
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		l.until(p, "begin 0 OFFLINE-ONLINE")
		l.view("1:a_1=ONLINE")
		stop()
		l.awaitLeader(ctrl)
		wait(l.T, true, heir.IsLeader)
		l.admin.SetIdealState(topicA, ideal("0:a_1=ONLINE 1:a_1=OFFLINE"))
		l.view("1:a_1=OFFLINE")
		p.Succeed("0", "OFFLINE", "ONLINE")
		l.settled("0:a_1=ONLINE 1:a_1=OFFLINE")
		require.Equal(l, []string{"OFFLINE-ONLINE"}, ran(p, "0"))
	})
}

// When a partition moves, the Go controller must take the old replica offline before it brings the new one online. The
// test uses participants of each Helix release (conformance case HC4).
func TestGoControllerHandsOverInOrder(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startGoLeader()
		p, q := l.java.Participant(l.T, l.cluster, a), l.java.Participant(l.T, l.cluster, b)
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE")
		p.Hold("0", "ONLINE", "OFFLINE")
		l.admin.SetIdealState(topicA, ideal("0:b_2=ONLINE 9:b_2=ONLINE"))
		l.until(p, "begin 0 ONLINE-OFFLINE")
		l.until(q, "end 9 OFFLINE-ONLINE")
		l.quiet(b)
		require.Empty(l, ran(q, "0"))
		p.Succeed("0", "ONLINE", "OFFLINE")
		l.settled("0:b_2=ONLINE 9:b_2=ONLINE")
		require.Equal(l, []string{"OFFLINE-ONLINE", "ONLINE-OFFLINE", "OFFLINE-DROPPED"}, ran(p, "0"))
		require.Equal(l, []string{"OFFLINE-ONLINE"}, ran(q, "0"))
	})
}

// The Go controller limits the number of ONLINE replicas to the ideal state's REPLICAS field (conformance cases HC5,
// HC6).
func TestGoControllerCountsReplicas(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startGoLeader()
		l.java.Participant(l.T, l.cluster, a)
		l.java.Participant(l.T, l.cluster, b)
		l.admin.AddResource(topicA, ideal("REPLICAS=2 0:a_1=ONLINE,b_2=ONLINE"))
		l.settled("0:a_1=ONLINE,b_2=ONLINE")

		l.admin.AddResource("none", ideal("REPLICAS=0 0:a_1=ONLINE"))
		absent := newRecord("absent")
		absent.Simple = map[string]string{"REBALANCE_MODE": "CUSTOMIZED", "STATE_MODEL_DEF_REF": "OnlineOffline", "NUM_PARTITIONS": "2"}
		absent.Map = map[string]map[string]string{"0": {a: "ONLINE", b: "ONLINE"}, "1": {a: "ONLINE"}}
		l.tree.put(absent, "IDEALSTATES", "absent")
		wait(l.T, "0:a_1=ONLINE,b_2=ONLINE 1:a_1=ONLINE", func() string { return formatReplicas(l.admin.ExternalView("absent").Replicas) })
		// Once this resource appears, the test knows that the controller has processed all earlier changes.
		l.admin.AddResource("last", ideal("0:a_1=ONLINE"))
		wait(l.T, "0:a_1=ONLINE", func() string { return formatReplicas(l.admin.ExternalView("last").Replicas) })
		require.Empty(l, l.tree.states(a, "none"))
	})
}

// The Go controller leaves a replica in ERROR until an admin resets or removes it (conformance cases HC7 to HC9).
func TestGoControllerDoesNotResetErrorState(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		ctx, ours := l.Context(), l.goAdmin()
		l.startGoLeader()
		p := l.java.Participant(l.T, l.cluster, a)
		p.Fail("0", "OFFLINE", "ONLINE")
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		l.settled("0:a_1=ERROR 1:a_1=ONLINE")
		const off, on = "0:a_1=ERROR 1:a_1=OFFLINE", "0:a_1=ERROR 1:a_1=ONLINE"
		l.admin.EnableInstance(a, false)
		l.settled(off)
		l.admin.EnableInstance(a, true)
		l.settled(on)
		l.admin.EnablePartition(a, topicA, "1", false)
		l.settled(off)
		l.admin.EnablePartition(a, topicA, "1", true)
		l.settled(on)
		l.admin.EnableResource(topicA, false)
		l.settled(off)
		l.admin.EnableResource(topicA, true)
		l.settled(on)
		require.Equal(l, []string{"OFFLINE-ONLINE"}, ran(p, "0"))

		p.Succeed("0", "OFFLINE", "ONLINE")
		require.NoError(l, ours.ResetPartitions(ctx, a, topicA, "0"))
		l.settled("0:a_1=ONLINE 1:a_1=ONLINE")
		p.Fail("0", "ONLINE", "OFFLINE")
		l.admin.SetIdealState(topicA, ideal("1:a_1=ONLINE"))
		l.settled("1:a_1=ONLINE")
		require.Equal(l, []string{"OFFLINE-ONLINE", "ERROR-OFFLINE", "OFFLINE-ONLINE", "ONLINE-OFFLINE", "ERROR-DROPPED"}, ran(p, "0"))
	})
}

// A participant dies during a transition and restarts (conformance cases HC10 to HC12).
func TestGoControllerHandlesJavaParticipantCrash(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startGoLeader()
		doomed := javahelix.Start(l.T, l.version, l.addr, session)
		p := doomed.Participant(l.T, l.cluster, a)
		p.Hold("1", "OFFLINE", "ONLINE")
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE 1:a_1=ONLINE"))
		l.until(p, "begin 1 OFFLINE-ONLINE")
		l.view("0:a_1=ONLINE")
		before := l.tree.session(a)
		l.states(a, "0=ONLINE")
		pending := l.onlyMessage(a)
		require.NoError(l, doomed.Kill())
		l.expire("LIVEINSTANCES", a)
		l.view("")
		require.Equal(l, []string{before}, l.tree.children("INSTANCES", a, "CURRENTSTATES"), "the old session's current states must not be removed")

		back := l.java.Participant(l.T, l.cluster, a)
		l.settled("0:a_1=ONLINE 1:a_1=ONLINE")
		require.Equal(l, back.Session(), l.tree.session(a))
		require.Equal(l, []string{"OFFLINE-ONLINE"}, ran(back, "0"))
		require.Equal(l, []string{"OFFLINE-ONLINE"}, ran(back, "1"))
		require.NotContains(l, l.tree.children("INSTANCES", a, "MESSAGES"), pending)
	})
}

// The Go controller sends no messages while it is paused, and removes the external view of a dropped resource
// (conformance cases HC13, HC14).
func TestGoControllerPausesAndCleansUp(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startGoLeader()
		p := l.java.Participant(l.T, l.cluster, a)
		l.admin.AddResource(topicA, ideal("0:a_1=ONLINE"))
		l.settled("0:a_1=ONLINE")
		l.admin.Do("enableCluster", "false")
		l.admin.SetIdealState(topicA, ideal("0:a_1=OFFLINE"))
		// The controller would send messages to this participant if it were not paused.
		q := l.java.Participant(l.T, l.cluster, b)
		require.Equal(l, []string{"OFFLINE-ONLINE"}, ran(p, "0"))
		l.admin.SetIdealState(topicA, ideal("0:a_1=OFFLINE 1:b_2=ONLINE"))
		l.admin.Do("enableCluster", "true")
		l.settled("0:a_1=OFFLINE 1:b_2=ONLINE")
		require.Equal(l, []string{"OFFLINE-ONLINE", "ONLINE-OFFLINE"}, ran(p, "0"))

		p.Stop()
		q.Stop()
		l.view("")
		l.admin.DropResource(topicA)
		wait(l.T, false, func() bool { return l.tree.exists("EXTERNALVIEW", topicA) })
	})
}

// The Go controller sends state transitions in batched messages. It does not batch transitions to DROPPED, because Java
// participants mishandle those in a batch (conformance case HC15).
func TestGoControllerSendsBatches(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		partitions := size(200, 1000)
		l.startGoLeader()
		p := l.java.Participant(l.T, l.cluster, a)
		p.Hold("0", "OFFLINE", "ONLINE")
		l.admin.AddResource(topicA, ideal("BATCH_MESSAGE_MODE=true "+many(partitions, a, "ONLINE")))
		l.until(p, "begin 0 OFFLINE-ONLINE")
		messages := l.tree.children("INSTANCES", a, "MESSAGES")
		require.Len(l, messages, 1)
		require.Len(l, l.tree.record("INSTANCES", a, "MESSAGES", messages[0]).List["PARTITION_NAME"], partitions)
		p.Succeed("0", "OFFLINE", "ONLINE")
		l.settled(many(partitions, a, "ONLINE"))

		session := l.tree.session(a)
		l.admin.DropResource(topicA)
		wait(l.T, false, func() bool {
			return l.tree.exists("INSTANCES", a, "CURRENTSTATES", session, topicA) || l.tree.exists("EXTERNALVIEW", topicA)
		})
		l.quiet(a)
		for n := range partitions {
			require.Equal(l, []string{"OFFLINE-ONLINE", "ONLINE-OFFLINE", "OFFLINE-DROPPED"}, ran(p, strconv.Itoa(n)), "partition %d", n)
		}
	})
}

// The Go controller tolerates missing, undecodable and compressed znodes, and other unusual data that a Java admin
// client may leave in ZooKeeper (conformance cases HC16, HC17, HC23, HC24).
func TestGoControllerToleratesUnusualRecords(t *testing.T) {
	withJavaCluster(t, func(l *testEnv) {
		l.startGoLeader()
		l.java.Participant(l.T, l.cluster, a)
		l.java.Participant(l.T, l.cluster, b)
		l.tree.remove("CONFIGS", "PARTICIPANT", a)
		for _, broken := range [][]string{
			{"IDEALSTATES", "broken"},
			{"LIVEINSTANCES", "broken"},
			{"INSTANCES", a, "MESSAGES", "broken"},
		} {
			l.tree.putBytes([]byte(`{"id":"broken","simpleFields":{"REBALANCE_MODE`), broken...)
		}
		l.admin.AddResource(topicA, ideal("enableCompression=true 0:a_1=ONLINE @src@dst@0:b_2=ONLINE"))
		l.view("0:a_1=ONLINE @src@dst@0:b_2=ONLINE")
		require.Equal(l, "\x1f\x8b", string(l.tree.bytes("IDEALSTATES", topicA)[:2]), "Java must have compressed the ideal state")
		require.Equal(l, "\x1f\x8b", string(l.tree.bytes("EXTERNALVIEW", topicA)[:2]), "the Go controller must compress the external view too")

		l.tree.putBytes([]byte("{"), "INSTANCES", a, "CURRENTSTATES", l.tree.session(a), "broken")
		l.admin.SetIdealState(topicA, ideal("0:b_2=ONLINE @src@dst@0:a_1=ONLINE"))
		l.view("0:b_2=ONLINE @src@dst@0:a_1=ONLINE")
	})
}
